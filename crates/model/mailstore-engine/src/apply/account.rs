//! Commands on account-level state.

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, border, forwarding, login, mailbox, members, numbering, offload, rights, webhook};
use crate::layout::row::{Counters, Profile};
use crate::layout::{aliases as rows_of_aliases, body_keys, key};
use crate::read;
use crate::rows::Rows;
use mailstore::account::{AccountState, Credentials, NewAccount, QuotaUsage};
use mailstore::address::Address;
use mailstore::backend::{BackendAssignment, BackendChange};
use mailstore::body_key::{BodyKey, BodyKeyNumber};
use mailstore::border::{AccountMarks, BorderError};
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainError, DomainId, DomainName, DomainPolicy};
use mailstore::error::Rejection;
use mailstore::ids::{AccountId, ModSeq, UidValidity};
use mailstore::limits::ALIASES_MAX;
use mailstore::login::LoginChange;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::reply::Reply;
use mailstore::support::{Safeguards, SupportCommand};
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;

/// The state of an account whose purge has begun.
pub(super) const PAST_RESTORE: AccountState = AccountState::Removed { purge_after: Timestamp(0) };

/// Returns the workspace of a new account without mailboxes. Its UIDVALIDITY counter starts at the creation time, so a
/// later account with the same name assigns greater values.
pub(super) fn workspace_for<'a>(
    rows: &'a dyn Rows,
    id: AccountId,
    account: &NewAccount,
    time: Timestamp,
) -> Workspace<'a> {
    let profile = Profile {
        id,
        address: account.address.clone(),
        state: AccountState::Active,
        credentials: account.credentials.clone(),
        credentials_version: 1,
        limits: account.limits,
        created: time,
        suspended: false,
        backend: None,
        restoration: None,
        domain_policy: DomainPolicy::default(),
        marks: AccountMarks::default(),
        unsettled_address: None,
        safeguards: Safeguards::default(),
    };
    Workspace::create(rows, empty_counters(time), profile)
}

fn empty_counters(time: Timestamp) -> Counters {
    let start = u32::try_from(time.seconds()).ok().and_then(UidValidity::new);
    Counters {
        index: 0,
        log_time: time,
        modseq: ModSeq::ZERO,
        uid_validity: start.unwrap_or(UidValidity::MIN),
        next_mailbox: 1,
        mailboxes: 0,
        subscriptions: 0,
        special_uses: SpecialUse::NONE,
        usage: QuotaUsage::default(),
        overdraft: QuotaUsage::default(),
        expunged_records: 0,
        expunged_oldest: None,
        requests_oldest: None,
        requests_floor: None,
        requests_newest: None,
        transfers: 0,
        transfer_newest: TransferNumber::default(),
        annotation_bytes: 0,
        sharing_notices: 0,
        sharers: 0,
        grants: 0,
        tracking_records: 0,
        tracking_next_expiry: None,
        quota_warned: 0,
        outgoing: 0,
        outgoing_released: None,
        has_imapsieve_script: false,
        imapsieve_events: 0,
        outgoing_at_takeover: 0,
        removed_at: None,
        modseq_pace: None,
        uid_validity_pace: None,
        mailbox_pace: None,
        deleted_mailboxes: None,
        changed_mailboxes: None,
    }
}

