"""Runs Debian's Thunderbird headless, driven through Marionette (JSON over a loopback socket)."""

import base64
import collections
import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

from environment import IMAPS_PORT, PASSWORD, USER, until
from wire_log import print_tails

PROGRAM = "/usr/lib/thunderbird/thunderbird"
LIBRARY = Path(__file__).with_name("thunderbird.js")

# The functions in Thunderbird's IMAP log that make up the wire log, with their labels there.
EVENTS = {"SendData": "C", "CreateNewLineFromSocket": "S", "HandleIdleResponses": "IDLE"}

# An account as the setup wizard would create it, with prompts and calls to Mozilla disabled.
SETTINGS = {
    "mail.accountmanager.accounts": "account1,account2",
    "mail.accountmanager.defaultaccount": "account1",
    "mail.accountmanager.localfoldersserver": "server2",
    "mail.account.account1.identities": "id1",
    "mail.account.account1.server": "server1",
    "mail.account.account2.server": "server2",
    "mail.identity.id1.fullName": "Alice",
    "mail.identity.id1.useremail": USER,
    "mail.identity.id1.valid": True,
    "mail.identity.id1.compose_html": False,
    "mail.server.server1.type": "imap",
    "mail.server.server1.hostname": "127.0.0.1",
    "mail.server.server1.port": IMAPS_PORT,
    "mail.server.server1.socketType": 3,
    "mail.server.server1.authMethod": 3,
    "mail.server.server1.userName": USER,
    "mail.server.server1.name": "Account",
    # Check for new mail only on a click; otherwise rely on IDLE (RFC 2177).
    "mail.server.server1.check_new_mail": False,
    "mail.server.server1.login_at_startup": False,
    "mail.server.server2.type": "none",
    "mail.server.server2.hostname": "Local Folders",
    "mail.server.server2.userName": "nobody",
    "mail.server.server2.name": "Local Folders",
    "marionette.port": 0,
    "app.donation.eoy.version.viewed": 999,
    "app.update.enabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    "mail.provider.suppress_dialog_on_startup": True,
    "mail.rights.version": 1,
    "mail.shell.checkDefaultClient": False,
    "mailnews.start_page.enabled": False,
    "mailnews.start_page_override.mstone": "ignore",
}


class Thunderbird:
    """Context manager for a Thunderbird with its own profile under the current directory."""

    def __init__(self):
        self.profile = Path(tempfile.mkdtemp(prefix="thunderbird-", dir=Path.cwd()))
        lines = (f"user_pref({json.dumps(name)}, {json.dumps(value)});\n" for name, value in SETTINGS.items())
        (self.profile / "user.js").write_text("".join(lines))
        arguments = ["--headless", "--no-remote", "--marionette", "--remote-allow-system-access", "--profile"]
        self.arguments = [PROGRAM, *arguments, self.profile]
        self.log = self.profile / "output.log"
        self.imap_log = self.profile / "imap.moz_log"

    def __enter__(self):
        self.start()
        self.trust(os.environ["AUTHORITY"])
        self.do("remember", USER, PASSWORD)
        return self

    def trust(self, file):
        """Trusts the CA in a file."""
        self.do("trust", base64.b64encode(ssl.PEM_cert_to_DER_cert(Path(file).read_text())).decode())

    def __exit__(self, failure, *_):
        if failure:
            self.process.kill()
            self.process.wait()
            print_tails(self.wire_log())
        else:
            self.quit()

    def wire_log(self):
        """Returns what it has sent and read, and its decisions in IDLE, by connection state, such as "S-INBOX"."""
        text = self.imap_log.read_text(errors="replace")
        lines = collections.defaultdict(list)
        for when, state, event, data in re.findall(r"(\S+) UTC .*?:127\.0\.0\.1:([^:\n]+):(\w+): (.*)", text):
            if event in EVENTS:
                lines[state].append(f"{when} {EVENTS[event]}: {data}")
        return lines

    def inbox_log(self):
        """Returns the wire log while INBOX was selected."""
        return self.wire_log()["S-INBOX"]

    def wait_for_idle(self):
        """Waits until it listens for updates of INBOX.

        Thunderbird sends IDLE two seconds after its last command. It reads the continuation, asks to be woken by more
        input, and only then notes that it is idling (nsImapProtocol::Idle). If an update arrives in between, it
        discards the wake-up and reads nothing more until its next command. No server can rule that out.
        """
        until(True, lambda: self.inbox_log()[-1].endswith("idle mode async waiting") and self.imap_threads_sleep())

    def imap_threads_sleep(self):
        """Returns whether every IMAP thread is blocked, and so has finished the step that it logged last."""
        for thread in Path(f"/proc/{self.process.pid}/task").iterdir():
            # Other threads come and go.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                _, name, state, *_ = (thread / "stat").read_text().split()
                if name == "(IMAP)" and state != "S":
                    return False
        return True

    def start(self):
        """Starts it and waits for its main window."""
        environment = {
            "HOME": str(self.profile),
            "MOZ_CRASHREPORTER_DISABLE": "1",
            "MOZ_LOG": "IMAP:3,timestamp,sync,append",
            "MOZ_LOG_FILE": str(self.imap_log),
            # Apply Marionette's preferences, which disable requests to Mozilla's servers.
            "MOZ_REMOTE_SETTINGS_DEVTOOLS": "1",
        }
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self.arguments, env=os.environ | environment, stdout=log, stderr=subprocess.STDOUT
            )
        port = self.profile / "MarionetteActivePort"
        deadline = time.monotonic() + 90
        while not (port.exists() and port.read_text()):
            assert self.process.poll() is None and time.monotonic() < deadline, self.log.read_text()
            time.sleep(0.05)
        self.socket = socket.create_connection(("127.0.0.1", int(port.read_text())), timeout=120)
        self.stream = self.socket.makefile("rb")
        self.number = 0
        self.read()
        self.command("WebDriver:NewSession", {})
        self.command("Marionette:SetContext", {"value": "chrome"})
        self.command("WebDriver:SetTimeouts", {"script": 60_000})

    def quit(self):
        """Quits as the menu command does, and keeps the profile for the next start."""
        self.command("Marionette:Quit", {"flags": ["eAttemptQuit"]})
        self.process.wait(timeout=60)

    def command(self, name, parameters):
        """Sends a Marionette command and returns its result."""
        self.number += 1
        packet = json.dumps([0, self.number, name, parameters])
        self.socket.sendall(f"{len(packet)}:{packet}".encode())
        _, _, error, result = self.read()
        assert error is None, error
        return result

    def read(self):
        """Reads the next message: its length in bytes, a colon, and the JSON payload."""
        size = b""
        while letter := self.stream.read(1).strip(b":"):
            size += letter
        return json.loads(self.stream.read(int(size)))

    def do(self, name, *parameters):
        """Calls a function of thunderbird.js in the main window and returns its result."""
        script = {"script": LIBRARY.read_text(), "args": [name, *parameters]}
        return self.command("WebDriver:ExecuteScript", script)["value"]
