//! The catalog of all metrics: names, labels and allowed label values.
//!
//! Roles create their instruments from a `Meter` under these names. Unlisted instruments are dropped, unlisted labels
//! are stripped, and a series with an unlisted label value is not exported, so an account or mailbox name can never
//! become a label. This file and `catalog/labels.rs` use only the standard library, because `xtask` includes them to
//! generate `docs/reference/metrics.md`.

// `xtask` includes this file by path and would not find the submodule otherwise.
#[path = "catalog/labels.rs"]
mod labels;

use labels::{
    ACCOUNT_LIMIT, ADMISSION, ANSWER_OUTCOME, ANSWERED, API_RESULT, CERTIFICATE, COMMAND, CONTENT, DELIVERY,
    DIRECTION, DIRECTORY, DISK, DISK_JOB, EXTRACTION, FIRST_BACKUP, FORWARDED, INDEX, JMAP_METHOD,
    JMAP_RESULT, JOB, KNOWLEDGE, LEVEL, LIMIT, LOGIN, LOGIN_PROTOCOL, LOOKUP, MECHANISM, NAME, NODE, OUTCOME,
    OUTGOING, PATH, PEER, PROTOCOL, REPLICA, REQUEST, RESOURCE, SAVED, SERVICE, SOURCE, SPAM_CLASS, STATE,
    TRAINING_OUTCOME, VERSION, WAIT, WEBHOOK,
};

/// The instrument type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// Monotonic; exported with the suffix `_total`.
    Counter,
    /// An up-down counter or an observed value.
    Gauge,
    /// A distribution.
    Histogram,
}

/// A label and its allowed values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Label {
    /// The label's name.
    pub name: &'static str,
    /// The allowed values.
    pub values: Values,
}

/// The allowed values of a label. None can be an account or mailbox name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// A fixed list.
    Listed(&'static [&'static str]),
    /// Storage node names: `node-` and a number from 1, at most [`NODES_MAX`] per metric.
    StorageNodes,
    /// Only the name of the process, which has the characters of a host name.
    ProcessName,
    /// Only the running version.
    Version,
}

/// Maximum number of distinct storage nodes per metric.
pub const NODES_MAX: usize = 256;

/// One metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Metric {
    /// The instrument's name.
    pub name: &'static str,
    /// The instrument type.
    pub kind: MetricKind,
    /// The UCUM unit: `s`, `By`, or empty for a count.
    pub unit: &'static str,
    /// The metric's labels.
    pub labels: &'static [Label],
    /// The help text.
    pub help: &'static str,
}

impl Metric {
    /// Returns the Prometheus name, with the unit and type suffixes.
    pub fn exported_name(&self) -> String {
        let unit = match self.unit {
            "s" => "_seconds",
            "By" => "_bytes",
            _ => "",
        };
        let suffix = if self.kind == MetricKind::Counter { "_total" } else { "" };
        format!("{}{unit}{suffix}", self.name)
    }
}

/// Returns the metric with this instrument name.
pub fn find(name: &str) -> Option<&'static Metric> {
    METRICS.iter().find(|metric| metric.name == name)
}

const fn counter(name: &'static str, labels: &'static [Label], help: &'static str) -> Metric {
    Metric { name, kind: MetricKind::Counter, unit: "", labels, help }
}

const fn gauge(name: &'static str, labels: &'static [Label], help: &'static str) -> Metric {
    Metric { name, kind: MetricKind::Gauge, unit: "", labels, help }
}

const fn seconds(name: &'static str, labels: &'static [Label], help: &'static str) -> Metric {
    Metric { name, kind: MetricKind::Histogram, unit: "s", labels, help }
}

const fn in_bytes(metric: Metric) -> Metric {
    Metric { unit: "By", ..metric }
}

const fn in_seconds(metric: Metric) -> Metric {
    Metric { unit: "s", ..metric }
}

