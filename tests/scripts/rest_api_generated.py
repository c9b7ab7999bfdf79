"""Takes a customer from order to termination with a client that openapi-python-client generates."""

import base64
import importlib
import os
import re
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

from environment import PASSWORD, message
from rest_api import AUTHORITY, NEW, URL, Client, facteur, login

DOMAIN = "acme.example"
ANNA, SALES, INFO = (f"{name}@{DOMAIN}" for name in ("anna", "sales", "info"))

document = Client().send_line("GET /openapi.json")
Path("openapi.json").write_bytes(document.content)
# The generator formats its output with the ruff that it installed.
os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
subprocess.run(["openapi-python-client", "generate", "--path", "openapi.json", "--fail-on-warning"], check=True)
sys.path.insert(0, str(Path("facteur-client").resolve()))
# How httpx learns of a private CA, and of a host to reach directly.
os.environ |= {"SSL_CERT_FILE": AUTHORITY, "no_proxy": "*"}

package, models = (importlib.import_module(name) for name in ("facteur_client", "facteur_client.models"))
declared = [operation for path in document.json()["paths"].values() for operation in path.values()]
modules = {operation["operationId"]: operation["tags"][0].replace("-", "_") for operation in declared}
assert len(modules) == len(declared)
operations = {name: importlib.import_module(f"facteur_client.api.{tag}.{name}") for name, tag in modules.items()}


def caller(client):
    """Returns a function that calls an operation, expects a status, and returns the parsed body."""

    def call(status, operation, *path, body=None):
        response = operations[operation].sync_detailed(*path, client=client, **({"body": body} if body else {}))
        assert response.status_code == status, (operation, response.content)
        return response.parsed

    return call


def as_user(password):
    credentials = base64.b64encode(f"{ANNA}:{password}".encode()).decode()
    return caller(package.AuthenticatedClient(URL, token=credentials, prefix="Basic"))


def addresses(page):
    return [item.address for item in page.items]


# The order.
portal = caller(package.AuthenticatedClient(URL, token=facteur("token", "add", "portal", "--role", "site-admin")))
quota = models.Quota(storage_bytes=1_000_000)
portal(201, "create_domain", body=models.NewDomain(name=DOMAIN, accounts_max=5, default_quota=quota))
issued = portal(201, "create_token", body=models.NewToken(name="acme", role="domain-admin", domains=[DOMAIN]))
assert (issued.token.name, issued.token.issuer) == ("portal:acme", "portal")

# The customer sets up their domain.
customer = caller(package.AuthenticatedClient(URL, token=issued.secret))
anna = customer(201, "create_account", body=models.NewAccount(address=ANNA, password=PASSWORD))
assert (anna.quota.storage_bytes, anna.last_login) == (1_000_000, None)
customer(204, "add_alias", anna.id, SALES)
team = customer(201, "create_team", body=models.NewTeam(address=INFO, targets=[SALES]))
assert len(customer(200, "update_team", INFO, body=models.TeamUpdate(add=["ben@example.net"])).targets) == 2
assert not customer(200, "update_protocols", ANNA, body=models.SwitchUpdate(pop3=False)).pop3
assert customer(200, "get_address", SALES).holder.id == anna.id
for operation, address in {"list_accounts": ANNA, "list_aliases": SALES, "list_teams": INFO}.items():
    assert addresses(customer(200, operation, DOMAIN)) == [address]

# The user serves themselves.
change = models.PasswordChange(username=ANNA, current_password=PASSWORD, new_password=NEW)
caller(package.Client(URL))(204, "change_own_password", body=change)
assert as_user(PASSWORD)(401, "get_own_forward").code == "wrong_password"
user, forward = as_user(NEW), models.Forward(targets=["anna@example.net"], keep_copy=True)
user(204, "set_own_forward", body=forward)
assert customer(200, "get_forward", ANNA) == forward
end = datetime(2027, 8, 15, tzinfo=UTC)
user(204, "set_own_vacation", body=models.Vacation(text="I am away.", end=end))
assert customer(200, "get_vacation", ANNA).end == end

# The bill, also as the manual computes it.
mail = message("Pears")
notices = portal(200, "get_domain_usage", DOMAIN)
stored = notices.storage_bytes + len(mail)
login(ANNA, NEW).append("INBOX", None, None, mail)
usage = models.DomainUsage(accounts=1, storage_bytes=stored, messages=notices.messages + 1)
assert portal(200, "get_domain_usage", DOMAIN) == usage
manual = (Path(__file__).parents[2] / "docs/operate/rest-api.md").read_text()
[snippet] = re.findall(r"```python\n(.*?)```", manual, re.DOTALL)
printed = []
snippet = snippet.replace("https://mail.example.org:8443", URL).replace("example.org", DOMAIN)
assert URL in snippet
exec(snippet, {"token": issued.secret, "print": printed.append})
assert printed == [stored]

# The bill is not paid.
assert portal(200, "update_domain", DOMAIN, body=models.DomainUpdate(suspended=True)).suspended
assert customer(200, "get_account", ANNA).state == models.State.SUSPENDED
assert customer(403, "resume_account", ANNA).code == "forbidden"
assert not login(ANNA, NEW)

# The termination.
portal(204, "delete_account", anna.id)
portal(409, "delete_domain", DOMAIN)
portal(204, "delete_team", team.id)
# A suspended team address is retained like an account, because its queue may hold mail.
removed = portal(200, "list_removed_accounts", DOMAIN)
assert sorted(addresses(removed)) == [ANNA, INFO]
for account in removed.items:
    portal(204, "purge_account", account.id)
portal(204, "delete_domain", DOMAIN)
assert customer(401, "list_domains").code == "invalid_token"
assert [token.name for token in portal(200, "list_tokens").items] == ["portal"]
for address in (ANNA, SALES, INFO):
    assert portal(404, "get_address", address).code == "no_such_address"
