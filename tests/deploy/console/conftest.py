"""One server, identity provider and browser for all tests; each test has its own domain and browser profile."""

import itertools
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from monitoring.demo import START_SECONDS_MAX, wait_until
from playwright.sync_api import Browser, expect, sync_playwright

from .server import NODE, NODE_MODULES, Server, free_port
from .visitor import Visitor

DOMAIN_NUMBERS = itertools.count(1)
expect.set_options(timeout=30_000)


@pytest.fixture(scope="package")
def server(facteur: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """The running server."""
    directory = tmp_path_factory.mktemp("console")
    address = f"127.0.0.1:{free_port()}"
    with ExitStack() as stack:
        # The wheel's launcher would not pass a signal on.
        node = subprocess.check_output([NODE, "--print", "process.execPath"], text=True).strip()
        command = [node, Path(__file__).with_name("provider.cjs"), f"https://{address}/console"]
        variables = os.environ | {"NODE_PATH": str(NODE_MODULES)}
        provider = stack.enter_context(subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True))
        stack.callback(provider.kill)
        issuer = next(line.strip() for line in provider.stdout or () if line.startswith("http"))
        # A vacation reply needs a smarthost, although these tests send none.
        smarthost = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        settings = [
            f"submission.smarthost=127.0.0.1:{smarthost.getsockname()[1]}",
            f"listen.api={address}",
            "listen.http_trusted_proxies=127.0.0.1",
            "limits.api_requests_per_second_max=10000",
            "console.enabled=true",
            "console.client_id=console",
            f"oauth.issuer={issuer}",
            f"oauth.keys_url={issuer}/jwks",
            "oauth.audiences=mail",
        ]
        server = Server(facteur, directory / "data", f"https://{address}", issuer)
        command = [facteur, "serve", "--demo", "--data-dir", server.directory, *(f"--set={one}" for one in settings)]
        output = directory / "output"
        process = stack.enter_context(subprocess.Popen(command, stdout=stack.enter_context(output.open("w"))))
        stack.callback(process.kill)
        wait_until(lambda: process.poll() is not None or "stop:" in output.read_text(), START_SECONDS_MAX, "the start")
        server.site_token = server.token("tests", "site-admin")
        yield server


@pytest.fixture(scope="package")
def browser() -> Iterator[Browser]:
    """The system's Chromium, which can reach only loopback."""
    chromium = shutil.which("chromium")
    assert chromium, "Chromium is missing; run `bash .ci/install --packages`"
    options = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=options)


@pytest.fixture
def visitor(browser: Browser, server: Server) -> Iterator[Visitor]:
    """A tab in which no script may fail, and no request may leave the origin."""
    with browser.new_context(ignore_https_errors=True, locale="en-GB", timezone_id="Europe/Paris") as context:
        visitor = Visitor(context.new_page(), server.origin)
        yield visitor
    allowed = tuple(f"{origin}/" for origin in (visitor.origin, *visitor.other_origins))
    assert [url for url in visitor.requests if not url.startswith(allowed)] == []
    assert visitor.errors == []


@pytest.fixture
def domain(server: Server) -> str:
    """A new domain."""
    return str(server.call("POST", "/domains", {"name": f"customer{next(DOMAIN_NUMBERS)}.example"})["name"])


@pytest.fixture
def anna(server: Server, domain: str) -> str:
    """The address of an account in that domain."""
    return server.add_account(f"anna@{domain}")
