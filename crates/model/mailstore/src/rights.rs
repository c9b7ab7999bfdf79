//! Mailbox access control lists (RFC 4314 §2). The owner always has all rights and cannot be locked out.

use std::fmt;

use crate::address::Address;
use crate::domain::DomainName;
use crate::error::Rejection;
use crate::flags::{FlagBits, NamedFlags, SystemFlag};
use crate::ids::AccountId;
use crate::mailbox::Mailbox;
use crate::name::MailboxName;
use crate::sharing::Visitor;
use crate::transfer::TransferNumber;

/// A set of rights.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Rights(pub u16);

impl Rights {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// `l`: see that the mailbox exists.
    pub const LOOKUP: Self = Self(1);
    /// `r`: read messages.
    pub const READ: Self = Self(1 << 1);
    /// `s`: change `\Seen`.
    pub const SEEN: Self = Self(1 << 2);
    /// `w`: change flags other than `\Seen` and `\Deleted`.
    pub const WRITE: Self = Self(1 << 3);
    /// `i`: add messages.
    pub const INSERT: Self = Self(1 << 4);
    /// `p`: send mail to the mailbox; not enforced by IMAP itself.
    pub const POST: Self = Self(1 << 5);
    /// `k`: create child mailboxes.
    pub const CREATE: Self = Self(1 << 6);
    /// `x`: delete and rename the mailbox.
    pub const DELETE_MAILBOX: Self = Self(1 << 7);
    /// `t`: change `\Deleted`.
    pub const DELETE_MESSAGES: Self = Self(1 << 8);
    /// `e`: expunge.
    pub const EXPUNGE: Self = Self(1 << 9);
    /// `a`: administer the ACL.
    pub const ADMINISTER: Self = Self(1 << 10);
    /// Every right.
    pub const ALL: Self = Self((1 << 11) - 1);
    /// Either of these lets a user's Sieve scripts file messages into the mailbox.
    pub const FILE_INTO: Self = Self::INSERT.with(Self::POST);
    /// The rights needed to add messages with arbitrary flags.
    pub const ADD_WITH_ANY_FLAGS: Self =
        Self::INSERT.with(Self::SEEN).with(Self::WRITE).with(Self::DELETE_MESSAGES);

    /// The letters of rights, in the order in which they are written.
    pub const LETTERS: [(char, Self); 11] = [
        ('l', Self::LOOKUP),
        ('r', Self::READ),
        ('s', Self::SEEN),
        ('w', Self::WRITE),
        ('i', Self::INSERT),
        ('p', Self::POST),
        ('k', Self::CREATE),
        ('x', Self::DELETE_MAILBOX),
        ('t', Self::DELETE_MESSAGES),
        ('e', Self::EXPUNGE),
        ('a', Self::ADMINISTER),
    ];
    /// Letters of RFC 2086 that each stand for several rights (RFC 4314 §2.1.1).
    pub const OBSOLETE_LETTERS: [(char, Self); 2] =
        [('c', Self::CREATE.with(Self::DELETE_MAILBOX)), ('d', Self::DELETE_MESSAGES.with(Self::EXPUNGE))];

    /// Parses rights letters; `None` if one is unknown.
    #[must_use]
    pub fn parse(letters: &str) -> Option<Self> {
        let known = Self::LETTERS.into_iter().chain(Self::OBSOLETE_LETTERS);
        letters.chars().try_fold(Self::NONE, |rights, letter| {
            let (_, right) = known.clone().find(|(known, _)| *known == letter)?;
            Some(rights.with(right))
        })
    }

    /// Returns the union.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns these rights minus those of `other`.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns whether this set contains all rights of `other`.
    #[must_use]
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns whether this set contains any right of `other`.
    #[must_use]
    pub const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns the rejection for a user with these rights who lacks a required one. A user who cannot see the mailbox
    /// is told that it does not exist (RFC 4314 §6).
    #[must_use]
    pub const fn error_challenge(self) -> Rejection {
        if self.contains(Self::LOOKUP) { Rejection::NotPermitted } else { Rejection::NoSuchMailbox }
    }

    /// Returns the flags that these rights allow changing, including keywords (RFC 4314 §4).
    #[must_use]
    pub const fn changeable_flags(self) -> FlagBits {
        let seen = FlagBits::system(SystemFlag::Seen);
        let deleted = FlagBits::system(SystemFlag::Deleted);
        let mut flags = FlagBits::EMPTY;
        if self.contains(Self::WRITE) {
            flags = FlagBits(u128::MAX).without(seen).without(deleted);
        }
        if self.contains(Self::SEEN) {
            flags = flags.with(seen);
        }
        if self.contains(Self::DELETE_MESSAGES) {
            flags = flags.with(deleted);
        }
        flags
    }

    /// Drops the flags that these rights do not allow to change.
    pub fn restrict(self, flags: &mut NamedFlags) {
        flags.system = FlagBits(flags.system.0 & self.changeable_flags().0);
        if !self.contains(Self::WRITE) {
            flags.keywords.clear();
        }
    }
}

impl fmt::Display for Rights {
    /// Writes the letters, including each obsolete letter if any of its member rights is set (RFC 4314 §2.1.1).
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = Self::LETTERS.into_iter().chain(Self::OBSOLETE_LETTERS);
        for (letter, _) in known.filter(|(_, right)| self.intersects(*right)) {
            write!(formatter, "{letter}")?;
        }
        Ok(())
    }
}

/// The identifier of an ACL entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Grantee {
    /// Any authenticated user.
    Anyone,
    /// Any user of a domain, written `*@example.org`.
    Domain(DomainName),
    /// One account.
    Account {
        /// The account.
        account: AccountId,
        /// The address used in the grant.
        address: Address,
    },
}

