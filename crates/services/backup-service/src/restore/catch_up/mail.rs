//! Catches up with an account's new messages, moves and flags.
//!
//! A message from before the fork is followed by its EMAILID, which survives moves and new UIDs. A newer one is recognised by its content,
//! because an interrupted command, a salvage or an MTA may have stored it again.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use mailstore::command::{Command, MessageCommand};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, MessageRecord, MessageState};
use mailstore::numbering::discarded_message_key;
use mailstore::plural::counted;
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::{MailboxId, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use parking_lot::Mutex;

use super::CatchUp;
use super::account::Sides;
use crate::restore::counterparts::Counterparts;
use crate::restore::messages::Messages;
use crate::restore::present::Present;
use crate::restore::target::Target;
use crate::show::{messages_of, own_mailboxes};

/// Messages that one entry moves or flags.
const MESSAGES_PER_ENTRY: usize = 5_000;

/// A message in one mailbox of one state.
struct Instance {
    mailbox: MailboxId,
    record: MessageRecord,
    state: MessageState,
    flags: NamedFlags,
}

type Emails = HashMap<EmailId, Vec<Instance>>;

/// What the present account lacks.
#[derive(Default)]
struct Plan {
    /// The new messages, by saved mailbox.
    arrivals: BTreeMap<MailboxId, Messages>,
    /// The present messages that were not there at the fork, and so may be one of the arrivals.
    newer: Messages,
    /// The present messages whose save date the abandoned history has under another EMAILID, as after a catch-up of its own.
    unmatched: Messages,
    /// How many messages that have been deleted here were filed in each saved mailbox.
    filed_and_deleted: BTreeMap<MailboxId, u64>,
    /// The present messages that the abandoned history has deleted.
    undeleted: Vec<EmailId>,
    /// Present messages by their mailbox, and the saved mailbox to which they go.
    moves: BTreeMap<(MailboxId, MailboxId), UidSet>,
    /// The changes of flags in each present mailbox.
    stores: BTreeMap<MailboxId, Vec<(FlagOperation, NamedFlags, UidSet)>>,
}

impl CatchUp<'_> {
    /// Returns whether the account had messages that were not there at the fork.
    pub(super) async fn merge_mail(&self, target: &mut Target, sides: Sides<'_>) -> Result<bool, StoreError> {
        let mut plan = Plan::of(sides, target)?;
        let has_own_mail = !plan.newer.is_empty();
        if sides.ancestor.is_some() && !sides.saved.state.is_truncated {
            report_undeleted(target, &sides.saved.state.rows, &plan.undeleted)?;
        }
        plan.newer.append(&mut plan.unmatched);
        plan.newer.extend(deleted_since(sides.at_fork, &target.rows)?);
        let present = Mutex::new(Present::new(target.id, read::body_keys(&target.rows)?, &plan.newer));
        for (mailbox, stores) in plan.stores {
            for (operation, flags, uids) in stores {
                let store = |uids| MessageCommand::Store {
                    mailbox,
                    uids,
                    operation,
                    flags: flags.clone(),
                    unchanged_since: None,
                };
                self.change_messages(target, "flags", &uids, store).await?;
            }
        }
        for ((mailbox, to), uids) in plan.moves {
            // A message stays where it is if its new mailbox has been deleted here.
            if let Some(to) = target.counterparts.get(&to).map(|to| to.name.clone()) {
                let change = |uids| MessageCommand::Move { mailbox, uids, target: to.clone() };
                self.change_messages(target, &format!("moves to {to}"), &uids, change).await?;
            }
        }
        for (mailbox, is_subscribed) in own_mailboxes(&sides.saved.state.rows)? {
            if let Some(count) = plan.filed_and_deleted.get(&mailbox.id)
                && !mailbox.special_use.contains(SpecialUse::TRASH)
            {
                target.conflict(format!(
                    "{}: filed in {} in the backup, but deleted here; see `facteur undelete`",
                    counted(*count, "message"),
                    mailbox.name
                ));
            }
            let Some(mut messages) = plan.arrivals.remove(&mailbox.id) else {
                continue;
            };
            messages.sort_by_key(|(record, _)| record.uid);
            let all = messages.len();
            messages.retain(|(record, _)| !present.lock().take_named(record));
            target.step.present += (all - messages.len()) as u64;
            if !messages.is_empty() && !target.counterparts.contains_key(&mailbox.id) {
                self.create_mailboxes(target, sides, vec![(mailbox.clone(), is_subscribed)]).await?;
            }
            self.restorer.add_absent(target, sides.saved, &mailbox, messages, &present).await?;
        }
        Ok(has_own_mail)
    }

    async fn change_messages(
        &self,
        target: &mut Target,
        what: &str,
        uids: &UidSet,
        command: impl Fn(UidSet) -> MessageCommand,
    ) -> Result<(), StoreError> {
        for uids in uids.iter().collect::<Vec<_>>().chunks(MESSAGES_PER_ENTRY) {
            let command = Command::Message(command(uids.iter().copied().collect()));
            let outcome = self.restorer.change(target, command).await;
            target.record(what, outcome)?;
        }
        Ok(())
    }
}

