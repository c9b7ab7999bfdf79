"""What a portal does for its customers: addresses, switches, tokens, team addresses, forwards and vacation replies."""

import itertools
import json
import sys
from datetime import UTC, datetime, timedelta

import pytest
from environment import PASSWORD, USER, message, until
from rest_api import AUDIT_LOG, NEW, Client, add, assert_ends, audited, facteur, login, with_token

ROLES = ["read-only", "help-desk", "domain-admin", "site-admin"]
FORWARD = {"targets": ["anna@example.net"], "keep_copy": True}
VACATION = {"subject": None, "text": "I am away.", "start": None, "end": None}
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def site():
    return with_token("shop", "site-admin", "--expires", "365d")


@pytest.fixture
def domain(site):
    return add_domain(site)


@pytest.fixture
def anna(site, domain):
    return add(site, f"anna@{domain}")["address"]


@pytest.fixture
def customer(site, domain):
    return issue(site, "domain-admin", domain)


def add_domain(site):
    return site(201, "POST /domains", {"name": f"c{next(NUMBERS)}.example"})["name"]


def new_token(role, *domains, **fields):
    return {"name": f"t{next(NUMBERS)}", "role": role, "domains": domains} | fields


def issue(issuer, role, *domains, **fields):
    """Returns a client with a new token, and the token's name and expiry as its attributes."""
    created = issuer(201, "POST /tokens", new_token(role, *domains, **fields))
    client = Client(created["secret"])
    client.name, client.expires = created["token"]["name"], datetime.fromisoformat(created["token"]["expires"])
    return client


def in_days(days):
    return datetime.now(UTC) + timedelta(days)


def listed(client, path, field="address"):
    """Reads a list in pages of two, and returns this field of its items."""
    pages = [client(200, f"GET {path}?limit=2")]
    while after := pages[-1]["next"]:
        assert len(pages[-1]["items"]) == 2
        pages.append(client(200, f"GET {path}?limit=2&after={after}"))
        assert pages[-1]["items"]
    return sorted(item[field] for page in pages for item in page["items"])


def long_addresses(count):
    """Returns sorted external addresses of 254 bytes, the most that SMTP allows (RFC 5321 section 4.5.3.1)."""
    return [f"{number:064}@{'a' * 63}.{'b' * 63}.{'c' * 53}.example" for number in range(count)]


@pytest.mark.parametrize(("role", "is_own"), [(role, True) for role in ROLES] + [("domain-admin", False)])
def test_each_operation_needs_its_role_and_domain(site, domain, anna, role, is_own):
    path, team, gone = f"/accounts/{anna}", f"/teams/info@{domain}", f"/accounts/gone@{domain}"
    add(site, f"gone@{domain}")
    site(204, f"DELETE {gone}")
    site(201, "POST /teams", {"address": f"info@{domain}", "targets": [anna]})
    site(204, f"PUT {path}/vacation", VACATION)
    site(204, f"PUT {path}/forward", FORWARD)
    caller = site if role == "site-admin" else issue(site, role, domain if is_own else add_domain(site))
    views = [
        f"/domains/{domain}/{name}"
        for name in ("aliases", "removed-accounts", "teams", "usage", "unused-accounts?days=1")
    ]
    views += [f"/addresses/{anna}", f"{path}/forward", f"{path}/vacation", f"{path}/members", team]
    for needed, status, line, body in [
        *(("read-only", 200, f"GET {view}", None) for view in views),
        ("help-desk", 204, f"PUT {path}/vacation", VACATION | {"text": "Back soon."}),
        ("help-desk", 204, f"DELETE {path}/vacation", None),
        ("help-desk", 204, f"DELETE {path}/forward", None),
        ("domain-admin", 204, f"PUT {path}/forward", FORWARD | {"keep_copy": False}),
        ("help-desk", 200, f"PATCH {path}/protocols", {"pop3": False}),
        *(("help-desk", 200, f"GET {path}/{report}", None) for report in ("inventory", "history", "mailboxes")),
        ("help-desk", 200, f"POST {path}/mail/remove", {"duplicates": True}),
        ("domain-admin", 200, f"POST /domains/{domain}/mail/remove", {"duplicates": True}),
        ("domain-admin", 200, f"PATCH {path}/protocols", {"imap": False}),
        ("domain-admin", 201, "POST /teams", {"address": f"sales@{domain}", "targets": [anna]}),
        ("domain-admin", 201, "POST /accounts", {"address": f"help@{domain}", "members": [anna]}),
        ("domain-admin", 200, f"PATCH /accounts/help@{domain}/members", {"remove": [anna]}),
        ("domain-admin", 200, f"PATCH {team}", {"add": [USER]}),
        ("domain-admin", 204, f"DELETE {team}", None),
        ("domain-admin", 201, "POST /tokens", new_token("read-only", domain)),
        ("site-admin", 204, f"POST {gone}/purge", None),
    ]:
        if is_own and ROLES.index(role) >= ROLES.index(needed):
            caller(status, line, body)
        else:
            before = [site.send_line(f"GET {view}").text for view in [path, *views]]
            assert caller(403, line, body)["code"] == "forbidden"
            assert [site.send_line(f"GET {view}").text for view in [path, *views]] == before


