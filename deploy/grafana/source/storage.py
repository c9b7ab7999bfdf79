"""Storage dashboard: Raft leadership, replication, disks, backups and offloading."""

from model import Dashboard, Look, Panel, Query, Row, Unit
from queries import PROCESS, PROCESS_LEGEND, memory_budget_used, quantile, rate, rpc_latency, waits, with_tasks


def each(metric: str, labels: str = "") -> Query:
    """Returns a gauge of each process."""
    return Query(f"sum by ({PROCESS}) ({metric}{{$where{labels}}})", PROCESS_LEGEND)


def free_above_reserve() -> str:
    """Returns the free space above the reserve on each node's fullest disk."""
    return above_reserve('facteur_disk_bytes{$where, kind="free"}')


def above_reserve(free: str) -> str:
    """Returns by how much this free space exceeds the reserve, on each node's disk with the least."""
    return f'min by ({PROCESS}) ({free} - ignoring (kind) facteur_disk_bytes{{$where, kind="reserve"}})'


def mean_read_time() -> str:
    """Returns the mean duration of the reads that reach each node's disk."""
    time = rate("facteur_content_disk_read_time_seconds_total{$where}", PROCESS)
    return f"{time} / {rate('facteur_content_disk_reads_total{$where}', PROCESS)}"


def share_from_pages() -> str:
    """Returns the share of each node's uncached summaries that were found in pages."""
    hits = rate("facteur_summary_page_hits_total{$where}", PROCESS)
    singles = rate('facteur_content_reads_total{$where, kind="summary"}', PROCESS)
    return f"{hits} / ({hits} + {singles})"


GROUPS = Row(
    "Raft leadership",
    (
        Panel(
            "Groups led by each node",
            "Evenly distributed in a healthy cluster. Failed and drained nodes lead no groups.",
            (each("facteur_groups", ', role="leader"'),),
            Look.STACK,
        ),
        Panel(
            "Groups without a leader",
            "Replicas on each node that know no leader. On a single node this indicates a partition; on several, the "
            "groups are unavailable.",
            (each("facteur_groups_without_leader"),),
            limits=(1, 2),
            runbooks=("NoLeader",),
        ),
        Panel(
            "Leader changes",
            "Leadership acquisitions per minute on each node.",
            (Query(f"{rate('facteur_leader_changes_total{$where}', PROCESS)} * 60", PROCESS_LEGEND),),
            runbooks=("ElectionStorm",),
        ),
    ),
)

SAFETY = Row(
    "Replication",
    (
        Panel(
            "Degraded groups",
            "`at risk`: one more voter failure loses quorum. `too few voters`: replicas have yet to be created. "
            "`share a zone`: `facteur layout apply` would improve the placement. "
            "`diverged`: stopped replicas whose history differs from their leader's.",
            (
                Query("sum(facteur_groups_quorum_at_risk{$where})", "at risk"),
                Query("sum(facteur_groups_missing_voters{$where})", "too few voters"),
                Query("max(facteur_groups_zone_violations{$where})", "share a zone"),
                Query("sum(facteur_groups_diverged{$where})", "diverged"),
            ),
            runbooks=("QuorumAtRisk", "UnderReplicated", "VotersShareZone", "ReplicaDiverged"),
        ),
        Panel(
            "Peer silence",
            "Time since each node last heard from each peer. A partitioned node has a rising line for every peer. "
            "While the link between two sites is down, every node has one for each node of the other site.",
            (
                Query(
                    "max by (instance, pod, peer) (facteur_peer_silence_seconds{$where})",
                    "{{who}} from {{peer}}",
                ),
            ),
            unit=Unit.SECONDS,
            limits=(3, 30),
        ),
        Panel(
            "Replication lag",
            "Log entries by which each node is behind, in its worst group. Standbys are not counted.",
            (Query("max by (peer) (facteur_replication_lag{$where})", "{{peer}}"),),
            limits=(1000, 10000),
            runbooks=("FollowerLag",),
        ),
        Panel(
            "Missing message bodies",
            "Bodies that each node has yet to fetch, for new replicas and for voters that were down or slow.",
            (each("facteur_blobs_missing"),),
        ),
        Panel(
            "Corrupt message bodies and snapshots",
            "Found by the scrub since the process started. Other replicas repair bodies, and the tables snapshots.",
            (
                each("facteur_blobs_damaged_total"),
                Query("facteur_snapshots_damaged_total{$where}", PROCESS_LEGEND + " snapshots"),
            ),
            limits=(1, 2),
            runbooks=("ScrubCorruption",),
        ),
        Panel(
            "Left to scrub",
            "Message bodies that each node's scrub has yet to verify. The line falls during a pass, and is 0 between "
            "passes.",
            (each("facteur_scrub_remaining_bytes"),),
            unit=Unit.BYTES,
            empty="scrubbing is disabled",
        ),
    ),
)

