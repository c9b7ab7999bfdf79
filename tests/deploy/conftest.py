"""Fixtures shared by the deployment tests: the repository, its version and the binary under test."""

import os
import tomllib
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).resolve().parents[2]


def pytest_configure(config: pytest.Config) -> None:
    """Registers the markers of the tests that CI leaves out."""
    config.addinivalue_line("markers", "long: too slow for CI; run by `cargo xtask campaign deploy`")
    config.addinivalue_line("markers", "old_programs: needs released binaries; run by `cargo xtask campaign upgrade`")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselects those tests unless markers were selected."""
    if config.option.markexpr:
        return
    long = [item for item in items if item.get_closest_marker("long") or item.get_closest_marker("old_programs")]
    if long:
        config.hook.pytest_deselected(items=long)
        items[:] = [item for item in items if item not in long]


@pytest.fixture(scope="session")
def repository() -> Path:
    """The root of the work tree."""
    return REPOSITORY


@pytest.fixture(scope="session")
def facteur() -> Path:
    """The binary under test: FACTEUR_BINARY, or the debug build. Relative paths start at the repository."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", "target"))
    return REPOSITORY / os.environ.get("FACTEUR_BINARY", target / "debug/facteur")


@pytest.fixture(scope="session")
def version() -> str:
    """The version of the workspace."""
    return tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
