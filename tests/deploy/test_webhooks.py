"""Follows docs/operate/webhooks.md with the example receiver, and checks real events against the published schema."""

import imaplib
import json
import re
import smtplib
import ssl
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from jsonschema import Draft202012Validator
from monitoring.demo import Demo, wait_until

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/operate/webhooks.md").read_text()
SCHEMA = json.loads((ROOT / "docs/reference/webhook.schema.json").read_text())
VALIDATOR = Draft202012Validator(SCHEMA)
USER = "demo@example.org"
MESSAGE = b"From: anna@example.org\r\nSubject: =?utf-8?q?Caf=C3=A9?=\r\n\r\nHello\r\n"


def block(language: str) -> str:
    """The page's first example in a language."""
    return str(re.findall(rf"```{language}\n(.*?)```", PAGE, re.S)[0])


def create_secret(file: Path) -> str:
    """Runs the page's command, and returns the secret."""
    (line,) = [line for line in block("console").splitlines() if line.startswith("openssl")]
    subprocess.run(line.replace("/etc/facteur/webhook.secret", str(file)), shell=True, check=True)
    return file.read_text()


@dataclass(frozen=True)
class Receiver:
    """The running example receiver, and the page's settings for it. Each side has its own copy of the secret."""

    config: Path
    senders_secret: Path
    own_secret: Path
    output: Path

    def events(self) -> list[dict[str, Any]]:
        """The payloads so far, all of which must match the schema."""
        events = [json.loads(line) for line in self.output.read_text().split("\n")[:-1]]
        for event in events:
            del event["id"]
            VALIDATOR.validate(event)
        return events

    def send_test(self, facteur: Path) -> subprocess.CompletedProcess[str]:
        """Runs `facteur webhook test`."""
        command: list[str | Path] = [facteur, "webhook", "test", "--config", self.config]
        return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.fixture
def receiver(tmp_path: Path) -> Iterator[Receiver]:
    """The example receiver on a free port."""
    found = Receiver(*(tmp_path / name for name in ("facteur.toml", "webhook.secret", "receiver.secret", "events")))
    found.own_secret.write_text(create_secret(found.senders_secret))
    command: list[str | Path] = [sys.executable, ROOT / "deploy/webhook/receiver.py", "0", found.own_secret]
    with (
        found.output.open("w") as output,
        subprocess.Popen(command, stdout=output, stderr=subprocess.PIPE, text=True) as process,
    ):
        try:
            assert process.stderr
            url = process.stderr.readline().removeprefix("listening on ").strip()
            settings = block("toml").replace("http://127.0.0.1:8080/", url)
            found.config.write_text(settings.replace("/etc/facteur", str(tmp_path)))
            yield found
        finally:
            process.kill()


def test_page_agrees_with_the_schema() -> None:
    Draft202012Validator.check_schema(SCHEMA)
    example = json.loads(block("json"))
    VALIDATOR.validate(example)
    listed = re.findall(r"^\| `([\w.]+)` \|", PAGE, re.M)
    assert [*listed, "vnd.facteur.Test"] == SCHEMA["properties"]["type"]["enum"]
    for field in example["data"]:
        data = {name: value for name, value in example["data"].items() if name != field}
        assert not VALIDATOR.is_valid(example | {"data": data}), field


def test_rotation_loses_no_event_and_retires_the_old_secret(facteur: Path, receiver: Receiver, tmp_path: Path) -> None:
    old, new = receiver.own_secret.read_text(), create_secret(tmp_path / "new")
    for senders, own in ((old, old), (old + new, old), (old + new, new), (new, new)):
        receiver.senders_secret.write_text(senders)
        receiver.own_secret.write_text(own)
        done = receiver.send_test(facteur)
        assert done.stdout.startswith("The receiver accepted the event test_"), done.stderr
    receiver.senders_secret.write_text(old)
    assert "the receiver responded with 401" in receiver.send_test(facteur).stderr
    assert [event["type"] for event in receiver.events()] == ["vnd.facteur.Test"] * 4


@pytest.fixture
def demo(facteur: Path, receiver: Receiver, tmp_path: Path) -> Iterator[Demo]:
    """A cluster that sends its events to the receiver."""
    settings = tomllib.loads(receiver.config.read_text())["webhook"] | {"include_headers": "true"}
    demo = Demo(facteur, tmp_path / "cluster", settings=tuple(f"webhook.{key}={settings[key]}" for key in settings))
    try:
        demo.start()
        yield demo
    finally:
        demo.stop()


def address(demo: Demo, listener: str) -> tuple[str, int]:
    """The host and port of a proxy's listener."""
    host, port = demo.listener("proxy-1", listener).rsplit(":", 1)
    return host, int(port)


def test_changes_cause_the_documented_events(demo: Demo, receiver: Receiver) -> None:
    context = ssl.create_default_context(cafile=demo.trusted)
    with imaplib.IMAP4_SSL(*address(demo, "imaps"), ssl_context=context) as imap:
        imap.login(USER, demo.password)
        imap.create("Work")
        with smtplib.LMTP(*address(demo, "lmtp")) as lmtp:
            lmtp.sendmail("anna@example.org", USER, MESSAGE)
        # The headers are read when the event is sent, so the message must not move before that.
        wait_until(lambda: "Caf\\u00e9" in receiver.output.read_text(), 30, "the event of the delivery")
        imap.select()
        imap.store("*", "+FLAGS", r"(\Seen \Flagged urgent)")
        imap.store("*", "-FLAGS", "(urgent)")
        imap.xatom("MOVE", "*", "Work")
        imap.select("Work")
        imap.store("*", "+FLAGS", r"(\Deleted)")
        imap.close()
        imap.rename("Work", "Done")
        imap.delete("Done")
    for limit in ("1KiB", "1GiB"):
        command: list[str | Path] = [demo.program, "quota", "set", USER, "--storage", limit]
        subprocess.run([*command, "--data-dir", demo.directory / "storage-1"], check=True)
    wait_until(lambda: any(event["type"] == "QuotaWithin" for event in receiver.events()), 30, "the last event")

    # The demo's own mail comes first.
    events = receiver.events()
    events = events[[event["data"].get("mailbox", {}).get("name") for event in events].index("Work") :]
    assert [(event["type"], event["data"].get("mailbox", {}).get("name")) for event in events] == [
        ("MailboxCreate", "Work"),
        ("MessageNew", "INBOX"),
        ("MessageRead", "INBOX"),
        ("FlagsSet", "INBOX"),
        ("FlagsClear", "INBOX"),
        ("MessageAppend", "Work"),
        ("MessageExpunge", "INBOX"),
        ("MessageTrash", "Work"),
        ("MessageExpunge", "Work"),
        ("MailboxRename", "Done"),
        ("MailboxDelete", "Done"),
        ("QuotaExceed", None),
        ("QuotaWithin", None),
    ]
    sequences = [event["data"]["sequence"] for event in events]
    assert sequences == sorted(set(sequences))
