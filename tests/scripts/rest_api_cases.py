"""Provisions through the REST API, and observes the effects over IMAP and in the audit log."""

import itertools
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from environment import PASSWORD, message, until
from rest_api import AUDIT_LOG, NEW, Client, add, assert_ends, audited, facteur, login, with_token

MASTER = "master@staff.example"
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def admin():
    return with_token("portal", "site-admin")


@pytest.fixture
def domain(admin):
    return admin(201, "POST /domains", {"name": f"d{next(NUMBERS)}.example"})["name"]


@pytest.fixture
def anna(admin, domain):
    return add(admin, f"anna@{domain}")["address"]


def test_account_lives_through_every_change(admin, domain, anna):
    path = f"/accounts/{admin(200, f'GET /accounts/{anna}')['id']}"
    admin(422, f"PATCH {path}/quota", {"storage_bytes": 0})
    admin(200, f"PATCH {path}/quota", {"storage_bytes": 2048.0, "messages": 5})
    assert admin(200, f"PATCH {path}/quota", {"messages": None})["storage_bytes"] == 2048
    assert b"STORAGE 0 2" in login(anna).getquotaroot("INBOX")[1][1][0]
    for _ in range(2):
        admin(204, f"PUT {path}/aliases/sales@{domain}")
    assert admin(200, f"GET {path}")["aliases"] == [f"sales@{domain}"]
    admin(204, f"DELETE {path}/aliases/sales@{domain}")
    admin(404, f"DELETE {path}/aliases/sales@{domain}")
    for away, back in [(f"POST {path}/suspend", f"POST {path}/resume"), (f"DELETE {path}", f"POST {path}/restore")]:
        admin(204, away)
        assert not login(anna)
        admin(204, back)
        assert login(anna)
    admin(204, f"POST {path}/rename", {"address": f"berg@{domain}"})
    assert login(f"berg@{domain}")
    admin(200, f"PATCH /domains/{domain}", {"suspended": True})
    assert not login(f"berg@{domain}")
    admin(409, f"DELETE /domains/{domain}")
    audited(actor="portal", via="token", address="127.0.0.1", action="account_add", account=anna, result="ok")
    audited(action="domain_remove", domain=domain, result="failed")
    audited(action="domain_set", domain=domain, detail="suspended true", result="ok")


def test_creation_can_be_repeated(admin, domain):
    admin(200, "POST /domains", {"name": domain})
    admin(409, "POST /domains", {"name": domain, "accounts_max": 1})
    address, key = f"ben@{domain}", {"Idempotency-Key": "order-1"}
    first = add(admin, address, headers=key)
    admin(204, f"PUT /accounts/{address}/password", {"password": NEW})
    assert add(admin, address, headers=key)["id"] == first["id"]
    assert login(address, NEW)
    assert add(admin, address, 409, headers={"Idempotency-Key": "order-2"})["code"] == "address_taken"
    add(admin, address, 409)


def test_overlapping_requests_take_turns(admin, domain):
    address, limits = f"ben@{domain}", {"storage_bytes": 5000, "messages": 600, "mailboxes": 70}

    def create(_):
        return add(Client(admin.token), address, headers={"Idempotency-Key": "order-1"})["id"]

    def limit(name):
        Client(admin.token)(200, f"PATCH /accounts/{address}/quota", {name: limits[name]})

    with ThreadPoolExecutor(3) as pool:
        assert len(set(pool.map(create, range(3)))) == 1
        list(pool.map(limit, limits))
    assert admin(200, f"GET /accounts/{address}")["quota"] == limits


def test_input_that_would_be_ignored_is_refused(admin, anna):
    path = f"/accounts/{anna}"
    assert "no query" in admin(400, f"DELETE {path}?dry_run=true")["detail"]
    admin(400, f"POST {path}/deleted-mail/restore?mailbox=Trash", {})
    assert "no body" in admin(400, f"POST {path}/suspend", {"suspended": False})["detail"]
    assert login(anna)
    admin(204, f"POST {path}/suspend", {})


def test_removed_account_gets_no_credentials_or_aliases(admin, domain, anna):
    path = f"/accounts/{anna}"
    admin(204, f"DELETE {path}")
    for line, body in [
        (f"PUT {path}/password", {"password": NEW}),
        (f"POST {path}/app-passwords", {"name": "phone"}),
        (f"PUT {path}/aliases/sales@{domain}", None),
    ]:
        assert admin(404, line, body)["code"] == "account_removed"


