"""Lints and type-checks the console's JavaScript, and finds missing translations."""

import json
import re
import subprocess
from pathlib import Path
from urllib.parse import unquote

import pytest

from .server import NODE, NODE_MODULES, ROOT
from .texts import SOURCES, scripts

LANGUAGES = sorted((SOURCES / "languages").glob("*.json"))
VALUE = re.compile(r"\{\w*\}")
# What users read in the history, and the causes for which their changes are refused.
SERVER_SOURCES = {
    "model/mailstore-engine/src/apply/history/settings.rs": r'"([a-zA-Z{][^"\n]*)"',
    "model/mailstore-engine/src/apply/history/mail.rs": r'with_detail\("(.*?)"',
    "services/authentication/src/login/attempt.rs": r'(?:=> |with_detail\(|Alias, )"(.*?)"',
    "model/mailstore/src/border.rs": r'#\[error\(\s*"(.*?)"',
    "model/mailstore/src/domain.rs": r'#\[error\(\s*"(.*?)"',
    "model/mailstore/src/forwarding.rs": r'(?:#\[error\(\s*|Err\()"(.*?)"',
    "model/mailstore/src/login.rs": r'#\[error\("(.*?app password.*?)"',
}


@pytest.mark.parametrize("command", ["tsc --project jsconfig.json", "biome check --error-on-warnings"])
def test_checker_finds_nothing(command: str) -> None:
    tool, *arguments = command.split()
    subprocess.run([NODE, NODE_MODULES / ".bin" / tool, *arguments], cwd=SOURCES, check=True)


def test_server_embeds_every_script() -> None:
    embedded = re.findall(r"console/(\w+\.js)", (SOURCES.parent / "src/console.rs").read_text())
    assert sorted([*embedded, "types.js"]) == sorted(file.name for file in SOURCES.glob("*.js"))


def test_page_has_the_mark_of_the_manual() -> None:
    mark = (ROOT / "docs/images/mark.svg").read_text().strip()
    assert mark.replace('"', "'") in unquote((SOURCES / "page.html").read_text())


def test_scripts_show_no_untranslated_text() -> None:
    prose = re.compile(r"^[A-Z][a-z]+( [a-z]+.*)?$|[a-z]{2}[.?]$")
    # The server's names of folders, a key, and the product.
    names = {"Archive", "Drafts", "Junk", "Sent", "Trash", "Enter", "Facteur"}
    assert {text for script in scripts() for text in script.plain if prose.search(text)} - names == set()


@pytest.mark.parametrize("file", LANGUAGES, ids=lambda file: file.stem)
def test_language_has_every_text_of_the_page(file: Path) -> None:
    page = json.loads(file.read_text())["page"]
    assert set(page) == {text for script in scripts() for text in script.translated}
    for english, translated in page.items():
        assert sorted(VALUE.findall(english)) == sorted(VALUE.findall(translated)), english


@pytest.mark.parametrize("file", LANGUAGES, ids=lambda file: file.stem)
def test_language_has_the_texts_of_the_server(file: Path) -> None:
    known = {VALUE.sub("{}", english) for english in json.loads(file.read_text())["server"]}
    for source, pattern in SERVER_SOURCES.items():
        texts = re.findall(pattern, rust_source(ROOT / "crates" / source))
        assert texts, source
        assert {VALUE.sub("{}", text) for text in texts} - known == set(), source


@pytest.mark.parametrize("file", LANGUAGES, ids=lambda file: file.stem)
def test_server_still_has_the_texts_of_the_language(file: Path) -> None:
    sources = "".join(rust_source(source) for source in (ROOT / "crates").glob("*/*/src/**/*.rs"))
    # The page and the inventory put these together.
    composed = ("that is", "the server answered", "disabled ", "changed for anyone")
    texts = [text for text in json.loads(file.read_text())["server"] if not text.startswith(composed)]
    assert [text for text in texts if not all(part in sources for part in VALUE.split(text))] == []


def rust_source(file: Path) -> str:
    """The code without its tests, and with each string on one line."""
    return re.sub(r"\\\n\s*", "", file.read_text().partition("#[cfg(test)]\nmod tests")[0])
