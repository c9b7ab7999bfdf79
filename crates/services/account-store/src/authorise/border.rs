//! The borders within which mailboxes are shared (`mailstore::sharing`).

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use mailstore::address::Address;
use mailstore::ports::{AclEntry, Caller};
use mailstore::rights::{Grant, GrantChange, Grantee, Rights};
use mailstore::sharing::{Party, SharingPolicy, SharingRules, Visitor};
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;
use topology::FeatureLevel;

use super::lookup::User;
use crate::store::AccountStore;
use crate::tables;

/// Maximum number of grantees that one list looks up at the same time.
const LOOKUPS_AT_ONCE: usize = 32;

/// The site's settings for sharing.
#[derive(Clone, Debug, Default)]
pub struct SharingOptions {
    /// The policy of domains without their own. `None` means within the domain, but anywhere in an upgraded cluster.
    pub policy: Option<SharingPolicy>,
    /// The owner of the public folders.
    pub public_account: Option<Address>,
}

impl AccountStore {
    pub(super) fn sharing_rules(&self) -> SharingRules {
        let options = &self.options().sharing;
        let founding_level = self.replication().known_topology().map(|known| known.founding_level);
        let default = if founding_level >= Some(FeatureLevel::TENANTS) {
            SharingPolicy::Domain
        } else {
            SharingPolicy::Anywhere
        };
        SharingRules {
            policy: options.policy.unwrap_or(default),
            public_account: options.public_account.clone(),
        }
    }

    /// Returns the side of an account in any group; `None` if it does not exist.
    async fn party(&self, account: AccountId) -> Result<Option<Party>, StoreError> {
        Ok(self.look_up(account, |_| true).await?.map(|user| user.party))
    }

