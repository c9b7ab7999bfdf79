"""A private Debian system with systemd, which runs the service as an operator's machine would."""

import re
import shutil
from pathlib import Path

from . import mail
from .podman import Podman, eventually

SETTINGS = "etc/facteur/facteur.toml"
MAIL = "var/lib/facteur"

ENTER = ["podman", "exec", "--interactive", "--env=DEBIAN_FRONTEND=noninteractive"]


class Machine:
    """A running Debian system."""

    def __init__(self, podman: Podman, root: Path, name: str = "machine") -> None:
        self.podman, self.root = podman, root
        self.enter = [*ENTER, name]

    def run(self, *command: str, text: str = "", check: bool = True) -> str:
        """Runs a command as root, with `text` on standard input."""
        return self.podman.run(*self.enter, *command, text=text, check=check).stdout.strip()

    def install(self, package: Path) -> None:
        """Installs or upgrades."""
        shutil.copy(package, self.root / "var/cache")
        self.run("dpkg", "--install", f"/var/cache/{package.name}")

    def begin(self) -> None:
        """Adds the account, with one message."""
        mail.add_account(self.podman, *self.enter, "facteur", f"--config=/{SETTINGS}")
        with mail.session(self.podman, 993) as client:
            mail.append(client)

    def mail_is_there(self) -> None:
        """Checks once that the server still has the message."""
        with mail.session(self.podman, 993) as client:
            assert mail.messages(client).count(mail.MESSAGE) == 1

    def follow(self, page: Path, heading: str) -> None:
        """Follows a section of the manual: applies its settings, then runs its commands verbatim."""
        for settings in shown(page, heading, "toml"):
            self.configure(settings)
        for commands in shown(page, heading, "console"):
            self.run("sh", "-ec", commands)

    def configure(self, lines: str) -> None:
        """Changes settings that already have a line in the file, within their section if one is given."""
        file = self.root / SETTINGS
        text, start, end = file.read_text(), 0, None
        for section, line, name in re.findall(r"^(?:\[(\w+)\]|((\w+) = .*))$", lines, re.M):
            if section:
                start = text.index(f"\n[{section}]\n") + 1
                end = text.find("\n[", start)
                continue
            tail = "" if end is None or end < 0 else text[end:]
            part = text[start : len(text) - len(tail)]
            part, changed = re.subn(rf"^#?{name} = .*$", lambda _, line=line: line, part, flags=re.M)
            assert changed == 1, f"{name} is in {changed} lines"
            text = text[:start] + part + tail
            end = None if end is None or end < 0 else start + len(part)
        file.write_text(text)

    def service(self, field: str) -> str:
        """Returns a systemd property of the service."""
        return self.run("systemctl", "show", "--value", f"--property={field}", "facteur")

    def serves(self) -> None:
        """Waits until the service runs."""

        def is_active() -> None:
            assert self.service("ActiveState") == "active", self.log()

        eventually(is_active)

    def log(self) -> str:
        """Returns the service's latest log lines."""
        return self.run("journalctl", "--unit=facteur", "--lines=20", "--output=cat", "--no-pager")


def shown(page: Path, heading: str, language: str) -> list[str]:
    """Returns the code blocks of a language under a heading."""
    [section] = re.findall(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", page.read_text(), re.M | re.S)
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.M | re.S)