/// Every metric, in documentation order.
pub const METRICS: &[Metric] = &[
    gauge("facteur_connections", &[PROTOCOL, STATE], "Open client connections."),
    counter("facteur_connections_refused", &[PROTOCOL, ADMISSION], "Connections rejected by a limit."),
    in_seconds(counter(
        "facteur_syn_drop_time",
        &[PROTOCOL],
        "Time during which listeners had the kernel drop some or all SYNs, for lack of CPU. Each listening address counts.",
    )),
    in_bytes(counter(
        "facteur_traffic",
        &[PROTOCOL, DIRECTION],
        "Mail protocol traffic, before compression and TLS.",
    )),
    counter("facteur_logins", &[LOGIN_PROTOCOL, MECHANISM, LOGIN], "Login attempts."),
    counter("facteur_api_requests", &[API_RESULT], "Requests to the REST API."),
    counter(
        "facteur_jmap_view_loads",
        &[],
        "Accounts that a storage node has loaded whole for JMAP. A steady rate means that the active ones exceed its cache.",
    ),
    counter("facteur_jmap_calls", &[JMAP_METHOD, JMAP_RESULT], "JMAP method calls, uploads and downloads."),
    seconds("facteur_jmap_call_duration", &[JMAP_METHOD], "Duration of JMAP method calls."),
    counter(
        "facteur_audit_lost_lines",
        &[],
        "Lines that the destination of the audit log did not take, because it was full or too slow.",
    ),
    counter(
        "facteur_forwarded",
        &[PROTOCOL, FORWARDED],
        "Logins and recipients passed through to backends, by the backend's response.",
    ),
    counter(
        "facteur_identity_answers",
        &[SOURCE, KNOWLEDGE],
        "Lookups in external user sources, by outcome: user known, user unknown, or lookup failed.",
    ),
    seconds(
        "facteur_identity_duration",
        &[SOURCE],
        "Duration of a lookup in a user source, including lookups that were abandoned.",
    ),
    gauge(
        "facteur_identity_source_up",
        &[SOURCE],
        "1 if the user source answered this storage node's last lookup, otherwise 0.",
    ),
    counter("facteur_imap_commands", &[COMMAND, OUTCOME], "Completed IMAP commands."),
    seconds(
        "facteur_imap_command_duration",
        &[COMMAND],
        "Time from receiving an IMAP command to its tagged response, without the waits for the client to send or read.",
    ),
    gauge(
        "facteur_imap_commands_waiting",
        &[],
        "IMAP commands in flight, excluding IDLE. An APPEND counts while its message is being received.",
    ),
    counter("facteur_imap_leniencies", &[], "IMAP commands accepted despite minor syntax errors."),
    counter("facteur_limits_reached", &[LIMIT], "Times that a client hit a limit."),
    in_bytes(gauge(
        "facteur_spool",
        &[],
        "Spool space used by messages in transit through this process, in memory or on disk.",
    )),
    gauge(
        "facteur_storage_requests",
        &[REQUEST],
        "Running and queued requests from this process to storage nodes.",
    ),
    counter(
        "facteur_storage_requests_refused",
        &[],
        "Requests to storage nodes rejected because the queue was full.",
    ),
    gauge(
        "facteur_link_broken",
        &[PEER],
        "1 while this process reaches a storage node only through another one. Absent for a node that does not respond at all.",
    ),
    counter(
        "facteur_waits",
        &[RESOURCE, WAIT],
        "Requests of clients that waited 5 seconds for a resource, timed out, or were shed because it is overloaded.",
    ),
    seconds(
        "facteur_storage_request_duration",
        &[NODE],
        "Duration of this process's requests to a storage node, including requests that were abandoned.",
    ),
    counter("facteur_lmtp_recipients", &[DELIVERY], "LMTP recipients, by outcome."),
    seconds(
        "facteur_lmtp_delivery_duration",
        &[],
        "Time from receiving a complete message to the reply for its last recipient.",
    ),
    counter(
        "facteur_answers",
        &[PATH, ANSWERED, ANSWER_OUTCOME],
        "Answers to clients and MTAs, except logins. `refused`: the request was at fault, or found nothing. `failed`: the server was.",
    ),
    counter("facteur_lookups", &[LOOKUP], "Recipient lookups answered for MTAs."),
    gauge(
        "facteur_outgoing_waiting",
        &[],
        "Queued messages of webmail, forwards, filters and team addresses, in groups that this node leads.",
    ),
    in_seconds(gauge(
        "facteur_outgoing_age",
        &[],
        "Age of the oldest message in the outgoing queue; 0 if it is empty.",
    )),
    in_seconds(gauge(
        "facteur_outgoing_stalled",
        &[],
        "How long the smarthost has been unreachable while mail was due, or has deferred or refused the mail of at least three accounts and accepted none.",
    )),
    gauge(
        "facteur_outgoing_held",
        &[],
        "1 while this node holds due mail that a copy of the cluster, or the running source of a restore, may send.",
    ),
    counter(
        "facteur_outgoing_recipients",
        &[OUTGOING],
        "Delivery attempts for recipients of outgoing mail, by outcome.",
    ),
    counter(
        "facteur_outgoing_returned",
        &[],
        "Bounces for undeliverable outgoing mail, stored in the account's INBOX.",
    ),
    counter(
        "facteur_webhook_requests",
        &[WEBHOOK],
        "Attempts to send an event to the webhook's receiver, by outcome.",
    ),
    gauge(
        "facteur_webhook_waiting",
        &[],
        "Events of the groups led here that the webhook's receiver has not accepted.",
    ),
    in_seconds(gauge("facteur_webhook_age", &[], "Age of the oldest of those events; 0 if there is none.")),
    counter(
        "facteur_webhook_dropped",
        &[],
        "Events that were dropped because their queue was full or they were three days old.",
    ),
    counter(
        "facteur_script_failures",
        &[],
        "Messages stored by implicit keep because the recipient's Sieve script failed.",
    ),
    counter(
        "facteur_account_limit_reached",
        &[ACCOUNT_LIMIT],
        "Requests and script runs that were refused or delayed because an account reached one of its limits.",
    ),
    counter("facteur_messages_expired", &[], "Messages auto-expunged from Trash or Junk."),
    counter("facteur_messages_restored", &[], "Deleted messages restored by administrators."),
    in_bytes(gauge(
        "facteur_deleted_mail",
        &[],
        "Size of restorable deleted mail in groups that this node leads. Updated once a day.",
    )),
    counter("facteur_quota_warnings", &[], "Quota warning messages sent to users."),
    counter(
        "facteur_spam_lessons",
        &[SPAM_CLASS, TRAINING_OUTCOME],
        "Messages moved into or out of Junk, by the outcome of training the spam filter with them.",
    ),
    gauge("facteur_groups", &[REPLICA], "Replicas on this node, by Raft role."),
    gauge(
        "facteur_groups_without_leader",
        &[],
        "Replicas on this node with no known leader, including a voter of group 0.",
    ),
    gauge(
        "facteur_groups_parked",
        &[],
        "Quiesced replicas on this node: their group is idle, so they send no heartbeats.",
    ),
    gauge(
        "facteur_groups_missing_voters",
        &[],
        "Groups led by this node with fewer voters than the target: `cluster.voters`, or as many as the \
         cluster's nodes allow. Voters on nodes declared lost do not count.",
    ),
    gauge(
        "facteur_groups_zone_violations",
        &[],
        "Groups whose voters share a zone although another zone could take one. Reported by the leader of group 0, and 0 \
         on other nodes.",
    ),
    gauge(
        "facteur_groups_diverged",
        &[],
        "Replicas on this node that have stopped because their history differs from their leader's.",
    ),
    gauge(
        "facteur_groups_quorum_at_risk",
        &[],
        "Groups led by this node that would lose quorum if one more voter failed, because others are \
         unreachable. Groups of one or two voters never count.",
    ),
    in_seconds(gauge(
        "facteur_peer_silence",
        &[PEER],
        "Time since another storage node was last heard from; 0 while it responds.",
    )),
    gauge(
        "facteur_replication_lag",
        &[PEER],
        "Log entries by which a follower on another storage node trails this node; the maximum over all \
         groups that this node leads.",
    ),
    gauge(
        "facteur_layout_changes",
        &[],
        "Replica changes and slot moves in progress. Reported by the leader of group 0, and 0 on other \
         nodes.",
    ),
    gauge(
        "facteur_layout_paused",
        &[],
        "1 after `facteur layout pause`, while no balancing move or split starts. Reported by the leader of group 0, and 0 on \
         other nodes.",
    ),
    gauge(
        "facteur_splits",
        &[],
        "Splits in progress. Reported by the leader of group 0, and 0 on other nodes.",
    ),
    in_seconds(gauge(
        "facteur_split_stall",
        &[],
        "Longest time since a split in progress began or moved a batch, not counting a pause. Reported by the leader of \
         group 0, and 0 on other nodes.",
    )),
    in_seconds(gauge(
        "facteur_job_failing",
        &[JOB],
        "Time since the first of a background job's failures in a row, or since the last progress of a round that hangs; \
         0 while the job works.",
    )),
    in_bytes(gauge(
        "facteur_disk_replicas",
        &[],
        "Estimated disk space of this node's replicas, without garbage.",
    )),
    in_bytes(gauge(
        "facteur_disk_garbage",
        &[],
        "Estimated disk space that sweeps and compaction can free on this node.",
    )),
    in_bytes(gauge(
        "facteur_disk_capacity",
        &[],
        "Disk space that this node's replicas could take: theirs, the garbage, and the free space above the reserve.",
    )),
    counter("facteur_leader_changes", &[], "Times that a replica on this node became its group's leader."),
    seconds("facteur_commit_duration", &[], "Time from proposing a change on this node to applying it."),
    seconds(
        "facteur_wal_sync_duration",
        &[],
        "Time from proposing a change on this node until it is durable in the local log.",
    ),
    in_bytes(gauge("facteur_wal_size", &[], "Size of the write-ahead log on disk.")),
    in_bytes(gauge("facteur_blob_size", &[], "Size of the message bodies on disk.")),
    in_bytes(gauge(
        "facteur_encryption_waiting",
        &[],
        "Size of the files not yet encrypted with the newest data key.",
    )),
    counter(
        "facteur_content_reads",
        &[CONTENT],
        "Reads of a piece of a body, of one message's summary, or of a page of summaries, from the disk or the kernel's cache.",
    ),
    in_seconds(counter("facteur_content_read_time", &[CONTENT], "Time that those reads have taken.")),
    counter(
        "facteur_content_disk_reads",
        &[],
        "Reads of content that waited 0.1 ms or more for the disk, which leaves out those that the kernel's cache served.",
    ),
    in_seconds(counter(
        "facteur_content_disk_read_time",
        &[],
        "Time that those reads have waited, without decrypting and decompressing.",
    )),
    in_bytes(gauge(
        "facteur_summary_pages",
        &[],
        "Size of the pages of summaries, without their replaced copies. Each group's is measured daily and after a start.",
    )),
    counter(
        "facteur_summary_page_hits",
        &[],
        "Summaries that were found in a page, and so needed no read of their own.",
    ),
    counter("facteur_blobs_damaged", &[], "Corrupt message bodies found by scrubbing."),
    counter(
        "facteur_snapshots_damaged",
        &[],
        "Corrupt snapshots found by scrubbing, or by a start that would have rebuilt the tables from them.",
    ),
    in_bytes(gauge(
        "facteur_scrub_remaining",
        &[],
        "Size of the message bodies that the scrub has yet to verify in its current or first pass; 0 between passes. \
         Updated every minute. Absent if scrubbing is disabled.",
    )),
    gauge(
        "facteur_blobs_missing",
        &[],
        "Message bodies missing from replicas on this node, including voters but not standbys. Updated every second.",
    ),
    in_seconds(gauge(
        "facteur_site_recovery_point_age",
        &[],
        "Age of the oldest recovery point among the groups with a replica on this node: a loss of the primary site would lose \
         what was acknowledged since. Absent without a second site.",
    )),
    gauge(
        "facteur_site_groups_unfilled",
        &[],
        "Groups with a replica on this node that have no filled standby. Absent without a second site.",
    ),
    seconds(
        "facteur_text_search_duration",
        &[INDEX],
        "Duration of text searches, by whether the full-text index was used. Searches of few messages \
         skip the index.",
    ),
    seconds(
        "facteur_attachment_extraction_duration",
        &[EXTRACTION],
        "Duration of extracting the text of one attached document. `cut`: only a part of its text is searched. `empty`: it has no \
         text. `too_large`: it exceeds a limit of size, time or memory. `locked`: it needs a password. `unreadable`: it is damaged. \
         `skipped`: its message is at a limit. `interrupted`: the extractor did not start or was killed.",
    ),
    gauge("facteur_text_index_waiting", &[], "Messages waiting for full-text indexing on this node."),
    in_bytes(gauge("facteur_text_index_size", &[], "Size of the full-text indexes on disk.")),
    counter(
        "facteur_text_index_builds",
        &[],
        "Full-text index builds started: on a group's first search, after corruption, or on request.",
    ),
    counter("facteur_text_index_failures", &[], "Full-text indexes discarded after a read or write error."),
    in_seconds(gauge(
        "facteur_backup_age",
        &[SAVED],
        "Time since the last backup; the maximum over all groups that this node leads.",
    )),
    in_seconds(gauge("facteur_backup_interval", &[SAVED], "Configured interval between backups.")),
    in_bytes(gauge("facteur_backup_size", &[], "Size of the backups of the groups that this node leads.")),
    in_bytes(counter(
        "facteur_backup_written",
        &[],
        "Bytes that this node has written to the backup destination.",
    )),
    gauge(
        "facteur_backup_healthy",
        &[],
        "1 if the backup destination works and is shared by all nodes, and the last attempt for each led group succeeded.",
    ),
    gauge(
        "facteur_backup_groups",
        &[FIRST_BACKUP],
        "Groups that this node leads, by whether their first backup is complete. A pending group cannot be restored yet. \
         The new group of a split counts once the split has ended.",
    ),
    gauge(
        "facteur_backup_catch_up_pending",
        &[],
        "1 while a catch-up or a restore of all accounts is unfinished, or a catch-up has conflicts that nobody has seen.",
    ),
    counter("facteur_backup_failures", &[], "Failed attempts to back up a group. Each is retried."),
    in_bytes(gauge(
        "facteur_offload_size",
        &[],
        "Compressed size of the offloaded mail of the groups that this node leads. A new leader counts it within minutes.",
    )),
    in_bytes(gauge(
        "facteur_offload_backlog",
        &[],
        "Size of the mail of those groups that was old enough at their daily scan, and is not offloaded yet.",
    )),
    gauge(
        "facteur_offload_healthy",
        &[],
        "1 unless the last attempt to offload, delete or repair mail of those groups, or to renew the claim to the bucket, failed.",
    ),
    counter(
        "facteur_offload_failures",
        &[],
        "Failed attempts to offload, delete or repair the mail of a group. Each is retried.",
    ),
    counter(
        "facteur_offload_reads",
        &[Label { name: "outcome", values: Values::Listed(&["ok", "failed"]) }],
        "Reads of offloaded bodies that missed the cache. Clients get a temporary error for a failed one.",
    ),
    in_bytes(gauge(
        "facteur_disk",
        &[DISK, DIRECTORY],
        "Total, free and reserved space on the disk of the data directory, which is `.`, and of each part that is on another.",
    )),
    in_seconds(counter(
        "facteur_disk_yield_time",
        &[DISK_JOB],
        "Time for which background work has paused, because users' reads or writes were slow.",
    )),
    in_seconds(gauge(
        "facteur_disk_stall",
        &[],
        "How long a write or sync has waited, once that is 8 s and the disk counts as hung; otherwise 0.",
    )),
    gauge(
        "facteur_disk_at_reserve",
        &[],
        "1 while free space is down to the reserve, so that this node rejects new mail and transfers \
         leadership; otherwise 0.",
    ),
    seconds(
        "facteur_rpc_serve_duration",
        &[SERVICE],
        "Time to serve an RPC from another process, without the waits for its upload. Raft log entries and small blobs are not counted.",
    ),
    in_seconds(gauge(
        "facteur_certificate_expiry",
        &[CERTIFICATE],
        "Unix time at which a certificate in use expires; the earliest for each use.",
    )),
    in_seconds(gauge(
        "facteur_certificate_overdue",
        &[CERTIFICATE],
        "Unix time after which that certificate's renewal is overdue: a quarter of its lifetime before it expires, at most 30 days.",
    )),
    gauge(
        "facteur_tokens_overdue",
        &[],
        "Number of API tokens that should be replaced, because they expire soon or have expired within the last week.",
    ),
    gauge(
        "facteur_restart_blocked",
        &[],
        "1 while the settings, certificates or other files have changed so that the process would not work after a restart.",
    ),
    gauge(
        "facteur_certificate_authorities",
        &[],
        "Number of CAs that the process trusts within its cluster; 2 during a CA rotation.",
    ),
    counter(
        "facteur_certificates_rejected",
        &[],
        "Handshakes within the cluster in which this process or its peer rejected the other's certificate.",
    ),
    gauge("facteur_node_info", &[NAME], "Always 1; the label holds the name of this storage node or proxy."),
    gauge("facteur_build_info", &[VERSION], "Always 1; the label holds the running version."),
    gauge(
        "facteur_feature_level",
        &[LEVEL],
        "The cluster's feature level, and the newest that this version supports.",
    ),
    in_bytes(gauge("facteur_process_resident", &[], "Resident memory of the process.")),
    in_bytes(gauge(
        "facteur_process_anonymous",
        &[],
        "Resident anonymous memory of the process: unlike mapped files and the page cache, the kernel cannot drop it.",
    )),
    in_bytes(gauge(
        "facteur_memory_budget",
        &[],
        "Memory from which the process sizes its caches and buffers: `server.memory_budget_bytes`, or what was derived.",
    )),
    counter(
        "facteur_telemetry_export_failures",
        &[],
        "Batches of traces, metrics or logs that were dropped because the OTLP collector did not accept them.",
    ),
    in_seconds(gauge(
        "facteur_telemetry_export_interval",
        &[],
        "Interval at which the process exports its metrics by OTLP; absent if it does not.",
    )),
    in_seconds(counter(
        "facteur_process_cpu",
        &[],
        "CPU time that the process has used, in user and kernel mode.",
    )),
    gauge("facteur_process_open_files", &[], "Open file descriptors of the process."),
    in_seconds(gauge("facteur_process_start", &[], "Unix time at which the process started.")),
];