    /// Returns a user as the visitor of an account.
    ///
    /// # Errors
    /// [`Rejection::NoSuchMailbox`] if the user no longer exists, or if their group is unavailable.
    pub fn visitor(&self, owner: AccountId, user: AccountId) -> BoxFuture<'_, Result<Visitor, StoreError>> {
        Box::pin(async move {
            if owner == user {
                return Ok(Visitor::unrestricted(user));
            }
            let party = self.while_leading(owner, self.party(user)).await?;
            Ok(Visitor {
                account: user,
                party: party.ok_or(Rejection::NoSuchMailbox)?,
                rules: self.sharing_rules(),
            })
        })
    }

    /// Returns whether a user is on the same side of every border as an account, in any groups.
    ///
    /// # Errors
    /// If the group of either is unavailable.
    pub async fn is_within_borders(&self, owner: AccountId, user: AccountId) -> Result<bool, StoreError> {
        if owner == user {
            return Ok(true);
        }
        let parties = self.party(owner).await?.zip(self.party(user).await?);
        Ok(parties.is_some_and(|(owner, user)| owner.shares_with(&user)))
    }

    /// Returns whether the borders let a grant by this side take effect for anybody.
    async fn reaches(&self, from: &Party, to: &Grantee) -> Result<bool, StoreError> {
        Ok(match to {
            Grantee::Anyone => from.allows(from.domain.as_ref()),
            Grantee::Domain(domain) => from.allows(Some(domain)),
            Grantee::Account { account, .. } => {
                self.party(*account).await?.is_some_and(|user| from.shares_with(&user))
            }
        })
    }

    /// Checks that an ACL change stays within the borders of the owner and of the user who makes it. An existing entry can always be
    /// reduced.
    ///
    /// # Errors
    /// [`Rejection::NoSuchAddress`], so that a user beyond the border seems not to exist.
    pub(super) async fn check_grantee(
        &self,
        caller: &Caller,
        change: &GrantChange,
    ) -> Result<(), StoreError> {
        if change.added == Rights::NONE
            && (change.to.account().is_none() || self.is_listed(caller.owner, change).await?)
        {
            return Ok(());
        }
        self.while_leading(caller.owner, self.check_borders(caller, change)).await
    }

    async fn check_borders(&self, caller: &Caller, change: &GrantChange) -> Result<(), StoreError> {
        let owner = self.party(caller.owner).await?.ok_or(Rejection::NoSuchMailbox)?;
        let mut is_allowed = self.reaches(&owner, &change.to).await?;
        if is_allowed && caller.actor != caller.owner {
            let actor = self.visitor(caller.owner, caller.actor).await?.party;
            is_allowed = match change.to {
                // It would reach as far as the owner does.
                Grantee::Anyone => {
                    actor.policy == SharingPolicy::Anywhere
                        || (!owner.is_public && owner.policy != SharingPolicy::Anywhere)
                }
                _ => self.reaches(&actor, &change.to).await?,
            };
        }
        if is_allowed { Ok(()) } else { Err(Rejection::NoSuchAddress.into()) }
    }

    /// Returns whether the ACL has an entry for the grantee of a change.
    async fn is_listed(&self, owner: AccountId, change: &GrantChange) -> Result<bool, StoreError> {
        let mailbox = change.mailbox.clone();
        let access = self.read_account(owner, move |rows| {
            tables::access(rows, &Visitor::unrestricted(owner), Some(&mailbox))
        });
        let mut grants = access.await?.mailboxes.into_iter().flat_map(|mailbox| mailbox.grants);
        Ok(grants.any(|grant| grant.to.is_same(&change.to)))
    }

    /// Gives the grantees in an account's ACLs their present addresses. One keeps the stored address if they are gone, do not answer,
    /// or lie beyond a border of the owner or the reader: a new address there is the business of another customer.
    ///
    /// # Errors
    /// If the group of the owner or the reader is unavailable.
    pub fn show_grantees<'a>(
        &'a self,
        owner: AccountId,
        reader: AccountId,
        grants: &'a mut [Grant],
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let accounts: BTreeSet<_> = grants.iter().filter_map(|grant| grant.to.account()).collect();
            if accounts.is_empty() {
                return Ok(());
            }
            let owner = self.party(owner).await?.ok_or(Rejection::NoSuchAccount)?;
            let reader = self.party(reader).await?.ok_or(Rejection::NoSuchAccount)?;
            let lookups: Vec<_> = accounts.into_iter().map(|account| self.grantee(account)).collect();
            let found: Vec<_> = stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).collect().await;
            let users: BTreeMap<_, _> = found.into_iter().flatten().collect();
            let sees =
                |side: &Party, user: &User| side.domain == user.party.domain || side.shares_with(&user.party);
            for grant in grants {
                if let Grantee::Account { account, address } = &mut grant.to
                    && let Some(user) = users.get(&*account)
                    && sees(&owner, user)
                    && sees(&reader, user)
                {
                    address.clone_from(&user.address);
                }
            }
            Ok(())
        })
    }

    /// Returns a grantee as they are now. A cached address could be that of its next holder already.
    async fn grantee(&self, account: AccountId) -> Option<(AccountId, User)> {
        let lookup = Box::pin(self.look_up(account, |_| false));
        let found = self.silent_groups().wait_for(self.group_of(account), lookup).await;
        match found.unwrap_or(Err(StoreError::unavailable("the group does not respond"))) {
            Ok(user) => Some((account, user?)),
            Err(error) => {
                tracing::info!(grantee = %account, %error, "failed to look up a grantee; listing their stored address");
                None
            }
        }
    }

    /// Returns the ACL entries of an account's mailboxes, ordered by mailbox.
    ///
    /// # Errors
    /// [`Rejection::NoSuchAccount`], or if the group of the account or of a grantee is unavailable.
    pub fn acl_entries(&self, account: AccountId) -> BoxFuture<'_, Result<Vec<AclEntry>, StoreError>> {
        Box::pin(async move {
            let grants = self.read_messages(account, u64::MAX, |rows| Ok(read::all_grants(rows)?)).await?;
            let owner = self.party(account).await?.ok_or(Rejection::NoSuchAccount)?;
            let mut entries = Vec::with_capacity(grants.len());
            let (mailboxes, mut grants): (Vec<_>, Vec<_>) = grants.into_iter().unzip();
            self.show_grantees(account, account, &mut grants).await?;
            for (mailbox, grant) in mailboxes.into_iter().zip(grants) {
                entries.push(AclEntry {
                    is_blocked: !self.reaches(&owner, &grant.to).await?,
                    mailbox,
                    to: grant.to.address(),
                    account: grant.to.account(),
                    rights: grant.rights,
                    denied: grant.denied,
                });
            }
            entries.sort_by(|one, other| one.mailbox.cmp(&other.mailbox));
            Ok(entries)
        })
    }
}
