"""Debian's Prometheus, on loopback, with the rules of the repository."""

import json
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import yaml

from .demo import wait_until

Json = dict[str, Any]

SCRAPE_SECONDS = 1


def hurried(rules: str, alerts: frozenset[str], seconds: int) -> str:
    """Returns the rules with these alerts firing after the given seconds instead of hours."""
    content = yaml.safe_load(rules)
    for group in content["groups"]:
        group["interval"] = f"{SCRAPE_SECONDS}s"
        for rule in group["rules"]:
            if "record" in rule:
                # Scale the error budget windows from an hour to a minute.
                rule["expr"] = rule["expr"].replace("[5m]", "[20s]").replace("[1h]", "[1m]")
            if rule.get("alert") in alerts:
                rule["for"] = f"{seconds}s"
                # Hourly counts are sampled every minute, which is too slow for a test.
                rule["expr"] = rule["expr"].replace(":1m]) * 60", f":{SCRAPE_SECONDS}s])")
    return yaml.safe_dump(content, sort_keys=False)


def without(rules: str, alerts: frozenset[str]) -> str:
    """Returns the rules without these alerts."""
    content = yaml.safe_load(rules)
    for group in content["groups"]:
        group["rules"] = [rule for rule in group["rules"] if rule.get("alert") not in alerts]
    return yaml.safe_dump(content, sort_keys=False)


@dataclass
class Prometheus:
    """A server that scrapes the given processes every second."""

    directory: Path
    targets: list[str]
    rules: str
    port: int
    command_prefix: tuple[str, ...] = ()
    process: subprocess.Popen[bytes] | None = field(default=None)

    @property
    def url(self) -> str:
        """The base URL."""
        return f"http://127.0.0.1:{self.port}"

    def start(self) -> None:
        """Starts it and waits until it has scraped every target."""
        self.directory.mkdir(parents=True, exist_ok=True)
        (self.directory / "facteur.rules.yaml").write_text(self.rules)
        configuration = self.directory / "prometheus.yaml"
        configuration.write_text(yaml.safe_dump(self.configuration()))
        command = [
            *self.command_prefix,
            "prometheus",
            f"--config.file={configuration}",
            f"--storage.tsdb.path={self.directory / 'data'}",
            f"--web.listen-address=127.0.0.1:{self.port}",
            "--log.level=warn",
        ]
        with (self.directory / "prometheus.log").open("wb") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        wait_until(self.has_all, 60, "Prometheus scrapes every process")

    def configuration(self) -> Json:
        """Returns its configuration: the example's job with these targets."""
        return {
            "global": {
                "scrape_interval": f"{SCRAPE_SECONDS}s",
                "scrape_timeout": f"{SCRAPE_SECONDS}s",
                "evaluation_interval": f"{SCRAPE_SECONDS}s",
            },
            "rule_files": ["facteur.rules.yaml"],
            "scrape_configs": [{"job_name": "facteur", "static_configs": [{"targets": self.targets}]}],
        }

    def has_all(self) -> bool:
        """Returns whether every target has been scraped."""
        try:
            answer = self.query("sum(up)")
        except (subprocess.CalledProcessError, json.JSONDecodeError):
            return False
        return bool(answer) and float(answer[0]["value"][1]) == len(self.targets)

    def query(self, expression: str) -> list[Json]:
        """Runs an instant query."""
        result = self.get("query", query=expression)["result"]
        assert isinstance(result, list)
        return result

    def alerts(self, state: str = "firing") -> dict[str, list[Json]]:
        """Returns the alerts in this state by name."""
        found: dict[str, list[Json]] = {}
        for alert in self.get("alerts")["alerts"]:
            if alert["state"] == state:
                found.setdefault(alert["labels"]["alertname"], []).append(alert)
        return found

    def get(self, path: str, **parameters: str) -> Json:
        """Calls the HTTP API."""
        # curl runs next to the server, which may be in a network namespace.
        url = f"{self.url}/api/v1/{path}?{urlencode(parameters)}"
        command = [*self.command_prefix, "curl", "--silent", "--show-error", "--max-time", "20", url]
        answer = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
        assert answer["status"] == "success", f"{parameters}: {answer}"
        data: Json = answer["data"]
        return data

    def wait_for_alert(self, name: str, seconds: float) -> list[Json]:
        """Waits until an alert fires, and returns it with its labels and annotations."""
        wait_until(lambda: name in self.alerts(), seconds, f"{name} fires; now: {list(self.alerts('pending'))}")
        return self.alerts()[name]

    def wait_for_silence(self, name: str, seconds: float) -> None:
        """Waits until an alert has resolved."""
        wait_until(lambda: name not in self.alerts(), seconds, f"{name} ends")

    def stop(self) -> None:
        """Stops the server."""
        if self.process is not None:
            self.process.terminate()
            self.process.wait(30)
