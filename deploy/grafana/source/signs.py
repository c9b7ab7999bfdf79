"""The query of the "Unhealthy nodes" table, with one row per node and symptom."""

from dataclasses import dataclass

from queries import PROCESS, SILENT, copied, live, of_running_nodes, share_running, with_names


@dataclass(frozen=True)
class Sign:
    """A symptom. The expression has samples only for affected nodes, which `label` identifies."""

    text: str
    label: str
    expression: str


def slowest(share: float, histogram: str, labels: str) -> str:
    """Returns a quantile of the last minute or so, by these labels."""
    rates = f"sum by ({labels}, le) (rate({histogram}_bucket{{$cluster}}[$__rate_interval]))"
    return f"histogram_quantile({share}, {rates})"


def outliers(times: str) -> str:
    """Returns the latencies that are high in absolute terms, or high compared with the fastest node."""
    return f"({times} > 0.25 or {times} > 0.1 and {times} > 5 * scalar(min({times} >= 0)))"


REQUESTS = of_running_nodes(slowest(0.9, "facteur_storage_request_duration_seconds", "node"))
COMMITS = slowest(0.9, "facteur_commit_duration_seconds", PROCESS)
SYNCS = slowest(0.9, "facteur_wal_sync_duration_seconds", PROCESS)

SIGNS = (
    Sign(
        "sends no metrics", "who", f'label_replace(absent({live("facteur_build_info")}), "who", "the cluster", "", "")'
    ),
    Sign(
        "cannot be scraped",
        "instance",
        f"group by ({PROCESS}) (up{{$cluster}} == 0"
        " and on (namespace, job) last_over_time(facteur_build_info{$cluster}[1d]))",
    ),
    # A pod that was replaced is silent too, but leaves the cluster complete.
    Sign("stopped exporting metrics", "instance", f"{SILENT} and on (namespace, job) {share_running()} < 1"),
    Sign(
        "unreachable from other storage nodes",
        "peer",
        # A partitioned node reports all its peers as silent, but they still hear each other.
        f"min by (peer) ({live('facteur_peer_silence_seconds')}) > 3",
    ),
    Sign("replication lag", "peer", f"max by (peer) ({live('facteur_replication_lag')}) > 1000"),
    Sign("high request latency", "node", outliers(REQUESTS)),
    Sign("high commit latency", "instance", outliers(COMMITS)),
    Sign("slow disk", "instance", f"{SYNCS} > 0.1"),
    Sign("hung disk", "instance", f"max by ({PROCESS}) ({live('facteur_disk_stall_seconds')}) > 0"),
    Sign(
        "disk at reserve",
        "instance",
        f'min by ({PROCESS}) (facteur_disk_bytes{{$cluster, kind="free"}}'
        ' < ignoring (kind) facteur_disk_bytes{$cluster, kind="reserve"})'
        f" unless on (instance) {SILENT}",
    ),
    Sign(
        "groups without a known leader",
        "instance",
        # A healthy node that takes a group over knows no leader for a moment.
        f"sum by ({PROCESS}) (min_over_time(facteur_groups_without_leader{{$cluster}}[$__rate_interval])"
        f" and {live('facteur_groups_without_leader')}) > 0",
    ),
    Sign(
        "corrupt message bodies",
        "instance",
        f"sum by ({PROCESS}) (increase(facteur_blobs_damaged_total{{$cluster}}[6h])) > 0",
    ),
)


def named(sign: Sign) -> str:
    """Returns a symptom's expression with the labels `who` and `sign`."""
    who = with_names(sign.expression, "1d") if sign.label == "instance" else copied(sign.expression, sign.label, "who")
    return f'group by (who, sign) (label_replace({who}, "sign", "{sign.text}", "", ""))'


def query() -> str:
    """Returns the query of the whole table."""
    return "\nor ".join(named(sign) for sign in SIGNS)
