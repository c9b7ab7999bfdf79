//! A client's view of its selected mailbox, and its caches of previously selected ones.

use std::collections::{BTreeMap, BTreeSet};

use super::Step;
use crate::names::{Account, Key, Mailbox};
use crate::record::{Command, Messages, Outcome};

/// A client's state across all of its connections.
#[derive(Debug, Default)]
pub struct Client {
    pub(super) connection: u32,
    pub(super) selected: Option<Selected>,
    /// Its mailbox caches, by account and name.
    pub(super) caches: BTreeMap<(Account, String), Cache>,
}

/// A selected mailbox.
#[derive(Debug, Default)]
pub struct Selected {
    pub name: String,
    pub validity: Option<u32>,
    pub account: Option<Account>,
    pub read_write: bool,
    /// The UID of each sequence number, where known.
    pub uids: Vec<Option<u32>>,
    /// The earliest time that the view may reflect; kept until all UIDs are known.
    pub fresh_from: Option<u64>,
    /// The resynchronisation to compare with the next full fetch.
    pub compare: Option<PendingResync>,
    pub highest: Option<u64>,
    /// When HIGHESTMODSEQ was last reported before this SELECT.
    pub claimed: u64,
}

/// A resynchronisation that has not been verified yet.
#[derive(Debug, Clone, Copy)]
pub struct PendingResync {
    /// When the resynchronisation began.
    pub began: u64,
    /// When the server reported the mod-sequence that the client resynchronised from.
    pub claimed: u64,
    /// The HIGHESTMODSEQ that it announced.
    pub highest: u64,
}

/// A client's cache of a mailbox.
#[derive(Debug, Default, Clone)]
pub struct Cache {
    pub validity: u32,
    /// The flags of each message; `None` if only the mod-sequence of a change was reported, as after a silent STORE.
    pub flags: BTreeMap<u32, Option<BTreeSet<String>>>,
    /// Whether it holds all messages up to its mod-sequence.
    pub complete: bool,
    /// When HIGHESTMODSEQ was last reported.
    pub highest_at: u64,
}

/// A session's view at the time it sent a command.
#[derive(Debug, Default, Clone)]
pub struct ViewSnapshot {
    pub mailbox: Option<Mailbox>,
    pub uids: Vec<Option<u32>>,
}

impl Selected {
    pub fn mailbox(&self) -> Option<Mailbox> {
        Some(Mailbox { account: self.account?, validity: self.validity? })
    }

    pub fn key(&self, uid: u32) -> Option<Key> {
        self.mailbox().map(|mailbox| mailbox.key(uid))
    }

    /// Returns all UIDs, if all are known.
    pub fn all_uids(&self) -> Option<Vec<u32>> {
        self.uids.iter().copied().collect()
    }
}

impl ViewSnapshot {
    /// Resolves the messages that a command names, using the session's numbering at the time it was sent.
    pub fn keys(&self, messages: &Messages) -> Vec<Key> {
        let Some(mailbox) = self.mailbox else {
            return Vec::new();
        };
        let uids: Vec<u32> = match messages {
            Messages::Uids(uids) => uids.clone(),
            Messages::Numbers(numbers) => {
                let uid = |number: &u32| {
                    let index = usize::try_from(*number).ok()?.checked_sub(1)?;
                    self.uids.get(index).copied().flatten()
                };
                numbers.iter().filter_map(uid).collect()
            }
            Messages::All => self.uids.iter().flatten().copied().collect(),
        };
        uids.into_iter().map(|uid| mailbox.key(uid)).collect()
    }

    /// Returns whether a message was in the session's view.
    pub fn knows(&self, key: Key) -> bool {
        self.mailbox == Some(key.mailbox) && self.uids.contains(&Some(key.uid))
    }
}

impl Client {
    pub(super) fn view(&self) -> ViewSnapshot {
        let Some(selected) = &self.selected else {
            return ViewSnapshot::default();
        };
        ViewSnapshot { mailbox: selected.mailbox(), uids: selected.uids.clone() }
    }

    /// Replaces the selected mailbox with the requested one.
    pub(super) fn begin_select(&mut self, step: Step<'_>) {
        if let Command::Select { name, read_only, resync } = &step.record.command {
            let id = (step.account, name.clone());
            let claimed = self.caches.get(&id).map_or(0, |cache| cache.highest_at);
            if resync.is_none() && step.record.outcome == Outcome::Ok {
                // Without QRESYNC parameters the server reports no earlier expunges, so the client discards its cache.
                self.caches.remove(&id);
            }
            self.selected = (step.record.outcome == Outcome::Ok).then(|| Selected {
                name: name.clone(),
                account: Some(step.account),
                read_write: !read_only,
                fresh_from: Some(step.record.t_invoke),
                claimed,
                ..Selected::default()
            });
        }
    }
}
