"""A help desk closes tickets."""

import time

import pytest
from monitoring.demo import wait_until
from playwright.sync_api import expect

from .server import PASSWORD, Server
from .visitor import Visitor


@pytest.fixture
def desk(visitor: Visitor, server: Server, domain: str, anna: str) -> Visitor:
    """A member of the help desk, who has followed a link to the account."""
    visitor.log_in_staff(server.token(domain, "help-desk"), f"/find/{anna}")
    return visitor


def test_any_address_finds_the_account_and_back_returns(desk: Visitor, server: Server, domain: str, anna: str) -> None:
    server.call("PUT", f"/accounts/{anna}/aliases/sales@{domain}")
    server.call("POST", "/domains", {"name": f"old.{domain}", "alias_of": domain})
    desk.find(f"anna+shop@{domain}")
    for text in (f"Sales <SALES@{domain}>", f"anna@old.{domain}"):
        desk.find(text)
        expect(desk.page.locator("h1")).to_have_text(anna)
        assert desk.page.url.endswith(server.call("GET", f"/accounts/{anna}")["id"])
        desk.page.go_back()
        desk.sees("Nobody has this address", f"goes to {anna}")


def test_history_explains_lost_mail_and_restore_returns_it(desk: Visitor, server: Server, anna: str) -> None:
    server.lose_message(anna)
    desk.tab("History")
    desk.sees("Delivered")
    expect(desk.main).not_to_contain_text("bob@example.net")
    desk.page.get_by_label("Show").select_option("Moves, deletions")
    desk.page.get_by_label("Last day").fill("2099-12-31")
    desk.press("Filter")
    desk.sees("Marked as deleted", "Thunderbird")
    expect(desk.main).not_to_contain_text("Delivered")
    desk.tab("Deleted mail")
    desk.press("Restore these")
    counted = time.time()
    wait_until(lambda: int(time.time()) > counted, 5, "the next second, which is the unit of a deletion's time")
    server.lose_message(anna)
    desk.answer("Restore", about=f"1 message to {anna}")
    assert server.messages(anna) == 1


def test_password_is_reset_by_keyboard(desk: Visitor, server: Server, anna: str) -> None:
    for key in ("Tab", "Enter", "Enter"):
        desk.page.keyboard.press(key)
    password = desk.dialog.locator("code").inner_text()
    desk.sees("The password is temporary")
    desk.page.keyboard.press("Escape")
    expect(desk.page.get_by_role("button", name="Reset password")).to_be_focused()
    server.imap(anna, password).logout()


def test_securing_disables_the_inventory(desk: Visitor, server: Server, domain: str, anna: str) -> None:
    thief = server.add_account(f"thief@{domain}")
    server.call("PUT", f"/accounts/{anna}/forward", {"targets": [thief], "keep_copy": True})
    server.call("POST", f"/accounts/{anna}/app-passwords", {"name": "spare key"})
    with server.imap(anna):
        desk.tab("Access")
        desk.sees(thief, "spare key", "End all sessions")
    desk.press("Secure account")
    desk.answer("Secure account", about=anna)
    expect(desk.dialog).to_contain_text(thief)
    desk.audit()
    server.imap(anna, desk.take_code()).logout()
    desk.sees("There are no app passwords, forwards", "Last secured")
    desk.tab("History")
    desk.sees(f"disabled forward to {thief}", "disabled app password spare key")


def test_trash_is_cleared_after_confirming_the_eviction(desk: Visitor, server: Server, anna: str) -> None:
    server.call("PATCH", f"/accounts/{anna}/quota", {"messages": 1})
    server.lose_message(anna)
    with server.imap(anna) as imap:
        assert imap.append("Trash", "", "", b"Subject: old\r\n\r\n")[0] == "OK"
    desk.tab("Folders")
    desk.press("Empty Trash")
    expect(desk.dialog).to_contain_text("At least 1 message of the oldest can then no longer be restored")
    desk.answer("Remove mail")
    desk.dialog.get_by_label("Delete that permanently").check()
    desk.page.keyboard.press("Enter")
    desk.settle()
    assert server.messages(anna) == 1
    desk.answer("Remove mail")
    assert server.messages(anna) == 0


def test_only_pop3_and_sending_can_be_switched(desk: Visitor, server: Server, anna: str) -> None:
    expect(desk.page.get_by_role("button", name="Switch")).to_have_count(2)
    for verb, label in (("Switch off", "POP3"), ("Switch off", "Sending"), ("Switch on", "POP3")):
        desk.press(f"{verb} {label}")
        desk.answer(verb, about=anna)
    protocols = server.call("GET", f"/accounts/{anna}")["protocols"]
    assert [name for name, is_on in protocols.items() if not is_on] == ["submission"]


@pytest.mark.long
def test_clutter_is_counted_removed_and_restored(desk: Visitor, server: Server, anna: str) -> None:
    messages = [("Trash", "", "a"), ("Junk", "", "b"), ("INBOX", r"\Deleted", "c"), *[("INBOX", "", "twin")] * 2]
    with server.imap(anna) as imap:
        for mailbox, flags, subject in messages:
            assert imap.append(mailbox, flags, "", f"Subject: {subject}\r\n\r\n".encode())[0] == "OK"
    desk.tab("Folders")
    for done, label in enumerate(("Empty Trash", "Empty Junk", "Marked as deleted", "Duplicates")):
        desk.press(label)
        assert server.messages(anna) == 5 - done
        desk.answer("Remove mail", about=f"1 message from {anna}")
    # The account's history lists them in any browser.
    desk.page.evaluate("localStorage.removeItem(`facteur.removals ${location.origin}`)")
    desk.press("Refresh")
    undo = desk.page.get_by_role("button", name="Undo removal-")
    expect(undo).to_have_count(4)
    undo.last.click()
    desk.answer("Undo")
    desk.press("Close")
    assert server.messages(anna) == 2
    expect(undo).to_have_count(3)
    for scope in (f"/accounts/{anna}", f"/domains/{anna.partition('@')[2]}"):
        refused = server.request(server.site_token, "POST", f"{scope}/mail/undo", {"id": "mistyped"})
        assert (refused.status_code, refused.json()["code"]) == (404, "no_such_removal")


def test_site_administrator_raises_the_sending_limit(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.log_in_staff(server.site_token, f"/accounts/{anna}/access")
    visitor.press("Set sending limit")
    visitor.answer("Save", {"Recipients per hour": "2000"}, about=anna)
    visitor.sees("2,000 recipients an hour")


def test_stolen_password_is_refused_as_the_new_one(desk: Visitor) -> None:
    for verb in ("Secure account", "Reset password"):
        desk.press(verb)
        desk.answer(verb, {"New password": PASSWORD})
        expect(desk.dialog.get_by_role("alert")).to_contain_text("the same as the current one")
        desk.press("Cancel")
