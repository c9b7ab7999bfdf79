//! The IMAP commands of an edit of Emails, with the rights and the IMAPSIEVE context of who edits.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::account::QuotaUsage;
use mailstore::command::{Command, MessageCommand};
use mailstore::emails::edit::{EditCommand, Relocation};
use mailstore::emails::flags_of;
use mailstore::error::{Rejection, TableError};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::ids::{MailboxId, Uid};
use mailstore::imapsieve_event::{ImapSieveCommand, ImapSieveContext};
use mailstore::mailbox::Mailbox;
use mailstore::policy::EntryPolicy;
use mailstore::query::MailboxRef;
use mailstore::reply::Reply;
use mailstore::rights::Rights;
use mailstore::uid_set::UidSet;

use super::plan::{Action, Plan};
use crate::apply::Abort;
use crate::apply::imapsieve_event::Trigger;
use crate::apply::series::Series;
use crate::apply::workspace::Workspace;
use crate::read;
use crate::rows::Rows;

/// The commands that have run so far.
pub(super) struct Steps<'a> {
    series: Series<'a>,
    command: &'a EditCommand,
    policy: Option<&'a EntryPolicy>,
    /// How far the following commands of this attempt may overdraw the quota.
    pub(super) allowance: Option<QuotaUsage>,
    relocations: Vec<Relocation>,
}

impl<'a> Steps<'a> {
    pub(super) fn begin<'w: 'a>(
        work: &Workspace<'w>,
        command: &'a EditCommand,
        policy: Option<&'a EntryPolicy>,
    ) -> Self {
        Self::on(Series::begin(work), command, policy)
    }

    fn on(series: Series<'a>, command: &'a EditCommand, policy: Option<&'a EntryPolicy>) -> Self {
        Self { series, command, policy, allowance: None, relocations: Vec::new() }
    }

    /// Hands the results to the workspace of the entry.
    pub(super) fn finish(self, work: &mut Workspace<'_>) -> Result<Vec<Relocation>, TableError> {
        self.series.finish(work)?;
        Ok(self.relocations)
    }

    pub(super) fn rows(&self) -> &dyn Rows {
        self.series.rows()
    }

    /// Runs further commands, none of which has an effect if one is rejected.
    pub(super) fn attempt(
        &mut self,
        commands: impl FnOnce(&mut Steps<'_>) -> Result<(), Abort>,
    ) -> Result<Result<(), Rejection>, TableError> {
        let mut attempt = Steps::on(self.series.branch(), self.command, self.policy);
        match commands(&mut attempt) {
            Ok(()) => {}
            Err(Abort::Rejected(rejection)) => return Ok(Err(rejection)),
            Err(Abort::Failed(error)) => return Err(error),
        }
        let Steps { series, relocations, .. } = attempt;
        let results = series.into_results();
        self.series.merge(results);
        self.relocations.extend(relocations);
        Ok(Ok(()))
    }

    /// Follows plans, with one command for all copies in a mailbox that have the same action.
    pub(super) fn follow<'p>(&mut self, plans: impl IntoIterator<Item = &'p Plan>) -> Result<(), Abort> {
        let mut shared = BTreeMap::<_, BTreeSet<Uid>>::new();
        for (action, mailbox, uid) in plans.into_iter().flatten() {
            shared.entry((action, *mailbox)).or_default().insert(*uid);
        }
        for ((action, mailbox), uids) in shared {
            self.act(action, mailbox, uids.into_iter().collect())?;
        }
        Ok(())
    }

    pub(super) fn is_by_owner(&self) -> bool {
        self.command.reader.is_none()
    }

    /// Returns the rights of who edits.
    pub(super) fn rights(&self, mailbox: MailboxId) -> Rights {
        self.command.reader.as_ref().map_or(Rights::ALL, |reader| reader.scope.rights(mailbox))
    }

    fn require(&self, mailbox: MailboxId, needed: Rights) -> Result<(), Rejection> {
        let rights = self.rights(mailbox);
        rights.contains(needed).then_some(()).ok_or(rights.error_challenge())
    }

    /// Returns a mailbox that can receive messages.
    pub(super) fn target(&self, id: MailboxId) -> Result<Mailbox, Abort> {
        self.require(id, Rights::INSERT)?;
        let mailbox = read::mailbox(self.rows(), &MailboxRef::Id(id))?;
        Ok(mailbox.filter(|mailbox| !mailbox.is_virtual).ok_or(Rejection::NoSuchMailbox)?)
    }

