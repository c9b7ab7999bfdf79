"""Finds the English texts in the console's scripts."""

import re
from collections.abc import Iterator

from .server import ROOT

SOURCES = ROOT / "crates/protocol/admin-http/console"
# A slash after one of these characters begins a regular expression.
TOKEN = re.compile(
    r"""//.*|/\*[\s\S]*?\*/|(?<=[(!=&|?:,])\s*/(?![/*])(?:\\.|\[(?:\\.|[^\]])*\]|[^/\n])+/"""
    r"""|(?P<string>"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')|(?P<tag>\b(?:t|rich))?`|[{}]"""
)
TEMPLATE_PART = re.compile(r"((?:\\.|[^`\\])*?)(`|\$\{)", re.S)


class Scanner:
    """Collects the translated templates of a script, with {0}, {1} and so on for their values, and its other texts."""

    def __init__(self, source: str) -> None:
        self.source = source
        self.position = 0
        self.translated: list[str] = []
        self.plain: list[str] = []
        self.scan_block()

    def scan_block(self) -> None:
        """Advances past the brace that closes the current block."""
        while token := TOKEN.search(self.source, self.position):
            self.position = token.end()
            if token[0] == "}":
                return
            if token[0] == "{":
                self.scan_block()
            elif token["string"]:
                self.plain.append(token["string"][1:-1])
            elif re.fullmatch(r"\w*`", token[0]):
                (self.translated if token["tag"] else self.plain).append("".join(self.template_parts()))

    def template_parts(self) -> Iterator[str]:
        """Advances past the end of the current template."""
        for index in range(10):
            part = TEMPLATE_PART.match(self.source, self.position)
            assert part, "a template does not end"
            self.position = part.end()
            yield part[1]
            if part[2] == "`":
                return
            yield f"{{{index}}}"
            self.scan_block()
        raise AssertionError("a template has more than nine values")


def scripts() -> list[Scanner]:
    """All scripts of the page."""
    return [Scanner(file.read_text()) for file in sorted(SOURCES.glob("*.js"))]
