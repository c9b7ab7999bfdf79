//! Restores an account's data other than messages. A rejected part is reported and does not stop the others.

use std::collections::{BTreeMap, BTreeSet};

use account_store::tables;
use mailstore::address::Address;
use mailstore::annotation::{Annotate, AnnotationChange};
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand, NewDelivery};
use mailstore::domain::DomainName;
use mailstore::forwarding::{Forward, ForwardingCommand};
use mailstore::login::AppPasswordError;
use mailstore::members::{MembersCommand, MembersError};
use mailstore::plural::counted;
use mailstore::ports::backup::RestoreSelection;
use mailstore::ports::{AccountExtras, Administration, Import, ImportedAnnotation, ImportedGrant};
use mailstore::rights::{Grantee, Rights};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::counterparts::Counterparts;
use super::lease::LEASE_KEY;
use super::parts::{Part, labelled_grants, parts_of};
use super::secured::{LEFT_OUT, is_secured_since};
use super::setting::Setting;
use super::target::Target;
use super::{Restorer, Saved};
use crate::show::own_mailboxes;

/// Rejections which mean that an earlier attempt already made the change.
const ALREADY_APPLIED: [Rejection; 3] =
    [Rejection::MailboxExists, Rejection::DecisionConflict, Rejection::AppPassword(AppPasswordError::Exists)];

impl Restorer {
    /// Gives an account that is being created all parts of the saved one.
    ///
    /// # Errors
    /// When the storage does not respond, so that the restore has to be repeated.
    pub(super) async fn add_extras(&self, target: &mut Target, saved: Saved<'_>) -> Result<(), StoreError> {
        self.find_grantees(target, saved).await?;
        let rows = &saved.state.rows;
        let is_copy = is_copy(target, saved);
        let mut tracking_records = read::tracking_records(rows)?;
        tracking_records.retain(|record| record.key != LEASE_KEY);
        if !tracking_records.is_empty() {
            let remember =
                MessageCommand::Deliver(NewDelivery { tracking_records, ..NewDelivery::default() });
            let part = Part::Commands(vec![Command::Message(remember)]);
            self.add_part(target, "state of vacation and duplicate", part).await?;
        }
        // These were restored with their subscriptions.
        let mailboxes: BTreeSet<_> =
            own_mailboxes(rows)?.into_iter().map(|(mailbox, _)| mailbox.name).collect();
        let is_restored = |command: &Command| match command {
            Command::Mailbox(MailboxCommand::Subscribe { name, .. }) => mailboxes.contains(name),
            _ => false,
        };
        for (what, part) in parts_of(rows, target.id, is_copy, &Counterparts::new())? {
            let is_present = matches!(&part, Part::Commands(commands) if commands.iter().all(is_restored));
            if !is_present && !matches!(part, Part::Initial(_)) && !target.withholds(&what) {
                self.add_part(target, &what.to_string(), part).await?;
            }
        }
        if is_copy {
            target.note(
                "a copy under another address gets no aliases, access rights, forward, vacation reply or outgoing queue",
            );
            if !read::members(rows)?.is_empty() {
                target.note("the copy has no members");
            }
        } else if !self.request.is_dry_run {
            self.add_annotations_of_others(target, saved).await?;
        }
        if !is_copy {
            self.add_queue(target, saved, None).await?;
        }
        list_omissions(target, rows, is_copy)
    }

    /// Restores the private annotations that other users have on the account's shared mailboxes.
    async fn add_annotations_of_others(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
    ) -> Result<(), StoreError> {
        for (author, annotations) in read::annotations_of_others(&saved.state.rows, saved.id)? {
            let Some(author) = self.successor_of(author, None).await? else {
                target.note("private annotations of users who have no account here are left out");
                continue;
            };
            let annotate = |annotation: ImportedAnnotation| {
                Command::Mailbox(MailboxCommand::Annotate(Annotate {
                    mailbox: annotation.mailbox,
                    user: author.id,
                    changes: vec![AnnotationChange {
                        entry: annotation.entry,
                        value: Some(annotation.value),
                    }],
                    special_use: None,
                    search: None,
                }))
            };
            let part = Part::Commands(annotations.into_iter().map(annotate).collect());
            self.add_part(target, &format!("annotations of {}", author.address), part).await?;
        }
        Ok(())
    }

