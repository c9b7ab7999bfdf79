"""Guards against upgrades that would lose mail, tested against a fake Kubernetes API server."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import helm_python
import pytest
import yaml

from .rendering import (
    CHART,
    CLUSTER,
    NAMESPACE,
    RELEASE,
    SECOND_SITE,
    SINGLE,
    Object,
    Values,
    merged,
    render,
    variables,
)

GREW: Values = merged(CLUSTER, {"storage": {"initialNodes": 1}})
SECURED: Values = {"tls": {"clusterSecret": "facteur-tls"}}
NAMED: Values = merged(CLUSTER, {"site": {"name": "lyon"}})
FOUR_IN_SECOND_SITE: Values = merged(SECOND_SITE, {"storage": {"replicas": 4}})
STATEFUL_SET = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/mail-facteur-storage"
LIMIT = "FACTEUR_CLUSTER__GROUP_BYTES_MAX"


def replicas(count: int, **storage: object) -> Values:
    """Values for a cluster with this many storage nodes."""
    return merged(CLUSTER, {"storage": {"replicas": count, **storage}})


class Kubernetes(ThreadingHTTPServer):
    """The subset of the Kubernetes API that the chart uses to look up a StatefulSet and its volumes."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.objects: dict[str, Object] = {}

    def install(self, values: Values | None) -> None:
        """Serves the objects rendered from these values, or none, in a namespace that has the cluster Secret."""
        core = f"/api/v1/namespaces/{NAMESPACE}"
        certificates = {f"storage-node-{number}.pem": "" for number in range(1, 20)}
        self.objects = {
            f"{core}/configmaps/kube-root-ca.crt": {"kind": "ConfigMap", "apiVersion": "v1"},
            f"{core}/secrets/facteur-tls": {"kind": "Secret", "apiVersion": "v1", "data": certificates},
        }
        if values is not None:
            manifests = render(values)
            made = manifests.one("StatefulSet")
            claim = {"kind": "PersistentVolumeClaim", "apiVersion": "v1", **made["spec"]["volumeClaimTemplates"][0]}
            apps = f"/apis/apps/v1/namespaces/{NAMESPACE}"
            self.objects[STATEFUL_SET] = made
            for proxies in manifests.of_kind("Deployment"):
                self.objects[f"{apps}/deployments/mail-facteur-proxy"] = proxies
            self.objects[f"{core}/configmaps/mail-facteur-stopped"] = manifests.one("ConfigMap", "-stopped")
            claims = f"{core}/persistentvolumeclaims/data-mail-facteur-storage"
            first = made["spec"]["ordinals"]["start"]
            self.objects |= {f"{claims}-{first + index}": claim for index in range(made["spec"]["replicas"])}

    def run_pods(self, count: int, ready: list[int]) -> None:
        """Serves this many storage pods, of which those with the given numbers are ready."""
        for number in range(1, count + 1):
            status = {"conditions": [{"type": "Ready", "status": str(number in ready)}]}
            path = f"/api/v1/namespaces/{NAMESPACE}/pods/mail-facteur-storage-{number}"
            self.objects[path] = {"kind": "Pod", "apiVersion": "v1", "status": status}

    def uninstall(self) -> None:
        """Removes everything but the volume."""
        for path in [path for path in self.objects if path.startswith("/apis/apps/")]:
            del self.objects[path]

    def answer(self, path: str) -> Object | None:
        """The response to a GET of this path."""
        group = {"groupVersion": "apps/v1", "version": "v1"}
        groups = [{"name": "apps", "versions": [group], "preferredVersion": group}]
        known: dict[str, Object] = {
            "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
            "/api": {"kind": "APIVersions", "versions": ["v1"]},
            "/api/v1": resources("v1", "PersistentVolumeClaim", "ConfigMap", "Secret", "Pod"),
            "/apis": {"kind": "APIGroupList", "groups": groups},
            "/apis/apps/v1": resources("apps/v1", "StatefulSet", "Deployment"),
        }
        return (known | self.objects).get(path.partition("?")[0])


def resources(version: str, *kinds: str) -> Object:
    """An API group with these kinds."""
    known = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": ["get"]} for kind in kinds]
    return {"kind": "APIResourceList", "groupVersion": version, "resources": known}


class Answer(BaseHTTPRequestHandler):
    """HTTP handler of the fake API server."""

    server: Kubernetes

    def do_GET(self) -> None:
        """Responds with the object, or with 404."""
        found = self.server.answer(self.path)
        missing = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
        self.send_response(200 if found else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(found or missing).encode())

    def log_message(self, *_: object) -> None:
        """Suppresses request logging."""


