"""Checks the dashboard files, and the results of their queries on a cluster under load."""

import json
import re
import subprocess
import sys
from functools import partial
from itertools import combinations
from pathlib import Path

from . import dashboards
from .conftest import Watched
from .demo import wait_until
from .metrics import unknown_metrics
from .test_rules import ALERTS

# Queries that are empty in a healthy cluster, and why.
NOTHING_TO_SHOW = {
    "fleet / Sending / A": "nobody sends",
    "fleet / JMAP / A": "JMAP is off",
    "fleet / Unhealthy nodes / A": "all nodes are healthy",
    "fleet / Alerts / A": "no alert fires",
    "fleet / Broken links / A": "no link is broken",
    "proxies / Passthrough to backends / A": "no account is proxied",
    "proxies / JMAP calls by result / A": "JMAP is off",
    "proxies / JMAP calls by method / A": "JMAP is off",
    "proxies / JMAP latency by method / A": "JMAP is off",
    "proxies / Limits reached / A": "no client reaches a limit",
    "proxies / Limits reached / B": "no connection is refused",
    "proxies / Dropped SYNs / A": "no listener is overloaded",
    "storage / Recovery point age / A": "there is no second site",
    "storage / Groups without a filled standby / A": "there is no second site",
    "storage / Backup age / A": "nothing is backed up",
    "storage / Backup size / A": "nothing is backed up",
    "storage / Backup health / A": "nothing is backed up",
    "storage / Backup failures / A": "nothing is backed up",
    "storage / First backups / A": "nothing is backed up",
    "storage / Mail in each tier / B": "nothing is offloaded",
    "storage / Offload backlog / A": "nothing is offloaded",
    "storage / Reads of offloaded mail / A": "nothing is offloaded",
    "storage / Offload health / A": "nothing is offloaded",
    "storage / Offload failures / A": "nothing is offloaded",
    "storage / Encryption backlog / A": "nothing is encrypted",
    "storage / Failing jobs / A": "no background job fails",
}


def test_dashboard_files_are_current(repository: Path) -> None:
    source = repository / "deploy/grafana/source"
    done = subprocess.run([sys.executable, "-B", source, "--check"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_dashboard_uids_are_stable(repository: Path) -> None:
    addresses = {name: dashboard["uid"] for name, dashboard in dashboards.load(repository).items()}
    assert addresses == {
        "delivery": "facteur-delivery",
        "fleet": "facteur-fleet",
        "proxies": "facteur-proxies",
        "storage": "facteur-storage",
    }


def test_panels_have_descriptions_and_do_not_overlap(repository: Path) -> None:
    for name, dashboard in dashboards.load(repository).items():
        places = [panel["gridPos"] for panel in dashboard["panels"]]
        for one, other in combinations(places, 2):
            assert not overlap(one, other), f"{name}: {one} and {other}"
        for panel in dashboards.panels(dashboard):
            assert panel["description"].endswith("."), panel["title"]
            assert panel["datasource"]["uid"] == "${datasource}"
            assert panel["fieldConfig"]["defaults"]["unit"]


def overlap(one: dict[str, int], other: dict[str, int]) -> bool:
    """Returns whether two panels overlap."""
    apart = (
        one["x"] + one["w"] <= other["x"]
        or other["x"] + other["w"] <= one["x"]
        or one["y"] + one["h"] <= other["y"]
        or other["y"] + other["h"] <= one["y"]
    )
    return not apart


def test_dashboards_use_only_existing_metrics(repository: Path) -> None:
    unknown = {str(query): unknown_metrics(repository, query.expression) for query in dashboards.queries(repository)}
    assert {query: names for query, names in unknown.items() if names} == {}


def test_every_alert_is_listed_and_its_runbook_linked(repository: Path) -> None:
    """`${__value.raw}` is the alert's name in a row of the table of alerts."""
    links = re.findall(r'"docs/runbooks/(.*?)\.md"', json.dumps(dashboards.load(repository)))
    assert set(links) == ALERTS | {"${__value.raw}"}
    [listed] = [query.expression for query in dashboards.queries(repository) if query.panel == "Alerts"]
    assert set(re.findall(r"\w+", listed)) >= ALERTS


def test_every_panel_has_data_under_load(repository: Path, watched: Watched) -> None:
    queries = [query for query in dashboards.queries(repository) if str(query) not in NOTHING_TO_SHOW]

    def silent() -> list[str]:
        return [str(query) for query in queries if not has_values(watched, query)]

    wait_until(lambda: not silent(), 60, f"every panel has data; without: {silent()}")


def test_problem_panels_are_empty_when_healthy(repository: Path, watched: Watched) -> None:
    queries = [query for query in dashboards.queries(repository) if str(query) in NOTHING_TO_SHOW]
    assert len(queries) == len(NOTHING_TO_SHOW)
    for query in queries:
        # The first commands after a start are slow.
        quiet = partial(is_silent, watched, query)
        shown = watched.prometheus.query(query.expression)
        wait_until(quiet, 150, f"{query} shows nothing, since {NOTHING_TO_SHOW[str(query)]}; at first: {shown}")


def is_silent(watched: Watched, query: dashboards.Query) -> bool:
    """Returns whether a query has no result."""
    return not watched.prometheus.query(query.expression)


def has_values(watched: Watched, query: dashboards.Query) -> bool:
    """Returns whether a query has plottable results."""
    return any(sample["value"][1] != "NaN" for sample in watched.prometheus.query(query.expression))
