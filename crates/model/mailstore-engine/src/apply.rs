//! The state machine: the only code that changes the model.
//!
//! [`apply`] is deterministic: rows and entry in, rows and outcome out. Bad input yields a rejection, which changes
//! only the account's applied index, its log time, the request record, its tallies and the webhook's queue. An error means that the
//! tables are no longer usable, never that the entry was bad.
//!
//! Each family of commands operates on a workspace, which reads rows once, buffers changes in memory and is written
//! back only if the command is accepted.

mod access_key;
mod account;
mod address;
mod annotation;
mod append;
mod border;
mod copy_move;
mod domain;
mod email_index;
mod emails;
mod eviction;
mod expunge;
mod forwarding;
mod group_header;
mod guard;
mod history;
mod imapsieve_event;
mod import;
mod keywords;
mod links;
mod login;
mod mailbox;
mod members;
mod messages;
mod numbering;
mod offload;
mod outgoing;
mod pacing;
mod recent;
mod redate;
mod removal;
mod replace;
pub(crate) mod requests;
mod retention;
mod rights;
mod script;
mod series;
mod slot_copy;
mod special_names;
mod store;
mod store_batch;
mod submissions;
mod support;
#[cfg(test)]
mod tests;
mod threading;
mod tracking;
mod transfer;
mod trash;
mod uidls;
mod undelete;
mod virtual_mailbox;
mod webhook;
mod workspace;

use crate::rows::{MemoryRows, ReadRows, Rows, RowsError};
use mailstore::account::NewAccount;
use mailstore::command::{AccountCommand, Command, Entry, MailboxCommand, MessageCommand, Subject};
use mailstore::domain::DomainError;
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::event::Event;
use mailstore::forwarding::ForwardingCommand;
use mailstore::ids::AccountId;
use mailstore::limits::QUOTA_WARNING_HYSTERESIS_PERCENT;
use mailstore::policy::{EntryPolicy, Guard};
use mailstore::reply::Reply;
use mailstore::undelete::{Deletion, UndeleteCommand};
use webhook::journal::Journal;
use webhook::report::{self, Outline};
use workspace::{Changes, Workspace};

/// Why an entry could not be applied.
pub type ApplyError = TableError;

/// The result of applying an entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Applied {
    /// The reply to the requester. For a replayed entry that the rows already reflect there is no requester, and this
    /// is [`Rejection::OutcomeUnknown`].
    pub reply: Result<Reply, Rejection>,
    /// The events for watchers.
    pub events: Vec<Event>,
}

impl Applied {
    fn without_events(reply: Result<Reply, Rejection>) -> Self {
        let events = Vec::new();
        Self { reply, events }
    }
}

/// Why a command was aborted: it was rejected, or the tables failed.
enum Abort {
    Rejected(Rejection),
    Failed(TableError),
}