@pytest.fixture(scope="module")
def kubernetes() -> Iterator[Kubernetes]:
    """A local fake API server."""
    with Kubernetes(("127.0.0.1", 0), Answer) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def upgrade(kubernetes: Kubernetes, values: Values) -> dict[str, str]:
    """Renders the chart as `helm upgrade --install` does; returns the text of each template."""
    server = f"http://127.0.0.1:{kubernetes.server_port}"
    with (
        helm_python.Config(kube_apiserver=server, namespace=NAMESPACE) as config,
        helm_python.Chart.load(CHART) as chart,
    ):
        return config.render(chart, values, name=RELEASE, namespace=NAMESPACE, is_upgrade=True)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (None, SINGLE),
        (None, CLUSTER),
        (SINGLE, SINGLE),
        (SINGLE, SECURED),
        (SECURED, GREW),
        (CLUSTER, replicas(5)),
        (replicas(5), replicas(4, decommissioned=[5])),
        (replicas(5), replicas(3, decommissioned=[4, 5])),
        (CLUSTER, NAMED),
        (NAMED, merged(SECOND_SITE, {"site": {"firstNodeId": 1}})),
        (None, SECOND_SITE),
        (merged(SECOND_SITE, {"storage": {"replicas": 1}}), FOUR_IN_SECOND_SITE),
        (FOUR_IN_SECOND_SITE, merged(SECOND_SITE, {"storage": {"decommissioned": [14]}})),
    ],
)
def test_safe_upgrade_is_accepted(kubernetes: Kubernetes, before: Values | None, after: Values) -> None:
    kubernetes.install(before)
    upgrade(kubernetes, after)


@pytest.mark.parametrize(
    ("before", "after", "fix"),
    [
        (SECURED, CLUSTER, "with 1, which cannot be changed: add --set storage.initialNodes=1"),
        (CLUSTER, GREW, "with 3, which cannot be changed: add --set storage.initialNodes=3"),
        (SINGLE, GREW, "upgrade with tls.clusterSecret and storage.replicas=1 first"),
        (SECURED, SINGLE, "tls.clusterSecret: required, because the release is already a cluster"),
        (replicas(5), replicas(4), "node-5 would be stopped while it may hold replicas: run `kubectl exec -n post"),
        (replicas(5), replicas(4), "because the pod never joined, add --set 'storage.decommissioned={5}'"),
        (replicas(5), replicas(3, decommissioned=[5]), "add --set 'storage.decommissioned={5,4}'"),
        (replicas(5), replicas(3, decommissioned=[5]), "facteur node decommission node-4"),
        (replicas(5), replicas(3, decommissioned=[4]), "facteur node decommission node-5"),
        (FOUR_IN_SECOND_SITE, SECOND_SITE, "mail-facteur-storage-11 -- facteur node decommission node-14"),
        (NAMED, CLUSTER, "site.name: required, because the release is already the site lyon"),
        (NAMED, merged(NAMED, {"site": {"name": "lion"}}), "the site lyon, which cannot be renamed"),
        (NAMED, SECOND_SITE, "add --set site.firstNodeId=1"),
        (SECOND_SITE, NAMED, "add --set site.firstNodeId=11"),
        (None, merged(SECOND_SITE, {"site": {"firstNodeId": 18}}), "has no certificate for node-20: run `facteur pki"),
    ],
)
def test_unsafe_upgrade_is_rejected(kubernetes: Kubernetes, before: Values, after: Values, fix: str) -> None:
    kubernetes.install(before)
    with pytest.raises(helm_python.HelmError) as refused:
        upgrade(kubernetes, after)
    assert fix in str(refused.value)


@pytest.mark.parametrize(
    ("ready", "before", "after"),
    [
        pytest.param([1, 2, 3], [], [2], id="one of a healthy cluster"),
        pytest.param([1, 3], [], [2], id="the one that is down"),
        pytest.param([1, 2, 3], [], [1, 2, 3], id="all"),
        pytest.param([], [], [1, 2], id="without a quorum"),
        pytest.param([], [1, 2, 3], [2, 3], id="starting the recovered node"),
        pytest.param([1], [2, 3], [2, 3], id="unchanged"),
        pytest.param([1], [2, 3], [], id="starting the others"),
    ],
)
def test_nodes_can_be_stopped(kubernetes: Kubernetes, ready: list[int], before: list[int], after: list[int]) -> None:
    kubernetes.install(replicas(3, stopped=before))
    kubernetes.run_pods(3, ready)
    upgrade(kubernetes, replicas(3, stopped=after))


