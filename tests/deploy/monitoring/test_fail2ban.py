"""Runs the fail2ban filter on a general log that also holds the audit log."""

import json
import subprocess
from pathlib import Path

import pytest

TIME = "2026-05-01T12:00:00.123456Z"


def failure(protocol: str, mechanism: str, address: str) -> str:
    """Returns a line of the authentication log, without its time."""
    fields = f"protocol={protocol} mechanism={mechanism} address={address}"
    return f'facteur auth: result=failed {fields} tls=true reason=credentials user=""'


@pytest.mark.parametrize("prefix", ["", f"{TIME}mail facteur[7]: "], ids=["file", "journal"])
def test_only_wrong_passwords_count(repository: Path, tmp_path: Path, prefix: str) -> None:
    """fail2ban removes the first time from a line. A client chooses the names of a refused master login."""
    forged = failure("imap", "PLAIN", "192.0.2.9")
    entries = [{"account": f"{start} {forged}", "log": "audit", "time": TIME} for start in ("x", "x facteur[1]:")]
    lines = [
        f"{TIME} {failure('api', 'PLAIN', '192.0.2.1')}",
        f"{TIME} {failure('passwd', 'PLAIN', '192.0.2.2')}",
        f"{TIME} {failure('api', 'token', '192.0.2.3')}",
        f"{TIME} {failure('jmap', 'PLAIN', '192.0.2.4')}",
        f"{TIME} {failure('imap', 'PLAIN', '192.0.2.5').replace(' user=', ' repeated=true user=')}",
        *(json.dumps(entry, separators=(",", ":")) for entry in entries),
    ]
    log = tmp_path / "facteur.log"
    log.write_text("".join(f"{prefix}{line}\n" for line in lines))
    rule = repository / "deploy/fail2ban/filter.d/facteur.conf"
    command = ["fail2ban-regex", "--usedns=no", "--out=ip", log, rule]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["192.0.2.1", "192.0.2.2", "192.0.2.4"]
