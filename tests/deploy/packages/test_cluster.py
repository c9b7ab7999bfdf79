"""Follows "Setting up a cluster" with the Debian package, on four machines in a private network."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from . import debian, mail
from .machine import Machine, shown
from .podman import Podman, eventually
from .test_neighbours import CERTBOT, POSTFIX, issue

ADDRESSES = {"host-1": "192.0.2.11", "host-2": "192.0.2.12", "host-3": "192.0.2.13", "mail-1": "192.0.2.21"}
STORAGE = ["host-1", "host-2", "host-3"]
PUBLIC_NAME = "mail.example.org"
USER = "someone@example.org"
PROGRAMS = ["systemd-sysv", "postfix", "rspamd", "swaks", "libnet-ssleay-perl", "curl", "openssl", "netbase"]

# What an operator types at a prompt, as options.
ANSWERS = {
    "--own-zone": "--yes",
    "account add": "--password-stdin",
    "--auth PLAIN": f"--auth-password '{mail.PASSWORD}'",
    "curl ": f"--silent --show-error --user '{USER}:{mail.PASSWORD}'",
}


@pytest.fixture
def machines(podman: Podman, package: Path) -> Iterator[dict[str, Machine]]:
    """Machines with the package, which share /mnt/backup and have no route out."""
    share = podman.directory / "share"
    share.mkdir()
    podman.run("ip", "link", "add", "switch", "up", "type", "bridge")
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


def typed(machine: Machine, command: str, text: str = f"{mail.PASSWORD}\n") -> str:
    """Runs a command of the page, and answers its prompts."""
    answers = [answer for part, answer in ANSWERS.items() if part in command]
    line = " ".join([command, *answers])
    return machine.run("env", "FACTEUR_ADMIN_SOCKET=/var/lib/facteur/admin.sock", "sh", "-ec", line, text=text)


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
        answers = [answer for part, answer in ANSWERS.items() if part in command]
        printed = machines[name].run("sh", "-ec", " ".join([command, *answers]), text=f"{text}\n")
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
    eventually(lambda: typed(host, receive), seconds=180)
    typed(host, send)

    def is_counted() -> None:
        assert "MESSAGES 3" in typed(host, count)

    eventually(is_counted)
    texts = [typed(host, f"curl 'imaps://{PUBLIC_NAME}/INBOX;MAILINDEX={number}'") for number in (1, 2, 3)]
    assert sum("DKIM-Signature:" in text and "d=example.org" in text for text in texts) == 1, texts
    for recipient, refusal in [("nobody@example.org", "550 5.1.1"), ("other@example.net", "Relay access denied")]:
        assert refusal in typed(host, f"{receive.replace(USER, recipient)} || true")


def monitor(podman: Podman, machine: Machine, page: Path, directory: Path) -> None:
    [settings] = shown(page, "6. Set up monitoring", "yaml")
    copy_rules = shown(page, "6. Set up monitoring", "console")[0]
    (directory / "facteur.rules.yaml").write_text(machine.run("sh", "-ec", f"{copy_rules}cat facteur.rules.yaml"))
    (directory / "prometheus.yaml").write_text(settings)
    podman.run("promtool", "check", "config", directory / "prometheus.yaml")
    targets = re.findall(r"(?:host|mail)-\d:\d+", settings)
    assert len(targets) == len(ADDRESSES)
    for target in targets:
        assert "facteur_" in machine.run("curl", "--silent", "--fail", f"http://{target}/metrics")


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
    monitor(podman, machines["mail-1"], page, tmp_path)

    podman("kill", "host-3")
    receive, _, count = prompted(page, "Test the mail flow")
    typed(machines["mail-1"], receive)

    def has_arrived() -> None:
        assert "MESSAGES 4" in typed(machines["mail-1"], count)

    eventually(has_arrived)
