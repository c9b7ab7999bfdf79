"""JMAP: its listeners, its port on the client Service, and its Ingress."""

from __future__ import annotations

import shutil
from pathlib import Path

import helm_python
import kubernetes_validate
import pytest
import yaml

from .manual import examples
from .rendering import CHART, CLUSTER, SINGLE, Manifests, Object, Values, container, merged, render, variables

[INGRESS] = examples("JMAP")
HTTPS: Values = {"jmap": {"enabled": True}}
BARE_INGRESS: Values = {
    "jmap": {"enabled": True, "trustedProxies": ["10.0.0.0/8"], "ingress": {"enabled": True, "host": "example.org"}},
    "networkPolicy": {"enabled": False},
}
AUTOCONFIG: Values = {"service": {"autoconfig": True}}
PROXY_PROTOCOL: Values = {"settings": {"listen": {"proxy_protocol_from": ["10.0.8.0/24"]}}}
HTTP_BALANCERS = "FACTEUR_LISTEN__HTTP_PROXY_PROTOCOL_FROM"

each_mode = pytest.mark.parametrize("mode", [SINGLE, CLUSTER], ids=["single", "cluster"])


def front(made: Manifests) -> Object:
    """The template of the pods that clients connect to."""
    [owner] = made.of_kind("Deployment") or made.of_kind("StatefulSet")
    return owner["spec"]["template"]


def settings(pod: Object) -> dict[str, str]:
    """The JMAP settings of a pod template."""
    prefix = "FACTEUR_JMAP__"
    told = variables(pod["spec"]).items()
    return {name.removeprefix(prefix).lower(): value for name, value in told if name.startswith(prefix)}


def jmap_objects(made: Manifests) -> list[Object]:
    """The objects that exist only for JMAP."""
    return [each for each in made.objects if each["metadata"]["name"].endswith("-jmap")]


@each_mode
def test_jmap_is_off_by_default(mode: Values) -> None:
    assert "jmap" not in str(render(mode)).lower()


def test_one_value_switches_it_off() -> None:
    assert render({"jmap": INGRESS["jmap"] | {"enabled": False}}) == render()


@each_mode
def test_client_service_serves_https_to_everyone(mode: Values) -> None:
    made = render(merged(mode, HTTPS))
    port = made.one("Service", "-facteur")["spec"]["ports"][-1]
    assert port["port"] == 443
    assert {"name": port["targetPort"], "containerPort": 1444} in container(front(made)["spec"])["ports"]
    assert settings(front(made)) == {"https": "[::]:1444,0.0.0.0:1444"}
    rule = made.one("NetworkPolicy", "-mail")["spec"]["ingress"][0]
    assert {"port": port["targetPort"], "protocol": "TCP"} in rule["ports"] and "from" not in rule
    assert not jmap_objects(made)
    assert "JMAP clients connect to port 443 (HTTPS)" in made.notes


@each_mode
def test_documented_ingress_reaches_the_plain_listener(mode: Values) -> None:
    made = render(merged(mode, INGRESS))
    ingress, service, policy = (made.one(kind, "-jmap") for kind in ("Ingress", "Service", "NetworkPolicy"))
    assert ingress["metadata"]["annotations"] == INGRESS["jmap"]["ingress"]["annotations"]
    assert ingress["spec"]["ingressClassName"] == "traefik"
    assert ingress["spec"]["tls"] == [{"hosts": ["jmap.example.org"], "secretName": "jmap-tls"}]
    [rule], [port] = ingress["spec"]["rules"], service["spec"]["ports"]
    backend = {"service": {"name": service["metadata"]["name"], "port": {"name": port["name"]}}}
    assert rule["host"] == "jmap.example.org"
    assert {each["path"]: each["backend"] for each in rule["http"]["paths"]} == {
        "/.well-known/jmap": backend,
        "/jmap": backend,
    }
    pod = front(made)
    assert service["spec"]["selector"] == policy["spec"]["podSelector"]["matchLabels"] == pod["metadata"]["labels"]
    assert {"name": port["targetPort"], "containerPort": 1080} in container(pod["spec"])["ports"]
    assert settings(pod) == {
        "http": "[::]:1080,0.0.0.0:1080",
        "url": "https://jmap.example.org",
        "trusted_proxies": "10.244.0.0/16",
    }
    assert "https://jmap.example.org/.well-known/jmap" in made.notes
    for each in jmap_objects(made):
        kubernetes_validate.validate(each, "1.29", strict=True)


@each_mode
def test_only_the_controller_reaches_plain_http(mode: Values) -> None:
    made = render(merged(mode, INGRESS))
    assert "type" not in made.one("Service", "-jmap")["spec"]
    assert made.one("NetworkPolicy", "-jmap")["spec"]["ingress"] == [
        {"ports": [{"port": "jmap-http", "protocol": "TCP"}], "from": INGRESS["networkPolicy"]["jmapFrom"]}
    ]
    assert "jmap" not in str([made.one("Service", "-facteur"), made.one("NetworkPolicy", "-mail")])


def test_ingress_needs_no_class_secret_or_network_policy() -> None:
    made = render(BARE_INGRESS)
    assert [each["kind"] for each in jmap_objects(made)] == ["Service", "Ingress"]
    spec = made.one("Ingress")["spec"]
    assert spec["tls"] == [{"hosts": ["example.org"]}] and "ingressClassName" not in spec


