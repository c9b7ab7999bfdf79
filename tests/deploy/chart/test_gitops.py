"""The chart renders what the API server stores, wherever Argo CD or Flux would report a difference."""

import pytest

from .rendering import CLUSTER, SECOND_SITE, SINGLE, merged, render

# The server compares these lists as a whole, so a default in them counts.
DEFAULTS = {
    "volumeClaimTemplates": {"apiVersion", "kind"},
    "volumeClaimTemplates.spec": {"volumeMode"},
    "fieldRef": {"apiVersion"},
    "ingress.ports": {"protocol"},
    "egress.ports": {"protocol"},
}


def fields(value, path):
    if isinstance(value, list):
        assert value, f"the server drops the empty list {path}"
        for item in value:
            yield from fields(item, path)
        return
    yield path, value
    if isinstance(value, dict):
        for name, item in value.items():
            yield from fields(item, f"{path}.{name}")


@pytest.mark.parametrize("base", [SINGLE, CLUSTER, SECOND_SITE])
def test_server_neither_adds_nor_drops_a_compared_field(base):
    on = {"enabled": True}
    values = merged(base, {"networkPolicy": on, "api": on, "jmap": on, "service": {"mta": True}})
    objects = render(values).objects
    assert objects == render(values).objects
    for path, value in (field for each in objects for field in fields(each, each["kind"])):
        assert value is not None, path
        assert value or not path.endswith(".minReadySeconds")
        for ending, names in DEFAULTS.items():
            assert not path.endswith(f".{ending}") or names <= set(value), path


def test_hook_checks_the_replica_count_of_a_cluster():
    job = render(merged(SECOND_SITE, {"storage": {"replicas": 4}})).one("Job")
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade,pre-rollback"
    spec = job["spec"]["template"]["spec"]
    assert spec["containers"][0]["args"] == ["check-scale", "11", "14"]
    # Before the first sync, no certificate exists.
    assert all(source["secret"]["optional"] for source in spec["volumes"][1]["projected"]["sources"])
    assert not render(SINGLE).of_kind("Job")


def test_hook_ends_in_a_service_mesh():
    proxy = {
        "podLabels": {"team": "mail", "sidecar.istio.io/inject": "true"},
        "podAnnotations": {"linkerd.io/inject": "enabled", "vault.hashicorp.com/agent-inject": "true"},
    }
    made = render(merged(CLUSTER, {"proxy": proxy}))
    job = made.one("Job")["spec"]
    assert job["activeDeadlineSeconds"] > 0
    hook = job["template"]["metadata"]
    assert hook["labels"].items() >= {"team": "mail", "sidecar.istio.io/inject": "false"}.items()
    assert hook["annotations"] == {"linkerd.io/inject": "disabled", "consul.hashicorp.com/connect-inject": "false"}
    assert made.one("Deployment")["spec"]["template"]["metadata"]["labels"].items() >= proxy["podLabels"].items()
