"""The manual's pages on Kubernetes."""

from __future__ import annotations

import re

import yaml

from .rendering import CHART, Values

DOCS = CHART.parents[1] / "docs"
MANUAL = "\n".join(page.read_text() for page in sorted(DOCS.glob("*/kubernetes*.md")))


def examples(heading: str) -> list[Values]:
    """The values in a section of the manual."""
    (section,) = re.findall(rf"^## {re.escape(heading)}\n(.*?)(?=^##? |\Z)", MANUAL, re.M | re.S)
    return [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", section, re.S)]
