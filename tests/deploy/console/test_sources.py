"""Lints and type-checks the console's JavaScript, and finds missing translations."""

import json
import re
import subprocess
from collections import Counter
from pathlib import Path
from urllib.parse import unquote

import pytest

from .server import NODE, NODE_MODULES, ROOT
from .texts import SOURCES, scripts

LANGUAGES = sorted((SOURCES / "languages").glob("*.json"))
VALUE = re.compile(r"\{\w*\}")
# What users read in the history.
SERVER_SOURCES = {
    "model/mailstore-engine/src/apply/history/settings.rs": r'"([a-zA-Z{][^"\n]*)"',
    "model/mailstore-engine/src/apply/history/mail.rs": r'with_detail\("(.*?)"',
    "services/authentication/src/login/attempt.rs": r'(?:=> |with_detail\(|Alias, )"(.*?)"',
}


@pytest.mark.parametrize("command", ["tsc --project jsconfig.json", "biome check --error-on-warnings"])
def test_checker_finds_nothing(command: str) -> None:
    tool, *arguments = command.split()
    subprocess.run([NODE, NODE_MODULES / ".bin" / tool, *arguments], cwd=SOURCES, check=True)


def test_logic_passes_its_own_tests() -> None:
    subprocess.run([NODE, "--test", "tests/*.test.js"], cwd=SOURCES, check=True)


def test_modules_can_share_a_scope_and_export_nothing_unused() -> None:
    sources = "".join(file.read_text() for file in SOURCES.glob("*.js"))
    tests = "".join(file.read_text() for file in SOURCES.glob("tests/*.js"))
    declared = re.findall(r"^(export )?(?:async function|function|class|const|let) (\w+)", sources, re.M)
    assert [name for name, count in Counter(name for _, name in declared).items() if count > 1] == []
    imported = re.findall(r"\w+", " ".join(re.findall(r"^import \{(.*?)\}", sources + tests, re.M | re.S)))
    assert {name for exported, name in declared if exported} - set(imported) == set()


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
    # The inventory puts these together.
    composed = ("disabled ", "changed for anyone")
    texts = [text for text in json.loads(file.read_text())["server"] if not text.startswith(composed)]
    assert [text for text in texts if not all(part in sources for part in VALUE.split(text))] == []


@pytest.mark.parametrize("file", LANGUAGES, ids=lambda file: file.stem)
def test_language_has_the_reasons_of_errors(file: Path) -> None:
    errors = json.loads(file.read_text())["errors"]
    source = rust_source(ROOT / "crates/model/mailstore/src/error/reason.rs")
    causes = re.findall(r'^ {8}\w.* = "(\w+)",\s+"(.*)";', source, re.M)
    assert causes
    for code, english in causes:
        assert len(VALUE.findall(errors[code])) == len(VALUE.findall(english)), code
    # The rejections from this one on concern administration, and the earlier ones mostly mail protocols.
    codes = rejections()
    assert set(codes[codes.index("no_such_app_password") :]) - set(errors) == set()


@pytest.mark.parametrize("file", LANGUAGES, ids=lambda file: file.stem)
def test_server_still_has_the_reasons_of_the_language(file: Path) -> None:
    crates = [ROOT / "crates/model/mailstore/src", SOURCES.parent / "src"]
    sources = "".join(rust_source(source) for crate in crates for source in crate.glob("**/*.rs"))
    known = {*re.findall(r'"(\w+)"', sources), *rejections()}
    assert set(json.loads(file.read_text())["errors"]) - known == set()


def rejections() -> list[str]:
    """The codes of the state machine's rejections, in the order of their definition."""
    definitions = (ROOT / "proto/facteur/mailstore/v1/reply.proto").read_text()
    return [name.lower() for name in re.findall(r"REJECTION_(\w+) =", definitions)]


def rust_source(file: Path) -> str:
    """The code without its tests, and with each string on one line."""
    return re.sub(r"\\\n\s*", "", file.read_text().partition("#[cfg(test)]\nmod tests")[0])
