"""A minimal Kubernetes emulation: pods as containers, DNS, and Services that route to ready pods.

It covers what matters when a server is restarted, killed or rescheduled. It has no scheduler and enforces no
policies.
"""

from __future__ import annotations

import random
import re
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from . import volumes
from .containers import Network, Podman
from .rendering import NAMESPACE, Manifests, Object, container
from .services import Backend, Balancer

PROBE_INTERVAL = 0.2
# Ignore any HTTP proxy configured on the host.
DIRECTLY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_until(holds: Callable[[], object], what: str, seconds: float = 180) -> None:
    """Waits for a condition, and names it on timeout."""
    end = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > end:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.05)


def names_of(workload: Object) -> list[str]:
    """The desired pod names of a StatefulSet or Deployment."""
    spec, name = workload["spec"], workload["metadata"]["name"]
    first = spec.get("ordinals", {}).get("start", 0)
    return [f"{name}-{index}" for index in range(first, first + spec["replicas"])]


@dataclass
class Pod:
    """A pod, which keeps its address until it is deleted."""

    name: str
    template: Object
    address: str
    labels: dict[str, str]
    box: str
    ready: bool = False

    @property
    def spec(self) -> Object:
        """The pod's container spec."""
        return self.template["spec"]

    def port(self, named: str | int) -> int:
        """Resolves a container port to its number."""
        ports = container(self.spec)["ports"]
        return next(each["containerPort"] for each in ports if named in (each["name"], each["containerPort"]))

    def answers(self, probe: str) -> bool:
        """Runs one of the pod's probes."""
        return self.probe_failure(probe) is None

    def probe_failure(self, probe: str) -> str | None:
        """Runs one of the pod's probes, and returns why it failed."""
        asked = container(self.spec)[probe]["httpGet"]
        url = f"http://{self.address}:{self.port(asked['port'])}{asked['path']}"
        try:
            DIRECTLY.open(url, timeout=1).close()
        except urllib.error.HTTPError as error:
            with suppress(OSError):
                return f"{error}: {error.read().decode()}"
            return str(error)
        except OSError as error:
            return str(error)
        return None

    def field(self, path: str) -> str:
        """Resolves a downward API field reference."""
        label = re.fullmatch(r"metadata\.labels\['(.+)'\]", path)
        fields = {
            "metadata.name": self.name,
            "metadata.uid": self.box,
            "metadata.namespace": NAMESPACE,
            "spec.nodeName": "worker",
        }
        return self.labels.get(label[1], "") if label else fields[path]

    def environment(self) -> dict[str, str]:
        """The container's environment; later variables may reference earlier ones."""
        told: dict[str, str] = {}
        for each in container(self.spec).get("env", []):
            value = self.field(each["valueFrom"]["fieldRef"]["fieldPath"]) if "valueFrom" in each else each["value"]
            told[each["name"]] = re.sub(r"\$\((\w+)\)", lambda name: told.get(name[1], name[0]), value)
        return told


