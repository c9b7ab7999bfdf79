"""The OCI image: its contents, and that it serves mail."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from . import mail
from .images import build_image
from .podman import Podman, eventually

USER = "65532:65532"
COMPONENTS = "usr/share/doc/facteur/components.cdx.json"


@pytest.fixture(scope="module")
def files(podman: Podman, image: str) -> Iterator[Path]:
    """The files of the image."""
    container = podman("create", image)
    copy = podman.directory / "files"
    copy.mkdir()
    podman("export", f"--output={copy}.tar", container)
    podman("rm", container)
    podman.run("tar", "--extract", f"--directory={copy}", f"--file={copy}.tar")
    yield copy


def test_binary_is_the_only_executable(files: Path) -> None:
    libraries = ("/lib/", "/lib64/", "/usr/lib/")
    executable = [file for file in files.rglob("*") if file.is_file() and file.stat().st_mode & 0o111]
    names = [f"/{file.relative_to(files)}" for file in executable]
    assert [name for name in names if not name.startswith(libraries)] == ["/usr/bin/facteur"]


def test_runs_unprivileged(podman: Podman, image: str, files: Path) -> None:
    assert podman.inspect("image", image)["Config"]["User"] == USER
    data = (files / "var/lib/facteur").stat()
    assert (data.st_uid, data.st_gid, data.st_mode & 0o777) == (65532, 65532, 0o700)
    locked = ["--read-only", "--cap-drop=all", "--security-opt=no-new-privileges"]
    assert podman("run", "--rm", *locked, "--network=none", image, "--version").startswith("facteur ")


@pytest.mark.long
def test_build_is_reproducible(podman: Podman, image: str, repository: Path, program: Path, tmp_path: Path) -> None:
    build_image(podman, repository, program, tmp_path, "localhost/facteur:again")
    digests = {podman.inspect("image", name)["Digest"] for name in [image, "localhost/facteur:again"]}
    assert len(digests) == 1


def test_sbom_lists_every_crate(podman: Podman, repository: Path, files: Path, version: str) -> None:
    components = json.loads((files / COMPONENTS).read_text())["components"]
    tree = ["cargo", "tree", "--package=facteur", "--edges=normal,build", "--prefix=none", "--format={p}"]
    crates = {tuple(line.split()[:2]) for line in podman.run(*tree, directory=repository).stdout.splitlines()}
    listed = {(component["name"], f"v{component['version']}") for component in components}
    assert crates - listed == {("facteur", f"v{version}")}
    assert [component["name"] for component in components if not component["licenses"]] == []


@pytest.fixture
def serve(podman: Podman, image: str) -> Iterator[list[str]]:
    """The `podman run` arguments of a server, whose container and volume are removed after the test."""
    yield ["--detach", "--name=server", "--network=host", "--volume=mail:/var/lib/facteur", image]
    podman("rm", "--force", "server", check=False)
    podman("volume", "rm", "--force", "mail", check=False)


def test_mail_survives_container_replacement(podman: Podman, serve: list[str]) -> None:
    podman("run", *serve)
    eventually(lambda: mail.add_account(podman, "podman", "exec", "--interactive", "server", "facteur"))
    with mail.session(podman, 1993) as client:
        mail.append(client)
    podman("stop", "server")
    assert podman.inspect("container", "server")["State"]["ExitCode"] == 0
    podman("rm", "server")
    podman("run", *serve)

    def log_in() -> None:
        with mail.session(podman, 1993):
            pass

    eventually(log_in)
    with mail.session(podman, 1993) as client:
        assert mail.messages(client) == [mail.MESSAGE]


def test_attachments_are_searched_in_a_locked_container(podman: Podman, serve: list[str], repository: Path) -> None:
    locked = ["--read-only", "--cap-drop=all", "--security-opt=no-new-privileges"]
    podman("run", *locked, "--env=FACTEUR_STORAGE__ATTACHMENT_SEARCH=true", *serve)
    eventually(lambda: mail.add_account(podman, "podman", "exec", "--interactive", "server", "facteur"))
    with mail.session(podman, 1993) as client:
        mail.finds_the_invoice(client, repository)