impl From<Rejection> for Abort {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<TableError> for Abort {
    fn from(error: TableError) -> Self {
        Self::Failed(error)
    }
}

impl From<RowsError> for Abort {
    fn from(error: RowsError) -> Self {
        Self::Failed(error.into())
    }
}

impl From<DecodeError> for Abort {
    fn from(error: DecodeError) -> Self {
        Self::Failed(error.into())
    }
}

/// Applies one committed entry to the rows of its subject, in a group that owns every slot.
///
/// # Errors
/// See [`apply_in_group`].
pub fn apply(rows: &mut dyn Rows, index: u64, entry: &Entry) -> Result<Applied, ApplyError> {
    apply_in_group(&MemoryRows::new(), rows, index, entry)
}

/// Applies one committed entry to the rows of its subject, after checking in the group header that the group owns the
/// subject's slot. For a header entry, both arguments are the same rows.
///
/// Entries at or below the subject's applied index are skipped, so a log can be replayed onto rows that are ahead of
/// it. An entry for a nonexistent account changes nothing.
///
/// # Errors
/// If the table engine fails or a row is corrupt. The rows may then hold part of the entry and must be discarded.
pub fn apply_in_group(
    header: &dyn ReadRows,
    rows: &mut dyn Rows,
    index: u64,
    entry: &Entry,
) -> Result<Applied, ApplyError> {
    let Some(slot) = entry.subject.slot() else {
        return group_header::apply(rows, index, &entry.command);
    };
    if let Command::Rows(command) = &entry.command {
        return slot_copy::apply(header, rows, index, slot, command);
    }
    if let Err(rejection) = group_header::check_change(header, slot)? {
        return Ok(Applied::without_events(Err(rejection)));
    }
    apply_to_subject(rows, index, entry)
}

fn apply_to_subject(rows: &mut dyn Rows, index: u64, entry: &Entry) -> Result<Applied, ApplyError> {
    match (&entry.subject, &entry.command) {
        (Subject::Header, _) => Ok(Applied::without_events(Err(Rejection::SlotStep))),
        (Subject::Address(address), Command::Address(command)) => {
            address::apply(rows, index, entry.time, address, command)
        }
        (Subject::Address(_), _) => Ok(Applied::without_events(Err(Rejection::NoSuchAddress))),
        (Subject::Domain(_), Command::Domain(command)) => domain::apply(rows, index, entry.time, command),
        (Subject::Domain(_), _) => Ok(Applied::without_events(Err(DomainError::Missing.into()))),
        (Subject::Account(id), command) => {
            let Some((applied, changes)) = apply_to_account(rows, index, entry, *id, command)? else {
                return Ok(Applied::without_events(Err(Rejection::NoSuchAccount)));
            };
            changes.write(rows)?;
            Ok(applied)
        }
    }
}

/// Returns `None` for an account that does not exist.
fn apply_to_account(
    rows: &dyn Rows,
    index: u64,
    entry: &Entry,
    id: AccountId,
    command: &Command,
) -> Result<Option<(Applied, Changes)>, TableError> {
    let mut work = match (Workspace::load(rows)?, command) {
        (Some(work), _) => work,
        (None, Command::Account(AccountCommand::Create(account))) => {
            account::workspace_for(rows, id, account, entry.time)
        }
        (
            None,
            Command::Account(AccountCommand::Forwarding(ForwardingCommand::MakeTeam {
                creates: Some(address),
                ..
            })),
        ) => account::workspace_for(rows, id, &NewAccount::bare(address.clone()), entry.time),
        (None, _) => return Ok(None),
    };
    if index <= work.counters.index {
        let skipped = Applied::without_events(Err(Rejection::OutcomeUnknown));
        return Ok(Some((skipped, Changes::default())));
    }
    work.counters.index = index;
    retention::follow_clock(&mut work, entry);
    work.trigger = imapsieve_event::Trigger::of(command);
    let command = command.without_context();
    if let Some(request) = &entry.request
        && let Some(reply) = requests::recorded(&mut work, request, entry)?
    {
        retention::prune(&mut work, entry.time)?;
        history::store_tallies(&mut work, entry)?;
        return Ok(Some((Applied::without_events(reply), work.finish())));
    }
    if let Some(reply) = transfer::recorded_outcome(&work, command)? {
        return Ok(Some((Applied::without_events(reply), work.finish())));
    }
    let before = work.checkpoint();
    let reply = match run_with_policy(&mut work, command, entry.policy.as_ref()) {
        Ok(reply) => Ok(reply),
        Err(Abort::Failed(error)) => return Err(error),
        Err(Abort::Rejected(rejection)) => {
            work.roll_back(before);
            if work.is_new() {
                return Ok(Some((Applied::without_events(Err(rejection)), Changes::default())));
            }
            if report::is_of_quota(&rejection) {
                report::refused(&mut work, command)?;
            }
            Err(rejection)
        }
    };
    if !work.is_purged() {
        // After a conflict, the caller runs the scripts again and reuses the request id.
        let is_final = reply != Err(Rejection::DecisionConflict);
        if let Some(request) = &entry.request
            && is_final
        {
            requests::record(&mut work, request, &reply);
        }
        transfer::record_outcome(&mut work, command, &reply);
        retention::prune(&mut work, entry.time)?;
        history::store_tallies(&mut work, entry)?;
        // Re-arm the quota warning once space is freed, with hysteresis so that a few messages do not toggle it.
        let used = work.profile.limits.used_percent(&work.counters.usage);
        if used <= work.counters.quota_warned.saturating_sub(QUOTA_WARNING_HYSTERESIS_PERCENT) {
            work.counters.quota_warned = used;
        }
    }
    let events = work.take_events(id);
    Ok(Some((Applied { reply, events }, work.finish())))
}

fn run_with_policy(
    work: &mut Workspace<'_>,
    command: &Command,
    policy: Option<&EntryPolicy>,
) -> Result<Reply, Abort> {
    if let Some(policy) = policy {
        guard::check(work, policy)?;
    }
    work.pacing = pacing::Pacing::of(work, command, policy);
    work.keeps_scan_hints = policy.is_some_and(|policy| policy.keeps_scan_hints);
    work.is_of_messages = matches!(
        command,
        Command::Message(_)
            | Command::Emails(_)
            | Command::Undelete(UndeleteCommand::Keep { deletion: Deletion::Messages { .. }, .. })
    );
    if let Command::Emails(command) = command {
        // An edit of Emails is a series of IMAP commands, each of which passes through this function again.
        return emails::run(work, command, policy);
    }
    if let Command::Message(MessageCommand::StoreBatch { mailbox, stores }) = command {
        return store_batch::run(work, *mailbox, stores, policy);
    }
    // A guard detects changes by their MODSEQ, which an annotation of the account does not raise. Without a new one, two
    // concurrent guarded annotations would both pass.
    if policy.is_some_and(|policy| policy.guard != Guard::default())
        && matches!(command, Command::Mailbox(MailboxCommand::Annotate(annotate)) if annotate.mailbox.is_none())
    {
        work.next_modseq()?;
    }
    work.has_policy = policy.is_some();
    work.has_wide_limits = policy.is_some_and(|policy| policy.has_wide_limits);
    work.records_release = policy.is_some_and(|policy| policy.records_release);
    work.keeps_former_holders = policy.is_some_and(|policy| policy.keeps_former_holders);
    work.origin = policy.and_then(|policy| policy.origin);
    work.journal = Journal::begin(work, command, policy);
    if let Some(policy) = policy.filter(|policy| !policy.lineages.is_empty()) {
        threading::join(work, command, &policy.lineages)?;
    }
    let before = Outline::of(work);
    let assigned = work.counters.special_uses;
    let reply = match command {
        Command::Mailbox(MailboxCommand::Rename { from, to })
            if policy.is_some_and(|policy| guard::identifies(&policy.guard, from)) && !from.is_inbox() =>
        {
            work.check_not_removed()?;
            mailbox::rename_with_subscriptions(work, from, to)?
        }
        command => run(work, command)?,
    };
    if let Some(policy) = policy {
        special_names::rebind(work, &policy.special_names, assigned)?;
        history::record(work, policy, command, &reply)?;
    }
    report::accepted(work, &before, command, policy)?;
    Ok(reply)
}

fn run(work: &mut Workspace<'_>, command: &Command) -> Result<Reply, Abort> {
    match command {
        Command::Address(_) => Err(Rejection::NoSuchAddress.into()),
        Command::Domain(_) => Err(Rejection::from(DomainError::Missing).into()),
        Command::Slots(_) | Command::Rows(_) => Err(Rejection::SlotStep.into()),
        // `run_with_policy` has handled a top-level edit, and edits do not nest.
        Command::Emails(_) => Err(Rejection::NotPermitted.into()),
        Command::Account(command) => account::run(work, command),
        Command::Transfer(command) => transfer::run(work, command),
        // Allowed in every account state.
        Command::Outgoing(command) => outgoing::run(work, command),
        Command::ImapSieveEvent(command) => imapsieve_event::run(work, command),
        Command::Import(command) => {
            work.check_not_removed()?;
            import::run(work, command)
        }
        Command::Undelete(command) => undelete::run(work, command),
        Command::Mailbox(command) => {
            work.check_not_removed()?;
            mailbox::run(work, command)
        }
        Command::Script(command) => {
            work.check_not_removed()?;
            script::run(work, command)
        }
        Command::Message(
            command
            @ (MessageCommand::Append { .. } | MessageCommand::Deliver(_) | MessageCommand::Expire(_)),
        ) => {
            work.check_not_removed()?;
            run_on_messages(work, command)
        }
        Command::Message(command) => {
            work.check_active()?;
            run_on_messages(work, command)
        }
    }
}

fn run_on_messages(work: &mut Workspace<'_>, command: &MessageCommand) -> Result<Reply, Abort> {
    match command {
        MessageCommand::Append { mailbox, messages, create } => {
            append::append(work, mailbox, messages, *create)
        }
        MessageCommand::Deliver(delivery) => append::deliver(work, delivery),
        MessageCommand::Store { mailbox, uids, operation, flags, unchanged_since } => store::store(
            work,
            *mailbox,
            uids,
            &store::Change { operation: *operation, flags, unchanged_since: *unchanged_since },
        ),
        // `run_with_policy` has handled a top-level batch, and batches do not nest.
        MessageCommand::StoreBatch { .. } => Err(Rejection::NotPermitted.into()),
        MessageCommand::Replace { mailbox, uid, target, message } => {
            replace::replace(work, *mailbox, *uid, target, message)
        }
        MessageCommand::Copy { mailbox, uids, target, trash_allowance, requires_all } => {
            copy_move::copy(work, *mailbox, uids, target, *trash_allowance, *requires_all)
        }
        MessageCommand::Move { mailbox, uids, target } => copy_move::r#move(work, *mailbox, uids, target),
        MessageCommand::Expunge { mailbox, uids } => expunge::expunge(work, *mailbox, uids.as_ref()),
        MessageCommand::Expire(expire) => expunge::expire(work, expire),
        MessageCommand::ClaimRecent { mailbox, below } => recent::claim(work, *mailbox, *below),
        MessageCommand::PinUidls { mailbox, uidls } => uidls::pin(work, *mailbox, uidls),
        MessageCommand::RefreshVirtual(refresh_result) => {
            virtual_mailbox::apply_refresh(work, refresh_result)
        }
    }
}
