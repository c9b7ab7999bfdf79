"""Lints and type-checks the console's JavaScript."""

import re
import subprocess

import pytest

from .server import NODE, NODE_MODULES, ROOT

SOURCES = ROOT / "crates/protocol/admin-http/console"


@pytest.mark.parametrize("command", ["tsc --project jsconfig.json", "biome check --error-on-warnings"])
def test_checker_finds_nothing(command: str) -> None:
    tool, *arguments = command.split()
    subprocess.run([NODE, NODE_MODULES / ".bin" / tool, *arguments], cwd=SOURCES, check=True)


def test_server_embeds_every_script() -> None:
    embedded = re.findall(r"console/(\w+\.js)", (SOURCES.parent / "src/console.rs").read_text())
    assert sorted([*embedded, "types.js"]) == sorted(file.name for file in SOURCES.glob("*.js"))
