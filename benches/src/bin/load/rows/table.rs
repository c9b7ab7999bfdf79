//! The table of rows and their command-line names.

use std::str::FromStr;

use anyhow::Context;

use crate::report::Unit::{self, Kibibytes, Milliseconds, PerSecond};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Login,
    Check,
    Poll,
    Append,
    AppendShared,
    Deliver,
    DeliverFiled,
    Read,
    Download,
    Life,
    Populate,
    Fill,
    MultiAppend,
    FetchFlags,
    FetchListFirst,
    FetchList,
    FetchBodies,
    Store,
    StoreSilent,
    StorePaused,
    Copy,
    Move,
    SearchFrom,
    SearchText,
    Sort,
    Thread,
    ThreadTangled,
    SelectFirst,
    Select,
    SelectMemory,
    RoundTripMemory,
    Idle,
    FanOut,
    FanOutNotify,
    NotificationLatency,
    NotificationLatencyNotify,
    List,
    Lsub,
    ListStatus,
}

pub struct Description {
    kind: Kind,
    pub name: &'static str,
    /// The default number, used when only `name` is given.
    number: usize,
    pub unit: Unit,
    text: &'static str,
}

const fn row(kind: Kind, name: &'static str, number: usize, unit: Unit, text: &'static str) -> Description {
    Description { kind, name, number, unit, text }
}

const ROWS: &[Description] = &[
    row(Kind::Login, "login", 1, PerSecond, "connect, LOGIN, LOGOUT over N connections"),
    row(
        Kind::Check,
        "check",
        32,
        PerSecond,
        "LOGIN, LIST, SELECT, all flags, five headers, LOGOUT over N connections",
    ),
    row(Kind::Poll, "poll", 32, PerSecond, "POP3 login, STAT, UIDL, QUIT over N connections"),
    row(Kind::Append, "append", 1, PerSecond, "APPEND over N connections, one mailbox each"),
    row(Kind::AppendShared, "append-shared", 32, PerSecond, "APPEND over N connections to a single mailbox"),
    row(Kind::Deliver, "lmtp", 1, PerSecond, "LMTP delivery over N connections"),
    row(
        Kind::DeliverFiled,
        "lmtp-filed",
        32,
        PerSecond,
        "the same, to accounts with the script benches/filing.sieve",
    ),
    row(Kind::Populate, "populate", 100, PerSecond, "APPEND of N MB, spread over the INBOX of all accounts"),
    row(Kind::Read, "read", 32, PerSecond, "FETCH of one body at a time over N connections, after populate"),
    row(
        Kind::Download,
        "download",
        32,
        PerSecond,
        "FETCH of one body at a time over N connections, one mailbox each",
    ),
    row(Kind::Life, "life", 32, PerSecond, "delivery, first listing and FETCH of a message, in N accounts"),
    row(Kind::Fill, "fill", 10_000, PerSecond, "pipelined APPEND of N messages to an empty mailbox"),
    row(Kind::MultiAppend, "multiappend", 10_000, PerSecond, "the same, with 100 messages per APPEND"),
    row(Kind::FetchFlags, "fetch-flags", 10_000, Milliseconds, "FETCH 1:* FLAGS of N messages"),
    row(
        Kind::FetchListFirst,
        "fetch-list-first",
        10_000,
        Milliseconds,
        "first FETCH of the message list of N messages",
    ),
    row(
        Kind::FetchList,
        "fetch-list",
        10_000,
        Milliseconds,
        "repeated FETCH of the message list of N messages",
    ),
    row(Kind::FetchBodies, "fetch-bodies", 1_000, Milliseconds, "BODY.PEEK[] of N messages"),
    row(Kind::Store, "store", 10_000, Milliseconds, "STORE +FLAGS or -FLAGS on N messages"),
    row(Kind::StoreSilent, "store-silent", 10_000, Milliseconds, "the same with .SILENT"),
    row(
        Kind::StorePaused,
        "store-paused",
        100_000,
        Milliseconds,
        "STORE on one of N messages, after --settle-seconds",
    ),
    row(Kind::Copy, "copy", 10_000, Milliseconds, "COPY of N messages to an empty mailbox"),
    row(Kind::Move, "move", 10_000, Milliseconds, "MOVE of N messages to an empty mailbox"),
    row(Kind::SearchFrom, "search-from", 10_000, Milliseconds, "SEARCH FROM in N messages, 1 in 50 matching"),
    row(
        Kind::SearchText,
        "search-text",
        10_000,
        Milliseconds,
        "SEARCH TEXT in N distinct messages, 1 in 100 matching",
    ),
    row(Kind::Sort, "sort", 10_000, Milliseconds, "SORT of N messages, by a different key each run"),
    row(Kind::Thread, "thread", 10_000, Milliseconds, "THREAD REFERENCES of N messages, five per thread"),
    row(
        Kind::ThreadTangled,
        "thread-tangled",
        100_000,
        Milliseconds,
        "THREAD REFERENCES of N messages in one thread of depth N/2",
    ),
    row(
        Kind::SelectFirst,
        "select-first",
        10_000,
        Milliseconds,
        "first SELECT of N messages in a new session",
    ),
    row(Kind::Select, "select", 10_000, Milliseconds, "repeated SELECT of N messages in one session"),
    row(
        Kind::SelectMemory,
        "select-memory",
        1_000_000,
        Kibibytes,
        "memory growth while N messages are selected (--pid)",
    ),
    row(
        Kind::RoundTripMemory,
        "pass-memory",
        150,
        Kibibytes,
        "memory growth during APPEND and FETCH of an N MiB message (--pid)",
    ),
    row(
        Kind::Idle,
        "idle",
        1_000,
        Kibibytes,
        "memory per session, as each run adds N sessions in IDLE on 10,000 messages (--pid)",
    ),
    row(
        Kind::FanOut,
        "fan-out",
        100,
        Milliseconds,
        "time from one APPEND until all N sessions in IDLE are notified",
    ),
    row(Kind::FanOutNotify, "fan-out-notify", 100, Milliseconds, "the same, with NOTIFY instead of IDLE"),
    row(
        Kind::NotificationLatency,
        "told",
        100,
        Milliseconds,
        "p99 notification latency of N sessions in IDLE, while 32 connections append",
    ),
    row(
        Kind::NotificationLatencyNotify,
        "told-notify",
        100,
        Milliseconds,
        "the same, with NOTIFY instead of IDLE",
    ),
    row(Kind::List, "list", 10_000, Milliseconds, "LIST of N mailboxes"),
    row(Kind::Lsub, "lsub", 10_000, Milliseconds, "LSUB of N mailboxes"),
    row(
        Kind::ListStatus,
        "list-status",
        10_000,
        Milliseconds,
        "LIST of N mailboxes with MESSAGES and UNSEEN",
    ),
];

