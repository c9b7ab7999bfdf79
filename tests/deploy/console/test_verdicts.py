"""An account's first screen says what it has seen, and nothing without a cause."""

import subprocess
from datetime import UTC, datetime, timedelta
from typing import Any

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
    # A typing error, a login, a new password, and ten retries with the old one.
    stale = [event("login", 5, STRANGER), event("password", 4, HOME)]
    retries = event("login_failed", 3, STRANGER, 10)
    typo = event("login_failed", 6, STRANGER)
    cases = [
        ([*stale, retries, typo], None),
        ([*stale, typo | {"count": 11, "until": retries["until"]}], None),
        ([*guesses, event("login_failed", 1, STRANGER, 5)], f"{STRANGER} failed to log in 40 times"),
        ([event("sending_limit", 1.5, HOME, detail="reached")], None),
        (guesses, f"{STRANGER} failed to log in 40 times"),
        (guesses[:1], None),
        ([event("login_failed", 5, STRANGER, 3), guesses[1]], None),
        ([*guesses, event("password", 4, HOME)], None),
        ([*guesses, event("password", 6, HOME)], None),
        ([*guesses, event("secured", 6, HOME)], None),
        ([*guesses, event("password", 48, HOME)], f"{STRANGER} failed to log in 40 times"),
        ([event("login_failed", 5, HOME, 400), event("login", 3, HOME)], None),
        ([event("forward", 2, STRANGER, detail="to me@example.net")], f"{STRANGER} set a forward to me@example.net"),
        ([event("forward", 2, HOME, detail="to me@example.net")], None),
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