/// Reports the messages that are back, because a catch-up deletes none.
fn report_undeleted(
    target: &mut Target,
    saved: &MemoryRows,
    undeleted: &[EmailId],
) -> Result<(), StoreError> {
    if undeleted.is_empty() {
        return Ok(());
    }
    let uids = read::removed_uids(saved)?;
    let removed: HashSet<EmailId> = deleted(saved)?
        .into_iter()
        .filter(|(record, _)| uids.contains(record.uid))
        .map(|(record, _)| record.email_id)
        .collect();
    let by_staff = undeleted.iter().filter(|id| removed.contains(id)).count();
    let messages = |count: usize| counted(count as u64, "message");
    if by_staff > 0 {
        target.conflict(format!(
            "{}: removed by an administrator in the backup, but kept here; repeat `facteur mail remove`",
            messages(by_staff)
        ));
    }
    if by_staff < undeleted.len() {
        target
            .note(&format!("{}: deleted in the backup, but kept here", messages(undeleted.len() - by_staff)));
    }
    Ok(())
}

/// Returns how many new messages of the abandoned history an account lacks, at most.
pub(super) fn count_missing(sides: Sides<'_>, target: &Target) -> Result<u64, StoreError> {
    let plan = Plan::of(sides, target)?;
    let mut present = Present::new(target.id, Vec::new(), &plan.newer);
    Ok(plan.arrivals.values().flatten().filter(|(record, _)| !present.take_named(record)).count() as u64)
}

impl Plan {
    fn of(sides: Sides<'_>, target: &Target) -> Result<Self, StoreError> {
        let mut plan = Self::default();
        let mut abandoned = emails(&sides.saved.state.rows)?;
        let save_dates: BTreeSet<_> = abandoned.values().flatten().map(|saved| saved.record.saved).collect();
        let mut present = emails(&target.rows)?;
        for (id, at_fork) in sides.at_fork.map(emails).transpose()?.unwrap_or_default() {
            if !present.contains_key(&id)
                && read::is_tracked(&target.rows, discarded_message_key(id), Timestamp(0))?
            {
                // Nobody has deleted it, so it arrives like a new message.
                continue;
            }
            let mut theirs = abandoned.remove(&id).unwrap_or_default();
            // If it has been deleted here, neither do its new copies return.
            let Some(mut ours) = present.remove(&id) else {
                let before: BTreeSet<_> = at_fork.iter().map(|before| before.mailbox).collect();
                for filed in theirs.iter().filter(|saved| !before.contains(&saved.mailbox)) {
                    *plan.filed_and_deleted.entry(filed.mailbox).or_default() += 1;
                }
                continue;
            };
            let pairs = successors(&at_fork, &mut theirs).into_iter().zip(successors(&at_fork, &mut ours));
            for (before, pair) in at_fork.iter().zip(pairs) {
                match pair {
                    (Some(saved), Some(here)) => plan.follow(before, &saved, &here, &target.counterparts),
                    (None, Some(here)) if save_dates.contains(&before.record.saved) => {
                        plan.unmatched.push((here.record, here.state))
                    }
                    (None, Some(_)) => plan.undeleted.push(id),
                    (_, None) => {}
                }
            }
            abandoned.insert(id, theirs);
            present.insert(id, ours);
        }
        for new in abandoned.into_values().flatten() {
            plan.arrivals.entry(new.mailbox).or_default().push((new.record, new.state));
        }
        plan.newer = present.into_values().flatten().map(|new| (new.record, new.state)).collect();
        Ok(plan)
    }

