//! Finds the accounts that share mailboxes with a user, and what the user has of them besides their mail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join};
use mailstore::address::Address;
use mailstore::emails::{Selection, State};
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::namespace::{OTHER_USERS, PUBLIC_FOLDERS, split_shared};
use mailstore::query::MailboxTree;
use mailstore::rights::{AccountAccess, Rights};
use mailstore::{AccountId, MailboxId, StoreError};
use tokio::time::timeout;

use crate::error::MethodError;
use crate::ids::{self, MailboxIds};
use crate::login::User;

/// Maximum number of owners in a session, besides the public account.
const OWNERS_MAX: usize = 32;
/// How long a session waits for another account.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);
/// With any of these, an account is not read-only.
const CHANGING: Rights =
    Rights::ALL.without(Rights::LOOKUP.with(Rights::READ).with(Rights::POST).with(Rights::ADMINISTER));

/// An account that shares mailboxes.
#[derive(Clone)]
pub(crate) struct Owner {
    pub(crate) account: AccountId,
    /// The owner's address; `None` if the account has never answered.
    pub(crate) address: Option<Address>,
    pub(crate) is_public: bool,
    pub(crate) is_read_only: bool,
    /// Whether the user is a member of the account, and so may create mailboxes at its top level.
    pub(crate) has_member: bool,
}

impl Owner {
    fn unasked(account: AccountId, address: Option<Address>) -> Self {
        Self { account, address, is_public: false, is_read_only: false, has_member: false }
    }

    pub(crate) fn name(&self) -> String {
        match &self.address {
            _ if self.is_public => PUBLIC_FOLDERS.to_owned(),
            Some(address) => address.to_string(),
            None => ids::account(self.account),
        }
    }
}

/// The accounts that share mailboxes with a user.
#[derive(Default)]
pub(crate) struct Owners {
    pub(crate) found: Vec<Owner>,
    /// Whether the lookup of an address has failed, so that there may be more.
    pub(crate) is_partial: bool,
}

/// A user's rights and subscriptions in another account.
pub(crate) struct Visit {
    pub(crate) rights: BTreeMap<MailboxId, Rights>,
    /// What precedes the names of its mailboxes in the user's IMAP, where the subscriptions are kept.
    prefix: String,
    /// Without that prefix.
    subscribed: BTreeSet<String>,
    /// If the user is a member, the mailboxes from which they have unsubscribed. They are subscribed to all others.
    unsubscribed: Option<BTreeSet<MailboxId>>,
}

impl Visit {
    pub(crate) fn is_of_member(&self) -> bool {
        self.unsubscribed.is_some()
    }

    pub(crate) fn is_subscribed(&self, id: MailboxId, name: &MailboxName) -> bool {
        match &self.unsubscribed {
            Some(unsubscribed) => !unsubscribed.contains(&id),
            None => self.subscribed.contains(name.as_str()),
        }
    }

    /// Returns the name under which the user subscribes to a mailbox.
    pub(crate) fn subscription(&self, name: &MailboxName) -> Result<MailboxName, StoreError> {
        Ok(MailboxName::parse(&format!("{}{name}", self.prefix)).map_err(mailstore::Rejection::from)?)
    }

    /// Turns the owner's state of the mailboxes into the user's, or back. After a change of the subscriptions, earlier states are unknown.
    pub(crate) fn convert(&self, state: State) -> State {
        let hashes: Vec<_> = match &self.unsubscribed {
            // No mailbox has the ID 0, which stands for the membership itself.
            Some(ids) => {
                ids.iter().map(|id| id.0).chain([0]).map(|id| blake3::hash(&id.to_be_bytes())).collect()
            }
            None => self.subscribed.iter().map(|name| blake3::hash(name.as_bytes())).collect(),
        };
        let numbers =
            hashes.iter().map(|hash| u64::from_be_bytes(std::array::from_fn(|index| hash.as_bytes()[index])));
        State(numbers.fold(state.0, |state, number| state ^ number))
    }
}

pub(crate) fn silent_owner() -> MethodError {
    MethodError::unavailable("the owner of a shared mailbox does not answer")
}

impl User {
    /// Returns the user in the account with this ID, if it can be one of theirs. The storage decides at each call whether it is.
    pub(crate) fn named_account(&self, id: &str) -> Option<Self> {
        Some(self.in_account(ids::parse_account(id)?))
    }

    pub(crate) fn mailbox_ids(&self) -> MailboxIds {
        let shared_by = self.is_guest().then_some(self.owner);
        MailboxIds { shared_by }
    }

    /// Fails with `accountNotFound` unless the account is the user's own, or shares something with them.
    pub(crate) async fn check_account(&self) -> Result<(), MethodError> {
        if self.is_guest() { self.snapshot(Selection::default()).await.map(drop) } else { Ok(()) }
    }