PLACEMENT = Row(
    "Placement",
    (
        Panel(
            "Used share of each disk",
            "The part of each node's capacity that its replicas use. Balancing brings the lines together, as far as "
            "zones allow, and relieves a node above 90%. After a split, a line falls only with the sweep.",
            (
                Query(
                    f"sum by ({PROCESS}) (facteur_disk_replicas_bytes{{$where}})"
                    f" / sum by ({PROCESS}) (facteur_disk_capacity_bytes{{$where}})",
                    PROCESS_LEGEND,
                ),
            ),
            unit=Unit.SHARE,
            limits=(0.85, 0.9),
            width=12,
        ),
        Panel(
            "Garbage",
            "Disk space that sweeps and compaction can free: that of deleted mail, and of mail that has moved to other "
            "nodes.",
            (each("facteur_disk_garbage_bytes"),),
            unit=Unit.BYTES,
            width=12,
        ),
        Panel(
            "Moves and splits",
            "Replica moves, slot moves and splits in progress; `facteur layout plan` gives their reasons. `paused` is "
            "1 from `facteur layout pause` until `layout resume`.",
            (
                Query("max(facteur_layout_changes{$cluster})", "moves"),
                Query("max(facteur_splits{$cluster})", "splits"),
                Query("max(facteur_layout_paused{$cluster})", "paused"),
            ),
            width=12,
        ),
        Panel(
            "Time since a split advanced",
            "The longest among the splits in progress. Each batch resets it. SplitStalled fires above six hours.",
            (Query("max(facteur_split_stall_seconds{$cluster})", "slowest split"),),
            unit=Unit.SECONDS,
            width=12,
            runbooks=("SplitStalled",),
        ),
    ),
)

SITES = Row(
    "Second site",
    (
        Panel(
            "Recovery point age",
            "A loss of the primary site would lose the changes of this period. Each node reports the oldest among its "
            "groups that have a filled standby. SiteBehind fires above 60 s.",
            (each("facteur_site_recovery_point_age_seconds"),),
            unit=Unit.SECONDS,
            limits=(10, 60),
            width=12,
            empty="no filled standby",
            runbooks=("SiteBehind",),
        ),
        Panel(
            "Groups without a filled standby",
            "A loss of the primary site would lose these groups entirely. Each node counts those of which it has a "
            "replica. SiteUnfilled fires after an hour above 0.",
            (each("facteur_site_groups_unfilled"),),
            limits=(1, 2),
            width=12,
            empty="no second site",
            runbooks=("SiteUnfilled",),
        ),
    ),
)

SPEED = Row(
    "Latency",
    (
        Panel(
            "Log sync latency",
            "99th percentile of the time to make a log entry durable on each node's disk. FsyncSlow fires at 250 ms.",
            (Query(quantile(0.99, "facteur_wal_sync_duration_seconds", "$where", PROCESS), PROCESS_LEGEND),),
            unit=Unit.SECONDS,
            limits=(0.1, 0.25),
            runbooks=("FsyncSlow", "DiskHung"),
        ),
        Panel(
            "Commit latency",
            "99th percentile of the time from proposal on the leader to commit by a quorum. A high value on one node "
            "points to its network or disk.",
            (Query(quantile(0.99, "facteur_commit_duration_seconds", "$where", PROCESS), PROCESS_LEGEND),),
            unit=Unit.SECONDS,
            limits=(0.25, 1),
        ),
        Panel(
            "RPC latency",
            "95th percentile by service.",
            (Query(rpc_latency("$where", "service"), "{{service}}"),),
            unit=Unit.SECONDS,
        ),
        Panel(
            "Peer latency",
            "95th percentile of the requests from each process to each storage node, including the network. If all "
            "lines to a node are high, that node is slow; if only one is, the path between the two.",
            (
                Query(
                    quantile(0.95, "facteur_storage_request_duration_seconds", "$where", f"{PROCESS}, node"),
                    PROCESS_LEGEND + " to {{node}}",
                ),
            ),
            unit=Unit.SECONDS,
            limits=(0.25, 1),
            width=24,
        ),
    ),
)

