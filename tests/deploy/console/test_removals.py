"""A removal takes only what its preview has counted."""

import subprocess
from typing import Any

import pytest
from playwright.sync_api import Route, expect

from .server import PASSWORD, Server
from .visitor import Visitor


def store(server: Server, address: str, messages: list[tuple[str, str, str]]) -> None:
    """Appends messages with these folders, senders and subjects."""
    with server.imap(address) as imap:
        for folder, sender, subject in messages:
            text = f"From: {sender}\r\nSubject: {subject}\r\n\r\nText\r\n"
            assert imap.append(f'"{folder}"', "", "", text.encode())[0] == "OK"


def test_real_letter_and_draft_survive_a_campaign(visitor: Visitor, server: Server, anna: str) -> None:
    campaign = [("INBOX", "Bank <bank@evil.example>", f"Overdue bill {number}") for number in range(60)]
    real = [("INBOX", "Bank <zoe@bank.example>", "Your overdue bill"), ("Drafts", anna, "Re: overdue bill")]
    store(server, anna, campaign + real)
    visitor.log_in_staff(server.site_token, "/remove-mail")
    visitor.count({"Subject": "overdue bill"})
    expect(visitor.main.locator(".tick")).to_have_text(["zoe@bank.example", "bank@evil.example"])
    visitor.page.keyboard.press("Enter")
    visitor.main.get_by_label("zoe@bank.example").uncheck()
    visitor.page.keyboard.press("Enter")
    visitor.audit()
    assert server.messages(anna) == 62
    visitor.press("Remove 60 messages")
    visitor.sees("Removed 60 messages")
    assert server.messages(anna) == 2
    visitor.main.get_by_label("Also in Drafts and Sent").check()
    visitor.press("Count")
    expect(visitor.main.locator(".tick")).to_have_text([anna, "zoe@bank.example"])


