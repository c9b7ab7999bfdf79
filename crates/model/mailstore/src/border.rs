//! The borders between the site and its customers, and between one customer and the next.
//!
//! A customer is whoever administers some domains. An account records what a customer did to it, so everything else counts as
//! the site's, including all that happened before accounts recorded this.

use std::collections::BTreeSet;

use crate::account::Credentials;
use crate::address::Address;
use crate::domain::DomainId;
use crate::error::StoreError;
use crate::login::{ProtocolSwitch, Protocols};
use crate::time::Timestamp;

/// On whose behalf an administrative call is made.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Agent {
    /// An administrator of all domains.
    #[default]
    Site,
    /// An administrator of some domains.
    Customer,
    /// A help desk, of any domains.
    HelpDesk,
    /// The owner of the account.
    Owner,
}

/// A set of facts about who did what to an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AccountMarks(pub u32);

impl AccountMarks {
    /// A customer suspended it, and may resume it.
    pub const SUSPENDED_BY_CUSTOMER: Self = Self(1);
    /// A customer removed it, and may restore it.
    pub const REMOVED_BY_CUSTOMER: Self = Self(2);
    /// A help desk has set its password.
    pub const TEMPORARY_PASSWORD: Self = Self(4);
    /// The account was removed, and then its domain was. It has lost its address, and only the site sees it.
    pub const FORMER: Self = Self(8);
    /// The account is a [team address](crate::forwarding).
    pub const TEAM: Self = Self(16);
    /// The account is a team address whose targets an identity source determines.
    pub const TEAM_FROM_SOURCE: Self = Self(32);
    /// The account is or was the target of a team address or a forward, so a message can reach it by several ways.
    pub const TARGET: Self = Self(64);
    /// The account's messages have kept their UIDs through a takeover; see [`Renumber`](crate::numbering::NumberingCommand::Renumber).
    pub const NEEDS_RENUMBERING: Self = Self(128);
    /// A takeover has [discarded](crate::numbering::NumberingCommand::Discard) some of its mail, which the backup may have.
    pub const HAS_DISCARDS: Self = Self(1 << 16);
    /// Some of its messages have a MODSEQ from before a takeover; see [`RaiseModSeqs`](crate::numbering::NumberingCommand::RaiseModSeqs).
    pub const NEEDS_NEW_MODSEQS: Self = Self(1 << 17);
    /// A takeover has [kept](crate::numbering::NumberingCommand::KeepCaches) its UIDVALIDITY values, so they have two histories.
    pub const KEPT_CACHES: Self = Self(1 << 18);
    /// The account's last import has brought all mail.
    pub const IMPORT_COMPLETE: Self = Self(1 << 22);
    /// The account's last import has failed, was interrupted, or is running.
    pub const IMPORT_INCOMPLETE: Self = Self(1 << 23);

    /// Returns the marks which say that a customer has switched these protocols off, and may switch them on.
    #[must_use]
    pub fn switched_off_by_customer(protocols: Protocols) -> Self {
        Self(u32::from(protocols.bits()) << 8)
    }

    /// Returns the protocols that have such a mark.
    #[must_use]
    pub fn protocols_of_customer(self) -> Protocols {
        Protocols::from_bits(self.0.to_le_bytes()[1])
    }

    /// Returns the marks which say that a help desk has switched these protocols off.
    #[must_use]
    pub fn switched_off_by_help_desk(protocols: Protocols) -> Self {
        Self(u32::from(protocols.bits()) << 24)
    }

    /// Returns whether the last import has brought all mail; `None` if no import is recorded.
    #[must_use]
    pub fn is_import_complete(self) -> Option<bool> {
        let is_complete = self.has(Self::IMPORT_COMPLETE);
        (is_complete || self.has(Self::IMPORT_INCOMPLETE)).then_some(is_complete)
    }