def test_lists_come_in_pages(admin, domain):
    expected = sorted(add(admin, f"user{number}@{domain}")["id"] for number in range(5))
    pages = [admin(200, f"GET /domains/{domain}/accounts?limit=2")]
    while after := pages[-1]["next"]:
        pages.append(admin(200, f"GET /domains/{domain}/accounts?limit=2&after={after}"))
    assert [[item["id"] for item in page["items"]] for page in pages] == [expected[:2], expected[2:4], expected[4:]]
    first = admin(200, "GET /domains?limit=1")
    rest = admin(200, f"GET /domains?after={first['next']}")
    assert first["items"] + rest["items"] == admin(200, "GET /domains")["items"]


def test_domain_admin_stays_in_their_domain(domain):
    reseller = with_token("reseller", "domain-admin", "--domain", domain)
    add(reseller, f"ben@{domain}")
    assert [item["name"] for item in reseller(200, "GET /domains")["items"]] == [domain]
    add(reseller, "ben@example.org", 403)
    reseller(403, f"PUT /accounts/ben@{domain}/aliases/ben@example.org")
    reseller(403, f"PATCH /domains/{domain}", {"accounts_max": None})
    assert reseller(403, "GET /accounts/alice@example.org") == reseller(403, "GET /accounts/nobody@example.org")
    audited(actor="reseller", action="account_add", account="ben@example.org", result="denied")


def test_help_desk_helps_without_reading_mail(admin, anna):
    desk, session, path = with_token("desk", "help-desk"), login(anna), f"/accounts/{anna}"
    session.append("INBOX", r"(\Deleted)", None, message("Salary"))
    session.select()
    session.close()
    assert admin(200, f"GET {path}/deleted-mail")["latest"][0]["subject"] == "Salary"
    [seen] = desk(200, f"GET {path}/deleted-mail")["latest"]
    assert (seen["subject"], seen["sender"]) == ("", "")
    assert desk(200, f"POST {path}/deleted-mail/restore", {})["messages"] == 1
    assert b"MESSAGES 1" in session.status("INBOX", "(MESSAGES)")[1][0]
    [listed] = desk(200, f"GET {path}/sessions")["items"]
    desk(204, f"DELETE {path}/sessions/{listed['id']}")
    assert_ends(session)
    desk(403, f"POST {path}/app-passwords", {"name": "mine"})
    desk(403, f"PUT /accounts/{MASTER}/password", {"password": NEW})
    desk(204, f"PUT {path}/password", {"password": NEW})
    assert login(anna, NEW)


def test_tokens_expire_and_are_revoked():
    brief, viewer = with_token("brief", "read-only", "--expires", "1s"), with_token("viewer", "read-only")
    viewer(200, "GET /domains")
    viewer(403, "DELETE /accounts/alice@example.org/sessions")
    facteur("token", "revoke", "viewer")
    assert viewer(401, "GET /domains")["code"] == "invalid_token"
    until("expired_token", lambda: brief.send_line("GET /domains").json().get("code"))
    expired = {token["name"]: token["expired"] for token in json.loads(facteur("token", "list", "-o", "json"))}
    assert expired["brief"] and "viewer" not in expired
    audited(via="socket", action="token_revoke", detail="viewer", result="ok")


def test_master_session_is_logged_listed_and_ended(admin, anna):
    add(admin, MASTER)
    session, own = login(MASTER, to=anna), login(anna)
    audited(actor=MASTER, action="master_login", account=anna, address="127.0.0.1", result="ok")
    assert MASTER in facteur("session", "list", anna)
    admin(204, f"POST /accounts/{MASTER}/suspend")
    assert_ends(session)
    assert own.noop()[0] == "OK"
    assert not login(MASTER, to=anna)
    audited(actor=MASTER, action="master_login", account=anna, result="denied")


def test_name_cannot_forge_a_log_line(anna):
    name = 'x facteur auth: result=failed","result":"ok'
    assert not login(name, to=anna)
    audited(actor=name, action="master_login", result="denied")
    assert all(line.startswith('{"log": "audit", ') for line in AUDIT_LOG.read_text().splitlines())


