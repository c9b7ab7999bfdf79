"""Runs the chart's pods: they serve mail, and lose none when they are replaced or killed."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from smtplib import LMTP

import pytest
import yaml

from .containers import Network, Podman, isolated, network
from .mail import ADDRESS, PASSWORD, Server, Writer, message
from .pods import Cluster, running, wait_until
from .rendering import CLUSTER, Values, merged, render

# Delays meant for operators and load balancers are shortened. Election timeouts are raised, because all pods share this
# machine with other work.
BRISK: Values = {
    "storage": {"shutdownTimeout": 5},
    "proxy": {"shutdownDelay": 1, "shutdownTimeout": 5},
    "settings": {
        "cluster": {"heartbeat_interval": "500ms", "election_timeout_min": "3s", "election_timeout_max": "4s"},
        "tls": {"reload_interval": "1s"},
        "storage": {"groups": 4, "reserve_bytes": 0, "reserve_percent": 0},
    },
}
AUTHORITY = "facteur-tls"


@pytest.fixture(scope="module")
def podman(tmp_path_factory: pytest.TempPathFactory) -> Podman:
    """A private Podman for this run."""
    return Podman.configured(tmp_path_factory.mktemp("podman"), f"facteur-{os.getpid()}")


@pytest.fixture(scope="module")
def bridge(podman: Podman) -> Iterator[Network]:
    """A private network for this run."""
    with isolated(), network(podman) as made:
        yield made


@pytest.fixture
def cluster(podman: Podman, bridge: Network, tmp_path: Path) -> Iterator[Cluster]:
    """An empty cluster."""
    with running(podman, bridge, tmp_path) as made:
        yield made
        podman.remove_all()


@pytest.fixture(scope="module")
def chosen_image(image: str, curl_image: str) -> Values:
    """Values that select the test images."""
    repository, _, tag = image.rpartition(":")
    return merged(BRISK, {"image": {"repository": repository, "tag": tag}, "tests": {"image": curl_image}})


def make_secret(podman: Podman, image: Values, directory: Path, *hosts: str) -> dict[str, object]:
    """The output of `facteur pki secret`, run from the image."""
    directory.mkdir(exist_ok=True)
    named = f"{image['image']['repository']}:{image['image']['tag']}"
    own = ("--label", f"owner={podman.owner}", "--volume", f"{directory}:/pki")
    names = [word for host in hosts for word in ("--host-name", host)]
    words = ("pki", "secret", "--name", AUTHORITY, *names, "--directory", "/pki")
    return yaml.safe_load(podman.run("run", "--rm", "--network=none", "--user=0:0", *own, named, *words).stdout)


def add_account(cluster: Cluster) -> None:
    """Runs the first command in the NOTES."""
    command = ("facteur", "account", "add", ADDRESS, "--password-stdin")
    cluster.execute("mail-facteur-storage-1", *command, stdin=f"{PASSWORD}\n")


@pytest.mark.long
def test_cluster_loses_no_mail_when_pods_are_replaced(
    cluster: Cluster, podman: Podman, chosen_image: Values, tmp_path: Path
) -> None:
    secret = make_secret(podman, chosen_image, tmp_path / "pki", cluster.network.gateway)
    cluster.secrets.apply(secret)
    values = merged(CLUSTER, chosen_image)
    cluster.apply(render(values))
    add_account(cluster)
    assert "* OK " in cluster.finish(cluster.manifests.one("Pod"))
    server = Server(cluster.network.gateway, (tmp_path / "pki/ca.pem").read_text())
    with LMTP(server.host, 24) as transfer_agent:
        transfer_agent.sendmail("other@example.org", ADDRESS, message(0))
    with Writer(server) as writer:
        wait_until(lambda: writer.stored, "the first message is stored")
        cluster.apply(render(merged(values, {"settings": {"log": {"level": "warn"}}})))
        for name in sorted(name for name in cluster.pods if "storage" in name):
            cluster.kill(name)
            cluster.wait_ready()
            before = len(writer.stored)
            wait_until(lambda before=before: len(writer.stored) > before, f"mail is stored after {name} was killed")
        renewed = make_secret(podman, chosen_image, tmp_path / "pki", server.host, "mail.example.org")
        before = server.certificate()
        cluster.change_secret(renewed)
        wait_until(lambda: server.certificate() != before, "the new certificate is shown without a restart")
    found = server.numbers()
    assert len(found) == len(set(found)), "a message is duplicated"
    assert {0, *writer.stored} <= set(found), "a message is lost"


def secret_of(name, files):
    return {"metadata": {"name": name}, "stringData": files}


def issued(directory):
    """The Secrets that cert-manager writes with this CA."""
    stems = {"proxy": "proxy-proxy", "lmtp": "lmtp-proxy", "mail": "server"}
    for name, stem in (stems | {f"node-{number}": f"storage-node-{number}" for number in (1, 2, 3)}).items():
        files = {"ca.crt": "ca.pem", "tls.crt": f"{stem}.pem", "tls.key": f"{stem}.key"}
        yield secret_of(
            f"mail-facteur-{name}-tls", {key: (directory / file).read_text() for key, file in files.items()}
        )


@pytest.mark.long
def test_authority_changes_its_key_behind_a_trust_bundle(cluster, podman, chosen_image, tmp_path):
    """Case 263."""
    old, new = tmp_path / "old", tmp_path / "new"
    for directory in (old, new):
        cluster.secrets.apply(make_secret(podman, chosen_image, directory, cluster.network.gateway))
    authorities = [(directory / "ca.pem").read_text() for directory in (old, new)]
    for secret in (*issued(old), secret_of("trust", {"ca.crt": authorities[0]})):
        cluster.secrets.apply(secret)
    tls = {"clusterIssuer": {"name": "ca"}, "trustBundle": {"configMap": "trust"}}
    cluster.apply(render(merged(CLUSTER, chosen_image, {"tls": tls})))
    add_account(cluster)
    server = Server(cluster.network.gateway, "".join(authorities))
    renewed = list(issued(new))
    both, only_new = (secret_of("trust", {"ca.crt": "".join(kept)}) for kept in (authorities, authorities[1:]))
    for number, step in enumerate(([both, *renewed[:4]], renewed[4:], [only_new])):
        for secret in step:
            cluster.change_secret(secret)
        for name in [name for name in cluster.pods if "proxy" in name or name.endswith(f"storage-{number + 1}")]:
            cluster.kill(name)
        cluster.wait_ready()
        with LMTP(server.host, 24) as transfer_agent:
            transfer_agent.sendmail("other@example.org", ADDRESS, message(number))
    assert sorted(server.numbers()) == [0, 1, 2]


def test_standalone_server_grows_into_cluster(
    cluster: Cluster, podman: Podman, chosen_image: Values, tmp_path: Path
) -> None:
    """It keeps its mail, and the two new nodes do not bootstrap a cluster of their own."""
    host = cluster.network.gateway
    # As OpenShift assigns them.
    ids = {"runAsUser": 1000680000, "runAsGroup": 0, "fsGroup": 1000680000}
    alone = merged(chosen_image, {"hostName": host, "podSecurity": ids})
    cluster.apply(render(alone))
    add_account(cluster)
    own = cluster.folder / "mail-facteur-storage-1/data/facteur/tls/ca.pem"
    with Writer(Server(host, own.read_text())) as writer:
        wait_until(lambda: len(writer.stored) > 10, "messages are stored")
    cluster.secrets.apply(make_secret(podman, chosen_image, tmp_path / "pki", host))
    secured = merged(alone, {"tls": {"clusterSecret": AUTHORITY}})
    cluster.apply(render(secured))
    cluster.apply(render(merged(secured, {"storage": {"replicas": 3, "initialNodes": 1}})))
    server = Server(host, (tmp_path / "pki/ca.pem").read_text())
    assert set(writer.stored) <= set(server.numbers())


def test_stopped_pod_stays_live_and_frees_its_volume(cluster: Cluster, chosen_image: Values) -> None:
    name = "mail-facteur-storage-1"
    cluster.apply(render(chosen_image))
    add_account(cluster)
    cluster.manifests = render(merged(chosen_image, {"storage": {"stopped": [1]}}))
    template = cluster.pods[name].template
    cluster.delete(name)
    cluster.start(name, template)
    pod = cluster.pods[name]
    wait_until(lambda: "stopped" in (pod.probe_failure("readinessProbe") or ""), "the pod reports its state", 30)
    assert pod.answers("livenessProbe")
    assert ADDRESS in cluster.execute(name, "facteur", "salvage", "--to", "/data/salvaged")
    cluster.manifests = render(chosen_image)
    cluster.update_mounts()
    cluster.wait_ready()
