//! The one place that decides whether a call is allowed.

use std::collections::BTreeSet;

use async_trait::async_trait;
use mailstore::address::Address;
use mailstore::border::{AccountMarks, Agent};
use mailstore::domain::DomainName;
use mailstore::links::HeldAddress;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::query::AccountInfo;
use mailstore::{AccountId, Rejection, StoreError};
use topology::{AdminRole, ApiToken};

/// What a caller has proved to be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Authority {
    /// An administrator with a role, in these domains or, if there are none, in the whole site.
    Admin(AdminRole, BTreeSet<DomainName>),
    /// The owner of an account.
    Owner(AccountId),
}

/// The kind of right that a call needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Need {
    /// Reads settings and counts, but no part of a message.
    View,
    /// Helps a user back to their mail.
    Support,
    /// Creates, configures and removes accounts.
    Provision,
    /// Everything else.
    Site,
}

/// Something that a call reads or changes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Target<'a> {
    /// All domains, or the cluster itself.
    Site,
    /// A list that is then reduced to the caller's domains.
    OwnDomains,
    /// A domain.
    Domain(&'a DomainName),
    /// An existing account.
    Account(&'a AccountSelector),
    /// An address in use, and the account that has it.
    Held(&'a Address),
    /// An address that may be free, whoever has it.
    New(&'a Address),
}

/// A call, as far as the policy and the audit log care.
pub(crate) struct Call<'a> {
    pub(crate) need: Need,
    pub(crate) target: Target<'a>,
    /// A second target, which must be allowed too.
    pub(crate) other: Option<Target<'a>>,
    /// Whether the owner of the target may make the call.
    pub(crate) is_self_service: bool,
    /// Whether all aliases of the target must be allowed too.
    pub(crate) needs_aliases: bool,
    /// Whether the call is logged even if it is allowed.
    pub(crate) is_audited: bool,
    pub(crate) detail: Option<String>,
}

/// The lookups that decisions depend on.
#[async_trait]
pub(crate) trait Directory: Send + Sync {
    /// Fails for an account of a removed domain, which is not the account of that domain's next customer.
    async fn login_address(&self, account: &AccountSelector) -> Result<Address, StoreError>;

    async fn aliases(&self, account: &AccountSelector) -> Result<BTreeSet<Address>, StoreError>;

    /// Returns the login address of the account that has `address`.
    async fn holder(&self, address: &Address) -> Result<Address, StoreError>;

    async fn require_domain(&self, name: &DomainName) -> Result<(), StoreError>;
}

#[async_trait]
impl Directory for std::sync::Arc<dyn Administration> {
    async fn login_address(&self, account: &AccountSelector) -> Result<Address, StoreError> {
        current_address(self.account_show(account).await?)
    }

    async fn aliases(&self, account: &AccountSelector) -> Result<BTreeSet<Address>, StoreError> {
        Ok(self.account_show(account).await?.aliases)
    }

    async fn holder(&self, address: &Address) -> Result<Address, StoreError> {
        current_address(self.address_owner(address).await?)
    }

    async fn require_domain(&self, name: &DomainName) -> Result<(), StoreError> {
        self.domain_show(name).await.map(drop)
    }
}

fn current_address(info: AccountInfo) -> Result<Address, StoreError> {
    if info.account.marks.has(AccountMarks::FORMER) {
        Err(Rejection::NoSuchAccount.into())
    } else {
        Ok(info.account.address)
    }
}

/// The rules of one site.
pub(crate) struct Policy {
    pub(crate) directory: Box<dyn Directory>,
    /// Addresses whose accounts reach the mail of others. Only site administrators may create or change those.
    pub(crate) privileged: BTreeSet<Address>,
}

impl Authority {
    /// The authority of the admin socket and of admin certificates.
    pub const SITE_ADMIN: Self = Self::Admin(AdminRole::SiteAdmin, BTreeSet::new());

    /// Returns the authority of a token.
    #[must_use]
    pub fn of(token: &ApiToken) -> Self {
        Self::Admin(token.role, token.domains.clone())
    }

    /// Returns on whose behalf the caller acts.
    pub(crate) fn agent(&self) -> Agent {
        match self {
            Self::Owner(_) => Agent::Owner,
            Self::Admin(AdminRole::HelpDesk, _) => Agent::HelpDesk,
            Self::Admin(..) if self.covers(None) => Agent::Site,
            Self::Admin(..) => Agent::Customer,
        }
    }

    /// Removes a holder in another domain, which is another customer's business.
    pub(crate) fn view_of(&self, mut held: HeldAddress) -> HeldAddress {
        held.holder.take_if(|holder| !self.covers(DomainName::of(&holder.address).as_ref()));
        held
    }

    /// Returns whether a domain is in scope. `None` stands for the whole site, which includes names without a domain.
    pub(crate) fn covers(&self, domain: Option<&DomainName>) -> bool {
        match self {
            Self::Admin(_, domains) => {
                domains.is_empty() || domain.is_some_and(|name| domains.contains(name))
            }
            Self::Owner(_) => false,
        }
    }
}

fn grants(role: AdminRole, need: Need) -> bool {
    match role {
        AdminRole::SiteAdmin => true,
        AdminRole::DomainAdmin => matches!(need, Need::View | Need::Support | Need::Provision),
        AdminRole::HelpDesk => matches!(need, Need::View | Need::Support),
        AdminRole::ReadOnly => need == Need::View,
    }
}

fn require(is_allowed: bool) -> Result<(), StoreError> {
    is_allowed.ok_or(StoreError::Unauthorized)
}

impl Policy {
    /// Decides a call.
    ///
    /// # Errors
    /// [`StoreError::Unauthorized`] if it is denied, or the error of a lookup within the caller's scope.
    pub(crate) async fn check(&self, authority: &Authority, call: &Call<'_>) -> Result<(), StoreError> {
        match authority {
            _ if *authority == Authority::SITE_ADMIN => Ok(()),
            Authority::Owner(own) => {
                let is_own = matches!(call.target, Target::Account(AccountSelector::Id(id)) if id == own);
                require(call.is_self_service && is_own)
            }
            Authority::Admin(role, _) => {
                require(grants(*role, call.need))?;
                let targets = [Some(call.target), call.other];
                // Before any lookup, so that no error tells what exists elsewhere.
                for target in targets.into_iter().flatten() {
                    self.check_name(authority, call.need, target)?;
                }
                for target in targets.into_iter().flatten() {
                    if let Some(owner) = self.look_up(target).await? {
                        self.check_name(authority, call.need, Target::Held(&owner))?;
                    }
                }
                if let (true, Target::Account(account)) = (call.needs_aliases, call.target) {
                    for alias in self.directory.aliases(account).await? {
                        self.check_name(authority, call.need, Target::Held(&alias))?;
                    }
                }
                Ok(())
            }
        }
    }

    fn check_name(&self, authority: &Authority, need: Need, target: Target<'_>) -> Result<(), StoreError> {
        require(match target {
            Target::Site => authority.covers(None),
            Target::Domain(name) => authority.covers(Some(name)),
            // An id cannot be guessed; its account's address is checked after the lookup.
            Target::OwnDomains | Target::Account(AccountSelector::Id(_)) => true,
            Target::Account(AccountSelector::Address(address))
            | Target::Held(address)
            | Target::New(address) => {
                let mut spellings = Address::candidates(address.as_str()).into_iter();
                authority.covers(DomainName::of(address).as_ref())
                    && (need == Need::View || !spellings.any(|spelling| self.privileged.contains(&spelling)))
            }
        })
    }

    /// Returns the login address of the account behind a target, if there is one.
    async fn look_up(&self, target: Target<'_>) -> Result<Option<Address>, StoreError> {
        match target {
            Target::Site | Target::OwnDomains => Ok(None),
            Target::Account(account) => self.directory.login_address(account).await.map(Some),
            Target::Held(address) => self.directory.holder(address).await.map(Some),
            // Otherwise the call could bring back a removed domain, without its limits.
            Target::Domain(name) => self.directory.require_domain(name).await.map(|()| None),
            Target::New(address) => match DomainName::of(address) {
                Some(name) => self.directory.require_domain(&name).await.map(|()| None),
                None => Ok(None),
            },
        }
    }
}