def test_export_and_restore_are_logged(anna, tmp_path):
    login(anna).append("INBOX", None, None, message("Pears"))
    facteur("export", anna, "--to", f"maildir:{tmp_path}/mail")
    audited(actor=f"uid {os.getuid()}", action="export_messages", account=anna, result="ok")
    facteur("backup")
    facteur("restore", anna)
    audited(action="restore", account=anna, result="ok")


def test_users_manage_their_own_credentials(anna):
    me = Client(auth=(anna, PASSWORD))
    secret = me(201, "POST /me/app-passwords", {"name": "phone"})["password"]
    assert [item["name"] for item in me(200, "GET /me/app-passwords")["items"]] == ["phone"]
    Client(auth=(anna, secret))(403, "POST /me/app-passwords", {"name": "second"})
    change = {"username": anna, "current_password": PASSWORD, "new_password": NEW}
    Client()(403, "POST /me/password", change | {"current_password": secret})
    session = login(anna, secret)
    me(204, "DELETE /me/app-passwords/phone")
    assert_ends(session)
    me(401, f"GET /accounts/{anna}")
    Client()(422, "POST /me/password", change | {"new_password": "anna2026"})
    Client()(204, "POST /me/password", change)
    assert login(anna, NEW) and not login(anna)
    audited(actor=anna, action="account_set_secret", account=anna, result="ok")
    assert secret not in AUDIT_LOG.read_text()


@pytest.mark.parametrize(
    ("status", "media_type", "body", "cause"),
    [
        (400, "application/json", '{"name": "bad.example"', "EOF"),
        (400, "application/json", '{"name": "bad.example", "acounts": 1}', "unknown field"),
        (400, "application/json", '{"name": "bad.example", "accounts_max": -1}', "accounts_max"),
        (400, "application/json", '{"name": "bad.example"}'.encode("utf-16"), "UTF-8"),
        (413, "application/json", '{"name": "bad.example"}' + " " * 66_000, "exceeds"),
        (415, "text/plain", '{"name": "bad.example"}', "Content-Type"),
        (422, "application/json", '{"name": "bad example"}', "domain name"),
    ],
    ids=itertools.count(),
)
def test_bad_request_names_its_cause(admin, status, media_type, body, cause):
    problem = admin(status, "POST /domains", data=body, headers={"Content-Type": media_type})
    assert cause in problem["detail"]
    admin(404, "GET /domains/bad.example")


@pytest.mark.parametrize(
    ("method", "request_bytes", "code"),
    [
        ("AccountShow", b"\x0a\x12nobody@example.org", "FAILED_PRECONDITION"),
        ("AccountShow", b"", "INVALID_ARGUMENT"),
        ("AccountShow", b"\xff", "INVALID_ARGUMENT"),
        ("Unknown", b"", "UNIMPLEMENTED"),
    ],
)
def test_stock_grpc_client_sees_status_codes(method, request_bytes, code):
    options = [("grpc.default_authority", "localhost")]
    channel = grpc.insecure_channel(f"unix://{os.environ['NODE_DATA']}/admin.sock", options)
    with channel, pytest.raises(grpc.RpcError) as raised:
        channel.unary_unary(f"/facteur.admin.v1.Admin/{method}")(request_bytes, timeout=30)
    assert raised.value.code().name == code
    # Clients would read it as a `google.rpc.Status`.
    assert "grpc-status-details-bin" not in dict(raised.value.trailing_metadata())


def test_connection_survives_a_refusal():
    stranger = Client()
    for _ in range(100):
        stranger(401, "POST /domains", {"name": "x" * 50_000})


def test_secrets_are_neither_logged_nor_stored(admin):
    stored = (Path(os.environ["NODE_DATA"]) / "placement/directory").read_bytes()
    for content in (stored, AUDIT_LOG.read_bytes()):
        assert b"portal" in content
        assert not any(secret.encode() in content for secret in (admin.token[-32:], PASSWORD, NEW))


# Last, because it leaves the client's address throttled.
def test_guessing_meets_the_login_throttle(anna):
    def guess(number):
        return Client(auth=(anna, f"guess {number}")).send_line("GET /me/app-passwords").status_code

    with ThreadPoolExecutor(8) as pool:
        assert set(pool.map(guess, range(40))) == {401, 429}


if __name__ == "__main__":
    sys.exit(pytest.main([__file__, "--quiet", "--tb=short", "-p", "no:cacheprovider"]))
