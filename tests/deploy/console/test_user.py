"""Users manage their own accounts, also through the reverse proxy of docs/operate/console.md."""

import http.client
import imaplib
import re
import ssl
import subprocess
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest
from playwright.sync_api import expect

from .server import PASSWORD, Server
from .visitor import Visitor

PASSWORD_FIELDS = ("Current password", "New password", "Repeat the new password")


def test_proxy_publishes_nothing_for_staff(server: Server, proxy: str) -> None:
    context = ssl.create_default_context(cafile=server.trusted)
    for path in ("/v1/whoami", "/v1/domains", "/v1/me/../domains", "/v1/accounts/x%2F..%2F..%2Fme/history"):
        with closing(http.client.HTTPSConnection(proxy, context=context)) as connection:
            connection.request("GET", path, headers={"authorization": f"Bearer {server.site_token}"})
            response = connection.getresponse()
            assert (response.status, response.getheader("content-type")) == (404, "text/html"), path


def test_user_manages_the_account(visitor: Visitor, server: Server, proxy: str, domain: str, anna: str) -> None:
    server.lose_message(anna)
    ben = server.add_account(f"ben@{domain}")
    visitor.origin = f"https://{proxy}"
    visitor.open("/me")
    visitor.sees("Email address")
    expect(visitor.main).not_to_contain_text("Staff")
    visitor.log_in_user(anna)
    visitor.task("Change my password")
    new = "zwölf Boxkämpfer jagen"
    for password, outcome in (("Password1", "easy to guess"), (new, "Set up a device")):
        for label, value in zip(PASSWORD_FIELDS, (PASSWORD, password, password), strict=True):
            visitor.page.get_by_label(label, exact=True).fill(value)
        visitor.press("Change password")
        visitor.sees(outcome)
    server.imap(anna, new).logout()

    visitor.task("Set up a device")
    visitor.sees("Incoming (IMAP)", str(server.listener("imaps")[1]))
    visitor.press("Add app password")
    visitor.answer("Add", {"Name": "phone/2?"})
    server.imap(anna, visitor.take_code()).logout()
    visitor.press("Revoke phone/2?")
    visitor.answer("Revoke", about="phone/2?")
    assert server.call("GET", f"/accounts/{anna}/app-passwords")["items"] == []

    visitor.task("Forward my mail")
    visitor.press("Set forward")
    visitor.answer("Save", {"Forward to": f"{ben}, @"})
    expect(visitor.dialog).to_contain_text('"@" is not an address')
    visitor.answer("Save", {"Forward to": ben})
    assert server.call("GET", f"/accounts/{anna}/forward") == {"targets": [ben], "keep_copy": True}
    visitor.task("Out of office")
    visitor.press("Set reply")
    visitor.answer("Save", {"Text": "Back soon.", "End": "2099-01-10T09:00"})
    assert server.call("GET", f"/accounts/{anna}/vacation")["end"] == "2099-01-10T08:00:00Z"
    for task, name in (("Forward my mail", "forward"), ("Out of office", "reply")):
        visitor.task(task)
        visitor.press(f"Remove {name}")
        visitor.answer("Remove", about=anna)
        visitor.sees(f"{name} is set")

    visitor.task("Get back deleted mail")
    visitor.press("Restore these")
    visitor.answer("Restore")
    assert server.messages(anna) == 3, "with the notices of the app password and the forward"
    assert all(re.match(r"/console|/v1/(me|openapi)\b", url.removeprefix(visitor.origin)) for url in visitor.requests)
    visitor.press("Log out")
    expect(visitor.page.locator("body")).not_to_contain_text(anna)


@pytest.mark.long
def test_user_locks_out_an_intruder(visitor: Visitor, server: Server, anna: str) -> None:
    server.call("PUT", f"/accounts/{anna}/forward", {"targets": ["thief@example.net"], "keep_copy": True})
    spare = server.call("POST", f"/accounts/{anna}/app-passwords", {"name": "spare key"})["password"]
    server.imap(anna, spare).logout()
    visitor.log_in_user(anna)
    visitor.sees("Forwarded to", "thief@example.net")
    visitor.task("Somebody is using my account")
    visitor.sees("thief@example.net", "spare key", "Thunderbird")
    visitor.press("Secure my account")
    new = "zwölf Boxkämpfer jagen"
    for old, outcome in (("a guess", "Wrong name or password"), (PASSWORD, "Your account is secured")):
        visitor.answer("Secure my account", dict(zip(PASSWORD_FIELDS, (old, new, new), strict=True)))
        expect(visitor.dialog).to_contain_text(outcome)
    visitor.sees("There are no app passwords, forwards")
    server.imap(anna, new).logout()
    for password in (PASSWORD, spare):
        with pytest.raises(imaplib.IMAP4.error):
            server.imap(anna, password)


