//! The states and the recent changes of a scope.
//!
//! The owner's log would reveal hidden activity. Here, the state of a type is the sum of the hashes of its visible objects, so every leader
//! finds the same one, and only a visible change alters it. The changes stay in memory; a client with an older state lists again.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use mailstore::StoreError;
use mailstore::emails::index::{Change, ChangeKind, IndexUpdate};
use mailstore::emails::{ObjectId, ObjectType, Scope, State};
use mailstore::message::{EmailId, ThreadId};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::View;
use crate::overview::arrivals;

/// Maximum number of changes that are kept.
const CHANGES_MAX: usize = 8_192;
/// The memory that the hashes of an Email and its thread take.
const HASH_BYTES: usize = 60;

#[derive(Clone)]
pub(crate) struct SharedIndex {
    pub(super) scope: Arc<Scope>,
    /// The hash of each object, by the number of its type.
    hashes: HashMap<(u8, ObjectId), u64>,
    /// The latest changes, each with the state of its type before and after it.
    log: VecDeque<(State, Change, State)>,
}

impl SharedIndex {
    pub(super) fn of(scope: Arc<Scope>) -> Self {
        Self { scope, hashes: HashMap::new(), log: VecDeque::new() }
    }

    pub(super) fn bytes(&self, emails: usize) -> usize {
        emails * HASH_BYTES + self.log.capacity() * size_of::<(State, Change, State)>()
    }
}

impl View {
    /// Starts from the view of the reader's former scope, if only mailboxes have come or gone. A refresh must follow.
    pub(crate) fn continue_from(&mut self, former: &Self) {
        let (Some(new), Some(old)) = (&self.shared, &former.shared) else {
            return;
        };
        let scope = Arc::clone(&new.scope);
        let rights = || old.scope.0.iter().map(|(id, old)| (old, scope.0.get(id)));
        if !rights().all(|(old, new)| new.is_none_or(|new| new == old)) {
            return;
        }
        let has_shrunk = rights().any(|(_, new)| new.is_none());
        let mut shared = SharedIndex { scope, ..old.clone() };
        // Other readers of the new scope must not find the history of a mailbox that they have never seen.
        if has_shrunk {
            shared.log.clear();
        }
        *self = Self {
            mailboxes: former.mailboxes.clone(),
            emails: former.emails.clone(),
            threads: former.threads.clone(),
            indexed_mailboxes: former.indexed_mailboxes.clone(),
            recounted: former.recounted.clone(),
            changed: former.changed.clone(),
            uncounted: former.uncounted.clone(),
            orders: former.orders.clone(),
            sort_keys: None,
            shared: Some(shared),
            ..*former
        };
    }

    /// Returns the number of Emails whose content would have to be read for their stamps.
    pub(crate) fn unknown_stamps(&self) -> usize {
        self.changed.values().flatten().filter(|email| email.known.is_none()).count()
    }

    /// Takes the stamps of new Emails from the owner's index. All copies of an Email have the same stamp, so no hidden one shows in it.
    pub(crate) fn adopt_stamps(&mut self, rows: &dyn ReadRows) -> Result<(), StoreError> {
        Ok(read::indexed_emails(rows, &mut |email| {
            if let Some(Some(unstamped)) = self.changed.get_mut(&email.id) {
                unstamped.known = Some(email.stamp);
            }
        })?)
    }

    /// Takes the place of committing an update.
    pub(super) fn record_shared(&mut self, update: &IndexUpdate) {
        let Some(mut shared) = self.shared.take() else {
            return;
        };
        for change in &update.changes {
            let key = (change.of as u8, change.id);
            let hash = (change.kind != ChangeKind::Destroyed).then(|| self.hash(change, &shared.scope));
            let earlier = match hash {
                Some(hash) => shared.hashes.insert(key, hash),
                None => shared.hashes.remove(&key),
            };
            let state = self.header.states.of_mut(change.of);
            let before = *state;
            state.0 = before.0.wrapping_sub(earlier.unwrap_or(0)).wrapping_add(hash.unwrap_or(0));
            if shared.log.len() == CHANGES_MAX {
                shared.log.pop_front();
            }
            shared.log.push_back((before, *change, *state));
        }
        let readable = self.mailboxes.iter().filter(|(id, _)| shared.scope.shows_messages(**id));
        self.header.states.delivery = State(readable.map(|(_, entry)| arrivals(&entry.stored)).sum());
        self.shared = Some(shared);
    }

    fn hash(&self, change: &Change, scope: &Scope) -> u64 {
        let content = match change.of {
            ObjectType::Email => {
                let indexed = self.emails.get(&EmailId(change.id.0)).and_then(|entry| entry.indexed);
                indexed.map_or(0, |(_, digest)| digest)
            }
            ObjectType::Thread => {
                let members = self.threads.get(&ThreadId(change.id.0)).into_iter().flatten();
                members.map(|id| xxh3_64_with_seed(&id.0, 0)).fold(0, u64::wrapping_add)
            }
            ObjectType::Mailbox => {
                let id = change.id.mailbox();
                let digests = self.indexed_mailbox(id).map_or(0, |one| one.digest ^ one.counts_digest);
                digests ^ u64::from(scope.rights(id).0)
            }
        };
        xxh3_64_with_seed(&change.id.0, content)
    }

    /// Returns the changes of all types after a state of one, each with the state that it leads to. `None` if they are not all known.
    pub(crate) fn shared_changes(
        &self,
        of: ObjectType,
        since: State,
    ) -> Option<impl Iterator<Item = (State, Change)>> {
        let log = &self.shared.as_ref()?.log;
        let start = if since == self.header.states.of(of) {
            log.len()
        } else {
            // The same content may have been there before, and any of those moments will do.
            log.iter().rposition(|(before, change, _)| (change.of, *before) == (of, since))?
        };
        Some(log.range(start..).map(|(_, change, after)| (*after, *change)))
    }
}
