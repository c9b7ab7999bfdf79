"""The minimal Debian system has working alternatives, whichever providers the host has selected."""

from pathlib import Path

import pytest

from . import debian


def system(root: Path, programs: list[str]) -> Path:
    """Creates a system with a merged /usr and empty programs."""
    for directory in ["usr/bin", "etc/alternatives", "var/lib/dpkg/alternatives", "var/log"]:
        (root / directory).mkdir(parents=True)
    (root / "bin").symlink_to("usr/bin")
    for program in programs:
        (root / "usr/bin" / program).touch()
    return root


@pytest.fixture
def host(tmp_path: Path) -> Path:
    """A host that prefers gawk to mawk, and less to more."""
    host = system(tmp_path / "host", ["gawk", "mawk", "less", "lesskey", "more"])
    for alternative in [
        "/usr/bin/awk awk /usr/bin/gawk 10 --slave /usr/bin/nawk nawk /usr/bin/gawk",
        "/usr/bin/awk awk /usr/bin/mawk 5 --slave /usr/bin/nawk nawk /usr/bin/mawk",
        "/usr/bin/pager pager /usr/bin/less 77 --slave /usr/bin/pagerkey pagerkey /usr/bin/lesskey",
        "/usr/bin/pager pager /bin/more 50",
    ]:
        debian.output("update-alternatives", "--root", str(host), "--install", *alternative.split())
    return host


@pytest.mark.parametrize(
    ("copied", "expected"),
    [
        (["mawk"], {"awk": "/usr/bin/mawk", "nawk": "/usr/bin/mawk"}),
        (["gawk", "mawk"], {"awk": "/usr/bin/gawk", "nawk": "/usr/bin/gawk"}),
        (["more"], {"pager": "/bin/more"}),
        (["less", "more"], {"pager": "/usr/bin/less"}),
        ([], {}),
    ],
)
def test_links_lead_to_copied_files(host: Path, tmp_path: Path, copied: list[str], expected: dict[str, str]) -> None:
    root = system(tmp_path / "copy", copied)
    debian.link_alternatives(root, host)
    links = [path for path in (root / "usr/bin").iterdir() if path.is_symlink()]
    assert {link.name: str((root / link.readlink().relative_to("/")).readlink()) for link in links} == expected


def test_awk_runs_in_a_copy_of_this_host(tmp_path: Path) -> None:
    root = tmp_path / "debian"
    debian.make_root(root, [])
    assert debian.output("chroot", str(root), "/usr/bin/awk", "BEGIN { print 6 * 7 }") == "42\n"
