//! Decides which of IMAP's commands bring the copies of an Email to what a client wants.

use std::collections::BTreeSet;

use mailstore::emails::edit::{Patch, SetPatch};
use mailstore::emails::{EmailCopy, SEEN};
use mailstore::error::Rejection;
use mailstore::ids::{MailboxId, Uid};
use mailstore::limits::MAILBOXES_PER_EMAIL_MAX;
use mailstore::rights::Rights;

/// A command on messages of one mailbox. They run in this order: new copies get the keywords, and a message is copied before it leaves.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    AddKeywords(Vec<String>),
    RemoveKeywords(Vec<String>),
    CopyTo(MailboxId),
    MoveTo(MailboxId),
    Expunge,
}

impl Action {
    /// Returns the rights that it needs where the message is (RFC 4314 §4).
    pub(super) fn needed_rights(&self) -> Rights {
        match self {
            Self::AddKeywords(keywords) | Self::RemoveKeywords(keywords) => keywords
                .iter()
                .map(|keyword| if keyword == SEEN { Rights::SEEN } else { Rights::WRITE })
                .fold(Rights::NONE, Rights::with),
            Self::CopyTo(_) => Rights::NONE,
            Self::MoveTo(_) | Self::Expunge => Rights::DELETE_MESSAGES.with(Rights::EXPUNGE),
        }
    }
}

/// Actions, each with the copy that it is for.
pub(super) type Plan = Vec<(Action, MailboxId, Uid)>;

pub(super) fn destroy(copies: &[EmailCopy]) -> Plan {
    copies.iter().map(|copy| step(Action::Expunge, copy)).collect()
}

pub(super) fn update(copies: &[EmailCopy], patch: &Patch) -> Result<Plan, Rejection> {
    let source = copies.first().ok_or(Rejection::NoSuchMessage)?;
    let (leaving, kept): (Vec<_>, Vec<_>) =
        copies.iter().partition(|copy| patch.mailboxes.drops(&copy.mailbox));
    let staying: BTreeSet<_> = kept.iter().map(|copy| copy.mailbox).collect();
    let entering: Vec<_> = patch.mailboxes.added.difference(&staying).copied().collect();
    match staying.len() + entering.len() {
        0 => return Err(Rejection::NoSuchMailbox),
        count if count > MAILBOXES_PER_EMAIL_MAX && !entering.is_empty() => {
            return Err(Rejection::TooManyMailboxes);
        }
        _ => {}
    }

    let mut wanted: BTreeSet<_> = patch.keywords.added.iter().cloned().collect();
    if !leaving.is_empty() {
        // A copy that is expunged may have keywords that the others lack, and must not take them along.
        let present = EmailCopy::keywords_of_all(copies).into_iter().map(str::to_owned);
        wanted.extend(present.filter(|keyword| !patch.keywords.drops(keyword)));
    }
    let sources = if entering.is_empty() { &[][..] } else { &leaving };
    let mut plan = Plan::new();
    for copy in kept.iter().chain(sources) {
        change_keywords(&mut plan, copy, &wanted, &patch.keywords);
    }

    // A move takes no quota, so each copy that leaves fills one of the new places.
    let (copied, moved) = entering.split_at(entering.len().saturating_sub(leaving.len()));
    plan.extend(copied.iter().map(|target| step(Action::CopyTo(*target), source)));
    let actions = moved.iter().map(|target| Action::MoveTo(*target));
    let actions = actions.chain(std::iter::repeat(Action::Expunge));
    plan.extend(actions.zip(leaving).map(|(action, copy)| step(action, copy)));
    Ok(plan)
}

fn change_keywords(plan: &mut Plan, copy: &EmailCopy, wanted: &BTreeSet<String>, patch: &SetPatch<String>) {
    let lacking: Vec<_> = wanted.iter().filter(|keyword| !copy.keywords.contains(keyword)).cloned().collect();
    if !lacking.is_empty() {
        plan.push(step(Action::AddKeywords(lacking), copy));
    }
    let surplus: Vec<_> = copy.keywords.iter().filter(|keyword| patch.drops(keyword)).cloned().collect();
    if !surplus.is_empty() {
        plan.push(step(Action::RemoveKeywords(surplus), copy));
    }
}

fn step(action: Action, copy: &EmailCopy) -> (Action, MailboxId, Uid) {
    (action, copy.mailbox, copy.uid)
}
