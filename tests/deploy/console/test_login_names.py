"""Tickets of users who have two lines in a passwd-file."""

from pathlib import Path

import pytest
import requests

from .server import running

FIRST = "web12p1:{PLAIN}the same password::::::user=anna@example.org"
SECOND = "web13p1:{PLAIN}the same password::::::user=anna@example.org"


@pytest.mark.long
def test_ticket_follows_the_line_that_it_was_issued_for(facteur: Path, tmp_path: Path) -> None:
    users = tmp_path / "users"

    def write(*lines: str) -> None:
        (tmp_path / "next").write_text("\n".join(lines))
        (tmp_path / "next").replace(users)

    write(FIRST, SECOND)
    settings = ["console.client_id=console", "identity.sources=accounts,passwd-file", f"identity.passwd_file={users}"]
    with running(facteur, tmp_path, settings) as server:

        def log_in(name: str) -> str:
            url, login = f"{server.origin}/v1/me/ticket", (name, "the same password")
            return str(requests.post(url, auth=login, verify=server.trusted, timeout=60).json()["ticket"])

        def change(ticket: str) -> int:
            return server.with_ticket(ticket, "PUT", "/me/vacation", {"text": "Away."}).status_code

        first, second = log_in("web12p1"), log_in("web13p1")
        assert (change(first), change(second)) == (204, 204)
        write(FIRST)
        assert (change(first), change(second)) == (204, 403)
        write(SECOND)
        assert (change(first), change(second)) == (403, 204)
        write(FIRST, f"{SECOND} nologin")
        assert (change(first), change(second)) == (204, 401)
        assert change(log_in("web12p1")) == 204
