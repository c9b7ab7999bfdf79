"""The REST API: its listener, certificate, Service and NetworkPolicy."""

from __future__ import annotations

import shutil
from pathlib import Path

import helm_python
import kubernetes_validate
import pytest
import yaml

from .manual import examples
from .rendering import CHART, CLUSTER, SINGLE, Manifests, Object, Values, container, merged, render, variables

EXAMPLE = examples("REST API")[0]
API: Values = {"api": {"enabled": True}}
MAIL_SECRET: Values = {"tls": {"mailSecret": "mail-tls"}}

each_mode = pytest.mark.parametrize("mode", [SINGLE, CLUSTER], ids=["single", "cluster"])


def storage(made: Manifests) -> Object:
    """The spec of the storage pods."""
    return made.one("StatefulSet")["spec"]["template"]["spec"]


def api_objects(made: Manifests) -> list[Object]:
    """The objects that exist only for the API."""
    return [each for each in made.objects if each["metadata"]["name"].endswith("-api")]


@each_mode
def test_api_is_off_by_default(mode: Values) -> None:
    made = render(mode)
    assert not api_objects(made)
    assert "8443" not in str(made)


@each_mode
def test_service_reaches_the_storage_pods_from_the_namespace_only(mode: Values) -> None:
    made = render(merged(mode, API))
    service, policy = (made.one(kind, "-api")["spec"] for kind in ("Service", "NetworkPolicy"))
    labels = made.one("StatefulSet")["spec"]["template"]["metadata"]["labels"]
    assert service["type"] == "ClusterIP"
    assert service["selector"] == policy["podSelector"]["matchLabels"] == labels
    assert {"name": service["ports"][0]["targetPort"], "containerPort": 8443} in container(storage(made))["ports"]
    assert variables(storage(made))["FACTEUR_LISTEN__API"] == "[::]:8443,0.0.0.0:8443"
    assert policy["ingress"] == [{"ports": [{"port": "api", "protocol": "TCP"}], "from": [{"podSelector": {}}]}]


def test_enabling_restarts_no_proxy() -> None:
    assert render(merged(CLUSTER, API)).one("Deployment") == render(CLUSTER).one("Deployment")


@pytest.mark.parametrize(
    ("values", "secret"),
    [
        (MAIL_SECRET, "mail-tls"),
        (merged(CLUSTER, MAIL_SECRET), "mail-tls"),
        (merged(CLUSTER, EXAMPLE), "mail-facteur-mail-tls"),
        (merged(CLUSTER, {"tls": {"clusterIssuer": {"name": "ca"}}}), "mail-facteur-mail-tls"),
    ],
)
def test_storage_pods_mount_the_client_facing_secret(values: Values, secret: str) -> None:
    spec = storage(render(merged(values, API)))
    [volume] = [each for each in spec["volumes"] if each.get("secret", {}).get("secretName") == secret]
    [path] = [each["mountPath"] for each in container(spec)["volumeMounts"] if each["name"] == volume["name"]]
    assert variables(spec)["FACTEUR_TLS__CERT_FILE"] == f"{path}/tls.crt"
    assert variables(spec)["FACTEUR_TLS__KEY_FILE"] == f"{path}/tls.key"
    assert "server.key" not in str(spec)


def test_certificate_defaults_to_that_of_the_cluster_secret() -> None:
    spec = storage(render(merged(CLUSTER, API)))
    [tls] = [each for each in spec["volumes"] if each["name"] == "tls"]
    required = tls["projected"]["sources"][0]["secret"]
    assert {"server.pem", "server.key"} <= {item["path"] for item in required["items"]}
    assert "FACTEUR_TLS__CERT_FILE" not in variables(spec)


def test_storage_nodes_get_no_client_facing_key_without_the_api() -> None:
    assert "server.key" not in str(storage(render(CLUSTER)))
    assert "mail-tls" not in str(storage(render(merged(CLUSTER, MAIL_SECRET))))


@each_mode
def test_documented_example_exposes_the_api(mode: Values) -> None:
    options = {"loadBalancerClass": "metallb", "loadBalancerSourceRanges": ["192.0.2.0/24"]}
    made = render(merged(mode, EXAMPLE, {"api": {"service": options | {"annotations": {"a": "b"}}}}))
    service = made.one("Service", "-api")
    assert service["metadata"]["annotations"] == {"a": "b"}
    assert (options | {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}).items() <= service["spec"].items()
    assert made.one("NetworkPolicy", "-api")["spec"]["ingress"][0]["from"] == EXAMPLE["networkPolicy"]["apiFrom"]
    assert made.one("Certificate", "-mail")["spec"]["dnsNames"] == ["mail.example.org", "mail-api.example.org"]
    for each in [*api_objects(made), made.one("StatefulSet")]:
        kubernetes_validate.validate(each, "1.29", strict=True)


@pytest.mark.parametrize("policy", [{"apiFrom": []}, {"enabled": False}])
def test_no_rule_is_rendered_without_peers(policy: Values) -> None:
    made = render(merged(API, {"networkPolicy": policy}))
    assert [each["kind"] for each in api_objects(made)] == ["Service"]


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"settings": {"listen": {"api": ["0.0.0.0:9443"]}}}, "use api.enabled"),
        ({"api": {"service": {"type": "LoadBalancer"}}}, "networkPolicy.apiFrom: .* add an ipBlock"),
        ({"api": {"service": {"type": "NodePort"}}}, "networkPolicy.apiFrom: .* add an ipBlock"),
        ({"api": {"hostName": "api.example.org"}}, "api.hostName: .* set tls.mailIssuer"),
        (merged(MAIL_SECRET, {"api": {"hostName": "api.example.org"}}), "api.hostName: "),
        ({"api": {"service": {"type": "Ingress"}}}, "service.type"),
        ({"api": {"port": 443}}, "port"),
    ],
)
def test_unusable_values_are_rejected(values: Values, message: str) -> None:
    with pytest.raises(helm_python.HelmError, match=message):
        render(merged(API, values))


def test_values_of_an_older_chart_render_the_same(tmp_path: Path) -> None:
    """`helm upgrade --reuse-values` does not see the defaults of new values."""
    older = shutil.copytree(CHART, tmp_path / "facteur")
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    del defaults["api"], defaults["networkPolicy"]["apiFrom"]
    (older / "values.yaml").write_text(yaml.safe_dump(defaults))
    for values in (CLUSTER, merged(CLUSTER, API)):
        assert render(values, older) == render(values)
