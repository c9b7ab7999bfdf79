"""One server, identity provider and browser for all tests; each test has its own domain and browser profile."""

import itertools
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from monitoring.demo import wait_until
from playwright.sync_api import Browser, expect, sync_playwright

from .server import ROOT, Server, free_port, running
from .visitor import Visitor

DOMAIN_NUMBERS = itertools.count(1)
expect.set_options(timeout=30_000)


@pytest.fixture(scope="package")
def server(facteur: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """The running server."""
    # A quota warning would be one more message in the full accounts whose mail is counted.
    settings = ["console.client_id=console", "quota.warnings="]
    with running(facteur, tmp_path_factory.mktemp("console"), settings) as server:
        yield server


@pytest.fixture(scope="package")
def browser() -> Iterator[Browser]:
    """The system's Chromium, which can reach only loopback."""
    # The full browser would spend two seconds of CPU time on the window of each test.
    chromium = shutil.which("chromium-headless-shell")
    assert chromium, "Chromium is missing; run `bash .ci/install --packages`"
    options = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=options)


@pytest.fixture
def locale() -> str:
    """The browser's language."""
    return "en-GB"


@pytest.fixture
def visitor(browser: Browser, server: Server, locale: str) -> Iterator[Visitor]:
    """A tab in which no script may fail, and no request may leave the origin."""
    with browser.new_context(ignore_https_errors=True, locale=locale, timezone_id="Europe/Paris") as context:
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


@pytest.fixture
def proxy(server: Server, tmp_path: Path) -> Iterator[str]:
    """The address of nginx, with the manual's configuration."""
    address = f"127.0.0.1:{free_port()}"
    (recipe,) = re.findall(r"```nginx\n(.*?)```", (ROOT / "docs/operate/console.md").read_text(), re.S)
    replacements = {
        "listen 443": f"listen {address}",
        "https://storage-1.example.org:8443": server.origin,
        "/etc/nginx/tls/account": f"{server.directory}/tls/server",
        "/etc/ssl/certs/ca-certificates.crt": server.trusted,
        "mail.example.org": "localhost",
    }
    for example, actual in replacements.items():
        assert example in recipe
        recipe = recipe.replace(example, actual)
    paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    config = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths} {recipe} }}"
    (tmp_path / "nginx.conf").write_text(config)
    with subprocess.Popen(["/usr/sbin/nginx", "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"]) as process:
        try:
            wait_until((tmp_path / "pid").exists, 30, "nginx listens")
            yield address
        finally:
            process.kill()
