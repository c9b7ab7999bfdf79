"""A person at the console, who finds controls by their labels."""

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

    def log_in_staff(self, token: str, path: str = "/staff") -> None:
        """Logs in with an API token."""
        self.open(path)
        self.page.get_by_label("API token").fill(token)
        self.press("Log in")

    def log_in_user(self, address: str, password: str = PASSWORD) -> None:
        """Logs in with a password."""
        self.open("")
        self.page.get_by_label("Email address").fill(address)
        self.page.get_by_label("Password").fill(password)
        self.press("Log in")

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

    def take_code(self) -> str:
        """Returns the password or ID in the dialog, and closes that."""
        code = self.dialog.locator("code").inner_text()
        self.press("Close")
        return code

    def find(self, text: str) -> None:
        """Uses the search field."""
        self.page.get_by_role("searchbox").fill(text)
        self.press("Find")

    def tab(self, name: str) -> None:
        """Opens a tab of the screen."""
        self.page.get_by_label("Sections").get_by_text(name, exact=True).click()
        self.page.locator(f"[aria-current]:text-is('{name}')").wait_for()
        self.settle()

    def sees(self, *texts: str) -> None:
        """Waits for texts on the screen."""
        for text in texts:
            expect(self.main).to_contain_text(text)

    def audit(self) -> None:
        """Fails if markup was inserted, the page scrolls sideways, or axe-core finds a serious violation."""
        assert self.page.locator("img").count() == 0
        assert self.page.evaluate("document.documentElement.scrollWidth <= innerWidth"), self.page.url
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate((NODE_MODULES / "axe-core/axe.min.js").read_text())
        found = self.page.evaluate("axe.run({preload: false, resultTypes: ['violations']}).then(all => all.violations)")
        assert [violation for violation in found if violation["impact"] in ("serious", "critical")] == []

    def audit_tabs(self) -> None:
        """Audits every tab of the screen, none of which may show an error."""
        for name in self.page.get_by_label("Sections").get_by_role("link").all_inner_texts():
            self.tab(name)
            assert self.page.get_by_role("alert").all_inner_texts() == []
            self.audit()