impl Grantee {
    /// Returns the domain that an address of the form `*@example.org` stands for.
    #[must_use]
    pub fn for_wildcard(address: &Address) -> Option<Self> {
        let is_wildcard = address.catch_all().as_ref() == Some(address);
        if is_wildcard { DomainName::of(address).map(Self::Domain) } else { None }
    }

    /// Returns the identifier as an address, or `None` for `anyone`.
    #[must_use]
    pub fn address(&self) -> Option<Address> {
        match self {
            Self::Anyone => None,
            Self::Domain(domain) => Some(Address::wildcard(domain)),
            Self::Account { address, .. } => Some(address.clone()),
        }
    }

    /// Returns whether both mean the same users. An account's address may have changed.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self == other || self.account().is_some_and(|account| other.account() == Some(account))
    }

    /// Returns the account, if the grantee is a single one.
    #[must_use]
    pub fn account(&self) -> Option<AccountId> {
        match self {
            Self::Anyone | Self::Domain(_) => None,
            Self::Account { account, .. } => Some(*account),
        }
    }
}

/// An ACL entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Grant {
    /// The grantee.
    pub to: Grantee,
    /// The rights granted.
    pub rights: Rights,
    /// The negative rights, which override any grant.
    pub denied: Rights,
}

/// A change to an ACL entry (RFC 4314 §3.1, §3.2).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GrantChange {
    /// The mailbox.
    pub mailbox: MailboxName,
    /// The grantee.
    pub to: Grantee,
    /// Whether the change applies to the negative rights.
    pub denied: bool,
    /// The rights to remove.
    pub removed: Rights,
    /// The rights to add.
    pub added: Rights,
}

impl GrantChange {
    /// Returns whether the change only removes rights that are granted to this user.
    #[must_use]
    pub fn is_waiver_by(&self, user: AccountId) -> bool {
        self.to.account() == Some(user) && !self.denied && self.added == Rights::NONE
    }
}

/// Returns a user's effective rights: those granted to them, their domain or `anyone`, minus those denied to any of these, and
/// the `derived` ones of a member. No entry denies the latter: a restore or an undelete would lose it, and so open the mailbox.
#[must_use]
pub fn rights_of(derived: Rights, grants: &[Grant], user: &Visitor) -> Rights {
    let own = grants.iter().filter(|grant| match &grant.to {
        Grantee::Anyone => true,
        Grantee::Domain(domain) => user.party.domain.as_ref() == Some(domain),
        Grantee::Account { account, .. } => *account == user.account,
    });
    let (rights, denied) = own.fold((Rights::NONE, Rights::NONE), |(rights, denied), grant| {
        (rights.with(grant.rights), denied.with(grant.denied))
    });
    rights.without(denied).with(derived)
}

/// Notifies an account whether another account shares mailboxes with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharingNotice {
    /// The peer: the recipient at the sharing account, and the sharing account at the recipient.
    pub account: AccountId,
    /// The sequence number, from the same counter as transfers.
    pub number: TransferNumber,
    /// Whether any mailbox is shared.
    pub shares: bool,
    /// The address of the sharing account, if the recipient is its [member](crate::members).
    pub member_of: Option<Address>,
}

/// A caller's rights in the mailboxes of an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccountAccess {
    /// The owner's address.
    pub owner: Address,
    /// The requested mailbox, or all mailboxes that a non-owner can see.
    pub mailboxes: Vec<MailboxAccess>,
}

/// A mailbox and the caller's rights in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MailboxAccess {
    /// The mailbox.
    pub mailbox: Mailbox,
    /// The caller's rights.
    pub rights: Rights,
    /// The ACL, if the caller may administer it.
    pub grants: Vec<Grant>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rights(letters: &str) -> Rights {
        Rights::parse(letters).expect("rights")
    }

    /// RFC 4314 §2.1.1.
    #[test]
    fn obsolete_letters_stand_for_several_rights() {
        assert_eq!(rights("lrswida"), rights("lrswieta"));
        assert_eq!(rights("c"), rights("kx"));
        assert_eq!(rights("lrswik").to_string(), "lrswikc");
        assert_eq!(Rights::ALL.to_string(), "lrswipkxteacd");
        for invalid in ["lrQ", "q", "0", "é"] {
            assert_eq!(Rights::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn negative_rights_override_grants() {
        let grant = |account: Option<u8>, rights: &str, denied: &str| Grant {
            to: account.map_or(Grantee::Anyone, |number| Grantee::Account {
                account: AccountId([number; 16]),
                address: Address::parse("ada").expect("an address"),
            }),
            rights: Rights::parse(rights).expect("rights"),
            denied: Rights::parse(denied).expect("rights"),
        };
        let grants = [grant(None, "lr", ""), grant(Some(1), "i", "r"), grant(Some(2), "a", "")];
        let of = |number| rights_of(Rights::NONE, &grants, &Visitor::unrestricted(AccountId([number; 16])));
        assert_eq!(of(1), rights("li"));
        assert_eq!(of(2), rights("lra"));
        assert_eq!(of(3), rights("lr"));
    }

    /// RFC 4314 §4.
    #[test]
    fn flags_follow_rights() {
        let flags = rights("s").changeable_flags();
        assert_eq!(flags, FlagBits::system(SystemFlag::Seen));
        let flags = rights("wt").changeable_flags();
        assert!(flags.has(SystemFlag::Deleted) && flags.has(SystemFlag::Draft));
        assert!(flags.contains(FlagBits::keyword(3)) && !flags.has(SystemFlag::Seen));
        assert_eq!(rights("stw").changeable_flags(), FlagBits(u128::MAX));
        assert_eq!(rights("lripkxea").changeable_flags(), FlagBits::EMPTY);
    }
}
