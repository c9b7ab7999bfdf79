"""A monitored cluster in a private network namespace, with fault injection for one storage node."""

import json
import os
import secrets
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from . import dashboards
from .conftest import Watched, free_port, watched_cluster
from .demo import Demo, wait_until
from .faults import Faults, network, run, small_disk
from .load import USER
from .prometheus import hurried
from .test_rules import ALERTS

LOAD_SECONDS = 3600
HURRY_SECONDS = 1
# The build metric of an older version; only one real version is available to the test.
OLDER_VERSION = 'facteur_build_info{version="0.0.1"} 1\n'


@dataclass(frozen=True)
class Trial:
    """The cluster, its fault injector, and the query that identifies unhealthy nodes."""

    watched: Watched
    faults: Faults
    signs: str

    def suspects(self) -> dict[str, set[str]]:
        """Returns the nodes that the dashboard lists, with their symptoms."""
        named: dict[str, set[str]] = {}
        for sample in self.watched.prometheus.query(self.signs):
            named.setdefault(sample["metric"]["who"], set()).add(sample["metric"]["sign"])
        return named

    def says(self, sign: str) -> bool:
        """Returns whether the dashboard shows this symptom for any node."""
        return any(sign in told for signs in self.suspects().values() for told in signs)

    def facteur(self, *arguments: str) -> str:
        """Runs an admin command on the first storage node, and returns its output."""
        demo = self.watched.demo
        command: list[str | Path] = [*demo.command_prefix, demo.program, *arguments]
        variables = os.environ | {"FACTEUR_DATA_DIR": str(demo.directory / "storage-1")}
        done = subprocess.run(command, env=variables, capture_output=True, text=True, check=True)
        return done.stdout

    def led_by(self, node: str) -> list[str]:
        """Returns the groups with accounts that a node leads."""
        groups = json.loads(self.facteur("group", "list", "-o", "json"))
        return [str(group["group"]) for group in groups if group["leader"] == node and group["slots"]]

    def move_account(self, node: str) -> None:
        """Moves the load's account to a group that this node leads, so that all requests go through it."""
        wait_until(lambda: bool(self.led_by(node)), 60, f"{node} leads a group")
        self.facteur("group", "move-slots", self.led_by(node)[0], "--account", USER, "--yes")

    def spoil_a_message(self, name: str) -> None:
        """Stores a message that is large enough to locate on disk, and corrupts one of its bytes."""
        demo = self.watched.demo
        message = demo.directory.with_name("large.eml")
        message.write_text("Subject: large\r\n\r\n" + "\r\n".join(secrets.token_hex(36) for _ in range(8000)))
        [segment] = (demo.directory / name / "blobs").glob("*.blobs")
        before = segment.stat().st_size
        place = f"imaps://{demo.listener('proxy-1', 'imaps')}/INBOX"
        run(
            *demo.command_prefix,
            "curl",
            "--silent",
            "--show-error",
            "--cacert",
            demo.trusted,
            "--user",
            f"{USER}:{demo.password}",
            "--upload-file",
            message,
            place,
        )
        wait_until(lambda: segment.stat().st_size > before + (100 << 10), 30, f"{name} has the message on its disk")
        with segment.open("r+b") as file:
            file.seek((before + segment.stat().st_size) // 2)
            [byte] = file.read(1)
            file.seek(-1, os.SEEK_CUR)
            file.write(bytes([byte ^ 1]))


@contextmanager
def trial(repository: Path, facteur: Path, place: Path) -> Iterator[Trial]:
    """Starts the cluster. All alerts fire after one second, and the client-facing certificate expires soon."""
    rules = (repository / "deploy/prometheus/facteur.rules.yaml").read_text()
    [signs] = [query for query in dashboards.queries(repository) if query.panel == "Unhealthy nodes"]
    with network() as inside, stand_in(place / "older", inside) as older:
        # Longer than the delay after a failed login.
        settings = ("cluster.leaderless_timeout=4s",)
        demo = Demo(facteur, place / "cluster", inside, settings, certificate_for_days(place / "mail.pem", 5))
        with (
            small_disk(demo),
            watched_cluster(demo, hurried(rules, frozenset(ALERTS), HURRY_SECONDS), LOAD_SECONDS, older) as watched,
        ):
            yield Trial(watched, Faults(demo), signs.expression)


@contextmanager
def stand_in(place: Path, inside: tuple[str, ...]) -> Iterator[str]:
    """Serves a fake version metric, and returns its address."""
    place.mkdir()
    (place / "metrics").write_text(OLDER_VERSION)
    port = free_port()
    command: list[str | Path] = [
        *inside,
        sys.executable,
        "-m",
        "http.server",
        str(port),
        "--bind",
        "127.0.0.1",
        "--directory",
        place,
    ]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield f"127.0.0.1:{port}"
    finally:
        process.kill()
        process.wait()


def certificate_for_days(certificate: Path, days: int) -> Path:
    """Creates a certificate for the demo's proxies that has these days left of 90."""
    names = "subjectAltName=IP:127.0.0.21,IP:127.0.0.22"
    key = certificate.with_suffix(".key")
    kind = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
    subject = ("-subj", "/CN=mail", "-addext", names)
    request, index, settings = (certificate.with_suffix(suffix) for suffix in (".csr", ".index", ".cnf"))
    run("openssl", "req", "-new", *kind, *subject, "-keyout", key, "-out", request)
    # Before OpenSSL 3.4, only `ca` can backdate a certificate.
    index.touch()
    settings.write_text(
        f"[ca]\ndefault_ca=own\n[own]\ndatabase={index}\nnew_certs_dir={certificate.parent}\nrand_serial=yes\n"
        "default_md=sha256\ncopy_extensions=copy\npolicy=names\n[names]\ncommonName=supplied\n"
    )
    start = f"{datetime.now(UTC) - timedelta(days=90 - days):%y%m%d%H%M%SZ}"
    signing = ("-batch", "-notext", "-selfsign", "-startdate", start, "-days", str(days))
    run("openssl", "ca", *signing, "-config", settings, "-keyfile", key, "-in", request, "-out", certificate)
    return certificate