def test_ingress_leaves_the_client_service_alone() -> None:
    others = merged(AUTOCONFIG, PROXY_PROTOCOL)
    assert render(merged(others, INGRESS)).one("Service", "-facteur") == render(others).one("Service", "-facteur")


@pytest.mark.parametrize("values", [HTTPS, INGRESS], ids=["https", "ingress"])
def test_url_and_trusted_proxies_reach_the_server(values: Values) -> None:
    given = {"url": "https://example.net:8443/", "trustedProxies": ["192.0.2.7", "fd00::/8"]}
    told = settings(front(render(merged(values, {"jmap": given}))))
    assert (told["url"], told["trusted_proxies"]) == ("https://example.net:8443", "192.0.2.7,fd00::/8")


@pytest.mark.parametrize("values", [HTTPS, BARE_INGRESS], ids=["https", "ingress"])
def test_enabling_restarts_no_storage_node(values: Values) -> None:
    assert render(merged(CLUSTER, values)).one("StatefulSet") == render(CLUSTER).one("StatefulSet")


@each_mode
def test_storage_nodes_get_the_recipient_limit(mode: Values) -> None:
    made = render(merged(mode, HTTPS, {"settings": {"jmap": {"recipients_per_hour_max": 50}}}))
    assert settings(made.one("StatefulSet")["spec"]["template"])["recipients_per_hour_max"] == "50"
    assert "https" in settings(front(made))


@pytest.mark.parametrize("values", [HTTPS, INGRESS], ids=["https", "ingress"])
def test_standalone_server_has_distinct_ports_for_its_http_listeners(values: Values) -> None:
    made = render(merged(values, AUTOCONFIG, {"api": {"enabled": True}, "jmap": {"port": 8443}}))
    ports = [each["containerPort"] for each in container(front(made)["spec"])["ports"]]
    assert len(ports) == len(set(ports))


@each_mode
@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (HTTPS, "10.0.8.0/24"),
        (merged(HTTPS, {"settings": {"listen": {"proxy_protocol_from": "10.0.8.1,fd00::/8"}}}), "10.0.8.1,fd00::/8"),
        (merged(HTTPS, {"settings": {"listen": {"http_proxy_protocol_from": []}}}), ""),
        (INGRESS, None),
        (AUTOCONFIG, None),
    ],
    ids=["https", "string", "overridden", "ingress", "autoconfig"],
)
def test_only_jmap_on_the_client_service_inherits_balancers(mode: Values, values: Values, expected: str | None) -> None:
    pod = front(render(merged(mode, PROXY_PROTOCOL, values)))
    assert variables(pod["spec"]).get(HTTP_BALANCERS) == expected


def test_api_of_storage_nodes_inherits_no_balancers() -> None:
    made = render(merged(CLUSTER, PROXY_PROTOCOL, HTTPS, {"api": {"enabled": True}}))
    assert HTTP_BALANCERS not in str(made.one("StatefulSet"))


def test_notes_warn_without_a_smarthost() -> None:
    assert "cannot send mail" in render(HTTPS).notes
    assert "cannot send mail" not in render(INGRESS).notes


@pytest.mark.parametrize(
    ("values", "message"),
    [
        (merged(INGRESS, {"jmap": {"trustedProxies": []}}), "jmap.trustedProxies: .* add the network"),
        (merged(INGRESS, {"jmap": {"ingress": {"host": ""}}}), "jmap.ingress.host: .* set it"),
        (merged(INGRESS, {"networkPolicy": {"jmapFrom": []}}), "networkPolicy.jmapFrom: .* add a namespaceSelector"),
        (AUTOCONFIG, "jmap.port: service.autoconfig already uses port 443"),
        ({"jmap": {"port": 993}}, "jmap.port: IMAP already uses port 993"),
        ({"jmap": {"port": 995}, "service": {"pop3": True}}, "jmap.port: service.pop3 already uses"),
        ({"jmap": {"url": "http://example.org"}}, "jmap.url: .* give https://"),
        ({"jmap": {"url": "https://example.org/jmap"}}, "jmap.url: .* without a path"),
        ({"jmap": {"trustedProxies": ["ingress-nginx"]}}, "trustedProxies"),
        ({"jmap": {"ingress": {"host": "https://example.org"}}}, "ingress.host"),
        ({"jmap": {"port": 65536}}, "jmap.port"),
        ({"settings": {"jmap": {"https": ["0.0.0.0:9443"]}}}, "use jmap.enabled"),
        ({"settings": {"jmap": {"http": ["0.0.0.0:8080"]}}}, "use jmap.ingress"),
        ({"settings": {"jmap": {"url": "https://example.org"}}}, "use jmap.url"),
        ({"settings": {"jmap": {"trusted_proxies": ["10.0.0.0/8"]}}}, "use jmap.trustedProxies"),
    ],
)
def test_unusable_values_are_rejected(values: Values, message: str) -> None:
    with pytest.raises(helm_python.HelmError, match=message):
        render(merged(HTTPS, values))


def test_values_of_an_older_chart_render_the_same(tmp_path: Path) -> None:
    """`helm upgrade --reuse-values` does not see the defaults of new values."""
    older = shutil.copytree(CHART, tmp_path / "facteur")
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    del defaults["jmap"], defaults["networkPolicy"]["jmapFrom"]
    (older / "values.yaml").write_text(yaml.safe_dump(defaults))
    for values in ({}, HTTPS, INGRESS, BARE_INGRESS):
        assert render(merged(CLUSTER, values), older) == render(merged(CLUSTER, values))