    /// Runs a command as if it had an entry of its own. `changed` is the mailbox whose IMAPSIEVE scripts it triggers.
    pub(super) fn run(&mut self, mut command: Command, changed: Option<MailboxId>) -> Result<Reply, Abort> {
        if let Some(self_service) = &self.command.undelete {
            command = command.with_undelete(self_service);
        }
        let unscripted = self.command.unscripted.as_ref();
        let context = ImapSieveContext {
            user: self.command.reader.as_ref().map(|reader| reader.account),
            has_site_script: changed
                .zip(unscripted)
                .is_some_and(|(changed, unscripted)| !unscripted.contains(&changed)),
        };
        if changed.is_some() && (context.has_site_script || context.user.is_some()) {
            command = Command::ImapSieveEvent(ImapSieveCommand::Trigger(context, Box::new(command)));
        }
        let allowance = self.allowance;
        self.series.run(command.without_context(), self.policy, |work| {
            work.trigger = Trigger::of(&command);
            work.allowance = allowance;
        })
    }

    fn act(&mut self, action: &Action, mailbox: MailboxId, uids: UidSet) -> Result<(), Abort> {
        self.require(mailbox, action.needed_rights())?;
        let flags = |keywords: &[String]| {
            flags_of(keywords.iter().map(String::as_str)).ok_or(Rejection::TooManyKeywords)
        };
        let (command, changed) = match action {
            Action::AddKeywords(keywords) => {
                (store(mailbox, uids, FlagOperation::Add, flags(keywords)?), mailbox)
            }
            Action::RemoveKeywords(keywords) => {
                (store(mailbox, uids, FlagOperation::Remove, flags(keywords)?), mailbox)
            }
            Action::CopyTo(target) => {
                let copy = MessageCommand::Copy {
                    mailbox,
                    uids,
                    target: self.target(*target)?.name,
                    trash_allowance: self.command.trash_allowance,
                    requires_all: true,
                };
                (copy, *target)
            }
            Action::MoveTo(id) => {
                let target = self.target(*id)?.name;
                (MessageCommand::Move { mailbox, uids, target }, *id)
            }
            Action::Expunge => {
                let deleted =
                    NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() };
                let mark = store(mailbox, uids.clone(), FlagOperation::Add, deleted);
                self.run(Command::Message(mark), Some(mailbox))?;
                // Other messages with the flag are not this client's to expunge.
                let uids = Some(uids);
                (MessageCommand::Expunge { mailbox, uids }, mailbox)
            }
        };
        let reply = self.run(Command::Message(command.clone()), Some(changed))?;
        self.conclude(mailbox, command, reply)
    }

    /// Notes what a command has done to messages. New copies lose the flags that may not be set where they are (RFC 4314 §4).
    fn conclude(&mut self, mailbox: MailboxId, command: MessageCommand, reply: Reply) -> Result<(), Abort> {
        if let Reply::Copied(copied) = &reply
            && !self.rights(copied.target).contains(Rights::ADD_WITH_ANY_FLAGS)
        {
            let lacking = Rights::ADD_WITH_ANY_FLAGS.without(self.rights(copied.target));
            let operation = FlagOperation::ReplaceWithin(lacking);
            let clear = store(copied.target, copied.uids.clone(), operation, NamedFlags::default());
            self.run(Command::Message(clear), Some(copied.target))?;
        }
        self.relocations.extend(match (command, reply) {
            (MessageCommand::Copy { target, .. }, Reply::Copied(copied)) => {
                Some(Relocation::Copied(mailbox, target, copied))
            }
            (MessageCommand::Move { target, .. }, Reply::Copied(moved)) => {
                Some(Relocation::Moved(mailbox, target, moved))
            }
            (_, Reply::Expunged(expunged)) => Some(Relocation::Expunged(mailbox, expunged)),
            _ => None,
        });
        Ok(())
    }
}

fn store(mailbox: MailboxId, uids: UidSet, operation: FlagOperation, flags: NamedFlags) -> MessageCommand {
    MessageCommand::Store { mailbox, uids, operation, flags, unchanged_since: None }
}
