"""Pods that keep their volume but run no server, for `facteur recover`, `repair` and `salvage`."""

from __future__ import annotations

from pathlib import PurePosixPath

import pytest

from .rendering import CLUSTER, SINGLE, Object, Values, container, merged, render, variables


def stateful_set(base: Values = CLUSTER, **storage: object) -> Object:
    """The spec of the StatefulSet with these storage values."""
    spec: Object = render(merged(base, {"storage": storage})).one("StatefulSet")["spec"]
    return spec


@pytest.mark.parametrize(
    ("base", "stopped", "text"), [(SINGLE, [], ""), (SINGLE, [1], "1"), (CLUSTER, [1.0, 3.0], "1,3")], ids=str
)
def test_server_finds_the_list(base: Values, stopped: list[float], text: str) -> None:
    made = render(merged(base, {"storage": {"stopped": stopped}}))
    spec = made.one("StatefulSet")["spec"]["template"]["spec"]
    file = PurePosixPath(variables(spec)["FACTEUR_STOPPED_NODES_FILE"])
    (mount,) = [each for each in container(spec)["volumeMounts"] if each["mountPath"] == str(file.parent)]
    (volume,) = [each for each in spec["volumes"] if each["name"] == mount["name"]]
    assert made.one("ConfigMap", volume["configMap"]["name"])["data"] == {file.name: text}


def test_stopping_replaces_no_pod() -> None:
    plain, stopped = render(CLUSTER), render(merged(CLUSTER, {"storage": {"stopped": [2]}}))
    for kind in ("StatefulSet", "Deployment"):
        assert stopped.one(kind)["spec"]["template"] == plain.one(kind)["spec"]["template"]


def test_rolling_updates_pause_while_a_node_is_stopped() -> None:
    """Kubernetes would delete pod 3 although pod 1 is not ready."""
    assert stateful_set(stopped=[1])["updateStrategy"] == {"type": "OnDelete"}
    assert stateful_set(stopped=[])["updateStrategy"]["type"] == "RollingUpdate"


def test_salvage_claim_reaches_only_deleted_pods() -> None:
    made = stateful_set(salvageClaim="rescue")
    spec = made["template"]["spec"]
    assert made["updateStrategy"] == {"type": "OnDelete"}
    assert {"name": "salvage", "persistentVolumeClaim": {"claimName": "rescue"}} in spec["volumes"]
    assert {"name": "salvage", "mountPath": "/salvage"} in container(spec)["volumeMounts"]


def test_notes_name_the_stopped_nodes() -> None:
    assert "node-1 and node-3" in render(merged(CLUSTER, {"storage": {"stopped": [1, 3]}})).notes
    assert "storage.stopped" not in render(CLUSTER).notes


@pytest.mark.parametrize("values", [SINGLE, CLUSTER], ids=["single", "cluster"])
def test_every_server_knows_its_namespace(values: Values) -> None:
    """The doctor prints it in `kubectl` commands."""
    namespace = {
        "name": "POD_NAMESPACE",
        "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}},
    }
    assert all(namespace in container(spec)["env"] for kind, spec in render(values).pod_specs() if kind != "Pod")