pub(super) fn run(work: &mut Workspace<'_>, command: &AccountCommand) -> Result<Reply, Abort> {
    forwarding::check_not_for_logins(work, command)?;
    let before = work.profile.clone();
    let mut reply = Reply::Done;
    match command {
        AccountCommand::Create(account) if work.is_new() => create_initial_mailboxes(work, account)?,
        AccountCommand::Create(account) => {
            if account.address != work.profile.address {
                return Err(Rejection::AccountExists.into());
            }
        }
        AccountCommand::SetCredentials(credentials) => {
            work.profile.credentials = credentials.clone();
            work.profile.marks.set(AccountMarks::TEMPORARY_PASSWORD, false);
        }
        AccountCommand::UpgradeCredentials { credentials, version } => {
            // The password is unchanged, so sessions and caches stay valid: no version bump and no event.
            if work.profile.credentials_version == *version {
                work.profile.credentials = credentials.clone();
            }
            return Ok(Reply::Done);
        }
        AccountCommand::SetSuspended(suspended) => suspend(&mut work.profile, *suspended)?,
        AccountCommand::SetAddress(address) => set_address(work, address)?,
        AccountCommand::AddAlias(alias) => add_alias(work, alias)?,
        AccountCommand::RemoveAlias(alias) => remove_alias(work, alias)?,
        AccountCommand::SetLimits(limits) => work.profile.limits = *limits,
        AccountCommand::ChangeLimits(change) => work.profile.limits = change.applied_to(work.profile.limits),
        AccountCommand::SwapStorageLimit { expected, new } => swap_storage_limit(work, *expected, *new)?,
        AccountCommand::Remove { purge_after } => remove(work, *purge_after)?,
        AccountCommand::Restore => restore(work)?,
        AccountCommand::Purge => purge(work)?,
        AccountCommand::RenewUidValidity => mailbox::renew_uid_validity(work)?,
        AccountCommand::Numbering(command) => numbering::run(work, command)?,
        AccountCommand::ChangeBackend(BackendChange::RecordImport { is_complete }) => {
            work.profile.marks.record_import(*is_complete);
        }
        AccountCommand::ChangeBackend(change) => {
            let now = work.counters.log_time;
            let backend = BackendAssignment::changed(work.profile.backend.as_ref(), change, now)?;
            work.profile.backend = Some(backend);
        }
        AccountCommand::ChangeLogin(change) => login::change(work, change)?,
        AccountCommand::SetRestoration(restoration) => work.profile.restoration = Some(*restoration),
        AccountCommand::FinishRestoration(restoration, lease) => {
            super::tracking::end(work, *lease)?;
            work.profile.restoration = Some(*restoration);
        }
        AccountCommand::AddBodyKey(new) => add_body_key(work, new)?,
        AccountCommand::SetDomainPolicy(domain, policy) => follow_domain(work, *domain, *policy),
        AccountCommand::DropShares(user) => rights::drop_shares(work, *user)?,
        AccountCommand::Pack(command) => offload::run(work, command)?,
        AccountCommand::Border(command) => border::run(work, command)?,
        AccountCommand::Forwarding(command) => {
            if work.is_new() {
                create_initial_mailboxes(work, &NewAccount::bare(before.address.clone()))?;
            }
            forwarding::run(work, command)?;
        }
        AccountCommand::Members(command) => members::run(work, command)?,
        AccountCommand::UpdateIndex(update) => super::email_index::update(work, update)?,
        AccountCommand::Webhook(command) => webhook::run(work, *command)?,
        AccountCommand::Support(command) => reply = super::support::run(work, command)?,
    }
    follow_change(work, &before, command);
    Ok(reply)
}

/// Releases the queue and ends sessions, as far as the change of the profile calls for that.
fn follow_change(work: &mut Workspace<'_>, before: &Profile, command: &AccountCommand) {
    let is_released = before.holds_outgoing() && !work.profile.holds_outgoing();
    if is_released && work.records_release && work.counters.outgoing > 0 {
        work.counters.outgoing_released = Some(work.counters.log_time);
    }
    let ends_sessions = work.profile.credentials != before.credentials
        || work.profile.state != before.state
        || work.profile.backend != before.backend;
    if ends_sessions {
        work.profile.credentials_version = work.profile.credentials_version.saturating_add(1);
    }
    // A change of limits or address ends no session, because tokens identify the account by id.
    if work.profile.credentials_version != before.credentials_version || work.is_purged() {
        work.notify(WorkEvent::Account);
    }
    let changes_access = match command {
        AccountCommand::ChangeLogin(LoginChange::RemoveAppPassword(_)) => true,
        // Whoever could log in still can, so a client that an MTA has authenticated by itself may go on sending.
        AccountCommand::Support(SupportCommand::EndSessions | SupportCommand::RestoreAccess { .. }) => false,
        _ => work.profile.credentials_version != before.credentials_version,
    };
    if work.has_remedies && changes_access {
        work.profile.safeguards.access_changed = Some(work.counters.log_time);
    }
}

