"""The chart's alerts: they watch only their release, know its replica counts, and can be excluded."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import helm_python
import pytest
import yaml

from .rendering import CHART, CLUSTER, NAMESPACE, RELEASE, SINGLE, Object, Values, merged, render

OWN = f'namespace="{NAMESPACE}", job="{RELEASE}"'
# The same release name in another namespace, and another release in the same namespace.
OTHERS = (f'namespace="other", job="{RELEASE}"', f'namespace="{NAMESPACE}", job="other"')


def rule_file(values: Values = CLUSTER, **options: object) -> Object:
    """The spec of the PrometheusRule, with these values below `monitoring.rules`."""
    made = render(merged(values, {"monitoring": {"rules": {"enabled": True, **options}}}))
    spec: Object = made.one("PrometheusRule")["spec"]
    return spec


def rules(file: Object) -> list[Object]:
    """The rules of all groups."""
    return [rule for group in file["groups"] for rule in group["rules"]]


def pods(labels: str, storage: int, proxies: int) -> list[str]:
    """The series of a release's running pods."""
    series = [f'facteur_groups_without_leader{{{labels}, instance="s{n}"}}' for n in range(storage)]
    for n in range(proxies):
        series.append(f'facteur_imap_commands_waiting{{{labels}, instance="p{n}"}}')
        series.append(f'facteur_feature_level{{{labels}, instance="p{n}", kind="cluster"}}')
    return [*series, f"facteur_build_info{{{labels}}}"] if series else []


def check_firing(file: Object, series: list[str], alerts: list[str], directory: Path) -> None:
    """Asserts that exactly these alerts fire after 20 minutes in which each series is 0."""
    expected = [{"labels": f'{{{OWN}, alertname="{name}"}}', "value": 1} for name in alerts]
    query = 'count by (namespace, job, alertname) (ALERTS{alertstate="firing"})'
    case = {
        "interval": "1m",
        "input_series": [{"series": each, "values": "0x20"} for each in series],
        "promql_expr_test": [{"expr": query, "eval_time": "20m", "exp_samples": expected}],
    }
    check_case(file, case, directory)


def check_case(file: Object, case: Object, directory: Path) -> None:
    """Runs a promtool unit test on these rules."""
    (directory / "rules.yaml").write_text(yaml.safe_dump(file))
    (directory / "test.yaml").write_text(yaml.safe_dump({"rule_files": ["rules.yaml"], "tests": [case]}))
    done = subprocess.run(["promtool", "test", "rules", "test.yaml"], cwd=directory, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


AUTOSCALED = merged(CLUSTER, {"proxy": {"autoscaling": {"enabled": True, "minReplicas": 3}}})
RUNNING: dict[str, tuple[Values, int, int, list[str]]] = {
    "healthy cluster": (CLUSTER, 3, 2, []),
    "healthy standalone server": (SINGLE, 1, 1, []),
    "storage pod never scheduled": (CLUSTER, 2, 2, ["ProcessesMissing"]),
    "extra proxies do not hide it": (AUTOSCALED, 2, 5, ["ProcessesMissing"]),
    "proxies below the autoscaler's minimum": (AUTOSCALED, 3, 2, ["ProcessesMissing"]),
    "no proxy": (CLUSTER, 3, 0, ["NoProxy"]),
    "no storage": (CLUSTER, 0, 2, ["NoStorage"]),
    "no pod": (CLUSTER, 0, 0, ["NoProxy", "NoStorage", "TargetAbsent"]),
}


@pytest.mark.parametrize("case", RUNNING)
def test_missing_pods_fire_beside_healthy_releases(case: str, tmp_path: Path) -> None:
    values, storage, proxies, alerts = RUNNING[case]
    others = [series for labels in OTHERS for series in pods(labels, 3, 2)]
    check_firing(rule_file(values), pods(OWN, storage, proxies) + others, alerts, tmp_path)


def test_faults_of_other_releases_fire_nothing(tmp_path: Path) -> None:
    failing = [f"facteur_backup_healthy{{{labels}}}" for labels in (OWN, *OTHERS)]
    check_firing(rule_file(), pods(OWN, 3, 2) + failing, ["BackupFailing"], tmp_path)


def test_every_selector_is_scoped_and_nothing_else_changes() -> None:
    originals = rules(yaml.safe_load((CHART / "files/rules/facteur.rules.yaml").read_text()))
    for rule, original in zip(rules(rule_file()), originals, strict=True):
        if rule.get("record") != "job:facteur_processes:wanted":
            assert rule | {"expr": rule["expr"].replace(f"{{{OWN}}}", "").replace(f"{OWN}, ", "")} == original
        # Without scoped selectors, ranges, label lists and function names, only operators are left.
        rest = re.sub(rf"[\w:]+\{{{OWN}.*?\}}|\[.*?\]|(\w+ by|on|ignoring) \(.*?\)|\w+\(", "", rule["expr"])
        rest = re.sub(r'".*?"', "", rest)
        words = set(re.findall(r"\b[a-z_][\w:]*", rest))
        assert words <= {"and", "or", "unless", "group_left", "bool", "offset"}, rule["expr"]


def test_target_labels_replace_the_scope() -> None:
    text = str(rule_file(targetLabels={"namespace": "", "job": "imap"}))
    assert 'up{namespace="", job="imap"}' in text
    assert f"'{NAMESPACE}'" not in text and f'"{RELEASE}"' not in text


def test_rules_miss_a_pod_that_stops_exporting_by_otlp(tmp_path: Path) -> None:
    """The series of the second proxy stop after a minute, without a staleness marker."""
    job = f"{NAMESPACE}/{RELEASE}"
    series = {each: "0x1" if '"p1"' in each else "0x17" for each in pods(f'job="{job}"', 3, 2)}
    series[f'facteur_telemetry_export_interval_seconds{{job="{job}", instance="p1"}}'] = "15x1"
    expected = [{"labels": f'{{job="{job}", alertname="ProcessesMissing", role="proxy"}}', "value": 1}]
    query = 'count by (job, alertname, role) (ALERTS{alertstate="firing"})'
    case = {
        "interval": "1m",
        "input_series": [{"series": each, "values": values} for each, values in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": "17m", "exp_samples": expected}],
    }
    check_case(rule_file(targetLabels={"namespace": "", "job": job}), case, tmp_path)


def test_excluded_alerts_are_left_out(tmp_path: Path) -> None:
    """CertificateExpires has one rule for each severity."""
    excluded = ["NoProxy", "CertificateExpires"]
    file = rule_file(exclude=excluded)
    assert rules(file) == [rule for rule in rules(rule_file()) if rule.get("alert") not in excluded]
    check_firing(file, [], ["NoStorage", "TargetAbsent"], tmp_path)


def test_every_alert_can_be_excluded(tmp_path: Path) -> None:
    names = [rule["alert"] for rule in rules(rule_file()) if "alert" in rule]
    check_firing(rule_file(exclude=names), [], [], tmp_path)


def test_unknown_alert_cannot_be_excluded() -> None:
    with pytest.raises(helm_python.HelmError, match="there is no alert NoProxies"):
        rule_file(exclude=["NoProxy", "NoProxies"])


def test_dashboards_link_to_the_runbook_base_url() -> None:
    monitoring = {"dashboards": {"enabled": True}, "rules": {"runbookBaseUrl": "https://wiki.example.org/mail/"}}
    text = render({"monitoring": monitoring}).one("ConfigMap", "-fleet")["data"]["fleet.json"]
    assert '"https://wiki.example.org/mail/NoProxy.md"' in text and "docs/runbooks" not in text
