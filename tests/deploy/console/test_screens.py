"""Every screen is accessible, fits a phone, and shows markup as text."""

from typing import Literal

import pytest
from playwright.sync_api import expect

from .server import Server
from .visitor import Visitor

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.mark.parametrize(("width", "scheme"), [(1200, "light"), (360, "dark")])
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


def test_read_only_role_is_offered_no_change(visitor: Visitor, server: Server, domain: str, anna: str) -> None:
    server.lose_message(anna)
    visitor.log_in_staff(server.token(domain, "read-only", "--domain", domain))
    for subject in (domain, anna):
        visitor.find(subject)
        visitor.sees(subject)
        for name in visitor.page.get_by_label("Sections").get_by_role("link").all_inner_texts():
            visitor.tab(name)
            assert set(visitor.main.locator("button, [role=alert]").all_inner_texts()) <= {"Refresh", "Filter"}
    visitor.find("demo@example.org")
    visitor.sees("do not allow this request")


def test_lost_connection_is_explained_and_keeps_the_login(visitor: Visitor, anna: str) -> None:
    visitor.log_in_user(anna)
    for is_offline, text in ((True, "Check your connection"), (False, anna)):
        visitor.page.context.set_offline(is_offline)
        visitor.press("Refresh")
        visitor.sees(text)
