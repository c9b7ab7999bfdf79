"""Fleet dashboard: service health, and the nodes responsible for any problem."""

from dataclasses import replace

import signs
from model import Dashboard, Look, Panel, Query, Row, Unit
from queries import (
    PROCESS,
    PROCESS_HEADINGS,
    PROCESS_LEGEND,
    UNTIMED,
    budget_left,
    commands_in_time,
    live,
    logins_served,
    of_running_nodes,
    path_served,
    quantile,
    rate,
    share_running,
    waits,
    while_serving,
    with_names,
    with_tasks,
    zero_if_silent,
)

ALERTS = (
    "NoProxy",
    "NoStorage",
    "ProcessesMissing",
    "NoLeader",
    "QuorumAtRisk",
    "UnderReplicated",
    "VotersShareZone",
    "SplitStalled",
    "ReplicaDiverged",
    "ElectionStorm",
    "FollowerLag",
    "LinkBroken",
    "SiteBehind",
    "SiteUnfilled",
    "DiskFillsIn4h",
    "DiskAtReserve",
    "DiskHung",
    "FsyncSlow",
    "ScrubCorruption",
    "LoginErrorBurn",
    "PathErrorBurn",
    "PathSilent",
    "CertificateRejected",
    "CommandLatencyBurn",
    "AuthGuessing",
    "ClientsRefused",
    "UsersWaiting",
    "DeliveryDeferred",
    "HomeServerAway",
    "OutgoingMailHeld",
    "OutgoingMailStalled",
    "ScriptMailWaits",
    "ScriptMailReturned",
    "ScriptsFail",
    "WebhookBacklog",
    "WebhookEventsDropped",
    "AccountLimitReached",
    "UserSourceAway",
    "JmapCallsFail",
    "TextIndexFails",
    "BackupTooOld",
    "BackupFailing",
    "CatchUpPending",
    "OffloadFailing",
    "OffloadedMailUnreadable",
    "ProcessRestarts",
    "BackgroundJobFailing",
    "RestartBlocked",
    "MemoryNearBudget",
    "TelemetryExportFailing",
    "AuditLinesLost",
    "ApiRequestsFail",
    "AuthorityNotRetired",
    "CertificateExpires",
    "TokenExpires",
    "VersionSkew",
    "TargetAbsent",
)

ALERT_HEADINGS = {
    "alertname": "Alert",
    "alertstate": "State",
    "severity": "Severity",
    "who": "Reported by",
    "about": "About",
}


def alerts() -> str:
    """Returns the alerts with their urgency: firing before pending, critical before warning, and outages first."""
    firing = 'alertstate="firing"'
    listed = f'alertname=~"{"|".join(ALERTS)}"'
    ranks = (
        listed,
        f'{listed}, alertstate="pending", severity="critical"',
        f"{listed}, {firing}",
        f'{listed}, {firing}, severity="critical"',
        f'alertname=~"NoProxy|NoStorage|NoLeader", {firing}',
    )
    ranked = " or ".join(f"{rank} * ALERTS{{$cluster, {ranks[rank]}}}" for rank in reversed(range(len(ranks))))
    about = f'label_join({with_names(with_tasks(ranked), "1d")}, "about", "", "peer", "role", "path", "task")'
    return f"sort_desc(max by ({', '.join(ALERT_HEADINGS)}) ({about}))"


def tile(title: str, subject: str, query: str, *runbooks: str) -> Panel:
    """Returns the tile of an objective of 99.9%."""
    description = f"Share of {subject} without a server error in five minutes. Grey: none, or no proxy runs."
    return Panel(
        title,
        description,
        (Query(query),),
        Look.STAT,
        Unit.SHARE,
        (0.999, 0.986),
        width=4,
        height=3,
        runbooks=runbooks,
    )


def path_tile(title: str, subject: str, path: str) -> Panel:
    """Returns the tile of a path."""
    panel = tile(title, subject, zero_if_silent(path, while_serving(path_served(path))), "PathErrorBurn", "PathSilent")
    return replace(panel, description=f"{panel.description} 0% also if the path was busy and has fallen silent.")


