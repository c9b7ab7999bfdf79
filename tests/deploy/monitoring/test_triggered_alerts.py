"""Alerts on a cluster with real process failures. Tests that take minutes are in `test_faults.py`.

These tests run last, because their faults stay visible on the dashboards for a few minutes.
"""

import signal

import pytest

from .conftest import Watched
from .demo import wait_until
from .guessing import guessing_passwords
from .overview import Overview
from .prometheus import Json

# These only detect hangs. The unit tests of the rules check when an alert fires, in simulated time.
FIRE_SECONDS = 120
END_SECONDS = 120


def test_no_alert_fires_when_healthy(watched: Watched) -> None:
    assert watched.prometheus.alerts() == {}


def test_silent_cluster_is_never_green(repository, watched):
    overview = Overview(repository, watched, job="silent")
    assert {overview.colour(title) for title, panel in overview.panels.items() if panel["type"] == "stat"} == {"gray"}
    assert overview.column("Unhealthy nodes", "sign") == ["sends no metrics"]


def test_rules_can_be_evaluated(watched: Watched) -> None:
    groups = watched.prometheus.get("rules")["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    assert rules
    assert [(rule["name"], rule["lastError"]) for rule in rules if rule["health"] != "ok"] == []


def test_wrong_passwords_fire_auth_guessing(watched: Watched) -> None:
    proxy = watched.demo.listener("proxy-2", "imaps")
    with guessing_passwords(proxy, watched.demo.trusted):
        readable(watched.prometheus.wait_for_alert("AuthGuessing", FIRE_SECONDS))


def test_killed_and_suspended_nodes_fire_alerts(repository, watched: Watched) -> None:
    """Losing one node puts quorum at risk, losing two loses it, and the alerts resolve when both return."""
    demo, prometheus = watched.demo, watched.prometheus
    overview = Overview(repository, watched)
    overview.shows("green", "green", "green")
    demo.signal("storage-3", signal.SIGKILL)
    readable(prometheus.wait_for_alert("QuorumAtRisk", FIRE_SECONDS))
    [absent] = readable(prometheus.wait_for_alert("TargetAbsent", FIRE_SECONDS))
    assert absent["labels"]["instance"] == demo.listener("storage-3", "metrics")
    overview.shows("green", "yellow", "yellow")
    for table in ("Alerts", "Unhealthy nodes"):
        names = overview.column(table, "who")
        assert "node-3" in names and absent["labels"]["instance"] not in names
    assert "node-3" not in overview.column("Storage request latency", "node")
    demo.signal("storage-2", signal.SIGSTOP)
    readable(prometheus.wait_for_alert("NoLeader", FIRE_SECONDS))
    overview.shows("red", "yellow", "yellow")
    assert overview.column("Alerts", "alertname")[0] == "NoLeader"
    demo.signal("storage-2", signal.SIGCONT)
    demo.start_again("storage-3")
    for name in ("NoLeader", "TargetAbsent", "QuorumAtRisk"):
        prometheus.wait_for_silence(name, END_SECONDS)


@pytest.mark.parametrize(("role", "alert"), [("proxy", "NoProxy"), ("storage", "NoStorage")])
def test_losing_a_role_pages(repository, watched: Watched, role: str, alert: str) -> None:
    demo, prometheus = watched.demo, watched.prometheus
    first, *others = [name for name in demo.pids if name.startswith(role)]
    prometheus.wait_for_silence("ProcessesMissing", END_SECONDS)
    demo.signal(first, signal.SIGSTOP)
    missing = readable(prometheus.wait_for_alert("ProcessesMissing", FIRE_SECONDS))
    assert role in [each["labels"]["role"] for each in missing]
    for name in others:
        demo.signal(name, signal.SIGSTOP)
    [outage] = readable(prometheus.wait_for_alert(alert, FIRE_SECONDS))
    assert outage["labels"]["severity"] == "critical"
    overview = Overview(repository, watched)
    if role == "storage":
        overview.shows("gray", "gray", "red")
    else:
        tiles = ("Receiving", "Reading", "Interactive commands within 1 s")
        wait_until(lambda: {overview.colour(title) for title in tiles} == {"gray"}, FIRE_SECONDS, "grey objectives")
        assert first in overview.column("Unhealthy nodes", "who")
    for name in (first, *others):
        demo.signal(name, signal.SIGCONT)
    prometheus.wait_for_silence(alert, END_SECONDS)


def readable(alerts: list[Json]) -> list[Json]:
    """Asserts that the alerts' templates are fully expanded, and returns the alerts."""
    for alert in alerts:
        for text in alert["annotations"].values():
            assert text and "{{" not in text and "<no value>" not in text and "<error" not in text, text
    return alerts
