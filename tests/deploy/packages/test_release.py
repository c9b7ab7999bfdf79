"""The files of `cargo xtask release`, used outside the work tree."""

import json
import subprocess
from pathlib import Path

import helm_python
import pytest

from . import debian, mail
from .podman import Podman, eventually

pytestmark = pytest.mark.long


def make_release(podman, repository, program, out, check=True):
    command = ["cargo", "xtask", "release", "--allow-dirty", "--binary", program, "--out", out]
    return podman.run(*command, directory=repository, variables=debian.QUICKLY, check=check)


@pytest.fixture(scope="module")
def release(podman, repository, program, version, tmp_path_factory):
    out = tmp_path_factory.mktemp("release")
    make_release(podman, repository, program, out)
    podman("rmi", f"localhost/facteur:{version}")
    return out / f"facteur-{version}"


def one(release: Path, pattern: str) -> Path:
    [file] = release.glob(pattern)
    return file


def test_every_file_has_a_checksum(podman: Podman, release: Path) -> None:
    checked = podman.run("sha256sum", "--check", "--strict", "SHA256SUMS", directory=release).stdout
    names = {line.removesuffix(": OK") for line in checked.splitlines()}
    assert names == {file.name for file in release.iterdir()} - {"SHA256SUMS"}


def test_dependencies_are_listed_with_their_licences(release: Path, version: str) -> None:
    listed = json.loads((release / f"facteur-{version}.cdx.json").read_text())
    assert listed["metadata"]["component"]["version"] == version
    [openraft] = [component for component in listed["components"] if component["name"] == "openraft"]
    assert openraft["licenses"]
    assert "\ntokio " in one(release, "*.notices.txt").read_text()


def test_package_has_the_version(podman: Podman, release: Path, version: str) -> None:
    packaged = podman.run("dpkg-deb", "--field", one(release, "facteur_*.deb"), "Version").stdout
    assert packaged == f"{version.replace('-', '~')}-1\n"
    # The final release must upgrade its pre-releases.
    final, _, pre_release = version.partition("-")
    podman.run("dpkg", "--compare-versions", packaged.strip(), "lt" if pre_release else "eq", f"{final}-1")


def test_chart_installs_the_image_of_its_version(release: Path, version: str) -> None:
    with helm_python.Chart.load(release / f"facteur-{version}.tgz") as chart:
        text = "".join(chart.render({}, name="mail", namespace="mail").values())
    assert f"facteur:{version}" in text
    assert f"helm.sh/chart: facteur-{version}" in text


def test_image_can_be_loaded(podman: Podman, release: Path, version: str) -> None:
    podman("load", "--input", one(release, "*.image.tar"))
    reported = podman("run", "--rm", "--network=none", f"localhost/facteur:{version}", "--version")
    assert reported.split("+")[0] == f"facteur {version}"


def test_tarball_serves_mail(podman: Podman, release: Path, version: str) -> None:
    podman.run("tar", "--extract", f"--file={one(release, '*.tar.gz')}", directory=podman.directory)
    files = podman.directory / f"facteur-{version}"
    for name in ["README.md", "LICENSE-MIT", "notices.txt", "docs/index.md", "deploy/facteur.service"]:
        assert (files / name).is_file(), name
    assert (files / "html/index.html").is_file()
    facteur = [str(files / "facteur"), f"--data-dir={files / 'data'}"]
    # Other tests' servers may have the default ports.
    listeners = ["imaps=127.0.0.1:2993", "lmtp=127.0.0.1:2024", "imap=", "metrics="]
    with podman.inside():
        server = subprocess.Popen([*facteur, "serve", *(f"--set=listen.{listener}" for listener in listeners)])
    try:
        eventually(lambda: mail.add_account(podman, *facteur))
        mail.deliver(podman, 2024)
        with mail.session(podman, 2993) as client:
            [message] = mail.messages(client)
        assert message.endswith(mail.MESSAGE)
    finally:
        server.terminate()
        assert server.wait(60) == 0


def test_binary_of_another_version_is_refused(podman: Podman, repository: Path, tmp_path: Path) -> None:
    old = tmp_path / "facteur"
    old.write_text("#!/bin/sh\necho facteur 0.1.0+302eee72\n")
    old.chmod(0o755)
    refused = make_release(podman, repository, old, tmp_path / "out", check=False)
    assert refused.returncode == 1
    assert "the binary is `facteur 0.1.0+302eee72`" in refused.stderr
    assert list((tmp_path / "out").iterdir()) == []