READS = Row(
    "Disk reads",
    (
        Panel(
            "Reads by kind",
            "`body`: a piece of a message. `summary`: the headers and structure of one message. `page`: up to 256 "
            "summaries. Reads that the kernel's cache serves count too.",
            (Query(rate("facteur_content_reads_total{$where}", "kind"), "{{kind}}"),),
            Look.STACK,
            Unit.PER_SECOND,
            width=12,
        ),
        Panel(
            "Reads that reach the disk",
            "Those that waited 0.1 ms or more, on each node. Compare them with the volume's IOPS.",
            (Query(rate("facteur_content_disk_reads_total{$where}", PROCESS), PROCESS_LEGEND),),
            unit=Unit.PER_SECOND,
            width=12,
        ),
        Panel(
            "Size of pages",
            "The pages of summaries on each node, measured daily. Their replaced copies count as garbage.",
            (Query(f"sum by ({PROCESS}) (facteur_summary_pages_bytes{{$where}})", PROCESS_LEGEND),),
            unit=Unit.BYTES,
            width=12,
        ),
        Panel(
            "Mean read time",
            "Of the reads that reach each node's disk. If it rises while their number stays level, the volume may be "
            "at its IOPS limit.",
            (Query(mean_read_time(), PROCESS_LEGEND),),
            unit=Unit.SECONDS,
            width=12,
        ),
        Panel(
            "Summaries found in pages",
            "The share of the summaries that were not in memory; each of the others costs a read. It drops while "
            "pages are filled after an upgrade or a refill, during indexing, and if clients fetch whole headers.",
            (Query(share_from_pages(), PROCESS_LEGEND),),
            unit=Unit.SHARE,
            width=12,
        ),
        Panel(
            "Waits for the disk",
            "Requests of users per minute that waited 5 seconds or more for each node's reads. UsersWaiting fires "
            "above 15.",
            (Query(waits('$where, resource="disk"', PROCESS), PROCESS_LEGEND),),
            width=12,
            runbooks=("UsersWaiting",),
        ),
        Panel(
            "Background work that yields the disk",
            "The share of the time for which each kind of work pauses, on the node where that is largest. It pauses "
            "while users' reads or writes are slow, and then takes at least four times as long.",
            (
                Query(
                    "max by (work) (rate(facteur_disk_yield_time_seconds_total{$where}[$__rate_interval]))", "{{work}}"
                ),
            ),
            unit=Unit.SHARE,
            width=24,
        ),
    ),
)

SEARCHES = Row(
    "Full-text search",
    (
        Panel(
            "Search latency",
            "95th percentile. `used`: served with an index. `unused`: there was no index, or too few messages to need"
            " one.",
            (Query(quantile(0.95, "facteur_text_search_duration_seconds", "$where", "index"), "{{index}}"),),
            unit=Unit.SECONDS,
        ),
        Panel(
            "Indexing backlog",
            "Every search must read these messages until they are indexed. The backlog grows hourly and when a "
            "mailbox is first searched, and shrinks at each node's indexing rate limit.",
            (each("facteur_text_index_waiting"),),
        ),
        Panel(
            "Index builds and failures",
            "Over six hours. Builds without failures come from the first search in a group or from a manual rebuild. "
            "TextIndexFails fires when a node discards more than two indexes.",
            (
                Query("sum(increase(facteur_text_index_builds_total{$where}[6h]))", "builds"),
                Query("sum(increase(facteur_text_index_failures_total{$where}[6h]))", "failures"),
            ),
            runbooks=("TextIndexFails",),
        ),
        Panel(
            "Attachments read",
            "Documents per second, with `storage.attachment_search`. Searches miss text unless the outcome is "
            "`extracted` or `empty`. `interrupted`: the extractor failed, and so did the search.",
            (
                Query(
                    "sum by (outcome) "
                    "(rate(facteur_attachment_extraction_duration_seconds_count{$where}[$__rate_interval]))",
                    "{{outcome}}",
                ),
            ),
            width=12,
        ),
        Panel(
            "Time to read an attachment",
            "95th percentile. The first search of a message waits this long for each of its documents.",
            (
                Query(
                    quantile(0.95, "facteur_attachment_extraction_duration_seconds", "$where", "outcome"), "{{outcome}}"
                ),
            ),
            unit=Unit.SECONDS,
            width=12,
        ),
    ),
)

