"""Causes each ticket of docs/operate/support.md, runs the page's commands, and compares their output with the page."""

import imaplib
import os
import poplib
import re
import smtplib
import socket
import ssl
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from monitoring.demo import START_SECONDS_MAX, wait_until

PAGE = (Path(__file__).resolve().parents[2] / "docs/operate/support.md").read_text()
HOST = "127.0.0.1"
USER, COLLEAGUE = "ada@example.org", "demo@example.org"
PASSWORD = "correct horse battery"
SCRIPT = 'if header :contains "subject" "invoice" {\n  discard;\n}\n'
# Times, IP addresses, transaction IDs and sizes.
VARIABLE = re.compile(r"\d{4}-\S+Z|\d+(\.\d+){3}|\b[0-9a-f]{20}\b|\b\d+ B\b")


def message(subject: str) -> bytes:
    return f"From: billing@example.com\r\nSubject: {subject}\r\n\r\nHello\r\n".encode()


@dataclass(frozen=True)
class Server:
    """A standalone server, and its clients."""

    program: Path
    directory: Path
    lookup_port: int

    def run(self, line: str, stdin: str = "") -> str:
        """Runs a command line, which must succeed, and returns what a terminal would show."""
        variables = {"PATH": f"{self.program.parent}:{os.environ['PATH']}", "FACTEUR_DATA_DIR": str(self.directory)}
        command = ["bash", "-c", f"{line} 2>&1"]
        done = subprocess.run(command, input=stdin, env=variables, cwd=self.directory, capture_output=True, text=True)
        assert done.returncode == 0, f"{line}: {done.stdout}"
        return done.stdout

    def port(self, listener: str) -> int:
        settings = tomllib.loads((self.directory / "demo.toml").read_text())
        return int(settings["listen"][listener][0].rsplit(":", 1)[1])

    def tls(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.directory / "tls/ca.pem")

    def imap(self, password: str = PASSWORD) -> imaplib.IMAP4:
        imap = imaplib.IMAP4_SSL(HOST, self.port("imaps"), ssl_context=self.tls())
        imap.xatom("ID", '("name" "Thunderbird")')
        imap.login(USER, password)
        return imap

    def deliver(self, subject: str, recipient: str = USER) -> None:
        with smtplib.LMTP(HOST, self.port("lmtp"), "mx.example.org") as lmtp:
            lmtp.sendmail("billing@example.com", recipient, message(subject))

    def ask_policy(self) -> str:
        """Asks about one recipient as Postfix does, and returns the first word of the action."""
        request = "request=smtpd_access_policy\npolicy_context=submission\nprotocol_state=RCPT\n"
        with socket.create_connection((HOST, self.lookup_port)) as lookup:
            lookup.sendall(f"{request}sasl_username={USER}\nclient_address={HOST}\n\n".encode())
            return lookup.makefile().readline().removeprefix("action=").split()[0]


@pytest.fixture
def server(facteur: Path, tmp_path: Path) -> Iterator[Server]:
    """A server with the page's user. Its smarthost refuses connections."""
    output = tmp_path / "output"
    with socket.socket() as smarthost, output.open("w") as log:
        smarthost.bind((HOST, 0))
        with socket.create_server((HOST, 0)) as free:
            server = Server(facteur, tmp_path / "data", free.getsockname()[1])
        command: list[str | Path] = [facteur, "serve", "--demo", "--data-dir", server.directory]
        command += ["--set", f"listen.lookup={HOST}:{server.lookup_port}"]
        command += ["--set", f"submission.smarthost={HOST}:{smarthost.getsockname()[1]}"]
        with subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                wait_until(
                    lambda: "status page:" in output.read_text() or process.poll() is not None,
                    START_SECONDS_MAX,
                    "the demo starts",
                )
                assert process.poll() is None, output.read_text()
                server.run(f"facteur account add {USER} --password-stdin", PASSWORD)
                yield server
            finally:
                process.kill()


def follow(server: Server, ticket: int) -> None:
    """Runs a ticket's commands. In the page's output, `...` stands for any text."""
    (section,) = re.findall(rf"^### {ticket}\. .*?(?=^##)", PAGE, re.M | re.S)
    commands = re.findall(r"^\$ ([^\n]*)\n(.*?)(?=^\$ |^```)", section, re.M | re.S)
    assert commands
    for line, example in commands:
        output = server.run(line)
        expected, actual = (" ".join(VARIABLE.sub("_", text).split()) for text in (example, output))
        assert re.fullmatch(".*".join(map(re.escape, expected.split("..."))), actual), f"$ {line}\n{output}"


def count(server: Server, mailbox: str) -> int:
    with server.imap() as imap:
        return int(imap.select(mailbox)[1][0] or 0)


def activate(server: Server, script: str) -> None:
    server.run(f"facteur sieve put {USER} filters -", script)
    server.run(f"facteur sieve activate {USER} filters")


def test_history_explains_failed_logins_and_lost_mail(server: Server) -> None:
    with pytest.raises(imaplib.IMAP4.error):
        server.imap("an old password")
    follow(server, 1)

    activate(server, SCRIPT)
    server.deliver("Invoice")
    follow(server, 2)

    server.deliver("Minutes")
    pop3 = poplib.POP3_SSL(HOST, server.port("pop3s"), context=server.tls())
    pop3.user(USER)
    pop3.pass_(PASSWORD)
    pop3.dele(1)
    pop3.quit()
    follow(server, 3)
    assert count(server, "INBOX") == 1

    with server.imap() as imap:
        for mailbox in ("Projects", "Projects/Bridge"):
            imap.create(mailbox)
            imap.append(mailbox, "", "", message(mailbox))
        imap.delete("Projects/Bridge")
        imap.delete("Projects")
    follow(server, 4)
    assert count(server, "Projects/Bridge") == 1


def test_removals_take_only_the_selected_mail(server: Server) -> None:
    with server.imap() as imap:
        for flags, subject in ((r"\Deleted", "Old"), ("", "Minutes"), ("", "Minutes")):
            imap.append("INBOX", flags, "", message(subject))
    follow(server, 5)
    follow(server, 6)
    assert count(server, "INBOX") == 1

    for recipient in (USER, COLLEAGUE):
        server.deliver("Your parcel is waiting", recipient)
    follow(server, 10)
    assert count(server, "INBOX") == 2


def test_stolen_account_is_limited_and_secured(server: Server) -> None:
    activate(server, 'redirect "drop@example.net";')
    server.run(f"facteur forward set {USER} thief@example.net")
    with server.imap() as imap:
        imap.setacl("INBOX", COLLEAGUE, "lr")
    follow(server, 7)

    server.run(f"facteur account sending-limit {USER} 1")
    assert [server.ask_policy(), server.ask_policy()] == ["dunno", "450"]
    follow(server, 8)
    assert server.ask_policy() == "dunno"

    (server.directory / "password.txt").write_text("another long password\n")
    follow(server, 9)
    assert server.ask_policy() == "421"
    assert "@" not in server.run(f"facteur account inventory {USER}")
    server.imap("another long password").logout()
