//! Edits of Emails, as IMAP's commands within one entry. Quota, undelete, IMAPSIEVE and webhooks therefore treat them as they do those.
//!
//! Emails with the same step share a command. If one is rejected, all steps are discarded and each Email is tried alone, so that
//! a refusal leaves its Email unchanged and affects no other.

mod locate;
mod plan;
mod steps;

use std::collections::BTreeMap;

use mailstore::command::{AccountCommand, Command, MessageCommand, NewDelivery};
use mailstore::emails::edit::{EditCommand, Edited, NewEmail, Operation, Patch};
use mailstore::emails::{DRAFT, EmailCopy};
use mailstore::error::{Rejection, TableError};
use mailstore::flags::SystemFlag;
use mailstore::ids::MailboxId;
use mailstore::limits::{SHORT_MESSAGE_BYTES_MAX, WRITING_ALLOWANCE};
use mailstore::mailbox::SpecialUse;
use mailstore::message::EmailId;
use mailstore::policy::EntryPolicy;
use mailstore::reply::Reply;
use mailstore::webhook::WebhookCommand;

use super::Abort;
use super::series::without_guard;
use super::webhook::report;
use super::workspace::Workspace;
use crate::read;
use plan::Plan;
use steps::Steps;

/// Some clients create a message here in order to send it. No special use marks this mailbox.
const OUTBOX: &str = "Outbox";

type Refusals = BTreeMap<(Operation, EmailId), Rejection>;

pub(super) fn run(
    work: &mut Workspace<'_>,
    command: &EditCommand,
    policy: Option<&EntryPolicy>,
) -> Result<Reply, Abort> {
    work.check_active()?;
    if !command.edits.fit_one_entry() {
        return Err(Rejection::TooManyMessages.into());
    }
    let policy = policy.map(without_guard);
    let mut steps = Steps::begin(work, command, policy.as_ref());
    if let Some(mail) = &command.outgoing {
        // The edits are those of the Email that is sent. Of two calls that send and destroy it, only the first finds it.
        let sent: Vec<_> = command.edits.existing().collect();
        let found = locate::copies(steps.rows(), command, sent.iter())?;
        if !sent.iter().all(|id| found.contains_key(id)) {
            return Err(Rejection::NoSuchMessage.into());
        }
        let delivery = NewDelivery { outgoing: vec![mail.clone()], ..NewDelivery::default() };
        steps.run(Command::Message(MessageCommand::Deliver(delivery)), None)?;
    }
    let refusals = edit(&mut steps, command)?;
    if refusals.values().any(report::is_of_quota) {
        steps.run(Command::Account(AccountCommand::Webhook(WebhookCommand::ReportRefusal)), None)?;
    }
    let before = work.counters.modseq;
    let relocations = steps.finish(work)?;
    Ok(Reply::Edited(Edited { refusals, modseq_steps: work.counters.modseq.0 - before.0, relocations }))
}

fn edit(steps: &mut Steps<'_>, command: &EditCommand) -> Result<Refusals, TableError> {
    let edits = &command.edits;
    let mut refusals = Refusals::new();
    for new in &edits.create {
        if let Err(rejection) = steps.attempt(|steps| create(steps, new))? {
            refusals.insert((Operation::Create, new.message.email_id), rejection);
        }
    }
    let mut destroy = edits.destroy.clone();
    if command.charges_net_size
        && !edits.keeps_drafts
        && !refusals.is_empty()
        && refusals.values().all(report::is_of_quota)
    {
        let unchanged = destroy.iter().filter(|id| !edits.update.contains_key(id));
        let replaced = locate::copies(steps.rows(), command, unchanged)?;
        let refused = edits
            .create
            .iter()
            .filter(|new| refusals.contains_key(&(Operation::Create, new.message.email_id)));
        if steps.attempt(|steps| replace(steps, &replaced, refused))?.is_ok() {
            refusals.clear();
            destroy.retain(|id| !replaced.contains_key(id));
        }
    }
    // A client replaces a draft by creating one and destroying the other.
    let keeps_drafts = edits.keeps_drafts || !refusals.is_empty();

    let found = locate::copies(steps.rows(), command, edits.update.keys())?;
    let plans = edits.update.iter().map(|(id, patch)| {
        let copies = found.get(id).ok_or(Rejection::NoSuchMessage);
        (*id, copies.and_then(|copies| plan::update(copies, patch)))
    });
    carry_out(steps, Operation::Update, plans, &mut refusals)?;

    let found = locate::copies(steps.rows(), command, destroy.iter())?;
    let mailboxes =
        if keeps_drafts && !destroy.is_empty() { read::mailboxes(steps.rows())? } else { Vec::new() };
    let of_drafts = mailboxes.iter().filter(|mailbox| mailbox.special_use.contains(SpecialUse::DRAFTS));
    let of_drafts: Vec<_> = of_drafts.map(|mailbox| mailbox.id).collect();
    let plans = destroy.iter().map(|id| {
        let plan = match found.get(id) {
            None => Err(Rejection::NoSuchMessage),
            Some(copies) if keeps_drafts && is_draft(copies, &of_drafts) => Err(Rejection::NotPermitted),
            Some(copies) => Ok(plan::destroy(copies)),
        };
        (*id, plan)
    });
    carry_out(steps, Operation::Destroy, plans, &mut refusals)?;
    Ok(refusals)
}

