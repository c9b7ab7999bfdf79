"""Checks the commands in the manual, README and NOTES, as far as possible without a cluster."""

from __future__ import annotations

import re
import shlex
from itertools import pairwise

import helm_python
import pytest

from .manual import DOCS, MANUAL, examples
from .rendering import CHART, CLUSTER, RELEASE, SINGLE, Values, merged, render

PAGES = MANUAL + (CHART / "README.md").read_text()
# Values from an earlier command, which `--reuse-values` keeps.
BEFORE: Values = {"tls": {"clusterSecret": "facteur-tls"}}


def helm_commands() -> list[str]:
    """Every `helm install` and `helm upgrade` command in the pages."""
    lines = [line.strip() for line in PAGES.splitlines()]
    return sorted({line for line in lines if re.match(r"helm (install|upgrade) ", line)})


@pytest.mark.parametrize("command", helm_commands())
def test_documented_commands_render(command: str) -> None:
    words = shlex.split(command)
    values: Values = BEFORE if "reuse-values" in command else {}
    if "storage.stopped" in command:
        values = CLUSTER
    for option, argument in pairwise(words):
        if option == "--set":
            values = merged(values, helm_python.parse_set_string(argument))
    assert render(values).one("StatefulSet")


@pytest.mark.parametrize("values", [SINGLE, CLUSTER], ids=["single", "cluster"])
def test_names_in_the_notes_exist(values: Values) -> None:
    made = render(values)
    names = {each["metadata"]["name"] for each in made.objects} | {f"{RELEASE}-facteur-storage-1"}
    named = set(re.findall(rf"\b{RELEASE}-facteur[-a-z0-9]*", made.notes))
    assert named and named <= names


def test_names_in_the_manual_exist() -> None:
    values = merged(CLUSTER, {"api": {"enabled": True}}, *examples("JMAP"))
    made = {each["metadata"]["name"] for each in render(values).objects}
    named = {re.sub(r"-\d+$", "", name) for name in re.findall(rf"(?<!data-)\b{RELEASE}-facteur[-a-z0-9]*", MANUAL)}
    assert named and named <= made


def test_saved_values_are_valid_input() -> None:
    """Without `-o yaml`, Helm prints a heading that the schema rejects as an unknown value."""
    saving = re.findall(r"^helm get values .*>.*$", MANUAL, re.MULTILINE)
    assert saving and all(" -o yaml " in command for command in saving)


@pytest.mark.parametrize("command", [each for each in helm_commands() if each.startswith("helm install")])
def test_install_commands_set_the_image(command: str) -> None:
    """No image is published, so the default cannot be pulled."""
    assert "image.repository=$IMAGE,image.tag=$TAG" in command


def test_pasting_the_recovery_page_deletes_no_data_volume() -> None:
    """Any node may have the last copy, so the reader has to name the lost one."""
    page = (DOCS / "install/kubernetes-operations.md").read_text()
    page = page[page.index("## Node and disk failures") :]
    assert set(re.findall(r"data-mail-facteur-storage-(\S+)", page)) == {"${LOST:?}"}
    assert "LOST=" not in page


def test_finalizing_stands_alone() -> None:
    """It cannot be undone, so nobody should paste it together with another command."""
    blocks = re.findall(r"```console\n(.*?)```", PAGES, re.S)
    finalizing = [block for block in blocks if "finalize-upgrade" in block]
    assert finalizing and all(len(re.findall(r"\b(?:helm|kubectl) ", block)) == 1 for block in finalizing)
