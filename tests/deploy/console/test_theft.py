"""A browser that was left open sets up nothing lasting, and a theft shows at once."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from monitoring.demo import wait_until
from playwright.sync_api import Route, expect

from .server import PASSWORD, Server, running
from .test_single_sign_on import sign_on
from .visitor import Visitor

KIM = "kim@example.org"


@pytest.fixture(scope="module")
def users_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A passwd-file."""
    file = tmp_path_factory.mktemp("source") / "users"
    file.write_text(f"{KIM}:{{PLAIN}}first secret\n")
    return file


@pytest.fixture(scope="module")
def federated(facteur: Path, users_file: Path) -> Iterator[Server]:
    """A server whose users come from that file, or from its identity provider."""
    settings = [
        "console.client_id=console",
        "identity.sources=accounts,passwd-file",
        f"identity.passwd_file={users_file}",
        "identity.accounts_by_token=true",
    ]
    with running(facteur, users_file.parent, settings) as own:
        yield own


@pytest.mark.long
def test_new_password_in_the_source_stops_changes(visitor: Visitor, federated: Server, users_file: Path) -> None:
    visitor.origin = federated.origin
    for password, next_users in (("first secret", f"{KIM}:{{PLAIN}}the second secret\n"), ("the second secret", "")):
        visitor.log_in_user(KIM, password)
        visitor.sees("Set up a device")
        expect(visitor.main).not_to_contain_text("Change my password")

        def change() -> int:
            return federated.with_ticket(visitor.ticket(), "PUT", "/me/vacation", {"text": "Away."}).status_code

        assert change() == 204
        users_file.write_text(next_users + "other@example.org:{PLAIN}other\n")
        wait_until(lambda: change() == 403, 30, "the server has read the file")
        assert federated.with_ticket(visitor.ticket(), "POST", "/me/app-passwords", {"name": "x"}).status_code == 403
        assert federated.with_ticket(visitor.ticket(), "GET", "/me").ok


def test_securing_asks_for_the_new_password_in_the_source(
    visitor: Visitor, federated: Server, users_file: Path
) -> None:
    def set_password(password: str) -> None:
        users_file.write_text(f"{user}:{{PLAIN}}{password}\n")

        def is_known() -> bool:
            return requests.get(
                f"{federated.origin}/v1/me", auth=(user, password), verify=federated.trusted, timeout=60
            ).ok

        wait_until(is_known, 30, "the server has read the file")

    user = "lea@example.org"
    visitor.origin = federated.origin
    set_password("a stolen secret")
    visitor.log_in_user(user, "a stolen secret")
    assert federated.with_ticket(visitor.ticket(), "POST", "/me/app-passwords", {"name": "thief"}).ok
    visitor.follow("Somebody is using my account")
    visitor.press("Secure my account")
    set_password("a fresh and longer secret")
    visitor.dialog.get_by_role("button", name="Secure my account").click()
    question = visitor.page.get_by_role("dialog", name="Confirm that it is you")
    question.get_by_label("Password").fill("a fresh and longer secret")
    visitor.page.keyboard.press("Enter")
    expect(visitor.page.get_by_role("dialog").last).to_contain_text("Your account is secured")
    assert federated.call("GET", f"/accounts/{user}/app-passwords")["items"] == []


@pytest.mark.long
def test_account_with_only_single_sign_on_is_secured_without_a_password(visitor: Visitor, federated: Server) -> None:
    """Case 293."""
    user = "noor@example.org"
    visitor.origin = federated.origin
    visitor.other_origins += [federated.issuer, federated.token_origin]
    visitor.open("/me")
    sign_on(visitor, user)
    visitor.sees("Set up a device")
    expect(visitor.main).not_to_contain_text("Change my password")
    visitor.follow("Somebody is using my account")
    visitor.press("Secure my account")
    visitor.answer("Secure my account")
    expect(visitor.dialog).to_contain_text("Your account is secured")

    visitor.log_in_staff(federated.token("desk", "help-desk"), f"/accounts/{user}")
    expect(visitor.main).not_to_contain_text("Reset password")
    visitor.press("Secure account")
    visitor.answer("Secure account")
    expect(visitor.dialog).to_contain_text("is secured")
    assert federated.call("GET", f"/accounts/{user}/inventory")["no_password"]


def test_password_is_asked_again_and_the_form_keeps_its_text(visitor: Visitor, server: Server, anna: str) -> None:
    def refuse_old_ticket(route: Route) -> None:
        if route.request.method == "PATCH" and route.request.headers["authorization"].startswith("Ticket"):
            route.fulfill(status=403, json={"code": "login_too_old", "detail": "too old"})
        else:
            route.fallback()

    visitor.log_in_user(anna)
    visitor.task("Forward my mail")
    visitor.page.route("**/v1/me/forward", refuse_old_ticket)
    visitor.press("Set forward")
    form, question = visitor.dialog.first, visitor.page.get_by_role("dialog", name="Confirm that it is you")
    form.get_by_label("Forward to").fill("anna@example.net")
    form.get_by_role("button", name="Save").click()
    question.get_by_role("button", name="Cancel").click()
    expect(form).to_contain_text("Nothing was changed")
    form.get_by_role("button", name="Save").click()
    question.get_by_label("Password").fill("a guess")
    question.get_by_role("button", name="Confirm").click()
    expect(question).to_contain_text("Wrong name or password")
    visitor.audit()
    question.get_by_label("Password").fill(PASSWORD)
    question.get_by_role("button", name="Confirm").click()
    visitor.sees("anna@example.net", "Kept in this account")


@pytest.mark.long
def test_theft_shows_on_both_first_screens(visitor: Visitor, server: Server, anna: str, tmp_path: Path) -> None:
    """Case 292."""
    server.imap(anna, program="Mail thief").logout()
    (tmp_path / "rules").write_text('redirect "collector@example.net";')
    for arguments in (["put", anna, "webmail", tmp_path / "rules"], ["activate", anna, "webmail"]):
        subprocess.run([server.program, "sieve", *arguments, "--data-dir", server.directory], check=True)
    visitor.log_in_user(anna)
    for stranger in range(5):
        server.guess_password(anna, f"192.0.2.{stranger + 1}")
    visitor.page.reload()
    visitor.sees("collector@example.net", "Mail thief", "Failed login \u00d7\u00a05", "Several clients")
    assert "192.0.2.5" not in visitor.page.locator("main").inner_text()
    visitor.log_in_staff(server.token(anna.partition("@")[2], "help-desk"), f"/accounts/{anna}")
    visitor.sees("collector@example.net", "Mail thief", "Failed login \u00d7\u00a05")
