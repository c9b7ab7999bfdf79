"""The most frequent requests to a help desk, each closed without a shell."""

import re
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import Route, expect

from .server import Server
from .visitor import Visitor


def fill_trash(server: Server, address: str) -> None:
    with server.imap(address) as imap:
        for folder in ("Trash/Old", "Trash/Old/2019", "Trashy"):
            imap.create(folder)
        for folder in ("INBOX", "Trash/Old", "Trash/Old/2019", "Trashy"):
            imap.append(folder, "", "", b"Subject: large\r\n\r\nText\r\n")


@pytest.mark.long
def test_trash_is_cleared_with_its_subfolders(visitor: Visitor, server: Server, anna: str, domain: str) -> None:
    """Case 317."""
    fill_trash(server, anna)
    assert server.call("POST", f"/accounts/{anna}/mail/remove", {"mailbox": "\\Trash"})["messages"] == 0
    visitor.log_in_staff(server.token(domain, "help-desk"), f"/accounts/{anna}/folders")
    visitor.press("Empty Trash")
    expect(visitor.dialog).to_contain_text("in Trash and its subfolders (Trash/Old, Trash/Old/2019)")
    visitor.answer("Remove mail", about="2 messages")
    assert server.messages(anna) == 2


def test_owner_empties_trash_and_nothing_else(visitor: Visitor, server: Server, anna: str) -> None:
    fill_trash(server, anna)
    visitor.log_in_user(anna)
    visitor.task("What takes the space?")
    visitor.press("Empty Trash")
    visitor.answer("Remove mail", about="2 messages")
    assert server.messages(anna) == 2
    for selection in ({"mailbox": "INBOX", "subfolders": True}, {"subject": "large"}):
        assert server.with_ticket(visitor.ticket(), "POST", "/me/mail/remove", selection).status_code == 403
    visitor.task("Get back deleted mail")
    visitor.press("Restore these")
    visitor.answer("Restore")
    assert server.messages(anna) == 4


@pytest.mark.long
def test_name_is_found_among_many_domains(visitor: Visitor, server: Server, domain: str) -> None:
    """Case 318."""
    empty = [server.call("POST", "/domains", {"name": f"a{number}.{domain}"})["name"] for number in range(31)]
    visitor.log_in_staff(server.token(domain, "help-desk"))
    visitor.sees("Find a customer")
    for typed in ("anne", "Anne Martin", "martin, Ânne", "martin"):
        visitor.find(typed)
        visitor.sees("anne.martin@brasserie.example", "Only the 30 largest domains were searched", "town.example")
    visitor.sees("clara.martin@town.example")
    for name in empty:
        server.call("DELETE", f"/domains/{name}")


def test_search_reads_on_in_a_large_domain(visitor: Visitor, server: Server, domain: str) -> None:
    def skip_two_pages(route: Route) -> None:
        """Answers as the server does for 8,000 addresses without a match."""
        after = parse_qs(urlsplit(route.request.url).query).get("after", [""])[0]
        if after == "second":
            route.fulfill(response=route.fetch(url=route.request.url.replace("&after=second", "")))
        else:
            route.fulfill(json={"items": [], "next": "second" if after else "first"})

    address = server.add_account(f"zoe.zimmer@{domain}")
    visitor.log_in_staff(server.token(domain, "help-desk", "--domain", domain))
    visitor.page.route(re.compile("contains="), skip_two_pages)
    visitor.find("zimmer")
    visitor.sees(address)


def test_campaign_is_removed_from_all_domains_and_returns(
    visitor: Visitor, server: Server, anna: str, domain: str
) -> None:
    """Case 319."""
    victims = [anna, server.add_account(f"bob@other.{domain}")]
    for number, victim in enumerate(victims):
        server.deliver(victim, name=f"your-parcel-{number}")
        server.deliver(victim)
    visitor.log_in_staff(server.site_token, "/remove-mail")
    expect(visitor.page.locator("#banner [aria-current=page]")).to_have_text("Remove mail")
    visitor.count({"Subject": "YOUR-PARCEL"})
    visitor.press("Remove 2 messages")
    assert [server.messages(victim) for victim in victims] == [1, 1]
    visitor.open("/remove-mail")
    visitor.page.get_by_role("button", name="Undo removal-").click()
    visitor.answer("Undo")
    assert [server.messages(victim) for victim in victims] == [2, 2]


def test_account_is_exported_and_erased(visitor: Visitor, server: Server, anna: str, domain: str) -> None:
    visitor.log_in_staff(server.site_token, f"/accounts/{anna}/settings")
    visitor.press("Export")
    assert re.fullmatch(rf"facteur export --to maildir:export-\w+ -- '{anna}'", visitor.take_code())
    server.call("DELETE", f"/accounts/{anna}")
    visitor.find(anna)
    visitor.press(f"Erase {anna}")
    visitor.answer("Erase", {"Type its address to confirm": "anna"})
    expect(visitor.dialog.get_by_role("alert")).to_contain_text("That is not")
    visitor.answer("Erase", {"Type its address to confirm": anna})
    assert server.call("GET", f"/domains/{domain}/removed-accounts")["items"] == []


