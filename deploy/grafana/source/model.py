"""The dashboard model and its conversion to Grafana JSON.

In queries, `$where` selects the chosen processes and `$cluster` the whole chosen cluster, as in
`facteur_connections{$where, state="idle"}`.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from string import Template
from typing import Any

from queries import PROCESS_HEADINGS, PROCESS_LEGEND, with_names, without_predecessors

Json = dict[str, Any]

# Native to Grafana 10; later versions migrate it on load.
SCHEMA_VERSION = 39
COLUMNS = 24
LOWEST = -1_000_000_000

CLUSTER = 'namespace=~"$namespace", job=~"$job"'
WHERE = f'{CLUSTER}, instance=~"$instance"'
DATASOURCE: Json = {"type": "prometheus", "uid": "${datasource}"}


class Unit(Enum):
    """Grafana display unit."""

    COUNT = "short"
    PER_SECOND = "ops"
    SECONDS = "s"
    BYTES = "bytes"
    BYTES_PER_SECOND = "binBps"
    SHARE = "percentunit"


class Look(Enum):
    """Panel type."""

    GRAPH = "timeseries"
    STACK = "stack"
    STAT = "stat"
    TABLE = "table"


@dataclass(frozen=True)
class Query:
    """A PromQL expression. In a table, `legend` is its column heading."""

    expression: str
    legend: str = ""
    unit: Unit | None = None
    limits: tuple[float, float] | None = None

    def resolved(self, is_named: bool) -> str:
        """Returns the expression with `$cluster` and `$where` expanded, and with the names of processes if needed."""
        needs_names = is_named or PROCESS_LEGEND in self.legend
        expression = with_names(self.expression, "10m") if needs_names else self.expression
        return Template(without_predecessors(expression)).safe_substitute(cluster=CLUSTER, where=WHERE)


@dataclass(frozen=True)
class Panel:
    """A panel. `limits` are the yellow and red thresholds; they descend if lower values are worse."""

    title: str
    description: str
    queries: tuple[Query, ...]
    look: Look = Look.GRAPH
    unit: Unit = Unit.COUNT
    limits: tuple[float, float] | None = None
    # Whether negative values are meaningful.
    below_zero: bool = False
    width: int = 8
    height: int = 8
    # Labels that identify the rows of a table, mapped to column headings.
    rows: Mapping[str, str] = field(default_factory=dict)
    hidden: tuple[str, ...] = ()
    # Text shown when there is no data.
    empty: str = ""
    # Alerts whose runbooks the panel's header links to.
    runbooks: tuple[str, ...] = ()


@dataclass(frozen=True)
class Row:
    """A heading with panels below it."""

    title: str
    panels: tuple[Panel, ...]


@dataclass(frozen=True)
class Dashboard:
    """A dashboard. `name` is the stem of its file name."""

    name: str
    title: str
    description: str
    rows: tuple[Row, ...]

    def json(self) -> Json:
        """Returns the Grafana JSON model."""
        return {
            "uid": f"facteur-{self.name}",
            "title": f"Facteur / {self.title}",
            "description": self.description,
            "tags": ["facteur"],
            "schemaVersion": SCHEMA_VERSION,
            "version": 1,
            "editable": True,
            "graphTooltip": 1,
            "refresh": "30s",
            "time": {"from": "now-1h", "to": "now"},
            "timezone": "",
            "annotations": {"list": [annotation()]},
            "links": [others()],
            "templating": {"list": variables()},
            "panels": list(placed(self.rows)),
        }


def placed(rows: Iterable[Row]) -> Iterator[Json]:
    """Lays the panels out from left to right and from top to bottom, and numbers them."""
    top, number = 0, 1
    for row in rows:
        yield heading(row, number, top)
        top, number = top + 1, number + 1
        left, height = 0, 0
        for panel in row.panels:
            if left + panel.width > COLUMNS:
                top, left, height = top + height, 0, 0
            place = {"x": left, "y": top, "w": panel.width, "h": panel.height}
            yield {"id": number, "gridPos": place, **panel_json(panel)}
            left, height, number = left + panel.width, max(height, panel.height), number + 1
        top += height


def heading(row: Row, number: int, top: int) -> Json:
    """Returns a row header."""
    place = {"x": 0, "y": top, "w": COLUMNS, "h": 1}
    return {"id": number, "type": "row", "title": row.title, "collapsed": False, "gridPos": place, "panels": []}


def panel_json(panel: Panel) -> Json:
    """Returns a panel without its ID and position."""
    common: Json = {
        "title": panel.title,
        "description": panel.description,
        "datasource": DATASOURCE,
        "targets": [target(panel, query, chr(ord("A") + at)) for at, query in enumerate(panel.queries)],
    }
    if panel.runbooks:
        common["links"] = [runbook(alert) for alert in panel.runbooks]
    match panel.look:
        case Look.TABLE:
            return common | table(panel)
        case Look.STAT:
            return common | stat(panel)
        case Look.GRAPH | Look.STACK:
            return common | graph(panel)


def runbook(alert: str) -> Json:
    """Returns a link to an alert's runbook. Installers replace `docs/runbooks` with a URL, as in the rules."""
    return {"title": f"Runbook: {alert}", "url": f"docs/runbooks/{alert}.md", "targetBlank": True}


