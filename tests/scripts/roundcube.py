"""Runs Debian's Roundcube on PHP's built-in web server, and drives it with a headless HTTP client."""

import http.cookiejar
import json
import os
import re
import signal
import sqlite3
import subprocess
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from environment import HOST, IMAPS_PORT, PASSWORD, USER

PROGRAM = Path("/usr/share/roundcube")
PAGES = Path("/var/lib/roundcube/public_html")
SETTINGS = Path("/etc/roundcube")
# Bundled plugins, and those provided to operators.
PLUGINS = (PROGRAM / "plugins", Path(__file__).resolve().parents[2] / "deploy/roundcube")


class Roundcube:
    """Context manager for a Roundcube with its own configuration and database under the current directory. It serves
    the given number of users concurrently."""

    def __init__(self, people=1, **settings):
        port = int(os.environ["WEB_PORT"])
        self.address = f"http://127.0.0.1:{port}/"
        self.folder = folder = Path(tempfile.mkdtemp(prefix="roundcube-", dir=Path.cwd()))
        database = sqlite3.connect(folder / "database")
        database.executescript((PROGRAM / "SQL/sqlite.initial.sql").read_text())
        database.close()
        self.log = folder / "imap.log"
        trusted = {"cafile": os.environ["AUTHORITY"], "verify_peer": True, "verify_peer_name": True}
        settings = {
            "db_dsnw": f"sqlite:///{folder}/database",
            "imap_host": f"ssl://{HOST}:{IMAPS_PORT}",
            "imap_conn_options": {"ssl": trusted},
            "des_key": "24 letters for the tests",
            "log_dir": f"{folder}/",
            "temp_dir": f"{folder}/",
            # Log the IMAP traffic.
            "imap_debug": True,
            "language": "en_US",
            "skin": "elastic",
            "plugins": ["acl"],
        } | settings
        text = f"<?php $config = json_decode(<<<'END'\n{json.dumps(settings)}\nEND, true);\n"
        (folder / "config.inc.php").write_text(text)
        for name in ("defaults.inc.php", "mimetypes.php"):
            (folder / name).symlink_to(SETTINGS / name)
        plugins = folder / "plugins"
        plugins.mkdir()
        for place in PLUGINS:
            for plugin in place.iterdir():
                (plugins / plugin.name).symlink_to(plugin)
        first = folder / "first.php"
        first.write_text(f"<?php define('RCUBE_PLUGINS_DIR', '{plugins}/');\n")
        variables = {"ROUNDCUBE_CONFIG_DIR": str(folder)}
        if people > 1:
            variables["PHP_CLI_SERVER_WORKERS"] = str(people)
        self.server = subprocess.Popen(
            ["php", "-d", f"auto_prepend_file={first}", "-S", f"127.0.0.1:{port}", "-t", PAGES],
            env=os.environ | variables,
            stdout=subprocess.DEVNULL,
            stderr=(folder / "php.log").open("w"),
        )

    def __enter__(self):
        deadline = time.monotonic() + 30
        while True:
            try:
                urllib.request.urlopen(self.address).close()
                return self
            except urllib.error.URLError:
                assert self.server.poll() is None and time.monotonic() < deadline, self.complaints()
                time.sleep(0.05)

    def __exit__(self, failure, *_):
        server = self.server.pid
        workers = Path(f"/proc/{server}/task/{server}/children").read_text().split()
        for process in (server, *map(int, workers)):
            os.kill(process, signal.SIGKILL)
        self.server.wait()
        if failure:
            print(self.complaints())

    def errors(self):
        """Returns Roundcube's logged errors."""
        log = self.folder / "errors.log"
        return log.read_text() if log.exists() else ""

    def complaints(self):
        """Returns the errors of PHP and Roundcube, and the end of the IMAP log."""
        logs = [self.folder / name for name in ("php.log", "errors.log", "imap.log")]
        return "\n".join(log.read_text(errors="replace")[-5000:] for log in logs if log.exists())

    def commands(self):
        """Returns the commands sent since the last call, without their tags."""
        return re.findall(r" C: A\d+ (.*)", self.dialogue())

    def traffic(self):
        """Returns the number of plaintext bytes received from the server since the last call."""
        heard = re.findall(r"^\[[^]]*\]: <\w+> \[\w+\] S: (.*?)\n(?=\[\d|$)", self.dialogue(), re.DOTALL | re.MULTILINE)
        # Long lines end with a note of how much the log omitted.
        left_out = [re.search(r"\.\.\. \[truncated (\d+) bytes\]$", line) for line in heard]
        return sum(len(line) for line in heard) + sum(int(found[1]) - len(found[0]) for found in left_out if found)

    def dialogue(self):
        """Returns the traffic logged since the last call."""
        text = self.log.read_text(errors="replace")
        self.log.write_text("")
        return text