SERVED = Row(
    "Service health",
    (
        path_tile("Receiving", "the MTAs' lookups and deliveries", "receiving"),
        path_tile("Sending", "the logins, checks and submissions for sending", "sending"),
        tile("Logging in", "the logins with valid credentials", while_serving(logins_served("5m")), "LoginErrorBurn"),
        path_tile("Reading", "the IMAP, POP3 and ManageSieve commands", "reading"),
        path_tile("JMAP", "the JMAP logins and calls", "jmap"),
        Panel(
            "Interactive commands within 1 s",
            "Fraction of interactive commands (not FETCH, SEARCH or COPY) that completed within one second, over the "
            "last five minutes.",
            (Query(while_serving(commands_in_time("5m"))),),
            Look.STAT,
            Unit.SHARE,
            (0.99, 0.856),
            width=4,
            height=3,
            runbooks=("CommandLatencyBurn",),
        ),
        Panel(
            "Groups without a leader",
            "Highest count reported by any storage node. The accounts in these groups are unavailable, unless only "
            "that node is partitioned.",
            (Query(f"max({live('facteur_groups_without_leader')})"),),
            Look.STAT,
            limits=(0.5, 1),
            width=6,
            height=3,
            runbooks=("NoLeader",),
        ),
        Panel(
            "Groups at risk",
            "Groups that lose quorum if one more storage node fails, or have lost it.",
            (Query(f"sum({live('facteur_groups_quorum_at_risk')}) + max({live('facteur_groups_without_leader')})"),),
            Look.STAT,
            limits=(1, 1000),
            width=6,
            height=3,
            runbooks=("QuorumAtRisk",),
        ),
        Panel(
            "Processes up",
            "Fraction of Facteur processes that Prometheus can scrape, or of the wanted ones that export by OTLP.",
            (
                Query(
                    "avg(up{$cluster} and on (namespace, job) last_over_time(facteur_build_info{$cluster}[1d])"
                    f" or on (namespace, job) {share_running()})"
                ),
            ),
            Look.STAT,
            Unit.SHARE,
            (1, 0.6),
            width=6,
            height=3,
            runbooks=("NoProxy", "NoStorage", "ProcessesMissing", "TargetAbsent"),
        ),
        Panel(
            "Outgoing mail stalled for",
            "Longest time for which the smarthost has accepted none of a storage node's due mail.",
            (Query(f"max({live('facteur_outgoing_stalled_seconds')})"),),
            Look.STAT,
            Unit.SECONDS,
            (300, 900),
            width=6,
            height=3,
            runbooks=("OutgoingMailStalled",),
        ),
    ),
)

NODES = Row(
    "Node health",
    (
        Panel(
            "Alerts",
            "The alerts of this cluster, the most urgent first. Each name links to its runbook.",
            (Query(alerts()),),
            Look.TABLE,
            width=12,
            height=10,
            rows=ALERT_HEADINGS,
            hidden=("Value",),
            empty="none",
        ),
        Panel(
            "Unhealthy nodes",
            "Nodes and processes that currently show a symptom; empty in a healthy cluster. Storage nodes are named "
            "as in `facteur cluster members`, processes by pod or address.",
            (Query(signs.query()),),
            Look.TABLE,
            width=12,
            height=10,
            rows={"who": "Node or process", "sign": "Symptom"},
            hidden=("Value",),
            empty="none",
        ),
        Panel(
            "Unreachable storage nodes",
            "Time since any peer last heard from each storage node. Using the minimum identifies a partitioned node "
            "instead of the peers that it cannot reach. A failed link between two sites shows only if each has its own "
            "job.",
            (Query(f"min by (peer) ({live('facteur_peer_silence_seconds')})", "{{peer}}"),),
            unit=Unit.SECONDS,
            limits=(3, 30),
        ),
        Panel(
            "Storage request latency",
            "90th percentile for each storage node, as measured by the proxies.",
            (
                Query(
                    of_running_nodes(quantile(0.9, "facteur_storage_request_duration_seconds", "$cluster", "node")),
                    "{{node}}",
                ),
            ),
            unit=Unit.SECONDS,
            limits=(0.25, 1),
        ),
        Panel(
            "Log sync latency",
            "90th percentile of the time to make a log entry durable on each node's disk.",
            (Query(quantile(0.9, "facteur_wal_sync_duration_seconds", "$cluster", PROCESS), PROCESS_LEGEND),),
            unit=Unit.SECONDS,
            limits=(0.1, 0.25),
        ),
    ),
)