def test_new_domain_has_limits_and_a_revocation_says_what_ends(visitor: Visitor, server: Server, domain: str) -> None:
    visitor.log_in_staff(server.site_token, "/domains")
    visitor.press("Add domain")
    visitor.answer("Add", {"Domain": f"new.{domain}", "Quota of new accounts in GiB": "2", "Account limit": "5"})
    added = server.call("GET", f"/domains/new.{domain}")
    assert (added["default_quota"]["storage_bytes"], added["accounts_max"]) == (2 << 30, 5)
    secret = server.token("a-reseller", "site-admin")
    for name in ("one", "two"):
        secret = server.request(secret, "POST", "/tokens", {"name": name, "role": "site-admin", "domains": []}).json()[
            "secret"
        ]
    visitor.open("/tokens")
    visitor.press("Revoke a-reseller")
    expect(visitor.dialog).to_contain_text("2 other tokens")


def test_demo_ends_with_a_link_to_its_story(visitor: Visitor, server: Server) -> None:
    visitor.page.clock.install()
    visitor.page.goto(server.banner.splitlines()[-1].removeprefix("console: "))
    visitor.sees("luc.bernard@brasserie.example", "ines.costa@studio.example", "anne.martin@brasserie.example")
    for trivia in ("Moves and splits", "Groups led", "Second site"):
        expect(visitor.main).not_to_contain_text(trivia)
    with visitor.page.expect_request("**/v1/site"):
        visitor.page.clock.fast_forward(30_000)


def test_demo_story_adds_up(server: Server) -> None:
    assert not server.banner.startswith("{")
    members = server.call("GET", "/accounts/orders@brasserie.example/members")["items"]
    assert len(members) == 2
    selection = {"subject": "verify your", "since": "2020-01-01T00:00:00Z"}
    campaign = server.call("POST", "/site/mail/remove?limit=1000", selection)
    assert [sender["messages"] for sender in campaign["senders"]] == [1, 1, 22]
    luc = "/accounts/luc.bernard@brasserie.example"
    created = server.call("GET", luc)["created"]
    assert all(item["time"] >= created for item in server.call("GET", f"{luc}/history")["items"])
    domains = ("brasserie.example", "studio.example", "town.example")
    used = sum(server.call("GET", f"/domains/{name}/usage")["storage_bytes"] for name in domains)
    assert used <= server.call("GET", "/site")["cluster"]["mail_bytes"] < 2 * used


def test_name_is_found_as_it_is_typed(visitor: Visitor, server: Server, domain: str) -> None:
    zoe, sean, gone = (server.add_account(f"{name}@{domain}") for name in ("zoé.lefèvre", "o'brien", "paul.gone"))
    server.call("DELETE", f"/accounts/{gone}")
    visitor.log_in_staff(server.token(domain, "help-desk", "--domain", domain))
    typed = {
        "Zoe Lefevre": zoe,
        "O\u2019Brien": sean,
        f"mailto:{zoe}": zoe,
        "Paul Gone": gone,
        f"zoe.lefevre@{domain}": zoe,
    }
    for text, address in typed.items():
        visitor.find(text)
        visitor.sees(address)


def test_domain_is_added_once_and_removed_while_empty(visitor: Visitor, server: Server, domain: str) -> None:
    visitor.log_in_staff(server.site_token, "/domains")
    visitor.press("Add domain")
    visitor.answer("Add", {"Domain": f" {domain.upper()} "})
    expect(visitor.dialog.get_by_role("alert")).to_contain_text("exists already")
    visitor.answer("Add", {"Domain": f"bücher.{domain}"})
    expect(visitor.main.locator("h1")).to_have_text(f"bücher.{domain}")
    visitor.sees("Active")
    visitor.press("Add account")
    visitor.answer("Add", {"Address": f"anna@{domain}"})
    expect(visitor.dialog.get_by_role("alert")).to_contain_text(f"not an address in bücher.{domain}")
    visitor.press("Cancel")
    visitor.press("Remove domain")
    visitor.answer("Remove")
    assert server.request(server.site_token, "GET", f"/domains/bücher.{domain}").status_code == 404


def test_address_that_hosts_its_domain_is_pointed_out(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    def hosted(path: str, body: dict[str, object]) -> str | None:
        response = server.request(server.site_token, "POST", path, body)
        assert response.ok, response.text
        return response.headers.get("Facteur-Hosted-Domain")

    assert hosted("/accounts", {"address": f"ben@a.{domain}", "password": "correct horse"}) == f"a.{domain}"
    assert hosted("/teams", {"address": f"info@a.{domain}", "targets": [anna]}) is None
    assert hosted("/teams", {"address": f"info@b.{domain}", "targets": [anna]}) == f"b.{domain}"
    assert hosted(f"/accounts/ben@a.{domain}/rename", {"address": f"ben@c.{domain}"}) == f"c.{domain}"

    server.call("PUT", f"/accounts/{anna}/aliases/anna@d.{domain}")
    visitor.log_in_staff(server.site_token, f"/domains/d.{domain}")
    visitor.press("Add account")
    visitor.answer("Add", {"Address": "cleo"})
    expect(visitor.page.locator("#side-effect")).to_contain_text(f"d.{domain} is now a hosted domain")


def test_campaign_is_found_by_its_pasted_sender(visitor: Visitor, server: Server) -> None:
    visitor.log_in_staff(server.site_token, "/remove-mail")
    visitor.count({"Sender": "IT Support <support@mail-check.example>"})
    visitor.sees("Found 22 messages")