    /// Plans the changes of a message that all three states have. If both histories have moved it, it stays where the user has last put it.
    fn follow(&mut self, at_fork: &Instance, saved: &Instance, here: &Instance, counterparts: &Counterparts) {
        let is_there = counterparts.get(&saved.mailbox).is_some_and(|to| to.id == here.mailbox);
        if here.mailbox == at_fork.mailbox && !is_there {
            self.moves.entry((here.mailbox, saved.mailbox)).or_default().insert(here.record.uid);
        }
        let mut added = without(&without(&saved.flags, &at_fork.flags), &here.flags);
        // The next EXPUNGE would delete the message.
        added.system = added.system.without(FlagBits::system(SystemFlag::Deleted));
        let removed = without(&at_fork.flags, &saved.flags);
        for (operation, flags) in [(FlagOperation::Add, added), (FlagOperation::Remove, removed)] {
            // One flag at a time, so that the number of commands does not grow with the combinations.
            let system = flags
                .system
                .system_flags()
                .map(|flag| NamedFlags { system: FlagBits::system(flag), keywords: Vec::new() });
            let keywords = flags
                .keywords
                .into_iter()
                .map(|keyword| NamedFlags { system: FlagBits::EMPTY, keywords: vec![keyword] });
            for flag in system.chain(keywords) {
                let stores = self.stores.entry(here.mailbox).or_default();
                match stores.iter_mut().find(|store| store.0 == operation && store.1 == flag) {
                    Some((_, _, uids)) => uids.insert(here.record.uid),
                    None => stores.push((operation, flag, [here.record.uid].into_iter().collect::<UidSet>())),
                }
            }
        }
    }
}

/// Takes from an Email's `later` instances the one that each instance at the fork has become: one in the same mailbox, or else any.
fn successors(at_fork: &[Instance], later: &mut Vec<Instance>) -> Vec<Option<Instance>> {
    let mut by_mailbox = BTreeMap::<MailboxId, Vec<Instance>>::new();
    for instance in later.drain(..).rev() {
        by_mailbox.entry(instance.mailbox).or_default().push(instance);
    }
    let unmoved: Vec<_> = at_fork.iter().map(|before| by_mailbox.get_mut(&before.mailbox)?.pop()).collect();
    later.extend(by_mailbox.into_values().flatten());
    unmoved.into_iter().map(|unmoved| unmoved.or_else(|| later.pop())).collect()
}

fn without(flags: &NamedFlags, other: &NamedFlags) -> NamedFlags {
    NamedFlags {
        system: flags.system.without(other.system),
        keywords: flags
            .keywords
            .iter()
            .filter(|keyword| !other.keywords.contains(keyword))
            .cloned()
            .collect(),
    }
}

fn emails(rows: &MemoryRows) -> Result<Emails, StoreError> {
    let mut emails = Emails::new();
    for (mailbox, _) in own_mailboxes(rows)? {
        for (record, state) in messages_of(rows, &mailbox)? {
            let flags = mailbox.named_flags(state.flags);
            emails.entry(record.email_id).or_default().push(Instance {
                mailbox: mailbox.id,
                record,
                state,
                flags,
            });
        }
    }
    Ok(emails)
}

fn deleted(rows: &MemoryRows) -> Result<Messages, StoreError> {
    match read::mailbox(rows, &MailboxRef::Id(MailboxId::DELETED))? {
        Some(mailbox) => messages_of(rows, &mailbox),
        None => Ok(Vec::new()),
    }
}

/// Returns the messages that undelete keeps in the present account, and that did not exist at the fork.
fn deleted_since(at_fork: Option<&MemoryRows>, present: &MemoryRows) -> Result<Messages, StoreError> {
    let mut messages = deleted(present)?;
    if let Some(at_fork) = at_fork
        && !messages.is_empty()
    {
        let mut older: HashSet<EmailId> = emails(at_fork)?.into_keys().collect();
        older.extend(deleted(at_fork)?.iter().map(|(record, _)| record.email_id));
        messages.retain(|(record, _)| !older.contains(&record.email_id));
    }
    Ok(messages)
}
