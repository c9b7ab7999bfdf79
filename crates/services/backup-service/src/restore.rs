//! Restoring accounts, mailboxes and messages.
//!
//! A missing account is created with the UIDs that its mailboxes had, and is not served before the restore ends. An account
//! in use only gains messages that it lacks, under new UIDs. So an interrupted restore, or one from a damaged backup, is
//! completed by repeating it.

mod all;
mod batch;
pub(crate) mod catch_up;
mod counterparts;
mod counters;
mod deferral;
mod extras;
mod lease;
mod mailbox_ids;
mod messages;
mod origins;
pub(crate) mod outlook;
mod parts;
mod point_in_time;
mod present;
mod queue;
mod removed;
mod running_source;
mod secured;
mod setting;
mod share;
mod spread;
mod successor;
mod target;
mod tokens;

use std::sync::Arc;

use account_store::tables;
use backup::{AccountState, Damage, GroupState, Repository};
use mailstore::account::{Account, Credentials, NewAccount, Restoration};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command};
use mailstore::login_method::LoginMethod;
use mailstore::mailbox::Mailbox;
use mailstore::ports::backup::{RestoreDestination, RestoreProgress, RestoreRequest, RestoreSelection};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Rejection, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::error::store_error;
use crate::identity::Resolution;
use crate::service::{BackupService, ProgressSender};
use crate::show::{messages_of, own_mailboxes, uids_of};
use counterparts::{counterparts, follow_only_local_renames};
use counters::ClientKnowledge;
use lease::{LEASE_KEY, RestoreLease};
use messages::Messages;
pub(crate) use outlook::Outlook;
use present::{Present, partition};
use secured::{SECURED_NOTE, UNCHECKED_NOTE, repeat_securing};
use successor::is_served;
use target::{Target, uid_list};

/// A restore request and its progress channel.
pub(crate) struct Restorer {
    service: BackupService,
    repository: Repository,
    /// Whether the backup is this cluster's.
    is_own: bool,
    request: RestoreRequest,
    at: Option<Timestamp>,
    began: Timestamp,
    /// Whether the cluster that wrote the backup is another one, and answers there.
    has_running_source: OnceCell<bool>,
    progress: ProgressSender<RestoreProgress>,
}

/// An account in the backup.
#[derive(Clone, Copy)]
struct Saved<'a> {
    id: AccountId,
    account: &'a Account,
    /// The account's state at the requested time.
    state: &'a AccountState,
    group: &'a GroupState,
    /// The newest state that the account's clients may have seen.
    known: ClientKnowledge<'a>,
    /// The account's purge time, if it is to return as a removed account.
    purge_after: Option<Timestamp>,
}

/// How messages enter the target account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The account is being created: they keep their UIDs.
    Create,
    /// The account was created from a damaged backup, as of this log index: the missing ones go where they were.
    Complete(u64),
    /// The account is in use.
    Add(RestoreDestination),
}

/// A mailbox to restore.
struct WantedMailbox {
    mailbox: Mailbox,
    is_subscribed: bool,
    messages: Messages,
}

impl Restorer {
    pub(crate) fn new(
        service: BackupService,
        repository: Repository,
        request: RestoreRequest,
        progress: ProgressSender<RestoreProgress>,
    ) -> Self {
        Self {
            at: service.as_of(request.at),
            began: service.backups.store.steady_now(),
            is_own: service.last_group(&repository).is_some(),
            has_running_source: OnceCell::new(),
            service,
            repository,
            request,
            progress,
        }
    }

    pub(crate) async fn run(&self, outlook: &Outlook) -> Result<(), StoreError> {
        match &self.request.accounts {
            RestoreSelection::One(account, to) => self.restore_one(account, to.as_ref()).await,
            RestoreSelection::Missing => self.restore_missing(outlook).await,
        }
    }