@dataclass
class Cluster:
    """The running objects of one release."""

    podman: Podman
    network: Network
    folder: Path
    secrets: volumes.Secrets = field(default_factory=volumes.Secrets)
    manifests: Manifests = field(default_factory=Manifests)
    pods: dict[str, Pod] = field(default_factory=dict)
    stopped: threading.Event = field(default_factory=threading.Event)
    made: int = 0

    def __post_init__(self) -> None:
        """Name resolution files for the containers."""
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "hosts").write_text("")
        (self.folder / "nsswitch.conf").write_text("hosts: files\n")
        (self.folder / "host.conf").write_text("multi on\n")

    # ---- controllers

    def apply(self, manifests: Manifests) -> None:
        """Reconciles the pods with the manifests: missing pods start concurrently, changed ones are replaced in
        turn.
        """
        self.manifests = manifests
        sets, deployments = manifests.of_kind("StatefulSet"), manifests.of_kind("Deployment")
        for each in sets + deployments:
            for name in names_of(each):
                if name not in self.pods:
                    self.start(name, each["spec"]["template"])
        for each in sets:
            self.update_set(each)
        for each in deployments:
            self.update_deployment(each)
        wanted = {name for each in sets + deployments for name in names_of(each)}
        for name in self.pods.keys() - wanted:
            self.delete(name)
        self.wait_ready()

    def update_set(self, stateful_set: Object) -> None:
        """Replaces pods in descending order, each only when all others in the set are ready."""
        template, names = stateful_set["spec"]["template"], names_of(stateful_set)
        for name in reversed(names):
            if self.pods[name].template != template:
                self.wait_ready(names)
                self.delete(name)
                self.start(name, template)
        self.wait_ready(names)

    def update_deployment(self, deployment: Object) -> None:
        """Replaces each pod by surge: the new pod is ready before the old one stops."""
        template = deployment["spec"]["template"]
        for name in names_of(deployment):
            old = self.pods[name]
            if old.template != template:
                self.pods[f"{name}-old"] = self.pods.pop(name)
                self.start(name, template)
                self.wait_ready([name])
                self.delete(f"{name}-old")

    def kill(self, name: str) -> None:
        """Kills a pod. Its replacement gets a new address."""
        pod = self.pods[name]
        self.podman.run("kill", pod.box)
        self.delete(name)
        self.start(name, pod.template)

    # ---- kubelet

    def start(self, name: str, template: Object) -> None:
        """Starts a pod without waiting for readiness."""
        self.made += 1
        labels = {**template["metadata"]["labels"], "apps.kubernetes.io/pod-index": name.rpartition("-")[2]}
        box = f"{self.podman.owner}-{name}-{self.made}"
        pod = Pod(name, template, self.network.next_address(), labels, box)
        self.podman.run("run", "--detach", *self.options(pod), *self.command(pod))
        self.pods[name] = pod
        self.tell_names()

    def finish(self, manifest: Object) -> str:
        """Runs a pod to completion and returns its output; fails if the pod does."""
        pod = Pod(manifest["metadata"]["name"], manifest, self.network.next_address(), {}, f"{self.podman.owner}-once")
        done = self.podman.run("run", "--rm", *self.options(pod), *self.command(pod))
        return done.stdout + done.stderr

    def delete(self, name: str) -> None:
        """Stops a pod gracefully and releases its address."""
        pod = self.pods.pop(name)
        self.podman.run("stop", "--time", pod.spec["terminationGracePeriodSeconds"], pod.box)
        self.tell_names()

    def options(self, pod: Pod) -> Iterator[object]:
        """Translates the pod spec into container options."""
        only, own = container(pod.spec), container(pod.spec)["securityContext"]
        shared = pod.spec["securityContext"]
        yield from ("--name", pod.box, "--label", f"owner={self.podman.owner}", "--pull", "never")
        yield from ("--network", self.network.name, "--ip", pod.address, "--hostname", pod.name, "--no-hosts")
        yield from ("--user", f"{shared['runAsUser']}:{shared['runAsGroup']}", "--group-add", shared["fsGroup"])
        yield from ("--cap-drop", ",".join(own["capabilities"]["drop"]))
        yield from ("--security-opt", "no-new-privileges") if not own["allowPrivilegeEscalation"] else ()
        yield from ("--read-only", "--read-only-tmpfs=false") if own["readOnlyRootFilesystem"] else ()
        yield from ("--memory", only["resources"]["limits"]["memory"].removesuffix("i").lower())
        for name, value in pod.environment().items():
            yield from ("--env", f"{name}={value}")
        for name in ("hosts", "nsswitch.conf", "host.conf"):
            yield from ("--volume", f"{self.folder / name}:/etc/{name}:ro")
        places = {volume["name"]: self.mounted(pod, volume) for volume in self.volumes(pod)}
        for mount in only.get("volumeMounts", []):
            suffix = ":ro" if mount.get("readOnly") else ""
            yield from ("--volume", f"{places[mount['name']]}:{mount['mountPath']}{suffix}")

    def command(self, pod: Pod) -> Iterator[str]:
        """Image, command and arguments."""
        only = container(pod.spec)
        yield from ("--entrypoint", only["command"][0]) if "command" in only else ()
        yield only["image"]
        yield from only.get("args", [])

    def volumes(self, pod: Pod) -> list[Object]:
        """Volume mounts, including those of claims."""
        claims = [
            {"name": claim["metadata"]["name"], "claim": True}
            for each in self.manifests.of_kind("StatefulSet")
            for claim in each["spec"]["volumeClaimTemplates"]
            if pod.name.startswith(each["metadata"]["name"])
        ]
        return claims + pod.spec.get("volumes", [])

    def mounted(self, pod: Pod, volume: Object) -> Path:
        """Creates and populates a volume's directory. A claim's directory outlives the pod."""
        group = pod.spec["securityContext"]["fsGroup"]
        if "claim" in volume or "emptyDir" in volume:
            folder = self.folder / (pod.name if "claim" in volume else pod.box) / volume["name"]
            volumes.writable(folder, group)
        else:
            folder = self.folder / pod.box / volume["name"]
            volumes.show(folder, self.files_of(volume), group)
        return folder

    def files_of(self, volume: Object) -> volumes.Files:
        """The files that a volume takes from a ConfigMap or from Secrets."""
        if "configMap" not in volume:
            return volumes.files_of(volume, self.secrets)
        data = self.manifests.one("ConfigMap", volume["configMap"]["name"])["data"]
        return {key: text.encode() for key, text in data.items()}

    def change_secret(self, manifest: Object) -> None:
        """Updates a Secret, including its mounts in running pods."""
        self.secrets.apply(manifest)
        self.update_mounts()

    def update_mounts(self) -> None:
        """Shows the current Secrets and ConfigMaps to the running pods."""
        for pod in self.pods.values():
            for volume in pod.spec.get("volumes", []):
                if "emptyDir" not in volume:
                    self.mounted(pod, volume)

    # ---- DNS, endpoints and load balancers

    def tell_names(self) -> None:
        """Updates the hosts file in place, because a bind mount must keep its inode."""
        lines = ["127.0.0.1 localhost"]
        for service in self.manifests.of_kind("Service"):
            name, spec = service["metadata"]["name"], service["spec"]
            if spec.get("clusterIP") != "None":
                lines.append(f"{self.network.gateway} {name}")
                continue
            for pod in self.chosen(spec["selector"]):
                if pod.ready or spec.get("publishNotReadyAddresses"):
                    lines.append(f"{pod.address} {name} {pod.name}.{name}")
        (self.folder / "hosts").write_text("\n".join(lines) + "\n")

    def chosen(self, selector: dict[str, str]) -> list[Pod]:
        """The pods with these labels."""
        return [pod for pod in list(self.pods.values()) if selector.items() <= pod.labels.items()]

    def backend(self, port: int) -> Backend | None:
        """A ready pod behind this port of a Service with a cluster IP."""
        for service in self.manifests.of_kind("Service"):
            spec = service["spec"]
            targets = [each.get("targetPort", port) for each in spec["ports"] if each["port"] == port]
            ready = [pod for pod in self.chosen(spec["selector"]) if pod.ready]
            if spec.get("clusterIP") != "None" and targets and ready:
                pod = random.choice(ready)
                return pod.address, pod.port(targets[0])
        return None

    def watch(self) -> None:
        """Polls the readiness of every pod."""
        while not self.stopped.wait(PROBE_INTERVAL):
            for pod in list(self.pods.values()):
                pod.ready = pod.answers("readinessProbe")

    def wait_ready(self, names: Iterable[str] | None = None) -> None:
        """Waits until the given pods, or all, pass a fresh readiness probe."""
        waited = [self.pods[name] for name in (self.pods if names is None else names)]
        for pod in waited:
            pod.ready = False
        try:
            wait_until(lambda: all(pod.ready for pod in waited), "pods are ready")
        except TimeoutError as error:
            raise TimeoutError(f"{error}\n{self.logs()}") from None

    def logs(self) -> str:
        """The readiness and the latest logs of the pods that are not ready."""
        waiting = [pod for pod in self.pods.values() if not pod.ready]
        said = [(pod, self.podman.run("logs", "--tail", 15, pod.box, check=False)) for pod in waiting]
        return "\n".join(
            f"{pod.name}: {pod.probe_failure('readinessProbe')}\n{done.stdout}{done.stderr}" for pod, done in said
        )

    def execute(self, pod: str, *command: str, stdin: str | None = None) -> str:
        """Runs a command in a pod, as `kubectl exec` does."""
        return self.podman.run("exec", "--interactive", self.pods[pod].box, *command, stdin=stdin).stdout


@contextmanager
def running(podman: Podman, network: Network, folder: Path) -> Iterator[Cluster]:
    """An empty cluster, whose pods are removed with the network."""
    cluster = Cluster(podman, network, folder)
    threading.Thread(target=cluster.watch, daemon=True).start()
    try:
        with Balancer(network.gateway, [24, 143, 993], cluster.backend):
            yield cluster
    finally:
        cluster.stopped.set()
