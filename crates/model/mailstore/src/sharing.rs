//! The borders within which users share mailboxes. They apply whenever a grant is used, so a change of policy takes effect without
//! touching any ACL, and can be undone.

use crate::address::Address;
use crate::domain::DomainName;
use crate::ids::AccountId;

/// With whom the users of a domain share mailboxes, in both directions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SharingPolicy {
    /// With nobody.
    Off,
    /// With users of the same domain. Login names without a domain count as one.
    Domain,
    /// With any user whose own policy allows it.
    Anywhere,
}

impl SharingPolicy {
    /// Returns the name in commands and in the log.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Domain => "domain",
            Self::Anywhere => "anywhere",
        }
    }

    /// Returns the policy of this name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Off, Self::Domain, Self::Anywhere].into_iter().find(|policy| policy.as_str() == text)
    }
}

/// The site's rules for sharing.
#[derive(Clone, Debug)]
pub struct SharingRules {
    /// The policy of domains without their own.
    pub policy: SharingPolicy,
    /// The owner of the public folders, to which no border applies.
    pub public_account: Option<Address>,
}

impl SharingRules {
    /// Returns the side of an account with this address, whose domain has this policy of its own.
    #[must_use]
    pub fn party(&self, address: &Address, policy: Option<SharingPolicy>) -> Party {
        let is_same = |public: &Address| public == address || public.other_spellings().contains(address);
        Party {
            domain: DomainName::of(address),
            policy: policy.unwrap_or(self.policy),
            is_public: self.public_account.as_ref().is_some_and(is_same),
        }
    }
}

/// One side of a share.
#[derive(Clone, Debug)]
pub struct Party {
    /// The account's domain.
    pub domain: Option<DomainName>,
    /// The policy that applies to it.
    pub policy: SharingPolicy,
    /// Whether the party is the public account.
    pub is_public: bool,
}

impl Party {
    /// Returns whether this side allows sharing with a domain.
    #[must_use]
    pub fn allows(&self, domain: Option<&DomainName>) -> bool {
        match self.policy {
            _ if self.is_public => true,
            SharingPolicy::Off => false,
            SharingPolicy::Domain => self.domain.as_ref() == domain,
            SharingPolicy::Anywhere => true,
        }
    }

    /// Returns whether a member of this account may use their membership.
    #[must_use]
    pub fn admits_member(&self, member: &Self) -> bool {
        self.domain == member.domain && self.shares_with(member)
    }

    /// Returns whether a user may use this account's grants.
    #[must_use]
    pub fn shares_with(&self, user: &Self) -> bool {
        self.is_public || (self.allows(user.domain.as_ref()) && user.allows(self.domain.as_ref()))
    }
}

/// A user who accesses an account, with what decides whether a border lies between them.
#[derive(Clone, Debug)]
pub struct Visitor {
    /// The user's account.
    pub account: AccountId,
    /// The user's side.
    pub party: Party,
    /// The rules that give the owner's side.
    pub rules: SharingRules,
}

impl Visitor {
    /// Returns a user who has no domain, at a site without borders. That suffices for an owner.
    #[must_use]
    pub fn unrestricted(account: AccountId) -> Self {
        let policy = SharingPolicy::Anywhere;
        Self {
            account,
            party: Party { domain: None, policy, is_public: false },
            rules: SharingRules { policy, public_account: None },
        }
    }
}