def test_customer_cannot_tell_which_foreign_addresses_exist(customer):
    for line in ["GET /addresses/{}", "GET /teams/{}", "GET /accounts/{}/forward", "POST /accounts/{}/purge"]:
        assert customer(403, line.format(USER)) == customer(403, line.format("nobody@example.org"))


def test_holder_in_another_domain_is_hidden(site, customer, domain, anna):
    ben, alias = add(site, f"ben@{add_domain(site)}"), f"sales@{domain}"
    site(204, f"PUT /accounts/{ben['id']}/aliases/{alias}")
    holder = {"id": ben["id"], "address": ben["address"], "team": False, "removed": False}
    for caller, seen in [(site, holder), (customer, None)]:
        expected = {"address": alias, "alias": True, "holder": seen}
        assert caller(200, f"GET /addresses/{alias}") == expected
        assert caller(200, f"GET /domains/{domain}/aliases")["items"] == [expected]
    own = customer(200, f"GET /addresses/{anna}")
    assert (own["alias"], own["holder"]["address"]) == (False, anna)
    customer(204, f"PUT /accounts/{anna}/aliases/*@{domain}")
    assert customer(404, f"GET /addresses/nobody@{domain}")["code"] == "no_such_address"


def test_lists_come_in_pages(customer, domain, anna):
    aliases, removed, teams = ([f"{kind}{number}@{domain}" for number in range(4)] for kind in "art")
    aliases.insert(0, f"*@{domain}")
    for alias in aliases:
        customer(204, f"PUT /accounts/{anna}/aliases/{alias}")
    for address in removed:
        customer(204, f"DELETE /accounts/{add(customer, address)['id']}")
    for address in teams:
        customer(201, "POST /teams", {"address": address, "targets": [anna]})
    for name, expected in {"aliases": aliases, "removed-accounts": removed, "teams": teams, "accounts": [anna]}.items():
        assert listed(customer, f"/domains/{domain}/{name}") == expected
        assert "after" in customer(422, f"GET /domains/{domain}/{name}?after=nonsense")["detail"]
    tokens = [issue(customer, "read-only", domain).name for _ in range(4)]
    assert listed(customer, "/tokens", "name") == sorted([customer.name, *tokens])


