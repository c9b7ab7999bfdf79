"""Follows "Setting up a cluster" with the Debian package, on four machines in a private network."""

import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from . import debian, mail
from .machine import Machine, shown
from .podman import Podman, eventually
from .test_neighbours import CERTBOT, POSTFIX, issue

ADDRESSES = {"host-1": "192.0.2.11", "host-2": "192.0.2.12", "host-3": "192.0.2.13", "mail-1": "192.0.2.21"}
MONITOR = "192.0.2.31"
STORAGE = ["host-1", "host-2", "host-3"]
PUBLIC_NAME = "mail.example.org"
USER = "someone@example.org"
PROGRAMS = ["systemd-sysv", "postfix", "rspamd", "swaks", "libnet-ssleay-perl", "curl", "openssl", "netbase"]

# What an operator types at a prompt, as options.
ANSWERS = {
    "--own-zone": "--yes",
    "account add": "--password-stdin",
    "account remove": "--yes",
    "--auth PLAIN": f"--auth-password '{mail.PASSWORD}'",
    "curl ": f"--silent --show-error --user '{USER}:{mail.PASSWORD}'",
}


@pytest.fixture
def machines(podman: Podman, package: Path) -> Iterator[dict[str, Machine]]:
    """Machines with the package, which share /mnt/backup and have no route out."""
    share = podman.directory / "share"
    share.mkdir()
    podman.run("ip", "link", "add", "switch", "up", "type", "bridge")
    podman.run("ip", "address", "add", f"{MONITOR}/24", "dev", "switch")
    names = [f"--add-host={name}:{address}" for name, address in ADDRESSES.items()]
    names.append(f"--add-host={PUBLIC_NAME}:{ADDRESSES['mail-1']}")
    started = {}
    for name, address in ADDRESSES.items():
        root = podman.directory / name
        debian.make_root(root, PROGRAMS if name == "mail-1" else ["systemd-sysv", "openssl"])
        (root / "etc/hostname").write_text(f"{name}\n")
        podman.run("ip", "netns", "add", name)
        podman.run("ip", "link", "add", name, "up", "master", "switch", "type", "veth", "peer", "eth0", "netns", name)
        for command in [f"address add {address}/24 dev eth0", "link set eth0 up", "link set lo up"]:
            podman.run("ip", "-n", name, *command.split())
        options = [f"--name={name}", f"--hostname={name}", f"--network=ns:/run/netns/{name}", "--dns=127.0.0.1"]
        system = ["--privileged", "--systemd=always", f"--volume={share}:/mnt/backup", "--rootfs", root, "/sbin/init"]
        podman("run", "--detach", *options, *names, *system)
        started[name] = Machine(podman, root, name)
        started[name].install(package)
        started[name].serves()
    yield started
    podman("rm", "--force", "--time=0", *started)
    for name in started:
        podman.run("ip", "netns", "delete", name)
    podman.run("ip", "link", "delete", "switch")


def answered(command: str) -> str:
    return " ".join([command, *(answer for part, answer in ANSWERS.items() if part in command)])


def typed(machine: Machine, command: str) -> str:
    """Runs a command of the page, and answers its prompts."""
    return machine.run("env", "FACTEUR_ADMIN_SOCKET=/var/lib/facteur/admin.sock", "sh", "-ec", answered(command))


def expect(output: Callable[[], str], *parts: str, seconds: float = 60) -> None:
    """Waits until an output has all these parts."""

    def has_all() -> None:
        printed = output()
        assert all(part in printed for part in parts), printed

    eventually(has_all, seconds)


def prompted(page: Path, heading: str) -> list[str]:
    """Returns the commands of a section that are shown with their output."""
    return re.findall(r"^\$ (.+)$", "".join(shown(page, heading, "console")), re.M)


def join(machines: dict[str, Machine], page: Path) -> None:
    [block] = shown(page, "3. Join the machines", "console")
    commands = re.findall(r"^(\S+)# (.+)$", block, re.M)
    assert len(commands) <= 12
    invitation = printed = ""
    for name, command in commands:
        text = invitation if command == "facteur join" else mail.PASSWORD
        printed = machines[name].run("sh", "-ec", answered(command), text=f"{text}\n")
        if "node invite" in command:
            invitation = printed
    assert "Delivered" in printed


