"""Schemathesis tests the running server against its own OpenAPI document."""

import os
import subprocess
import sys
from pathlib import Path

from environment import PASSWORD, USER
from rest_api import AUTHORITY, URL, add, with_token

# A schema cannot say which addresses, hashes and names are acceptable; 422 refuses the others.
Path("schemathesis.toml").write_text("""
[checks.positive_data_acceptance]
expected-statuses = ["2xx", "401", "403", "404", "409", "422", "429"]

# Schemathesis renames and removes the account of the examples, so these get their own.
[[operations]]
include-tag = "forwarding"
parameters = { account = "ben@example.com" }

[[operations]]
include-tag = "support"
parameters = { account = "cleo@example.com", domain = "example.com" }

[[operations]]
include-operation-id = "restore_account"
parameters = { account = "back@example.com" }

[[operations]]
include-operation-id = "convert_team"
parameters = { team = "help@example.com" }

[[operations]]
include-operation-id = "purge_account"
parameters = { account = "gone@example.com" }
""")
os.environ["SCHEMATHESIS_HOOKS"] = str(Path(__file__).with_name("rest_api_schema_hooks.py"))
site = with_token("schemathesis", "site-admin")
with_token("spare@example.com", "read-only")
os.environ["PROTECTED"] = f"schemathesis ben@example.com {add(site, 'ben@example.com')['id']}"
site(204, "PUT /accounts/ben@example.com/vacation", {"text": "I am away."})
add(site, "cleo@example.com")
site(201, "POST /teams", {"address": "help@example.com", "targets": ["cleo@example.com"]})
for address in ("back@example.com", "gone@example.com"):
    site(204, f"DELETE /accounts/{add(site, address)['id']}")
command = [Path(sys.executable).with_name("schemathesis"), "run", f"{URL}/v1/openapi.json", "--tls-verify", AUTHORITY]
command += ["--checks", "all", "--seed", "1", "--max-examples", "10", "--generation-database", "none", "--no-shrink"]
command += ["--suppress-health-check", "too_slow", "--request-timeout", "60"]
own = ["--include-tag", "self-service", "--auth", f"{USER}:{PASSWORD}"]
admin = ["--exclude-tag", "self-service", "--header", f"Authorization: Bearer {site.token}"]
# The stateful phase starts over whenever the server's state keeps it from replaying a scenario, so it needs a limit.
phases = [["--phases", "examples,coverage,fuzzing"], ["--phases", "stateful", "--max-time", "8"]]
codes = [subprocess.run([*command, *caller, *phase]).returncode for caller in (own, admin) for phase in phases]
site(200, "GET /domains")
# A refusal passes every check, so an operation is only covered once it has also succeeded.
paths = site(200, "GET /openapi.json")["paths"]
declared = {f"{method.upper()} {path}" for path in paths for method in paths[path]}
# These need a password, a token, an open session, an alias or a removal; other tests cover them.
unreachable = {
    "POST /v1/me/archive",
    "POST /v1/me/password",
    "POST /v1/me/secure",
    "POST /v1/accounts/{account}/mail/undo",
    "POST /v1/domains/{domain}/mail/undo",
    "POST /v1/site/mail/undo",
    "DELETE /v1/accounts/{account}/sessions/{session}",
    "DELETE /v1/accounts/{account}/aliases/{alias}",
}
missed = declared - unreachable - set(Path("succeeded").read_text().splitlines())
assert not missed, missed
assert codes == [0] * 4