    async fn restore_one(&self, selector: &AccountSelector, to: Option<&Address>) -> Result<(), StoreError> {
        let (Resolution { id, former }, mut state, group) =
            self.service.find(&self.repository, selector, self.at).await?;
        state.damage.extend(self.unrecorded_mail(state.group).await?);
        let account = tables::account(&state.rows)?;
        let address = &match to {
            Some(to) => to.clone(),
            None => self.default_address(selector, &account).await?,
        };
        let mut target = Target::new(Some(address.clone()), state.as_of, self.progress.clone());
        if let Some(former) = former {
            target.note(&format!(
                "the address has also belonged to account {former}; to get that account's mail, restore its ID with --to"
            ));
        }
        let existing = self.service.account_with(address).await?;
        if to.is_none() && existing.is_none() {
            self.check_not_restored(&account).await?;
            self.check_same_customer(address, state.as_of).await?;
        }
        let is_in_use = existing.as_ref().is_some_and(|existing| !existing.is_being_restored());
        let mut latest = None;
        if !is_in_use {
            latest = self.latest_after(id, &state, &mut target).await?;
            let current = self.current_rows(id).await?;
            let later = latest.iter().map(|latest| &latest.rows).chain([&current]);
            if repeat_securing(&mut state, later, *address != account.address)? {
                target.note(SECURED_NOTE);
            }
        }
        let mut account = tables::account(&state.rows)?;
        target.withholds_passwords =
            to.is_some() && self.copies_served_account(id, address, existing.as_ref()).await?;
        if target.withholds_passwords && account.credentials.login_method() != LoginMethod::MembersOnly {
            account.credentials = Credentials::default();
        }
        // An account in use gets new UIDs, and no client has seen the UIDs of a copy under another address.
        let is_known = *address == account.address && !is_in_use;

        let saved = Saved {
            id,
            account: &account,
            state: &state,
            group: &group,
            known: if is_known { self.known(&state, latest.as_ref()) } else { ClientKnowledge::Nothing },
            purge_after: None,
        };
        let wanted = match self.wanted(&state.rows, &mut target) {
            // The mailbox or message may be in the part that cannot be read.
            Err(_) if state.is_truncated => {
                return Err(store_error(backup::Error::Unrestorable(state.damage.iter().cloned().collect())));
            }
            wanted => wanted?,
        };
        let existing = match existing {
            Some(existing) => Some(existing),
            None => self.create_account(saved, address).await?,
        };
        if let (None, Some(existing)) = (to, &existing) {
            self.check_related(existing, saved).await?;
        }
        let outcome = self.restore(&mut target, saved, existing.as_ref(), wanted).await;
        if is_in_use && outcome.is_ok() {
            self.explain_time(&mut target);
        }
        target.finish(outcome.as_ref().err()).await?;
        outcome
    }

    /// Returns an account's last state in the backup, if an earlier one is being restored.
    async fn latest_after(
        &self,
        id: AccountId,
        state: &AccountState,
        target: &mut Target,
    ) -> Result<Option<AccountState>, StoreError> {
        if self.at.is_none() {
            return Ok(None);
        }
        match self.repository.account_at(id, None).await {
            // For a purged account, this may come from a run before the requested time.
            Ok((latest, _)) => Ok(Some(latest).filter(|latest| latest.as_of >= state.as_of)),
            Err(backup::Error::NoSuchAccount) => Ok(None),
            Err(backup::Error::Unrestorable(_)) => {
                target.note(UNCHECKED_NOTE);
                Ok(None)
            }
            Err(error) => Err(store_error(error)),
        }
    }

    /// Returns the traces of a lost last run or log file in another cluster's backup without manifests.
    async fn unrecorded_mail(&self, group: GroupId) -> Result<Vec<Damage>, StoreError> {
        if self.is_own {
            return Ok(Vec::new());
        }
        let files = self.repository.group(group);
        files.unrecorded_mail(self.at).await.map_err(store_error)
    }

