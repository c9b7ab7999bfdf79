"""A mail client for tests."""

import contextlib
import imaplib
import smtplib
import ssl
from collections.abc import Iterator
from pathlib import Path

from .podman import Podman

ADDRESS = "anna@example.org"
PASSWORD = "correct horse 1"
# The server retries for 30 seconds before it reports that storage is unavailable.
ANSWER_SECONDS_MAX = 60
MESSAGE = b"From: bo@example.org\r\nSubject: a test\r\n\r\nGood morning.\r\n"


def add_account(podman: Podman, *program: str) -> None:
    """Adds the account with `facteur account add`."""
    podman.run(*program, "account", "add", ADDRESS, "--password-stdin", text=f"{PASSWORD}\n")


@contextlib.contextmanager
def session(podman: Podman, port: int, authority: Path | None = None) -> Iterator[imaplib.IMAP4_SSL]:
    """Logs in over TLS. The certificate is verified only if a CA is given."""
    trust = ssl.create_default_context(cafile=authority)
    if authority is None:
        trust.check_hostname = False
        trust.verify_mode = ssl.CERT_NONE
    try:
        with podman.inside():
            client = imaplib.IMAP4_SSL("localhost", port, ssl_context=trust, timeout=ANSWER_SECONDS_MAX)
        client.login(ADDRESS, PASSWORD)
        yield client
        client.logout()
    except imaplib.IMAP4.error as error:
        raise AssertionError(f"IMAP: {error}") from error


def append(client: imaplib.IMAP4) -> None:
    """Stores the message in the inbox."""
    answer, detail = client.append("INBOX", "", "", MESSAGE)
    assert answer == "OK", detail


def messages(client: imaplib.IMAP4) -> list[bytes]:
    """Reads all messages of the inbox."""
    client.select("INBOX", readonly=True)
    _, found = client.search(None, "ALL")
    texts = []
    for number in found[0].split():
        _, parts = client.fetch(number.decode(), "(BODY[])")
        texts.append(parts[0][1])
    return texts


def deliver(podman: Podman, port: int) -> None:
    """Delivers the message over LMTP."""
    with podman.inside():
        agent = smtplib.LMTP("127.0.0.1", port)
    with agent:
        agent.sendmail("bo@example.org", [ADDRESS], MESSAGE)


def finds_the_invoice(client: imaplib.IMAP4, repository: Path) -> None:
    """Stores the demo's receipt, and searches for a word that only its PDF has."""
    client.create("Receipts")
    client.append("Receipts", "", "", (repository / "crates/cli/demo/receipt.eml").read_bytes())
    client.select("Receipts")
    assert client.search(None, "BODY", "INV-20417") == ("OK", [b"1"])