def target(panel: Panel, query: Query, name: str) -> Json:
    """Returns a query target: a range query for graphs, an instant query otherwise."""
    now = panel.look in (Look.TABLE, Look.STAT)
    return {
        "refId": name,
        "datasource": DATASOURCE,
        "editorMode": "code",
        "expr": query.resolved(PROCESS_HEADINGS.items() <= panel.rows.items()),
        "legendFormat": query.legend or "__auto",
        "format": "table" if panel.look is Look.TABLE else "time_series",
        "instant": now,
        "range": not now,
    }


def thresholds(limits: tuple[float, float] | None) -> Json:
    """Returns the green, yellow and red steps for ascending or descending limits."""
    if limits is None:
        steps: list[Json] = [{"color": "green", "value": None}]
    elif limits[0] < limits[1]:
        steps = [
            {"color": "green", "value": None},
            {"color": "yellow", "value": limits[0]},
            {"color": "red", "value": limits[1]},
        ]
    else:
        steps = [
            {"color": "red", "value": None},
            {"color": "yellow", "value": limits[1]},
            {"color": "green", "value": limits[0]},
        ]
    return {"mode": "absolute", "steps": steps}


def graph(panel: Panel) -> Json:
    """Returns the fields of a time series panel."""
    stacked = panel.look is Look.STACK
    custom = {
        "drawStyle": "line",
        "lineWidth": 1,
        "fillOpacity": 30 if stacked else 5,
        "showPoints": "never",
        "spanNulls": False,
        "stacking": {"mode": "normal" if stacked else "none", "group": "A"},
        "thresholdsStyle": {"mode": "off" if panel.limits is None else "dashed"},
    }
    return {
        "type": "timeseries",
        "fieldConfig": {
            "defaults": ({} if panel.below_zero else {"min": 0})
            | {
                "unit": panel.unit.value,
                "color": {"mode": "palette-classic"},
                "thresholds": thresholds(panel.limits),
                "custom": custom,
            },
            "overrides": [],
        },
        "options": {
            "legend": {
                "calcs": ["lastNotNull", "max"],
                "displayMode": "table",
                "placement": "bottom",
                "showLegend": True,
            },
            "tooltip": {"mode": "multi", "sort": "desc"},
        },
    }


def stat(panel: Panel) -> Json:
    """Returns the fields of a stat panel."""
    # Grafana gives a missing value the colour of the first step.
    first, *steps = thresholds(panel.limits)["steps"]
    missing = {"text": panel.empty or "no data", "color": "gray"}
    defaults: Json = {
        "unit": panel.unit.value,
        "color": {"mode": "thresholds"},
        "thresholds": {"mode": "absolute", "steps": [first | {"color": "gray"}, first | {"value": LOWEST}, *steps]},
        "mappings": [{"type": "special", "options": {"match": "null+nan", "result": missing}}],
        "noValue": missing["text"],
    }
    return {
        "type": "stat",
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "options": {
            "colorMode": "background",
            "graphMode": "none",
            "justifyMode": "auto",
            "textMode": "auto",
            "orientation": "auto",
            "reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False},
        },
    }


