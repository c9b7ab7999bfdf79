"""OTLP export: resource attributes, the collector's Secrets and egress."""

from __future__ import annotations

import helm_python
import pytest

from .manual import examples
from .pods import Pod
from .rendering import CLUSTER, NAMESPACE, RELEASE, SINGLE, Object, Values, container, merged, render, variables

EXAMPLE = examples("OpenTelemetry")[0]


def servers(values: Values) -> list[Object]:
    """The specs of a standalone, a storage and a proxy pod."""
    releases = [render(merged(base, values)) for base in (SINGLE, CLUSTER)]
    specs = [spec for release in releases for kind, spec in release.pod_specs() if kind != "Pod"]
    assert len(specs) == 3
    return specs


def attributes(spec: Object) -> dict[str, str]:
    """The resource attributes that the chart gives a pod."""
    environment = Pod("name", {"spec": spec}, "", {}, "uid").environment()
    return dict(pair.split("=") for pair in environment["OTEL_RESOURCE_ATTRIBUTES"].split(","))


def test_defaults_identify_the_pod_and_render_no_telemetry_setting() -> None:
    for spec in servers({}):
        assert attributes(spec) == {
            "k8s.pod.name": "name",
            "k8s.pod.uid": "uid",
            "k8s.namespace.name": NAMESPACE,
            "k8s.node.name": "worker",
            "service.instance.id": "name",
            "service.namespace": NAMESPACE,
            "service.name": RELEASE,
        }
        assert not [name for name in variables(spec) if name.startswith("FACTEUR_TELEMETRY")]


@pytest.mark.parametrize(
    ("values", "is_named"),
    [
        ({"settings": {"telemetry": {"service_name": "imap"}}}, True),
        ({"settings": {"telemetry": {"resource_attributes": ["a=b", "service.name=imap"]}}}, True),
        ({"settings": {"telemetry": {"resource_attributes": "service.namespace=paris"}}}, True),
        ({"storage": {"extraEnv": [{"name": "OTEL_SERVICE_NAME", "value": "imap"}]}}, True),
        ({"monitoring": {"rules": {"targetLabels": {"namespace": "", "job": "facteur"}}}}, True),
        ({"settings": {"telemetry": {"resource_attributes": ["peer.service.name=mta"]}}}, False),
        ({"monitoring": {"rules": {"targetLabels": {"namespace": "", "job": f"{NAMESPACE}/{RELEASE}"}}}}, False),
    ],
)
def test_values_that_name_the_service_keep_their_job(values: Values, is_named: bool) -> None:
    for spec in servers(values):
        assert attributes(spec).keys().isdisjoint({"service.name", "service.namespace"}) == is_named


def test_documented_example_reaches_every_server() -> None:
    for spec in servers(EXAMPLE):
        assert variables(spec)["FACTEUR_TELEMETRY__OTLP_SIGNALS"] == "traces,logs"
        mounts = [mount["mountPath"] for mount in container(spec)["volumeMounts"]]
        for file in ("HEADERS", "CA", "CERT", "KEY"):
            assert variables(spec)[f"FACTEUR_TELEMETRY__OTLP_{file}_FILE"].rpartition("/")[0] in mounts


@pytest.mark.parametrize("component", ["storage", "proxy"])
def test_unmounted_secret_is_rejected(component: str) -> None:
    with pytest.raises(helm_python.HelmError, match=f"{component}.secretFiles: .* add the Secret otlp-tls"):
        render(merged(CLUSTER, EXAMPLE, {component: {"secretFiles": ["otlp"]}}))


@pytest.mark.parametrize(
    ("endpoint", "ports"),
    [
        ("", []),
        ("http://collector:4317", [4317]),
        ("https://collector:4318/otlp/", [4318]),
        ("http://collector", [80]),
        ("https://[2001:db8::1]", [443]),
        ("http://[2001:db8::1]:4317", [4317]),
    ],
)
def test_egress_follows_the_endpoint(endpoint: str, ports: list[int]) -> None:
    manifests = render({"settings": {"telemetry": {"otlp_endpoint": endpoint}}})
    _dns, _rpc, *others = manifests.one("NetworkPolicy", "-facteur")["spec"]["egress"]
    assert others == [{"ports": [{"port": port, "protocol": "TCP"}]} for port in ports]
