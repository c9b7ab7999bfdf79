"""Builds the manual as a site with mdBook, and checks its links. `cargo xtask manual` runs this.

The pages are written to be read in the repository, so mdBook gets a copy with two additions: a navigation that follows
the tables of docs/index.md, and the files outside docs/ to which pages link. The site therefore works offline.
"""

import argparse
import base64
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

SETTINGS = Path(__file__).resolve().parent
MARK = SETTINGS.parents[1] / "docs/images/mark.svg"

# Code is matched first, so that what looks like a link in it stays unchanged.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`]+`|\]\((?P<path>[^\s:#)]+)(?P<anchor>#[^\s)]*)?\)", re.DOTALL)
PAGE_ROW = re.compile(r"\| (\[[^]]+\]\([^#)]+\.md\)) \|")


def navigation(docs: Path) -> str:
    """Returns SUMMARY.md: a part for each section of the index with rows that begin with a page, and the runbooks."""
    lines = ["[Start here](index.md)"]
    for section in (docs / "index.md").read_text("utf-8").split("\n## ")[1:]:
        title, *body = section.splitlines()
        entries = [f"- {row[1]}" for line in body if (row := PAGE_ROW.match(line))]
        if title == "Runbooks":
            entries.append("- [By alert]()")
            entries += [f"  - [{page.stem}](runbooks/{page.name})" for page in sorted(docs.glob("runbooks/*.md"))]
        if entries:
            lines += ["", f"# {title}", "", *entries]
    return "\n".join(lines) + "\n"


class Sources:
    """The copy of the pages that mdBook reads."""

    def __init__(self, repository: Path, directory: Path) -> None:
        self.repository = repository
        self.docs = repository / "docs"
        self.directory = directory
        self.problems: list[str] = []

    def stage(self) -> None:
        """Copies the pages of the navigation, and the files to which they link."""
        pages = self.write_page(self.docs / "SUMMARY.md", navigation(self.docs))
        wanted = set(self.docs.rglob("*.md"))
        for page in sorted(pages):
            wanted |= self.write_page(page, page.read_text("utf-8"))
        for file in sorted(wanted - pages):
            if file.suffix == ".md":
                self.problems.append(f"{file.relative_to(self.repository)}: has no row in docs/index.md")
            else:
                shutil.copyfile(file, self.destination(file))

    def write_page(self, page: Path, text: str) -> set[Path]:
        """Writes a page with its links adjusted to the site, and returns the files to which it links."""
        copy = self.destination(page)
        targets = set()

        def adjust(link: re.Match[str]) -> str:
            if link["path"] is None:
                return link[0]
            target = (page.parent / link["path"]).resolve()
            if not target.is_file() or not target.is_relative_to(self.repository):
                self.problems.append(f"{page.relative_to(self.repository)}: no such file: {link['path']}")
                return link[0]
            targets.add(target)
            return f"]({os.path.relpath(self.destination(target), copy.parent)}{link['anchor'] or ''})"

        copy.write_text(CODE_OR_LINK.sub(adjust, text), "utf-8")
        return targets

    def destination(self, file: Path) -> Path:
        """Returns the path of a file's copy, and creates its directory."""
        if file.is_relative_to(self.docs):
            copy = self.directory / file.relative_to(self.docs)
        else:
            # A browser would download main.cf or admin.proto instead of showing it.
            suffix = "" if file.suffix == ".md" else ".txt"
            copy = self.directory / "source" / f"{file.relative_to(self.repository)}{suffix}"
        copy.parent.mkdir(parents=True, exist_ok=True)
        return copy


class RenderedPage(HTMLParser):
    """The anchors of an HTML page, its links, and the resources that it loads."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.resources: set[str] = set()
        self.feed(file.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                (self.links if tag == "a" else self.resources).add(value)


def broken_links(site: Path) -> Iterator[str]:
    """Describes each missing file or heading, and each resource on another host. Links to other hosts are not tried."""
    pages = {file: RenderedPage(file) for file in sorted(site.rglob("*.html"))}
    for file, page in pages.items():
        name = file.relative_to(site)
        for link in sorted(page.links | page.resources):
            url = urlsplit(link)
            if url.scheme or url.netloc:
                if link in page.resources:
                    yield f"{name}: not available offline: {link}"
                continue
            target = Path(os.path.normpath(file.parent / unquote(url.path))) if url.path else file
            if not target.is_file():
                yield f"{name}: no such file: {link}"
            elif url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors:
                yield f"{name}: no such heading: {link}"


def add_mark(book: Path) -> None:
    """Makes the mark the site's icon, and puts it before the title."""
    shutil.copy(MARK, book / "theme/favicon.svg")
    url = f"data:image/svg+xml;base64,{base64.b64encode(MARK.read_bytes()).decode()}"
    with (book / "manual.css").open("a") as style:
        style.write(f'.menu-title::before {{ background-image: url("{url}"); }}\n')


def build(repository: Path, site: Path) -> list[str]:
    """Replaces the contents of `site`, and returns the problems of the pages."""
    with tempfile.TemporaryDirectory() as book:
        shutil.copytree(SETTINGS, book, dirs_exist_ok=True)
        add_mark(Path(book))
        sources = Sources(repository, Path(book, "src"))
        sources.stage()
        shutil.copy(SETTINGS / "notices.txt", sources.directory)
        if sources.problems:
            return sources.problems
        mdbook = subprocess.run(
            ["mdbook", "build", book, "--dest-dir", site],
            env=os.environ | {"MDBOOK_LOG": "warn"},
            stderr=subprocess.PIPE,
            text=True,
        )
    if mdbook.returncode != 0:
        return [f"mdbook exited with {mdbook.returncode}: {mdbook.stderr}"]
    # A warning usually means lost text, such as a <placeholder> that was read as an HTML tag.
    return [*mdbook.stderr.splitlines(), *broken_links(site)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("site", type=Path, help="output directory: new, empty or an earlier site")
    parser.add_argument("--repository", type=Path, default=SETTINGS.parents[1], help="directory that has docs/")
    arguments = parser.parse_args()
    site = arguments.site.resolve()
    if any(site.glob("*")) and not (site / ".nojekyll").exists():
        sys.exit(f"{site} is neither empty nor a site, and mdBook would delete its files")
    if not shutil.which("mdbook"):
        sys.exit("mdbook is not on the PATH; `cargo xtask manual` installs it")
    if problems := build(arguments.repository.resolve(), site):
        sys.exit("\n".join(problems))
    print(f"manual: {site / 'index.html'}", file=sys.stderr)


if __name__ == "__main__":
    main()
