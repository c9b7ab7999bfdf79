"""The starts of a cluster whose feature level is below the floor: three nodes of version 0.5.0, which were killed.

`cargo xtask campaign upgrade` runs the tests marked `old_programs`, with the binaries of 0.5.0 and 0.6.0.
"""

import imaplib
import json
import os
import shutil
import smtplib
from pathlib import Path
from typing import Any

import pytest
from released_cluster import NODES, Cluster, until
from test_released import ANNA, FLOOR, PASSWORDS, check_mail, extract, login

LEVEL = 15


@pytest.fixture
def root(tmp_path: Path) -> Path:
    extract("ddd9cac0-cluster", tmp_path)
    return tmp_path / "cluster"


@pytest.fixture
def expected(root: Path) -> dict[str, Any]:
    return json.loads((root / "expected.json").read_text())


def await_hold(cluster: Cluster, node: int, holders: str) -> None:
    """Waits until a node is unready because of exactly these nodes."""

    def is_held() -> bool:
        status, text = cluster.readiness(node)
        return status == 503 and text.strip().endswith(f"at level {LEVEL}, held back by {holders}")

    until(f"node-{node} to name {holders}", is_held)


def check_delivery(cluster: Cluster, node: int, subject: str) -> None:
    cluster.deliver(node, ANNA, f"Subject: {subject}\r\n\r\nText\r\n")
    with login(cluster.ports[node]["imaps"], ANNA) as client:
        client.select("INBOX", readonly=True)
        assert len(client.search(None, "SUBJECT", subject)[1][0].split()) == 1


@pytest.mark.parametrize("has_tables", [True, False])
def test_stopped_cluster_serves_once_its_last_node_is_back(
    facteur: Path, root: Path, expected: dict[str, Any], has_tables: bool
) -> None:
    for node in NODES:
        assert list(root.glob(f"node-{node}/snapshots/**/manifest"))
        if not has_tables:
            shutil.rmtree(root / f"node-{node}/tables")
    with Cluster(facteur, root).running(1, 2) as cluster:
        await_hold(cluster, 1, "node-3")
        cluster.start(3)
        cluster.await_readiness(*NODES)
        assert cluster.level(1) == FLOOR
        # The node that was killed first has caught up, and takes the place of another.
        cluster.stop(1)
        check_mail(cluster.ports[3]["imaps"], expected)
        check_delivery(cluster, 3, "afterwards")


@pytest.mark.long
def test_dead_node_holds_the_level_back_until_it_is_declared_lost(
    facteur: Path, root: Path, expected: dict[str, Any]
) -> None:
    cluster = Cluster(facteur, root)
    cluster.settings["cluster.leaderless_timeout"] = "5s"
    with cluster.running(1, 2):
        for node in [1, 2]:
            await_hold(cluster, node, "node-3")
        assert "held back by node-3" in cluster.run(1, "cluster", "status")
        assert "node-3" in cluster.run(1, "cluster", "members")
        doctor = cluster.attempt(1, "doctor")
        assert doctor.returncode == 75 and "held back by node-3" in doctor.stdout, doctor
        with pytest.raises(imaplib.IMAP4.error, match="UNAVAILABLE"):
            login(cluster.ports[1]["imaps"], ANNA)
        with pytest.raises(smtplib.SMTPRecipientsRefused) as refusal:
            cluster.deliver(1, ANNA, "Subject: early\r\n\r\nText\r\n")
        assert refusal.value.recipients[ANNA][0] == 451
        until("the replacement", lambda: cluster.attempt(1, "node", "replace", "node-3", "--yes").returncode == 0)
        until("the raise", lambda: cluster.level(1) == FLOOR)
        check_mail(cluster.ports[2]["imaps"], expected)
        check_delivery(cluster, 1, "afterwards")


