//! Catches up with the rights on an account's mailboxes. Mailboxes and grantees are matched by ID, since either may have been renamed.

use std::collections::BTreeMap;

use mailstore::address::Address;
use mailstore::command::{Command, MailboxCommand};
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::rights::{Grant, GrantChange, Grantee, Rights};
use mailstore::{AccountId, MailboxId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, Stage};
use crate::restore::secured::is_secured_since;
use crate::restore::setting::Setting;
use crate::restore::target::Target;
use crate::show::own_mailboxes;

/// Grants by the present name of their mailbox, and by the grantee's ID or else its wildcard.
type Grants = BTreeMap<(MailboxName, Option<AccountId>, Option<Address>), Grant>;

impl CatchUp<'_> {
    /// Applies changed rights in [`Stage::Access`], and new ones later, when their grantees exist.
    pub(super) async fn merge_rights(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let abandoned = saved_grants(&sides.saved.state.rows, target)?;
        let at_fork = sides.ancestor.map(|rows| saved_grants(rows, target)).transpose()?;
        let present = by_key(read::all_grants(&target.rows)?);
        let is_trusted = !is_secured_since(&sides.saved.state.rows, target)?;
        // Whether each saved mailbox is the present one, or only has its name.
        let mut is_same = BTreeMap::new();
        for (saved, _) in own_mailboxes(&sides.saved.state.rows)? {
            let here = target.counterparts.get(&saved.id);
            is_same.extend(here.map(|here| (here.name.clone(), !target.namesakes.contains(&saved.id))));
        }
        for (key @ (mailbox, ..), Grant { to, .. }) in
            abandoned.iter().chain(&present).collect::<BTreeMap<_, _>>()
        {
            let rights_in = |grants: &Grants| {
                grants.get(key).map_or([Rights::NONE; 2], |grant| [grant.rights, grant.denied])
            };
            let new @ [rights, denied] = rights_in(&abandoned);
            let old @ [old_rights, old_denied] = rights_in(&present);
            let is_namesake = is_same.get(mailbox) == Some(&false);
            if new == old
                || (stage == Stage::Access
                    && (is_namesake || (!present.contains_key(key) && denied == Rights::NONE)))
            {
                continue;
            }
            let what = Setting::Rights(mailbox.clone(), to.address()).to_string();
            let wanted = match at_fork.as_ref().map(rights_in) {
                Some(at_fork) if is_trusted && !is_namesake && at_fork == old => new,
                Some(at_fork) if !is_namesake && at_fork == new => continue,
                _ if !is_same.contains_key(mailbox) => continue,
                // The mailbox is about to hold the mail of both histories.
                _ => {
                    target.conflict(format!("{what}: \"{old_rights}\" here and \"{rights}\" in the backup; only what both allow stays"));
                    [old_rights.without(Rights::ALL.without(rights)), old_denied.with(denied)]
                }
            };
            if wanted != old && (present.contains_key(key) || self.exists(to).await?) {
                let outcome = self.set_rights(target, mailbox, to, wanted).await;
                target.record(&what, outcome)?;
            } else if wanted != old && stage != Stage::Access {
                target.conflict(format!("{what}: the grantee has no account here"));
            }
        }
        Ok(())
    }

    /// Gives a new mailbox the rights of a saved one. It fails if an inherited right stays, since the mail would be exposed.
    pub(super) async fn replace_inherited_rights(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        saved: MailboxId,
        here: &Mailbox,
    ) -> Result<(), StoreError> {
        let mut grants = read::grants_on(&sides.saved.state.rows, saved)?;
        for inherited in read::grants_on(&target.rows, here.id)? {
            self.set_rights(target, &here.name, &inherited.to, [Rights::NONE; 2]).await?;
        }
        if is_secured_since(&sides.saved.state.rows, target)? {
            return Ok(());
        }
        // Denials come first, in case this is interrupted.
        grants.sort_by_key(|grant| grant.denied == Rights::NONE);
        for grant in grants {
            if self.exists(&grant.to).await? {
                let outcome =
                    self.set_rights(target, &here.name, &grant.to, [grant.rights, grant.denied]).await;
                target
                    .record(&Setting::Rights(here.name.clone(), grant.to.address()).to_string(), outcome)?;
            }
        }
        Ok(())
    }

    async fn set_rights(
        &self,
        target: &Target,
        mailbox: &MailboxName,
        to: &Grantee,
        [rights, denied]: [Rights; 2],
    ) -> Result<(), StoreError> {
        for (denied, added) in [(true, denied), (false, rights)] {
            let change =
                GrantChange { mailbox: mailbox.clone(), to: to.clone(), denied, removed: Rights::ALL, added };
            self.restorer.change(target, Command::Mailbox(MailboxCommand::Grant(change))).await?;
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
