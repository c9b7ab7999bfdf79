//! Mailboxes of other accounts, as scripts name them.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::namespace::split_shared;
use mailstore::query::MailboxRef;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use crate::incoming::Owner;

/// The reason given for an unknown owner, a missing mailbox and missing rights alike (RFC 4314 §6).
pub(crate) const NO_ACCESS: &str = "it does not exist or the account lacks the rights";

/// Maximum number of shared mailboxes that `mailboxexists` looks up for one message. Others count as missing.
const LOOKUPS_MAX: usize = 32;

/// The shared mailboxes that scripts test with `mailboxexists`. A script cannot wait for another group, so a name counts as
/// missing at first; it is looked up after the run, and the scripts run again if it exists.
#[derive(Default)]
pub struct SharedMailboxes {
    public_account: Option<Address>,
    exists: BTreeMap<MailboxName, bool>,
    pending: BTreeSet<MailboxName>,
}

impl SharedMailboxes {
    pub(super) fn new(public_account: Option<Address>) -> Self {
        Self { public_account, ..Self::default() }
    }

    /// Returns whether the mailbox is known to take messages from the user's scripts (RFC 5490 §3.1).
    pub(super) fn exists(&mut self, name: MailboxName) -> bool {
        if let Some(exists) = self.exists.get(&name) {
            return *exists;
        }
        let is_shared = split_shared(&name, self.public_account.as_ref()).is_some();
        if is_shared && self.exists.len() + self.pending.len() < LOOKUPS_MAX {
            self.pending.insert(name);
        }
        false
    }

    /// Looks up the names that were tested since the last call. Returns whether one exists, so that the scripts have to run again.
    pub(super) async fn look_up(&mut self, user: Owner<'_>) -> Result<bool, StoreError> {
        let mut has_changed = false;
        for name in std::mem::take(&mut self.pending) {
            let exists = match self.resolve(user, &name).await? {
                None => false,
                Some((owner, name)) if owner == user.account => {
                    let own = user.query(move |rows| Ok(read::mailbox(rows, &MailboxRef::Name(name))?));
                    own.await?.is_some_and(|mailbox| !mailbox.is_virtual)
                }
                Some((owner, name)) => {
                    let router = user.store.router()?;
                    let may_file = router.may_file_into(owner, user.account, &name);
                    user.store.while_leading(user.account, may_file).await?
                }
            };
            self.exists.insert(name, exists);
            has_changed |= exists;
        }
        Ok(has_changed)
    }

    /// Returns the account that a shared name leads to, which may be the user's own, and the name of the mailbox there.
    pub(super) async fn resolve(
        &self,
        user: Owner<'_>,
        name: &MailboxName,
    ) -> Result<Option<(AccountId, MailboxName)>, StoreError> {
        let Some((address, rest)) = split_shared(name, self.public_account.as_ref()) else {
            return Ok(None);
        };
        let lookup = async {
            // A renamed account may have its former address as an alias.
            match user.store.router()?.address_holder(&address).await? {
                // Beyond a border, the action fails at once, as for an unknown owner.
                Some(owner) if user.store.is_within_borders(owner, user.account).await? => {
                    Ok(Some(owner).zip(MailboxName::parse(rest).ok()))
                }
                _ => Ok(None),
            }
        };
        user.store.while_leading(user.account, lookup).await
    }
}
