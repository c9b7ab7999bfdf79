"""Injects one fault after another into a storage node. The dashboard must identify only that node, and alerts must
fire.

Requires root and 15 minutes: `cargo xtask alerts`.
"""

import signal
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from .demo import wait_until
from .faults import VICTIM_NODE, Faults
from .trial import Trial, trial

pytestmark = pytest.mark.long

NAMED_SECONDS = 90
HEALED_SECONDS = 300
FIRE_SECONDS = 180
# The scrub starts ten minutes after the process.
SCRUB_SECONDS = 900
# How long the dashboard must keep identifying the same node.
STEADY_SECONDS = 15


@dataclass(frozen=True)
class Fault:
    """How to inject and heal a fault, and the dashboard symptom and alerts that must report it."""

    name: str
    begin: Callable[[Faults], None]
    end: Callable[[Faults], None]
    sign: str
    alerts: tuple[str, ...] = field(default=())


FAULTS = [
    Fault("killed", Faults.kill, Faults.bring_back, "unreachable", ("QuorumAtRisk", "TargetAbsent")),
    Fault("stopped", Faults.stop, Faults.go_on, "unreachable", ("QuorumAtRisk", "TargetAbsent", "FollowerLag")),
    Fault("cut-off", lambda faults: faults.lose_packets(100), Faults.lose_nothing, "unreachable", ("QuorumAtRisk",)),
    Fault("slow-disk", lambda faults: faults.slow_disk(400), Faults.quick_disk, "slow disk", ("FsyncSlow",)),
    Fault("full-disk", Faults.fill_disk, Faults.empty_disk, "disk at reserve", ("DiskFillsIn4h", "DiskAtReserve")),
    Fault("losing-packets", lambda faults: faults.lose_packets(20), Faults.lose_nothing, ""),
]


@pytest.fixture(scope="module")
def running(repository: Path, facteur: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Trial]:
    """The shared cluster. A message is corrupted at the start, because the scrub takes ten minutes to find it."""
    with trial(repository, facteur, tmp_path_factory.mktemp("faults")) as running:
        running.faults.prepare()
        wait_until(lambda: not running.suspects(), HEALED_SECONDS, "the cluster is initially healthy")
        running.move_account(VICTIM_NODE)
        running.spoil_a_message("storage-1")
        yield running


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_dashboard_identifies_only_the_faulty_node(running: Trial, fault: Fault) -> None:
    victim = {VICTIM_NODE}
    fault.begin(running.faults)
    try:
        wait_until(lambda: running.says(fault.sign), NAMED_SECONDS, f"the dashboard shows {fault.sign or 'a symptom'}")
        end = time.monotonic() + STEADY_SECONDS
        while time.monotonic() < end:
            suspects = running.suspects()
            assert set(suspects) <= victim, suspects
        for alert in fault.alerts:
            running.watched.prometheus.wait_for_alert(alert, FIRE_SECONDS)
    finally:
        fault.end(running.faults)
    wait_until(lambda: not running.suspects(), HEALED_SECONDS, "the cluster recovers")


def test_storage_outage_burns_login_budget(running: Trial) -> None:
    demo, prometheus = running.watched.demo, running.watched.prometheus
    for name in ("storage-2", "storage-3"):
        demo.signal(name, signal.SIGSTOP)
    try:
        prometheus.wait_for_alert("NoLeader", FIRE_SECONDS)
        prometheus.wait_for_alert("LoginErrorBurn", FIRE_SECONDS)
    finally:
        for name in ("storage-2", "storage-3"):
            demo.signal(name, signal.SIGCONT)


def test_slow_commands_burn_latency_budget(running: Trial) -> None:
    """The quorum needs the slow disk, so that every write takes over a second, whichever node leads."""
    demo = running.watched.demo
    demo.signal("storage-3", signal.SIGSTOP)
    running.faults.slow_disk(1100)
    try:
        running.watched.prometheus.wait_for_alert("CommandLatencyBurn", FIRE_SECONDS)
    finally:
        running.faults.quick_disk()
        demo.signal("storage-3", signal.SIGCONT)


def test_repeated_pauses_fire_election_storm(running: Trial) -> None:
    demo, prometheus = running.watched.demo, running.watched.prometheus
    for name in ("storage-1", "storage-2", "storage-3") * 3:
        demo.signal(name, signal.SIGSTOP)
        time.sleep(3)
        demo.signal(name, signal.SIGCONT)
        time.sleep(3)
    prometheus.wait_for_alert("ElectionStorm", FIRE_SECONDS)


def test_expiring_certificate_and_version_skew_fire(running: Trial) -> None:
    alerts = running.watched.prometheus.wait_for_alert("CertificateExpires", FIRE_SECONDS)
    # Both proxies have that certificate, and the storage nodes serve the console with it.
    assert [alert["labels"]["use"] for alert in alerts] == ["mail"] * 5
    running.watched.prometheus.wait_for_alert("VersionSkew", FIRE_SECONDS)


def test_disk_replacement_fires_under_replicated(running: Trial) -> None:
    prometheus = running.watched.prometheus
    running.faults.kill()
    wait_until(
        lambda: "not for" in running.facteur("cluster", "members"), FIRE_SECONDS, "the node is reported unreachable"
    )
    running.facteur("node", "replace", VICTIM_NODE, "--yes")
    running.faults.lose_disk()
    running.faults.bring_back()
    prometheus.wait_for_alert("UnderReplicated", FIRE_SECONDS)
    prometheus.wait_for_silence("UnderReplicated", HEALED_SECONDS)


def test_scrub_finds_corrupt_message(running: Trial) -> None:
    [found] = running.watched.prometheus.wait_for_alert("ScrubCorruption", SCRUB_SECONDS)
    assert found["labels"]["instance"] == running.watched.demo.listener("storage-1", "metrics")
