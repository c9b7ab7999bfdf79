//! The members of an account: users of its domain who work in all its mailboxes, and may send as it.
//!
//! Their rights are derived from the list at each use, and no ACL has them. They learn of the account from a
//! [sharing notice](crate::rights::SharingNotice).
//!
//! Their subscriptions are derived too. A member's own account stores only the mailboxes from which they have unsubscribed.

use std::collections::BTreeMap;

use crate::account::QuotaLimits;
use crate::address::Address;
use crate::error::StoreError;
use crate::ids::{AccountId, MailboxId};
use crate::limits::MEMBERS_MAX;
use crate::mailbox::SpecialUse;
use crate::name::MailboxName;
use crate::rights::Rights;
use crate::target::BoundTargets;

/// The rights of a member in each real mailbox and at the top level, before ACL entries add to them.
pub const MEMBER_RIGHTS: Rights = Rights::ALL.without(Rights::ADMINISTER);

/// Members by their ID. The address is the one under which each was added. It decides nothing, since it may be another account's by now.
pub type Members = BTreeMap<AccountId, Address>;

/// Mail that a user has handed over for sending.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SentMail {
    /// The envelope sender, and the authors if they are known.
    pub senders: Vec<String>,
    /// The number of recipients.
    pub recipients: u64,
    /// The first recipient; empty if unknown.
    pub recipient: String,
    /// The MTA's queue ID; empty if unknown.
    pub queue_id: String,
    /// The protocol by which the user has submitted it.
    pub protocol: &'static str,
    /// Whether it leaves later, unless it is cancelled.
    pub is_scheduled: bool,
}

/// Commands on the members of an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MembersCommand {
    /// Removes some members, and then adds some. The others stay, also under concurrent changes.
    Change {
        /// The accounts to add.
        added: Members,
        /// The members to remove. Their addresses are for the history.
        removed: Members,
    },
    /// Adds a member from a backup, whatever the borders say today. It is rejected for one who has been removed from this list.
    Restore(AccountId, Address),
    /// Turns a team address into an account with members.
    Convert(Box<Conversion>),
    /// Changes a member's subscription to a mailbox of the account. It applies to the member's own account.
    Subscribe {
        /// The account that has the member.
        account: AccountId,
        /// One of its mailboxes.
        mailbox: MailboxId,
        /// Whether to subscribe or unsubscribe.
        subscribed: bool,
    },
    /// Adds the decisions of the entry's attribution to the history: a member has sent mail as the account.
    RecordSending,
}

/// What a team address becomes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Conversion {
    /// The targets that the team address must still have, or the command is rejected with [`DecisionConflict`](crate::Rejection::DecisionConflict).
    pub targets: BoundTargets,
    /// The targets that become members.
    pub members: Members,
    /// The targets of the account's forward, which keeps a copy.
    pub forward: BoundTargets,
    /// The account's quota.
    pub limits: QuotaLimits,
    /// The mailboxes to create, regardless of that quota.
    pub mailboxes: Vec<(MailboxName, SpecialUse)>,
}

/// A member as shown to administrators.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberEntry {
    /// The member's account.
    pub account: AccountId,
    /// The member's login address. If that is unknown or in another domain, the one under which it was added.
    pub address: Address,
    /// Whether the membership has an effect.
    pub state: MemberState,
}

/// Whether a membership has an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberState {
    /// The membership has an effect.
    Active,
    /// The sharing policy is `off`, or the member has moved to another domain.
    Blocked,
    /// The member's account is removed, and can be restored.
    Removed,
    /// The member's group does not respond.
    Unknown,
}

impl MemberState {
    /// Returns its name in commands and in the APIs.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Blocked => "blocked",
            Self::Removed => "removed",
            Self::Unknown => "unknown",
        }
    }

    /// Returns the state of this name. One of a later version is unknown.
    #[must_use]
    pub fn named(name: &str) -> Self {
        let all = [Self::Active, Self::Blocked, Self::Removed];
        let known = all.into_iter().find(|state| state.as_str() == name);
        known.unwrap_or(Self::Unknown)
    }
}

/// Why a change that concerns members is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MembersError {
    /// [`MEMBERS_MAX`] would be exceeded.
    #[error("too many members: an account can have {MEMBERS_MAX}")]
    TooMany,
    /// A new member could neither read nor send.
    #[error(
        "the domain's sharing policy is `off`, which blocks members; the site can change it with `facteur domain set DOMAIN \
         --sharing domain`"
    )]
    SharingOff,
    /// The account and a member would be in different domains.
    #[error(
        "an account and its members must be in one domain; remove the members before it moves to another"
    )]
    CrossesDomain,
    /// A restore would undo a removal.
    #[error("this member was removed here; add them again with `facteur member add` if that was a mistake")]
    WasRemoved,
    /// The queue of a team address has the only copy of its mail, and that of an account can be emptied.
    #[error(
        "the team address still has mail to pass on; see `facteur queue list`, and try again when it has left"
    )]
    QueuedMail,
    /// With a password, a help desk could read the mail, and no owner would notice.
    #[error("this account has only members, and no login; only an administrator can give it a password")]
    NoLogin,
    /// A member's rights come from no ACL, so giving up an entry would change nothing.
    #[error("only an administrator can end a membership")]
    CannotLeave,
}

impl From<MembersError> for StoreError {
    fn from(error: MembersError) -> Self {
        Self::Rejected(error.into())
    }
}
