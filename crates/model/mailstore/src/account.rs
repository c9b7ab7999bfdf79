//! Accounts: login state, quota, and the counters that identifiers are allocated from.

use bytes::Bytes;

use crate::address::Address;
use crate::backend::{BackendAssignment, BackendServer};
use crate::border::AccountMarks;
use crate::error::StoreError;
use crate::ids::{AccountId, ModSeq, UidValidity};
use crate::limits::{IMPLIED_MESSAGES_MIN, QUOTA_BYTES_PER_MESSAGE};
use crate::login_method::LoginMethod;
use crate::mailbox::SpecialUse;
use crate::name::MailboxName;
use crate::time::Timestamp;

/// The lifecycle state of an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AccountState {
    /// In normal service.
    Active,
    /// Cannot log in; mail is still delivered.
    Suspended,
    /// Removed by an administrator. Logins and deliveries are refused. The account can be restored until its data is
    /// purged at `purge_after`.
    Removed {
        /// The earliest time at which the data may be purged.
        purge_after: Timestamp,
    },
}

/// The quota limits of an account; `None` means unlimited (RFC 9208 §5).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QuotaLimits {
    /// `STORAGE`, in bytes here and in units of 1024 on the wire.
    pub storage_bytes: Option<u64>,
    /// `MESSAGE`, in messages.
    pub messages: Option<u64>,
    /// `MAILBOX`, in mailboxes. [`MAILBOXES_MAX`](crate::limits::MAILBOXES_MAX) also applies to every account.
    pub mailboxes: Option<u64>,
}

/// A change of some quota limits. The others keep their values, also under concurrent changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QuotaChange {
    /// The new values of the limits that are not kept.
    pub limits: QuotaLimits,
    /// Whether the storage limit stays as it is.
    pub keeps_storage: bool,
    /// Whether the message limit does.
    pub keeps_messages: bool,
    /// Whether the mailbox limit does.
    pub keeps_mailboxes: bool,
}

impl From<QuotaLimits> for QuotaChange {
    fn from(limits: QuotaLimits) -> Self {
        Self { limits, ..Self::default() }
    }
}

impl QuotaChange {
    /// Returns the limits after the change.
    #[must_use]
    pub fn applied_to(self, old: QuotaLimits) -> QuotaLimits {
        let source = |is_kept| if is_kept { old } else { self.limits };
        QuotaLimits {
            storage_bytes: source(self.keeps_storage).storage_bytes,
            messages: source(self.keeps_messages).messages,
            mailboxes: source(self.keeps_mailboxes).mailboxes,
        }
    }
}

/// The unit of `STORAGE` (RFC 9208 §5.1).
const STORAGE_UNIT_BYTES: u64 = 1024;

impl QuotaLimits {
    /// Returns whether this usage has reached the message limit or leaves less than one unit of `STORAGE`. The client
    /// is warned of that before a command is refused (RFC 9208 §4.3.1).
    #[must_use]
    pub fn are_reached(&self, usage: &QuotaUsage) -> bool {
        let next_unit = usage.storage_bytes.saturating_add(STORAGE_UNIT_BYTES);
        self.storage_bytes.is_some_and(|limit| next_unit > limit)
            || self.messages.is_some_and(|limit| usage.messages >= limit)
    }

    /// Returns the quota usage in whole percent: the larger of the storage and message shares, at most 100.
    #[must_use]
    pub fn used_percent(&self, usage: &QuotaUsage) -> u8 {
        let share = |used: u64, limit: Option<u64>| match limit {
            None => 0,
            Some(limit) if used >= limit => 100,
            Some(limit) => u8::try_from(u128::from(used) * 100 / u128::from(limit)).unwrap_or(100),
        };
        let bytes = share(usage.storage_bytes, self.storage_bytes);
        bytes.max(share(usage.messages, self.messages))
    }

