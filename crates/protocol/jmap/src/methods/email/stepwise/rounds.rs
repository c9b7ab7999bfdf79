//! Changes the mailboxes and keywords of Emails, and destroys them, with IMAP's commands.
//!
//! Each round reads the Emails, and takes one step for each that is not yet as wanted. Emails with the same step share a command. One
//! that moves or removes a copy is made on the condition that the account is as it was read, so no race takes an Email's last copy.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::command::{Command, MessageCommand};
use mailstore::emails::{Email, Selection, flags_of};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::limits::MAILBOXES_PER_EMAIL_MAX;
use mailstore::message::EmailId;
use mailstore::policy::Guard;
use mailstore::{MailboxId, ModSeq, Uid, UidSet};

use super::plan::{Action, Edit, Progress};
use crate::call::{Call, own_modseq};
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::limits::CONFLICTS_MAX;
use crate::methods::mailbox::Tree;
use crate::methods::standard::SetResponse;

/// More rounds than this mean that somebody else undoes the steps.
const ROUNDS_MAX: usize = 5 * MAILBOXES_PER_EMAIL_MAX;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    action: Action,
    mailbox: MailboxId,
    /// Set once a shared command has been refused, to find out for which Emails.
    alone: Option<EmailId>,
}

/// The edits of one call.
pub(super) struct Rounds {
    open: BTreeMap<EmailId, Edit>,
    /// The Emails that were there in an earlier round.
    found: BTreeMap<EmailId, Progress>,
    /// What undoes each update, should one of its later steps be refused.
    inverses: BTreeMap<EmailId, Edit>,
    alone: BTreeSet<EmailId>,
    outcomes: BTreeMap<EmailId, Result<(), SetError>>,
}

type Steps = BTreeMap<Step, Vec<(EmailId, Vec<Uid>)>>;

impl Rounds {
    /// Makes the edits, and returns the outcome of each.
    pub(super) async fn run(
        call: &mut Call<'_>,
        response: &mut SetResponse,
        open: BTreeMap<EmailId, Edit>,
    ) -> Result<BTreeMap<EmailId, Result<(), SetError>>, MethodError> {
        let mut edits = Self {
            open,
            found: BTreeMap::new(),
            inverses: BTreeMap::new(),
            alone: BTreeSet::new(),
            outcomes: BTreeMap::new(),
        };
        let mut conflicts = 0;
        for _ in 0..ROUNDS_MAX {
            if edits.open.is_empty() {
                return Ok(edits.outcomes);
            }
            let has_advanced = edits.round(call, response).await?;
            conflicts = if has_advanced { 0 } else { conflicts + 1 };
            if conflicts == CONFLICTS_MAX {
                break;
            }
        }
        Err(MethodError::unavailable("the account keeps changing"))
    }

    /// Returns `false` if its first command has met a conflict.
    async fn round(&mut self, call: &mut Call<'_>, response: &mut SetResponse) -> Result<bool, MethodError> {
        let selection = Selection {
            has_mailboxes: true,
            emails: self.open.keys().copied().collect(),
            ..Selection::default()
        };
        let snapshot = call.user.snapshot(selection).await?;
        response.observe(call, ids::state(snapshot.states.email))?;
        let tree = Tree::of(snapshot.mailboxes);
        let mut modseq = snapshot.modseq;
        let mut has_advanced = false;
        for (step, emails) in self.plan(&snapshot.emails, &tree) {
            let uids = emails
                .iter()
                .flat_map(|(_, uids)| uids)
                .copied()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect();
            // Keywords do no harm on a message that has changed meanwhile, so other clients need not pause for them.
            let is_harmless = matches!(step.action, Action::AddKeywords(_) | Action::RemoveKeywords(_))
                && !response.is_conditional(call);
            match execute(call, &tree, &step, uids, (!is_harmless).then_some(modseq)).await {
                // Unless that is the next one, something else has happened, and the following conditions fail.
                Ok(reached) => {
                    if reached.0 <= modseq.0 + steps_of(&step.action) {
                        modseq = modseq.max(reached);
                    }
                    // A change of keywords does nothing if its message has moved meanwhile; that has other UIDs then.
                    for (id, uids) in emails {
                        self.found.entry(id).or_default().record((step.action.clone(), step.mailbox, uids));
                    }
                }
                Err(Failure::Conflict) => return Ok(has_advanced),
                Err(Failure::Record(error)) => match &emails[..] {
                    [(id, _)] => self.finish(*id, Err(error)),
                    shared => self.alone.extend(shared.iter().map(|(id, _)| *id)),
                },
                Err(Failure::Call(error)) => return Err(error),
            }
            has_advanced = true;
        }
        Ok(true)
    }