/// Creates and subscribes INBOX and the other initial mailboxes.
fn create_initial_mailboxes(work: &mut Workspace<'_>, account: &NewAccount) -> Result<(), Abort> {
    let modseq = work.next_modseq()?;
    let inbox = (MailboxName::inbox(), SpecialUse::NONE);
    for (name, special_use) in std::iter::once(&inbox).chain(&account.mailboxes) {
        if work.name(name)?.mailbox.is_none() {
            mailbox::make(work, name, *special_use, modseq)?;
        }
        mailbox::subscribe(work, name, true)?;
    }
    work.notify(WorkEvent::Account);
    Ok(())
}

pub(super) fn set_address(work: &mut Workspace<'_>, address: &Address) -> Result<(), Abort> {
    members::check_rename(work, address)?;
    if DomainName::of(address) != DomainName::of(&work.profile.address) {
        set_domain_policy(work, DomainPolicy::default());
    }
    work.erases_history |= DomainName::of(address) != DomainName::of(&work.profile.address)
        || work.profile.marks.has(AccountMarks::FORMER);
    work.profile.address = address.clone();
    work.profile.marks.set(AccountMarks::FORMER, false);
    members::follow_rename(work)?;
    remove_alias(work, address)
}

fn add_alias(work: &mut Workspace<'_>, alias: &Address) -> Result<(), Abort> {
    if *alias == work.profile.address {
        return Err(Rejection::AddressTaken.into());
    }
    // The caller may have had a right to the account only in the domain that it is leaving.
    let domain = DomainName::of(alias);
    let unsettled = work.profile.unsettled_address.as_ref();
    if unsettled.is_some_and(|other| DomainName::of(other) == domain)
        && domain != DomainName::of(&work.profile.address)
    {
        return Err(Rejection::from(BorderError::BeingRenamed).into());
    }
    let mut aliases = read::aliases(work.stored())?;
    aliases.insert(alias.clone());
    if aliases.len() > ALIASES_MAX {
        return Err(Rejection::TooManyAliases.into());
    }
    work.put(key::ALIASES.to_vec(), rows_of_aliases::encode(&aliases));
    Ok(())
}

fn remove_alias(work: &mut Workspace<'_>, alias: &Address) -> Result<(), Abort> {
    let mut aliases = read::aliases(work.stored())?;
    if aliases.remove(alias) {
        work.put(key::ALIASES.to_vec(), rows_of_aliases::encode(&aliases));
    }
    Ok(())
}

/// Adds a body key. Of several generated concurrently, the first wins.
fn add_body_key(work: &mut Workspace<'_>, new: &BodyKey) -> Result<(), Abort> {
    let mut keys = read::body_keys(work.stored())?;
    if new.number == BodyKeyNumber::after(keys.last()) {
        keys.push(new.clone());
        work.put(key::BODY_KEYS.to_vec(), body_keys::encode(&keys));
    }
    Ok(())
}

fn follow_domain(work: &mut Workspace<'_>, domain: DomainId, policy: DomainPolicy) {
    let is_own = DomainName::of(&work.profile.address).is_some_and(|own| own.id() == domain);
    if is_own && policy.version > work.profile.domain_policy.version {
        set_domain_policy(work, policy);
    }
}

fn set_domain_policy(work: &mut Workspace<'_>, policy: DomainPolicy) {
    if policy.sharing != work.profile.domain_policy.sharing {
        work.notify(WorkEvent::Tree);
    }
    let is_suspended = work.profile.is_suspended_itself();
    work.profile.domain_policy = policy;
    if !matches!(work.profile.state, AccountState::Removed { .. }) {
        set_state(&mut work.profile, is_suspended);
    }
}

