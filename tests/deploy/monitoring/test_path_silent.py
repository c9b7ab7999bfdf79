"""Runs the rules of PathSilent over days of traffic, which is too much to write out for promtool."""

import json
import math
import random
from collections.abc import Callable, Iterable
from itertools import accumulate
from pathlib import Path

import pytest
import yaml

from .test_rules import promtool

HOUR = 60
DAY = 24 * HOUR
# Minutes between samples, and between evaluations.
SCRAPE = 2
EVALUATION = 4
RULES = {
    "path:facteur_work:rate5m",
    "path:facteur_answers:busy",
    "path:facteur_work:missing",
    "path:facteur_answers:silent",
    "PathSilent",
}

# The events per minute at each minute since the midnight before a Monday.
Traffic = Callable[[int], float]
Series = dict[str, str]


def counter(series: str, traffic: Traffic, days: int) -> Series:
    totals = accumulate((traffic(minute) * SCRAPE for minute in range(0, days * DAY, SCRAPE)), initial=0)
    return {"series": series, "values": " ".join(f"{total:.0f}" for total in totals)}


def proxies(job: str, days: int, is_running: Callable[[int], bool] = lambda _: True) -> Series:
    values = ("1" if is_running(minute) else "_" for minute in range(0, days * DAY, SCRAPE))
    return {"series": f'job:facteur_processes:running{{job="{job}", role="proxy"}}', "values": " ".join(values)}


def recipients(job: str, traffic: Traffic, days: int) -> Series:
    return counter(f'facteur_lmtp_recipients_total{{job="{job}", outcome="delivered"}}', traffic, days)


def answers(job: str, path: str, traffic: Traffic, days: int) -> Series:
    return counter(f'facteur_answers_total{{job="{job}", path="{path}", outcome="ok"}}', traffic, days)


def office(minute: int) -> float:
    """Busy from 8:00 to 20:00, and silent at night."""
    return 120 * (8 * HOUR <= minute % DAY < 20 * HOUR)


def failing(start: int, end: int) -> Traffic:
    return lambda minute: 0 if start <= minute < end else office(minute)


def firing(minute: int, paths: Iterable[tuple[str, str]] = (), window: int = 0) -> dict[str, object]:
    """Expects the alert for exactly these jobs and paths, at that minute or in the window before it."""
    alerts = 'ALERTS{alertstate="firing", severity="critical"}'
    selected = f"last_over_time({alerts}[{window}m])" if window else alerts
    samples = [{"labels": f'{{job="{job}", path="{path}"}}', "value": 1} for job, path in paths]
    return {"expr": f"group by (job, path) ({selected})", "eval_time": f"{minute}m", "exp_samples": samples}


def check(repository: Path, place: Path, inputs: list[Series], tests: list[dict[str, object]]) -> None:
    groups = yaml.safe_load((repository / "deploy/prometheus/facteur.rules.yaml").read_text())["groups"]
    rules = [rule for group in groups for rule in group["rules"] if rule.get("record", rule.get("alert")) in RULES]
    assert len(rules) == len(RULES)
    (place / "rules.json").write_text(json.dumps({"groups": [{"name": "paths", "rules": rules}]}))
    case = {"interval": f"{SCRAPE}m", "input_series": inputs, "promql_expr_test": tests}
    file = {"rule_files": ["rules.json"], "evaluation_interval": f"{EVALUATION}m", "tests": [case]}
    (place / "test.json").write_text(json.dumps(file))
    promtool(repository, "test", "rules", str(place / "test.json"))


def test_silent_path_pages_until_work_returns_although_lookups_go_on(repository: Path, tmp_path: Path) -> None:
    start = 2 * DAY + 10 * HOUR
    traffic = failing(start, start + HOUR)
    others = ["sending", "reading", "jmap"]
    inputs = [
        recipients("a", traffic, 3),
        answers("a", "receiving", office, 3),
        # Exim's callouts for spam to unknown addresses.
        counter('facteur_lmtp_recipients_total{job="a", outcome="rejected"}', office, 3),
        *(answers("a", path, traffic, 3) for path in others),
        # The only proxy restarts during the outage.
        proxies("a", 3, lambda minute: minute != start + 30),
    ]
    paths = [("a", path) for path in ["receiving", *others]]
    tests = [
        firing(start + 12, window=start),
        *(firing(start + minutes, paths) for minutes in range(16, HOUR, EVALUATION)),
        firing(start + HOUR + EVALUATION),
    ]
    check(repository, tmp_path, inputs, tests)


def test_outage_pages_in_the_morning_and_through_the_next_night(repository: Path, tmp_path: Path) -> None:
    inputs = [recipients("a", failing(2 * DAY, 5 * DAY), 5), proxies("a", 5)]
    tests = [
        firing(2 * DAY + 8 * HOUR, window=3 * DAY),
        firing(2 * DAY + 9 * HOUR, [("a", "receiving")]),
        firing(3 * DAY + 6 * HOUR, [("a", "receiving")]),
        # By now, the silence is usual.
        firing(4 * DAY, window=15 * HOUR),
    ]
    check(repository, tmp_path, inputs, tests)


@pytest.mark.long
def test_silence_with_another_explanation_does_not_page(repository: Path, tmp_path: Path) -> None:
    days = 10
    start = 9 * DAY + 10 * HOUR
    sites: dict[str, Traffic] = {
        "newsletter": lambda minute: office(minute) + 600 * (0 <= minute - 9 * DAY - HOUR < 75),
        "nightly-newsletter": lambda minute: 600 * (0 <= minute % DAY - HOUR + minute // DAY % 3 * 10 < 75),
        "weekend": lambda minute: office(minute) * (minute // DAY % 7 not in (1, 2)),
        "small": lambda minute: 2 * (minute < start),
        "restart": failing(start, start + 10),
    }
    inputs = [recipients(job, traffic, days) for job, traffic in sites.items()]
    inputs += [proxies(job, days) for job in [*sites, "desktop"]]
    inputs += [
        answers("desktop", "reading", lambda minute: 3000 * (start - 2 * HOUR <= minute < start), days),
        # NoProxy reports this one.
        recipients("down", failing(start, days * DAY), days),
        proxies("down", days, lambda minute: minute < start),
    ]
    check(repository, tmp_path, inputs, [firing(days * DAY, window=days * DAY)])


@pytest.mark.long
def test_year_of_quiet_nights_pages_only_for_its_outage(repository: Path, tmp_path: Path) -> None:
    days = 365
    start = 364 * DAY + 13 * HOUR
    chance = random.Random(1)
    newsletters = {day: chance.randrange(5 * HOUR) for day in range(days) if chance.random() < 0.3}
    holidays = set(chance.sample(range(days), 12))

    def traffic(minute: int) -> float:
        day, time = divmod(minute, DAY)
        if minute >= start:
            return 0
        peak = 8 if day % 7 >= 5 or day in holidays else 40
        rate = 0.03 + peak * math.exp(-(((time - 13 * HOUR) / (4 * HOUR)) ** 2))
        # Messages arrive at random, and some have many recipients.
        count = 0
        elapsed = chance.expovariate(rate)
        while elapsed < SCRAPE:
            count += chance.choice([1, 1, 1, 1, 2, 10])
            elapsed += chance.expovariate(rate)
        return count / SCRAPE + 600 * (0 <= time - newsletters.get(day, DAY) < 75)

    inputs = [recipients("a", traffic, days), proxies("a", days)]
    tests = [firing(start, window=start), firing(start + 16, [("a", "receiving")])]
    check(repository, tmp_path, inputs, tests)
