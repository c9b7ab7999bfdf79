//! Metric labels and their allowed values.

use super::{Label, Values};
// Through the root, because xtask includes both this file and that of the names as source.
use crate::JobName;

pub(super) const COMMAND: Label = Label {
    name: "command",
    values: Values::Listed(&[
        "append",
        "authenticate",
        "cancelupdate",
        "capability",
        "check",
        "close",
        "comparator",
        "compress",
        "copy",
        "create",
        "delete",
        "deleteacl",
        "enable",
        "esearch",
        "examine",
        "expunge",
        "fetch",
        "filter",
        "genurlauth",
        "getacl",
        "getmetadata",
        "getquota",
        "getquotaroot",
        "id",
        "idle",
        "language",
        "list",
        "listrights",
        "login",
        "logout",
        "lsub",
        "move",
        "myrights",
        "namespace",
        "noop",
        "notify",
        "rename",
        "replace",
        "resetkey",
        "search",
        "select",
        "setacl",
        "setmetadata",
        "setquota",
        "sort",
        "starttls",
        "status",
        "store",
        "subscribe",
        "thread",
        "uid copy",
        "uid expunge",
        "uid fetch",
        "uid filter",
        "uid move",
        "uid replace",
        "uid search",
        "uid sort",
        "uid store",
        "uid thread",
        "uidbatches",
        "unauthenticate",
        "unknown",
        "unselect",
        "unsubscribe",
        "urlfetch",
        "xlist",
    ]),
};

pub(super) const API_RESULT: Label =
    Label { name: "result", values: Values::Listed(&["ok", "invalid", "denied", "throttled", "failed"]) };

pub(super) const JMAP_METHOD: Label = Label {
    name: "method",
    values: Values::Listed(&[
        "Blob/copy",
        "Core/echo",
        "Email/changes",
        "Email/copy",
        "Email/get",
        "Email/import",
        "Email/parse",
        "Email/query",
        "Email/queryChanges",
        "Email/set",
        "EmailSubmission/changes",
        "EmailSubmission/get",
        "EmailSubmission/query",
        "EmailSubmission/queryChanges",
        "EmailSubmission/set",
        "Identity/changes",
        "SieveScript/get",
        "SieveScript/set",
        "SieveScript/query",
        "SieveScript/validate",
        "Identity/get",
        "Identity/set",
        "Mailbox/changes",
        "Mailbox/get",
        "Mailbox/query",
        "Mailbox/queryChanges",
        "Mailbox/set",
        "PushSubscription/get",
        "PushSubscription/set",
        "Quota/changes",
        "Quota/get",
        "Quota/query",
        "Quota/queryChanges",
        "SearchSnippet/get",
        "Thread/changes",
        "Thread/get",
        "VacationResponse/get",
        "VacationResponse/set",
        "download",
        "unknown",
        "upload",
    ]),
};

pub(super) const JMAP_RESULT: Label =
    Label { name: "result", values: Values::Listed(&["ok", "refused", "unavailable", "internal"]) };

pub(super) const OUTCOME: Label = Label { name: "outcome", values: Values::Listed(&["ok", "no", "bad"]) };

pub(super) const PROTOCOL: Label = Label {
    name: "protocol",
    values: Values::Listed(&[
        "api",
        "autoconfig",
        "imap",
        "imaps",
        "jmap",
        "lmtp",
        "lookup",
        "managesieve",
        "passwd",
        "pop3",
        "pop3s",
        "submission",
    ]),
};

pub(super) const LOGIN_PROTOCOL: Label = Label {
    name: "protocol",
    values: Values::Listed(&[
        "api",
        "imap",
        "imaps",
        "jmap",
        "managesieve",
        "passwd",
        "pop3",
        "pop3s",
        "submission",
    ]),
};

pub(super) const DIRECTION: Label = Label { name: "direction", values: Values::Listed(&["in", "out"]) };

pub(super) const STATE: Label = Label {
    name: "state",
    values: Values::Listed(&["not-authenticated", "authenticated", "selected", "idle"]),
};

pub(super) const MECHANISM: Label = Label {
    name: "mechanism",
    values: Values::Listed(&[
        "login-command",
        "plain",
        "login",
        "scram-sha-256",
        "scram-sha-256-plus",
        "oauthbearer",
        "xoauth2",
        "external",
        "unknown",
    ]),
};

pub(super) const LOGIN: Label = Label {
    name: "outcome",
    values: Values::Listed(&[
        "ok",
        "credentials",
        "throttled",
        "aborted",
        "unavailable",
        "malformed",
        "token-malformed",
        "token-algorithm",
        "token-key",
        "token-issuer",
        "token-audience",
        "token-expired",
        "token-not-yet-valid",
        "token-scope",
        "token-inactive",
        "token-user",
        "token-refused",
        "certificate",
        "protocol-forbidden",
        "network-forbidden",
    ]),
};

pub(super) const SOURCE: Label =
    Label { name: "source", values: Values::Listed(&["ldap", "sql", "passwd-file"]) };

pub(super) const KNOWLEDGE: Label =
    Label { name: "outcome", values: Values::Listed(&["known", "unknown", "failed"]) };

