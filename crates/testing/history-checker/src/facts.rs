//! The facts derived from a round of records, indexed by subject.

use std::collections::{BTreeMap, BTreeSet};

use crate::carry::CarriedState;
use crate::names::{Account, Key, Mailbox};
use crate::record::FlagChange;
use crate::response::Content;

/// The time interval of a command and the index of its record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    pub invoked: u64,
    /// The time after which it cannot take effect.
    pub completed: u64,
    pub record: usize,
}

/// The running maximum of a value over time.
#[derive(Debug, Default)]
pub struct Timeline {
    /// Time, value and record. After `settle`, sorted by time and holding the running maximum.
    points: Vec<(u64, u64, usize)>,
}

impl Timeline {
    pub fn add(&mut self, at: u64, value: u64, record: usize) {
        self.points.push((at, value, record));
    }

    pub fn settle(&mut self) {
        self.points.sort_unstable();
        let mut largest: Option<(u64, usize)> = None;
        for (_, value, record) in &mut self.points {
            if largest.is_some_and(|(known, _)| known >= *value) {
                (*value, *record) = largest.unwrap_or_default();
            }
            largest = Some((*value, *record));
        }
    }

    /// Returns the largest value observed before `time`, and its record.
    pub fn before(&self, time: u64) -> Option<(u64, usize)> {
        let end = self.points.partition_point(|(at, ..)| *at < time);
        let (_, value, record) = self.points.get(end.checked_sub(1)?)?;
        Some((*value, *record))
    }
}

/// How a message was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    Append,
    Copy(Key),
    Move(Key),
}

/// A message that an acknowledged command created under a UID.
#[derive(Clone, Debug)]
pub struct Creation {
    pub key: Key,
    pub origin: Origin,
    /// Its token, if the command names one.
    pub token: Option<String>,
    /// Its initial flags.
    pub flags: Option<BTreeSet<String>>,
    pub span: Span,
}

/// A command that may have removed messages.
#[derive(Clone, Copy, Debug)]
pub struct Removal {
    pub span: Span,
    /// Whether it removes only messages flagged `\Deleted`.
    pub marked_only: bool,
    /// Whether it definitely removed the message.
    pub certain: bool,
}

/// A STORE as it applies to one message.
#[derive(Clone, Debug)]
pub struct Store {
    pub change: FlagChange,
    pub flags: BTreeSet<String>,
    pub since: Option<u64>,
    /// Whether the message is listed in MODIFIED.
    pub modified: bool,
    /// Whether it was acknowledged while the message was in the session's view.
    pub certain: bool,
    /// The same session's record that was still in flight when this one was sent.
    pub after: Option<usize>,
    pub span: Span,
}

impl Store {
    /// Returns whether it may have changed anything.
    pub fn may_apply(&self) -> bool {
        !self.modified
    }
}

/// An observation of a message.
#[derive(Clone, Debug)]
pub struct Observation {
    pub key: Key,
    pub flags: Option<BTreeSet<String>>,
    pub modseq: Option<u64>,
    pub date: Option<String>,
    pub email_id: Option<String>,
    pub size: Option<u64>,
    pub body: Option<Content>,
    pub token: Option<String>,
    /// Whether the command requested it, in which case it held at some instant during the command.
    pub asked: bool,
    /// Whether it is part of the final dump.
    pub dump: bool,
    pub after: Option<usize>,
    pub span: Span,
}

/// The result of a SEARCH for a flag, for one message.
#[derive(Clone, Debug)]
pub struct Searched {
    pub key: Key,
    pub flag: String,
    pub found: bool,
    pub span: Span,
}

/// All messages of a mailbox at some instant of a span.
#[derive(Clone, Debug)]
pub struct View {
    pub mailbox: Mailbox,
    pub uids: Vec<u32>,
    pub dump: bool,
    pub span: Span,
}

/// Counters of a mailbox at some instant of a span.
#[derive(Clone, Debug)]
pub struct Counters {
    pub mailbox: Mailbox,
    pub uid_next: Option<u64>,
    pub highest: Option<u64>,
    pub messages: Option<u64>,
    pub unseen: Option<u64>,
    pub dump: bool,
    pub span: Span,
}

/// The response to a CHANGEDSINCE or MODSEQ query.
#[derive(Clone, Debug)]
pub struct ChangedSince {
    pub mailbox: Mailbox,
    /// The query selects messages with a mod-sequence above this.
    pub above: u64,
    pub found: BTreeSet<u32>,
    /// The UIDs in the session's view.
    pub view: Vec<u32>,
    pub span: Span,
}

/// An attempt to store a message whose UID no response reported.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// Whether it was acknowledged, so that a copy exists or existed.
    pub certain: bool,
    pub span: Span,
}

/// A COPY or MOVE without a response.
#[derive(Clone, Debug)]
pub struct OpenTransfer {
    pub sources: Vec<Key>,
}

/// A MOVE as it applies to one message.
#[derive(Clone, Copy, Debug)]
pub struct Transfer {
    pub from: Key,
    /// The destination; `None` if there was no response.
    pub to: Option<Key>,
    pub span: Span,
}

/// The notifications received during an IDLE.
#[derive(Clone, Debug)]
pub struct Watch {
    pub mailbox: Mailbox,
    pub process: String,
    pub notified_at: Vec<u64>,
    pub span: Span,
}

