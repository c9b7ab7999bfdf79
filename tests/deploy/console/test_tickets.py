"""A login outlasts a reload, but not the credentials that it stands for."""

import base64
import re

import pytest
import requests
from playwright.sync_api import expect

from .server import PASSWORD, Server
from .visitor import Visitor


def status(server: Server, authorization: str, method: str, path: str) -> int:
    """Makes a request without the browser."""
    url, headers = f"{server.origin}/v1{path}", {"authorization": authorization}
    return requests.request(method, url, headers=headers, verify=server.trusted, timeout=60).status_code


def test_reload_and_new_tab_keep_the_login_and_logout_clears_all(visitor: Visitor, anna: str) -> None:
    visitor.log_in_user(anna)
    visitor.page.reload()
    visitor.sees(anna)
    other = visitor.new_tab("/me/forwarding")
    other.sees("No forward is set")
    ticket = visitor.ticket()
    assert b"Enten" not in visitor.stored().encode() + base64.urlsafe_b64decode(ticket + "==")
    visitor.press("Log out")
    for tab in (visitor, other):
        tab.sees("Log in")
        expect(tab.page.locator("body")).not_to_contain_text(anna)
        assert ticket not in tab.stored()


@pytest.mark.parametrize(("method", "change"), [("PUT", "password"), ("POST", "secure"), ("POST", "suspend")])
def test_ticket_ends_with_the_credentials(
    visitor: Visitor, server: Server, anna: str, method: str, change: str
) -> None:
    visitor.log_in_user(anna)
    ticket = f"Ticket {visitor.ticket()}"
    server.call(method, f"/accounts/{anna}/{change}", None if change == "suspend" else {"password": PASSWORD * 2})
    assert status(server, ticket, "GET", "/me") == 401
    visitor.follow("Forward my mail")
    visitor.sees("The login has ended")
    assert server.call("GET", f"/accounts/{anna}/history?kind=login_failed")["items"] == []


def test_staff_ticket_ends_with_its_token_whose_name_is_reused(visitor: Visitor, server: Server, domain: str) -> None:
    token = server.token(domain, "help-desk")
    visitor.log_in_staff(token)
    assert token not in visitor.stored()
    server.call("DELETE", f"/tokens/{domain}")
    server.token(domain, "site-admin")
    visitor.page.reload()
    visitor.sees("The login has ended")


def test_ticket_is_no_token_and_cannot_be_renewed_or_altered(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.log_in_user(anna)
    user = visitor.ticket()
    visitor.log_in_staff(server.site_token)
    staff = visitor.ticket()
    for ticket, own, other, renewal in ((user, "/me", "/whoami", "/me/ticket"), (staff, "/whoami", "/me", "/ticket")):
        altered = ticket[:20] + ("A" if ticket[20] != "A" else "B") + ticket[21:]
        assert status(server, f"Ticket {ticket}", "GET", own) == 200
        assert status(server, f"Ticket {ticket}", "GET", other) == 401
        assert status(server, f"Ticket {ticket}", "POST", renewal) == 403
        assert status(server, f"Ticket {altered}", "GET", own) == 401
        assert status(server, f"Bearer {ticket}", "GET", own) == 401


def test_only_the_demo_takes_a_token_from_a_link(visitor: Visitor, server: Server) -> None:
    (link,) = re.findall(r"^console: \S+#(\S+)$", server.banner, re.M)
    visitor.open(link)
    visitor.sees("Storage nodes")
    assert visitor.page.url.endswith("#/staff")
    visitor.press("Log out")
    server.call("DELETE", "/tokens/facteur-demo-link")
    visitor.open(f"/staff?token={server.site_token}")
    visitor.sees("API token")
    assert server.site_token not in visitor.page.url


def test_action_of_staff_replaces_their_ticket_and_a_refresh_does_not(
    visitor: Visitor, server: Server, domain: str
) -> None:
    def replacement() -> str:
        return visitor.page.evaluate("JSON.parse(localStorage[`facteur.ticket ${location.origin}`]).replacement")

    visitor.page.clock.install()
    visitor.log_in_staff(server.token(domain, "site-admin"))
    visitor.sees("node")
    first = replacement()
    expiry = slice(5, 13)
    old, new = (base64.urlsafe_b64decode(ticket + "==") for ticket in (visitor.ticket(), first))
    assert old != new and old[expiry] == new[expiry]
    with visitor.page.expect_response("**/v1/site") as refreshed:
        visitor.page.clock.fast_forward("01:00")
    # The page shows this from before the request until the refresh has ended.
    expect(visitor.main).not_to_contain_text("Out of date")
    assert refreshed.value.request.headers["authorization"] == f"Ticket {first}"
    assert refreshed.value.headers["facteur-ticket"] != first
    with visitor.page.expect_response("**/v1/tokens*") as opened:
        visitor.page.evaluate("location.hash = '#/tokens'")
    assert opened.value.request.headers["authorization"] == f"Ticket {first}"
    visitor.sees("Issue token")
    visitor.settle()
    assert replacement() != first