def test_usage_and_last_login_follow_the_owner(customer, domain, anna):
    account, mail = customer(200, f"GET /accounts/{anna}"), message("Pears")
    assert (account["last_login"], account["from_source"]) == (None, False)
    ben = add(customer, f"ben@{domain}")["address"]
    assert not login(anna, "a wrong password")
    login(ben).append("INBOX", None, None, mail)
    until(True, lambda: bool(customer(200, f"GET /accounts/{ben}")["last_login"]))
    assert in_days(-1) < datetime.fromisoformat(customer(200, f"GET /accounts/{ben}")["last_login"]) < in_days(0)
    assert customer(200, f"GET /accounts/{anna}")["last_login"] is None
    account = customer(200, f"GET /accounts/{ben}")
    assert account["last_use"] == account["last_login"]
    assert customer(200, f"GET /domains/{domain}/unused-accounts?days=1") == {"items": [], "next": None}
    customer(422, f"GET /domains/{domain}/unused-accounts?days=0")
    login(anna).append("INBOX", None, None, mail)
    usage = f"GET /domains/{domain}/usage"
    assert customer(200, usage) == {"accounts": 2, "storage_bytes": 2 * len(mail), "messages": 2}
    customer(204, f"DELETE /accounts/{ben}")
    assert customer(200, usage) == {"accounts": 1, "storage_bytes": len(mail), "messages": 1}


def test_purge_frees_the_addresses(site, customer, domain, anna):
    path, alias = f"/accounts/{site(200, f'GET /accounts/{anna}')['id']}", f"sales@{domain}"
    customer(204, f"PUT {path}/aliases/{alias}")
    assert "not removed" in site(409, f"POST {path}/purge")["detail"]
    customer(204, f"DELETE {path}")
    assert customer(200, f"GET /addresses/{alias}")["holder"]["removed"]
    add(customer, anna, 409)
    customer(403, f"POST {path}/purge")
    site(204, f"POST {path}/purge")
    site(404, f"POST {path}/restore")
    assert listed(customer, f"/domains/{domain}/removed-accounts") == []
    for address in (anna, alias):
        customer(404, f"GET /addresses/{address}")
        add(customer, address)
    audited(actor=customer.name, action="account_purge", account=anna, result="denied")
    audited(actor="shop", action="account_purge", account=anna, result="ok")


def test_repeated_restore_succeeds(customer, anna):
    customer(204, f"DELETE /accounts/{anna}")
    for _ in range(2):
        customer(204, f"POST /accounts/{anna}/restore")
    assert login(anna)


def test_late_restore_says_that_the_retention_is_over(site, anna):
    # A node purges nothing in its first five minutes, which is also the time limit of this script.
    removed = json.loads(facteur("account", "remove", anna, "--keep", "1s", "--yes", "--output", "json"))
    # The printed time has no fraction of a second.
    end = datetime.fromisoformat(removed["purge_after"]) + timedelta(seconds=1)
    until(True, lambda: datetime.now(UTC) > end)
    problem = site(404, f"POST /accounts/{anna}/restore")
    assert problem["code"] == "account_removed"
    assert "its retention period is over" in problem["detail"]


def test_alias_domain_cannot_be_suspended(site, domain):
    alias = site(201, "POST /domains", {"name": f"alias-{domain}", "alias_of": domain})
    path = f"/domains/{alias['name']}"
    assert "is an alias" in site(409, f"PATCH {path}", {"suspended": True})["detail"]
    assert site(200, f"GET {path}") == alias


def test_switch_refuses_logins_and_only_the_site_undoes_its_own(site, customer, anna):
    switch, session = f"PATCH /accounts/{anna}/protocols", login(anna)
    expected = {"imap": False, "pop3": True, "managesieve": True, "submission": True}
    assert customer(200, switch, {"imap": False}) == expected
    assert_ends(session)
    assert not login(anna)
    customer(200, switch, {"imap": True, "pop3": False})
    assert login(anna)
    site(200, switch, {"imap": False, "pop3": False, "submission": False})
    for name in ("imap", "pop3", "submission"):
        customer(200, switch, {name: False})
        customer(403, switch, {name: True, "managesieve": False})
    customer(400, switch, {"imap": None})
    assert customer(200, f"GET /accounts/{anna}")["protocols"] == expected | {"pop3": False, "submission": False}
    assert not login(anna)
    site(200, switch, {"imap": True})
    assert login(anna)
    audited(actor=customer.name, action="account_switch_protocols", account=anna, result="ok")


