"""The manual's pages on Kubernetes."""

from __future__ import annotations

import re

import yaml

from .rendering import CHART, Values

DOCS = CHART.parents[1] / "docs"
# The shell variables that the reader has to set.
CHOICES = {"SURVIVOR": "3", "OTHERS": "1,2", "LOST": "2"}
SOURCE = "\n".join(page.read_text() for page in sorted(DOCS.glob("*/kubernetes*.md")))
MANUAL = re.sub(r"\$\{(\w+):\?\}", lambda variable: CHOICES[variable[1]], SOURCE)


def examples(heading: str) -> list[Values]:
    """The values in a section of the manual."""
    (section,) = re.findall(rf"^## {re.escape(heading)}\n(.*?)(?=^##? |\Z)", MANUAL, re.M | re.S)
    return [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", section, re.S)]
