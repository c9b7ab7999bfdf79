"""The manual as a site: what its build refuses, and its use in a browser without a network."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

BUILD = Path(__file__).resolve().parents[2] / "deploy/manual/build.py"
TOOLS = Path(os.environ.get("FACTEUR_TOOLS", Path.home() / ".cache/facteur-tools"))
INDEX = """\
# Manual

## Guides

| Page | Contents |
|---|---|
| [Guide](guide.md) | Steps |
| [Changelog](../CHANGELOG.md) | Changes |
"""


def build(repository: Path, site: Path) -> subprocess.CompletedProcess[str]:
    variables = os.environ | {"PATH": f"{TOOLS / 'bin'}:{os.environ['PATH']}"}
    command = [sys.executable, BUILD, site, "--repository", repository]
    return subprocess.run(command, env=variables, capture_output=True, text=True)


@pytest.fixture
def small(tmp_path: Path) -> Path:
    """A repository with one guide."""
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/index.md").write_text(INDEX)
    (tmp_path / "docs/guide.md").write_text("# Guide\n")
    (tmp_path / "CHANGELOG.md").write_text("# Changelog\n\nSee the [guide](docs/guide.md).\n")
    return tmp_path


@pytest.mark.parametrize(
    ("page", "text", "problem"),
    [
        ("guide.md", "[a](gone.md)", "docs/guide.md: no such file: gone.md"),
        ("guide.md", "[a](#gone)", "guide.html: no such heading: #gone"),
        ("guide.md", "[a](../CHANGELOG.md#gone)", "no such heading: source/CHANGELOG.html#gone"),
        ("guide.md", "![a](https://example.org/a.png)", "not available offline"),
        ("guide.md", "Enter <name> here.", "<name>"),
        ("new.md", "# New", "docs/new.md: has no row in docs/index.md"),
    ],
)
def test_faulty_page_fails_the_build(small: Path, page: str, text: str, problem: str) -> None:
    (small / "docs" / page).write_text(text)
    built = build(small, small / "site")
    assert built.returncode == 1
    assert problem in built.stderr


def test_linked_file_is_copied_and_code_is_unchanged(small: Path) -> None:
    (small / "main.cf").write_text("example")
    (small / "docs/guide.md").write_text("[`main.cf`](../main.cf) and `[a](../main.cf)`")
    built = build(small, small / "site")
    assert built.returncode == 0, built.stderr
    assert (small / "site/source/main.cf.txt").read_text() == "example"
    assert "<code>[a](../main.cf)</code>" in (small / "site/guide.html").read_text()


def test_directory_with_other_files_is_not_replaced(small: Path) -> None:
    assert build(small, small / "docs").returncode == 1
    assert (small / "docs/guide.md").exists()


def test_phone_can_search_and_navigate_offline(repository: Path, tmp_path: Path) -> None:
    built = build(repository, tmp_path)
    assert built.returncode == 0, built.stderr
    options = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND"]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium-headless-shell"), args=options)
        page = browser.new_page(viewport={"width": 390, "height": 844})
        requests, errors = [], []
        page.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", lambda error: errors.append(error))

        page.goto(f"{tmp_path.as_uri()}/index.html?search=QuorumAtRisk")
        page.locator("#mdbook-searchresults a[href*='runbooks/QuorumAtRisk']").first.click()
        page.wait_for_url(re.compile("runbooks/QuorumAtRisk"))

        page.locator("#mdbook-sidebar-toggle").click()
        page.locator("#mdbook-sidebar").get_by_role("link", name="Setting up a cluster").click()
        expect(page.locator("main h1")).to_have_text("Setting up a cluster", timeout=30_000)
    assert [url for url in requests if not url.startswith(tmp_path.as_uri())] == []
    assert errors == []
