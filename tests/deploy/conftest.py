"""Fixtures shared by the deployment tests: the repository, its version and the binary under test."""

import os
import tomllib
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).resolve().parents[2]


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