def table(panel: Panel) -> Json:
    """Returns the fields of a table panel: one row per value of the `rows` labels, one column per query."""
    wide = len(panel.queries) > 1
    values = [f"Value #{chr(ord('A') + at)}" for at in range(len(panel.queries))] if wide else ["Value"]
    columns = [*panel.rows, *values]
    legends = {name: query.legend for name, query in zip(values, panel.queries, strict=True) if query.legend}
    organise: Json = {
        "indexByName": {name: at for at, name in enumerate(columns)},
        "renameByName": dict(panel.rows) | legends,
        "excludeByName": {name: True for name in ("Time", "instance", "pod", "name", *panel.hidden)},
    }
    defaults: Json = {
        "unit": panel.unit.value,
        "thresholds": thresholds(None),
        "custom": {"align": "auto", "cellOptions": {"type": "auto"}, "inspect": False},
    }
    if panel.empty:
        defaults["noValue"] = panel.empty
    overrides = [column(query) for query in panel.queries if query.legend]
    transformations = [{"id": "merge", "options": {}}, {"id": "organize", "options": organise}]
    if alerts := panel.rows.get("alertname"):
        transformations.insert(1, {"id": "sortBy", "options": {"sort": [{"field": "Value", "desc": True}]}})
        links = {"id": "links", "value": [runbook("${__value.raw}")]}
        overrides.append({"matcher": {"id": "byName", "options": alerts}, "properties": [links]})
    return {
        "type": "table",
        "transformations": transformations,
        "fieldConfig": {"defaults": defaults, "overrides": overrides},
        "options": {"showHeader": True, "cellHeight": "sm"},
    }


def column(query: Query) -> Json:
    """Returns the field override for a table column."""
    properties: list[Json] = []
    if query.unit:
        properties.append({"id": "unit", "value": query.unit.value})
    if query.limits:
        properties.append({"id": "thresholds", "value": thresholds(query.limits)})
        properties.append({"id": "custom.cellOptions", "value": {"type": "color-background", "mode": "basic"}})
    return {"matcher": {"id": "byName", "options": query.legend}, "properties": properties}


def variables() -> list[Json]:
    """Returns the template variables. `All` also matches a missing namespace, as outside Kubernetes."""
    datasource: Json = {
        "name": "datasource",
        "label": "Data source",
        "type": "datasource",
        "query": "prometheus",
        "refresh": 1,
        "hide": 0,
        "multi": False,
        "includeAll": False,
        "options": [],
    }
    return [
        datasource,
        labels("namespace", "Namespace", "facteur_build_info"),
        # Without `All`, Grafana selects the first cluster. Panels would merge the nodes that share a name.
        labels("job", "Cluster", 'facteur_build_info{namespace=~"$namespace"}') | {"includeAll": False, "current": {}},
        labels("instance", "Process", f"facteur_build_info{{{CLUSTER}}}"),
    ]


def labels(name: str, title: str, series: str) -> Json:
    """Returns a template variable over the values of a label."""
    query = f"label_values({series}, {name})"
    return {
        "name": name,
        "label": title,
        "type": "query",
        "datasource": DATASOURCE,
        "query": {"query": query, "refId": name},
        "refresh": 2,
        "sort": 1,
        "hide": 0,
        "multi": True,
        "includeAll": True,
        "allValue": ".*",
        "current": {"selected": True, "text": ["All"], "value": ["$__all"]},
        "options": [],
    }


def annotation() -> Json:
    """Returns the annotation that marks when processes started with a new version."""
    series = f"facteur_build_info{{{CLUSTER}}}"
    return {
        "name": "Versions",
        "datasource": DATASOURCE,
        "enable": True,
        "iconColor": "blue",
        "expr": f"count by (version) ({series} unless {series} offset 1m)",
        "step": "60s",
        "titleFormat": "{{version}}",
        "textFormat": "processes started",
    }


def others() -> Json:
    """Returns links to the other dashboards, preserving variables and time range."""
    return {
        "title": "Facteur",
        "type": "dashboards",
        "tags": ["facteur"],
        "asDropdown": False,
        "includeVars": True,
        "keepTime": True,
        "targetBlank": False,
        "icon": "external link",
        "tooltip": "",
        "url": "",
    }
