"""Delivery dashboard: incoming LMTP deliveries, outgoing mail and webhooks."""

from model import Dashboard, Look, Panel, Query, Row, Unit
from queries import PROCESS, PROCESS_LEGEND, path_served, quantile, rate, rpc_latency, zero_if_silent

RECIPIENTS = "facteur_lmtp_recipients_total"
FAILED_LOOKUPS = 'facteur_answers_total{$where, request=~"domains|recipients|senders|policy", outcome="failed"}'

NOW = Row(
    "Incoming mail",
    (
        Panel(
            "Receiving",
            "Share of the MTAs' lookups and deliveries without a server error in the last five minutes. 0% also if "
            "they were steady and have stopped.",
            (Query(zero_if_silent("receiving", path_served("receiving"))),),
            Look.STAT,
            Unit.SHARE,
            (0.999, 0.986),
            width=4,
        ),
        Panel(
            "Recipients by outcome",
            "`rejected` is a permanent failure, such as an unknown account. `deferred` is retried by the MTA; a high "
            "rate indicates a server problem.",
            (
                Query(rate(f"{RECIPIENTS}{{$where}}", "outcome"), "{{outcome}}"),
                Query(rate(FAILED_LOOKUPS), "deferred by a failed lookup"),
            ),
            Look.STACK,
            Unit.PER_SECOND,
            width=10,
            runbooks=("DeliveryDeferred",),
        ),
        Panel(
            "Delivery latency",
            "Time from the end of the message to the reply for its last recipient.",
            tuple(
                Query(quantile(share, "facteur_lmtp_delivery_duration_seconds", "$where"), name)
                for share, name in ((0.5, "p50"), (0.95, "p95"), (0.99, "p99"))
            ),
            unit=Unit.SECONDS,
            width=10,
        ),
    ),
)

BOTTLENECKS = Row(
    "Bottlenecks",
    (
        Panel(
            "Delivered and deferred by process",
            "Deferrals on one process point to that process; deferrals on all of them point to storage.",
            (
                Query(
                    rate(f'{RECIPIENTS}{{$where, outcome=~"deferred|delivered"}}', f"{PROCESS}, outcome"),
                    "{{outcome}} " + PROCESS_LEGEND,
                ),
            ),
            unit=Unit.PER_SECOND,
        ),
        Panel(
            "Spool usage",
            "Size of the messages that each process is receiving or has not yet stored. Mail is deferred at "
            "`limits.spool_bytes_max`.",
            (Query(f"sum by ({PROCESS}) (facteur_spool_bytes{{$where}})", PROCESS_LEGEND),),
            unit=Unit.BYTES,
        ),
        Panel(
            "Storage latency of deliveries",
            "95th percentile of `delivery` RPC duration on each storage node.",
            (Query(rpc_latency("$where", PROCESS, "delivery"), PROCESS_LEGEND),),
            unit=Unit.SECONDS,
        ),
        Panel(
            "LMTP traffic",
            "Bytes received over LMTP.",
            (Query(rate('facteur_traffic_bytes_total{$where, protocol="lmtp", direction="in"}'), "in"),),
            unit=Unit.BYTES_PER_SECOND,
        ),
        Panel(
            "Free space above reserve",
            "Minimum over all storage nodes. Mail is deferred at zero.",
            (
                Query(
                    'min(facteur_disk_bytes{$cluster, kind="free"}'
                    ' - ignoring (kind) facteur_disk_bytes{$cluster, kind="reserve"})',
                    "minimum",
                ),
            ),
            unit=Unit.BYTES,
            below_zero=True,
            width=16,
        ),
    ),
)

OUTGOING = Row(
    "Outgoing mail",
    (
        Panel(
            "Outgoing recipients by outcome",
            "Recipients of messages from webmail, forwards, auto-replies, team addresses and bounces. `sent` was "
            "accepted by the smarthost, `deferred` is retried, and `refused` and `expired` are bounced.",
            (Query(rate("facteur_outgoing_recipients_total{$where}", "outcome"), "{{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
        ),
        Panel(
            "Queue length",
            "Queued messages on each storage node, for the groups that it leads.",
            (
                Query(f"sum by ({PROCESS}) (facteur_outgoing_waiting{{$where}})", PROCESS_LEGEND),
                Query("max(facteur_outgoing_held{$where})", "held for another cluster (0 or 1)"),
            ),
            runbooks=("OutgoingMailHeld",),
        ),
        Panel(
            "Age of the oldest queued message",
            "ScriptMailWaits fires above one hour.",
            (Query("max(facteur_outgoing_age_seconds{$where})", "oldest"),),
            unit=Unit.SECONDS,
            runbooks=("ScriptMailWaits",),
        ),
        Panel(
            "Stalled outgoing mail",
            "Time for which the smarthost has accepted none of each storage node's due mail. Suspended "
            "accounts and mail over a sending limit do not count.",
            (Query(f"max by ({PROCESS}) (facteur_outgoing_stalled_seconds{{$where}})", PROCESS_LEGEND),),
            unit=Unit.SECONDS,
            limits=(300, 900),
            runbooks=("OutgoingMailStalled",),
        ),
        Panel(
            "Undeliverable bounces",
            "Bounces stored in the account owner's INBOX, because the smarthost rejected them or was unreachable.",
            (Query(rate("facteur_outgoing_returned_total{$where}"), "bounces"),),
            unit=Unit.PER_SECOND,
            runbooks=("ScriptMailReturned",),
        ),
        Panel(
            "Script failures",
            "Messages delivered unfiltered to INBOX because the recipient's script failed.",
            (Query(rate("facteur_script_failures_total{$where}"), "messages"),),
            unit=Unit.PER_SECOND,
            runbooks=("ScriptsFail",),
        ),
    ),
)

WEBHOOKS = Row(
    "Webhooks",
    (
        Panel(
            "Webhook requests by outcome",
            "Attempts to send an event. `accepted` got a 2xx response, and `failed` is retried.",
            (Query(rate("facteur_webhook_requests_total{$where}", "outcome"), "{{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
            width=12,
        ),
        Panel(
            "Webhook backlog",
            "Events that the receiver has not accepted, on each storage node, for the groups that it leads.",
            (Query(f"sum by ({PROCESS}) (facteur_webhook_waiting{{$where}})", PROCESS_LEGEND),),
            width=12,
        ),
        Panel(
            "Age of the oldest webhook event",
            "WebhookBacklog fires after ten minutes above five minutes.",
            (Query("max(facteur_webhook_age_seconds{$where})", "oldest"),),
            unit=Unit.SECONDS,
            width=12,
            runbooks=("WebhookBacklog",),
        ),
        Panel(
            "Dropped webhook events",
            "Events dropped per hour, because their account's queue was full or they were three days old.",
            (Query("sum(increase(facteur_webhook_dropped_total{$where}[1h]))", "events"),),
            width=12,
            runbooks=("WebhookEventsDropped",),
        ),
    ),
)

DASHBOARD = Dashboard(
    "delivery",
    "Delivery",
    "Incoming LMTP deliveries, outgoing mail and webhooks.",
    (NOW, BOTTLENECKS, OUTGOING, WEBHOOKS),
)