def test_editing_the_selection_withdraws_its_preview(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    store(server, anna, [("INBOX", "bank@evil.example", domain), ("Drafts", anna, domain)])
    visitor.log_in_staff(server.site_token, "/remove-mail")
    visitor.main.get_by_label("Also in Drafts and Sent").check()
    visitor.count({"Subject": domain})
    visitor.sees("Remove 2 messages")
    visitor.main.get_by_label("Also in Drafts and Sent").uncheck()
    expect(visitor.main).not_to_contain_text("Remove 2 messages")
    visitor.press("Count")
    visitor.sees("Remove 1 message")


@pytest.mark.long
def test_outcome_names_the_mail_of_unlisted_senders(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    store(server, anna, [("INBOX", f"{number}@evil.example", domain) for number in range(502)])
    visitor.log_in_staff(server.site_token, "/remove-mail")
    visitor.count({"Subject": domain})
    visitor.press("Remove 500 messages")
    visitor.sees("Removed 500 messages", "Not listed, and not removed: 2 messages")


def test_each_page_is_bounded_by_its_own_count(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    store(server, anna, [("INBOX", "bank@evil.example", domain), ("INBOX", "zoe@bank.example", domain)])
    bounds = []

    def two_pages(route: Route) -> None:
        """The first page is real. The second repeats its count, and refuses the removal."""
        body: Any = route.request.post_data_json
        if "expect" in body:
            bounds.append(body["expect"])
        if "after=more" not in route.request.url:
            route.fulfill(json=route.fetch().json() | {"next": "more"})
        elif "expect" in body:
            route.fulfill(status=422, json={"code": "limit", "detail": "nothing was removed"})
        else:
            route.fulfill(response=route.fetch(url=route.request.url.partition("?")[0]))

    visitor.log_in_staff(server.site_token, f"/accounts/{anna}")
    visitor.tab("Remove mail")
    visitor.page.route("**/mail/remove*", two_pages)
    visitor.count({"Subject": domain})
    visitor.main.get_by_label("zoe@bank.example").uncheck()
    visitor.press("Remove 2 messages")
    visitor.sees("The removal stopped after 1 message")
    assert bounds == [1, 1]


def test_account_that_returns_after_the_count_stops_the_removal(
    visitor: Visitor, server: Server, domain: str, anna: str
) -> None:
    store(server, anna, [("INBOX", "bank@evil.example", domain)])
    skipped = {"failures": [{"account": f"ben@{domain}", "reason": "unavailable"}]}
    visitor.log_in_staff(server.site_token, f"/accounts/{anna}")
    visitor.tab("Remove mail")
    visitor.page.route("**/mail/remove", lambda route: route.fulfill(json=route.fetch().json() | skipped), times=1)
    visitor.count({"Subject": domain})
    visitor.press("Remove 1 message")
    visitor.sees("is available again")
    assert server.messages(anna) == 1


def test_mail_in_a_skipped_account_is_not_blamed_on_its_sender(
    visitor: Visitor, server: Server, domain: str, anna: str
) -> None:
    store(server, anna, [("INBOX", "bank@evil.example", domain)])
    visitor.log_in_staff(server.site_token, f"/accounts/{anna}")
    visitor.tab("Remove mail")
    visitor.count({"Subject": domain})
    nothing = server.call("POST", f"/accounts/{anna}/mail/remove", {"subject": "no such subject"})
    skipped = nothing | {"failures": [{"account": anna, "reason": "it is being restored"}]}
    visitor.page.route("**/mail/remove", lambda route: route.fulfill(json=skipped), times=1)
    visitor.press("Remove 1 message")
    visitor.sees("Still there: 1 message. Count again when no account is skipped.")


def test_site_is_paged_and_includes_accounts_without_a_domain(server: Server, domain: str, anna: str) -> None:
    plain = domain.partition(".")[0]
    command = [server.program, "account", "add", plain, "--password-stdin", "--data-dir", server.directory]
    subprocess.run(command, input=PASSWORD, text=True, check=True)
    for address in (anna, plain):
        store(server, address, [("INBOX", "bank@evil.example", domain)])
    selection = {"subject": domain, "since": "2020-01-01T00:00:00Z"}
    pages = [server.call("POST", "/site/mail/remove?limit=20", selection)]
    while pages[-1]["next"]:
        pages.append(server.call("POST", f"/site/mail/remove?limit=20&after={pages[-1]['next']}", selection))
    whole = server.call("POST", "/site/mail/remove?limit=1000", selection)
    assert len(pages) > 1
    assert [sum(page[total] for page in pages) for total in ("searched", "messages")] == [whole["searched"], 2]
    nobody = server.request(server.site_token, "POST", "/site/mail/remove", selection | {"exact_senders": []})
    assert nobody.status_code == 422
    customer = server.token(domain, "domain-admin", "--domain", domain)
    assert server.request(customer, "POST", "/site/mail/remove", {"duplicates": True}).status_code == 403


def test_emptying_trash_takes_every_trash_and_leaves_a_new_message(visitor: Visitor, server: Server, anna: str) -> None:
    with server.imap(anna) as imap:
        imap.create('"Deleted Items"')
    store(server, anna, [("Trash", anna, "old"), ("Deleted Items", anna, "old")])
    assert server.call("POST", f"/accounts/{anna}/mail/remove", {"mailbox": "\\Trash"})["messages"] == 1
    size = server.call("GET", f"/accounts/{anna}")["usage"]["storage_bytes"]
    visitor.log_in_user(anna)
    visitor.task("What takes the space?")
    visitor.press("Empty Trash")
    expect(visitor.dialog).to_contain_text(f"This frees {size}\u00a0B")
    store(server, anna, [("Trash", anna, "new")])
    visitor.answer("Remove mail", about="2 messages")
    expect(visitor.dialog).to_have_count(0)
    assert server.messages(anna) == 1


@pytest.mark.long
def test_emptying_trash_leaves_a_folder_that_arrives_later(visitor: Visitor, server: Server, anna: str) -> None:
    with server.imap(anna) as imap:
        for folder in ("Trash/Old", "Trash/Rescued", "Project"):
            imap.create(folder)
    store(server, anna, [(folder, anna, "old") for folder in ("Trash", "Trash/Old", "Trash/Rescued", "Project")])
    visitor.log_in_user(anna)
    visitor.task("What takes the space?")
    visitor.press("Empty Trash")
    with server.imap(anna) as imap:
        assert imap.rename("Project", "Trash/Project")[0] == "OK"
        assert imap.rename("Trash/Rescued", "Rescued")[0] == "OK"
    visitor.answer("Remove mail", about="3 messages")
    expect(visitor.dialog).to_have_count(0)
    folders = server.call("GET", f"/accounts/{anna}/mailboxes")["items"]
    assert {folder["name"] for folder in folders if folder["messages"]} == {"Rescued", "Trash/Project"}


@pytest.mark.long
def test_emptying_trash_covers_more_folders_than_a_count_lists(visitor: Visitor, server: Server, anna: str) -> None:
    folders = [f"Trash/{number}" for number in range(52)]
    with server.imap(anna) as imap:
        for folder in folders:
            imap.create(folder)
    store(server, anna, [(folder, anna, "old") for folder in folders])
    visitor.log_in_user(anna)
    visitor.task("What takes the space?")
    visitor.press("Empty Trash")
    visitor.answer("Remove mail", about="52 messages")
    assert server.messages(anna) == 0