def test_form_saves_what_it_shows_or_names_the_conflict(
    visitor: Visitor, server: Server, domain: str, anna: str
) -> None:
    ben, cem = (server.add_account(f"{name}@{domain}") for name in ("ben", "cem"))
    forward = f"/accounts/{anna}/forward"
    server.call("PUT", forward, {"targets": [ben], "keep_copy": True})
    visitor.log_in_user(anna)
    visitor.follow("Forward my mail")
    visitor.press("Edit forward")
    server.call("PATCH", forward, {"keep_copy": False})
    visitor.answer("Save")
    assert server.call("GET", forward) == {"targets": [ben], "keep_copy": True}

    visitor.press("Edit forward")
    visitor.answer("Save", {"Forward to": "noah@gmail"})
    expect(visitor.dialog).to_contain_text("lacks the ending")
    server.call("PATCH", forward, {"add": [cem]})
    visitor.answer("Save", {"Forward to": "Noah N. <mailto:Noah@bücher.example>"})
    expect(visitor.dialog).to_contain_text("Somebody else has changed this")
    assert server.call("GET", forward)["targets"] == [ben, cem]
    visitor.answer("Save")
    assert server.call("GET", forward)["targets"] == ["noah@xn--bcher-kva.example"]
    visitor.sees("noah@bücher.example")


@pytest.mark.long
def test_reply_shows_first_keeps_its_text_and_admits_when_it_is_not_sent(
    visitor: Visitor, server: Server, anna: str
) -> None:
    vacation = f"/accounts/{anna}/vacation"
    server.call("PUT", vacation, {"text": "Away until May."})
    visitor.log_in_user(anna)
    visitor.sees("Out-of-office reply", "Replying")
    visitor.follow("without an end")
    visitor.press("Switch off")
    assert datetime.fromisoformat(server.call("GET", vacation)["end"]) < datetime.now(UTC)
    visitor.press("Switch on")
    visitor.answer("Save")
    assert server.call("GET", vacation) == {"subject": None, "text": "Away until May.", "start": None, "end": None}

    server.call("PATCH", f"/accounts/{anna}/protocols", {"submission": False})
    visitor.log_in_user(anna)
    visitor.sees("Cannot be sent", "Sending is switched off")
    visitor.follow("Out of office")
    assert visitor.main.get_by_role("button").all_inner_texts() == ["Switch off", "Remove reply"]
    visitor.press("Switch off")
    visitor.sees("Away until May.")
    assert server.call("GET", vacation)["end"]


@pytest.mark.long
def test_oldest_deleted_message_is_reached_by_pages_and_by_search(visitor: Visitor, server: Server, anna: str) -> None:
    with server.imap(anna) as imap:
        for number in range(71):
            imap.append("Trash", r"\Deleted", "", f"Subject: letter {number:02}\r\n\r\n".encode())
        imap.select("Trash")
        imap.close()
    visitor.log_in_user(anna)
    visitor.follow("Get back deleted mail")
    visitor.follow("Next page")
    expect(visitor.main.locator("tbody tr")).to_have_count(21)
    visitor.sees("letter 00")
    visitor.main.get_by_label("Subject").fill(" LETTER 00 ")
    visitor.press("Filter")
    visitor.press("Restore these")
    visitor.answer("Restore", about="1 message")
    assert server.messages(anna) == 1


@pytest.mark.long
def test_script_that_forwards_and_replies_is_shown(visitor: Visitor, server: Server, anna: str, tmp_path: Path) -> None:
    (tmp_path / "rules").write_text('require "vacation"; redirect "anna@example.net"; vacation "Away.";')
    for arguments in (["put", anna, "webmail", tmp_path / "rules"], ["activate", anna, "webmail"]):
        subprocess.run([server.program, "sieve", *arguments, "--data-dir", server.directory], check=True)
    visitor.log_in_user(anna)
    for task, effect in (("Forward my mail", "forward mail to anna@example.net"), ("Out of office", "send automatic")):
        visitor.task(task)
        visitor.sees(f"webmail can {effect}")
        expect(visitor.main).not_to_contain_text("is set")


def test_only_the_owner_sees_subjects_and_restores_one(
    visitor: Visitor, server: Server, domain: str, anna: str
) -> None:
    for name in ("invoice", "holiday"):
        server.lose_message(anna, name)
    visitor.log_in_user(anna)
    visitor.task("Get back deleted mail")
    visitor.press("Restore invoice")
    visitor.answer("Restore")
    visitor.sees("holiday", "bob@example.net", "1 message can be restored")
    assert server.messages(anna) == 1
    reset = {"password": "known to the help desk"}
    assert server.request(server.token(domain, "help-desk"), "PUT", f"/accounts/{anna}/password", reset).ok
    visitor.log_in_user(anna, reset["password"])
    visitor.task("Get back deleted mail")
    visitor.sees("1 message can be restored")
    expect(visitor.main).not_to_contain_text(re.compile("holiday|bob@|Subject"))
    assert server.with_ticket(visitor.ticket(), "GET", "/me/deleted-mail?subject=h").status_code == 403


def test_console_stays_below_a_prefix(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.origin = f"{server.origin}/mail"
    visitor.page.route(
        f"{visitor.origin}/**",
        lambda route: route.fulfill(response=route.fetch(url=route.request.url.replace("/mail/", "/", 1))),
    )
    visitor.log_in_user(anna)
    visitor.task("Somebody is using my account")
    visitor.sees(anna, "Recent logins")