pub(super) const LIMIT: Label = Label {
    name: "limit",
    values: Values::Listed(&[
        "preauth-timeout",
        "preauth-bad-commands",
        "connections-per-user",
        "sessions-per-account",
        "failures-per-user",
        "failures-per-ip",
        "failures-per-trusted-ip",
        "failures-per-connection",
        "proxy-header",
        "memory",
        "storage-requests",
    ]),
};

pub(super) const ADMISSION: Label = Label {
    name: "limit",
    values: Values::Listed(&[
        "preauth-connections",
        "trusted-preauth-connections",
        "connections",
        "memory",
        "storage-requests",
        "proxy-header",
        "cpu",
    ]),
};

pub(super) const RESOURCE: Label = Label {
    name: "resource",
    values: Values::Listed(&["cpu", "memory", "storage", "content", "password-hashing", "disk", "threads"]),
};

pub(super) const WAIT: Label =
    Label { name: "outcome", values: Values::Listed(&["long", "timeout", "shed"]) };

pub(super) const REQUEST: Label = Label { name: "state", values: Values::Listed(&["running", "waiting"]) };

pub(super) const DELIVERY: Label =
    Label { name: "outcome", values: Values::Listed(&["delivered", "rejected", "deferred"]) };

pub(super) const FORWARDED: Label =
    Label { name: "outcome", values: Values::Listed(&["taken", "refused", "unanswered"]) };

pub(super) const PATH: Label =
    Label { name: "path", values: Values::Listed(&["receiving", "sending", "reading", "jmap"]) };

pub(super) const ANSWERED: Label = Label {
    name: "request",
    values: Values::Listed(&[
        "imap",
        "pop3",
        "managesieve",
        "jmap",
        "lmtp",
        "recipients",
        "domains",
        "senders",
        "policy",
        "submission",
    ]),
};

pub(super) const ANSWER_OUTCOME: Label =
    Label { name: "outcome", values: Values::Listed(&["ok", "refused", "failed"]) };

pub(super) const NAME: Label = Label { name: "name", values: Values::ProcessName };

pub(super) const LOOKUP: Label =
    Label { name: "outcome", values: Values::Listed(&["found", "over-quota", "unknown", "unavailable"]) };

pub(super) const ACCOUNT_LIMIT: Label = Label {
    name: "limit",
    values: Values::Listed(&[
        "stored_bytes",
        "messages",
        "annotations",
        "script_cpu",
        "script_recipients",
        "sent_recipients",
    ]),
};

pub(super) const OUTGOING: Label =
    Label { name: "outcome", values: Values::Listed(&["sent", "deferred", "refused", "expired"]) };

pub(super) const WEBHOOK: Label = Label { name: "outcome", values: Values::Listed(&["accepted", "failed"]) };

pub(super) const SPAM_CLASS: Label = Label { name: "judgement", values: Values::Listed(&["spam", "ham"]) };

pub(super) const TRAINING_OUTCOME: Label =
    Label { name: "outcome", values: Values::Listed(&["learned", "failed", "skipped"]) };

pub(super) const REPLICA: Label = Label { name: "role", values: Values::Listed(&["leader", "follower"]) };

pub(super) const SERVICE: Label = Label {
    name: "service",
    values: Values::Listed(&["admin", "content", "delivery", "login", "mail", "node-admin", "raft"]),
};

pub(super) const FIRST_BACKUP: Label =
    Label { name: "first_backup", values: Values::Listed(&["complete", "pending"]) };

pub(super) const SAVED: Label = Label { name: "saved", values: Values::Listed(&["accounts", "changes"]) };

pub(super) const DISK: Label = Label { name: "kind", values: Values::Listed(&["total", "free", "reserve"]) };

pub(super) const DIRECTORY: Label = Label {
    name: "directory",
    values: Values::Listed(&[".", "blobs", "log", "snapshots", "tables", "text"]),
};

pub(super) const DISK_JOB: Label = Label {
    name: "work",
    values: Values::Listed(&[
        "backup",
        "compaction",
        "download",
        "expiry",
        "indexing",
        "leader_scan",
        "move",
        "offload",
        "refill",
        "scrub",
    ]),
};

pub(super) const CONTENT: Label =
    Label { name: "kind", values: Values::Listed(&["body", "summary", "page"]) };

pub(super) const EXTRACTION: Label = Label {
    name: "outcome",
    values: Values::Listed(&[
        "extracted",
        "cut",
        "empty",
        "too_large",
        "locked",
        "unreadable",
        "skipped",
        "interrupted",
    ]),
};

pub(super) const INDEX: Label = Label { name: "index", values: Values::Listed(&["used", "unused"]) };

/// A storage node other than the reporting one.
pub(super) const PEER: Label = Label { name: "peer", values: Values::StorageNodes };

pub(super) const NODE: Label = Label { name: "node", values: Values::StorageNodes };

pub(super) const VERSION: Label = Label { name: "version", values: Values::Version };

pub(super) const LEVEL: Label = Label { name: "kind", values: Values::Listed(&["cluster", "newest"]) };

pub(super) const CERTIFICATE: Label =
    Label { name: "use", values: Values::Listed(&["mail", "storage", "proxy", "lmtp", "authority"]) };

/// The periodic jobs of a storage node. Prometheus has its own label `job`.
pub(super) const JOB: Label = Label { name: "name", values: Values::Listed(JobName::NAMES) };