    /// Replaces the record of the last import.
    pub fn record_import(&mut self, is_complete: bool) {
        self.set(Self::IMPORT_COMPLETE, is_complete);
        self.set(Self::IMPORT_INCOMPLETE, !is_complete);
    }

    /// Returns whether the set has a mark.
    #[must_use]
    pub fn has(self, mark: Self) -> bool {
        self.0 & mark.0 != 0
    }

    /// Adds or removes a mark.
    pub fn set(&mut self, mark: Self, is_set: bool) {
        self.0 = self.0 & !mark.0 | if is_set { mark.0 } else { 0 };
    }
}

/// The commands on an account that keep these borders. All are idempotent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BorderCommand {
    /// A customer suspends it, or ends a suspension that is not the site's.
    SetSuspended(bool),
    /// A customer removes it. A no-op if it is removed.
    Remove {
        /// The earliest time at which the data may be purged.
        purge_after: Timestamp,
    },
    /// A customer undoes a removal that is not the site's.
    Restore,
    /// A customer or a help desk replaces its password, unless an identity source holds it.
    SetPassword {
        /// The new credentials.
        credentials: Credentials,
        /// Whether a help desk sets them.
        is_temporary: bool,
    },
    /// Ends its aliases in a domain and its grants to that domain, and marks it as [former](AccountMarks::FORMER) if that was
    /// its own. A no-op while the account is in that domain and not removed.
    ReleaseDomain(DomainId),
    /// Announces a new address, which becomes [unsettled](crate::query::AccountInfo::unsettled_address). Of overlapping renames,
    /// one wins.
    BeginRename {
        /// The address for which the caller has checked the rename.
        from: Address,
        /// The new address.
        to: Address,
    },
    /// Gives the account the announced address. The old one becomes unsettled.
    FinishRename {
        /// The new address.
        to: Address,
        /// The aliases that the account may take into another domain.
        aliases: BTreeSet<Address>,
    },
    /// Records that an unsettled address no longer leads to it, which cancels an announced rename.
    Settle(Address),
    /// The site makes a removed account due for its purge. From then on it cannot be restored.
    EndRetention,
    /// Switches protocols on and off. If that changes anything, all sessions end.
    SwitchProtocols {
        /// The change.
        switch: ProtocolSwitch,
        /// Whether a customer makes it, who cannot switch on what the site has switched off.
        is_by_customer: bool,
    },
}

/// What an identity source determines for an account, and would set again after a change.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SourceValues {
    /// Whether the source has the user.
    pub has_user: bool,
    /// The login address.
    pub address: Option<Address>,
    /// The storage quota in bytes; zero for no limit.
    pub quota_bytes: Option<u64>,
    /// Whether the owner's next login or message could create another account at the address, if this one were renamed.
    pub could_refill_address: bool,
}

/// Why a change would cross a border.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BorderError {
    /// A customer tried to undo or evade a suspension or removal.
    #[error(
        "the site has suspended, restricted or removed the account or its domain, and only the site can undo that"
    )]
    ImposedBySite,
    /// A rename would take more than the account into another domain.
    #[error(
        "the account has aliases or forwards mail outside the new domain, or has grants to `anyone` or to a domain; remove \
         them, or keep them with `--keep-aliases` (`keep_aliases`)"
    )]
    Crosses,
    /// The account is [former](AccountMarks::FORMER).
    #[error("the account's domain was removed; rename the account to give it an address first")]
    Former,
    /// The change would be reverted, or would detach the account from its source.
    #[error("an identity source determines this; change it there")]
    SetBySource,
    /// The owner has not yet replaced a help desk's password.
    #[error("a help desk has set this password; change it first")]
    TemporaryPassword,
    /// A rename overlaps another change of the account's addresses.
    #[error(
        "the account is being renamed; check its address and try again, or repeat the rename if it was interrupted"
    )]
    BeingRenamed,
}

impl From<BorderError> for StoreError {
    fn from(error: BorderError) -> Self {
        Self::Rejected(error.into())
    }
}
