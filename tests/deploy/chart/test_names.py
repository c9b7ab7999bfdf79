"""The names of settings, and the values that replace hard-coded addresses."""

from __future__ import annotations

import helm_python
import pytest

from .rendering import CLUSTER, SINGLE, Values, merged, render, texts, variables


def setting(name: str, value: object) -> Values:
    """Chart values with one setting."""
    section, key = name.split(".")
    return {"settings": {section: {key: value}}}


@pytest.mark.parametrize("name", ["backup.destination", "ldap.ca_file", "passthrough.default_backends"])
def test_setting_reaches_the_pods_under_its_name(name: str) -> None:
    for base in ({"storage": {"backupClaim": "backups"}}, CLUSTER):
        spec = render(merged(base, setting(name, "/value"))).one("StatefulSet")["spec"]["template"]["spec"]
        assert variables(spec)["FACTEUR_" + name.replace(".", "__").upper()] == "/value"


@pytest.mark.parametrize(
    ("name", "unknown"),
    [("backup.place", "place"), ("tls.authority_dir", "authority_dir"), ("forwarding.servers", "forwarding")],
)
def test_removed_name_is_refused_before_any_pod_restarts(name: str, unknown: str) -> None:
    with pytest.raises(helm_python.HelmError, match=f"'{unknown}' not allowed"):
        render(merged(CLUSTER, setting(name, "/value")))


@pytest.mark.parametrize("name", ["tls.ca_dir", "tls.client_ca_file", "passthrough.master_password_file"])
def test_guards_name_the_setting(name: str) -> None:
    values = merged(CLUSTER, {"storage": {"secretFiles": ["a"]}}, setting(name, "/etc/facteur/secrets/a/file"))
    with pytest.raises(helm_python.HelmError, match=f"settings.{name}"):
        render(values)


@pytest.mark.parametrize(
    ("base", "expected"),
    [
        ("", "docs/runbooks"),
        (None, "docs/runbooks"),
        ("https://wiki.example.org/runbooks/", "https://wiki.example.org/runbooks"),
    ],
)
def test_runbook_links_use_base_url(base: str | None, expected: str) -> None:
    manifests = render({"monitoring": {"rules": {"enabled": True, "runbookBaseUrl": base}}})
    rules = [rule for group in manifests.one("PrometheusRule")["spec"]["groups"] for rule in group["rules"]]
    links = {rule["alert"]: rule["annotations"]["runbook_url"] for rule in rules if "alert" in rule}
    assert links and links == {alert: f"{expected}/{alert}.md" for alert in links}


def test_defaults_name_no_unpublished_address() -> None:
    monitoring = {"monitoring": {part: {"enabled": True} for part in ("rules", "dashboards")}}
    assert "facteur-mail/" not in str(texts(merged(SINGLE, monitoring)))
