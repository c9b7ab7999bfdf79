"""A customer administers a domain."""

import csv
import re

import pytest
from playwright.sync_api import expect

from .server import Server
from .visitor import Visitor


@pytest.fixture
def admin(visitor: Visitor, server: Server, domain: str) -> Visitor:
    """The administrator, at the domain's screen."""
    visitor.log_in_staff(server.token(domain, "domain-admin", "--domain", domain), f"/domains/{domain}")
    return visitor


def test_account_is_added_changed_removed_and_restored(admin: Visitor, server: Server, domain: str, anna: str) -> None:
    admin.press("Add account")
    admin.answer("Add", {"Address": anna})
    expect(admin.dialog.get_by_role("alert")).to_contain_text("Choose another address")
    admin.answer("Add", {"Address": "ben"})
    password = admin.take_code()
    admin.press("Edit quota")
    admin.answer("Save", {"Storage in GiB": "1.5"})
    admin.tab("Settings")
    admin.press("Rename")
    admin.answer("Rename", {"New address": "benno"})
    benno = f"benno@{domain}"
    for verb, state in (("Suspend", "Suspended"), ("Resume", "Active")):
        admin.press(verb)
        admin.answer(verb, about=benno)
        admin.sees(state)
    admin.press("Remove account")
    admin.answer("Remove", about=benno)
    admin.sees("Kept until")
    admin.find(benno)
    admin.press(f"Restore {benno}")
    admin.answer("Restore")
    admin.sees("of 1.5 GiB")
    server.imap(benno, password).logout()


def test_aliases_and_teams_are_managed(admin: Visitor, server: Server, domain: str, anna: str) -> None:
    ben = server.add_account(f"ben@{domain}")
    admin.tab("Aliases")
    admin.press("Add alias")
    admin.answer("Add", {"Alias": "sales", "Account or team address": "anna"})
    server.deliver(f"sales@{domain}")
    admin.press(f"Remove sales@{domain}")
    admin.answer("Remove", about=f"sales@{domain}")
    admin.sees("None.")
    admin.tab("Usage")
    admin.sees("in 1 message")
    admin.tab("Team addresses")
    admin.press("Add team address")
    admin.answer("Add", {"Address": "info", "Members": anna})
    admin.press("Add members")
    admin.answer("Add", {"Members": ben})
    admin.press(f"Remove {anna}")
    admin.answer("Remove", about=anna)
    admin.audit()
    assert server.call("GET", f"/teams/info@{domain}")["targets"] == [ben]
    admin.press("Remove team address")
    admin.answer("Remove", about=f"info@{domain}")
    admin.sees("None.")


def test_shared_accounts_are_managed(admin: Visitor, server: Server, domain: str, anna: str) -> None:
    ben = server.add_account(f"ben@{domain}")

    def members(account: str) -> list[str]:
        return [member["address"] for member in server.call("GET", f"/accounts/{account}@{domain}/members")["items"]]

    admin.press("Add shared account")
    admin.answer("Add", {"Address": "support", "Members": "anna"})
    admin.press("Add members")
    admin.answer("Add", {"Members": ben})
    admin.press(f"Remove {anna}")
    admin.answer("Remove", about=anna)
    admin.audit()
    assert members("support") == [ben]
    team = server.call("POST", "/teams", {"address": f"info@{domain}", "targets": [anna]})
    admin.open(f"/teams/{team['id']}")
    admin.press("Convert to shared account")
    admin.answer("Convert", about=f"info@{domain}")
    admin.sees("Shared account")
    assert members("info") == [anna]


