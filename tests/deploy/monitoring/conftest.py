"""One cluster under load, scraped by Prometheus and shared by the tests in this directory."""

import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from .demo import Demo
from .prometheus import Prometheus, hurried, without

LOAD = Path(__file__).with_name("load.py")
LISTENERS = ("imaps", "lmtp", "pop3s", "managesieve")
# Far longer than these tests take.
LOAD_SECONDS = 1800

# Alerts that the short tests trigger, shortened to fire within seconds. The others are unchanged.
PROVOKED = frozenset(
    {"AuthGuessing", "NoLeader", "NoProxy", "NoStorage", "ProcessesMissing", "QuorumAtRisk", "TargetAbsent"}
)
HURRY_SECONDS = 2
# Alerts that other work on the machine can trigger at any time. The shared cluster goes without them.
ABOUT_THE_MACHINE = frozenset({"CommandLatencyBurn", "DiskFillsIn4h", "ElectionStorm", "FsyncSlow", "UsersWaiting"})


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Runs the tests of the shared cluster last, so that its load slows no other test down."""
    items.sort(key=lambda item: "watched" in getattr(item, "fixturenames", ()))


@dataclass(frozen=True)
class Watched:
    """A cluster under load and its Prometheus."""

    demo: Demo
    prometheus: Prometheus


def free_port() -> int:
    """Returns an unused loopback port."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def load(demo: Demo, seconds: int) -> Iterator[None]:
    """Generates load on a cluster."""
    addresses = [",".join(demo.listener(name, what) for name in ("proxy-1", "proxy-2")) for what in LISTENERS]
    command: list[str | Path] = [
        *demo.command_prefix,
        sys.executable,
        LOAD,
        str(seconds),
        demo.password,
        demo.trusted,
        *addresses,
    ]
    process = subprocess.Popen(command)
    try:
        yield
    finally:
        process.kill()
        process.wait()


@contextmanager
def watched_cluster(demo: Demo, rules: str, load_seconds: int, *others: str) -> Iterator[Watched]:
    """Runs a cluster, its load and Prometheus, then shuts them down. Prometheus also scrapes `others`."""
    prometheus = None
    try:
        demo.start()
        with load(demo, load_seconds):
            targets = [*(demo.listener(name, "metrics") for name in demo.pids), *others]
            prometheus = Prometheus(
                demo.directory.with_name("prometheus"), targets, rules, free_port(), demo.command_prefix
            )
            prometheus.start()
            yield Watched(demo, prometheus)
    finally:
        if prometheus is not None:
            prometheus.stop()
        demo.stop()


@pytest.fixture(scope="package")
def watched(repository: Path, facteur: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Watched]:
    """The cluster shared by all short tests. A test that kills a process must restart it."""
    rules = without((repository / "deploy/prometheus/facteur.rules.yaml").read_text(), ABOUT_THE_MACHINE)
    place = tmp_path_factory.mktemp("monitoring")
    # The load's unknown user is looked up in this source.
    (place / "passwd").touch()
    settings = ("identity.sources=accounts,passwd-file", f"identity.passwd_file={place / 'passwd'}")
    demo = Demo(facteur, place / "cluster", settings=settings)
    with watched_cluster(demo, hurried(rules, PROVOKED, HURRY_SECONDS), LOAD_SECONDS) as cluster:
        yield cluster
