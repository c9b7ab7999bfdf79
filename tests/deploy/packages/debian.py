"""A minimal Debian system copied from the host's packages, which takes seconds instead of minutes of downloads."""

import os
import re
import subprocess
from collections.abc import Iterable
from pathlib import Path

from .podman import Podman

QUERY = "${Package}\t${Essential}\t${Pre-Depends}, ${Depends}\t${Provides}\t${db:Status-Status}\n"

# Manuals and translations are not needed.
LEFT_OUT = re.compile(r"/usr/share/(doc|info|locale|man)/.+|/\.")

# Temporary archives need no strong compression.
QUICKLY = {"DPKG_DEB_COMPRESSOR_TYPE": "gzip", "DPKG_DEB_COMPRESSOR_LEVEL": "1"}

# Files that maintainer scripts create on installation.
MADE = {
    "etc/passwd": "root:x:0:0:root:/root:/bin/bash\nnobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin\n",
    "etc/group": "root:x:0:\nadm:x:4:\ntty:x:5:\ndisk:x:6:\nmail:x:8:\nutmp:x:43:\nnogroup:x:65534:\n",
    "etc/shadow": "root:*:1::::::\nnobody:*:1::::::\n",
    "etc/machine-id": "",
    "etc/hostname": "mail\n",
    "var/lib/dpkg/available": "",
}


def make_root(root: Path, wanted: Iterable[str]) -> None:
    """Copies the essential and requested packages, with their dependencies, into a directory."""
    packages = sorted(closure(wanted))
    root.mkdir(parents=True)
    copy(root, files(packages))
    link_alternatives(root)
    for name, text in MADE.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    status = output("dpkg-query", "--status", *packages)
    (root / "var/lib/dpkg/status").write_text(re.sub(r"\n\n(?=Package: )|\n*$", "\n\n", status))
    subprocess.run(["ldconfig", "-r", root], check=True)


def closure(wanted: Iterable[str]) -> set[str]:
    """Returns the essential and requested packages with their transitive dependencies."""
    depends: dict[str, list[list[str]]] = {}
    provided: dict[str, str] = {}
    open_ones = list(wanted)
    for line in output("dpkg-query", "--show", f"--showformat={QUERY}").splitlines():
        package, essential, dependencies, provides, status = line.split("\t")
        if status != "installed":
            continue
        depends[package] = [names(group, "|") for group in dependencies.split(",")]
        provided |= dict.fromkeys(names(provides, ","), package)
        open_ones += [package] if essential == "yes" else []
    found: set[str] = set()
    while open_ones:
        package = open_ones.pop()
        assert package in depends, f"install Debian's package {package}"
        if package in found:
            continue
        found.add(package)
        for group in depends[package]:
            there = [name if name in depends else provided.get(name) for name in group]
            open_ones += [name for name in there if name][:1]
    return found


def names(field: str, separator: str) -> list[str]:
    """Parses the package names in a field, without versions and architectures."""
    return [re.split(r"[ (:]", entry.strip())[0] for entry in field.split(separator) if entry.strip()]


def files(packages: Iterable[str]) -> set[Path]:
    """Returns the packages' files and dpkg metadata, with symlinks in their directory paths resolved."""
    listed = set(output("dpkg-query", "--listfiles", *packages).splitlines())
    paths = [Path(line) for line in listed if line.startswith("/") and not LEFT_OUT.fullmatch(line)]
    knowledge = Path("/var/lib/dpkg/info")
    paths.append(knowledge / "format")
    for package in packages:
        paths += [*knowledge.glob(f"{package}.*"), *knowledge.glob(f"{package}:*")]
    # Symlinks that no package lists.
    paths += [Path("/usr/bin/sh"), Path("/bin"), Path("/lib"), Path("/lib64"), Path("/sbin")]
    real = {path.parent.resolve() / path.name for path in paths}
    return {path for path in real if path.is_symlink() or path.exists()}


def copy(root: Path, paths: Iterable[Path]) -> None:
    """Copies files verbatim, and directories without their other contents."""
    listed = "\0".join(str(path).lstrip("/") for path in sorted(paths))
    pack = ["tar", "--create", "--directory=/", "--no-recursion", "--null", "--files-from=-"]
    unpack = ["tar", "--extract", f"--directory={root}", "--preserve-permissions"]
    with subprocess.Popen(unpack, stdin=subprocess.PIPE) as unpacking:
        subprocess.run(pack, input=listed.encode(), stdout=unpacking.stdin, check=True)
    assert unpacking.returncode == 0


def link_alternatives(root: Path, host: Path = Path("/")) -> None:
    """Links each of the host's alternatives, such as `awk`, to the copied provider with the highest priority.

    The host's own links cannot be copied: they may select a package that was left out.
    """

    def copied(path: str) -> Path:
        """Resolves directories on the host, because an absolute symlink in the copy would lead out of it."""
        original = host / path.lstrip("/")
        return root / original.parent.resolve().relative_to(host) / original.name

    def is_copied(path: str) -> bool:
        return os.path.lexists(copied(path))

    for group in (host / "var/lib/dpkg/alternatives").iterdir():
        links, providers = alternatives(host, group.name)
        targets = next((each for each in providers if is_copied(each[group.name])), {})
        for name, target in targets.items():
            if is_copied(target) and not is_copied(links[name]):
                selection = f"/etc/alternatives/{name}"
                for link, destination in [(copied(links[name]), selection), (copied(selection), target)]:
                    link.parent.mkdir(parents=True, exist_ok=True)
                    link.symlink_to(destination)


def alternatives(host: Path, group: str) -> tuple[dict[str, str], list[dict[str, str]]]:
    """Returns a link group's links and each provider's targets, by name. The highest priority comes first."""

    def field(stanza: str, name: str) -> str:
        return re.findall(rf"^{name}: (.+)$", stanza, re.M)[0]

    def paths(stanza: str, master: str) -> dict[str, str]:
        return {group: field(stanza, master), **dict(re.findall(r"^ (\S+) (.+)$", stanza, re.M))}

    head, *providers = output("update-alternatives", "--root", str(host), "--query", group).strip().split("\n\n")
    providers.sort(key=lambda stanza: int(field(stanza, "Priority")), reverse=True)
    return paths(head, "Link"), [paths(stanza, "Alternative") for stanza in providers]


def output(*command: str) -> str:
    """Returns a command's output."""
    return subprocess.run(command, text=True, stdout=subprocess.PIPE, check=True).stdout


def boot(podman: Podman, root: Path, name: str) -> None:
    """Boots the system in a container, with systemd as PID 1."""
    systemd = ["--privileged", "--systemd=always", "--network=host", "--hostname=mail", "--rootfs", root, "/sbin/init"]
    podman("run", "--detach", f"--name={name}", *systemd)