def test_last_node_is_salvaged_and_recovered_below_the_floor(
    facteur: Path, root: Path, expected: dict[str, Any]
) -> None:
    stored = sum(len(box["messages"]) for user in expected["accounts"] for box in expected[user]["mailboxes"].values())
    cluster = Cluster(facteur, root)
    cluster.run(1, "salvage", "--to", str(root / "salvaged"))
    assert len([*root.glob("salvaged/**/cur/*"), *root.glob("salvaged/**/new/*")]) == stored
    cluster.run(1, "recover", "--yes")
    with cluster.running(1):
        cluster.await_readiness(1)
        assert cluster.level(1) == FLOOR
        with login(cluster.ports[1]["imaps"], ANNA) as client:
            for name, mailbox in expected[ANNA]["mailboxes"].items():
                assert client.select(name, readonly=True)[1] == [str(len(mailbox["messages"])).encode()]
        check_delivery(cluster, 1, "afterwards")


@pytest.mark.old_programs
def test_rolling_upgrade_from_the_unfinalized_last_release(facteur: Path, root: Path, expected: dict[str, Any]) -> None:
    last = Path(os.environ["FACTEUR_LAST_BINARY"])
    with Cluster(last, root).running(*NODES) as cluster:
        cluster.await_readiness(*NODES)
        assert cluster.level(1) == LEVEL
        for program in [facteur, last]:
            for node in NODES:
                cluster.stop(node)
                cluster.start(node, program=program)
                cluster.await_readiness(node)
                assert cluster.level(node) == FLOOR
                check_mail(cluster.ports[node]["imaps"], expected)
        check_delivery(cluster, 1, "afterwards")


@pytest.mark.old_programs
def test_first_new_node_among_older_ones_follows_and_can_be_rolled_back(facteur: Path, root: Path) -> None:
    older = Path(os.environ["FACTEUR_BEFORE_LAST_BINARY"])
    with Cluster(older, root).running(*NODES) as cluster:
        cluster.await_readiness(*NODES)
        cluster.stop(1)
        cluster.start(1, program=facteur)
        await_hold(cluster, 1, "node-2, node-3")
        check_delivery(cluster, 2, "beside")
        (first, *_) = json.loads(cluster.run(1, "cluster", "members", "-o", "json"))
        assert (first["node"], first["leads"], cluster.level(1)) == ("node-1", 0, LEVEL)
        cluster.stop(1)
        cluster.start(1, program=older)
        cluster.await_readiness(*NODES)
        cluster.stop(2)
        check_delivery(cluster, 1, "afterwards")


@pytest.mark.old_programs
def test_second_site_takes_over_below_the_floor(facteur: Path, tmp_path: Path) -> None:
    cluster = Cluster(Path(os.environ["FACTEUR_BEFORE_LAST_BINARY"]), tmp_path)
    first = f"127.0.0.1:{cluster.ports[1]['rpc']}"
    cluster.node_settings[1] = {"cluster.site": "north", "cluster.nodes": f"1={first}"}
    cluster.node_settings[2] = {"cluster.site": "south", "cluster.nodes": "", "cluster.seeds": first}
    with cluster.running(1):
        cluster.await_readiness(1)
        cluster.run(1, "account", "add", ANNA, "--hash", "{PLAIN}" + PASSWORDS[ANNA])
        check_delivery(cluster, 1, "before")
        cluster.start(2)
        cluster.await_readiness(2)
        # The first node names its site after it is ready, and is rejected if there is a second site by then.
        until("the name of the first site", lambda: "north" in cluster.attempt(1, "site", "status").stdout)
        cluster.run(1, "site", "add", "south")
        cluster.stop(1)
        cluster.stop(2)
        cluster.start(2, program=facteur)
        until("the takeover", lambda: cluster.attempt(2, "site", "takeover", "south", "--yes").returncode == 0)
        cluster.await_readiness(2)
        assert cluster.level(2) == FLOOR
        check_delivery(cluster, 2, "afterwards")
        with login(cluster.ports[2]["imaps"], ANNA) as client:
            assert client.select("INBOX", readonly=True)[1] == [b"2"]
