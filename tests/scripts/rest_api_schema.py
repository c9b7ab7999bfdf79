"""Schemathesis tests the running server against its own OpenAPI document."""

import subprocess
import sys
from pathlib import Path

from environment import PASSWORD, USER
from rest_api import AUTHORITY, URL, with_token

# A schema cannot say which addresses, hashes and names are acceptable; 422 refuses the others.
Path("schemathesis.toml").write_text("""
[checks.positive_data_acceptance]
expected-statuses = ["2xx", "401", "403", "404", "409", "422", "429"]
""")
token = with_token("schemathesis", "site-admin").token
command = [Path(sys.executable).with_name("schemathesis"), "run", f"{URL}/v1/openapi.json", "--tls-verify", AUTHORITY]
command += ["--checks", "all", "--seed", "1", "--max-examples", "10", "--generation-database", "none", "--no-shrink"]
command += ["--suppress-health-check", "too_slow", "--request-timeout", "60"]
own = ["--include-tag", "self-service", "--auth", f"{USER}:{PASSWORD}"]
admin = ["--exclude-tag", "self-service", "--header", f"Authorization: Bearer {token}"]
# The stateful phase starts over whenever the server's state keeps it from replaying a scenario, so it needs a limit.
phases = [["--phases", "examples,coverage,fuzzing"], ["--phases", "stateful", "--max-time", "8"]]
codes = [subprocess.run([*command, *caller, *phase]).returncode for caller in (own, admin) for phase in phases]
assert codes == [0] * 4
