//! The table of rows.

use super::{EquivalenceCheck, Preparation, Row, ServerVariant, row};

/// The rows of `--write-path`.
pub const WRITE_PATH: [&str; 9] = [
    "append:32",
    "lmtp:32",
    "download:32",
    "append:32+mix",
    "lmtp:32+mix",
    "download:32+mix",
    "append:32+mix+tls",
    "download:32+mix+tls",
    "life:32+mix+tls",
];

/// The rows of a group run sequentially on each server, since each may depend on the state left by the previous one.
pub const GROUPS: &[&[Row]] = &[
    &[row("login and logout", "login", 1, EquivalenceCheck::Login)],
    &[row("login and logout, 32 connections", "login", 32, EquivalenceCheck::Login)],
    &[row("login and logout, TLS", "login", 1, EquivalenceCheck::Login).tls()],
    &[row("login and logout, TLS, 32 connections", "login", 32, EquivalenceCheck::Login).tls()],
    &[row("login and logout, 32 connections, no login cache", "login", 32, EquivalenceCheck::Login)
        .between(ServerVariant::DovecotAlways, ServerVariant::FacteurWithoutLoginCache)],
    &[row("mail check, 32 connections", "check", 32, EquivalenceCheck::List).polls()],
    &[row("POP3 poll, 32 connections", "poll", 32, EquivalenceCheck::Login).polls()],
    &[row("APPEND of 8 KiB", "append", 1, EquivalenceCheck::Append).writes()],
    &[row("APPEND of 8 KiB, 32 connections", "append", 32, EquivalenceCheck::Append).writes()],
    &[row("APPEND of 8 KiB, 32 connections, one mailbox", "append-shared", 32, EquivalenceCheck::Append)
        .writes()],
    &[row("LMTP, 8 KiB", "lmtp", 1, EquivalenceCheck::Deliver).writes()],
    &[row("LMTP, 8 KiB, 32 connections", "lmtp", 32, EquivalenceCheck::Deliver).writes()],
    &[row("LMTP with a filing script, 8 KiB, 32 connections", "lmtp-filed", 32, EquivalenceCheck::File)
        .between(ServerVariant::DovecotFiling, ServerVariant::FacteurFiling)
        .writes()],
    &[
        row("filling a mailbox with 10,000 messages", "fill", 10_000, EquivalenceCheck::Append).writes(),
        row("message list of 10,000, first", "fetch-list-first", 10_000, EquivalenceCheck::List).cold(),
    ],
    &[row(
        "filling a mailbox with 10,000 messages, 100 per APPEND",
        "multiappend",
        10_000,
        EquivalenceCheck::MultiAppend,
    )
    .writes()],
    &[row("message list of 10,000, again", "fetch-list", 10_000, EquivalenceCheck::List).repeats(5)],
    &[row("FETCH FLAGS of 10,000", "fetch-flags", 10_000, EquivalenceCheck::Flags).repeats(20)],
    &[row("FETCH FLAGS of 100,000", "fetch-flags", 100_000, EquivalenceCheck::Flags).repeats(10)],
    &[row("1,000 bodies of 8 KiB", "fetch-bodies", 1_000, EquivalenceCheck::Bodies).repeats(20)],
    &[row("1,000 bodies of 8 KiB, TLS", "fetch-bodies", 1_000, EquivalenceCheck::Bodies).repeats(20).tls()],
    &[row("STORE on 10,000", "store", 10_000, EquivalenceCheck::Store).repeats(10)],
    &[row("STORE on 10,000, silent", "store-silent", 10_000, EquivalenceCheck::Store).repeats(10)],
    &[row("STORE on one of 1,000, after a pause", "store-paused", 1_000, EquivalenceCheck::Store)
        .after_pause()],
    &[row("STORE on one of 100,000, after a pause", "store-paused", 100_000, EquivalenceCheck::Store)
        .after_pause()],
    &[row("COPY of 10,000", "copy", 10_000, EquivalenceCheck::Copy).repeats(3)],
    &[row("MOVE of 10,000", "move", 10_000, EquivalenceCheck::Copy).repeats(3)],
    &[row("SEARCH FROM in 10,000", "search-from", 10_000, EquivalenceCheck::Search).repeats(10)],
    &[row("SORT of 10,000", "sort", 10_000, EquivalenceCheck::Order).repeats(12)],
    &[row("THREAD of 10,000", "thread", 10_000, EquivalenceCheck::Order).repeats(10)],
    &[row("THREAD of 100,000 with tangled references", "thread-tangled", 100_000, EquivalenceCheck::Order)
        .alone()
        .prepare(Preparation::Filled)
        .repeats(5)],
    &[
        row("SELECT of 10,000, again", "select", 10_000, EquivalenceCheck::Select).repeats(50),
        row("SELECT of 10,000, first", "select-first", 10_000, EquivalenceCheck::Select).cold(),
    ],
    &[
        row("SELECT of 100,000, again", "select", 100_000, EquivalenceCheck::Select).repeats(50),
        row("SELECT of 100,000, first", "select-first", 100_000, EquivalenceCheck::Select).cold(),
    ],
    &[row("notifying 100 sessions in IDLE of a message", "fan-out", 100, EquivalenceCheck::Idle).repeats(2)],
    &[row(
        "notifying 100 sessions with NOTIFY of a message",
        "fan-out-notify",
        100,
        EquivalenceCheck::Notify,
    )
    .repeats(2)],
    &[row("p99 notification of 100 sessions in IDLE under write load", "told", 100, EquivalenceCheck::Idle)
        .writes()
        .repeats(3)],
    // Dovecot stalls for seconds or closes connections here, so it has no repeatable figure.
    &[row(
        "p99 notification of 100 sessions with NOTIFY under write load",
        "told-notify",
        100,
        EquivalenceCheck::Notify,
    )
    .alone()
    .writes()
    .repeats(3)],
    // The size mix and the text searches come late, because they leave background work that would disturb other rows.
    &[row("APPEND of the size mix, 32 connections", "append", 32, EquivalenceCheck::Append).size_mix()],
    &[row("LMTP, size mix, 32 connections", "lmtp", 32, EquivalenceCheck::Deliver).size_mix()],
    &[row("APPEND of the size mix, 32 connections, TLS", "append", 32, EquivalenceCheck::Append)
        .size_mix()
        .tls()],
    &[row("FETCH of 8 KiB, 32 connections", "download", 32, EquivalenceCheck::Bodies).writes()],
    &[row("FETCH of the size mix, 32 connections", "download", 32, EquivalenceCheck::Bodies).size_mix()],
    &[row("FETCH of the size mix, 32 connections, TLS", "download", 32, EquivalenceCheck::Bodies)
        .size_mix()
        .tls()],
    &[row(
        "delivery, first listing and FETCH of the size mix, 32 accounts, TLS",
        "life",
        32,
        EquivalenceCheck::Deliver,
    )
    .size_mix()
    .tls()],
    &[row(
        "SEARCH TEXT in 10,000, only Facteur with an index",
        "search-text",
        10_000,
        EquivalenceCheck::Search,
    )
    .new_server()
    .prepare(Preparation::Indexed)
    .repeats(3)],
    &[row("SEARCH TEXT in 100,000, Dovecot with Xapian", "search-text", 100_000, EquivalenceCheck::Search)
        .between(ServerVariant::DovecotXapian, ServerVariant::Facteur)
        .searches_many()],
    &[row(
        "SEARCH TEXT in 100,000, Facteur without index for Dovecot",
        "search-text",
        100_000,
        EquivalenceCheck::Search,
    )
    .between(ServerVariant::FacteurWithoutTextIndex, ServerVariant::Facteur)
    .searches_many()],
    &[row("memory of an idle session", "idle", 1_000, EquivalenceCheck::Idle).session_memory().on_request()],
    &[row("memory of an idle session, TLS", "idle", 1_000, EquivalenceCheck::Idle)
        .tls()
        .session_memory()
        .on_request()],
    &[row("memory of an idle session, Dovecot hibernating", "idle", 1_000, EquivalenceCheck::Idle)
        .between(ServerVariant::DovecotHibernating, ServerVariant::Facteur)
        .session_memory()],
    &[row("memory of an idle session, TLS, Dovecot hibernating", "idle", 1_000, EquivalenceCheck::Idle)
        .between(ServerVariant::DovecotHibernating, ServerVariant::Facteur)
        .tls()
        .session_memory()],
    // An account with this many mailboxes is at its limit, so all rows that create one come first.
    &[
        row("LIST of 10,000 mailboxes", "list", 10_000, EquivalenceCheck::Mailboxes).lists_many(),
        row("LSUB of 10,000 mailboxes", "lsub", 10_000, EquivalenceCheck::Mailboxes).lists_many(),
        row("LIST of 10,000 mailboxes with STATUS", "list-status", 10_000, EquivalenceCheck::Mailboxes)
            .lists_many(),
    ],
    &[
        row("SELECT of 1,000,000, again", "select", 1_000_000, EquivalenceCheck::Select)
            .between(ServerVariant::DovecotOptimized, ServerVariant::Facteur)
            .repeats(20)
            .once()
            .on_request(),
        row("SELECT of 1,000,000, first", "select-first", 1_000_000, EquivalenceCheck::Select)
            .between(ServerVariant::DovecotOptimized, ServerVariant::Facteur)
            .cold()
            .once()
            .on_request(),
        row("memory for SELECT of 1,000,000", "select-memory", 1_000_000, EquivalenceCheck::Select)
            .between(ServerVariant::DovecotOptimized, ServerVariant::Facteur)
            .cold()
            .once()
            .on_request(),
    ],
    &[row("memory for APPEND and FETCH of a 150 MiB message", "pass-memory", 150, EquivalenceCheck::Append)
        .between(ServerVariant::DovecotOptimized, ServerVariant::Facteur)
        .writes()
        .once()
        .on_request()],
];
