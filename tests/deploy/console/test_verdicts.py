"""An account's first screen says what it has seen, and nothing without a cause."""

import subprocess
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from playwright.sync_api import expect

from .server import Server
from .visitor import Visitor

HOME = "192.0.2.1"
STRANGER = "203.0.113.9"


def event(kind: str, hours: float, address: str, count: int = 1, detail: str | None = None) -> dict[str, Any]:
    """An item of the history from that many hours ago."""
    time = (datetime.now(UTC) - timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")
    actor = {"party": "owner", "address": address, "protocol": "imap"}
    times = {"time": time, "until": time}
    return {"kind": kind, **times, "count": count, "actor": actor, "detail": detail, "size_bytes": None}


def test_history_leads_to_a_verdict_only_with_a_cause(visitor: Visitor, server: Server, anna: str) -> None:
    server.call("PUT", f"/accounts/{anna}/forward", {"targets": ["me@example.net"], "keep_copy": True})
    usual = event("login", 200, HOME)
    guesses = [event("login_failed", 5, STRANGER, 40), event("login", 3, STRANGER)]
    limit = event("sending_limit", 0.5, HOME, detail="reached")
    cases = [
        ([event("sending_limit", 1.5, HOME, detail="reached")], None),
        (guesses, f"{STRANGER} failed to log in 40 times"),
        ([event("forward", 2, STRANGER, detail="to me@example.net")], f"{STRANGER} set a forward to me@example.net"),
        ([limit], "reached its sending limit"),
        ([event("account", 0.2, HOME, detail="sending limit changed"), limit], None),
    ]
    items: list[dict[str, Any]] = []

    def of_kinds(url: str) -> dict[str, Any]:
        kinds = url.partition("kind=")[2].partition("&")[0].split("%2C")
        return {"items": [item for item in [*items, usual] if item["kind"] in kinds], "next": None}

    visitor.page.route("**/history?*", lambda route: route.fulfill(json=of_kinds(route.request.url)))
    visitor.log_in_staff(server.site_token, f"/accounts/{anna}")
    for history, verdict in cases:
        items[:] = history
        visitor.press("Refresh")
        expect(visitor.main.locator(".verdict")).to_contain_text([verdict] if verdict else [])
        expect(visitor.main.locator(".verdict")).to_have_count(1 if verdict else 0)
    expect(visitor.main.locator(".badge.ok")).to_have_count(0)


@pytest.mark.long
def test_forward_to_a_later_account_is_named_on_its_page_only(
    visitor: Visitor, server: Server, domain: str, anna: str
) -> None:
    successor = f"ben@{domain}"
    server.call("PUT", f"/accounts/{anna}/forward", {"targets": [successor], "keep_copy": True})
    visitor.log_in_staff(server.token(domain, "domain-admin", "--domain", domain), f"/accounts/{anna}")
    visitor.sees(f"The forward does not reach {successor}", "No account had that address")
    server.add_account(successor)
    visitor.press("Refresh")
    visitor.sees(f"The forward does not reach {successor}", "created after the forward")
    visitor.audit()
    doctor = subprocess.run([server.program, "doctor", "--data-dir", server.directory], capture_output=True, text=True)
    assert successor not in doctor.stdout + doctor.stderr
    visitor.press("Set it again")
    visitor.answer("Forward to them", about=successor)
    expect(visitor.main.locator(".verdict")).to_have_count(0)
    assert server.call("GET", f"/accounts/{anna}/forward") == {"targets": [successor], "keep_copy": True}


def test_full_account_offers_to_empty_trash(visitor: Visitor, server: Server, anna: str) -> None:
    with server.imap(anna) as imap:
        imap.append("Trash", "", "", b"Subject: old\r\n\r\n")
    server.call("PATCH", f"/accounts/{anna}/quota", {"messages": 1})
    visitor.log_in_user(anna)
    visitor.sees("The account is full", "Trash takes 16")
    visitor.audit()
    visitor.press("Empty Trash")
    visitor.answer("Remove mail")
    expect(visitor.main.locator(".verdict")).to_have_count(0)


def test_typing_errors_on_this_device_are_no_theft(visitor: Visitor, anna: str) -> None:
    own = "127.0.0.1"
    history = {"login_failed": [event("login_failed", 0.2, own, 13)], "login": [event("login", 0.1, own)]}

    def of_kind(url: str) -> dict[str, Any]:
        return {"items": history.get(url.partition("kind=")[2].partition("&")[0], []), "next": None}

    visitor.page.route("**/history?*", lambda route: route.fulfill(json=of_kind(route.request.url)))
    visitor.log_in_user(anna)
    visitor.sees("Failed login \u00d7\u00a013")
    expect(visitor.main.locator(".verdict")).to_have_count(0)