    /// Brings the parts of a partially restored account up to date, by a three-way merge with the state that was restored.
    /// It overwrites no change that was made here, and removes nothing.
    pub(super) async fn merge_extras(&self, target: &mut Target, saved: Saved<'_>) -> Result<(), StoreError> {
        self.find_grantees(target, saved).await?;
        let id = target.id;
        let is_copy = is_copy(target, saved);
        let by_name = |rows, counterparts| {
            parts_of(rows, id, is_copy, counterparts)
                .map(|parts| parts.into_iter().collect::<BTreeMap<_, _>>())
        };
        let unchanged = Counterparts::new();
        let here = by_name(&target.rows, &unchanged)?;
        let mut base = target.base.as_ref().map(|base| by_name(base, &target.counterparts)).transpose()?;
        let is_secured = is_secured_since(&saved.state.rows, target)?;
        for (what, part) in parts_of(&saved.state.rows, id, is_copy, &target.counterparts)? {
            let current = here.get(&what);
            let restored = base.as_mut().map(|base| base.remove(&what));
            if current == Some(&part) || target.withholds(&what) {
                continue;
            }
            if is_secured && what.properties(Some(&part)).outlives_password {
                target.note(&format!("{what}: {LEFT_OUT}"));
                continue;
            }
            let is_untouched = restored.as_ref().is_some_and(|restored| restored.as_ref() == current);
            let is_missing_grant = current.is_none() && matches!(part, Part::Grant(_));
            // An alias that the first restore could not add looks the same as one that was removed here. Of two times, the later wins.
            if is_untouched
                || matches!(what, Setting::LastLogin | Setting::LastUse | Setting::Secured)
                || matches!(part, Part::Alias(_))
                // The account refuses a member who has been removed here.
                || matches!(part, Part::Member(..))
                || (is_missing_grant && self.has_new_grantee(&part).await?)
            {
                self.add_part(target, &what.to_string(), part).await?;
            } else if is_missing_grant || restored.flatten() != Some(part) {
                target.fail(format!(
                    "{what}: differs from the backup and is left alone, since it may have been changed here"
                ));
            }
        }
        for (what, part) in base.unwrap_or_default() {
            if here.get(&what) == Some(&part) {
                target.fail(format!("{what}: had been removed by the time of this state, and is kept"));
            }
        }
        if target.is_outdated && !is_copy {
            self.add_queue(target, saved, None).await?;
        }
        if target.is_outdated { list_omissions(target, &saved.state.rows, is_copy) } else { Ok(()) }
    }

    /// Returns whether a grant is for an account that this restore creates, so that nobody can have revoked it here.
    async fn has_new_grantee(&self, part: &Part) -> Result<bool, StoreError> {
        let Part::Grant(ImportedGrant { to: Some(to), .. }) = part else {
            return Ok(false);
        };
        let grantee = self.service.account_with(to).await?;
        if grantee.is_none() && Grantee::for_wildcard(to).is_some() {
            return Ok(false);
        }
        // If there is none, adding the grant fails with that reason.
        Ok(grantee.is_none_or(|grantee| grantee.restoration.is_some() && grantee.created >= self.began))
    }

    /// Gives an account the aliases that the saved one had.
    pub(super) async fn add_aliases(&self, target: &mut Target, saved: Saved<'_>) -> Result<(), StoreError> {
        for alias in tables::account_info(&saved.state.rows)?.aliases {
            self.add_part(target, &format!("alias {alias}"), Part::Alias(alias)).await?;
        }
        Ok(())
    }

