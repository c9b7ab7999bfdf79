"""A person at the console, who finds controls by their labels."""

import re

from playwright.sync_api import Locator, Page, expect

from .server import NODE_MODULES, PASSWORD


class Visitor:
    """One browser tab. It records its requests, script errors and violations of the CSP."""

    def __init__(self, page: Page, origin: str) -> None:
        self.page = page
        self.origin = origin
        self.main = page.get_by_role("main")
        self.dialog = page.get_by_role("dialog")
        self.other_origins: list[str] = []
        self.requests: list[str] = []
        self.errors: list[str] = []
        page.on("request", lambda request: self.requests.append(request.url))
        page.on("pageerror", lambda error: self.errors.append(error.message))
        page.add_init_script(
            "addEventListener('securitypolicyviolation', e => reportError(Error(e.violatedDirective)))"
        )

    def open(self, path: str) -> None:
        """Follows a link to the console from elsewhere."""
        self.page.goto("about:blank")
        self.page.goto(f"{self.origin}/console#{path}")

    def new_tab(self, path: str) -> "Visitor":
        """Opens the console in another tab of the same browser."""
        tab = Visitor(self.page.context.new_page(), self.origin)
        tab.errors = self.errors
        tab.open(path)
        return tab

    def log_in(self, path: str, values: dict[str, str]) -> None:
        """Follows a link in a browser that is logged out, and fills in the fields with these names."""
        if self.page.url.startswith(self.origin):
            self.page.evaluate("localStorage.clear()")
        self.open(path)
        for name, value in values.items():
            self.main.locator(f"[name={name}]").fill(value)
        self.page.keyboard.press("Enter")
        self.settle()

    def log_in_staff(self, token: str, path: str = "/staff") -> None:
        """Logs in with an API token."""
        self.log_in(path, {"token": token})

    def log_in_user(self, address: str, password: str = PASSWORD) -> None:
        """Logs in with a password."""
        self.log_in("", {"address": address, "password": password})

    def stored(self) -> str:
        """All that the browser has stored for the console."""
        return str(self.page.evaluate("JSON.stringify([localStorage, sessionStorage, document.cookie])"))

    def ticket(self) -> str:
        """The ticket of the login."""
        return str(self.page.evaluate("JSON.parse(localStorage[`facteur.ticket ${location.origin}`]).ticket"))

    def settle(self) -> None:
        """Waits until the screen is loaded and no action is running."""
        self.page.locator("body:not(:has([aria-disabled])) main[aria-busy=false]").wait_for()

    def press(self, name: str, within: Locator | None = None) -> None:
        """Presses a button, and waits for its action."""
        (within or self.page).get_by_role("button", name=name, exact=True).click()
        self.settle()

    def answer(self, verb: str, values: dict[str, str] | None = None, *, about: str = "") -> None:
        """Fills in and submits the dialog, whose title must contain `about`."""
        expect(self.dialog.get_by_role("heading")).to_contain_text(about)
        for label, value in (values or {}).items():
            self.dialog.get_by_label(label, exact=True).fill(value)
        self.press(verb, self.dialog)

    def count(self, values: dict[str, str]) -> None:
        """Fills in the page of a removal, and presses Enter."""
        for label, value in values.items():
            self.main.get_by_label(label, exact=True).fill(value)
        self.page.keyboard.press("Enter")
        self.settle()

    def take_code(self, close: str = "Close") -> str:
        """Returns the password or command in the dialog, and closes that."""
        code = self.dialog.locator("code").inner_text()
        self.press(close)
        return code

    def find(self, text: str) -> None:
        """Uses the search field."""
        self.page.get_by_role("searchbox").fill(text)
        self.page.keyboard.press("Enter")
        self.settle()

    def follow(self, name: str) -> None:
        """Follows the link that begins with a text, and waits for its screen."""
        old = self.main.locator("h1").element_handle()
        self.page.get_by_role("link", name=re.compile(f"^{re.escape(name)}")).first.click()
        old.wait_for_element_state("hidden")
        self.settle()

    def task(self, name: str) -> None:
        """Returns to a user's own page, and opens a task."""
        self.open("/me")
        self.follow(name)

    def tab(self, name: str) -> None:
        """Opens a tab of the screen."""
        self.page.locator(".tabs").get_by_text(name, exact=True).click()
        self.page.locator(f"[aria-current]:text-is('{name}')").wait_for()
        self.settle()

    def sees(self, *texts: str) -> None:
        """Waits for texts on the screen."""
        for text in texts:
            expect(self.main).to_contain_text(text)

    def audit(self) -> None:
        """Fails if markup was inserted, the page scrolls sideways, or axe-core finds a serious violation."""
        assert self.page.locator("img:not(.brand img)").count() == 0
        assert self.page.evaluate("document.documentElement.scrollWidth <= innerWidth"), self.page.url
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate((NODE_MODULES / "axe-core/axe.min.js").read_text())
        found = self.page.evaluate("axe.run({preload: false, resultTypes: ['violations']}).then(all => all.violations)")
        assert [violation for violation in found if violation["impact"] in ("serious", "critical")] == []

    def audit_tabs(self) -> None:
        """Audits every tab of the screen, none of which may show an error."""
        for name in self.page.locator(".tabs").get_by_role("link").all_inner_texts():
            self.tab(name)
            assert self.page.get_by_role("alert").all_inner_texts() == []
            self.audit()