WORK = Row(
    "Logins and commands",
    (
        Panel(
            "Logins",
            "Login attempts by outcome. `credentials`: wrong password. `throttled`: rejected without verification "
            "after too many failures. `unavailable`: server error.",
            (Query(rate("facteur_logins_total{$cluster}", "outcome"), "{{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
        ),
        Panel(
            "Server errors",
            "Answers to clients and MTAs that report a failure of the server.",
            (
                Query(
                    rate('facteur_answers_total{$cluster, outcome="failed"}', "path, request"), "{{path}}: {{request}}"
                ),
            ),
            Look.STACK,
            Unit.PER_SECOND,
        ),
        Panel(
            "Command latency",
            "Excludes IDLE and logins, which are delayed by two seconds on failure. FETCH includes the time that the "
            "client takes to read.",
            tuple(
                Query(
                    quantile(share, "facteur_imap_command_duration_seconds", f'$cluster, command!~"{UNTIMED}"'),
                    name,
                )
                for share, name in ((0.5, "p50"), (0.95, "p95"), (0.99, "p99"))
            ),
            unit=Unit.SECONDS,
        ),
    ),
)

STALLS = Row(
    "Stalls",
    (
        Panel(
            "Waits by resource",
            "Requests of clients per minute. `long`: waited 5 seconds or more. `timeout`: abandoned at the deadline. "
            "`shed`: refused temporarily, because the resource is overloaded.",
            (Query(waits("$cluster", "resource, outcome"), "{{resource}} {{outcome}}"),),
            runbooks=("UsersWaiting",),
        ),
        Panel(
            "Broken links",
            "Processes that reach a running storage node only through another one. A node that does not respond at "
            "all is not listed.",
            (Query(f"max by ({PROCESS}, peer) ({live('facteur_link_broken')}) == 1"),),
            Look.TABLE,
            rows={**PROCESS_HEADINGS, "peer": "Cannot reach"},
            hidden=("Value",),
            empty="none",
            runbooks=("LinkBroken", "CertificateRejected"),
        ),
        Panel(
            "Leader changes",
            "Leadership acquisitions per minute on each node. Each election stalls users for a second or two.",
            (
                Query(
                    f"sum by ({PROCESS}) (rate(facteur_leader_changes_total{{$cluster}}[$__rate_interval])) * 60",
                    PROCESS_LEGEND,
                ),
            ),
        ),
    ),
)

BUDGET = Row(
    "30-day error budgets",
    (
        Panel(
            "Login budget remaining",
            "0.1% of logins may fail with a server error. At 0% the budget is exhausted.",
            (Query(budget_left(logins_served("30d"), 0.999)),),
            Look.STAT,
            Unit.SHARE,
            (0.5, 0),
            width=4,
            empty="no logins",
        ),
        Panel(
            "Latency budget remaining",
            "1% of interactive commands may take over one second. At 0% the budget is exhausted.",
            (Query(budget_left(commands_in_time("30d"), 0.99)),),
            Look.STAT,
            Unit.SHARE,
            (0.5, 0),
            width=4,
            empty="no commands",
        ),
        Panel(
            "Burn rate",
            "A rate of 1 exhausts a budget in exactly 30 days. The alerts are critical at "
            "14.4 over one hour, or 6 over six hours.",
            (
                Query(f"(1 - {logins_served('1h')}) / (1 - 0.999)", "failed logins"),
                Query(f"(1 - {commands_in_time('1h')}) / (1 - 0.99)", "slow commands"),
                Query("max by (path) (path:facteur_answers_failed:ratio1h{$cluster}) / (1 - 0.999)", "{{path}}"),
            ),
            limits=(6, 14.4),
            width=16,
        ),
    ),
)

TELEMETRY = Row(
    "Telemetry",
    (
        Panel(
            "OTLP export failures",
            "Batches of traces, metrics or logs that the collector did not accept. Mail is unaffected.",
            (Query(rate("facteur_telemetry_export_failures_total{$cluster}", PROCESS), PROCESS_LEGEND),),
            unit=Unit.PER_SECOND,
            width=24,
            runbooks=("TelemetryExportFailing",),
        ),
    ),
)

ADMINISTRATION = Row(
    "Administration",
    (
        Panel(
            "REST API requests",
            "Requests by result. `denied`: status 401 or 403. `throttled`: 429. `invalid`: any other client error. "
            "`failed`: server error.",
            (Query(rate("facteur_api_requests_total{$cluster}", "result"), "{{result}}"),),
            Look.STACK,
            Unit.PER_SECOND,
            width=12,
            empty="no requests",
            runbooks=("ApiRequestsFail",),
        ),
        Panel(
            "Lost audit lines",
            "Lines that could not be written to the audit log, or to the general log if it holds the audit log.",
            (Query(rate("facteur_audit_lost_lines_total{$cluster}", PROCESS), PROCESS_LEGEND),),
            unit=Unit.PER_SECOND,
            width=12,
            runbooks=("AuditLinesLost",),
        ),
    ),
)

DASHBOARD = Dashboard(
    "fleet",
    "Fleet",
    "Service health of the whole cluster, and the nodes responsible for any problem.",
    (SERVED, NODES, WORK, STALLS, BUDGET, TELEMETRY, ADMINISTRATION),
)
