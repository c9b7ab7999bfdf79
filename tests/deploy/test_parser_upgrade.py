"""Summaries, full-text indexes and virtual mailboxes that a release derived with an older parser are rebuilt.

`tests/released/parser/ed42646.tar.xz` is the data directory that `store` left behind when it ran against that release:

    python3 tests/deploy/test_parser_upgrade.py OLD_PROGRAM DIRECTORY
"""

import base64
import imaplib
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

USER, PASSWORD = "anna@example.org", "correct horse 1"
WAIT_SECONDS_MAX = 60
# Smaller mailboxes are searched without the full-text index.
FILLER_MESSAGES = 500
SUBJECT = ("来週の定例会議の", "議事録について")
PHRASE = "会議の議事録"


def messages() -> list[bytes]:
    """Messages that the release misread; the third is too large to be summarized on arrival."""
    pieces = [piece.encode("iso-2022-jp") for piece in SUBJECT]
    words = b"\r\n ".join(b"=?ISO-2022-JP?B?%s?=" % base64.b64encode(piece) for piece in pieces)
    html = b"Content-Type: text/html\r\n\r\n"
    return [
        b"Subject: " + words + b"\r\n" + html + b"<head><title>T</title><body>Caf&eacute;",
        f"Subject: Re: {''.join(SUBJECT)}\r\n\r\nThanks".encode(),
        b"Subject: news\r\n" + html + b"<style>" + b"p { color: red }\r\n" * 40_000 + b"</style>Hello",
        b"Subject: body\r\nContent-Type: text/plain; charset=iso-2022-jp\r\n\r\n" + b"".join(pieces),
    ]


@contextmanager
def session(program: Path, data: Path) -> Iterator[imaplib.IMAP4_SSL]:
    """Starts a server on a data directory, and connects to it."""
    with socket.create_server(("127.0.0.1", 0)) as imaps, socket.create_server(("127.0.0.1", 0)) as lmtp:
        port, lmtp_port = imaps.getsockname()[1], lmtp.getsockname()[1]
    listeners = {"imap": "", "imaps": f"127.0.0.1:{port}", "lmtp": f"127.0.0.1:{lmtp_port}", "metrics": ""}
    options = [word for name, value in listeners.items() for word in ("--set", f"listen.{name}={value}")]
    process = subprocess.Popen([program, "serve", "--data-dir", data, "--set=storage.reserve_percent=0", *options])
    try:
        end = time.monotonic() + WAIT_SECONDS_MAX
        while True:
            try:
                client = imaplib.IMAP4_SSL("127.0.0.1", port, ssl_context=ssl._create_unverified_context())
                break
            except ConnectionRefusedError:
                assert time.monotonic() < end and process.poll() is None, "the server did not start"
                time.sleep(0.1)
        with client:
            yield client
    finally:
        process.send_signal(signal.SIGTERM)
        assert process.wait(WAIT_SECONDS_MAX) == 0


def send_literal(client: imaplib.IMAP4_SSL, text: str) -> None:
    """Passes this text as the last argument of the next command."""
    client.literal = text.encode()  # type: ignore[assignment]


def observe(client: imaplib.IMAP4_SSL) -> dict[str, object]:
    """Everything that depends on the parser."""
    client.select("INBOX")
    seen: dict[str, object] = {}
    for key in ("SUBJECT", "BODY"):
        send_literal(client, PHRASE)
        seen[key] = client.search("UTF-8", key)[1][0]
    seen["SORT"] = client.sort("(SUBJECT)", "UTF-8", "1:2")[1][0]
    seen["THREAD"] = client.thread("ORDEREDSUBJECT", "UTF-8", "1:2")[1][0]
    seen["PREVIEW"] = [client.fetch(number, "PREVIEW")[1][0] for number in ("1", "3")]
    return seen


def store(program: Path, data: Path) -> None:
    """Populates a data directory, and makes the server derive all the data that it caches."""
    with session(program, data) as client:
        add = [str(program), "account", "add", USER, "--password-stdin", "--data-dir", str(data)]
        subprocess.run(add, input=PASSWORD.encode(), check=True)
        client.login(USER, PASSWORD)
        for message in messages() + [b"Subject: %d\r\n\r\n" % number for number in range(FILLER_MESSAGES)]:
            assert client.append("INBOX", "", '"06-Oct-2026 09:00:00 +0000"', message)[0] == "OK"
        client.create("Minutes")
        search = f'SUBJECT "{PHRASE}"'.encode()
        client.send(b"m SETMETADATA Minutes (/private/vendor/facteur/search {%d+}\r\n%s)\r\n" % (len(search), search))
        assert client.readline().startswith(b"m OK")
        print(observe(client), client.select("Minutes"))
        # The full-text index is committed in the background.
        while not any("max_doc" in meta.read_text() for meta in data.glob("text/*/*/meta.json")):
            time.sleep(0.1)


@pytest.mark.parametrize("has_tables", [True, False])
def test_derived_data_is_rebuilt(repository: Path, facteur: Path, has_tables: bool, tmp_path: Path) -> None:
    archive = repository / "tests/released/parser/ed42646.tar.xz"
    subprocess.run(["tar", "--extract", "--file", archive, "--directory", tmp_path], check=True)
    data = tmp_path / "old"
    if not has_tables:
        shutil.rmtree(data / "tables")
    with session(facteur, data) as client:
        client.login(USER, PASSWORD)
        assert observe(client) == {
            "SUBJECT": b"1 2",
            "BODY": b"4",
            "SORT": b"1 2",
            "THREAD": b"(1 2)",
            "PREVIEW": [(b"1 (PREVIEW {5}", "Café".encode()), b'3 (PREVIEW "Hello")'],
        }
        end = time.monotonic() + WAIT_SECONDS_MAX
        while client.select("Minutes") != ("OK", [b"2"]):
            assert time.monotonic() < end, "the saved search was not evaluated again"
            time.sleep(0.1)


if __name__ == "__main__":
    store(Path(sys.argv[1]), Path(sys.argv[2]))
