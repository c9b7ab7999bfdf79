"""Compatibility with data written by released versions: clients must see exactly what they saw before.

`tests/released/13232bd.tar.xz` holds a data directory and, in `old.json`, its IMAP responses at the time.
`tests/released/ed42646.tar.xz` holds an encrypted data directory, its encrypted backup, both keys (for these test
data only) and `expected.json`. `tests/released/f63cc04.tar.xz` holds the same in format 3, with backup manifests.
`tests/released/1a5e192b.tar.xz` holds the same in format 4, with fjall's tables, domains and an API token.
`tests/released/302eee72.tar.xz` holds the same in format 5, with a team address, a forward, a vacation reply, and a
mailbox that is offloaded to `bucket`. `tests/released/302eee72-sled.tar.xz` is like the first, in format 5: it has
sled's tables and no encryption, so its bodies are packed chunks. `tests/released/0d12d52b.tar.xz` is version 0.2.0.
It is like `302eee72.tar.xz`, in format 6, with a JMAP index and a signature. `tests/released/489e196d.tar.xz` is
version 0.3.0, in format 7. It adds a secured account with a sending limit, a history and a removal that can be undone.
`tests/released/640d03e6.tar.xz` is version 0.4.0, in format 8. It adds an account that has scheduled a message.
`tests/released/ddd9cac0.tar.xz` is version 0.5.0, in format 9. It adds a shared mailbox with pages of summaries.
`tests/released/5fb263c2.tar.xz` is version 0.6.0, in format 10. It adds snapshots, and an account with members.
`test_floor.py` opens a cluster of version 0.5.0.
"""

import base64
import contextlib
import hashlib
import http.client
import imaplib
import json
import re
import shutil
import signal
import smtplib
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

REPOSITORY = Path(__file__).resolve().parents[2]
ANNA = "anna@example.org"
PASSWORDS = {"anna@example.org": "correct horse 1", "bjørn@example.org": "pass wørd", "old@example.org": "imported"}
# The secured account. Its mail is not in `expected.json`: it uploaded three messages, and `ticket-1` removed UID 2.
STOLEN = "stolen@example.org"
STOLEN_PASSWORD = "mine again at last"
# The account that has scheduled a message. Only its submission is in `expected.json`.
LATER = "later@example.org"
LATER_PASSWORD = "send it next year"
# The account with members, which has no password. Only a digest of its listing is in `expected.json`.
DESK = "desk@example.org"
FLOOR = 16
STATUS = "(MESSAGES UIDNEXT UIDVALIDITY UNSEEN HIGHESTMODSEQ SIZE MAILBOXID)"
START_TIME_MAX = 60
TEST_TIME_MAX = 3600
# The releases that wrote backups, and their feature levels.
LEVELS = {
    "ed42646": 6,
    "f63cc04": 7,
    "1a5e192b": 10,
    "302eee72": 11,
    "0d12d52b": 12,
    "489e196d": 13,
    "640d03e6": 14,
    "ddd9cac0": 15,
    "5fb263c2": 16,
}


def releases_from(oldest_level: int) -> list[Any]:
    """The releases with at least this feature level. CI takes only the last one."""
    names = [release for release, level in LEVELS.items() if level >= oldest_level]
    return [*(pytest.param(name, marks=pytest.mark.long) for name in names[:-1]), names[-1]]


JMAP_RELEASES = releases_from(12)
SUPPORT_RELEASES = releases_from(13)
SCHEDULING_RELEASES = releases_from(14)
PAGING_RELEASES = releases_from(15)


def free_port() -> int:
    """Returns an unused port."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def extract(name: str, directory: Path) -> None:
    """Unpacks the data of a release. Python's tarfile prevents path traversal only from 3.11.4."""
    archive = REPOSITORY / f"tests/released/{name}.tar.xz"
    subprocess.run(["tar", "--extract", "--file", archive, "--directory", directory], check=True)