DISKS = Row(
    "Disks and memory",
    (
        Panel(
            "Free space above reserve",
            "At zero, new mail is rejected and all other operations continue.",
            (Query(free_above_reserve(), PROCESS_LEGEND),),
            unit=Unit.BYTES,
            below_zero=True,
        ),
        Panel(
            "Free space forecast (4 h)",
            "Free space above the reserve, extrapolated from the last hour. DiskFillsIn4h fires below zero, unless "
            "replicas or slots have moved in that hour and a tenth of the capacity is still free.",
            (
                Query(
                    above_reserve('predict_linear(facteur_disk_bytes{$where, kind="free"}[1h], 4 * 3600)'),
                    PROCESS_LEGEND,
                ),
            ),
            unit=Unit.BYTES,
            below_zero=True,
            runbooks=("DiskFillsIn4h",),
        ),
        Panel(
            "Disks at reserve",
            "1 while a node rejects new mail and gives up leadership. It leads again when 1.25 times the reserve is "
            "free.",
            (each("facteur_disk_at_reserve"),),
            limits=(1, 2),
            runbooks=("DiskAtReserve",),
        ),
        Panel(
            "Disk usage",
            "Message bodies, write-ahead log and full-text indexes.",
            (
                Query("sum(facteur_blob_size_bytes{$where})", "bodies"),
                Query("sum(facteur_wal_size_bytes{$where})", "log"),
                Query("sum(facteur_text_index_size_bytes{$where})", "full-text indexes"),
            ),
            Look.STACK,
            Unit.BYTES,
        ),
        Panel(
            "Deleted mail",
            "Size of the deleted messages retained for undelete, as of the last daily scan. Their bodies count "
            "towards disk usage on every replica.",
            (Query("sum(facteur_deleted_mail_bytes{$where})", "deleted messages"),),
            unit=Unit.BYTES,
        ),
        Panel(
            "Encryption backlog",
            "Files that predate encryption at rest or are encrypted with an older key.",
            (each("facteur_encryption_waiting_bytes"),),
            unit=Unit.BYTES,
        ),
        Panel(
            "CPU",
            "CPU cores used by each process.",
            (Query(rate("facteur_process_cpu_seconds_total{$where}", PROCESS), PROCESS_LEGEND),),
        ),
        Panel(
            "Memory",
            "Resident memory of each process.",
            (each("facteur_process_resident_bytes"),),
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
            "Quiescent groups",
            "Replicas of idle groups, which send no heartbeats.",
            (each("facteur_groups_parked"),),
        ),
        Panel(
            "Feature level",
            "The cluster's active feature level, and the highest that all processes support. `facteur cluster "
            "finalize-upgrade` raises the former.",
            (
                Query('min(facteur_feature_level{$where, kind="cluster"})', "cluster"),
                Query('min(facteur_feature_level{$where, kind="newest"})', "supported by all"),
            ),
        ),
    ),
)

