"""Proxies dashboard: client connections, commands, storage requests and limits."""

from model import Dashboard, Look, Panel, Query, Row, Unit
from queries import (
    PROCESS,
    PROCESS_HEADINGS,
    PROCESS_LEGEND,
    UNTIMED,
    memory_budget_used,
    of_running_nodes,
    quantile,
    rate,
    waits,
)

SLOW_COMMANDS = quantile(0.95, "facteur_imap_command_duration_seconds", f'$where, command!~"{UNTIMED}"', "command")
SLOW_CALLS = quantile(0.95, "facteur_jmap_call_duration_seconds", "$where", "method")

CLIENTS = Row(
    "Clients",
    (
        Panel(
            "Connections by state",
            "Open connections. `not-authenticated` should stay low, because clients log in immediately.",
            (Query("sum by (state) (facteur_connections{$where})", "{{state}}"),),
            Look.STACK,
        ),
        Panel(
            "Connections by process",
            "An even distribution shows that load balancing works.",
            (Query(f"sum by ({PROCESS}) (facteur_connections{{$where}})", PROCESS_LEGEND),),
        ),
        Panel(
            "Traffic",
            "Mail protocol bytes before compression and TLS. `in` is from clients.",
            (Query(rate("facteur_traffic_bytes_total{$where}", "protocol, direction"), "{{protocol}} {{direction}}"),),
            unit=Unit.BYTES_PER_SECOND,
        ),
    ),
)

