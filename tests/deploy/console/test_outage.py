"""While a part of the cluster is down, the console shows the rest, and says so."""

from playwright.sync_api import Route, expect

from .server import PASSWORD, Server
from .visitor import Visitor

INCOMPLETE = "This list is incomplete"


def mark_partial(route: Route) -> None:
    assert "partial=true" in route.request.url
    route.fulfill(json={"items": [], "next": None, "partial": True})


def test_partial_lists_are_marked_and_claim_no_absence(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.log_in_staff(server.token("outage-lists", "help-desk"))
    visitor.page.route("**/v1/domains?*", mark_partial)
    visitor.page.route("**/v1/domains/*/accounts?*", mark_partial)
    for path in ("/domains", f"/domains/{anna.split('@')[1]}", "/find/nobody", f"/find/a@{anna.split('@')[1]}"):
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


def test_cluster_page_shows_the_present_or_its_age(visitor: Visitor, server: Server) -> None:
    site = server.call("GET", "/site")
    cluster = site["cluster"] | {"findings": []}
    cluster["nodes"].append(cluster["nodes"][0] | {"name": "node-2", "console_url": "https://node-2.example/console"})
    visitor.page.route("**/v1/site", lambda route: route.fulfill(json=site | {"cluster": cluster}))
    visitor.page.clock.install()
    visitor.log_in_staff(server.site_token)
    visitor.press("Refresh")
    visitor.sees("All is well")

    def wait_for(text: str) -> None:
        visitor.page.clock.fast_forward(20_000)
        visitor.sees(text)

    finding = {"text": "node-2 is unreachable", "advice": "Start it.", "command": "facteur serve", "on": None}
    cluster |= {"findings": [finding], "unavailable_percent": None}
    wait_for("Users cannot log in or receive mail")
    expect(visitor.page.get_by_role("button", name="Refresh")).to_be_focused()
    visitor.main.locator("code").select_text()
    finding["text"] = "node-2 is still unreachable"
    wait_for("still unreachable")
    assert visitor.page.evaluate("String(getSelection())") == "facteur serve"
    cluster |= {"findings": [], "unavailable_percent": 0}
    wait_for("All is well")

    visitor.page.route("**/v1/site", lambda route: None)
    visitor.page.clock.fast_forward(20_000)
    wait_for("may no longer be true")
    expect(visitor.main).not_to_contain_text("All is well")
    expect(visitor.main.get_by_role("link", name="node-2")).to_have_attribute(
        "href", "https://node-2.example/console#/cluster"
    )
    visitor.audit()


def test_unfinished_suspension_is_shown_and_finished(visitor: Visitor, server: Server, domain: str) -> None:
    def fail_halfway(route: Route) -> None:
        answer = route.fetch().json()
        if route.request.method == "PATCH":
            route.fulfill(status=503, json={"code": "unavailable", "detail": "no leader"})
        else:
            route.fulfill(json=answer | {"unfinished": answer["suspended"]})

    visitor.log_in_staff(server.site_token, f"/domains/{domain}")
    visitor.page.route(f"**/v1/domains/{domain}", fail_halfway)
    visitor.press("Suspend domain")
    visitor.answer("Suspend")
    visitor.press("Cancel")
    visitor.sees("Partly suspended", "some can still log in")
    visitor.page.unroute(f"**/v1/domains/{domain}")
    visitor.press("Finish it")
    expect(visitor.main.locator("h1 + .badge")).to_have_text("Suspended")


def lose_response(route: Route) -> None:
    route.fetch()
    route.abort()


def test_lost_response_is_checked(visitor: Visitor, server: Server, domain: str) -> None:
    visitor.log_in_staff(server.site_token, f"/domains/{domain}")
    visitor.page.route("**/v1/accounts", lose_response, times=1)
    visitor.press("Add account")
    visitor.answer("Add", {"Address": "ben", "New password": PASSWORD})
    expect(visitor.dialog).to_contain_text("The change may have been made")
    visitor.answer("Add")
    assert visitor.take_code() == PASSWORD

    visitor.log_in_user(f"ben@{domain}")
    visitor.follow("Change my password")
    visitor.page.route("**/v1/me/password", lose_response, times=1)
    for name, password in (("old", PASSWORD), ("password", "zwölf Boxkämpfer"), ("repeated", "zwölf Boxkämpfer")):
        visitor.main.locator(f"[name={name}]").fill(password)
    visitor.press("Change password")
    expect(visitor.page.locator("#announcement")).to_have_text("Your password is changed.")


def test_form_that_hangs_says_so(visitor: Visitor, anna: str) -> None:
    visitor.page.clock.install()
    visitor.log_in_user(anna)
    visitor.follow("Out of office")
    visitor.press("Set reply")
    visitor.page.route("**/v1/me/vacation", lambda route: None)
    visitor.dialog.get_by_label("Text").fill("Away.")
    visitor.dialog.get_by_role("button", name="Save").click()
    visitor.page.clock.fast_forward(5000)
    expect(visitor.dialog).to_contain_text("Still waiting")