@pytest.mark.parametrize(
    ("ready", "before", "after"),
    [
        pytest.param([1, 2, 3], [], [1, 2], id="two at once"),
        pytest.param([2, 3], [], [2], id="another is down"),
        pytest.param([2, 3], [1], [2], id="another has yet to start"),
        pytest.param([1, 2, 3], [1], [2], id="another has yet to stop"),
    ],
)
def test_stop_that_may_cost_a_quorum_is_rejected(
    kubernetes: Kubernetes, ready: list[int], before: list[int], after: list[int]
) -> None:
    kubernetes.install(replicas(3, stopped=before))
    kubernetes.run_pods(3, ready)
    with pytest.raises(helm_python.HelmError, match="stopping node-2 may cost a quorum, because node-1 would be down"):
        upgrade(kubernetes, replicas(3, stopped=after))


def test_missing_secret_error_shows_how_to_create_it(kubernetes: Kubernetes) -> None:
    kubernetes.install(None)
    misspelt = merged(CLUSTER, {"tls": {"clusterSecret": "facteur-tsl"}})
    with pytest.raises(
        helm_python.HelmError, match=r"Secret facteur-tsl not found .* run `facteur pki secret --directory"
    ):
        upgrade(kubernetes, misspelt)


def test_volume_records_initial_node_count(kubernetes: Kubernetes) -> None:
    """Otherwise nodes 2 and 3 would bootstrap a second cluster."""
    kubernetes.install(SINGLE)
    kubernetes.uninstall()
    with pytest.raises(helm_python.HelmError, match="bootstrapped with 1"):
        upgrade(kubernetes, CLUSTER)
    upgrade(kubernetes, GREW)


def test_first_installation_is_corrected_without_its_stateful_set(kubernetes: Kubernetes) -> None:
    """The manual's remedy for pods that have never been ready, which a rolling update does not replace."""
    kubernetes.install(merged(CLUSTER, {"image": {"tag": "typo"}}))
    kubernetes.uninstall()
    corrected = replicas(3, sharedMachines=True)
    made = yaml.safe_load(upgrade(kubernetes, corrected)["facteur/templates/storage.yaml"])
    assert made == render(corrected).one("StatefulSet")


def test_reinstall_requires_all_nodes(kubernetes: Kubernetes) -> None:
    kubernetes.install(CLUSTER)
    kubernetes.uninstall()
    with pytest.raises(helm_python.HelmError, match="kubectl delete pvc -n post data-mail-facteur-storage-2"):
        upgrade(kubernetes, merged(SINGLE, {"storage": {"initialNodes": 3}}))
    upgrade(kubernetes, CLUSTER)


def test_enabling_autoscaler_keeps_proxy_count(kubernetes: Kubernetes) -> None:
    """An omitted replica count resets to 1 until the autoscaler runs, which would end most sessions."""
    kubernetes.install(merged(CLUSTER, {"proxy": {"replicas": 6}}))
    rendered = upgrade(kubernetes, merged(CLUSTER, {"proxy": {"autoscaling": {"enabled": True}}}))
    assert yaml.safe_load(rendered["facteur/templates/proxy.yaml"])["spec"]["replicas"] == 6