class Server:
    """The current version, serving a data directory."""

    def __init__(self, facteur: Path, data: Path, settings: dict[str, Any]) -> None:
        self.port, self.lmtp_port = free_port(), free_port()
        listeners = {
            "imap": "",
            "imaps": f"127.0.0.1:{self.port}",
            "lmtp": f"127.0.0.1:{self.lmtp_port}",
            "metrics": "",
        }
        settings = (
            {"storage.reserve_percent": 0} | settings | {f"listen.{name}": value for name, value in listeners.items()}
        )
        self.facteur = facteur
        self.options = [
            "--data-dir",
            data,
            *(word for item in settings.items() for word in ("--set", "{}={}".format(*item))),
        ]

    @contextlib.contextmanager
    def running(self) -> Iterator["Server"]:
        process = subprocess.Popen([self.facteur, "serve", *self.options])
        try:
            end = time.monotonic() + START_TIME_MAX
            while subprocess.run([self.facteur, "account", "list", *self.options], capture_output=True).returncode:
                assert process.poll() is None and time.monotonic() < end, "the server does not start"
                time.sleep(0.1)
            yield self
        finally:
            process.send_signal(signal.SIGTERM)
            assert process.wait(START_TIME_MAX) == 0

    def run(self, *arguments: str) -> str:
        """Runs an admin command that must succeed, and returns its output."""
        result = subprocess.run([self.facteur, *arguments, *self.options], capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout


def login(port: int, user: str, password: str | None = None) -> imaplib.IMAP4_SSL:
    """Logs in once the server is up. Certificate verification is tested elsewhere."""
    end = time.monotonic() + START_TIME_MAX
    while True:
        try:
            client = imaplib.IMAP4_SSL("127.0.0.1", port, ssl_context=ssl._create_unverified_context())
            break
        except ConnectionRefusedError:
            assert time.monotonic() < end, "the server does not start"
            time.sleep(0.1)
    client.authenticate("PLAIN", lambda _: f"\0{user}\0{password or PASSWORDS[user]}".encode())
    return client


def message(client: imaplib.IMAP4_SSL, uid: str) -> list[Any]:
    """All attributes of a message, in the order of `old.json`."""
    wanted = "(FLAGS INTERNALDATE RFC822.SIZE MODSEQ EMAILID BODY.PEEK[])"
    (head, body), *rest = client.uid("FETCH", uid, wanted)[1]
    text = (head + b"".join(part for part in rest if isinstance(part, bytes))).decode()

    def found(pattern: str) -> str:
        match = re.search(pattern, text)
        assert match, text
        return match[1]

    flags = [flag for flag in found(r"FLAGS \(([^)]*)\)").split() if flag != "\\Recent"]
    return [
        sorted(flags),
        found(r'INTERNALDATE "([^"]*)"'),
        found(r"RFC822.SIZE (\d+)"),
        found(r"MODSEQ \((\d+)\)"),
        found(r"EMAILID \(([^)]*)\)"),
        hashlib.sha256(body).hexdigest(),
    ]


def check_mail(port: int, old: dict[str, Any], *, restored: bool = False) -> None:
    """Compares all mail. A restore changes UIDNEXT, MODSEQs and object IDs, and renumbers virtual mailboxes."""

    def stable(status: str) -> str:
        return re.sub(r"(UIDNEXT|HIGHESTMODSEQ|MAILBOXID) \S+", "", status) if restored else status

    for user in old["accounts"]:
        if user in (STOLEN, LATER, DESK):
            continue
        client = login(port, user)
        assert sorted(line.decode() for line in client.list()[1]) == old[user]["tree"]
        # A member is subscribed to every mailbox of the account.
        joined = {"()" + line.partition(")")[2] for line in old[user]["tree"] if f"Other Users/{DESK}/" in line}
        assert sorted(line.decode() for line in client.lsub()[1]) == sorted({*old[user]["subscribed"], *joined})
        for name, mailbox in old[user]["mailboxes"].items():
            if restored and name == "Unread":
                assert client.select(name, readonly=True)[1] == [str(len(mailbox["messages"])).encode()]
                continue
            assert stable(client.status(name, STATUS)[1][0].decode()) == stable(mailbox["status"])
            assert client.select(name, readonly=True)[0] == "OK"
            for uid, (flags, date, size, modseq, email, *digests) in mailbox["messages"].items():
                shown = message(client, uid)
                identity = shown[3:5] if restored else [modseq, email]
                assert shown == [sorted(flags), date, size, *identity, digests[-1]], f"{user} {name} {uid}"
        client.logout()


def check_extras(server: Server, extras: dict[str, Any]) -> None:
    """Checks the app password, ACL and annotation, and that mail to the alias runs the Sieve script."""
    client = login(server.port, ANNA, extras["app_password"])
    assert str(client.getacl("Work")[1]) == extras["acl"]
    client.xatom("GETMETADATA", "Work", "/private/comment")
    assert str(client.response("METADATA")[1]) == extras["metadata"]
    assert server.run("sieve", "get", ANNA, "main") == extras["sieve"]
    (alias,) = set(re.findall(r"[\w.]+@example\.org", server.run("alias", "list", ANNA))) - {ANNA}
    before = int(client.select("Work")[1][0])
    with smtplib.LMTP("127.0.0.1", server.lmtp_port) as lmtp:
        lmtp.sendmail("sender@example.net", alias, "Subject: invoice\r\n\r\nText\r\n")
    assert int(client.select("Work")[1][0]) == before + 1
    client.logout()


def check_forwarding(server: Server, expected: dict[str, Any]) -> None:
    """Checks the forward, the vacation reply and the team address, if the release had them."""
    for kind, shown in expected.get("forwarding", {}).items():
        added = {} if kind == "vacation" else {"pending": [], "inactive": []}
        assert json.loads(server.run(kind, "show", shown.get("address", ANNA), "-o", "json")) == shown | added


def check_members(server: Server, expected: dict[str, Any]) -> None:
    """Checks the members of an account, and that each reads its answered message, if the release had them."""
    if "members" not in expected:
        return
    assert json.loads(server.run("member", "list", DESK, "-o", "json")) == expected["members"]["list"]
    for member in expected["members"]["list"]:
        with login(server.port, member["address"]) as client:
            assert client.select(f'"Other Users/{DESK}/INBOX"', readonly=True)[1] == [b"1"]
            listing = client.uid("FETCH", "1:*", "(FLAGS ENVELOPE)")[1]
            assert hashlib.sha256(repr(listing).encode()).hexdigest() == expected["members"]["mail"]


def envelopes_digest(server: Server, mailbox: str) -> str:
    """Returns the SHA-256 of the responses to a listing of one of Anna's mailboxes."""
    with login(server.port, ANNA) as client:
        client.select(mailbox, readonly=True)
        return hashlib.sha256(repr(client.uid("FETCH", "1:*", "(ENVELOPE)")[1]).encode()).hexdigest()


def stolen_inbox(server: Server) -> dict[str, str]:
    """Returns the SHA-256 of each message in the secured account's INBOX, by UID."""
    with login(server.port, STOLEN, STOLEN_PASSWORD) as client:
        client.select("INBOX", readonly=True)
        return {uid: message(client, uid)[-1] for uid in client.uid("SEARCH", "ALL")[1][0].decode().split()}


def stolen_history(server: Server) -> list[dict[str, Any]]:
    """Returns the secured account's history, newest first: the kinds in `expected.json`, and that of an undo."""
    kinds = "uploaded,script,forward,secured,removed,restored"
    return json.loads(server.run("account", "history", STOLEN, "--kind", kinds, "-o", "json"))["items"]


def check_secured(server: Server, support: dict[str, Any], directory: Path) -> None:
    """Checks the time of securing and the sending limit, and that no script can include the thief's."""
    assert json.loads(server.run("account", "inventory", STOLEN, "-o", "json")) == support["inventory"]
    script = directory / "own.sieve"
    script.write_text('require "include";\ninclude "main";\n')
    server.run("sieve", "put", STOLEN, "own", str(script))
    server.run("sieve", "activate", STOLEN, "own")
    with smtplib.LMTP("127.0.0.1", server.lmtp_port) as lmtp:
        lmtp.sendmail("sender@example.net", STOLEN, "Subject: invoice\r\n\r\nText\r\n")
    assert "The script was skipped" in server.run("sieve", "list", STOLEN)


class JmapClient:
    """A user's JMAP client."""

    def __init__(self, port: int, user: str = ANNA, password: str | None = None) -> None:
        self.port = port
        self.credentials = base64.b64encode(f"{user}:{password or PASSWORDS[user]}".encode()).decode()
        session = json.loads(self.request("/.well-known/jmap"))
        self.account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"]

    def request(self, path: str, body: str | None = None) -> bytes:
        """Returns the response to a request that must succeed."""
        headers = {"Authorization": f"Basic {self.credentials}", "Content-Type": "application/json"}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, START_TIME_MAX)) as connection:
            connection.request("GET" if body is None else "POST", path, body, headers)
            response = connection.getresponse()
            content = response.read()
        assert response.status == 200, content
        return content

    def call(self, method: str, *, fails: bool = False, **arguments: Any) -> dict[str, Any]:
        """Returns the result of a method, or its error if it must fail."""
        using = [f"urn:ietf:params:jmap:{name}" for name in ["core", "mail", "submission"]]
        request = {"using": using, "methodCalls": [[method, {"accountId": self.account} | arguments, "0"]]}
        [[name, result, _]] = json.loads(self.request("/jmap/api", json.dumps(request)))["methodResponses"]
        assert name == ("error" if fails else method), result
        return result

    def emails(self) -> dict[str, Any]:
        """Returns all Emails by ID, with the properties in `expected.json`."""
        ids = self.call("Email/query")["ids"]
        found = self.call("Email/get", ids=ids, properties=["blobId", "keywords", "mailboxIds", "threadId"])
        return {email.pop("id"): email for email in found["list"]}

    def identities(self) -> dict[str, Any]:
        """Returns all identities by ID."""
        return {identity.pop("id"): identity for identity in self.call("Identity/get")["list"]}

    def digest(self, email: dict[str, Any]) -> str:
        """Downloads an Email, and returns its SHA-256."""
        return hashlib.sha256(self.request(f"/jmap/download/{self.account}/{email['blobId']}/mail.eml")).hexdigest()

    def changes(self, state: str) -> list[list[str]]:
        """Returns the Emails that were created, updated and destroyed since a state."""
        changes = self.call("Email/changes", sinceState=state)
        assert not changes["hasMoreChanges"]
        return [changes[kind] for kind in ["created", "updated", "destroyed"]]


