"""A cluster of three nodes with all roles, and the program that writes `tests/released/ddd9cac0-cluster.tar.xz`.

    python tests/deploy/released_cluster.py BINARY DIRECTORY
    tar --create --xz --sparse --file tests/released/COMMIT-cluster.tar.xz --directory DIRECTORY cluster

The nodes are killed, with snapshots and a log after them. The third is killed first, and lacks the last changes.
Certificates expire, so the archive has none: the nodes issue theirs from a new CA.
"""

import contextlib
import http.client
import imaplib
import json
import shutil
import smtplib
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from test_released import ANNA, PASSWORDS, START_TIME_MAX, STATUS, free_port, login, message

NODES = [1, 2, 3]


def until(what: str, condition: Callable[[], Any]) -> Any:
    """Returns the first true value of a condition."""
    end = time.monotonic() + START_TIME_MAX
    while not (found := condition()):
        assert time.monotonic() < end, f"timed out waiting for {what}"
        time.sleep(0.2)
    return found


class Cluster:
    """The nodes whose data directories are `node-N` below a directory."""

    def __init__(self, facteur: Path, root: Path) -> None:
        self.root = root
        self.ports = {node: {name: free_port() for name in ["rpc", "imaps", "lmtp", "metrics"]} for node in NODES}
        self.settings: dict[str, Any] = {}
        self.node_settings: dict[int, dict[str, Any]] = {node: {} for node in NODES}
        self.programs = dict.fromkeys(NODES, facteur)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        subprocess.run([facteur, "pki", "init", "--directory", root / "tls"], check=True)

    def options(self, node: int) -> list[Any]:
        settings = {f"listen.{name}": f"127.0.0.1:{port}" for name, port in self.ports[node].items()} | {
            "listen.imap": "",
            "cluster.node_id": node,
            "cluster.nodes": ",".join(f"{other}=127.0.0.1:{self.ports[other]['rpc']}" for other in NODES),
            "cluster.heartbeat_interval": "500ms",
            "cluster.election_timeout_min": "2s",
            "cluster.election_timeout_max": "3s",
            "tls.ca_dir": self.root / "tls",
            "storage.engine": "fjall",
            "storage.groups": 2,
            "storage.reserve_percent": 0,
            "storage.snapshot_log_bytes": "64KiB",
            "storage.wal_segment_bytes": "1MiB",
            "server.shutdown_delay": "0s",
        }
        settings |= self.settings | self.node_settings[node]
        assignments = (word for item in settings.items() for word in ("--set", "{}={}".format(*item)))
        return ["--data-dir", self.root / f"node-{node}", *assignments]

    def start(self, *nodes: int, program: Path | None = None) -> None:
        for node in nodes:
            self.programs[node] = program or self.programs[node]
            self.processes[node] = subprocess.Popen([self.programs[node], "serve", *self.options(node)])

    def stop(self, node: int) -> None:
        process = self.processes.pop(node)
        process.terminate()
        assert process.wait(START_TIME_MAX) == 0

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            process = self.processes.pop(node)
            process.kill()
            process.wait()

    @contextlib.contextmanager
    def running(self, *nodes: int) -> Iterator["Cluster"]:
        try:
            self.start(*nodes)
            yield self
        finally:
            self.kill(*self.processes)

    def attempt(self, node: int, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs an admin command of a node's version on that node."""
        return subprocess.run([self.programs[node], *arguments, *self.options(node)], capture_output=True, text=True)

    def run(self, node: int, *arguments: str) -> str:
        """Runs an admin command that must succeed, and returns its output."""
        result = self.attempt(node, *arguments)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def level(self, node: int) -> int:
        return json.loads(self.run(node, "cluster", "status", "-o", "json"))["feature_level"]

    def readiness(self, node: int) -> tuple[int, str]:
        """Returns the status and text of `/readyz`. The status is zero until the node listens."""
        assert self.processes[node].poll() is None, f"node-{node} has exited"
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[node]["metrics"], START_TIME_MAX)
        with contextlib.suppress(ConnectionError), contextlib.closing(connection):
            connection.request("GET", "/readyz")
            response = connection.getresponse()
            return response.status, response.read().decode()
        return 0, ""

    def await_readiness(self, *nodes: int) -> None:
        for node in nodes:
            until(f"node-{node} to be ready", lambda node=node: self.readiness(node)[0] == 200)

    def deliver(self, node: int, recipient: str, text: str) -> None:
        with smtplib.LMTP("127.0.0.1", self.ports[node]["lmtp"]) as lmtp:
            lmtp.sendmail("sender@example.net", recipient, text)


def observe(client: imaplib.IMAP4_SSL) -> dict[str, Any]:
    """Returns an account's mail in the form that `check_mail` compares."""
    tree = sorted(line.decode() for line in client.list()[1])
    mailboxes = {}
    for name in (line.rsplit(" ", 1)[1] for line in tree):
        status = client.status(name, STATUS)[1][0].decode()
        client.select(name, readonly=True)
        uids = client.uid("SEARCH", "ALL")[1][0].decode().split()
        mailboxes[name] = {"status": status, "messages": {uid: message(client, uid) for uid in uids}}
    return {"tree": tree, "subscribed": sorted(line.decode() for line in client.lsub()[1]), "mailboxes": mailboxes}


def change_mail(cluster: Cluster, user: str, count: int) -> None:
    """Delivers messages that travel in the log, and appends one that does not. Then flags, moves and expunges some."""
    for number in range(count):
        lines = "".join(f"Line {line * line * (number + 7)} of message {number}\r\n" for line in range(150))
        cluster.deliver(1, user, f"Subject: Number {number}\r\n\r\n{lines}")
    with login(cluster.ports[2]["imaps"], user) as client:
        large = "Subject: Large\r\n\r\n" + "".join(f"Row {row} of {count}\r\n" for row in range(6000))
        assert client.append("INBOX", "(\\Draft)", None, large.encode())[0] == "OK"
        client.select("INBOX")
        assert client.store("1:3", "+FLAGS", f"(\\Seen after{count})")[0] == "OK"
        assert client.xatom("MOVE", "2", "Archive")[0] == "OK"
        assert client.store("3", "+FLAGS", "(\\Deleted)")[0] == "OK"
        assert client.expunge()[0] == "OK"


def write(facteur: Path, root: Path) -> None:
    users = [ANNA, "old@example.org"]
    root.mkdir(parents=True)
    with Cluster(facteur, root).running(*NODES) as cluster:
        cluster.await_readiness(*NODES)
        for user in users:
            cluster.run(1, "account", "add", user, "--hash", "{PLAIN}" + PASSWORDS[user])
            change_mail(cluster, user, 60)
        for node in NODES:
            until("a snapshot", lambda node=node: list(root.glob(f"node-{node}/snapshots/**/manifest")))
        cluster.kill(3)
        for user in users:
            change_mail(cluster, user, 3)
        expected: dict[str, Any] = {"accounts": users}
        for user in users:
            with login(cluster.ports[1]["imaps"], user) as client:
                expected[user] = observe(client)
    shutil.rmtree(root / "tls")
    (root / "expected.json").write_text(json.dumps(expected))


if __name__ == "__main__":
    write(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve() / "cluster")
