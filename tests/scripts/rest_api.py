"""A client of the REST API, and access to the node that serves it."""

import imaplib
import json
import os
import subprocess
from pathlib import Path

import requests
from environment import HOST, IMAPS_PORT, PASSWORD, tls, until

URL = f"https://{HOST}:{os.environ['API_PORT']}"
AUTHORITY = os.environ["API_AUTHORITY"]
AUDIT_LOG = Path.home() / "audit.log"
NEW = "another long phrase"


def facteur(*arguments):
    """Runs an admin command and returns its output."""
    command = [os.environ["FACTEUR"], "--config", os.environ["NODE_CONFIG"], *arguments]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout.strip()


class Client(requests.Session):
    def __init__(self, token=None, auth=None):
        super().__init__()
        self.trust_env, self.verify, self.auth, self.token = False, AUTHORITY, auth, token
        if token:
            self.headers["Authorization"] = f"Bearer {token}"

    def send_line(self, line, body=None, **options):
        """Sends a request such as `GET /domains`."""
        method, path = line.split()
        return self.request(method, f"{URL}/v1{path}", json=body, timeout=60, **options)

    def __call__(self, status, line, body=None, **options):
        """Sends a request that must end with this status, and returns the body."""
        response = self.send_line(line, body, **options)
        assert response.status_code == status, (line, response.text)
        return response.json() if response.content else None


def with_token(name, role, *options):
    return Client(facteur("token", "add", name, "--role", role, *options))


def add(client, address, status=201, **options):
    return client(status, "POST /accounts", {"address": address, "password": PASSWORD}, **options)


def login(user, password=PASSWORD, to=""):
    """Returns an IMAP session, or None if the login is refused."""
    session = imaplib.IMAP4_SSL(HOST, IMAPS_PORT, ssl_context=tls(), timeout=50)
    try:
        session.authenticate("PLAIN", lambda _: f"{to}\0{user}\0{password}")
    except imaplib.IMAP4.error:
        return None
    return session


def assert_ends(session):
    assert session.readline().startswith(b"* BYE")


def audited(**fields):
    """Waits for a line of the audit log with these fields."""

    def is_logged():
        lines = AUDIT_LOG.read_text().split("\n")[:-1]
        return any(fields.items() <= json.loads(line).items() for line in lines)

    until(True, is_logged)
