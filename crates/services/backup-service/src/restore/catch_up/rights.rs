//! Catches up with the rights on an account's mailboxes. Mailboxes and grantees are matched by ID, since either may have been renamed.

use std::collections::BTreeMap;

use mailstore::address::Address;
use mailstore::command::{Command, MailboxCommand};
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::rights::{Grant, GrantChange, Grantee, Rights};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, Stage, merge};
use crate::restore::target::Target;

/// Grants by the present name of their mailbox, and by the grantee's ID or else its wildcard.
type Grants = BTreeMap<(MailboxName, Option<AccountId>, Option<Address>), Grant>;

impl CatchUp<'_> {
    /// Applies changed rights in [`Stage::Access`], and new ones later, when their mailboxes and grantees exist.
    pub(super) async fn merge_rights(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let abandoned = saved_grants(&sides.saved.state.rows, target)?;
        let at_fork = sides
            .ancestor
            .map(|rows| saved_grants(rows, target))
            .transpose()?;
        let present = by_key(read::all_grants(&target.rows)?);
        let all = BTreeMap::from_iter(abandoned.iter().chain(&present));
        for (key, Grant { to, .. }) in all {
            let rights_in = |grants: &Grants| {
                grants
                    .get(key)
                    .map_or([Rights::NONE; 2], |grant| [grant.rights, grant.denied])
            };
            let new @ [rights, denied] = rights_in(&abandoned);
            let is_urgent = present.contains_key(key) || denied != Rights::NONE;
            let what = format!(
                "access rights of {} on {}",
                to.address().as_ref().map_or("anyone", Address::as_str),
                key.0
            );
            if (stage == Stage::Access && !is_urgent)
                || !merge::is_due(
                    target,
                    &what,
                    at_fork.as_ref().map(rights_in).as_ref(),
                    &new,
                    &rights_in(&present),
                )
            {
                continue;
            }
            if !present.contains_key(key) && !self.exists(to).await? {
                if stage != Stage::Access {
                    target.conflict(format!("{what}: the grantee has no account here"));
                }
                continue;
            }
            for (denied, added) in [(true, denied), (false, rights)] {
                let change = GrantChange {
                    mailbox: key.0.clone(),
                    to: to.clone(),
                    denied,
                    removed: Rights::ALL,
                    added,
                };
                let outcome = self
                    .restorer
                    .change(target, Command::Mailbox(MailboxCommand::Grant(change)))
                    .await;
                target.record(&what, outcome)?;
            }
        }
        Ok(())
    }

    async fn exists(&self, grantee: &Grantee) -> Result<bool, StoreError> {
        match grantee {
            Grantee::Anyone => Ok(true),
            Grantee::Domain(name) => Ok(!self.findings.lock().removed_domains.contains(name)),
            Grantee::Account { account, .. } => {
                Ok(self.is_dry_run() || self.restorer.service.existing_account(*account).await?.is_some())
            }
        }
    }
}

/// Returns the grants on those mailboxes of a saved state that the present account has.
fn saved_grants(rows: &MemoryRows, target: &Target) -> Result<Grants, StoreError> {
    let mut grants = Vec::new();
    for (name, grant) in read::all_grants(rows)? {
        let mailbox = read::mailbox(rows, &MailboxRef::Name(name))?;
        let here = mailbox.and_then(|mailbox| target.counterparts.get(&mailbox.id));
        grants.extend(here.map(|here| (here.name.clone(), grant)));
    }
    Ok(by_key(grants))
}

fn by_key(grants: Vec<(MailboxName, Grant)>) -> Grants {
    let keyed = grants.into_iter().map(|(mailbox, grant)| {
        let key = match grant.to.account() {
            Some(account) => (mailbox, Some(account), None),
            None => (mailbox, None, grant.to.address()),
        };
        (key, grant)
    });
    keyed.collect()
}
