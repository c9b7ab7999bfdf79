"""The unmodified Compose file: a cluster that serves mail through HAProxy and survives a storage node failure."""

import json
import re
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from . import mail
from .images import import_program
from .podman import Podman, eventually

pytestmark = pytest.mark.long

PROCESSES = {"storage-1", "storage-2", "storage-3", "proxy-1", "proxy-2"}

# Equivalent to `podman compose`, which delegates to this module in later versions.
COMPOSE = [sys.executable, "-m", "podman_compose", "--file=deploy/compose/compose.yaml"]


class Cluster:
    """The Compose project."""

    def __init__(self, podman: Podman, repository: Path) -> None:
        self.podman, self.repository = podman, repository

    def compose(self, *arguments: str, text: str = "") -> str:
        """Runs a Compose command."""
        return self.podman.run(*COMPOSE, *arguments, directory=self.repository, text=text).stdout


@pytest.fixture(scope="module")
def cluster(
    podman: Podman, image: str, repository: Path, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """The running cluster, with images tagged under the file's default names."""
    text = (repository / "deploy/compose/compose.yaml").read_text()
    names = dict(re.findall(r"\$\{(\w+)_IMAGE:-(\S+)\}", text))
    podman("tag", image, names["FACTEUR"])
    programs = {"HAPROXY": Path("/usr/sbin/haproxy"), "PROMETHEUS": Path("/usr/bin/prometheus")}
    for variable, program in programs.items():
        import_program(podman, names[variable], program, tmp_path_factory.mktemp("images"))
    cluster = Cluster(podman, repository)
    try:
        cluster.compose("up", "--detach")
        yield cluster
    finally:
        cluster.compose("down", "--volumes", "--timeout=1")


@pytest.fixture(autouse=True)
def logs(podman: Podman, cluster: Cluster) -> Iterator[None]:
    """Prints the process logs, which pytest shows on failure."""
    yield
    for process in sorted(PROCESSES):
        said = podman.run("podman", "logs", "--tail=60", f"facteur_{process}_1", check=False)
        print(f"{process}:", said.stdout, said.stderr, sep="\n")


def test_mail_is_served_after_storage_node_failure(podman: Podman, cluster: Cluster, tmp_path: Path) -> None:
    administer = ["exec", "-T", "storage-1", "facteur", "account", "add", mail.ADDRESS, "--password-stdin"]
    eventually(lambda: cluster.compose(*administer, text=f"{mail.PASSWORD}\n"))
    podman("cp", "facteur_proxy-1_1:/authority/tls/ca.pem", tmp_path)

    def log_in_at_both_proxies() -> None:
        with mail.session(podman, 993), mail.session(podman, 993):
            pass

    # Compose has started the proxies, but does not wait until they reach the storage nodes.
    eventually(log_in_at_both_proxies)
    with mail.session(podman, 993, tmp_path / "ca.pem") as client:
        mail.append(client)
        cluster.compose("kill", "storage-1")
        mail.append(client)
    mail.deliver(podman, 24)
    with mail.session(podman, 993) as client:
        stored = mail.messages(client)
        assert stored[:-1] == [mail.MESSAGE] * 2
        assert stored[-1].endswith(mail.MESSAGE)
    cluster.compose("start", "storage-1")


def test_prometheus_scrapes_every_process(podman: Podman, cluster: Cluster) -> None:
    def ask(what: str) -> dict:
        with podman.inside():
            answer = urllib.request.urlopen(f"http://127.0.0.1:9090/api/v1/{what}", timeout=5)
        return json.load(answer)["data"]

    def all_are_up() -> None:
        targets = ask("targets")["activeTargets"]
        up = {target["labels"]["instance"].split(":")[0] for target in targets if target["health"] == "up"}
        assert up >= PROCESSES, targets

    eventually(all_are_up)
    rules = [rule for group in ask("rules")["groups"] for rule in group["rules"]]
    assert rules, "the alerts of deploy/prometheus are missing"
    assert [rule for rule in rules if rule["health"] == "err"] == []