def test_token_never_exceeds_its_issuer(site, domain):
    assert in_days(89) < issue(site, "read-only").expires < in_days(90)
    issuer = issue(site, "domain-admin", domain, expires=in_days(2).isoformat())
    for status, body in [
        (403, new_token("site-admin")),
        (403, new_token("read-only")),
        (403, new_token("read-only", domain, "example.org")),
        (403, new_token("read-only", domain, "missing.example")),
        (403, new_token("read-only", domain, expires=in_days(3).isoformat())),
        (422, new_token("read-only", domain, expires=in_days(-1).isoformat())),
        (422, new_token("read-only", domain, name="a:b")),
        (422, new_token("root", domain)),
    ]:
        issuer(status, "POST /tokens", body)
    assert listed(issuer, "/tokens", "name") == [issuer.name]
    viewer = issue(issuer, "read-only", domain, name="viewer")
    assert (viewer.name, viewer.expires) == (f"{issuer.name}:viewer", issuer.expires)
    assert issuer(409, "POST /tokens", new_token("help-desk", domain, name="viewer"))["code"] == "token_exists"
    assert viewer.token not in site.send_line("GET /tokens").text + AUDIT_LOG.read_text()
    audited(actor=issuer.name, via="token", action="token_add", result="denied")
    audited(actor=issuer.name, via="token", action="token_add", result="ok")


def test_token_is_not_issued_for_a_missing_domain(site):
    assert site(404, "POST /tokens", new_token("read-only", "missing.example"))["code"] == "no_such_domain"


def test_revocation_reaches_descendants_only(site, customer, domain):
    child = issue(customer, "domain-admin", domain, name="a")
    sibling, grandchild = issue(customer, "read-only", domain, name="ab"), issue(child, "domain-admin", domain)
    # The chain of issuers has reached its four tokens.
    grandchild(409, "POST /tokens", new_token("read-only", domain))
    for name in ("shop", customer.name, sibling.name):
        assert child(404, f"DELETE /tokens/{name}") == child(404, "DELETE /tokens/missing")
    customer(204, f"DELETE /tokens/{child.name}")
    for revoked in (child, grandchild):
        assert revoked(401, "GET /domains")["code"] == "invalid_token"
    sibling(204, f"DELETE /tokens/{sibling.name}")
    assert listed(customer, "/tokens", "name") == [customer.name]
    audited(actor=customer.name, action="token_revoke", detail=child.name, result="ok")


def test_customer_has_twenty_tokens_for_a_domain(customer, domain):
    child = issue(customer, "domain-admin", domain)
    last = [issue(child, "read-only", domain) for _ in range(19)][-1]
    for issuer in (customer, child):
        assert issuer(409, "POST /tokens", new_token("read-only", domain))["code"] == "limit_reached"
    customer(204, f"DELETE /tokens/{last.name}")
    issue(customer, "read-only", domain)


def test_members_come_and_go(customer, domain, anna):
    support, ben = f"support@{domain}", add(customer, f"ben@{domain}")
    path = f"/accounts/{support}/members"
    customer(422, "POST /accounts", {"address": support, "members": [anna], "password": NEW})
    assert USER in customer(422, "POST /accounts", {"address": support, "members": [USER]})["detail"]
    customer(201, "POST /accounts", {"address": support, "members": [anna]})
    assert login(anna).select(f'"Other Users/{support}/INBOX"')[0] == "OK"
    expected = {"items": [{"id": ben["id"], "address": ben["address"], "state": "active"}]}
    assert customer(200, f"PATCH {path}", {"add": [ben["address"]], "remove": [anna]}) == expected
    assert customer(200, f"PATCH {path}", {"add": [ben["address"]]}) == expected
    assert "not a member" in customer(422, f"PATCH {path}", {"remove": [anna]})["detail"]
    assert customer(200, f"GET {path}") == expected
    assert login(anna).select(f'"Other Users/{support}/INBOX"')[0] == "NO"
    assert "add[0]" in customer(422, f"PATCH {path}", {"add": [""]})["detail"]
    audited(actor=customer.name, action="member_change", account=support, result="ok")