/// Sets the state of an account that is not removed, from its own suspension and its domain's.
fn set_state(profile: &mut Profile, is_suspended: bool) {
    let is_domain_suspended = profile.domain_policy.is_suspended;
    profile.suspended = is_suspended && is_domain_suspended;
    profile.state =
        if is_suspended || is_domain_suspended { AccountState::Suspended } else { AccountState::Active };
}

pub(super) fn suspend(profile: &mut Profile, suspended: bool) -> Result<(), Rejection> {
    if matches!(profile.state, AccountState::Removed { .. }) {
        return Err(Rejection::AccountState);
    }
    if !suspended && profile.domain_policy.is_suspended {
        return Err(DomainError::Suspended.into());
    }
    set_state(profile, suspended);
    profile.marks.set(AccountMarks::SUSPENDED_BY_CUSTOMER, false);
    Ok(())
}

pub(super) fn remove(work: &mut Workspace<'_>, purge_after: Timestamp) -> Result<(), Abort> {
    work.counters.removed_at = work.has_remedies.then_some(work.counters.log_time);
    let profile = &mut work.profile;
    profile.suspended = profile.is_suspended_itself();
    profile.state = AccountState::Removed { purge_after };
    profile.marks.set(AccountMarks::REMOVED_BY_CUSTOMER, false);
    rights::notify_all(work, false)
}

pub(super) fn restore(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let is_purged = read::pack_counters(work.stored())?.is_purged
        || (work.has_wide_limits && work.profile.state == PAST_RESTORE);
    let profile = &mut work.profile;
    if !matches!(profile.state, AccountState::Removed { .. }) || is_purged {
        return Err(Rejection::AccountState.into());
    }
    if profile.marks.has(AccountMarks::FORMER) {
        return Err(Rejection::from(BorderError::Former).into());
    }
    work.counters.removed_at = None;
    set_state(profile, profile.suspended);
    profile.marks.set(AccountMarks::REMOVED_BY_CUSTOMER, false);
    rights::notify_all(work, true)
}

fn purge(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let counters = &work.counters;
    let is_busy = counters.transfers > 0 || counters.sharing_notices > 0 || counters.outgoing > 0;
    let waits_for_events = !work.journal.is_complete && !work.journal.kinds.is_empty();
    let has_events = waits_for_events && read::event_queue(work.stored())?.waiting > 0;
    if is_busy || has_events || counters.sharers > 0 {
        // Queued transfers, notices and mail must be sent first, and accounts that share mailboxes with this one must
        // have removed it from their ACLs.
        return Err(Rejection::AccountState.into());
    }
    match work.profile.state {
        AccountState::Removed { purge_after } if purge_after <= work.counters.log_time => {
            if offload::retire_all(work)? {
                keep_only_packs(work);
            } else {
                work.purge();
            }
            Ok(())
        }
        AccountState::Removed { .. } | AccountState::Active | AccountState::Suspended => {
            Err(Rejection::AccountState.into())
        }
    }
}

/// Deletes the mail and the secrets of an account. A later purge deletes the rest, once its packs are forgotten.
fn keep_only_packs(work: &mut Workspace<'_>) {
    for range in key::all_but_packs() {
        work.delete_range(range);
    }
    work.erases_history = true;
    work.counters = Counters {
        index: work.counters.index,
        modseq: work.counters.modseq,
        ..empty_counters(work.counters.log_time)
    };
    work.profile.credentials = Credentials::default();
}

fn swap_storage_limit(
    work: &mut Workspace<'_>,
    expected: Option<u64>,
    new: Option<u64>,
) -> Result<(), Rejection> {
    if work.profile.limits.storage_bytes != expected {
        return Err(Rejection::DecisionConflict);
    }
    work.profile.limits.storage_bytes = new;
    Ok(())
}