/// A row and its parameter: a number of connections, messages or sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row {
    pub kind: Kind,
    pub number: usize,
}

impl FromStr for Row {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, number) = match text.split_once(':') {
            Some((name, number)) => (name, Some(number)),
            None => (text, None),
        };
        let row = ROWS.iter().find(|row| row.name == name).ok_or("unknown row")?;
        let number = match number {
            Some(number) => {
                number.parse().ok().filter(|number| *number > 0).ok_or("expected a positive integer")?
            }
            None => row.number,
        };
        Ok(Self { kind: row.kind, number })
    }
}

impl Row {
    /// Lists the rows for `--help`.
    pub fn help() -> String {
        let lines = ROWS.iter().map(|row| {
            let name = format!("{}:{}", row.name, row.number);
            format!("  {name:<24} {} ({})\n", row.text, row.unit_name())
        });
        format!("Rows, with their default N:\n{}", lines.collect::<String>())
    }

    pub fn description(self) -> anyhow::Result<&'static Description> {
        ROWS.iter().find(|row| row.kind == self.kind).context("every kind has a row")
    }
}

impl Description {
    pub fn unit_name(&self) -> &'static str {
        match self.unit {
            Unit::Milliseconds => "ms",
            Unit::PerSecond => "per second",
            Unit::Kibibytes => "KiB",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_parses_with_or_without_number() {
        let check =
            |text: &str, expected: Option<Row>| assert_eq!(text.parse::<Row>().ok(), expected, "{text}");
        check("append", Some(Row { kind: Kind::Append, number: 1 }));
        check("append:32", Some(Row { kind: Kind::Append, number: 32 }));
        check("select:100000", Some(Row { kind: Kind::Select, number: 100_000 }));
        check("append:0", None);
        check("append:x", None);
        check("nothing", None);
    }
}