def set_up_mail_host(podman: Podman, machines: dict[str, Machine], repository: Path, page: Path) -> None:
    host = machines["mail-1"]
    (host.root / CERTBOT / "renewal-hooks/deploy").mkdir(parents=True)
    issue(podman, host, PUBLIC_NAME)
    for machine in machines.values():
        (machine.root / "etc/ssl/certs").mkdir(parents=True, exist_ok=True)
        certificate = host.root / CERTBOT / "live" / PUBLIC_NAME / "fullchain.pem"
        shutil.copy(certificate, machine.root / "etc/ssl/certs/ca-certificates.crt")
    host.follow(repository / "docs/install/installation.md", "Certificates")
    for machine in machines.values():
        machine.run("systemctl", "restart", "facteur")
    host.run("debconf-set-selections", text=POSTFIX)
    # The copied system has no PAM configuration, which the package's `adduser` needs.
    host.run("useradd", "--system", "--user-group", "--badname", "_rspamd")
    for package in ["ssl-cert", "postfix", "rspamd"]:
        host.run("dpkg-reconfigure", "--force", "--frontend=noninteractive", package)
    # There is no DNS to wait for.
    options = "dns { timeout = 0.1s; retransmits = 1; }\ndisable_hyperscan = true;\n"
    (host.root / "etc/rspamd/local.d").mkdir(exist_ok=True)
    (host.root / "etc/rspamd/local.d/options.inc").write_text(options)
    for heading in ["Postfix", "Spam filter and DKIM"]:
        host.follow(page, heading)


def exchange_mail(host: Machine, page: Path) -> None:
    receive, send, count = prompted(page, "Test the mail flow")
    # A message that timed out while rspamd starts might still arrive, and be counted twice.
    expect(lambda: typed(host, "curl --max-time 5 http://127.0.0.1:11333/ping"), "pong", seconds=180)
    typed(host, receive)
    typed(host, send)
    expect(lambda: typed(host, count), "MESSAGES 3")
    texts = [typed(host, f"curl 'imaps://{PUBLIC_NAME}/INBOX;MAILINDEX={number}'") for number in (1, 2, 3)]
    assert sum("DKIM-Signature:" in text and "d=example.org" in text for text in texts) == 1, texts
    for recipient, refusal in [("nobody@example.org", "550 5.1.1"), ("other@example.net", "Relay access denied")]:
        assert refusal in typed(host, f"{receive.replace(USER, recipient)} || true")


@contextmanager
def prometheus(podman: Podman, machine: Machine, page: Path, directory: Path) -> Iterator[None]:
    """Runs Prometheus with the page's settings, beside the machines."""
    [settings] = shown(page, "6. Set up monitoring", "yaml")
    copy_rules = shown(page, "6. Set up monitoring", "console")[0]
    (directory / "facteur.rules.yaml").write_text(machine.run("sh", "-ec", f"{copy_rules}cat facteur.rules.yaml"))
    for name, address in ADDRESSES.items():
        settings = settings.replace(name, address)
    (directory / "prometheus.yaml").write_text(settings)
    command = ["prometheus", "--config.file=prometheus.yaml", "--web.listen-address=127.0.0.1:9090"]
    with podman.inside():
        process = subprocess.Popen([*command, "--storage.tsdb.path=data", "--log.level=error"], cwd=directory)
    with process:
        try:
            yield
        finally:
            process.kill()


def run_drill(podman: Podman, machines: dict[str, Machine], page: Path) -> None:
    podman("kill", "host-3")
    host = machines["mail-1"]
    receive, _, count = prompted(page, "Test the mail flow")
    typed(host, receive)
    expect(lambda: typed(host, count), "MESSAGES 4")
    doctor, alerts = re.findall(r"^ +\$ (.+)$", page.read_text(), re.M)
    expect(lambda: typed(machines["host-1"], f"{doctor} || true"), "node-3 has been unreachable")
    # The alert is pending for ten minutes before it fires.
    expect(lambda: podman.run("sh", "-ec", alerts).stdout, 'alertname="QuorumAtRisk"', seconds=120)


@pytest.mark.long
def test_page_leads_to_a_service_that_sends_and_receives(
    podman: Podman, machines: dict[str, Machine], repository: Path, tmp_path: Path
) -> None:
    page = repository / "docs/install/cluster.md"
    first = machines["host-1"]
    for name in STORAGE:
        (machines[name].root / "etc/ssl/certs").mkdir(parents=True, exist_ok=True)
        shutil.copy("/etc/ssl/certs/ca-certificates.crt", machines[name].root / "etc/ssl/certs")
        machines[name].follow(page, "Backup directory")
    first.follow(page, "Settings")
    join(machines, page)
    set_up_mail_host(podman, machines, repository, page)
    exchange_mail(machines["mail-1"], page)
    *backups, doctor = prompted(page, "5. Test the backups")
    for command in backups:
        typed(first, command)
    eventually(lambda: typed(first, doctor), seconds=120)
    for command in prompted(page, "Check the cluster"):
        typed(first, command)
    with prometheus(podman, machines["mail-1"], page, tmp_path):
        [query] = prompted(page, "6. Set up monitoring")
        counts = ['role="proxy"} => 1 ', 'role="storage"} => 3 ']
        expect(lambda: podman.run("sh", "-ec", query).stdout, *counts, seconds=120)
        run_drill(podman, machines, page)
