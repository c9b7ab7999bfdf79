//! Compiled-in limits, listed for the reference.
//!
//! Every replica must derive the same state from the same log, and the same summary from the same message. The limits
//! of the replicated state machine, the parser and the summaries are therefore not configurable. `server` tests these
//! numbers against the components' constants.

/// A compiled-in limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FixedLimit {
    /// What is limited.
    pub name: &'static str,
    /// The limit.
    pub value: u64,
    /// The limit's unit; empty for a count.
    pub unit: &'static str,
}

const fn limit(name: &'static str, value: u64, unit: &'static str) -> FixedLimit {
    FixedLimit { name, value, unit }
}

/// Every compiled-in limit.
pub const FIXED_LIMITS: &[FixedLimit] = &[
    limit("Mailboxes per account", 10_000, ""),
    limit("Virtual mailboxes per account", 32, ""),
    limit("Subscriptions per account", 10_000, ""),
    limit("Mailbox name length", 1_000, "bytes"),
    limit("Mailbox hierarchy depth", 100, ""),
    limit("Keywords in use per mailbox", 120, ""),
    limit("Keyword length", 255, "bytes"),
    limit("Account address length", 320, "bytes"),
    limit("Queued outgoing Sieve messages per account", 10_000, ""),
    limit("Messages per APPEND", 1_000, ""),
    limit("Messages per STORE, COPY or MOVE", 1_000_000, ""),
    limit("Messages per COPY to another account", 100_000, ""),
    limit("Expunge log entries per mailbox (QRESYNC)", 2_000, ""),
    limit("Expunge log UID ranges per mailbox (QRESYNC)", 100_000, ""),
    limit("Session token lifetime; renewed while the session is open", 600, "seconds"),
    limit("Command tag length", 256, "bytes"),
    limit("Alternatives of nested ORs in SEARCH", 10_000, ""),
    limit("Nesting depth in SEARCH, where 1024 alternatives count as 10", 50, ""),
    limit("Wildcards per LIST pattern", 64, ""),
    limit("Size of a message that gets a summary", 1 << 30, "bytes"),
    limit("MIME nesting depth; deeper levels form one opaque part", 100, ""),
    limit("MIME parts per message; further parts are merged into the last", 10_000, ""),
    limit("Header size parsed per part", 1 << 20, "bytes"),
    limit("Addresses per ENVELOPE field", 1_000, ""),
    limit("Parameters per MIME header field", 100, ""),
];
