"""Every screen is accessible, fits a phone, and shows markup as text."""

import json
from typing import Literal

import pytest
from playwright.sync_api import Route, expect

from .server import Server
from .visitor import Visitor

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.mark.parametrize(("width", "scheme"), [(1200, "light"), pytest.param(360, "dark", marks=pytest.mark.long)])
def test_screens_pass_the_audit(
    visitor: Visitor, server: Server, domain: str, width: int, scheme: Literal["light", "dark"]
) -> None:
    # An address cannot have a tag, but as markup this one would lose its entity.
    address = server.add_account(f"o'neil&amp@{domain}")
    server.call("POST", f"/accounts/{address}/app-passwords", {"name": MARKUP})
    server.call("PUT", f"/accounts/{address}/vacation", {"subject": MARKUP, "text": MARKUP})
    with server.imap(address, program=MARKUP) as imap:
        imap.create(f'"{MARKUP}"')
        imap.append(f'"{MARKUP}"', r"\Deleted", "", f"Subject: {MARKUP}\r\n\r\n".encode())
        imap.select(f'"{MARKUP}"')
        imap.close()
    visitor.page.set_viewport_size({"width": width, "height": 800})
    visitor.page.emulate_media(color_scheme=scheme)
    visitor.log_in_staff("wrong")
    visitor.sees("The token is unknown")
    visitor.audit()
    visitor.log_in_staff(server.site_token)
    visitor.sees("Storage nodes")
    visitor.audit()
    visitor.follow("Domains")
    visitor.audit()
    visitor.find("o'n")
    visitor.audit()
    visitor.find(domain)
    visitor.audit_tabs()
    visitor.find(address)
    for name in ("Overview", "Folders", "History", "Deleted mail", "Access", "Settings"):
        visitor.tab(name)
        visitor.sees(address, MARKUP)
        visitor.audit()
    for name in ("Secure account", "Edit reply"):
        visitor.press(name)
        expect(visitor.dialog).to_contain_text(MARKUP)
        visitor.audit()
        visitor.press("Cancel")
    visitor.log_in_user(address)
    visitor.audit()
    for task in visitor.main.locator(".tasks strong").all_inner_texts():
        visitor.task(task)
        assert visitor.page.get_by_role("alert").all_inner_texts() == []
        visitor.audit()


@pytest.mark.parametrize("locale", ["en-GB", "fr-FR"])
def test_header_is_one_row_and_a_phone_shows_content_early(visitor: Visitor, server: Server, anna: str) -> None:

    def brand(route: Route) -> None:
        response = route.fetch()
        logo = "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' width='200' height='40'/%3E"
        page = response.text().replace('"logo":null', f'"logo":{json.dumps(logo)}')
        page = page.replace('"name":"Facteur"', '"name":"Poste du Nord"').replace('"helpUrl":null', '"helpUrl":"/help"')
        route.fulfill(response=response, body=page)

    def bottom(selector: str) -> float:
        return float(visitor.page.locator(selector).evaluate("part => part.getBoundingClientRect().bottom"))

    visitor.page.route("**/console", brand)
    visitor.log_in_staff(server.site_token, f"/accounts/{anna}")
    expect(visitor.page.locator(".brand .logo")).to_be_visible()
    for width in (1440, 1024, 700):
        visitor.page.set_viewport_size({"width": width, "height": 800})
        assert bottom("#banner") < 64
        assert visitor.page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    visitor.page.set_viewport_size({"width": 360, "height": 740})
    assert bottom(".tabs") < 740 / 2


def test_nodes_are_drawn_in_their_zones(visitor: Visitor, server: Server) -> None:
    site = server.call("GET", "/site")
    node = site["cluster"]["nodes"][0]
    site["cluster"]["nodes"] = [
        node | {"name": name, "zone": zone, "state": state, "used_percent": 95}
        for name, zone, state in (("n1", "west", "active"), ("n2", "east", "lost"), ("n3", "west", "active"))
    ]
    visitor.page.route("**/v1/site", lambda route: route.fulfill(json=site))
    visitor.log_in_staff(server.site_token)
    expect(visitor.main.locator(".zone :is(h3, strong)")).to_have_text(["Zone east", "n2", "Zone west", "n1", "n3"])
    visitor.audit()


def test_read_only_role_is_offered_no_change(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    server.lose_message(anna)
    visitor.log_in_staff(server.token(domain, "read-only", "--domain", domain))
    for subject in (domain, anna):
        visitor.find(subject)
        visitor.sees(subject)
        for name in visitor.page.get_by_label("Sections").get_by_role("link").all_inner_texts():
            visitor.tab(name)
            offered = visitor.main.locator("button, [role=alert]").all_inner_texts()
            assert set(offered) <= {"Refresh", "Filter", "Export CSV"}
    visitor.find("demo@example.org")
    visitor.sees("do not allow this request")


def test_lost_connection_is_explained_and_keeps_the_login(visitor: Visitor, anna: str) -> None:
    visitor.log_in_user(anna)
    visitor.page.route("**/v1/**", lambda route: route.abort())
    visitor.page.reload()
    visitor.sees("Check your connection")
    visitor.page.unroute("**/v1/**")
    visitor.press("Refresh")
    visitor.sees(anna)


def test_home_page_is_for_the_site_staff_and_changes_nothing(visitor: Visitor, server: Server, domain: str) -> None:
    visitor.log_in_staff(server.token(f"site-{domain}", "read-only"))
    accounts = sum(one["accounts"] for one in server.call("GET", "/domains?limit=1000")["items"])
    expect(visitor.main.locator(".tiles strong").first).to_have_text(str(accounts))
    visitor.sees("Disk free", "Not set up")
    expect(visitor.main).not_to_contain_text("Unknown")
    assert visitor.main.locator("button").all_inner_texts() == ["Refresh"]
    customer = server.token(domain, "domain-admin", "--domain", domain)
    assert server.request(customer, "GET", "/site").status_code == 403
    visitor.log_in_staff(customer)
    expect(visitor.main.locator("h1")).to_have_text("Domains")
