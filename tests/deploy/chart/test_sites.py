"""One release for each of a cluster's two sites."""

from __future__ import annotations

import re

import helm_python
import pytest

from .manual import examples
from .rendering import CLUSTER, SECOND_SITE, Manifests, Object, Values, container, merged, render, texts, variables

OWN_SEED = "mail-facteur-nodes:7700"


def site(**values: object) -> Values:
    """The second site, with these values below `site`."""
    return merged(SECOND_SITE, {"site": values})


def pod(made: Manifests, kind: str = "StatefulSet") -> Object:
    """The spec of the storage pods, or of the proxies."""
    spec: Object = made.one(kind)["spec"]["template"]["spec"]
    return spec


@pytest.mark.parametrize(("first", "replicas"), [(11, 3), (11, 1), (1, 3), (1, 1)])
def test_release_with_seeds_never_bootstraps(first: int, replicas: int) -> None:
    made = render(merged(site(firstNodeId=first), {"storage": {"replicas": replicas}}))
    assert made.one("StatefulSet")["spec"]["ordinals"] == {"start": first}
    for kind in ("StatefulSet", "Deployment"):
        settings = variables(pod(made, kind))
        assert settings["FACTEUR_CLUSTER__SEEDS"] == f"{OWN_SEED},mail-facteur-nodes.paris.svc:7700"
        assert "FACTEUR_CLUSTER__NODES" not in settings


def test_named_site_bootstraps_and_is_reachable_from_other_namespaces() -> None:
    """YAML would read this name as a boolean."""
    settings = variables(pod(render(merged(CLUSTER, {"site": {"name": "no"}}))))
    assert settings == variables(pod(render(CLUSTER))) | {
        "FACTEUR_CLUSTER__SITE": "no",
        "FACTEUR_CLUSTER__ADVERTISE": "$(POD_NAME).mail-facteur-nodes.post.svc:7700",
    }


def test_advertised_address_expands_an_earlier_variable() -> None:
    spec = pod(render(site(advertise="[2001:db8::{id}]:7700")))
    assert variables(spec)["FACTEUR_CLUSTER__ADVERTISE"] == "[2001:db8::$(FACTEUR_CLUSTER__NODE_ID)]:7700"
    names = [each["name"] for each in container(spec)["env"]]
    assert names.index("FACTEUR_CLUSTER__NODE_ID") < names.index("FACTEUR_CLUSTER__ADVERTISE")


def test_policies_admit_the_other_site_in_both_directions() -> None:
    made = render(site(seeds=["192.0.2.1:7701"], advertise="192.0.2.2:77{id}"))
    peers = SECOND_SITE["networkPolicy"]["peers"]
    ports = [{"port": port, "protocol": "TCP"} for port in (7700, 7701, 7711, 7712, 7713)]
    assert {"ports": ports, "to": peers} in made.one("NetworkPolicy", "-facteur")["spec"]["egress"]
    (rule,) = made.one("NetworkPolicy", "-storage")["spec"]["ingress"]
    assert rule["from"][1:] == peers


@pytest.mark.parametrize("issuer", ["", "facteur-ca"])
def test_only_own_nodes_are_named(issuer: str) -> None:
    """This covers the certificates, the test pod and the notes."""
    values = {"storage": {"replicas": 4}, "tls": {"storageNodes": 4, "clusterIssuer": {"name": issuer}}}
    for name, text in texts(merged(SECOND_SITE, values)).items():
        assert set(re.findall(r"(?:node|storage)-(\d+)", text)) <= {"11", "12", "13", "14"}, name
    made = render(merged(SECOND_SITE, values))
    assert re.findall(r"storage-node-(\d+)\.pem'}", str(pod(made)["volumes"])) == ["11", "12", "13", "14"]
    assert "facteur site add lyon" in made.notes and "decommission node-14" in made.notes


def test_documented_sites_render() -> None:
    documented = examples("Add a second site") + examples("Sites")
    assert len(documented) == 4
    for values in documented:
        assert variables(pod(render(merged(CLUSTER, values))))["FACTEUR_CLUSTER__SITE"] == values["site"]["name"]


REJECTED: list[tuple[Values, str]] = [
    (site(name="Lyon"), "/site/name"),
    (site(name=""), "site.name: required"),
    (site(seeds=[]), "site.seeds: nodes that do not start at ID 1 only join"),
    (site(seeds=["paris"]), 'site.seeds: "paris" is not an address'),
    (site(seeds=["https://paris:7700"]), "use host:port"),
    (site(firstNodeId=0), "site.firstNodeId: the sites must not share node IDs"),
    (site(firstNodeId=499), "only up to node-500"),
    (site(advertise="lyon.example.org:7700"), "put {id} in it"),
    (site(advertise="{pod}-{id}:7700"), 'site.advertise: "{pod}-11:7700" is not an address'),
    (site(advertise="lyon:7700{id}"), '"lyon:770011" is not an address'),
    ({"site": {"name": "paris"}}, "tls.clusterSecret: a site needs certificates"),
    (merged(SECOND_SITE, {"tls": {"clusterSecret": ""}}), "--renew --storage-nodes 19"),
    (merged(SECOND_SITE, {"networkPolicy": {"peers": []}}), "networkPolicy.peers: the sites could not reach"),
    (merged(SECOND_SITE, {"storage": {"initialNodes": 3}}), "storage.initialNodes: the nodes of this release join"),
    (merged(SECOND_SITE, {"storage": {"stopped": [2]}}), "list only numbers from 11 to 13"),
    (merged(SECOND_SITE, {"storage": {"decommissioned": [13]}}), "node-13 was decommissioned"),
    (merged(CLUSTER, {"settings": {"cluster": {"site": "paris"}}}), "use site.name"),
]


@pytest.mark.parametrize(("values", "fix"), REJECTED, ids=[fix for _, fix in REJECTED])
def test_bad_values_are_rejected_with_a_fix(values: Values, fix: str) -> None:
    with pytest.raises(helm_python.HelmError, match=re.escape(fix)):
        render(values)