    async fn add_part(&self, target: &mut Target, what: &str, part: Part) -> Result<(), StoreError> {
        if self.may_cross_border(target, &part).await? {
            target.fail(format!(
                "{what}: left out, because its domain is gone, or was created or changed after this backup; add it again if \
                 the domain still has the same customer"
            ));
            return Ok(());
        }
        let access = self.access_through(&part);
        match self.store_part(target, part).await {
            Ok(()) => {
                access.iter().for_each(|note| target.note(note));
                Ok(())
            }
            Err(StoreError::Rejected(rejection @ Rejection::Members(MembersError::WasRemoved))) => {
                target.note(&format!("{what}: {rejection}"));
                Ok(())
            }
            Err(StoreError::Rejected(rejection)) => {
                // A grantee may be in the part of the backup that cannot be read, and an alias may be freed.
                target.is_partial |= matches!(rejection, Rejection::NoSuchAccount | Rejection::AddressTaken);
                let hint = match rejection {
                    Rejection::AddressTaken => {
                        "; once it is free, repeat the restore or run `facteur alias add`"
                    }
                    Rejection::NoSuchAccount => {
                        "; rights do not pass to another account with that address: restore the grantee, or grant them again"
                    }
                    _ => "",
                };
                target.fail(format!("{what}: {rejection}{hint}"));
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// Says whom a part lets at the account's mail. A restore of all accounts brings everybody back, and lists nobody.
    fn access_through(&self, part: &Part) -> Vec<String> {
        if matches!(self.request.accounts, RestoreSelection::Missing) {
            return Vec::new();
        }
        match part {
            Part::Member(_, address) => vec![format!("{address} has access again, as a member")],
            Part::Grant(grant) if grant.rights != Rights::NONE => {
                let grantee = grant.to.as_ref().map_or("anyone", Address::as_str);
                vec![format!("{grantee} has access to {} again", grant.mailbox)]
            }
            Part::Commands(commands) => commands
                .iter()
                .filter_map(|command| match command {
                    Command::Account(AccountCommand::Forwarding(
                        ForwardingCommand::SetForward(Forward { targets, .. })
                        | ForwardingCommand::MakeTeam { targets, .. },
                    )) => Some(targets),
                    _ => None,
                })
                .flatten()
                .map(|target| format!("{} gets this account's mail again", target.address))
                .collect(),
            Part::Grant(_) | Part::Initial(_) | Part::Alias(_) | Part::Annotation(_) => Vec::new(),
        }
    }

    /// Returns whether a part names another domain than the account's, and that may have passed to another customer.
    async fn may_cross_border(&self, target: &Target, part: &Part) -> Result<bool, StoreError> {
        let named = match part {
            Part::Alias(alias) => alias,
            Part::Grant(ImportedGrant { to: Some(to), rights, .. })
                if Grantee::for_wildcard(to).is_some() && *rights != Rights::NONE =>
            {
                to
            }
            _ => return Ok(false),
        };
        if !self.is_own || DomainName::of(named) == target.step.address.as_ref().and_then(DomainName::of) {
            return Ok(false);
        }
        let is_newer = self.service.router.is_domain_newer(named, target.step.as_of).await?;
        Ok(is_newer != Some(false))
    }

    pub(super) async fn store_part(&self, target: &Target, part: Part) -> Result<(), StoreError> {
        let router = &self.service.router;
        let mut extras = AccountExtras::default();
        match part {
            Part::Alias(alias) if self.request.is_dry_run => {
                let holder = router.address_holder(&alias).await?;
                return if holder.is_some_and(|holder| holder != target.id) {
                    Err(Rejection::AddressTaken.into())
                } else {
                    Ok(())
                };
            }
            _ if self.request.is_dry_run => return Ok(()),
            Part::Alias(alias) => return router.alias_add(&target.selector(), alias).await.map(drop),
            Part::Initial(command) => return self.change(target, Command::Account(command)).await,
            Part::Commands(commands) => {
                for command in commands {
                    match self.change(target, command).await {
                        Err(StoreError::Rejected(rejection)) if ALREADY_APPLIED.contains(&rejection) => {}
                        outcome => outcome?,
                    }
                }
                return Ok(());
            }
            Part::Member(saved, address) => {
                let member = self.member_here(saved, &address).await?;
                let restore = MembersCommand::Restore(member.ok_or(Rejection::NoSuchAccount)?, address);
                return self.change(target, Command::Account(AccountCommand::Members(restore))).await;
            }
            Part::Annotation(annotation) => extras.annotations.push(annotation),
            Part::Grant(mut grant) => {
                if let Some(to) = &mut grant.to {
                    let of_domain = Grantee::for_wildcard(to).and_then(|domain| domain.address());
                    *to = target.grantees.get(to).cloned().or(of_domain).ok_or(Rejection::NoSuchAccount)?;
                }
                extras.rights.push(grant);
            }
        }
        router.import_extras(&target.selector(), extras).await
    }

    /// Returns the account that a saved member has here. It may be a removed one, whose membership resumes when it is brought back.
    pub(super) async fn member_here(
        &self,
        saved: AccountId,
        added_as: &Address,
    ) -> Result<Option<AccountId>, StoreError> {
        let member = match self.successor_of(saved, Some(added_as)).await? {
            None => self.service.existing_account(saved).await?,
            served => served,
        };
        Ok(member.map(|member| member.id))
    }

    /// Finds the addresses that the saved account's grantees have here.
    async fn find_grantees(&self, target: &mut Target, saved: Saved<'_>) -> Result<(), StoreError> {
        if self.request.is_dry_run || is_copy(target, saved) {
            return Ok(());
        }
        for (label, (id, address)) in grantees(saved)? {
            if let Some(successor) = self.successor_of(id, Some(&address)).await? {
                target.grantees.insert(label, successor.address);
            }
        }
        Ok(())
    }
}

/// Returns the accounts that a saved account's ACLs list, with their stored addresses, by their [labels](labelled_grants).
fn grantees(saved: Saved<'_>) -> Result<BTreeMap<Address, (AccountId, Address)>, StoreError> {
    let mut grantees = BTreeMap::new();
    for (_, label, grant) in labelled_grants(&saved.state.rows)? {
        if let (Some(label), Grantee::Account { account, address }) = (label, grant.to) {
            grantees.insert(label, (account, address));
        }
    }
    Ok(grantees)
}

fn is_copy(target: &Target, saved: Saved<'_>) -> bool {
    target.step.address.as_ref() != Some(&saved.account.address)
}

/// Lists the mail that a saved account holds outside its mailboxes.
fn list_omissions(target: &mut Target, rows: &MemoryRows, is_copy: bool) -> Result<(), StoreError> {
    if let Some(transfer) = read::next_transfer(rows)?
        && !is_copy
    {
        let to = transfer.to;
        target.fail(format!(
            "queued transfers not restored, the first to account {to}: they may have arrived already"
        ));
    }
    if is_copy && !tables::account_info(rows)?.forwarding.forward.targets.is_empty() {
        target.note("the copy is an account that passes no mail on: it has neither the forward nor the targets of a team address");
    }
    if is_copy && !read::scripts(rows)?.sizes.is_empty() {
        target.note("the scripts of the copy are inactive; check where they send mail before `facteur sieve activate`");
    }
    if read::has_events(rows)? {
        target.note("webhook events that were still queued are not sent");
    }
    if read::has_imapsieve_events(rows)? {
        target.note("IMAPSIEVE scripts do not run for the changes that were still waiting for them");
    }
    let deleted = read::deleted(rows, None, Timestamp(0), Timestamp(u64::MAX))?.messages.len();
    if deleted > 0 {
        target.note(&format!(
            "left out {}; use --at with a time before the deletion",
            counted(deleted, "deleted message")
        ));
    }
    Ok(())
}