    /// Returns `None` in the user's own account.
    pub(crate) async fn visit(&self) -> Result<Option<Visit>, MethodError> {
        if !self.is_guest() {
            return Ok(None);
        }
        let home = self.at_home();
        let (access, tree) = try_join(self.access(), home.tree()).await?;
        // As the other calls do, whether or not the owner exists.
        if access.mailboxes.is_empty() {
            return Err(MethodError::bare("accountNotFound"));
        }
        let prefix = if self.service.options.public_account.as_ref() == Some(&access.owner) {
            format!("{PUBLIC_FOLDERS}{SEPARATOR}")
        } else {
            format!("{OTHER_USERS}{SEPARATOR}{}{SEPARATOR}", access.owner)
        };
        let subscribed = tree
            .entries
            .iter()
            .filter(|entry| entry.subscribed)
            .filter_map(|entry| entry.name.as_str().strip_prefix(&prefix));
        let unsubscribed = tree.unsubscribed.iter().filter(|(account, _)| *account == self.owner);
        let unsubscribed = unsubscribed.map(|(_, mailbox)| *mailbox).collect();
        Ok(Some(Visit {
            unsubscribed: if tree.memberships.contains(&self.owner) { Some(unsubscribed) } else { None },
            rights: access.mailboxes.iter().map(|one| (one.mailbox.id, one.rights)).collect(),
            subscribed: subscribed.map(str::to_owned).collect(),
            prefix,
        }))
    }

    /// Returns the public account, the accounts that have the user as a member, the owners to whom the user subscribes, and then those
    /// who have granted by name.
    pub(crate) async fn owners(&self) -> Result<Owners, MethodError> {
        let tree = self.tree().await?;
        let public = self.service.options.public_account.as_ref();
        let subscribed = tree.entries.iter().filter(|entry| entry.subscribed && entry.mailbox.is_none());
        let subscribed: BTreeSet<_> =
            subscribed.filter_map(|entry| Some(split_shared(&entry.name, None)?.0)).collect();
        let addresses = public.into_iter().chain(subscribed.iter().take(OWNERS_MAX));
        let named = join_all(addresses.map(|address| self.owner_at(address))).await;
        let is_partial = named.iter().any(Result::is_err);
        let granting = tree.sharers.iter().map(|account| Owner::unasked(*account, None));
        let mut seen = BTreeSet::from([self.account()]);
        let mut candidates: Vec<_> = named
            .into_iter()
            .filter_map(|owner| owner.ok().flatten())
            .chain(granting)
            .filter(|owner| seen.insert(owner.account))
            .collect();
        let memberships: BTreeSet<_> = tree.memberships.iter().copied().collect();
        candidates.sort_by_key(|owner| {
            let is_public = public.is_some() && owner.address.as_ref() == public;
            (!is_public, !memberships.contains(&owner.account))
        });
        candidates.truncate(OWNERS_MAX + usize::from(public.is_some()));
        let asked = join_all(candidates.into_iter().map(|owner| self.confirm(owner))).await;
        let mut found: Vec<_> = asked.into_iter().flatten().collect();
        for owner in &mut found {
            owner.has_member = memberships.contains(&owner.account);
        }
        self.session.share.owners.lock().clone_from(&found);
        Ok(Owners { found, is_partial })
    }

    /// Fails if the address cannot be looked up and the session does not know it.
    async fn owner_at(&self, address: &Address) -> Result<Option<Owner>, MethodError> {
        match timeout(PATIENCE, self.service.parts.authentication.account_at(address)).await {
            Ok(Ok(account)) => Ok(account.map(|account| Owner::unasked(account, Some(address.clone())))),
            _ => self
                .known_owner(|owner| owner.address.as_ref() == Some(address))
                .map(Some)
                .ok_or_else(silent_owner),
        }
    }

    /// Returns `None` if the owner shares nothing. One who does not answer stays, since a client would delete its copy of their mail.
    async fn confirm(&self, mut owner: Owner) -> Option<Owner> {
        match timeout(PATIENCE, self.in_account(owner.account).access()).await {
            Ok(Ok(access)) => {
                let rights =
                    access.mailboxes.iter().filter(|one| !one.mailbox.is_virtual).map(|one| one.rights);
                owner.is_read_only = !rights.reduce(Rights::with)?.intersects(CHANGING);
                owner.address = Some(access.owner);
            }
            Ok(Err(StoreError::Rejected(_))) => return None,
            Ok(Err(_)) | Err(_) => {
                tracing::debug!(owner = %owner.account, "an account that shares mailboxes does not answer; it stays in the session");
                owner = self.known_owner(|known| known.account == owner.account).unwrap_or(owner);
            }
        }
        owner.is_public = owner.address.is_some() && owner.address == self.service.options.public_account;
        Some(owner)
    }

    fn known_owner(&self, is_wanted: impl Fn(&Owner) -> bool) -> Option<Owner> {
        self.session.share.owners.lock().iter().find(|owner| is_wanted(owner)).cloned()
    }

    async fn access(&self) -> Result<AccountAccess, StoreError> {
        let mail = &self.service.parts.mail;
        self.call("access", |caller| async move { mail.access(&caller, None).await }).await
    }

    async fn tree(&self) -> Result<Arc<MailboxTree>, StoreError> {
        let mail = &self.service.parts.mail;
        self.call("mailbox_tree", |caller| async move { mail.mailbox_tree(&caller, None).await }).await
    }
}