@pytest.mark.long
def test_large_domain_is_shown_and_cleaned_by_pages(admin: Visitor, server: Server, domain: str) -> None:
    # One more than a page of a removal. A ready hash saves the time of hashing.
    addresses = [f"user{number}@{domain}" for number in range(101)]
    for address in addresses:
        server.call("POST", "/accounts", {"address": address, "password_hash": "{SHA256}" + "A" * 43 + "="})
    server.deliver(*addresses, name="phishing")
    server.deliver(addresses[0])
    earlier = len(admin.requests)
    admin.press("Refresh")
    assert [url.split(domain)[1] for url in admin.requests[earlier:]] == [
        "",
        "/accounts?order=address&partial=true&limit=50",
    ]
    first = admin.main.locator("td").first.inner_text()
    admin.page.get_by_role("link", name="Next page").click()
    expect(admin.main).not_to_contain_text(first)
    admin.page.go_back()
    admin.sees(first)
    admin.page.get_by_label("Show").select_option("suspended")
    admin.press("Filter")
    expect(admin.main).to_contain_text(re.compile("has not been scanned yet|Later changes are missing"))
    expect(admin.main).not_to_contain_text("No account matches")

    admin.tab("Remove mail")
    admin.count({"Message-ID": "<phishing@example.net>"})
    admin.press("Remove 101 messages")
    assert server.call("GET", f"/domains/{domain}/usage")["messages"] == 1
    admin.page.get_by_role("button", name="Undo removal-").click()
    admin.answer("Undo")
    admin.answer("Close", about="Restored 101 messages")
    assert server.call("GET", f"/domains/{domain}/usage")["messages"] == 102


@pytest.mark.long
def test_accounts_are_sorted_ranked_and_found_by_their_beginning(admin: Visitor, server: Server, domain: str) -> None:
    zoe, anne, ann, ben = (server.add_account(f"{name}@{domain}") for name in ("zoe", "anne", "ann", "ben"))
    server.deliver(zoe, zoe, ben)
    server.call("PATCH", f"/accounts/{ben}/quota", {"messages": 1})
    server.call("POST", f"/accounts/{anne}/suspend")
    admin.press("Refresh")
    addresses = admin.main.locator("tbody td:first-child")
    for order, expected in (("address", [ann, anne, ben, zoe]), ("fullest", [ben, zoe]), ("suspended", [anne])):
        admin.page.get_by_label("Show").select_option(order)
        admin.press("Filter")
        expect(addresses).to_have_text(expected)
    server.call("POST", f"/accounts/{zoe}/rename", {"address": f"anna@{domain}"})
    admin.find("AN")
    expect(addresses).to_have_text([ann, f"anna@{domain}", anne])
    admin.find(domain)
    admin.tab("Usage")
    expect(admin.main.locator(".tiles a")).to_have_text(["1", "0", "1"])


def test_export_has_every_page_and_no_formula(admin: Visitor, server: Server, domain: str) -> None:
    addresses = [server.add_account(f"{name}@{domain}") for name in ("-1", "=1", "zoé")]
    admin.page.route("**/accounts?*limit=1000", lambda route: route.continue_(url=route.request.url[:-3]))
    admin.press("Refresh")
    with admin.page.expect_download() as download:
        admin.press("Export CSV")
    with download.value.path().open(encoding="utf-8-sig", newline="") as file:
        rows = [(row["Address"], row["Messages"]) for row in csv.DictReader(file)]
    assert rows == [(f"'{addresses[0]}", "0"), (f"'{addresses[1]}", "0"), (addresses[2], "0")]


@pytest.mark.long
def test_new_customer_needs_no_shell(visitor: Visitor, server: Server) -> None:
    visitor.log_in_staff(server.site_token)
    visitor.follow("Domains")
    visitor.press("Add domain")
    visitor.answer("Add", {"Domain": "boulangerie.example"})
    for verb in ("Suspend", "Resume"):
        visitor.press(f"{verb} domain")
        visitor.answer(verb)
        assert server.call("GET", "/domains/boulangerie.example")["suspended"] == (verb == "Suspend")
    visitor.press("Issue token")
    visitor.answer("Issue", {"Name": "baker"})
    assert "or when tests is revoked" in visitor.dialog.inner_text()
    token = visitor.take_code()

    anne = server.add_account("anne.martin@boulangerie.example")
    visitor.log_in_staff(token)
    for name, result in (("anne.martin", anne), ("anne.durand", "No address has this")):
        visitor.find(name)
        visitor.sees(result)

    visitor.log_in_staff(server.site_token, "/tokens")
    visitor.audit()
    visitor.press("Revoke tests:baker")
    visitor.answer("Revoke")
    assert server.request(token, "GET", "/whoami").status_code == 401