    /// Returns what clients may know of an account, given how it was at the requested time and at the end.
    fn known<'a>(&self, then: &'a AccountState, latest: Option<&'a AccountState>) -> ClientKnowledge<'a> {
        let last = if self.at.is_none() { Some(then) } else { latest };
        match last.filter(|last| !last.is_truncated) {
            Some(last) => ClientKnowledge::Until(last),
            None => ClientKnowledge::Anything(last.unwrap_or(then)),
        }
    }

    async fn current_rows(&self, id: AccountId) -> Result<MemoryRows, StoreError> {
        let group = self.service.router.group_at(id);
        self.service.backups.store.replication().rows_at_leader(group, id).await
    }

    /// Returns the saved account's ID if the whole account is being restored.
    fn whole(&self, saved: AccountId) -> Option<AccountId> {
        self.request.mailbox.is_none().then_some(saved)
    }

    /// Creates an account that is not served yet. Returns `None` in a dry run.
    async fn create_account(
        &self,
        saved: Saved<'_>,
        address: &Address,
    ) -> Result<Option<Account>, StoreError> {
        if *address != saved.account.address {
            self.service.router.check_new_login(address)?;
        }
        if self.request.is_dry_run {
            return match self.service.router.address_holder(address).await? {
                Some(_) => Err(Rejection::AddressTaken.into()),
                None => Ok(None),
            };
        }
        let new = NewAccount {
            address: address.clone(),
            credentials: saved.account.credentials.clone(),
            limits: saved.account.limits,
            mailboxes: Vec::new(),
        };
        let router = &self.service.router;
        let rules = read::login_rules(&saved.state.rows)?;
        let keeps_id = self.keeps_id(saved, address);
        // If a concurrent restore reserves the address first, the second attempt joins in creating its account.
        for _ in 0..2 {
            match router.begin_restoration(self.whole(saved.id), keeps_id, new.clone(), rules.clone()).await {
                Err(StoreError::Rejected(Rejection::AddressTaken)) => {}
                created => {
                    return Ok(Some(router.account_show(&AccountSelector::Id(created?)).await?.account));
                }
            }
        }
        let holder = self.service.account_with(address).await?;
        let is_same = |holder: &Account| self.earlier_restore(holder, saved.id).is_some();
        Ok(Some(holder.filter(is_same).ok_or(Rejection::AddressTaken)?))
    }

    /// Returns the requested mailboxes and messages, and adds them to the pending count.
    fn wanted(&self, rows: &MemoryRows, target: &mut Target) -> Result<Vec<WantedMailbox>, StoreError> {
        let mut mailboxes = own_mailboxes(rows)?;
        if let Some(name) = &self.request.mailbox {
            mailboxes.retain(|(mailbox, _)| mailbox.name == *name);
            if mailboxes.is_empty() {
                return Err(Rejection::NoSuchMailbox.into());
            }
        }
        // The server may deliver a quota warning as the account fills up, so INBOX must get its UIDs first.
        mailboxes.sort_by_key(|(mailbox, _)| !mailbox.name.is_inbox());
        let uids = &self.request.uids;
        let mut wanted = Vec::new();
        for (mailbox, is_subscribed) in mailboxes {
            let mut messages = messages_of(rows, &mailbox)?;
            messages.retain(|(record, _)| uids.is_empty() || uids.contains(record.uid));
            // A range may have holes, but one that matches nothing is a mistake.
            let found = uids_of(&messages);
            let mut unmatched = UidSet::new();
            for (first, last) in uids.ranges() {
                if found.intersection(&UidSet::range(first, last)).is_empty() {
                    unmatched.insert_range(first, last);
                }
            }
            if !unmatched.is_empty() {
                target.fail(format!(
                    "{}: the backup has no message with UID {}",
                    mailbox.name,
                    uid_list(&unmatched)
                ));
            }
            target.step.waiting += messages.len() as u64;
            wanted.push(WantedMailbox { mailbox, is_subscribed, messages });
        }
        if target.step.waiting == 0 && !uids.is_empty() {
            Err(Rejection::NoSuchMessage.into())
        } else {
            Ok(wanted)
        }
    }