/// A message whose removal a resynchronisation omitted, or whose state it misreported.
#[derive(Clone, Debug)]
pub struct ResyncMismatch {
    pub key: Key,
    pub why: &'static str,
    /// When the resynchronisation began.
    pub began: u64,
    /// When the server announced the mod-sequence up to which the client is supposedly in sync.
    pub claimed: u64,
    pub record: usize,
}

/// The facts derived from a round of records.
#[derive(Debug, Default)]
pub struct Facts {
    pub creations: Vec<Creation>,
    pub removals: BTreeMap<Key, Vec<Removal>>,
    /// Commands that may have removed any message of a mailbox.
    pub sweeps: BTreeMap<Mailbox, Vec<Removal>>,
    pub stores: BTreeMap<Key, Vec<Store>>,
    pub seen: Vec<Observation>,
    pub searched: Vec<Searched>,
    pub views: Vec<View>,
    pub counters: Vec<Counters>,
    pub since: Vec<ChangedSince>,
    /// When a message was first reported as expunged, and in which record.
    pub gone: BTreeMap<Key, (u64, usize)>,
    /// Messages that a FETCH requested but did not return, with the command's span.
    pub unanswered: Vec<(Key, Span)>,
    /// By account and token.
    pub attempts: BTreeMap<(Account, String), Vec<Attempt>>,
    pub open_transfers: Vec<OpenTransfer>,
    pub moves: Vec<Transfer>,
    pub copied: BTreeSet<Key>,
    /// Tokens of rejected APPEND commands, and the sources of rejected COPY and MOVE commands.
    pub refused: BTreeSet<String>,
    pub refused_sources: BTreeSet<Key>,
    pub watches: Vec<Watch>,
    pub resynced: Vec<ResyncMismatch>,
    /// Size and hash of each token, as reported by its sender.
    pub contents: BTreeMap<String, (u64, String)>,
    /// Accounts that each token was sent to.
    pub owners: BTreeMap<String, BTreeSet<Account>>,
    /// Read-write sessions that saw a message as recent.
    pub recent: BTreeMap<Key, BTreeSet<(String, u32)>>,
    /// Messages that may have been flagged `\Deleted` on creation.
    pub inherits_mark: BTreeSet<Key>,
}

impl Facts {
    /// Records that a message was reported as expunged.
    pub fn gone_at(&mut self, key: Key, at: u64, record: usize) {
        let known = self.gone.entry(key).or_insert((at, record));
        if at < known.0 {
            *known = (at, record);
        }
    }

    /// Finds the messages that may have inherited `\Deleted` from the source of a COPY or MOVE.
    pub fn propagate_deleted_flags(&mut self, carry: &CarriedState) {
        let mut copies: BTreeMap<Key, Vec<Key>> = BTreeMap::new();
        let mut marked: Vec<Key> = Vec::new();
        for creation in &self.creations {
            match creation.origin {
                Origin::Copy(source) | Origin::Move(source) => {
                    copies.entry(source).or_default().push(creation.key);
                    let carried = carry.live.get(&source);
                    if carried.is_some_and(|live| live.flags.contains("\\Deleted")) {
                        marked.push(source);
                    }
                }
                Origin::Append => {
                    if creation.flags.as_ref().is_some_and(|flags| flags.contains("\\Deleted")) {
                        self.inherits_mark.insert(creation.key);
                        marked.push(creation.key);
                    }
                }
            }
        }
        marked.extend(self.stores.keys().filter(|key| self.first_marked(carry, **key).is_some()));
        while let Some(source) = marked.pop() {
            for copy in copies.remove(&source).unwrap_or_default() {
                self.inherits_mark.insert(copy);
                marked.push(copy);
            }
        }
    }

    /// Returns whether a command may have removed a message before the given time.
    pub fn removable(&self, carry: &CarriedState, key: Key, before: u64) -> bool {
        self.removals_of(carry, key).any(|removal| removal.span.invoked < before)
    }

    /// Returns the commands that may have removed a message.
    pub fn removals_of<'a>(
        &'a self,
        carry: &'a CarriedState,
        key: Key,
    ) -> impl Iterator<Item = &'a Removal> + 'a {
        let named = self.removals.get(&key).into_iter().flatten();
        let sweeps = self.sweeps.get(&key.mailbox).into_iter().flatten();
        let marked = self.first_marked(carry, key);
        named.chain(sweeps).filter(move |removal| {
            let end = removal.span.completed;
            !removal.marked_only || marked.is_some_and(|since| since <= end)
        })
    }

    /// Returns the earliest time at which a message may have been flagged `\Deleted`.
    fn first_marked(&self, carry: &CarriedState, key: Key) -> Option<u64> {
        let at_birth = |flags: &BTreeSet<String>| flags.contains("\\Deleted");
        let carried = carry.live.get(&key).is_some_and(|live| at_birth(&live.flags));
        if carried || self.inherits_mark.contains(&key) {
            return Some(0);
        }
        let stores = self.stores.get(&key).into_iter().flatten();
        let marking = stores.filter(|store| {
            store.may_apply() && store.change != FlagChange::Remove && store.flags.contains("\\Deleted")
        });
        marking.map(|store| store.span.invoked).min()
    }
}