def email_digests(expected: dict[str, Any]) -> dict[str, str]:
    """Returns the SHA-256 of each of Anna's messages as IMAP served it, by EMAILID."""
    mailboxes = expected["mail"][ANNA]["mailboxes"].values()
    return {shown[4]: shown[-1] for mailbox in mailboxes for shown in mailbox["messages"].values()}


def check_jmap_objects(client: JmapClient, expected: dict[str, Any]) -> None:
    """Checks the IDs and the signature that a client kept, and that each blob is the message that IMAP served."""
    kept, _ = expected["jmap"]
    assert {"account": client.account, "emails": client.emails(), "identities": client.identities()} == kept
    digests = email_digests(expected)
    for name, email in kept["emails"].items():
        assert client.digest(email) == digests[name], name


def check_jmap_edits(client: JmapClient, kept: dict[str, Any], state: str) -> list[list[str]]:
    """Creates, updates and destroys one Email each, and returns the changes since the kept state, which are these."""
    updated, destroyed, *_ = kept["emails"]
    draft = {"mailboxIds": kept["emails"][updated]["mailboxIds"], "subject": "After the upgrade"}
    update = {updated: {"keywords/upgraded": True}}
    result = client.call("Email/set", ifInState=state, create={"new": draft}, update=update, destroy=[destroyed])
    changes = client.changes(state)
    assert changes == [[result["created"]["new"]["id"]], [updated], [destroyed]]
    return changes


