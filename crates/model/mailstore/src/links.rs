//! What a domain has besides its members: aliases, whichever accounts have them, and removed accounts.
//!
//! Like the [index of members](crate::domain), the links are written before what they stand for. One may be stale, so readers
//! check it against its account.

use crate::account::AccountState;
use crate::address::Address;
use crate::border::AccountMarks;
use crate::domain::DomainName;
use crate::ids::{AccountId, BlobId};
use crate::query::AccountInfo;
use crate::time::Timestamp;

/// An entry in a domain's index of links.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Link {
    /// An alias in the domain.
    Alias(Address),
    /// A removed account of the domain.
    Removed(AccountId),
}

/// The kinds of links, which are listed separately.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LinkKind {
    /// [`Link::Alias`].
    Alias,
    /// [`Link::Removed`].
    Removed,
}

/// Orders the links of one kind. For an alias it is a hash, which keeps the address out of table keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LinkKey(pub [u8; 16]);

/// A change to the links of a domain. It has no effect on a domain that does not exist.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LinkChange {
    /// The links to add.
    pub added: Vec<Link>,
    /// The links to drop.
    pub dropped: Vec<Link>,
    /// A link that was added after this time stays, since its operation may be in progress.
    pub unchanged_since: Timestamp,
}

/// An address that is in use.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HeldAddress {
    /// The address.
    pub address: Address,
    /// Whether the address is an alias of its holder.
    pub is_alias: bool,
    /// `None` if the caller may not see the holder.
    pub holder: Option<Holder>,
}

/// The account or team address that has an address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Holder {
    /// The id.
    pub id: AccountId,
    /// The holder's own address.
    pub address: Address,
    /// Whether the holder is a team address.
    pub is_team: bool,
    /// Whether the holder is removed, and keeps its addresses until it is purged.
    pub is_removed: bool,
}

impl Link {
    /// Returns the links that an account needs, each with its domain.
    pub fn all_of(info: &AccountInfo) -> impl Iterator<Item = (DomainName, Self)> {
        let account = &info.account;
        let is_removed = matches!(account.state, AccountState::Removed { .. });
        let removed = (is_removed && !account.marks.has(AccountMarks::FORMER))
            .then_some((&account.address, Self::Removed(account.id)));
        let aliases = info.aliases.iter().map(|alias| (alias, Self::Alias(alias.clone())));
        aliases.chain(removed).filter_map(|(address, link)| Some((DomainName::of(address)?, link)))
    }

    /// Returns the kind.
    #[must_use]
    pub fn kind(&self) -> LinkKind {
        match self {
            Self::Alias(_) => LinkKind::Alias,
            Self::Removed(_) => LinkKind::Removed,
        }
    }

    /// Returns the key.
    #[must_use]
    pub fn key(&self) -> LinkKey {
        LinkKey(match self {
            Self::Alias(alias) => {
                BlobId::of(alias.as_str().as_bytes()).0.first_chunk().copied().unwrap_or_default()
            }
            Self::Removed(account) => account.0,
        })
    }
}

impl HeldAddress {
    /// Describes an address of this account.
    #[must_use]
    pub fn new(address: Address, info: &AccountInfo) -> Self {
        let account = &info.account;
        Self {
            is_alias: info.aliases.contains(&address),
            address,
            holder: Some(Holder {
                id: account.id,
                address: account.address.clone(),
                is_team: account.is_team(),
                is_removed: matches!(account.state, AccountState::Removed { .. }),
            }),
        }
    }
}
