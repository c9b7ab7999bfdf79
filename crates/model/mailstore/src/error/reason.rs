//! The causes of refusals, limits and outages, each with its code and its text.
//!
//! Codes are public: the REST API reports them, and the console chooses translations by them.

use std::borrow::Cow;
use std::fmt;

/// Why a call failed, in the form that programs and translations use.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reason {
    /// Names the cause, such as `not_a_member`.
    pub code: String,
    /// The variable parts of the error's text, in their order there.
    pub values: Vec<String>,
}

impl Reason {
    /// Returns the reason of an error whose text has no variable parts.
    #[must_use]
    pub fn fixed(code: &str) -> Self {
        Self { code: code.to_owned(), values: Vec::new() }
    }
}

/// Declares an enum of causes from rows of the form `Variant { value: Type } = "code", "text with {value}";`.
macro_rules! causes {
    ($(#[$meta:meta])* $name:ident {
        $($(#[$doc:meta])* $variant:ident $({ $($value:ident: $type:ty),+ })? = $code:literal, $text:literal;)+
    }) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, Hash, Debug)]
        pub enum $name {
            $(
                #[doc = concat!("Shown as `` ", $text, " ``.\n\n")]
                $(#[$doc])*
                $variant $({ $(#[doc = "A part of the text."] $value: $type),+ })?,
            )+
        }

        impl $name {
            /// The code and the text of each cause.
            pub(crate) const TEXTS: &[(&str, &str)] = &[$(($code, $text)),+];

            /// Returns the code and the values of this cause.
            #[must_use]
            pub fn reason(&self) -> Reason {
                match self {
                    $(Self::$variant $({ $($value),+ })? => {
                        Reason { code: $code.to_owned(), values: vec![$($($value.to_string()),+)?] }
                    })+
                }
            }

            /// Returns the cause that a reason names, if this enum has it.
            pub(crate) fn from_reason(reason: &Reason) -> Option<Self> {
                match (reason.code.as_str(), reason.values.as_slice()) {
                    $(($code, [$($($value),+)?]) => Some(Self::$variant $({ $($value: $value.clone().into()),+ })?),)+
                    _ => None,
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$variant $({ $($value),+ })? => write!(formatter, $text $($(, $value = $value)+)?),)+
                }
            }
        }
    };
}

causes! {
    /// Why a service refuses a request before it proposes anything. The caller has to change the request, or the operator a setting.
    Refusal {
        /// An address names several accounts, here or in a backup. The detail says which, and how to choose one.
        AmbiguousAddress { detail: Box<str> } = "ambiguous_address", "ambiguous address: {detail}";
        InvalidCursor = "invalid_cursor", "`after` is not the `next` of a page";
        HistoryOff = "history_off", "the history is switched off (`history.retention`)";
        PasswordNeeded = "password_needed", "securing this account needs a new password";
        SamePassword = "same_password", "the new password is the same as the current one";
        SecuredLater = "secured_later",
            "the account was secured later, and cannot be recreated as it was; restore it --to an existing account";
        UntrustedScript = "untrusted_script",
            "somebody else may have written this script; check it, and run `facteur sieve activate`";
        ReservedPrefix = "reserved_prefix", "the content starts with a reserved prefix";

        UnknownTarget = "unknown_target", "one of the new addresses does not exist";
        PendingTarget { address: Box<str> } = "pending_target",
            "the target {address} is pending; create its account, or remove it from the targets";
        NoReader = "no_reader", "no target is an account of the same domain, so nobody could read the mail";
        MemberNeeded = "member_needed", "an account without a password needs at least one member";
        SharedAccount = "shared_account",
            "nobody logs in to a shared account, so this setting would have no effect; set it for its members instead";
        NotServedHere = "not_served_here", "the old server still has this account's mail; cut the account over first";
        NotAMember { address: Box<str> } = "not_a_member", "{address} is not a member";
        IneligibleMember { address: Box<str> } = "ineligible_member",
            "{address} cannot be a member: only other accounts of the same domain can; a forward reaches team addresses and \
             external ones";

        VacationEmpty = "vacation_empty", "the text is empty";
        VacationTooLong = "vacation_too_long", "the text is longer than 16 KiB";
        VacationCharacter = "vacation_character", "the text has control characters";
        VacationSubjectTooLong = "vacation_subject_too_long", "the subject is longer than 500 bytes";
        VacationSubjectCharacter = "vacation_subject_character", "the subject must be one line without control characters";
        VacationPeriod = "vacation_period", "the end is not after the start";

        UndeleteOff = "undelete_off", "undelete is switched off (`undelete.retention`), so a removal could not be undone";
        RemovalId = "removal_id", "the ID of a removal must have 1 to 64 letters, digits and .-_";
        RemovalExceeded { found: Box<str>, expected: Box<str> } = "removal_exceeded",
            "nothing was removed: the selection has {found}, more than the {expected} expected";
        SelectionText = "selection_text", "a Message-ID, sender or subject must have a letter or digit, and at most 998 bytes";
        SelectionSenders = "selection_senders", "a selection can name at most 500 exact senders";
        SelectionMailbox = "selection_mailbox", "the mailbox is neither a valid name nor a special use such as \\Junk";
        SelectionPeriod = "selection_period", "the end of the period is not after its start";
        SelectionDuplicates = "selection_duplicates",
            "duplicates cannot be selected by a start time, since their originals may be older";
        SelectionSubfolders = "selection_subfolders", "subfolders can be included only for a mailbox of one account";
        SelectionEviction = "selection_eviction", "older deleted mail can be evicted only in one account at a time";
        SelectionTooWide = "selection_too_wide",
            "the selection is too wide: give a Message-ID, sender, subject or mailbox, or select duplicates or mail that is marked \
             as deleted";
        SelectionTooWideForAccounts = "selection_too_wide_for_accounts",
            "the selection is too wide for several accounts: give a start time with a Message-ID, sender or subject, or an end \
             time with \\Junk, \\Trash or mail that is marked as deleted, or select duplicates";
    }
}

causes! {
    /// Which limit a valid request has reached.
    ReachedLimit {
        /// The budget refills with time.
        UploadBudget = "upload_budget", "the account has uploaded too much (`quota.upload_factor`)";
        /// The budget refills with time.
        ScriptBudget = "script_budget", "the account's scripts have used too much CPU time (`sieve.cpu_per_hour_max`)";
        /// The uploads in progress have reached the limit of this setting.
        Spool { setting: Box<str> } = "spool", "{setting}";
        /// An import or a restore has to wait.
        Offloading = "offloading", "waiting for offloading to free disk space";
        OffloadingStalled { node: Box<str>, cause: Box<str> } = "offloading_stalled",
            "the disk of {node} is close to its reserve, and {cause}";
        /// The cluster cannot afford a change of its topology at present.
        UnsafeChange { cause: Box<str> } = "unsafe_change", "{cause}";
        ScheduledBytes = "scheduled_bytes",
            "scheduled mail would exceed the size of the quota; cancel some, or send this message now";
        ScheduledRecipients = "scheduled_recipients",
            "scheduled mail would have too many recipients for the sending limit; cancel some, or send this message now";
        FilterTime = "filter_time", "filtering took too long";
        QueryTime = "query_time", "the query takes too long; name a mailbox, or use fewer conditions";
        SearchTime = "search_time", "search took too long";
        ThreadReferences = "thread_references", "too many references to thread";
        SavedSearchDepth = "saved_search_depth", "a saved search is nested too deeply";
        SavedSearchMessages = "saved_search_messages", "too many messages to match against a saved search";
        PageBytes = "page_bytes", "a page exceeds the size of a record";
        /// A peer of another version has sent a cause that this version does not know.
        Unknown { text: Box<str> } = "unknown_limit", "{text}";
    }
}

causes! {
    /// Why storage is not available. A cause has a variant of its own if some caller handles it individually.
    Outage {
        /// The call was never sent, because there is no connection.
        Unreachable = "node_unreachable", "the storage node cannot be reached";
        /// The node has stopped taking an upload. Only its router sees this.
        Stalled = "node_stalled", "the storage node stalled";
        /// The account is frozen for a slot move, or has not arrived yet.
        AccountMoving = "account_moving", "the account is being moved";
        NoBackups = "no_backups", "backups are not enabled: `backup.destination` is not set";
        NoSuchCluster = "no_such_cluster",
            "the destination has no backups of that cluster; `facteur backup list` shows the clusters that it has";
        /// The replica is being filled, and its rows are incomplete.
        ReplicaBehind = "replica_behind", "the replica is catching up";
        /// A replica that is about to vote still lacks entries or bodies.
        NewVoterBehind = "new_voter_behind", "the new voter has not caught up yet";
        /// Too many of a group's voters still lack entries or bodies.
        QuorumBehind = "quorum_behind", "no quorum of the voters has caught up yet";
        /// The cluster defers an address that a backup may bring back. That can take hours, so routers do not retry.
        AccountsAwaited = "accounts_awaited", "accounts have yet to return from the backup; see `facteur doctor`";
        /// Any other cause.
        Described { text: Cow<'static, str> } = "storage_unavailable", "{text}";
    }
}

causes! {
    /// Why an identity source has given no usable answer. Mail is deferred until the source recovers, or an operator acts.
    SourceOutage {
        /// The source is unreachable, or has used up the time of a login.
        Timeout = "source_timeout", "identity source timed out";
        /// The address therefore names none of these users.
        SharedAddress = "source_shared_address", "several users of the identity source share the address";
        /// Delivering to some of the users would lose the mail of the others.
        IncompleteAlias = "source_incomplete_alias", "the identity source does not return all users of the alias";
        /// An operator has to decide whose the address is.
        OtherOwner = "source_other_owner", "the account belongs to another user of the identity source";
        OwnerMissing = "source_owner_missing", "the identity source does not find the account's owner by their login names";
        NotRenamed = "source_not_renamed", "the account cannot take its address from the identity source";
    }
}

impl ReachedLimit {
    /// Returns whether the same request may succeed later, without a change by its sender.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::UploadBudget
            | Self::ScriptBudget
            | Self::Spool { .. }
            | Self::Offloading
            | Self::OffloadingStalled { .. }
            | Self::UnsafeChange { .. }
            | Self::FilterTime
            | Self::QueryTime
            | Self::SearchTime
            | Self::Unknown { .. } => true,
            Self::ScheduledBytes
            | Self::ScheduledRecipients
            | Self::ThreadReferences
            | Self::SavedSearchDepth
            | Self::SavedSearchMessages
            | Self::PageBytes => false,
        }
    }
}

impl From<String> for Outage {
    fn from(text: String) -> Self {
        Self::Described { text: text.into() }
    }
}
