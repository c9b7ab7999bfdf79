//! The feature levels, under the names of the features that they enable.
//!
//! No mail is served below [`FeatureLevel::FLOOR`], so only a feature above it needs a gate. The lower levels remain where stored data
//! depends on them: the topology replays its log as older versions applied it, and a recovery or a takeover may find data of any level.

/// The feature set that all nodes support. A new kind of entry is only written to a log once the level guarantees that
/// every node can apply it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The highest level that this version supports. It is the level of version 0.7.0.
    pub const NEWEST: Self = Self(17);
    /// The level of version 0.6.0, below which no mail is served. Storage nodes raise an older cluster to it by themselves.
    pub const FLOOR: Self = Self(16);

    /// Machines join by invitation, and the topology records whose certificates are renewed.
    pub const INVITATIONS: Self = Self(17);
    /// Members unsubscribe, and an account records which of them has sent. Two holders of an address have an ACL entry each.
    pub const SHARED_ACCOUNTS: Self = Self(17);
    /// A large mailbox records where it has last changed, and an account how many deleted mailboxes it retains.
    pub const SCAN_HINTS: Self = Self(17);
    /// An update of the index for JMAP carries only the mailboxes that have changed.
    pub const MERGED_INDEX_MAILBOXES: Self = Self(17);
    /// A cluster balances and splits unless its settings say otherwise.
    pub const GROWTH_BY_DEFAULT: Self = Self(17);
    /// A server without a peer and a backup skips the numbers that a lost run may have assigned.
    pub const PACED_NUMBERS: Self = Self(17);
    /// A domain that nobody has configured stops being hosted with its last address.
    pub const LAPSING_DOMAINS: Self = Self(17);
    /// Users are warned of a nearly full quota unless the settings say otherwise.
    pub const QUOTA_WARNING_BY_DEFAULT: Self = Self(17);
    /// Users download their mail, which their history records.
    pub const MAIL_DOWNLOADS: Self = Self(17);
    /// An account records whether its last import was complete.
    pub const IMPORT_OUTCOME: Self = Self(17);
    /// An account records its owner's ID in the identity source, the aliases that their entry lists, and their absence.
    pub const SOURCE_FINDINGS: Self = Self(17);
    /// Pipelined STOREs share a log entry.
    pub const STORE_BATCHES: Self = Self(17);
    /// An account records its last use, and the topology since when that is so.
    pub const LAST_USE: Self = Self(16);
    /// The level of version 0.5.0.
    pub const VERSION_0_5: Self = Self(15);
    /// Splits give up a slot or their new group.
    pub const UNATTENDED_SPLITS: Self = Self(15);
    /// Recorded leaders, pins and splits.
    pub const PLACEMENT: Self = Self(14);
    /// A recovered cluster catches up from its backup by itself, and defers only the mail of what is missing.
    pub const AUTOMATIC_CATCH_UP: Self = Self(14);
    /// The topology records where a recovery left the backup's history, and which cluster may write there.
    pub const BACKUP_FORKS: Self = Self(13);
    /// A group may have several standbys, which replace its voters at once in a switchover.
    pub const STANDBY_SETS: Self = Self(13);
    /// A recovery has a number, which fences the processes of the history that it supersedes.
    pub const TAKEOVERS: Self = Self(12);
    /// Nodes belong to sites, and groups have standbys in a second one.
    pub const SECOND_SITE: Self = Self(12);
    /// A domain lists its aliases and removed accounts.
    pub const CUSTOMER_BORDERS: Self = Self(11);
    /// Chunks of bodies are stored with their base64 decoded.
    pub const PACKED_CHUNKS: Self = Self(11);
    /// A new cluster waits for all nodes that it was bootstrapped with.
    pub const DISK_REPLACEMENT: Self = Self(11);
    /// Accounts belong to domains, and a new cluster confines sharing to a domain.
    pub const TENANTS: Self = Self(9);
    /// A removed storage node is blocked until an operator admits it again.
    pub const NODE_BLOCKING: Self = Self(5);
}
