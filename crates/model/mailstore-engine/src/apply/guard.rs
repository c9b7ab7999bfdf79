//! Checks what a command expects of its account.

use mailstore::annotation::{AnnotationQuery, AnnotationScope, EntryDepth};
use mailstore::error::Rejection;
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::policy::{Condition, EntryPolicy, Guard};
use mailstore::query::MailboxRef;

use super::Abort;
use super::workspace::Workspace;
use crate::read;

pub(super) fn check(work: &Workspace<'_>, policy: &EntryPolicy) -> Result<(), Abort> {
    let version = policy.attribution.as_ref().and_then(|by| by.credentials_version);
    if version.is_some_and(|version| version < work.profile.safeguards.secured_version) {
        return Err(Rejection::DecisionConflict.into());
    }
    let guard = &policy.guard;
    if guard.modseq.is_some_and(|expected| expected != work.counters.modseq) {
        return Err(Rejection::DecisionConflict.into());
    }
    for condition in &guard.conditions {
        if !holds(work, condition)? {
            return Err(Rejection::DecisionConflict.into());
        }
    }
    Ok(())
}

/// Returns whether a guard says which mailbox a name means.
pub(super) fn identifies(guard: &Guard, name: &MailboxName) -> bool {
    guard.conditions.iter().any(|condition| matches!(condition, Condition::Named(named, _) if named == name))
}

fn holds(work: &Workspace<'_>, condition: &Condition) -> Result<bool, Abort> {
    let rows = work.stored();
    Ok(match condition {
        Condition::Named(name, mailbox) => work.name(name)?.mailbox == Some(*mailbox),
        Condition::Childless(name) => {
            let is_child = |mailbox: &Mailbox| !mailbox.is_virtual && mailbox.name.is_below(name);
            !read::mailboxes(rows)?.iter().any(is_child)
        }
        Condition::Empty(mailbox) => read::mailbox(rows, &MailboxRef::Id(*mailbox))?
            .is_some_and(|mailbox| mailbox.messages == mailbox.deleted),
        Condition::Annotation(entry, value) => {
            let query = AnnotationQuery {
                scope: AnnotationScope::Server,
                entries: [entry.clone()].into(),
                depth: EntryDepth::Entry,
            };
            let found = read::annotations(rows, work.profile.id, &query)??;
            found.first().map(|found| &found.value) == value.as_ref()
        }
    })
}