def is_waiting(submission: dict[str, Any]) -> bool:
    """Returns whether a scheduled message is still not due when the test ends."""
    return time.time() + TEST_TIME_MAX < datetime.fromisoformat(submission["sendAt"]).timestamp()


def check_scheduled(server: Server, client: JmapClient, submission: dict[str, Any]) -> None:
    """Checks the record of a scheduled message, and until it is due, that it is queued once and for that time."""
    (shown,) = client.call("EmailSubmission/get", properties=list(submission))["list"]
    if not is_waiting(submission):
        # The server may have begun an attempt or given up, and keeps the record for a day after that.
        assert shown == submission | {"undoStatus": shown["undoStatus"]}
        return
    assert shown == submission
    (queued,) = json.loads(server.run("queue", "list", LATER, "-o", "json"))
    assert (queued["attempts"], queued["next_attempt"]) == (0, submission["sendAt"])


def check_cancellation(server: Server, client: JmapClient, submission: dict[str, Any]) -> None:
    """Cancels a scheduled message unless it is due, and checks that it leaves the queue."""
    if is_waiting(submission):
        result = client.call("EmailSubmission/set", update={submission["id"]: {"undoStatus": "canceled"}})
        assert list(result["updated"] or {}) == [submission["id"]], result
        assert json.loads(server.run("queue", "list", LATER, "-o", "json")) == []


