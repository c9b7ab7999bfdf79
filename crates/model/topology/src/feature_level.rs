//! The feature levels, under the names of the features that they enable.
//!
//! A gate names its own feature, and several features share a level. "Earlier builds" in the manual lists them for operators.

/// The feature set that all nodes support. A new kind of entry is only written to a log once the level guarantees that
/// every node can apply it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The highest level that this version supports. It is the level of version 0.7.0.
    pub const NEWEST: Self = Self(17);
    /// The level of version 0.6.0, below which no mail is served. Storage nodes raise an older cluster to it by themselves.
    pub const FLOOR: Self = Self(16);

    /// The console's tickets of staff record their last action.
    pub const TICKET_RENEWAL: Self = Self(16);
    /// A removal selects by exact senders and by the quota's Trash, and can leave out Drafts and Sent.
    pub const EXACT_REMOVALS: Self = Self(16);
    /// A forward records that its pending target has got a holder, which the doctor does not report.
    pub const LAPSED_TARGETS: Self = Self(16);
    /// A roaming device displaces only its own logins from the history.
    pub const UNUSUAL_LOGINS: Self = Self(16);
    /// Accounts have members, and a team address can become such an account.
    pub const MEMBERS: Self = Self(16);
    /// An account stores the name under which its identity source knows its owner.
    pub const LOGIN_NAMES: Self = Self(16);
    /// An account records its last use, and the topology since when that is so.
    pub const LAST_USE: Self = Self(16);
    /// A new cluster waits for another lost one after its backup destination has changed.
    pub const CHANGED_PREDECESSOR: Self = Self(16);
    /// A slot move refuses a copy of a subject that began before its last one.
    pub const ORDERED_COPIES: Self = Self(16);
    /// A takeover can keep the UIDVALIDITY of mailboxes.
    pub const KEPT_CACHES: Self = Self(16);

    /// The level of version 0.5.0.
    pub const VERSION_0_5: Self = Self(15);
    /// Slot moves copy only the changed rows, and splits give up a slot or their new group.
    pub const UNATTENDED_SPLITS: Self = Self::VERSION_0_5;
    /// A console's ticket carries the time of its login and follows the identity source, and a restore ends all earlier logins.
    pub const LOGIN_CHECKS: Self = Self::VERSION_0_5;
    /// A new or restored cluster holds back accounts and outgoing mail while another cluster may be the real one.
    pub const PREDECESSOR_CHECKS: Self = Self::VERSION_0_5;
    /// A catch-up that has failed for some accounts holds back only those.
    pub const CATCH_UP_BY_ACCOUNT: Self = Self::VERSION_0_5;
    /// JMAP reads and edits the mailboxes that other accounts share.
    pub const SHARED_EMAILS: Self = Self::VERSION_0_5;

    /// The level of version 0.4.0.
    pub const VERSION_0_4: Self = Self(14);
    /// Recorded leaders, placement by the used share of each disk, and splits.
    pub const PLACEMENT: Self = Self::VERSION_0_4;
    /// A recovered cluster catches up from its backup by itself, and defers only the mail of what is missing.
    pub const AUTOMATIC_CATCH_UP: Self = Self::VERSION_0_4;
    /// A restored message keeps the thread that it had joined.
    pub const RESTORED_THREADS: Self = Self::VERSION_0_4;
    /// Records of submissions, scheduled mail, the net size of a replaced draft, and topics within threads.
    pub const SUBMISSIONS: Self = Self::VERSION_0_4;
    /// What the web console needs: changes of a forward, removals that evict or withhold deleted mail, a fuller history, ordered
    /// lists of accounts, and replicated kicks.
    pub const CONSOLE: Self = Self::VERSION_0_4;

    /// The level of version 0.3.0.
    pub const VERSION_0_3: Self = Self(13);
    /// Atomic edits of Emails, and commands that are guarded by less than the whole account.
    pub const EMAIL_EDITS: Self = Self::VERSION_0_3;
    /// The tools of a help desk: the history, securing an account, sending limits and the removal of a campaign.
    pub const SUPPORT_TOOLS: Self = Self::VERSION_0_3;
    /// The topology records where a recovery left the backup's history, and which cluster may write there.
    pub const BACKUP_FORKS: Self = Self::VERSION_0_3;
    /// An entry says whether its leader trusted the clock, and times from a wrong clock are corrected.
    pub const CLOCK_CORRECTION: Self = Self::VERSION_0_3;
    /// A group may have several standbys, which replace its voters at once in a switchover.
    pub const STANDBY_SETS: Self = Self::VERSION_0_3;

    /// The level of version 0.2.0.
    pub const VERSION_0_2: Self = Self(12);
    /// The targets of team addresses and forwards are bound to accounts, and no longer only to addresses.
    pub const BOUND_TARGETS: Self = Self::VERSION_0_2;
    /// A domain may be known without being hosted.
    pub const UNHOSTED_DOMAINS: Self = Self::VERSION_0_2;
    /// A recovery has a number, which fences the processes of the history that it supersedes.
    pub const TAKEOVERS: Self = Self::VERSION_0_2;
    /// Nodes belong to sites, and groups have standbys in a second one.
    pub const SECOND_SITE: Self = Self::VERSION_0_2;
    /// The replicated index from which JMAP's states are derived.
    pub const JMAP: Self = Self::VERSION_0_2;
    /// Packs are rewritten and returned to the disks, and imports wait for offloading.
    pub const PACK_REWRITES: Self = Self::VERSION_0_2;
    /// Changes of limits and login rules, and the end of a restore, are applied in one entry, without reading the old value first.
    pub const ATOMIC_ACCOUNT_CHANGES: Self = Self::VERSION_0_2;
    /// A returning user's login goes straight to the leader of their account, without a lookup.
    pub const RESUMED_LOGINS: Self = Self::VERSION_0_2;
    /// Messages that are moved to another account are retained for undelete.
    pub const UNDELETE_AFTER_TRANSFER: Self = Self::VERSION_0_2;
    /// The end of a hold on the outgoing queue is recorded.
    pub const QUEUE_RELEASES: Self = Self::VERSION_0_2;
    /// Webhooks also report refused mail.
    pub const COMPLETE_EVENTS: Self = Self::VERSION_0_2;

    /// The borders between customers: marks on accounts, exclusive creations, and the end of all that names a removed domain.
    pub const CUSTOMER_BORDERS: Self = Self(11);
    /// Team addresses, forwards and vacation replies.
    pub const FORWARDING: Self = Self::CUSTOMER_BORDERS;
    /// Old bodies are offloaded to a bucket.
    pub const OFFLOADING: Self = Self::CUSTOMER_BORDERS;
    /// Events are queued for webhooks.
    pub const WEBHOOKS: Self = Self::CUSTOMER_BORDERS;
    /// Chunks of bodies are stored and sent with their base64 decoded.
    pub const PACKED_CHUNKS: Self = Self::CUSTOMER_BORDERS;
    /// An account records its last login.
    pub const LAST_LOGIN: Self = Self::CUSTOMER_BORDERS;
    /// An API token issues other tokens.
    pub const ISSUED_TOKENS: Self = Self::CUSTOMER_BORDERS;
    /// A node replaces its lost disk, and a new cluster waits for all nodes that it was bootstrapped with.
    pub const DISK_REPLACEMENT: Self = Self::CUSTOMER_BORDERS;

    /// API tokens and self-service logins.
    pub const REST_API: Self = Self(10);

    /// Domains, and the limits that keep one account from harming others.
    pub const TENANTS: Self = Self(9);

    /// Entries carry the site's policy, and the state machine decides which keywords fit.
    pub const ENTRY_POLICIES: Self = Self(8);
    /// A message keeps the UIDL that POP3 clients know.
    pub const PINNED_UIDLS: Self = Self::ENTRY_POLICIES;
    /// An account is tied to its user's stable ID in an identity source.
    pub const SOURCE_KEYS: Self = Self::ENTRY_POLICIES;
    /// A password may lack a SCRAM verifier; see [`crate::Topology::lacks_scram`].
    pub const OPTIONAL_SCRAM: Self = Self::ENTRY_POLICIES;

    /// A delivery names the copy that is stored if one of its actions fails.
    pub const DELIVERY_FALLBACKS: Self = Self(7);
    /// An import records where each message came from, so that a later run can remove it.
    pub const TRACKED_IMPORTS: Self = Self::DELIVERY_FALLBACKS;
    /// An account records that its restore was partial.
    pub const PARTIAL_RESTORES: Self = Self::DELIVERY_FALLBACKS;
    /// Backups have manifests.
    pub const BACKUP_MANIFESTS: Self = Self::DELIVERY_FALLBACKS;
    /// Sieve files mail into other accounts' mailboxes.
    pub const SHARED_FILING: Self = Self::DELIVERY_FALLBACKS;
    /// A virtual mailbox records the version of the parser that filled it.
    pub const PARSER_VERSIONS: Self = Self::DELIVERY_FALLBACKS;
    /// A COPY to Trash may exceed the quota.
    pub const TRASH_ALLOWANCE: Self = Self::DELIVERY_FALLBACKS;
    /// RENAME INBOX moves the messages, and keeps the mailbox.
    pub const INBOX_MOVES: Self = Self::DELIVERY_FALLBACKS;
    /// Replicas report how many bodies they lack.
    pub const BODY_COUNTS: Self = Self::DELIVERY_FALLBACKS;

    /// Sieve scripts.
    pub const SCRIPTS: Self = Self(6);

    /// A removed storage node is blocked until an operator admits it again.
    pub const NODE_BLOCKING: Self = Self(5);

    /// Shared and virtual mailboxes, mailbox count limits, master users and submission servers in session tokens,
    /// URLAUTH, and IMAP4rev2 message descriptions on every node.
    ///
    /// This is not level 3 because builds with that level have bootstrapped clusters, and some of their nodes may still
    /// be running.
    pub const SHARING: Self = Self(4);

    /// Delivery into several mailboxes by one entry, `%` and `*` in mailbox names, and mailbox annotations.
    pub const DELIVERIES: Self = Self(3);
    /// A restarting node sends its previous id; see [`crate::Announcement::returning`].
    pub const RETURNING_NODES: Self = Self::DELIVERIES;
    /// Every node supports sorting and the other queries added after the first release.
    pub const QUERIES: Self = Self::DELIVERIES;
}
