"""Light load for a cluster: IMAP clients that read, move and search, POP3 and ManageSieve logins, and deliveries.

usage: load.py SECONDS PASSWORD CA-FILE IMAPS LMTP POP3S MANAGESIEVE

The last four are comma-separated lists of addresses.

It exits after SECONDS. Failures are retried, because the cluster may be losing nodes.
"""

import base64
import contextlib
import imaplib
import poplib
import smtplib
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

USER = "demo@example.org"
MESSAGE = b"From: news@example.org\r\nTo: demo@example.org\r\nSubject: %d\r\n\r\nHello.\r\n"
DOCUMENT = b"Subject: Scan\r\nContent-Type: application/pdf\r\n\r\n%%PDF-1.4 %d\r\n"
# Client timeout, so that a suspended proxy cannot block the load.
PATIENCE_SECONDS = 10
PAUSE_SECONDS = 0.1

FAILURES = (OSError, imaplib.IMAP4.error, poplib.error_proto, smtplib.SMTPException)


@dataclass(frozen=True)
class Work:
    """Connection parameters of the load."""

    end: float
    password: str
    context: ssl.SSLContext
    imaps: tuple[str, ...]
    lmtp: tuple[str, ...]

    def connect(self, address: str) -> imaplib.IMAP4_SSL:
        """Returns an unauthenticated connection."""
        host, port = address.rsplit(":", 1)
        return imaplib.IMAP4_SSL(host, int(port), ssl_context=self.context, timeout=PATIENCE_SECONDS)

    def read_mail(self, address: str) -> None:
        """Emulates a client that starts up and files a message."""
        with self.connect(address) as client:
            client.login(USER, self.password)
            client.list()
            client.status("INBOX", "(MESSAGES UNSEEN)")
            client.append("Archive", None, None, MESSAGE % time.time())
            client.select("Archive")
            client.search(None, "UNSEEN")
            client.search(None, "BODY", "Hello")
            client.fetch("1:10", "(FLAGS ENVELOPE)")
            client.store("1", "+FLAGS", r"(\Seen)")
            client.noop()

    def make_mistakes(self, address: str) -> None:
        """Sends a wrong password, then failing, slightly malformed and unknown commands."""
        with self.connect(address) as client:
            with contextlib.suppress(imaplib.IMAP4.error):
                client.login("nobody@example.org", "wrong")
            client.login(USER, self.password)
            client.select("Nowhere")
            client.xatom("NOOP ")
            client.xatom("NONSENSE")
        # More than a few wrong passwords per minute would count as an attack.
        time.sleep(5)

    def file_document(self, address: str) -> None:
        """Stores a damaged PDF, which the next search has to read."""
        with self.connect(address) as client:
            client.login(USER, self.password)
            client.append("Archive", None, None, DOCUMENT % time.time())
        time.sleep(3)

    def poll(self, address: str) -> None:
        """Logs in over POP3."""
        host, port = address.rsplit(":", 1)
        with contextlib.closing(
            poplib.POP3_SSL(host, int(port), context=self.context, timeout=PATIENCE_SECONDS)
        ) as client:
            client.user(USER)
            client.pass_(self.password)
            client.quit()
        time.sleep(2)

    def edit_scripts(self, address: str) -> None:
        """Logs in over ManageSieve."""
        host, port = address.rsplit(":", 1)
        plain = base64.b64encode(f"\0{USER}\0{self.password}".encode())
        with socket.create_connection((host, int(port)), PATIENCE_SECONDS) as connection:
            sieve_command(connection, b"")
            sieve_command(connection, b"STARTTLS\r\n")
            with self.context.wrap_socket(connection, server_hostname=host) as secured:
                for command in (b"", b'AUTHENTICATE "PLAIN" "%s"\r\n' % plain, b"LOGOUT\r\n"):
                    sieve_command(secured, command)
        time.sleep(2)

    def deliver(self, address: str) -> None:
        """Delivers a message over LMTP."""
        host, port = address.rsplit(":", 1)
        with smtplib.LMTP(host, int(port), timeout=PATIENCE_SECONDS) as agent:
            agent.sendmail("news@example.org", [USER], MESSAGE % time.time())

    def repeat(self, task: Callable[[str], None], address: str) -> None:
        """Repeats an action until the deadline."""
        while time.monotonic() < self.end:
            with contextlib.suppress(*FAILURES):
                task(address)
            time.sleep(PAUSE_SECONDS)


def sieve_command(connection: socket.socket, command: bytes) -> None:
    """Sends a ManageSieve command, or nothing for a greeting, and reads the response."""
    connection.sendall(command)
    with connection.makefile("rb") as lines:
        for line in lines:
            if line.startswith((b"OK", b"NO", b"BYE")):
                return


def main(seconds: str, password: str, authority: str, imaps: str, lmtp: str, pop3s: str, managesieve: str) -> None:
    """Runs all workloads concurrently."""
    work = Work(
        time.monotonic() + float(seconds),
        password,
        ssl.create_default_context(cafile=authority),
        tuple(imaps.split(",")),
        tuple(lmtp.split(",")),
    )
    tasks = [(work.read_mail, address) for address in work.imaps] + [(work.deliver, address) for address in work.lmtp]
    tasks += [(work.make_mistakes, work.imaps[0]), (work.file_document, work.imaps[0])]
    tasks += [(work.poll, pop3s.split(",")[0]), (work.edit_scripts, managesieve.split(",")[0])]
    threads = [threading.Thread(target=work.repeat, args=task) for task in tasks]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
