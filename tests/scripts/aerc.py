"""Runs aerc in a terminal, with its configuration under the current directory."""

import os
from pathlib import Path
from urllib.parse import quote

from environment import HOST, IMAPS_PORT, PASSWORD, USER
from terminal import Terminal

SETTINGS = """
[ui]
completion-popovers = false
index-format = %-8.8n %Z %s
dirlist-delay = 0s

[compose]
editor = sh -c 'echo "As ever" >> "$0"'

[filters]
text/plain = cat
"""
ACCOUNT = """
[far]
source = imaps://{login}@{host}:{port}
outgoing = sh -c 'cat > sent'
from = Alice <{user}>
copy-to = Sent
cache-headers = true
"""


def configure(port=IMAPS_PORT):
    """Writes aerc's configuration."""
    for name in ("CACHE_HOME", "CONFIG_HOME", "DATA_HOME", "RUNTIME_DIR"):
        os.environ[f"XDG_{name}"] = str(Path.cwd())
    folder = Path("aerc")
    folder.mkdir()
    (folder / "aerc.conf").write_text(SETTINGS, encoding="utf-8")
    accounts = folder / "accounts.conf"
    login = f"{quote(USER)}:{quote(PASSWORD)}"
    accounts.write_text(ACCOUNT.format(login=login, host=HOST, port=port, user=USER), encoding="utf-8")
    accounts.chmod(0o600)
    os.environ["SSL_CERT_FILE"] = os.environ["AUTHORITY"]


def listed(screen):
    """Returns the last word of each row of the message list."""
    return [line.split()[-1] for line in screen.splitlines()[1:-1] if line[20:].strip()]


class Aerc(Terminal):
    """Drives aerc through its commands."""

    def __init__(self):
        super().__init__("aerc")

    def do(self, *commands):
        """Enters commands."""
        for command in commands:
            self.press(f":{command}\r")

    def lists(self, *subjects):
        """Waits until the message list shows these subjects in this order."""
        self.shows(f"the messages {subjects}", lambda text: listed(text) == list(subjects))