@pytest.fixture(params=list(LEVELS))
def release(request: pytest.FixtureRequest) -> str:
    """A release that wrote backups."""
    return str(request.param)


@pytest.fixture
def site(release: str, tmp_path: Path) -> tuple[Path, dict[str, Any]]:
    """The files of a site that ran the release, and the expected responses."""
    extract(release, tmp_path)
    return tmp_path / "site", json.loads((tmp_path / "site/expected.json").read_text())


def site_settings(root: Path) -> dict[str, Any]:
    """The settings with which the release ran."""
    settings = {"encryption.keys_file": root / "encryption.key", "undelete.retention": "3650d"}
    settings |= {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    settings |= {"storage.engine": "fjall" if (root / "fjall").exists() else "sled"}
    if (root / "bucket").exists():
        settings |= {"offload.destination": root / "bucket"}
    if (root / "support").exists():
        settings |= {"history.retention": "3650d"}
    return settings


@pytest.mark.parametrize("archive", ["13232bd", "302eee72-sled"])
@pytest.mark.parametrize("has_tables", [True, False])
def test_data_directory_opens_unchanged(facteur: Path, archive: str, has_tables: bool, tmp_path: Path) -> None:
    extract(archive, tmp_path)
    if not has_tables:
        shutil.rmtree(tmp_path / "old/tables")
    with Server(facteur, tmp_path / "old", {}).running() as server:
        check_mail(server.port, json.loads((tmp_path / "old.json").read_text()))


@pytest.mark.parametrize("state", ["as it is", pytest.param("finalized, without tables", marks=pytest.mark.long)])
def test_site_opens_unchanged(facteur: Path, site: tuple[Path, dict[str, Any]], state: str) -> None:
    root, expected = site
    if state != "as it is":
        shutil.rmtree(root / "data/tables")
    with Server(facteur, root / "data", site_settings(root)).running() as server:
        assert json.loads(server.run("cluster", "status", "-o", "json"))["feature_level"] == FLOOR
        if state != "as it is":
            assert f"Raised the feature level from {FLOOR} to " in server.run("cluster", "finalize-upgrade")
        check_members(server, expected)
        for kind, listed in expected.get("tenants", {}).items():
            added = {"hosted": True} if kind == "domain" else {}
            assert json.loads(server.run(kind, "list", "-o", "json")) == [item | added for item in listed]
        check_forwarding(server, expected)
        check_mail(server.port, expected["mail"])
        check_extras(server, expected["extras"])
        assert json.loads(server.run("undelete", "list", ANNA, "-o", "json"))["messages"] == expected["deleted"]
        server.run("backup")
        server.run("backup", "verify")


@pytest.mark.parametrize("release", ["ed42646", *releases_from(7)])
def test_backup_restores_into_a_new_cluster(facteur: Path, release: str, site: tuple[Path, dict[str, Any]]) -> None:
    root, expected = site
    settings = {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    if "forwarding" in expected:
        # A forward is restored only if there is a smarthost. Nothing listens there, so its mail stays queued.
        settings |= {"submission.smarthost": f"127.0.0.1:{free_port()}"}
    with Server(facteur, root / "new", settings).running() as server:
        report = server.run("restore", "--all", "--from", expected["cluster"], "-o", "json")
        assert ("not checked: whether a run has been lost" in report) == (release == "ed42646")
        check_forwarding(server, expected)
        check_members(server, expected)
        check_mail(server.port, expected["mail"], restored=True)
        check_extras(server, expected["extras"])


@pytest.mark.parametrize("release", JMAP_RELEASES)
def test_jmap_client_resumes_before_and_after_finalizing(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    root, expected = site
    kept, state = expected["jmap"]
    port = free_port()
    with Server(facteur, root / "data", site_settings(root) | {"jmap.http": f"127.0.0.1:{port}"}).running() as server:
        client = JmapClient(port)
        for is_finalized in [False, True]:
            if is_finalized:
                assert "Raised the feature level" in server.run("cluster", "finalize-upgrade")
            check_jmap_objects(client, expected)
            assert client.call("Email/get", ids=[])["state"] == state
            assert client.changes(state) == [[], [], []]
        check_jmap_edits(client, kept, state)


@pytest.mark.parametrize("release", JMAP_RELEASES)
def test_jmap_edits_before_finalizing_continue_the_log(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    root, expected = site
    kept, state = expected["jmap"]
    port = free_port()
    with Server(facteur, root / "data", site_settings(root) | {"jmap.http": f"127.0.0.1:{port}"}).running() as server:
        client = JmapClient(port)
        changes = check_jmap_edits(client, kept, state)
        assert "Raised the feature level" in server.run("cluster", "finalize-upgrade")
        assert client.changes(state) == changes


@pytest.mark.parametrize("release", JMAP_RELEASES)
def test_jmap_client_starts_again_after_a_restore(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    """A restore gives each copy of a message a new Email ID, and keeps all other IDs and the signature."""

    def copies(email: dict[str, Any], digest: str) -> list[Any]:
        # An Email's keywords combine the flags of its copies, which `check_mail` compares one by one.
        return [(mailbox, digest, email["threadId"]) for mailbox in email["mailboxIds"]]

    root, expected = site
    kept, state = expected["jmap"]
    port = free_port()
    settings = {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    settings |= {"submission.smarthost": f"127.0.0.1:{free_port()}", "jmap.http": f"127.0.0.1:{port}"}
    with Server(facteur, root / "new", settings).running() as server:
        server.run("restore", "--all", "--from", expected["cluster"])
        client = JmapClient(port)
        assert (client.account, client.identities()) == (kept["account"], kept["identities"])
        digests = email_digests(expected)
        before = [copy for name, email in kept["emails"].items() for copy in copies(email, digests[name])]
        after = [copy for email in client.emails().values() for copy in copies(email, client.digest(email))]
        assert sorted(after) == sorted(before)
        assert client.call("Email/changes", sinceState=state, fails=True)["type"] == "cannotCalculateChanges"


@pytest.mark.parametrize("release", SUPPORT_RELEASES)
@pytest.mark.parametrize("finalized", [False, True])
def test_secured_account_keeps_its_history_and_its_removal_can_be_undone(
    facteur: Path, site: tuple[Path, dict[str, Any]], finalized: bool
) -> None:
    root, expected = site
    support = expected["support"]
    with Server(facteur, root / "data", site_settings(root)).running() as server:
        if finalized:
            assert "Raised the feature level" in server.run("cluster", "finalize-upgrade")
        assert stolen_history(server) == support["history"]
        before = stolen_inbox(server)
        assert list(before) == ["1", "3"]
        assert "Restored 1 message in 1 of " in server.run("mail", "undo", "ticket-1")
        after = stolen_inbox(server)
        assert after.pop("4") not in before.values()
        assert after == before
        newest, *earlier = stolen_history(server)
        assert newest["kind"] == "restored"
        assert earlier == support["history"]
        check_secured(server, support, root)


@pytest.mark.parametrize("release", SUPPORT_RELEASES)
def test_account_stays_secured_after_a_restore(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    """A restore brings back neither the history nor removed mail."""
    root, expected = site
    support = expected["support"]
    settings = {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    settings |= {"submission.smarthost": f"127.0.0.1:{free_port()}"}
    settings |= {"history.retention": "3650d", "undelete.retention": "3650d"}
    with Server(facteur, root / "new", settings).running() as server:
        server.run("restore", "--all", "--from", expected["cluster"])
        assert [item for item in stolen_history(server) if item in support["history"]] == []
        undo = subprocess.run([facteur, "mail", "undo", "ticket-1", *server.options], capture_output=True, text=True)
        assert undo.returncode == 65 and "has no mail here" in undo.stderr, undo
        assert list(stolen_inbox(server)) == ["1", "3"]
        check_secured(server, support, root)


@pytest.mark.parametrize("release", SCHEDULING_RELEASES)
def test_scheduled_message_waits_before_and_after_finalizing(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    root, expected = site
    (submission,) = expected["scheduled"]
    port = free_port()
    # With its backup, the server would not stop before it has asked for 10 seconds whether a copy of it writes there.
    settings = {name: value for name, value in site_settings(root).items() if not name.startswith("backup.")}
    settings |= {"submission.smarthost": f"127.0.0.1:{free_port()}", "jmap.http": f"127.0.0.1:{port}"}
    with Server(facteur, root / "data", settings).running() as server:
        client = JmapClient(port, LATER, LATER_PASSWORD)
        check_scheduled(server, client, submission)
        assert "Raised the feature level" in server.run("cluster", "finalize-upgrade")
        check_scheduled(server, client, submission)
        check_cancellation(server, client, submission)


@pytest.mark.parametrize("release", SCHEDULING_RELEASES)
def test_restore_queues_a_scheduled_message_for_the_same_time(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    root, expected = site
    (submission,) = expected["scheduled"]
    port = free_port()
    settings = {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    settings |= {"submission.smarthost": f"127.0.0.1:{free_port()}", "jmap.http": f"127.0.0.1:{port}"}
    with Server(facteur, root / "new", settings).running() as server:
        server.run("restore", "--all", "--from", expected["cluster"])
        client = JmapClient(port, LATER, LATER_PASSWORD)
        check_scheduled(server, client, submission)
        check_cancellation(server, client, submission)


@pytest.mark.parametrize("release", PAGING_RELEASES)
def test_paged_mailbox_is_listed_and_shared_before_and_after_finalizing(
    facteur: Path, site: tuple[Path, dict[str, Any]]
) -> None:
    root, expected = site
    paged = expected["paged"]
    port = free_port()
    with Server(facteur, root / "data", site_settings(root) | {"jmap.http": f"127.0.0.1:{port}"}).running() as server:
        for is_finalized in [False, True]:
            if is_finalized:
                assert "Raised the feature level" in server.run("cluster", "finalize-upgrade")
            assert envelopes_digest(server, "Paged") == paged["envelopes"]
            reader = JmapClient(port, "old@example.org")
            reader.account = expected["jmap"][0]["account"]
            assert sorted(mailbox["id"] for mailbox in reader.call("Mailbox/get")["list"]) == paged["mailboxes"]
            assert sorted(reader.call("Email/query")["ids"]) == paged["shared"]


@pytest.mark.parametrize("release", ["ed42646"])
def test_backup_of_format_2_without_its_last_groups_fails(facteur: Path, site: tuple[Path, dict[str, Any]]) -> None:
    root, expected = site
    for group in ["15", "16"]:
        shutil.rmtree(root / "backup/clusters" / expected["cluster"] / "groups" / group)
    settings = {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    with Server(facteur, root / "new", settings).running() as server:
        for command in [["backup", "verify"], ["restore", "--all"]]:
            for options, finding in [([], "may be missing"), (["--groups", "16"], "group 16 is missing")]:
                arguments = [*command, "--from", expected["cluster"], *options, *server.options]
                result = subprocess.run([facteur, *arguments], capture_output=True, text=True)
                assert result.returncode == 70 and finding in result.stdout + result.stderr, result


@pytest.mark.parametrize("release", ["ed42646", "f63cc04"])
@pytest.mark.parametrize("is_upgraded", [True, False])
def test_domains_appear_and_only_upgraded_sites_share_between_them(
    facteur: Path, site: tuple[Path, dict[str, Any]], is_upgraded: bool
) -> None:
    root, expected = site
    settings = {"encryption.keys_file": root / "encryption.key"}
    settings |= {"backup.destination": root / "backup", "backup.key_file": root / "backup.key"}
    with Server(facteur, root / ("data" if is_upgraded else "new"), settings).running() as server:
        if not is_upgraded:
            server.run("restore", "--all", "--from", expected["cluster"])
        server.run("account", "add", "eve@example.net", "--hash", "{PLAIN}a long password")
        server.run("cluster", "finalize-upgrade")
        domains = json.loads(server.run("domain", "list", "-o", "json"))
        counts = {domain["domain"]: domain["accounts"] for domain in domains}
        assert counts == {"example.net": 1, "example.org": len(PASSWORDS)}
        members = json.loads(server.run("account", "list", "--domain", "example.org", "-o", "json"))
        assert {account["address"] for account in members} == set(PASSWORDS)
        assert [entry["blocked"] for entry in json.loads(server.run("acl", "list", "-o", "json"))] == [False]
        client = login(server.port, ANNA)
        assert client.setacl("Work", "eve@example.net", "lr")[0] == ("OK" if is_upgraded else "NO")
        client.logout()
