"""Runs the runbooks' commands on a cluster under load, and compares their output with the examples."""

import os
import re
import subprocess
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from .conftest import Watched
from .metrics import unknown_metrics

PAGES = Path(__file__).resolve().parents[3] / "docs/runbooks"
# Matches lines such as `Changes under way  0`. PROBLEM lines are absent in a healthy cluster.
VALUE = re.compile(r"^([A-Z][a-z]+(?: [a-z]+)*)  +\S")
BLOCK = re.compile(r"^( *)```console\n(.*?)^ *```$", re.M | re.S)
# The doctor rightly reports a machine that other work has made slow, for 30 seconds afterwards.
TEMPORARY_FAILURE = 75
RECOVERY_SECONDS_MAX = 120


@dataclass(frozen=True)
class Command:
    """A runbook command and its example output."""

    page: str
    line: str
    example: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.page}: {self.line}"


def commands(page: Path) -> Iterator[Command]:
    """Returns a page's commands in order."""
    for indent, block in BLOCK.findall(page.read_text()):
        text = "\n".join(line.removeprefix(indent) for line in block.splitlines())
        for command in re.split(r"^\$ ", text, flags=re.M)[1:]:
            line, *example = command.splitlines()
            yield Command(page.stem, line, tuple(example))


COMMANDS = [command for page in sorted(PAGES.glob("*.md")) for command in commands(page)]


@pytest.fixture(scope="module")
def variables(watched: Watched) -> dict[str, str]:
    """The environment variables that docs/operate/monitoring.md requires."""
    place = watched.demo.program.parent
    return os.environ | {
        "PATH": f"{place}:{os.environ['PATH']}",
        "FACTEUR_DATA_DIR": str(watched.demo.directory / "storage-1"),
        "PROMETHEUS": watched.prometheus.url,
        "NODE": watched.demo.listener("storage-1", "metrics"),
        "AUTHORITY": str(watched.demo.directory / "tls"),
    }


def test_every_page_has_a_command() -> None:
    assert {command.page for command in COMMANDS} == {page.stem for page in PAGES.glob("*.md")}


@pytest.mark.parametrize("command", COMMANDS, ids=str)
def test_command_output_matches_example(command: Command, variables: dict[str, str]) -> None:
    end = time.monotonic() + RECOVERY_SECONDS_MAX
    while True:
        done = subprocess.run(["bash", "-c", command.line], env=variables, capture_output=True, text=True, check=False)
        if done.returncode != TEMPORARY_FAILURE or time.monotonic() > end:
            break
        time.sleep(1)
    assert done.returncode == 0, done.stdout + done.stderr
    assert headings(command.example) <= headings(done.stdout.splitlines()), done.stdout


def headings(lines: Iterable[str]) -> set[str]:
    """Returns the parts of the output that are the same on every cluster: table headings and field names."""
    tables = {" ".join(line.split()) for line in lines if line.isupper()}
    values = {name for line in lines for name in VALUE.findall(line)}
    return tables | values


def test_runbooks_use_only_existing_metrics(repository: Path) -> None:
    unknown = {str(command): unknown_metrics(repository, command.line) for command in COMMANDS}
    assert {command: names for command, names in unknown.items() if names} == {}
