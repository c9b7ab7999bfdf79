"""The server under test, as its operator and mail programs reach it."""

import imaplib
import os
import smtplib
import socket
import ssl
import subprocess
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests
from monitoring.demo import START_SECONDS_MAX, wait_until

ROOT = Path(__file__).resolve().parents[3]
NODE = "node"
NODE_MODULES = ROOT / "target/node/node_modules"
PASSWORD = "grüne Brücke: 17 Enten"


def free_port() -> int:
    """A port for a listener whose address must be known before it starts."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@dataclass
class Server:
    """A standalone demo with the console and an identity provider."""

    program: Path
    directory: Path
    origin: str
    issuer: str
    token_origin: str
    """Where the provider redeems codes."""
    banner: str = ""
    site_token: str = ""

    @property
    def trusted(self) -> str:
        """The file of its CA."""
        return str(self.directory / "tls/ca.pem")

    def token(self, name: str, role: str, *options: str) -> str:
        """Adds an API token, and returns its secret."""
        command = [self.program, "token", "add", name, "--role", role, *options, "--data-dir", self.directory]
        return subprocess.check_output(command, text=True).strip()

    def request(self, token: str, method: str, path: str, body: object = None) -> requests.Response:
        """Calls the REST API."""
        headers = {"authorization": f"Bearer {token}"}
        return requests.request(
            method, f"{self.origin}/v1{path}", json=body, headers=headers, verify=self.trusted, timeout=60
        )

    def with_ticket(self, ticket: str, method: str, path: str, body: object = None) -> requests.Response:
        """Calls the REST API as a console does."""
        headers = {"authorization": f"Ticket {ticket}"}
        return requests.request(
            method, f"{self.origin}/v1{path}", json=body, headers=headers, verify=self.trusted, timeout=60
        )

    def guess_password(self, address: str, client: str) -> None:
        """Fails to log in from behind the trusted proxy."""
        headers, guess = {"x-forwarded-for": client}, (address, "a guess")
        response = requests.get(f"{self.origin}/v1/me", auth=guess, headers=headers, verify=self.trusted, timeout=60)
        assert response.status_code == 401

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Makes a call that must succeed, as a site administrator."""
        response = self.request(self.site_token, method, path, body)
        assert response.ok, response.text
        return response.json() if response.content else None

    def add_account(self, address: str) -> str:
        """Adds an account with `PASSWORD`, and returns its address."""
        self.call("POST", "/accounts", {"address": address, "password": PASSWORD})
        return address

    def listener(self, name: str) -> tuple[str, int]:
        """The host and port of a listener."""
        host, port = tomllib.loads((self.directory / "demo.toml").read_text())["listen"][name][0].split(":")
        return host, int(port)

    def connect(self) -> imaplib.IMAP4:
        """A new IMAP connection."""
        return imaplib.IMAP4_SSL(*self.listener("imaps"), ssl_context=ssl.create_default_context(cafile=self.trusted))

    def imap(self, address: str, password: str = PASSWORD, program: str = "Thunderbird") -> imaplib.IMAP4:
        """Logs in by IMAP."""
        imap = self.connect()
        imap.xatom("ID", f'("name" "{program}")')
        imap.authenticate("PLAIN", lambda _: f"\0{address}\0{password}".encode())
        return imap

    def deliver(self, *addresses: str, name: str = "minutes") -> None:
        """Delivers the message <NAME@example.net>."""
        message = f"From: bob@example.net\r\nMessage-ID: <{name}@example.net>\r\nSubject: {name}\r\n\r\nHello\r\n"
        with smtplib.LMTP(*self.listener("lmtp"), local_hostname="localhost") as lmtp:
            for address in addresses:
                lmtp.sendmail("bob@example.net", address, message)

    def lose_message(self, address: str, name: str = "minutes") -> None:
        """Delivers a message, and expunges it."""
        self.deliver(address, name=name)
        with self.imap(address) as imap:
            imap.select()
            imap.store("*", "+FLAGS", r"(\Deleted)")
            imap.close()

    def messages(self, address: str) -> int:
        """The number of messages in an account."""
        return int(self.call("GET", f"/accounts/{address}")["usage"]["messages"])


@contextmanager
def running(facteur: Path, directory: Path, further_settings: list[str]) -> Iterator[Server]:
    """Starts a server and its identity provider."""
    address = f"127.0.0.1:{free_port()}"
    with ExitStack() as stack:
        command = [NODE, Path(__file__).with_name("provider.cjs"), f"https://{address}/console"]
        variables = os.environ | {"NODE_PATH": str(NODE_MODULES)}
        provider = stack.enter_context(subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True))
        stack.callback(provider.kill)
        issuer, token_origin = next(line.split() for line in provider.stdout or () if line.startswith("http"))
        settings = [
            f"listen.api={address}",
            "listen.http_trusted_proxies=127.0.0.1",
            "limits.api_requests_per_second_max=10000",
            f"oauth.issuer={issuer}",
            f"oauth.keys_url={issuer}/jwks",
            "oauth.audiences=mail",
            *further_settings,
        ]
        server = Server(facteur, directory / "data", f"https://{address}", issuer, token_origin)
        command = [facteur, "serve", "--demo", "--data-dir", server.directory, *(f"--set={one}" for one in settings)]
        output = directory / "output"
        process = stack.enter_context(subprocess.Popen(command, stdout=stack.enter_context(output.open("w"))))
        stack.callback(process.kill)
        wait_until(lambda: process.poll() is not None or "stop:" in output.read_text(), START_SECONDS_MAX, "the start")
        server.banner = output.read_text()
        server.site_token = server.token("tests", "site-admin")
        yield server
