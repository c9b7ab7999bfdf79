"""Renders the chart with the Helm engine and looks up objects in the result."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import helm_python
import yaml

Values = dict[str, Any]
Object = dict[str, Any]

CHART = Path(__file__).resolve().parents[3] / "helm/facteur"
RELEASE = "mail"
NAMESPACE = "post"

SINGLE: Values = {}
CLUSTER: Values = {"storage": {"replicas": 3}, "tls": {"clusterSecret": "facteur-tls"}}
SECOND_SITE: Values = CLUSTER | {
    "site": {"name": "lyon", "firstNodeId": 11, "seeds": ["mail-facteur-nodes.paris.svc:7700"]},
    "networkPolicy": {"peers": [{"ipBlock": {"cidr": "10.1.0.0/16"}}]},
}


def merged(*values: Values) -> Values:
    """Merges values as Helm merges several values files."""
    result: Values = {}
    for layer in values:
        for key, value in layer.items():
            old = result.get(key)
            both = isinstance(old, dict) and isinstance(value, dict)
            result[key] = merged(old, value) if both else value
    return result


@dataclass(frozen=True)
class Manifests:
    """The objects of one rendering."""

    objects: list[Object] = field(default_factory=list)
    notes: str = ""

    def of_kind(self, kind: str) -> list[Object]:
        """All objects of a kind."""
        return [found for found in self.objects if found["kind"] == kind]

    def one(self, kind: str, ending: str = "") -> Object:
        """The only object of a kind whose name has this suffix."""
        found = [each for each in self.of_kind(kind) if each["metadata"]["name"].endswith(ending)]
        assert len(found) == 1, f"{kind} {ending}: {[each['metadata']['name'] for each in found]}"
        return found[0]

    def pod_specs(self) -> Iterator[tuple[str, Object]]:
        """The spec of every pod, with the kind of its owner."""
        for each in self.objects:
            if each["kind"] in ("StatefulSet", "Deployment"):
                yield each["kind"], each["spec"]["template"]["spec"]
            elif each["kind"] == "Pod":
                yield each["kind"], each["spec"]


def texts(values: Values | None = None, chart: Path = CHART, **options: Any) -> dict[str, str]:
    """The rendered text of each template."""
    with helm_python.Chart.load(chart) as loaded:
        return loaded.render(values or {}, name=RELEASE, namespace=NAMESPACE, **options)


def render(values: Values | None = None, chart: Path = CHART) -> Manifests:
    """The objects that `helm template` shows, and the notes."""
    objects: list[Object] = []
    notes = ""
    for name, text in texts(values, chart).items():
        if name.endswith("NOTES.txt"):
            notes = text
        else:
            objects.extend(each for each in yaml.load_all(text, yaml.CSafeLoader) if each)
    return Manifests(objects, notes)


def container(spec: Object) -> Object:
    """The only container of a pod."""
    (only,) = spec["containers"]
    return only


def variables(spec: Object) -> dict[str, str]:
    """The container's environment variables that have literal values."""
    return {each["name"]: each["value"] for each in container(spec)["env"] if "value" in each}
