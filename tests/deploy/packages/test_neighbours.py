"""Follows the manual for the standalone binary and the certbot, Postfix and fail2ban integrations."""

import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest

from . import mail
from .machine import Machine, shown
from .podman import Podman, eventually

# Addresses of the server and of a remote client.
MACHINE, CLIENT = "192.0.2.1", "192.0.2.7"

# Debconf answers for the Postfix package.
POSTFIX = """\
postfix postfix/main_mailer_type select Internet Site
postfix postfix/mailname string mail.example.net
"""

# Login attempts from one address, each with a different password.
GUESSES = f"""
for password in 1 2 3 4 5; do
    curl --silent --insecure --user {mail.ADDRESS}:$password imaps://{MACHINE} &
done
wait
"""

CERTBOT = "etc/letsencrypt"

# curl's exit code for a denied login.
COULD_NOT_CONNECT = 7

# swaks exit codes for rejected recipients and for failed authentication.
NO_RECIPIENT, NO_LOGIN = 24, 28


@pytest.fixture(scope="module")
def elsewhere(podman: Podman) -> Iterator[list[str]]:
    """What runs a command on another machine, to which there is a cable."""
    podman.run("ip", "netns", "add", "elsewhere")
    podman.run("ip", "link", "add", "cable", "type", "veth", "peer", "name", "cable", "netns", "elsewhere")
    inside = ["ip", "netns", "exec", "elsewhere"]
    for enter, address in [([], MACHINE), (inside, CLIENT)]:
        podman.run(*enter, "ip", "address", "add", f"{address}/24", "dev", "cable")
        podman.run(*enter, "ip", "link", "set", "cable", "up")
    yield inside
    podman.run("ip", "netns", "delete", "elsewhere")


def test_binary_serves_without_configuration(podman: Podman, service: Machine, repository: Path) -> None:
    [commands] = shown(repository / "docs/install/installation.md", "Running the binary by hand", "console")
    sample, check, serve, add = (line.partition("#")[0].strip() for line in commands.splitlines())
    service.run("systemctl", "stop", "facteur")
    service.run("sh", "-ec", f"mkdir /srv/alone\ncd /srv/alone\n{sample}\n{check}")
    service.run("systemd-run", "--unit=alone", "--working-directory=/srv/alone", *serve.split())
    add = f"cd /srv/alone\n{add} --password-stdin".replace("someone@example.org", mail.ADDRESS)
    eventually(lambda: service.run("sh", "-ec", add, text=f"{mail.PASSWORD}\n"))
    with mail.session(podman, 993) as client:
        assert mail.messages(client) == []
    service.run("systemctl", "stop", "alone")
    service.run("systemctl", "start", "facteur")


def test_certbot_renewal_is_reloaded(podman: Podman, service: Machine, repository: Path) -> None:
    (service.root / CERTBOT / "renewal-hooks/deploy").mkdir(parents=True)
    first = issue(podman, service, "mail.example.org")
    service.configure('reload_interval = "1s"')
    service.follow(repository / "docs/install/installation.md", "Certificates")
    service.run("systemctl", "restart", "facteur")
    assert served(podman) == first

    second = issue(podman, service, "mail.example.org")
    issue(podman, service, "www.example.org")
    for name in ["mail.example.org", "www.example.org"]:
        lineage = f"RENEWED_LINEAGE=/{CERTBOT}/live/{name}"
        service.run("env", lineage, f"/{CERTBOT}/renewal-hooks/deploy/facteur")

    def is_renewed() -> None:
        assert served(podman) == second

    eventually(is_renewed)


def issue(podman: Podman, machine: Machine, name: str) -> bytes:
    """Creates a certificate in certbot's directory layout."""
    lineage = machine.root / CERTBOT / "live" / name
    lineage.mkdir(parents=True, exist_ok=True)
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", f"/CN={name}"]
    names = ["-addext", f"subjectAltName=DNS:{name}"]
    podman.run(*request, *names, "-keyout", lineage / "privkey.pem", "-out", lineage / "fullchain.pem")
    return ssl.PEM_cert_to_DER_cert((lineage / "fullchain.pem").read_text())


def served(podman: Podman) -> bytes:
    """Returns the client-facing certificate."""
    with podman.inside():
        return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", 993), timeout=20))


@pytest.mark.long
def test_postfix_verifies_recipients_and_delivers(
    podman: Podman, service: Machine, repository: Path, elsewhere: list[str]
) -> None:
    service.run("debconf-set-selections", text=POSTFIX)
    for package in ["ssl-cert", "postfix"]:
        service.run("dpkg-reconfigure", "--frontend=noninteractive", package)
    service.run("systemctl", "start", "postfix")
    for heading in ["Postfix", "Unix sockets for Postfix"]:
        service.follow(repository / "docs/install/mta.md", heading)
        send_mail(podman, elsewhere, f"Subject: {heading}")


def send_mail(podman: Podman, elsewhere: list[str], subject: str) -> None:
    """Sends accepted and rejected mail from a remote host, with and without authentication."""

    def send(expected: int, recipient: str, *arguments: str, sender: str = "bo@example.com") -> None:
        message = ["--from", sender, "--to", recipient, "--header", subject]
        sent = podman.run(*elsewhere, "swaks", "--server", MACHINE, *message, *arguments, check=False)
        assert sent.returncode == expected, sent.stdout

    def has_come() -> None:
        with mail.session(podman, 993) as client:
            assert sum(subject.encode() in message for message in mail.messages(client)) >= 2

    # A Postfix process may still have the old configuration.
    eventually(lambda: send(0, mail.ADDRESS))
    send(NO_RECIPIENT, "nobody@example.org")
    login = ["--port", "587", "--tls", "--auth", "PLAIN", "--auth-user", mail.ADDRESS, "--auth-password"]
    send(0, mail.ADDRESS, *login, mail.PASSWORD, sender=mail.ADDRESS)
    send(NO_RECIPIENT, mail.ADDRESS, *login, mail.PASSWORD)
    send(NO_LOGIN, mail.ADDRESS, *login, "wrong")
    eventually(has_come)


@pytest.mark.long
def test_fail2ban_bans_password_guessing(
    podman: Podman, service: Machine, repository: Path, elsewhere: list[str]
) -> None:
    service.follow(repository / "docs/operate/logs.md", "fail2ban")
    podman.run(*elsewhere, "sh", "-c", GUESSES)

    def is_shut_out() -> None:
        assert CLIENT in service.run("fail2ban-client", "get", "facteur", "banip")
        tried = podman.run(*elsewhere, "curl", "--silent", "--insecure", f"imaps://{MACHINE}", check=False)
        assert tried.returncode == COULD_NOT_CONNECT

    eventually(is_shut_out)
    with mail.session(podman, 993):
        pass


def test_attachments_are_searched_under_the_restrictions_of_the_unit(service: Machine, repository: Path) -> None:
    service.follow(repository / "docs/operate/attachments.md", "Enable it")
    service.run("systemctl", "restart", "facteur")
    service.serves()
    assert service.service("OOMPolicy") == "continue"
    with mail.session(service.podman, 993) as client:
        mail.finds_the_invoice(client, repository)