def test_team_becomes_an_account_with_members(site, customer, domain, anna):
    team = customer(201, "POST /teams", {"address": f"info@{domain}", "targets": [anna]})
    convert = f"POST /teams/{team['id']}/convert"
    issue(site, "help-desk", domain)(403, convert)
    assert customer(200, convert)["id"] == team["id"]
    assert [member["address"] for member in customer(200, f"GET /accounts/info@{domain}/members")["items"]] == [anna]
    assert customer(404, convert)["code"] == "no_such_team"


def test_team_lives_through_every_change(customer, domain, anna):
    info, outside = f"info@{domain}", "ben@example.net"
    team = customer(201, "POST /teams", {"address": info, "targets": [anna]})
    path = f"/teams/{team['id']}"
    assert customer(200, f"GET /teams/{info}") == team
    assert customer(200, f"GET /addresses/{info}")["holder"]["team"]
    for taken in (info, anna):
        assert customer(409, "POST /teams", {"address": taken, "targets": [outside]})["code"] == "address_taken"
    assert customer(200, f"PATCH {path}", {"add": [USER, outside], "remove": [anna]})["targets"] == [USER, outside]
    assert customer(200, f"PATCH {path}", {"targets": [anna, anna]})["targets"] == [anna]
    # Neither kind passes for the other.
    customer(404, f"GET /accounts/{info}")
    customer(404, f"PUT /accounts/{info}/password", {"password": NEW})
    assert customer(404, f"DELETE /teams/{anna}")["code"] == "no_such_team"
    customer(204, f"DELETE {path}")
    customer(404, f"GET /teams/{info}")
    add(customer, info)
    for action in ("team_add", "team_change", "team_remove"):
        audited(actor=customer.name, action=action, account=info, result="ok")


def test_repeated_team_creation_succeeds_only_if_identical(customer, domain, anna):
    body = {"address": f"info@{domain}", "targets": [anna, "ben@example.net"]}
    team = customer(201, "POST /teams", body)
    assert customer(409, "POST /teams", body | {"targets": [anna]})["code"] == "address_taken"
    assert customer(200, "POST /teams", body) == team
    assert customer(200, f"GET /domains/{domain}")["teams"] == 1


def test_team_takes_a_thousand_long_targets(customer, domain):
    *targets, extra = long_addresses(1001)
    team = customer(201, "POST /teams", {"address": f"all@{domain}", "targets": targets})
    assert team["targets"] == targets
    assert "too many" in customer(422, f"PATCH /teams/{team['id']}", {"add": [extra]})["detail"]
    assert customer(200, f"GET /domains/{domain}/teams")["items"] == [team]
    replaced = [*targets[1:], extra]
    assert customer(200, f"PATCH /teams/{team['id']}", {"targets": replaced})["targets"] == replaced