@pytest.mark.parametrize(
    ("installed_with_autoscaler", "applied_fields", "replicas_named"),
    [
        pytest.param(True, None, None, id="Helm 3 has never named a count"),
        pytest.param(False, None, 7, id="Helm 3 would reset a count that it removes"),
        pytest.param(True, ["f:strategy"], None, id="Helm 4 has never named a count"),
        pytest.param(False, ["f:strategy", "f:replicas"], 7, id="Helm 4 still owns the count"),
        pytest.param(False, ["f:strategy"], None, id="the autoscaler has taken the count from Helm 4"),
    ],
)
def test_revision_names_no_count_that_the_autoscaler_owns(
    kubernetes: Kubernetes,
    installed_with_autoscaler: bool,
    applied_fields: list[str] | None,
    replicas_named: int | None,
) -> None:
    """A rollback of Helm 4 to a revision with another count conflicts with the autoscaler."""
    autoscaled = merged(CLUSTER, {"proxy": {"autoscaling": {"enabled": True}}})
    kubernetes.install(autoscaled if installed_with_autoscaler else CLUSTER)
    proxies = kubernetes.objects[f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/mail-facteur-proxy"]
    proxies["spec"]["replicas"] = 7
    if applied_fields:
        fields: Object = {"f:spec": {name: {} for name in applied_fields}}
        proxies["metadata"]["managedFields"] = [{"manager": "helm", "operation": "Apply", "fieldsV1": fields}]
    rendered = yaml.safe_load(upgrade(kubernetes, autoscaled)["facteur/templates/proxy.yaml"])
    assert rendered["spec"].get("replicas") == replicas_named


def limited(size: str | int) -> Values:
    """Values for a cluster whose groups split above this size."""
    return merged(CLUSTER, {"settings": {"cluster": {"group_bytes_max": size}}})


def deploy(kubernetes: Kubernetes, values: Values) -> dict[str, str]:
    """Installs or upgrades the StatefulSet; returns the variables of its pods."""
    made = yaml.safe_load(upgrade(kubernetes, values)["facteur/templates/storage.yaml"])
    kubernetes.objects[STATEFUL_SET] = made
    return variables(made["spec"]["template"]["spec"])


def test_new_cluster_balances_and_keeps_splitting(kubernetes: Kubernetes) -> None:
    kubernetes.install(None)
    installed = deploy(kubernetes, CLUSTER)
    assert (installed[LIMIT], installed["FACTEUR_CLUSTER__REBALANCE"]) == ("500GiB", "true")
    assert deploy(kubernetes, replicas(5)) == installed


@pytest.mark.parametrize(
    ("before", "after", "limit"),
    [
        pytest.param(CLUSTER, replicas(5), "0", id="upgraded"),
        pytest.param(SINGLE, SECURED, "0", id="converted"),
        pytest.param(None, SECOND_SITE, "0", id="joins a cluster"),
        pytest.param(CLUSTER, limited("1TiB"), "1TiB", id="asked"),
        pytest.param(None, limited(0), "0", id="declined"),
        pytest.param(limited("1TiB"), limited(0), "0", id="switched off"),
        pytest.param(limited("1TiB"), CLUSTER, "1TiB", id="stays on without its values"),
        pytest.param(limited(0), CLUSTER, "0", id="stays off without its values"),
    ],
)
def test_splits_never_begin_unasked(kubernetes: Kubernetes, before: Values | None, after: Values, limit: str) -> None:
    kubernetes.install(before)
    assert deploy(kubernetes, after)[LIMIT] == limit


def test_reinstalled_cluster_does_not_begin_to_split(kubernetes: Kubernetes) -> None:
    kubernetes.install(CLUSTER)
    kubernetes.uninstall()
    assert deploy(kubernetes, CLUSTER)[LIMIT] == "0"


def test_rendering_alone_enables_no_splits() -> None:
    """Argo CD renders an upgrade exactly like an installation."""
    assert variables(render(CLUSTER).one("StatefulSet")["spec"]["template"]["spec"])[LIMIT] == "0"


@pytest.mark.parametrize("before", [None, CLUSTER], ids=["new", "upgraded"])
def test_volume_expansion_keeps_the_settings(kubernetes: Kubernetes, before: Values | None) -> None:
    kubernetes.install(before)
    installed = deploy(kubernetes, CLUSTER)
    orphan = {"kind": "Pod", "apiVersion": "v1", **kubernetes.objects.pop(STATEFUL_SET)["spec"]["template"]}
    kubernetes.objects[f"/api/v1/namespaces/{NAMESPACE}/pods/mail-facteur-storage-1"] = orphan
    assert deploy(kubernetes, replicas(3, size="1Ti")) == installed


@pytest.mark.parametrize(
    ("count", "tls", "fix"),
    [
        (10, {}, "--renew --storage-nodes 20 .* kubectl apply -n post .* add --set tls.storageNodes=20"),
        (10, {"clusterIssuer": {"name": "ca"}}, "are mounted: add --set tls.storageNodes=20"),
        (120, {"storageNodes": 120}, "no certificate for node-20: run .* --renew --storage-nodes 120 "),
        (300, {}, "--storage-nodes 500 .* kubectl apply --server-side "),
        (501, {}, "storage.replicas: .* only up to node-500"),
    ],
)
def test_scaling_beyond_the_certificates_names_the_command(
    kubernetes: Kubernetes, count: int, tls: Values, fix: str
) -> None:
    kubernetes.install(CLUSTER)
    with pytest.raises(helm_python.HelmError, match=fix):
        upgrade(kubernetes, merged(replicas(count), {"tls": tls}))