    /// Returns these limits, with each absent one taken from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            storage_bytes: self.storage_bytes.or(other.storage_bytes),
            messages: self.messages.or(other.messages),
            mailboxes: self.mailboxes.or(other.mailboxes),
        }
    }

    /// Returns the limits as they count for a domain: an account that is over its storage quota counts with what it uses.
    #[must_use]
    pub fn covering(self, usage: &QuotaUsage) -> Self {
        Self { storage_bytes: self.storage_bytes.map(|limit| limit.max(usage.storage_bytes)), ..self }
    }

    /// Returns the limits with the message limit that the storage limit implies, unless they have one.
    #[must_use]
    pub fn with_implied_messages(self) -> Self {
        let implied = |bytes| IMPLIED_MESSAGES_MIN.max(bytes / QUOTA_BYTES_PER_MESSAGE);
        Self { messages: self.messages.or(self.storage_bytes.map(implied)), ..self }
    }

    /// Returns the limits with the storage limit raised by `grace_bytes`, if the account is still below it.
    #[must_use]
    pub fn with_grace(self, usage: &QuotaUsage, grace_bytes: u64) -> Self {
        let storage_bytes = self
            .storage_bytes
            .map(|limit| if usage.storage_bytes < limit { limit.saturating_add(grace_bytes) } else { limit });
        Self { storage_bytes, ..self }
    }
}

/// The exact quota usage of an account, summed over its messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QuotaUsage {
    /// Sum of RFC822.SIZE.
    pub storage_bytes: u64,
    /// Number of messages.
    pub messages: u64,
}

/// Login credentials as they are stored and sent. [`login_method`](Self::login_method) decodes them, and the default is
/// [`LoginMethod::Unset`].
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Credentials(pub Bytes);

impl std::fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Credentials(redacted)")
    }
}

/// One account, without its mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Account {
    /// The id.
    pub id: AccountId,
    /// The login address.
    pub address: Address,
    /// The lifecycle state.
    pub state: AccountState,
    /// The login credentials.
    pub credentials: Credentials,
    /// Incremented on every change of credentials or state, which invalidates caches and tokens.
    pub credentials_version: u64,
    /// The quota limits.
    pub limits: QuotaLimits,
    /// The quota usage.
    pub usage: QuotaUsage,
    /// The creation time.
    pub created: Timestamp,
    /// The last modification sequence assigned.
    pub modseq: ModSeq,
    /// The last UIDVALIDITY assigned.
    pub uid_validity: UidValidity,
    /// The backend assignment, if the account was ever served by a legacy backend.
    pub backend: Option<BackendAssignment>,
    /// The restore state, if the account was created from a backup.
    pub restoration: Option<Restoration>,
    /// Who did what to it.
    pub marks: AccountMarks,
}

/// The state of an account that was created from a backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Restoration {
    /// The account that was backed up; `None` if only some of its mail was requested.
    pub of: Option<AccountId>,
    /// Whether the restore has finished. Until then logins and deliveries are refused: clients would treat missing
    /// messages as expunged, and mail would not be filtered.
    pub is_complete: bool,
    /// Set if the backup was damaged: the log index of the saved state that was restored. The account is served, and repeating
    /// the restore adds what was missing.
    pub partial_at: Option<u64>,
}

impl Account {
    /// Returns whether the account is a [team address](crate::forwarding).
    #[must_use]
    pub fn is_team(&self) -> bool {
        self.marks.has(AccountMarks::TEAM)
    }

    /// Returns whether the account has no login, and exists for its [members](crate::members).
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.credentials.login_method() == LoginMethod::MembersOnly
    }

    /// Returns whether a restore of the account is still in progress.
    #[must_use]
    pub fn is_being_restored(&self) -> bool {
        self.restoration.is_some_and(|restoration| !restoration.is_complete)
    }

    /// Returns the backend that serves the account at `now`, or `None` if this cluster does.
    ///
    /// # Errors
    /// While the account is frozen for a cutover; the caller should retry.
    pub fn active_backend(&self, now: Timestamp) -> Result<Option<&BackendServer>, StoreError> {
        match &self.backend {
            Some(backend) => backend.active_backend(now),
            None => Ok(None),
        }
    }
}

/// The initial state of a new account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewAccount {
    /// The login address.
    pub address: Address,
    /// The login credentials.
    pub credentials: Credentials,
    /// The quota limits.
    pub limits: QuotaLimits,
    /// Mailboxes to create and subscribe in addition to INBOX, regardless of the mailbox quota.
    pub mailboxes: Vec<(MailboxName, SpecialUse)>,
}

impl NewAccount {
    /// Returns an account with INBOX alone, and without credentials or limits.
    #[must_use]
    pub fn bare(address: Address) -> Self {
        Self {
            address,
            credentials: Credentials::default(),
            limits: QuotaLimits::default(),
            mailboxes: Vec::new(),
        }
    }
}