    fn mode(&self, saved: Saved<'_>, existing: Option<&Account>) -> Result<Mode, StoreError> {
        let Some(existing) = existing else {
            return Ok(Mode::Create);
        };
        let add = Mode::Add(self.request.destination);
        let Some(restoration) = existing.restoration else {
            return Ok(add);
        };
        let is_same = self.earlier_restore(existing, saved.id).is_some();
        Ok(match (restoration.is_complete, restoration.partial_at) {
            (false, _) if is_same => Mode::Create,
            // Leave an account that another restore has begun to that restore.
            (false, _) => return Err(Rejection::BeingRestored.into()),
            (true, Some(index)) if is_same => Mode::Complete(index),
            (true, _) => add,
        })
    }

    /// Restores the requested parts of a saved account into the target, which is `None` if a dry run has not created
    /// it. A rejected mailbox does not stop the others.
    async fn restore(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        existing: Option<&Account>,
        wanted: Vec<WantedMailbox>,
    ) -> Result<(), StoreError> {
        if let Some(existing) = existing.filter(|existing| !is_served(existing)) {
            return self.finish_removed(target, saved, existing).await;
        }
        let id = match existing {
            Some(existing) if !self.request.is_dry_run => existing.id,
            Some(_) | None => return self.restore_content(target, saved, existing, wanted).await,
        };
        // Another restore may finish the account meanwhile, and remove it again.
        let lease = match RestoreLease::acquire(self, id, target).await {
            Err(StoreError::Rejected(Rejection::AccountNotActive)) => {
                let existing = self.current_account(id).await?;
                return self.finish_removed(target, saved, &existing).await;
            }
            lease => lease?,
        };
        let work = Box::pin(async {
            let existing = self.current_account(id).await?;
            self.restore_content(target, saved, Some(&existing), wanted).await?;
            Ok(target.has_ended_lease)
        });
        lease.hold(work).await
    }

    async fn restore_content(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        existing: Option<&Account>,
        mut wanted: Vec<WantedMailbox>,
    ) -> Result<(), StoreError> {
        let mode = self.mode(saved, existing)?;
        target.record_damage(saved.state, saved.account);
        if let Some(unchecked) = saved.group.unchecked() {
            target.note(&unchecked.to_string());
        }
        if saved.group.has_superseded_history() {
            target.note(
                "nodes that `facteur recover` had abandoned have also written to this backup; the history of the recovered cluster is used",
            );
        }
        if let Some(existing) = existing {
            self.read_target(target, saved, existing, mode).await?;
        }
        target.report_progress().await?;
        let index = read::applied_index(&saved.state.rows)?.unwrap_or_default();
        if let Mode::Complete(restored) = mode {
            target.is_partial |= index < restored;
            target.is_outdated = index > restored;
            target.base = saved.group.rows_at_index(saved.id, restored).await.map_err(store_error)?;
            follow_only_local_renames(target, &saved.state.rows)?;
        }
        if mode == Mode::Create {
            self.create_mailboxes(target, saved, &mut wanted).await?;
        }
        for wanted in wanted {
            let name = wanted.mailbox.name.clone();
            let others = target.step.waiting.saturating_sub(wanted.messages.len() as u64);
            let outcome = match mode {
                Mode::Create => self.recreate_mailbox(target, saved, wanted).await,
                Mode::Complete(_) | Mode::Add(_) => self.add(target, saved, wanted, mode).await,
            };
            match outcome {
                Err(StoreError::Rejected(rejection)) => {
                    target.step.refused += target.step.waiting.saturating_sub(others);
                    target.step.waiting = others;
                    target.fail(format!("{name}: {rejection}"));
                    target.is_partial = true;
                }
                outcome => outcome?,
            }
        }
        target.is_partial |= target.step.lost + target.step.refused > 0;
        match mode {
            Mode::Create => self.finish_creation(target, saved, existing, index).await,
            Mode::Complete(restored) if index < restored => Ok(()),
            Mode::Complete(restored) => {
                self.merge_extras(target, saved).await?;
                let restoration = self.outcome(target, saved, restored);
                self.set_restoration(target, restoration).await
            }
            Mode::Add(_) => Ok(()),
        }
    }