class Browser:
    """A user's session: its cookies and request token. `client` is the client address reported by a reverse proxy
    in front of Roundcube."""

    def __init__(self, roundcube, user=USER, password=PASSWORD, client=None):
        self.address = roundcube.address
        cookies = http.cookiejar.CookieJar()
        self.opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(cookies))
        if client:
            self.opener.addheaders.append(("X-Forwarded-For", client))
        self.token = ""
        self.token = environment(self.page())["request_token"]
        fields = {"_task": "login", "_action": "login", "_user": user, "_pass": password}
        page = self.page({"_task": "login"}, fields)
        self.environment = environment(page)
        assert self.environment["task"] == "mail", page
        self.token = self.environment["request_token"]

    def get(self, query=None, fields=None):
        """Returns the response body for a URL; fields are posted as a form."""
        url = f"{self.address}?{urllib.parse.urlencode((query or {}) | {'_token': self.token})}"
        body = urllib.parse.urlencode(fields | {"_token": self.token}).encode() if fields else None
        with self.opener.open(urllib.request.Request(url, body), timeout=60) as answer:
            return answer.read()

    def page(self, query=None, fields=None):
        """Returns a page as text."""
        return self.get(query, fields).decode()

    def ask(self, task, action, fields=None, **query):
        """Sends an AJAX request, and returns the JavaScript calls in the response."""
        query = {"_task": task, "_action": action, "_remote": 1} | {f"_{name}": value for name, value in query.items()}
        url = f"{self.address}?{urllib.parse.urlencode(query)}"
        form = {f"_{name}": value for name, value in (fields or {}).items()} | {"_remote": 1}
        body = urllib.parse.urlencode(form).encode() if fields else None
        request = urllib.request.Request(url, body, {"X-Roundcube-Request": self.token})
        with self.opener.open(request, timeout=60) as answer:
            answer = json.load(answer)
        return Answer(answer.get("env", {}), calls(answer["exec"]))

    def list_inbox(self, **options):
        """Saves list options such as `sort` and `threads`, as Roundcube's script does, and then lists INBOX."""
        value = {f"value[{name}]": value for name, value in (options | {"mbox": "INBOX"}).items()}
        self.ask("mail", "save-pref", {"name": "list_params"} | value)
        return self.ask("mail", "list", mbox="INBOX")

    def save_draft(self, text, instead_of=""):
        """Saves a draft, replacing the one with the given UID if any. Returns the page."""
        page = self.page({"_task": "mail", "_action": "compose"})
        [identity] = re.findall(r'<select name="_from".*?<option value="(\d+)"', page, re.DOTALL)
        fields = {
            "_task": "mail",
            "_action": "send",
            "_id": environment(page)["compose_id"],
            "_draft": 1,
            "_draft_saveid": instead_of,
            "_from": identity,
            "_to": "ada@example.net",
            "_subject": "Thanks",
            "_message": text,
        }
        return self.page({"_task": "mail"}, fields)


class Answer:
    """The page updates in an AJAX response."""

    def __init__(self, environment, calls):
        self.environment = environment
        self.calls = calls

    def arguments(self, name):
        """Returns the arguments of each call of a function."""
        return [arguments for called, arguments in self.calls if called == name]

    def rows(self):
        """Returns the messages of the list: UID, columns and flags."""
        return [row[:3] for row in self.arguments("add_message_row")]

    def subjects(self):
        """Returns the subjects of the list."""
        return [columns["subject"] for _, columns, _ in self.rows()]

    def told(self):
        """Returns the notifications shown to the user, each with its type."""
        return [(arguments[1], arguments[0]) for arguments in self.arguments("display_message")]


def environment(page):
    """Returns the environment that a page's script sets on load."""
    _, _, rest = page.partition("rcmail.set_env(")
    assert rest, page
    return json.JSONDecoder().raw_decode(rest)[0]


def calls(script):
    """Parses calls such as `this.name(1,"a",{});`, where each argument is JSON."""
    found = []
    decoder = json.JSONDecoder()
    for line in script.splitlines():
        call = re.match(r"this\.([\w.]+)\(", line)
        if not call:
            continue
        arguments, place = [], call.end()
        while line[place] != ")":
            argument, place = decoder.raw_decode(line, place + (line[place] == ","))
            arguments.append(argument)
        found.append((call[1], arguments))
    return found
