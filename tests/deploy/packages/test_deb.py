"""Installs, upgrades, removes and purges the Debian package on a private system with systemd."""

import os
import re
from pathlib import Path

import pytest

from . import debian
from .machine import MAIL, SETTINGS, Machine
from .podman import Podman, eventually


@pytest.fixture(scope="module")
def older(podman: Podman, package: Path) -> Path:
    """A stand-in for the previous version of the package."""
    files = package.parent / "older"
    podman.run("dpkg-deb", "--raw-extract", package, files)
    control = files / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*$", "Version: 0.0.1-1", control.read_text()))
    older = package.parent / "older.deb"
    podman.run("dpkg-deb", "--build", files, older, variables=debian.QUICKLY)
    return older


@pytest.mark.long
def test_lintian_is_clean(podman: Podman, package: Path) -> None:
    # Unlike a release build, the test build is not position-independent.
    options = ["--allow-root", "--fail-on=none", "--suppress-tags=hardening-no-pie"]
    found = podman.run("lintian", *options, package).stdout
    assert found == ""


def test_manual_is_installed_as_a_site_without_compressed_files(podman: Podman, package: Path) -> None:
    files = re.findall(r"/usr/share/doc/facteur/html/(\S+)", podman.run("dpkg-deb", "--contents", package).stdout)
    assert {"index.html", "runbooks/NoLeader.html"} <= set(files)
    assert [file for file in files if file.endswith(".gz")] == []


def test_package_lifecycle(machine: Machine, older: Path, package: Path) -> None:
    machine.install(older)
    machine.serves()
    machine.begin()

    machine.run("systemctl", "reload", "facteur")
    settings = machine.root / SETTINGS
    edited = settings.read_text().replace('#level = "info"', 'level = "warn"')
    settings.write_text(edited)
    before = machine.service("MainPID")
    machine.install(package)
    machine.serves()
    assert machine.service("MainPID") != before
    assert "time-sync.target" in machine.service("After").split()
    assert settings.read_text() == edited
    machine.mail_is_there()

    a_mistake_is_mended(machine, settings)
    machine.mail_is_there()

    machine.run("dpkg", "--remove", "facteur")
    assert machine.service("ActiveState") == "inactive"
    assert settings.exists()
    machine.run("dpkg", "--purge", "facteur")
    assert not settings.exists()
    assert any((machine.root / MAIL).iterdir()), "mail was deleted without confirmation"

    machine.install(package)
    machine.serves()
    machine.mail_is_there()
    assert "facteur/remove-mail: false" in machine.run("debconf-show", "facteur"), (
        "the purge question is not registered"
    )
    machine.run("sh", "-c", "echo facteur facteur/remove-mail boolean true | debconf-set-selections")
    machine.run("dpkg", "--purge", "facteur")
    assert not (machine.root / MAIL).exists()


def a_mistake_is_mended(machine: Machine, settings: Path) -> None:
    """A service that cannot start logs the cause, and starts automatically once it is fixed."""
    right = settings.read_text()
    settings.write_text(right.replace("#backlog = 4096", "backlog = 0"))
    machine.run("systemctl", "restart", "facteur", check=False)

    def is_explained() -> None:
        assert "listen.backlog" in machine.log()

    eventually(is_explained)
    assert machine.service("ExecMainStatus") == str(os.EX_CONFIG)
    settings.write_text(right)
    machine.serves()
