"""While a part of the cluster is down, the console shows the rest, and says so."""

from playwright.sync_api import Route, expect

from .server import Server
from .visitor import Visitor

INCOMPLETE = "This list is incomplete"


def mark_partial(route: Route) -> None:
    assert "partial=true" in route.request.url
    route.fulfill(json={"items": [], "next": None, "partial": True})


def test_partial_lists_are_marked_and_claim_no_absence(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.log_in_staff(server.token("outage-lists", "help-desk"))
    visitor.page.route("**/v1/domains?*", mark_partial)
    visitor.page.route("**/v1/domains/*/accounts?*", mark_partial)
    for path in ("/domains", f"/domains/{anna.split('@')[1]}", "/find/nobody"):
        visitor.open(path)
        visitor.sees(INCOMPLETE)
        for claim in ("There are no", "No account"):
            expect(visitor.main).not_to_contain_text(claim)


def test_account_opens_although_its_address_does_not_answer(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.log_in_staff(server.token("outage-address", "help-desk"))
    visitor.page.route("**/v1/addresses/*", lambda route: None)
    visitor.find(anna)
    expect(visitor.main.get_by_role("heading", level=1)).to_have_text(anna)
    expect(visitor.page.locator("#waiting")).to_be_empty()


def test_waiting_page_says_so(visitor: Visitor, server: Server) -> None:
    visitor.log_in_staff(server.token("outage-waiting", "help-desk"))
    visitor.page.route("**/v1/domains?*", lambda route: None)
    visitor.page.evaluate("location.hash = '/domains'")
    expect(visitor.page.locator("#waiting")).to_contain_text("Still waiting")