/// Returns the reference of all metrics, in Markdown.
pub fn reference() -> String {
    let mut text = String::from(
        "# Metrics\n\nThis file is generated by `cargo xtask fix`; edit \
         `crates/support/observability/src/catalog.rs`.\n\nMetrics are served in the Prometheus text format at \
         `/metrics` on `listen.metrics`. Labels take only the\nvalues listed here, never account names, \
         mailbox names or addresses.\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n",
    );
    for metric in METRICS {
        let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{}`", label.name)).collect();
        let kind = format!("{:?}", metric.kind).to_lowercase();
        let row =
            format!("| `{}` | {kind} | {} | {} |\n", metric.exported_name(), labels.join(", "), metric.help);
        text.push_str(&row);
    }
    text.push_str("\n## Labels\n\n| Metric | Label | Values |\n|---|---|---|\n");
    for metric in METRICS {
        for label in metric.labels {
            let row = format!(
                "| `{}` | `{}` | {} |\n",
                metric.exported_name(),
                label.name,
                describe_values(label.values)
            );
            text.push_str(&row);
        }
    }
    text
}

fn describe_values(values: Values) -> String {
    match values {
        Values::Listed(values) => {
            let values: Vec<String> = values.iter().map(|value| format!("`{value}`")).collect();
            values.join(", ")
        }
        Values::StorageNodes => format!("storage node names, such as `node-3`; at most {NODES_MAX}"),
        Values::ProcessName => "the name of the process, as in `facteur doctor`".to_owned(),
        Values::Version => "the running version, as printed by `facteur --version`".to_owned(),
    }
}
