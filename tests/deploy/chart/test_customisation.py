"""Values that fit the pods and their network policies to a site, and the manual's examples of them."""

from __future__ import annotations

import shutil
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from .manual import examples
from .rendering import CHART, CLUSTER, SINGLE, Object, Values, container, merged, render, variables

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
DATABASE_RACK = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "database"}}}
EXTRAS: Values = {
    "podLabels": {"team": "mail", "sidecar.istio.io/inject": "false"},
    "extraEnv": [{"name": "TZ", "value": "UTC"}, {"name": "NOTE", "value": "two\nlines"}],
    "extraEnvFrom": [{"secretRef": {"name": "s3"}}],
    "extraVolumes": [{"name": "users", "configMap": {"name": "users"}}],
    "extraVolumeMounts": [{"name": "users", "mountPath": "/database"}],
    "affinity": {"podAffinity": {REQUIRED: [DATABASE_RACK]}},
}


def storage_spec(values: Values) -> Object:
    """The spec of a storage pod."""
    spec: Object = render(values).one("StatefulSet")["spec"]["template"]["spec"]
    return spec


def ids(values: Values) -> list[list[int | None]]:
    """The user, group and `fsGroup` of the storage, proxy and test pods, which never run as root."""
    contexts = [spec["securityContext"] for _, spec in render(merged(CLUSTER, values)).pod_specs()]
    assert all(context["runAsNonRoot"] for context in contexts)
    return [[context.get(key) for key in ("runAsUser", "runAsGroup", "fsGroup")] for context in contexts]


def test_user_and_groups_can_be_chosen() -> None:
    assert ids({}) == [[65532, 65532, 65532]] * 3
    chosen = {"runAsUser": 1000680000, "runAsGroup": 0, "fsGroup": 1000680001}
    assert ids({"podSecurity": chosen}) == [list(chosen.values())] * 3


def test_openshift_assigns_the_ids() -> None:
    (openshift,) = examples("User and group")
    assert ids(openshift) == [[None, None, None]] * 3


@pytest.mark.parametrize("secrets", [[], ["a"]])
@pytest.mark.parametrize(
    ("base", "component", "kind"),
    [(SINGLE, "storage", "StatefulSet"), (CLUSTER, "storage", "StatefulSet"), (CLUSTER, "proxy", "Deployment")],
)
def test_extras_reach_only_their_pods(base: Values, component: str, kind: str, secrets: list[str]) -> None:
    base = merged(base, {component: {"secretFiles": secrets}})
    plain, made = render(base), render(merged(base, {component: EXTRAS}))
    kubernetes_validate.validate(made.one(kind), "1.34", strict=True)
    # Adding the extras to the plain manifests must give the rendered ones.
    pod = plain.one(kind)["spec"]["template"]
    pod["metadata"]["labels"] |= EXTRAS["podLabels"]
    pod["spec"].setdefault("volumes", []).extend(EXTRAS["extraVolumes"])
    pod["spec"].setdefault("affinity", {}).update(EXTRAS["affinity"])
    only = container(pod["spec"])
    only["env"] += EXTRAS["extraEnv"]
    only["envFrom"] = EXTRAS["extraEnvFrom"]
    only["volumeMounts"] += EXTRAS["extraVolumeMounts"]
    if component == "proxy":
        # Network policies that select the proxies by label must admit the hook too.
        plain.one("Job")["spec"]["template"]["metadata"]["labels"] |= EXTRAS["podLabels"]
    assert made == plain


def test_storage_pods_stay_apart_under_a_custom_anti_affinity() -> None:
    def terms(**storage: object) -> Object:
        found: Object = storage_spec(merged(CLUSTER, {"storage": storage}))["affinity"]["podAntiAffinity"]
        return found

    own = {"podAntiAffinity": {REQUIRED: [DATABASE_RACK]}}
    (apart,) = terms()[REQUIRED]
    assert apart["topologyKey"] == "kubernetes.io/hostname"
    assert apart["labelSelector"] == render(CLUSTER).one("StatefulSet")["spec"]["selector"]
    assert terms(affinity=own) == {REQUIRED: [apart, DATABASE_RACK]}
    shared = {REQUIRED: [DATABASE_RACK], PREFERRED: [{"weight": 100, "podAffinityTerm": apart}]}
    assert terms(affinity=own, sharedMachines=True) == shared


