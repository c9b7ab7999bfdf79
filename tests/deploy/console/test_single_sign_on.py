"""Logins through oidc-provider, an independent implementation of OpenID Connect."""

import base64
import hashlib
import time
from pathlib import Path
from urllib.parse import parse_qs, urlencode, urlsplit

import pytest
import requests
from monitoring.demo import wait_until
from playwright.sync_api import expect

from .server import Server, running
from .visitor import Visitor


@pytest.fixture(autouse=True)
def allow_provider(visitor: Visitor, server: Server) -> None:
    """Only these tests may reach the provider."""
    visitor.other_origins += [server.issuer, server.token_origin]


def authenticate(visitor: Visitor, name: str) -> None:
    """Fills in the provider's form."""
    visitor.page.get_by_label("Who").fill(name)
    visitor.page.keyboard.press("Enter")


def sign_on(visitor: Visitor, name: str) -> None:
    """Logs in at the provider, which must ask who it is."""
    visitor.page.get_by_role("button", name="Use single sign-on").click()
    authenticate(visitor, name)


def test_staff_need_a_role_and_return_to_their_link(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.open(f"/accounts/{anna}/folders")
    sign_on(visitor, "staff-17")
    expect(visitor.main).to_contain_text("staff-17 has no role here")
    server.token("carla", "help-desk", "--issuer", server.issuer, "--subject", "staff-17")
    sign_on(visitor, "staff-17")
    visitor.sees(anna, "Free up space")
    assert visitor.page.evaluate("[location.search, sessionStorage.length, localStorage.length]") == ["", 0, 1]
    assert f"{server.token_origin}/token" in visitor.requests
    server.call("DELETE", "/tokens/carla")
    visitor.press("Refresh")
    visitor.sees("Log in")


@pytest.mark.long
def test_user_authenticates_again_after_securing_and_logout(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.open("/me")
    sign_on(visitor, anna)
    visitor.sees(anna)
    (login,) = server.call("GET", f"/accounts/{anna}/history?kind=login")["items"]
    assert login["actor"]["protocol"] == "api"
    server.call("POST", f"/accounts/{anna}/secure", {"password": "another long password"})
    secured = time.time()
    visitor.page.reload()
    visitor.sees("The login has ended")
    wait_until(lambda: int(time.time()) > secured, 5, "the next second, which is the unit of auth_time")
    for _ in range(2):
        sign_on(visitor, anna)
        visitor.sees(anna)
        visitor.press("Log out")


@pytest.mark.long
def test_provider_is_asked_twice_for_a_new_login_and_logged_if_it_ignores_both(
    visitor: Visitor, facteur: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    with running(facteur, tmp_path, ["console.client_id=lax"]) as own:
        visitor.origin = own.origin
        visitor.other_origins += [own.issuer, own.token_origin]
        visitor.open("/me")
        sign_on(visitor, "demo@example.org")
        visitor.sees("demo@example.org")
        visitor.press("Log out")
        visitor.page.get_by_role("button", name="Use single sign-on").click()
        visitor.sees("demo@example.org")
    queries = [parse_qs(urlsplit(url).query) for url in visitor.requests if url.startswith(f"{own.issuer}/auth?")]
    assert [(query.get("prompt"), query["max_age"]) for query in queries] == [(None, ["86400"]), (["login"], ["0"])]
    assert "the identity provider has ignored `max_age`" in capfd.readouterr().err


@pytest.mark.long
def test_earlier_sign_on_is_repeated_before_a_lasting_change(visitor: Visitor, server: Server, domain: str) -> None:
    """Case 290."""
    user = server.add_account(f"early@{domain}")
    visitor.open("/me/devices")
    sign_on(visitor, user)
    visitor.sees("App passwords")
    for method, path, body, expected in (
        ("PUT", "forward", {"targets": ["thief@example.net"], "keep_copy": True}, 403),
        ("PATCH", "forward", {"add": ["thief@example.net"]}, 403),
        ("PATCH", "forward", {"remove": ["thief@example.net"]}, 204),
        ("PUT", "vacation", {"text": "Away."}, 204),
        ("POST", "archive/token", None, 403),
    ):
        assert server.with_ticket(visitor.ticket(), method, f"/me/{path}", body).status_code == expected
    visitor.press("Add app password")
    visitor.dialog.get_by_label("Name", exact=True).fill("phone")
    visitor.page.keyboard.press("Enter")
    with visitor.page.context.expect_page() as opened:
        visitor.page.get_by_role("button", name="Use single sign-on").click()
    authenticate(Visitor(opened.value, visitor.origin), user)
    expect(visitor.page.get_by_role("dialog", name="App password for phone")).to_be_visible()
    with server.imap(user, visitor.take_code()) as imap:
        imap.select()
        assert imap.search(None, "SUBJECT", '"app password"')[1] == [b"1"]


def test_id_token_is_no_more_recent_than_its_login(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    def id_token(name: str) -> str:
        visitor.page.context.clear_cookies()
        visitor.open("/me")
        with visitor.page.expect_request("**/v1/me/ticket") as asked:
            sign_on(visitor, name)
        visitor.sees(name)
        visitor.page.evaluate("localStorage.clear()")
        return asked.value.headers["authorization"].removeprefix("Bearer ")

    early = server.add_account(f"early@{domain}")
    tokens = {name: id_token(name) for name in (early, anna)}
    for number, name in enumerate(tokens):
        server.token(f"{number}.{domain}", "site-admin", "--issuer", server.issuer, "--subject", name)
    assert server.request(tokens[early], "GET", "/me").ok
    for method, path, body in (
        ("POST", "/me/archive/token", None),
        ("POST", "/me/app-passwords", {"name": "phone"}),
        ("POST", "/tokens", {"name": f"spare.{domain}", "role": "site-admin", "domains": []}),
        ("PUT", f"/accounts/{anna}/password", {"password": "a thief's long password"}),
    ):
        refusal = server.request(tokens[early], method, path, body)
        assert (refusal.status_code, refusal.json().get("code")) == (403, "login_too_old"), path
        assert server.request(tokens[anna], method, path, body).ok, path


def test_earlier_sign_on_of_staff_issues_no_token(visitor: Visitor, server: Server, domain: str) -> None:
    server.token(domain, "site-admin", "--issuer", server.issuer, "--subject", f"early-{domain}")
    visitor.open("/tokens")
    sign_on(visitor, f"early-{domain}")
    visitor.sees("Issue token")
    refusal = server.with_ticket(
        visitor.ticket(), "POST", "/tokens", {"name": "spare", "role": "site-admin", "domains": []}
    )
    assert (refusal.status_code, refusal.json()["code"]) == (403, "login_too_old")


def test_staff_who_have_been_away_make_no_lasting_change(
    visitor: Visitor, server: Server, domain: str, anna: str
) -> None:
    server.token(domain, "site-admin", "--issuer", server.issuer, "--subject", f"early-{domain}")
    visitor.open("/tokens")
    sign_on(visitor, f"early-{domain}")
    visitor.sees("Issue token")
    for method, path, body in (
        ("PUT", f"/accounts/{anna}/password", {"password": "a thief's long password"}),
        ("PUT", f"/accounts/{anna}/aliases/*@{domain}", None),
        ("POST", "/teams", {"address": f"all@{domain}", "targets": ["thief@example.net"]}),
        ("DELETE", f"/accounts/{anna}", None),
        ("POST", f"/accounts/{anna}/purge", None),
        ("POST", f"/accounts/{anna}/mail/remove", {"mailbox": "INBOX", "evict": True, "expect": 1, "id": "x"}),
    ):
        refusal = server.with_ticket(visitor.ticket(), method, path, body)
        assert (refusal.status_code, refusal.json()["code"]) == (403, "login_too_old"), path
    suspended = server.with_ticket(visitor.ticket(), "POST", f"/accounts/{anna}/suspend")
    assert suspended.ok and "facteur-ticket" not in suspended.headers


def test_earlier_sign_on_of_staff_adds_no_member(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    server.token(domain, "site-admin", "--issuer", server.issuer, "--subject", f"early-{domain}")
    server.call("POST", "/teams", {"address": f"info@{domain}", "targets": [anna]})
    visitor.open("/tokens")
    sign_on(visitor, f"early-{domain}")
    visitor.sees("Issue token")
    for method, path, body in [
        ("POST", "/accounts", {"address": f"support@{domain}", "members": [anna]}),
        ("PATCH", f"/accounts/{anna}/members", {"add": [f"ben@{domain}"]}),
        ("POST", f"/teams/info@{domain}/convert", None),
    ]:
        refusal = server.with_ticket(visitor.ticket(), method, path, body)
        assert (refusal.status_code, refusal.json()["code"]) == (403, "login_too_old")


def test_browser_finds_the_endpoints_if_the_server_cannot(visitor: Visitor, server: Server, anna: str) -> None:
    # Chromium would not let a page from an intercepted response reach loopback.
    visitor.page.add_init_script(
        "const parse = JSON.parse; JSON.parse = (text) => parse(text, (key, old) => /Endpoint$/.test(key) ? null : old)"
    )
    visitor.open("/me")
    sign_on(visitor, anna)
    visitor.sees(anna)
    assert f"{server.issuer}/.well-known/openid-configuration" in visitor.requests


def test_unverified_address_is_named_as_the_cause(visitor: Visitor, server: Server, domain: str) -> None:
    visitor.open("/me")
    sign_on(visitor, server.add_account(f"unverified@{domain}"))
    visitor.sees("has not verified this address")


@pytest.mark.long
def test_provider_publishes_under_its_own_name_with_a_secret(visitor: Visitor, facteur: Path, tmp_path: Path) -> None:
    (tmp_path / "secret").write_bytes(b"s3cret: +/&\r\n")
    (tmp_path / "logo").write_text('<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>')
    settings = {
        "client_id": "confidential",
        "client_secret_file": tmp_path / "secret",
        "name": "Poste </script> & Fils",
        "logo_file": tmp_path / "logo",
        "help_url": "https://help.example.org/",
    }
    with running(facteur, tmp_path, [f"console.{name}={value}" for name, value in settings.items()]) as own:
        visitor.origin = own.origin
        visitor.other_origins.append(own.issuer)
        visitor.open("/me")
        sign_on(visitor, "demo@example.org")
        visitor.sees("demo@example.org")
        assert f"{own.origin}/console/code" in visitor.requests
        assert "s3cret" not in visitor.page.content()
        assert visitor.page.title() == f"demo@example.org · {settings['name']}"
        expect(visitor.page.locator(".brand img")).to_have_js_property("naturalWidth", 7)
        expect(visitor.page.get_by_role("link", name="Help")).to_have_attribute("href", str(settings["help_url"]))
        visitor.audit()


@pytest.mark.parametrize("name", ["state", "nonce", "verifier"])
def test_response_to_another_login_is_refused(visitor: Visitor, anna: str, name: str) -> None:
    visitor.page.add_init_script(f"""
        const key = "facteur.pending-login";
        if (location.search.includes("code="))
            sessionStorage[key] = sessionStorage[key].replace('"{name}":"', '$&other');
    """)
    visitor.open("/me")
    sign_on(visitor, anna)
    visitor.sees("Single sign-on failed")
    assert not any("/v1/" in url and not url.endswith("openapi.json") for url in visitor.requests)


def test_token_of_a_mail_client_opens_nothing(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    server.token(domain, "site-admin", "--issuer", server.issuer, "--subject", anna)
    verifier = "v" * 43
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=")
    client = {"client_id": "mail", "redirect_uri": f"{server.issuer}/mail-client"}
    query = {
        "response_type": "code",
        "scope": "openid email",
        "code_challenge": challenge,
        "code_challenge_method": "S256",
    }
    visitor.page.goto(f"{server.issuer}/auth?{urlencode(client | query)}")
    authenticate(visitor, anna)
    visitor.page.wait_for_url("**/mail-client?*")
    (code,) = parse_qs(urlsplit(visitor.page.url).query)["code"]
    grant = {"grant_type": "authorization_code", "code": code, "code_verifier": verifier}
    token = requests.post(f"{server.issuer}/token", client | grant, timeout=30).json()["id_token"]
    with server.connect() as imap:
        imap.authenticate("XOAUTH2", lambda _: f"user={anna}\1auth=Bearer {token}\1\1".encode())
    for path in ("/me", "/whoami"):
        assert server.request(token, "GET", path).json()["code"] == "invalid_token"
