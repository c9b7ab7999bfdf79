"""Checks the rules without a cluster: promtool's checks, severities and runbook links."""

import os
import subprocess
from pathlib import Path

import pytest
import yaml

from .metrics import unknown_metrics

ALERTS = {
    "NoProxy",
    "NoStorage",
    "ProcessesMissing",
    "NoLeader",
    "QuorumAtRisk",
    "UnderReplicated",
    "VotersShareZone",
    "SplitStalled",
    "ReplicaDiverged",
    "ElectionStorm",
    "FollowerLag",
    "LinkBroken",
    "SiteBehind",
    "SiteUnfilled",
    "DiskFillsIn4h",
    "DiskAtReserve",
    "DiskHung",
    "FsyncSlow",
    "ScrubCorruption",
    "LoginErrorBurn",
    "PathErrorBurn",
    "PathSilent",
    "CertificateRejected",
    "CommandLatencyBurn",
    "AuthGuessing",
    "ClientsRefused",
    "UsersWaiting",
    "DeliveryDeferred",
    "HomeServerAway",
    "OutgoingMailHeld",
    "OutgoingMailStalled",
    "ScriptMailReturned",
    "ScriptMailWaits",
    "ScriptsFail",
    "WebhookBacklog",
    "WebhookEventsDropped",
    "AccountLimitReached",
    "UserSourceAway",
    "JmapCallsFail",
    "TextIndexFails",
    "BackupTooOld",
    "BackupFailing",
    "CatchUpPending",
    "OffloadFailing",
    "OffloadedMailUnreadable",
    "ProcessRestarts",
    "BackgroundJobFailing",
    "MemoryNearBudget",
    "TelemetryExportFailing",
    "AuditLinesLost",
    "ApiRequestsFail",
    "AuthorityNotRetired",
    "CertificateExpires",
    "TokenExpires",
    "RestartBlocked",
    "VersionSkew",
    "TargetAbsent",
}


def promtool(repository: Path, *arguments: str) -> None:
    """Runs promtool on files of `deploy/prometheus`."""
    place = repository / "deploy/prometheus"
    # With its small heap, promtool would spend much of its time collecting garbage.
    variables = os.environ | {"GOGC": "1000"}
    command = ["promtool", *arguments]
    done = subprocess.run(command, cwd=place, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    "file",
    [
        "facteur.rules.test.yaml",
        pytest.param("facteur.rules.days.test.yaml", marks=pytest.mark.long),
        "facteur.rules.otlp.test.yaml",
        "facteur.rules.paths.test.yaml",
    ],
)
def test_alert_unit_tests_pass(repository: Path, file: str) -> None:
    promtool(repository, "test", "rules", file)


def test_example_configuration_is_valid(repository: Path) -> None:
    promtool(repository, "check", "config", "prometheus.yaml")


def test_rules_use_only_existing_metrics(repository: Path) -> None:
    rules = yaml.safe_load((repository / "deploy/prometheus/facteur.rules.yaml").read_text())
    expressions = [rule["expr"] for group in rules["groups"] for rule in group["rules"]]
    assert unknown_metrics(repository, "\n".join(expressions)) == set()


def test_every_alert_has_a_runbook_and_severity(repository: Path) -> None:
    rules = yaml.safe_load((repository / "deploy/prometheus/facteur.rules.yaml").read_text())
    alerts = [rule for group in rules["groups"] for rule in group["rules"] if "alert" in rule]
    assert {alert["alert"] for alert in alerts} == ALERTS
    for alert in alerts:
        name = alert["alert"]
        assert alert["labels"]["severity"] in {"critical", "warning"}
        assert alert["annotations"]["runbook_url"] == f"docs/runbooks/{name}.md"
        assert (repository / f"docs/runbooks/{name}.md").read_text().startswith(f"# {name}\n")


def test_every_runbook_belongs_to_an_alert(repository: Path) -> None:
    assert {page.stem for page in (repository / "docs/runbooks").glob("*.md")} == ALERTS
