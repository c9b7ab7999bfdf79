//! Rebuilds an account's mailboxes from its events.

use std::collections::BTreeMap;

use mailstore::flags::SystemFlag;
use mailstore::name::MailboxName;
use mailstore::ports::Mail;
use mailstore::query::MailboxRef;
use mailstore::webhook::{EventKind, WebhookEvent};
use mailstore::{MailboxId, ModSeq, StoreError, Uid};

use crate::session::Session;

/// What events tell of an account.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Mailboxes(BTreeMap<MailboxId, Mailbox>);

#[derive(Clone, PartialEq, Eq, Debug)]
struct Mailbox {
    name: MailboxName,
    /// The numbers of all messages and of unseen ones.
    counts: (u32, u32),
    /// Whether each message has `\Seen`. An event has no flags of new messages, so only its counts can tell.
    seen: BTreeMap<Uid, Option<bool>>,
}

impl Mailboxes {
    /// Reads them from the store.
    pub(super) async fn read(session: &Session) -> Result<Self, StoreError> {
        let (tree, mut all) = (session.router.mailbox_tree(&session.caller, None).await?, Self::default());
        for stored in tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref()) {
            let messages = session.changes(MailboxRef::Id(stored.id), ModSeq::ZERO).await?.changed;
            let seen = messages.iter().map(|state| (state.uid, Some(state.flags.has(SystemFlag::Seen))));
            let mailbox = Mailbox {
                name: stored.name.clone(),
                counts: (stored.messages, stored.unseen),
                seen: seen.collect(),
            };
            all.0.insert(stored.id, mailbox);
        }
        Ok(all)
    }

    /// Fails unless each event changes something, and together they lead to `stored`.
    pub(super) fn replay(mut self, events: &[WebhookEvent], stored: &Self) -> Result<(), String> {
        for event in events {
            self.apply(event).ok_or_else(|| format!("the replay has no place for {event:?}"))?;
        }
        for (id, mailbox) in &mut self.0 {
            for (uid, seen) in &mut mailbox.seen {
                *seen = seen.or_else(|| *stored.0.get(id)?.seen.get(uid)?);
            }
        }
        match self.0.keys().chain(stored.0.keys()).find(|id| self.0.get(id) != stored.0.get(id)) {
            Some(id) => Err(format!(
                "the replay gives {:?} for {id:?}, which is {:?}",
                self.0.get(id),
                stored.0.get(id)
            )),
            None => Ok(()),
        }
    }

    /// Returns `None` if the event contradicts the earlier ones.
    fn apply(&mut self, event: &WebhookEvent) -> Option<()> {
        // No account has a quota.
        let after = event.mailbox.as_ref()?;
        let mut mailbox = match (self.0.remove(&after.id), event.kind == EventKind::MailboxCreate) {
            (Some(known), false) => known,
            (None, true) => Mailbox { name: after.name.clone(), counts: (0, 0), seen: BTreeMap::new() },
            _ => return None,
        };
        let (seen, mut uids) = (&mut mailbox.seen, event.uids.iter());
        let is_change = match event.kind {
            EventKind::MessageNew | EventKind::MessageAppend => {
                let ((messages, unseen), added) = (mailbox.counts, u32::try_from(event.uids.len()).ok()?);
                let mut uniform = [(true, unseen), (false, unseen + added)].into_iter();
                let flag =
                    uniform.find(|(_, unseen)| (after.messages, after.unseen) == (messages + added, *unseen));
                uids.all(|uid| seen.insert(uid, flag.map(|(is_seen, _)| is_seen)).is_none())
            }
            EventKind::MessageExpunge | EventKind::MessageExpire => {
                uids.all(|uid| seen.remove(&uid).is_some())
            }
            EventKind::MessageRead => {
                uids.all(|uid| seen.insert(uid, Some(true)).is_some_and(|old| old != Some(true)))
            }
            // Each message has lost some of the flags, and has none of them now.
            EventKind::FlagsClear if event.flags.system.has(SystemFlag::Seen) => {
                uids.all(|uid| seen.insert(uid, Some(false)).is_some())
            }
            EventKind::FlagsClear | EventKind::FlagsSet | EventKind::MessageTrash => {
                uids.all(|uid| seen.contains_key(&uid))
            }
            EventKind::MailboxRename => {
                Some(std::mem::replace(&mut mailbox.name, after.name.clone())) == event.old_name
            }
            EventKind::MailboxCreate => true,
            EventKind::MailboxDelete => return Some(()),
            EventKind::QuotaExceed | EventKind::QuotaWithin | EventKind::SendingExceed => false,
        };
        mailbox.counts = (after.messages, after.unseen);
        self.0.insert(after.id, mailbox);
        is_change.then_some(())
    }
}