LOGINS = Row(
    "Logins",
    (
        Panel(
            "Logins by outcome",
            "`credentials`: wrong password. `throttled`: rejected without verification after too many failures. "
            "`unavailable`: server error.",
            (Query(rate("facteur_logins_total{$where}", "outcome"), "{{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
        ),
        Panel(
            "Logins by mechanism",
            "SASL mechanisms in use. `login-command` is the IMAP LOGIN command.",
            (Query(rate("facteur_logins_total{$where}", "mechanism"), "{{mechanism}}"),),
            Look.STACK,
            Unit.PER_SECOND,
        ),
        Panel(
            "Failed logins by process",
            "AuthGuessing fires above 0.5 per second cluster-wide, if that exceeds 10% of the successful logins.",
            (Query(rate('facteur_logins_total{$where, outcome=~"credentials|throttled"}', PROCESS), PROCESS_LEGEND),),
            unit=Unit.PER_SECOND,
            runbooks=("AuthGuessing",),
        ),
        Panel(
            "Passthrough to backends",
            "Logins and recipients proxied to migration backends, by outcome. HomeServerAway fires when more than 10%"
            " are `unanswered`.",
            (Query(rate("facteur_forwarded_total{$where}", "outcome"), "{{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
            runbooks=("HomeServerAway",),
        ),
    ),
)

COMMANDS = Row(
    "Commands",
    (
        Panel(
            "Commands",
            "The ten most frequent commands.",
            (Query(f"topk(10, {rate('facteur_imap_commands_total{$where}', 'command')})", "{{command}}"),),
            unit=Unit.PER_SECOND,
        ),
        Panel(
            "Latency by command",
            "95th percentile of the ten slowest commands, excluding IDLE and logins.",
            (Query(f"topk(10, {SLOW_COMMANDS})", "{{command}}"),),
            unit=Unit.SECONDS,
        ),
        Panel(
            "Command errors",
            "`no`: failed, for example on a nonexistent mailbox. `bad`: protocol error. `tolerated`: accepted despite"
            " a minor syntax error.",
            (
                Query(rate('facteur_imap_commands_total{$where, outcome!="ok"}', "outcome"), "{{outcome}}"),
                Query(rate("facteur_imap_leniencies_total{$where}"), "tolerated"),
            ),
            unit=Unit.PER_SECOND,
        ),
    ),
)


def protocol_row(title: str, protocols: str) -> Row:
    """Returns the panels of a protocol other than IMAP. `protocols` matches the labels of its listeners."""
    chosen = f'{{$where, protocol=~"{protocols}"}}'
    return Row(
        title,
        (
            Panel(
                f"{title} connections",
                "Open connections by state.",
                (Query(f"sum by (state) (facteur_connections{chosen})", "{{state}}"),),
                Look.STACK,
            ),
            Panel(
                f"{title} logins",
                "Login attempts by outcome. `credentials`: wrong password. `unavailable`: server error.",
                (Query(rate(f"facteur_logins_total{chosen}", "outcome"), "{{outcome}}"),),
                Look.STACK,
                Unit.PER_SECOND,
            ),
            Panel(
                f"{title} traffic",
                "Bytes before TLS. `in` is from clients.",
                (Query(rate(f"facteur_traffic_bytes_total{chosen}", "direction"), "{{direction}}"),),
                unit=Unit.BYTES_PER_SECOND,
            ),
        ),
    )


POP3 = protocol_row("POP3", "pop3|pop3s")
MANAGESIEVE = protocol_row("ManageSieve", "managesieve")

JMAP = Row(
    "JMAP",
    (
        Panel(
            "JMAP calls by result",
            "Method calls, uploads and downloads. `refused`: client error. JmapCallsFail fires when more than 10% of a"
            " proxy's other calls are `unavailable` or `internal`.",
            (Query(rate("facteur_jmap_calls_total{$where}", "result"), "{{result}}"),),
            Look.STACK,
            Unit.PER_SECOND,
            runbooks=("JmapCallsFail",),
        ),
        Panel(
            "JMAP calls by method",
            "The ten most frequent methods.",
            (Query(f"topk(10, {rate('facteur_jmap_calls_total{$where}', 'method')})", "{{method}}"),),
            unit=Unit.PER_SECOND,
        ),
        Panel(
            "JMAP latency by method",
            "95th percentile of the ten slowest methods, excluding uploads and downloads. An account's first call "
            "waits until its mail is indexed.",
            (Query(f"topk(10, {SLOW_CALLS})", "{{method}}"),),
            unit=Unit.SECONDS,
        ),
    ),
)

STORAGE = Row(
    "Storage requests",
    (
        Panel(
            "Commands in progress",
            "Commands received and not yet completed, excluding IDLE.",
            (Query(f"sum by ({PROCESS}) (facteur_imap_commands_waiting{{$where}})", PROCESS_LEGEND),),
        ),
        Panel(
            "Request latency by storage node",
            "95th percentile. A line above the others identifies a slow node.",
            (
                Query(
                    of_running_nodes(quantile(0.95, "facteur_storage_request_duration_seconds", "$where", "node")),
                    "{{node}}",
                ),
            ),
            unit=Unit.SECONDS,
        ),
        Panel(
            "Requests by state",
            "In-flight and queued storage requests. Logins first wait in a separate queue for each storage node, which "
            "sheds them after 5 seconds. All new connections and logins are refused while the queued requests average "
            "half of `limits.storage_requests_waiting_max` per node.",
            (Query("sum by (state) (facteur_storage_requests{$where})", "{{state}}"),),
            Look.STACK,
        ),
    ),
)

LIMITS = Row(
    "Limits and resources",
    (
        Panel(
            "Limits reached",
            "Rejections per minute, by limit. `refused` counts storage requests.",
            (
                Query(f"{rate('facteur_limits_reached_total{$where}', 'limit')} * 60", "{{limit}}"),
                Query(f"{rate('facteur_connections_refused_total{$where}', 'limit')} * 60", "connections: {{limit}}"),
                Query(f"{rate('facteur_storage_requests_refused_total{$where}')} * 60", "refused"),
            ),
            runbooks=("ClientsRefused",),
        ),
        Panel(
            "Dropped SYNs",
            "Seconds per minute in which listeners had the kernel drop SYNs, for lack of CPU. Those clients are not "
            "counted as refused. A process that may not filter SYNs closes the excess instead, which counts as "
            "`connections: cpu`.",
            (Query(f"{rate('facteur_syn_drop_time_seconds_total{$where}', 'protocol')} * 60", "{{protocol}}"),),
            runbooks=("UsersWaiting",),
        ),
        Panel(
            "Waits",
            "Requests of clients per minute, by resource. `long`: waited 5 seconds or more. `timeout`: abandoned at "
            "the deadline. `shed`: refused temporarily, because the resource is overloaded.",
            (Query(waits("$where", "resource, outcome"), "{{resource}} {{outcome}}"),),
            runbooks=("UsersWaiting",),
        ),
        Panel(
            "CPU",
            "CPU cores used by each process.",
            (Query(rate("facteur_process_cpu_seconds_total{$where}", PROCESS), PROCESS_LEGEND),),
        ),
        Panel(
            "Memory",
            "Resident memory of each process.",
            (Query(f"sum by ({PROCESS}) (facteur_process_resident_bytes{{$where}})", PROCESS_LEGEND),),
            unit=Unit.BYTES,
        ),
        Panel(
            "Memory budget used",
            "Anonymous memory of each process as a share of its budget. MemoryNearBudget fires above 85%.",
            (Query(memory_budget_used(), PROCESS_LEGEND),),
            unit=Unit.SHARE,
            runbooks=("MemoryNearBudget",),
        ),
        Panel(
            "Open files",
            "Open file descriptors of each process. Each connection uses one.",
            (Query(f"sum by ({PROCESS}) (facteur_process_open_files{{$where}})", PROCESS_LEGEND),),
        ),
        Panel(
            "Uptime",
            "Time since each process started. Repeated drops to zero indicate a crash loop.",
            (Query(f"time() - max by ({PROCESS}) (facteur_process_start_seconds{{$where}})", PROCESS_LEGEND),),
            unit=Unit.SECONDS,
            runbooks=("ProcessRestarts",),
        ),
        Panel(
            "Trusted CAs",
            "Number of CAs that each process trusts for cluster mTLS. It is 2 during a CA rotation; "
            "AuthorityNotRetired fires if that lasts a week.",
            (Query(f"max by ({PROCESS}) (facteur_certificate_authorities{{$where}})", PROCESS_LEGEND),),
            limits=(2, 3),
            runbooks=("AuthorityNotRetired",),
        ),
        Panel(
            "Blocked restarts",
            "1 while a process would not work after a restart, because its settings or certificates have changed.",
            (Query(f"max by ({PROCESS}) (facteur_restart_blocked{{$where}})", PROCESS_LEGEND),),
            runbooks=("RestartBlocked",),
        ),
        Panel(
            "Overdue API tokens",
            "Number of API tokens that expire soon, or have expired within the last week.",
            (Query("max(facteur_tokens_overdue{$where})", "overdue"),),
            runbooks=("TokenExpires",),
        ),
        Panel(
            "Certificates",
            "Time until each certificate expires, and until its renewal is overdue. `mail` is client-facing, and "
            "`authority` is the CA.",
            (
                Query(
                    f"min by ({PROCESS}, use) (facteur_certificate_expiry_seconds{{$where}}) - time()",
                    "expires in",
                    Unit.SECONDS,
                ),
                Query(
                    f"min by ({PROCESS}, use) (facteur_certificate_expiry_seconds{{$where}}) - time()"
                    f" - min by ({PROCESS}, use) (instance:facteur_certificate_notice:seconds{{$where}})",
                    "overdue in",
                    Unit.SECONDS,
                    (1, 0),
                ),
            ),
            Look.TABLE,
            width=12,
            rows={**PROCESS_HEADINGS, "use": "Used for"},
            runbooks=("CertificateExpires",),
        ),
        Panel(
            "Versions",
            "The version of each process.",
            (Query(f"group by ({PROCESS}, version) (facteur_build_info{{$where}})"),),
            Look.TABLE,
            width=12,
            rows={**PROCESS_HEADINGS, "version": "Version"},
            hidden=("Value",),
            runbooks=("VersionSkew",),
        ),
    ),
)

DASHBOARD = Dashboard(
    "proxies",
    "Proxies",
    "Client connections, commands, storage requests and limits of the proxies.",
    (CLIENTS, LOGINS, COMMANDS, POP3, MANAGESIEVE, JMAP, STORAGE, LIMITS),
)