USER_SOURCES = Row(
    "User sources",
    (
        Panel(
            "User source health",
            "1 if the LDAP directory, SQL database or passwd-file answered the node's last lookup.",
            (
                Query(
                    f"min by ({PROCESS}, source) (facteur_identity_source_up{{$where}})",
                    "{{source}} from " + PROCESS_LEGEND,
                ),
            ),
            runbooks=("UserSourceAway",),
        ),
        Panel(
            "User lookups",
            "Lookups by source and outcome. `unknown`: no such user. `failed`: the source did not answer.",
            (Query(rate("facteur_identity_answers_total{$where}", "source, outcome"), "{{source}} {{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
        ),
        Panel(
            "User lookup latency",
            "95th percentile by source. A login fails temporarily after `identity.timeout`.",
            (Query(quantile(0.95, "facteur_identity_duration_seconds", "$where", "source"), "{{source}}"),),
            unit=Unit.SECONDS,
        ),
    ),
)

ACCOUNTS = Row(
    "Accounts",
    (
        Panel(
            "Account limits reached",
            "Requests and script runs per minute that were refused or delayed, by limit. The node logs the account.",
            (Query(f"{rate('facteur_account_limit_reached_total{$where}', 'limit')} * 60", "{{limit}}"),),
            runbooks=("AccountLimitReached",),
        ),
        Panel(
            "Waits for password hashing",
            "Logins per minute that each node refused temporarily, because its `auth.hash_threads` were busy.",
            (Query(waits('$where, resource="password-hashing"', PROCESS), PROCESS_LEGEND),),
            runbooks=("UsersWaiting",),
        ),
        Panel(
            "Accounts loaded for JMAP",
            "Whole accounts per minute. A peak follows a restart or failover. A steady rate means that the node's "
            "webmail users exceed its cache: raise its memory budget.",
            (Query(f"{rate('facteur_jmap_view_loads_total{$where}', PROCESS)} * 60", PROCESS_LEGEND),),
        ),
    ),
)

BACKUPS = Row(
    "Backups",
    (
        Panel(
            "Backup age",
            "Age of the latest backup of `accounts` and of subsequent `changes`, in the worst group. BackupTooOld "
            "fires at twice the configured interval plus one hour.",
            (Query("max by (saved) (facteur_backup_age_seconds{$where})", "{{saved}}"),),
            unit=Unit.SECONDS,
            runbooks=("BackupTooOld",),
        ),
        Panel(
            "Backup size",
            "Space used at the destination by all groups.",
            (Query("sum(facteur_backup_size_bytes{$where})", "backups"),),
            unit=Unit.BYTES,
        ),
        Panel(
            "Backup health",
            "1 while the node can write to the destination and shares it with the others. BackupFailing fires at 0.",
            (Query(f"min by ({PROCESS}) (facteur_backup_healthy{{$where}})", PROCESS_LEGEND),),
            runbooks=("BackupFailing",),
        ),
        Panel(
            "Backup failures",
            "Failed attempts per hour. The node logs the cause, and the next attempt resumes the work.",
            (Query(f"sum by ({PROCESS}) (increase(facteur_backup_failures_total{{$where}}[1h]))", PROCESS_LEGEND),),
        ),
        Panel(
            "First backups",
            "Groups by the state of their first backup. A `pending` group cannot be restored yet.",
            (Query("sum by (first_backup) (facteur_backup_groups{$where})", "{{first_backup}}"),),
        ),
        Panel(
            "Catch-up pending",
            "1 while mail for unknown addresses is deferred, because a catch-up or a restore of all accounts is "
            "unfinished. CatchUpPending fires after an hour.",
            (Query("max(facteur_backup_catch_up_pending{$where})", "pending"),),
            runbooks=("CatchUpPending",),
        ),
    ),
)

OFFLOADING = Row(
    "Offloading",
    (
        Panel(
            "Mail in each tier",
            "Message bodies on the nodes, counting every replica, and compressed in the bucket. The nodes free their "
            "copies at a later sweep. The bucket's figure dips for minutes after a leader change.",
            (
                Query("sum(facteur_blob_size_bytes{$where})", "nodes"),
                Query("sum(facteur_offload_size_bytes{$where})", "bucket"),
            ),
            unit=Unit.BYTES,
            width=12,
        ),
        Panel(
            "Offload backlog",
            "Mail that was old enough at the daily scan and is not offloaded yet, by the node that leads its group.",
            (each("facteur_offload_backlog_bytes"),),
            Look.STACK,
            Unit.BYTES,
            width=12,
        ),
        Panel(
            "Reads of offloaded mail",
            "Reads that missed the cache, by outcome. OffloadedMailUnreadable fires if more than 10% fail on a node.",
            (Query(rate("facteur_offload_reads_total{$where}", "outcome"), "{{outcome}}"),),
            Look.STACK,
            Unit.PER_SECOND,
            runbooks=("OffloadedMailUnreadable",),
        ),
        Panel(
            "Offload health",
            "1 unless the node's last attempt to offload, delete or repair failed. OffloadFailing fires after two "
            "hours at 0.",
            (Query(f"min by ({PROCESS}) (facteur_offload_healthy{{$where}})", PROCESS_LEGEND),),
            runbooks=("OffloadFailing",),
        ),
        Panel(
            "Offload failures",
            "Failed attempts per hour. Each is retried, and `facteur offload status` names the cause.",
            (Query(f"sum by ({PROCESS}) (increase(facteur_offload_failures_total{{$where}}[1h]))", PROCESS_LEGEND),),
        ),
    ),
)

JOBS = Row(
    "Background jobs",
    (
        Panel(
            "Failing jobs",
            "Time since each job's first failure in a row, or since the last progress of a round that hangs. "
            "BackgroundJobFailing fires at ten minutes, and `facteur doctor` shows the error.",
            (
                Query(
                    f"max by ({PROCESS}, task) ({with_tasks('facteur_job_failing_seconds{$where}')}) > 0",
                    "{{task}} on " + PROCESS_LEGEND,
                ),
            ),
            unit=Unit.SECONDS,
            limits=(60, 600),
            width=24,
            empty="no job fails",
            runbooks=("BackgroundJobFailing",),
        ),
    ),
)

DASHBOARD = Dashboard(
    "storage",
    "Storage and Raft",
    "Raft leadership, replication, disks, backups and offloading of the storage nodes.",
    (
        GROUPS,
        SAFETY,
        PLACEMENT,
        SITES,
        SPEED,
        READS,
        SEARCHES,
        DISKS,
        USER_SOURCES,
        ACCOUNTS,
        BACKUPS,
        OFFLOADING,
        JOBS,
    ),
)