/// Creates Emails in the space that others free, like IMAP's REPLACE.
fn replace<'a>(
    steps: &mut Steps<'_>,
    old: &BTreeMap<EmailId, Vec<EmailCopy>>,
    new: impl Iterator<Item = &'a NewEmail>,
) -> Result<(), Abort> {
    steps.follow(&old.values().map(|copies| plan::destroy(copies)).collect::<Vec<_>>())?;
    for email in new {
        steps.attempt(|steps| create(steps, email))??;
    }
    Ok(())
}

/// Not every IMAP client gives its drafts the flag.
fn is_draft(copies: &[EmailCopy], of_drafts: &[MailboxId]) -> bool {
    EmailCopy::keywords_of_all(copies).contains(DRAFT)
        || copies.iter().any(|copy| of_drafts.contains(&copy.mailbox))
}

/// Appends a message to its first mailbox, and copies it to the others.
fn create(steps: &mut Steps<'_>, new: &NewEmail) -> Result<(), Abort> {
    let mailboxes: Result<Vec<_>, _> = new.mailboxes.iter().map(|id| steps.target(*id)).collect();
    let mailboxes = mailboxes?;
    let first = mailboxes.first().ok_or(Rejection::NoSuchMailbox)?;
    let is_in = |wanted| mailboxes.iter().any(|mailbox| mailbox.special_use.contains(wanted));
    let is_written = new.message.flags.system.has(SystemFlag::Draft)
        || is_in(SpecialUse::DRAFTS)
        || is_in(SpecialUse::SENT)
        || mailboxes.iter().any(|mailbox| mailbox.name.as_str().eq_ignore_ascii_case(OUTBOX));
    if is_written && new.message.size <= SHORT_MESSAGE_BYTES_MAX && steps.is_by_owner() {
        steps.allowance = Some(WRITING_ALLOWANCE);
    }
    let mut message = new.message.clone();
    steps.rights(first.id).restrict(&mut message.flags);
    let append =
        MessageCommand::Append { mailbox: first.name.clone(), messages: vec![message], create: false };
    let Reply::Appended(appended) = steps.run(Command::Message(append), Some(first.id))? else {
        unreachable!("invariant: an append replies with its UIDs");
    };
    let copies = appended.uids.iter().map(|uid| EmailCopy { mailbox: first.id, uid, keywords: Vec::new() });
    let mut filing = Patch::default();
    filing.mailboxes.added.clone_from(&new.mailboxes);
    steps.follow([&plan::update(&copies.into_iter().collect::<Vec<_>>(), &filing)?])
}

/// Follows the plans of several Emails, and notes the refusals.
fn carry_out(
    steps: &mut Steps<'_>,
    operation: Operation,
    plans: impl Iterator<Item = (EmailId, Result<Plan, Rejection>)>,
    refusals: &mut Refusals,
) -> Result<(), TableError> {
    let mut valid = BTreeMap::new();
    for (id, plan) in plans {
        match plan {
            Ok(plan) => {
                valid.insert(id, plan);
            }
            Err(rejection) => {
                refusals.insert((operation, id), rejection);
            }
        }
    }
    if valid.len() > 1 && steps.attempt(|steps| steps.follow(valid.values()))?.is_ok() {
        return Ok(());
    }
    for (id, plan) in &valid {
        if let Err(rejection) = steps.attempt(|steps| steps.follow([plan]))? {
            refusals.insert((operation, *id), rejection);
        }
    }
    Ok(())
}
