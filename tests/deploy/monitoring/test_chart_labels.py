"""Runs every dashboard query on synthetic series with the labels of the chart's ServiceMonitor.

Two clusters export the same values, and must look the same. `plain` is scraped as in the example configuration.
In `chart`, the proxies share a name, and a storage pod has restarted with the address of a replaced proxy pod.
"""

import json
import re
from itertools import product

import yaml

from . import dashboards
from .test_rules import promtool

NOW = "4m"
# For each lifetime, the samples of a gauge and of a counter, one a minute.
SAMPLES = {
    "running": ("_ _ {0}x3", "_ _ 0+{0}x3"),
    "replaced": ("{0} {0} stale", "0 {0} stale"),
    # No staleness marker, so its gauges are still visible.
    "restarted": ("{0} {0}", "0 0"),
}
# Pod, name in the chart, address in the chart and lifetime.
PROCESSES = [
    ("storage-0", "node-0", "10.0.0.1", "running"),
    ("storage-1", "node-1", "10.0.0.2", "running"),
    ("proxy-a", "proxy", "10.0.0.3", "running"),
    ("proxy-b", "proxy", "10.0.0.4", "running"),
    ("proxy-c", "proxy", "10.0.0.2", "replaced"),
]
PREDECESSOR = ("storage-1", "node-1", "10.0.0.9", "restarted")
ONLY_FROM = {"facteur_groups_without_leader": "storage", "facteur_imap_commands_waiting": "proxy"}


def catalog(repository):
    """Yields each series that the queries need, as its name, its labels and whether it counts."""
    page = (repository / "docs/reference/metrics.md").read_text()
    used = (repository / "deploy/prometheus/facteur.rules.yaml").read_text()
    used += "".join(query.expression for query in dashboards.queries(repository))
    for name, kind, cell in re.findall(r"^\| `(\w+)` \| (gauge|counter|histogram) \|(.*?)\|", page, re.M):
        if name not in used or name == "facteur_telemetry_export_interval_seconds":
            continue
        selectors = " ".join(re.findall(rf"{name}\w*\{{(.*?)\}}", used))
        choices = {}
        for label in re.findall(r"`(\w+)`", cell):
            [listed] = re.findall(rf"^\| `{name}` \| `{label}` \|(.*)", page, re.M) or [""]
            values = re.findall(r"`(.+?)`", listed) or ["other"]
            chosen = [
                value for value in values if re.search(rf'{label}=~?"([^"]*\|)?{re.escape(value)}["|]', selectors)
            ]
            choices[label] = dict.fromkeys([*values[:4], *chosen])
        for values in product(*choices.values()):
            labels = dict(zip(choices, values, strict=True))
            if kind == "histogram":
                yield f"{name}_count", labels, True
                yield from ((f"{name}_bucket", labels | {"le": bound}, True) for bound in ("1", "+Inf"))
            else:
                yield name, labels, kind == "counter"


def series(metrics, job, process):
    """Yields the input series of a process."""
    pod, name, address, lifetime = process
    target = {"job": job, "instance": f"{pod}:9464"}
    if job == "chart":
        target |= {"instance": f"{address}:9464", "namespace": "mail", "pod": pod, "container": pod.split("-")[0]}
        target |= {"service": "mail-facteur-metrics", "endpoint": "metrics"}
    elif name == "proxy":
        name = pod
    for metric, labels, counts in [("up", {}, False), *metrics]:
        if not pod.startswith(ONLY_FROM.get(metric, "")):
            continue
        own = {"name": name} if metric == "facteur_node_info" else labels
        scraped = {f"exported_{key}" if key in target else key: value for key, value in own.items()} | target
        value = 120 if metric == "facteur_process_start_seconds" and lifetime == "running" else 1
        yield sample(metric, scraped, SAMPLES[lifetime][counts].format(value))


def sample(metric, labels, values):
    return {
        "series": metric + "{" + ", ".join(f'{key}="{value}"' for key, value in labels.items()) + "}",
        "values": values,
    }


def differences(query):
    """Returns an expression that has a sample for each way in which a query is wrong in the chart."""
    plain, chart = (
        dashboards.chosen(query.replace("$job", job).replace("$__rate_interval", NOW)) for job in ("plain", "chart")
    )
    problems = {
        "is empty": f"absent({chart})",
        "has other series": f"count({chart}) != (count({plain}) or vector(0))",
        "has other values": f"abs(sum({chart}) - sum({plain})) > 1e-6",
    }
    if '"who"' in query:
        problems["has other processes"] = f"count by (who) ({chart}) unless count by (who) ({plain})"
    return " or ".join(f'label_replace({test}, "problem", "{text}", "", "")' for text, test in problems.items())


def check(repository, directory, inputs, tests):
    """Runs a promtool unit test with the rules."""
    rules = repository / "deploy/prometheus/facteur.rules.yaml"
    case = {"interval": "1m", "input_series": inputs, "promql_expr_test": tests}
    order = [group["name"] for group in yaml.safe_load(rules.read_text())["groups"]]
    file = directory / "test.yaml"
    file.write_text(json.dumps({"rule_files": [str(rules)], "group_eval_order": order, "tests": [case]}))
    promtool(repository, "test", "rules", str(file))


def panel_queries(repository):
    """Returns every query by its dashboard, panel and letter, with its variables."""
    return {
        f"{name} / {panel['title']} / {target['refId']}": target["expr"]
        for name, dashboard in dashboards.load(repository).items()
        for panel in dashboards.panels(dashboard)
        for target in panel["targets"]
    }


def test_queries_show_the_same_with_the_labels_of_the_chart(repository, tmp_path):
    metrics = list(catalog(repository))
    processes = [*product(("plain", "chart"), PROCESSES), ("chart", PREDECESSOR)]
    inputs = [each for job, process in processes for each in series(metrics, job, process)]
    tests = [
        {"expr": f"# {name}\n{differences(query)}", "eval_time": NOW}
        for name, query in panel_queries(repository).items()
    ]
    check(repository, tmp_path, inputs, tests)


def test_tiles_are_red_when_mail_neither_arrives_nor_leaves(repository, tmp_path):
    labels = {"job": "chart", "namespace": "mail"}
    inputs = [
        sample("facteur_outgoing_stalled_seconds", labels, "900x5"),
        sample("facteur_imap_commands_waiting", labels, "0x5"),
        sample("facteur_feature_level", labels | {"kind": "cluster"}, "1x5"),
        sample("facteur_answers_total", labels | {"path": "receiving", "outcome": "failed"}, "0x5"),
        sample("path:facteur_work:missing", labels | {"path": "receiving"}, "1"),
    ]
    tiles = {panel["title"]: panel for panel in dashboards.panels(dashboards.load(repository)["fleet"])}
    tests = []
    for title, value in (("Receiving", 0), ("Outgoing mail stalled for", 900)):
        _, *steps = tiles[title]["fieldConfig"]["defaults"]["thresholds"]["steps"]
        assert [step["color"] for step in steps if value >= step["value"]][-1] == "red"
        query = dashboards.chosen(tiles[title]["targets"][0]["expr"])
        tests.append({"expr": query, "eval_time": NOW, "exp_samples": [{"labels": "{}", "value": value}]})
    check(repository, tmp_path, inputs, tests)