    /// Restores the rest of an account that has its messages, from the state at a log index, and ends its restore.
    async fn finish_creation(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        existing: Option<&Account>,
        index: u64,
    ) -> Result<(), StoreError> {
        if self.request.mailbox.is_none() {
            self.add_origins(target, saved).await?;
            self.add_extras(target, saved).await?;
        }
        self.end_earlier_logins(target, saved).await?;
        if let Some(address) = &target.step.address
            && target.withholds_passwords
        {
            target.note(&format!(
                "the saved account still exists, so the copy has no password or app password; set one with `facteur account passwd {address}`"
            ));
        }
        if let Some(existing) = existing.filter(|existing| existing.id != saved.id)
            && self.keeps_id(saved, &existing.address)
        {
            target.note(&format!("account {} has the new ID {}", saved.id, existing.id));
        }
        let restoration = self.outcome(target, saved, index);
        if let Some(purge_after) = saved.purge_after {
            return self.remove_again(target, existing, restoration, purge_after).await;
        }
        if !is_served(saved.account) {
            target.note("the saved account had been removed; the restored one is not");
        }
        let finish = AccountCommand::FinishRestoration(restoration, LEASE_KEY);
        match self.change(target, Command::Account(finish)).await {
            // An account at its limit of tracking records evicts the lease.
            Err(StoreError::Rejected(Rejection::DecisionConflict)) => {
                self.set_restoration(target, restoration).await
            }
            outcome => outcome.map(|()| target.has_ended_lease = true),
        }
    }

    /// Reads the target account's content, and what an earlier restore of the same account stored there.
    async fn read_target(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        existing: &Account,
        mode: Mode,
    ) -> Result<(), StoreError> {
        target.rows = self.current_rows(existing.id).await?;
        target.id = existing.id;
        if self.earlier_restore(existing, saved.id).is_none() {
            return Ok(());
        }
        match mode {
            Mode::Create => {}
            Mode::Complete(_) | Mode::Add(RestoreDestination::Original) => {
                target.counterparts = counterparts(&saved.state.rows, &target.rows)?;
            }
            Mode::Add(RestoreDestination::Separate) => {
                let (unmoved, others) = partition(&saved.state.rows, &target.rows)?;
                let others = Present::new(target.id, read::body_keys(&target.rows)?, &others);
                target.unmoved = unmoved;
                target.elsewhere = Some(Arc::new(Mutex::new(others)));
            }
        }
        Ok(())
    }

    /// Returns the state that lets the account be served, and says whether a later restore is to complete it from the state at a log
    /// index.
    fn outcome(&self, target: &mut Target, saved: Saved<'_>, index: u64) -> Restoration {
        let is_partial = target.is_partial && self.request.mailbox.is_none();
        if is_partial && !saved.account.is_being_restored() {
            target.note("once the cause is fixed, the same command adds what is missing");
        }
        Restoration { of: self.whole(saved.id), is_complete: true, partial_at: is_partial.then_some(index) }
    }

    async fn set_restoration(&self, target: &Target, restoration: Restoration) -> Result<(), StoreError> {
        self.change(target, Command::Account(AccountCommand::SetRestoration(restoration))).await
    }

    /// Changes the target account, except in a dry run.
    async fn change(&self, target: &Target, command: Command) -> Result<(), StoreError> {
        if self.request.is_dry_run {
            Ok(())
        } else {
            self.service.router.restore_part(target.id, command).await
        }
    }
}