def test_values_of_an_older_chart_render_the_same(tmp_path: Path) -> None:
    """`helm upgrade --reuse-values` does not see the defaults of new values."""
    older = shutil.copytree(CHART, tmp_path / "facteur")
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    del defaults["podSecurity"], defaults["storage"]["stopped"], defaults["storage"]["salvageClaim"]
    del defaults["monitoring"]["rules"]["exclude"], defaults["monitoring"]["rules"]["targetLabels"]
    for key in EXTRAS:
        del defaults["storage"][key], defaults["proxy"][key]
    (older / "values.yaml").write_text(yaml.safe_dump(defaults))
    values = merged(CLUSTER, {"monitoring": {"rules": {"enabled": True}}})
    assert render(values, older) == render(values)


ENDPOINTS: list[tuple[str, Values, list[int]]] = [
    ("oauth", {"issuer": "https://id.example.org:9", "keys_url": "https://id.example.org/keys?at=a:1"}, [443]),
    ("oauth", {"keys_url": "https://id:8443/keys", "introspection_url": "http://id/introspect"}, [8443, 80]),
    ("oauth", {"other_issuers": ["https://a:9=https://a:8443/keys?v=1", "https://b=https://b/keys"]}, [8443, 443]),
    ("ldap", {"urls": ["ldaps://a", "ldaps://b/", "ldap://[2001:db8::1]", "ldap://c:3268"]}, [636, 389, 3268]),
    ("ldap", {"urls": "ldap://a, ldaps://[2001:db8::1]:1636"}, [389, 1636]),
    ("ldap", {"urls": ["ldapi://%2Frun%2Fslapd%2Fldapi"]}, []),
    ("sql", {"url": "postgresql://facteur:1234@db/mail", "fallback_hosts": ["b", "c:6432"]}, [5432, 6432]),
    ("sql", {"url": "mysql://facteur@db/mail"}, [3306]),
    ("sql", {"url": "sqlite:/etc/facteur/users.db"}, []),
    ("rspamd", {"url": "http://rspamd:11334/controller/"}, [11334]),
    ("rspamd", {"url": "https://rspamd.example.org"}, [443]),
    ("rspamd", {"url": ""}, []),
    ("webhook", {"url": "https://push.example.org/mail", "secret_file": "/secret"}, [443]),
    ("webhook", {"url": "https://push:8443/", "secret_file": "/secret"}, [8443]),
    ("webhook", {"url": ""}, []),
]


@pytest.mark.parametrize(("section", "settings", "ports"), ENDPOINTS, ids=str)
def test_storage_egress_follows_the_settings(section: str, settings: Values, ports: list[int]) -> None:
    plain = render(CLUSTER)
    policies = render(merged(CLUSTER, {"settings": {section: settings}})).of_kind("NetworkPolicy")
    added = [policy["spec"] for policy in policies if policy not in plain.objects]
    expected = {
        "podSelector": plain.one("StatefulSet")["spec"]["selector"],
        "policyTypes": ["Egress"],
        "egress": [{"ports": [{"port": port, "protocol": "TCP"} for port in ports]}],
    }
    assert added == ([expected] if ports else [])


def test_storage_reaches_the_issuer_for_single_sign_on() -> None:
    oauth = {"issuer": "https://id.example.org:9443", "keys_url": "https://keys.example.org/"}
    rendered = render(merged(CLUSTER, {"settings": {"oauth": oauth, "console": {"client_id": "console"}}}))
    rules = [policy["spec"].get("egress") for policy in rendered.of_kind("NetworkPolicy")]
    assert [{"ports": [{"port": port, "protocol": "TCP"} for port in (443, 9443)]}] in rules


def test_documented_files_are_mounted() -> None:
    volume, bucket = examples("Backups")
    (ldap,) = examples("Labels, environment, volumes and affinity")
    for values, file in ((volume, "BACKUP__DESTINATION"), (bucket, "BACKUP__KEY_FILE"), (ldap, "LDAP__CA_FILE")):
        spec = storage_spec(merged(CLUSTER, values))
        mounts = [mount["mountPath"] for mount in container(spec)["volumeMounts"]]
        assert variables(spec)[f"FACTEUR_{file}"].rpartition("/")[0] in mounts