def test_bad_targets_name_their_cause_and_change_nothing(customer, domain, anna):
    info, new, outer = (f"{name}@{domain}" for name in ("info", "new", "outer"))
    customer(201, "POST /teams", {"address": info, "targets": ["ben@example.net"]})
    customer(201, "POST /teams", {"address": outer, "targets": [info, new]})
    customer(204, f"PUT /accounts/{anna}/forward", FORWARD | {"targets": [outer]})
    before = customer(200, f"GET /domains/{domain}/teams")
    for status, cause, targets in [
        (422, "too many", long_addresses(1001)),
        (413, "exceeds", long_addresses(1300)),
        (422, "at least one", []),
        (422, "targets[1]", [USER, "nonsense"]),
        (422, "targets[0]", ["ben@example.net\r\nBcc: eve@example.net"]),
        (422, "targets[0]", [f"*@{domain}"]),
        (409, "circular", [info, new]),
        (409, "circular", [outer]),
        (409, "circular", [anna]),
    ]:
        assert cause in customer(status, "POST /teams", {"address": new, "targets": targets})["detail"]
        assert cause in customer(status, f"PATCH /teams/{info}", {"targets": targets})["detail"]
    assert customer(200, f"GET /domains/{domain}/teams") == before
    assert customer(200, f"GET /domains/{domain}")["teams"] == 2
    customer(404, f"GET /addresses/{new}")


@pytest.mark.parametrize("is_owner", [False, True])
def test_owner_and_administrator_share_forward_and_vacation(customer, domain, anna, is_owner):
    sides = [(customer, f"/accounts/{anna}"), (Client(auth=(anna, PASSWORD)), "/me")]
    (writer, path), (reader, other) = reversed(sides) if is_owner else sides
    text = 'Away";\n.\nredirect "eve@example.net"; \\ ${x} Grüße'
    vacation = {"subject": "Été", "text": text, "start": "2027-08-01T00:00:00Z", "end": "2027-08-15T00:00:00Z"}
    customer(201, "POST /teams", {"address": f"info@{domain}", "targets": [anna]})
    writer(204, f"PUT {path}/forward", FORWARD)
    writer(204, f"PUT {path}/vacation", vacation)
    for status, cause, name, body in [
        (422, "too many", "forward", FORWARD | {"targets": long_addresses(11)}),
        (422, "targets[0]", "forward", FORWARD | {"targets": ["nonsense"]}),
        (409, "circular", "forward", FORWARD | {"targets": [anna]}),
        (409, "circular", "forward", FORWARD | {"targets": [f"info@{domain}"]}),
        (422, "subject", "vacation", VACATION | {"subject": "Away\r\nBcc: eve@example.net"}),
        (422, "text", "vacation", VACATION | {"text": "x" * (16 * 1024 + 1)}),
        (422, "end", "vacation", vacation | {"end": "2027-07-01T00:00:00Z"}),
        (422, "start", "vacation", VACATION | {"start": "Monday"}),
    ]:
        assert cause in writer(status, f"PUT {path}/{name}", body)["detail"]
    for name, body in [("forward", FORWARD), ("vacation", vacation)]:
        assert reader(200, f"GET {other}/{name}") == body
        reader(204, f"DELETE {other}/{name}")
        for actor in (anna, customer.name):
            audited(actor=actor, action=f"{name}_set", account=anna, result="ok")
    assert writer(200, f"GET {path}/forward")["targets"] == []
    assert writer(404, f"GET {path}/vacation")["code"] == "no_vacation"


def test_help_desk_sets_no_forward_even_with_its_temporary_password(site, domain, anna):
    desk, temporary, path = issue(site, "help-desk", domain), "a temporary phrase", f"/accounts/{anna}"
    desk(403, f"PUT {path}/forward", FORWARD)
    desk(204, f"PUT {path}/password", {"password": temporary})
    assert Client(auth=(anna, temporary))(403, "PUT /me/forward", FORWARD)["code"] == "temporary_password"
    assert desk(200, f"GET {path}/forward")["targets"] == []
    Client()(204, "POST /me/password", {"username": anna, "current_password": temporary, "new_password": NEW})
    Client(auth=(anna, NEW))(204, "PUT /me/forward", FORWARD)
    audited(actor=desk.name, action="forward_set", account=anna, result="denied")


if __name__ == "__main__":
    sys.exit(pytest.main([__file__, "--quiet", "--tb=short", "-p", "no:cacheprovider"]))