    fn plan(&mut self, emails: &[Email], tree: &Tree) -> Steps {
        let present: BTreeMap<_, _> = emails.iter().map(|email| (email.id, email)).collect();
        let mut steps = Steps::new();
        for (id, edit) in self.open.clone() {
            let Some(email) = present.get(&id) else {
                let is_done =
                    |progress: &Progress| matches!(edit, Edit::Destroy) || !progress.entered().is_empty();
                let outcome = self.found.get(&id).is_some_and(is_done).then_some(());
                self.finish(id, outcome.ok_or_else(SetError::not_found));
                continue;
            };
            let is_first = !self.found.contains_key(&id);
            let progress = self.found.entry(id).or_default();
            progress.observe(email);
            match edit.next(email, tree, progress) {
                Ok(Some((action, mailbox, uids))) => {
                    let alone = self.alone.get(&id).copied();
                    steps.entry(Step { action, mailbox, alone }).or_default().push((id, uids));
                    self.inverses
                        .extend(edit.inverse(email).filter(|_| is_first).map(|inverse| (id, inverse)));
                }
                outcome => self.finish(id, outcome.map(drop)),
            }
        }
        steps
    }

    fn finish(&mut self, id: EmailId, outcome: Result<(), SetError>) {
        match self.inverses.remove(&id).filter(|_| outcome.is_err()) {
            Some(inverse) => {
                self.found.insert(id, Progress::default());
                self.open.insert(id, inverse)
            }
            None => self.open.remove(&id),
        };
        self.outcomes.entry(id).or_insert(outcome);
    }
}

/// Returns by how much an action raises the account's modification sequence.
fn steps_of(action: &Action) -> u64 {
    if *action == Action::Expunge { 2 } else { 1 }
}

/// Runs a step, and returns the modification sequence of its last change.
async fn execute(
    call: &mut Call<'_>,
    tree: &Tree,
    step: &Step,
    uids: UidSet,
    modseq: Option<ModSeq>,
) -> Result<ModSeq, Failure> {
    let mailbox = step.mailbox;
    let name =
        |id: &MailboxId| tree.0.get(id).map(|target| target.name.clone()).ok_or_else(SetError::not_found);
    let flags = |keywords: &[String]| {
        flags_of(keywords.iter().map(String::as_str))
            .ok_or_else(|| SetError::property("keywords", "a keyword is invalid"))
    };
    let store = |operation, flags| MessageCommand::Store {
        mailbox,
        uids: uids.clone(),
        operation,
        flags,
        unchanged_since: None,
    };
    let deleted = NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() };
    let command = match &step.action {
        Action::CopyTo(target) => MessageCommand::Copy {
            mailbox,
            uids: uids.clone(),
            target: name(target)?,
            trash_allowance: Default::default(),
            requires_all: false,
        },
        Action::MoveTo(target) => MessageCommand::Move { mailbox, uids: uids.clone(), target: name(target)? },
        Action::AddKeywords(keywords) => store(FlagOperation::Add, flags(keywords)?),
        Action::RemoveKeywords(keywords) => store(FlagOperation::Remove, flags(keywords)?),
        Action::Expunge => store(FlagOperation::Add, deleted),
    };
    let mut reply = call.submit(Command::Message(command), Guard::at(modseq), Default::default()).await?;
    if step.action == Action::Expunge {
        // The flag has made these copies invisible. Others that have it are not this client's to expunge.
        let expunge = MessageCommand::Expunge { mailbox, uids: Some(uids) };
        reply = call.submit(Command::Message(expunge), Guard::default(), Default::default()).await?;
    }
    Ok(own_modseq(&reply).unwrap_or(ModSeq::ZERO))
}
