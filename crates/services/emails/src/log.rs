//! Reads the log of changes.

use std::collections::BTreeMap;

use mailstore::TableError;
use mailstore::emails::index::{Change, ChangeKind, IndexHeader};
use mailstore::emails::{ObjectChanges, ObjectId, ObjectType, State};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

/// Visits the changes of all types after a state of one, until `visit` returns `false`. Returns `None` unless the log has all later
/// changes of that type, and the state is of this history.
pub(crate) fn each_after(
    rows: &dyn ReadRows,
    of: ObjectType,
    since: State,
    mut visit: impl FnMut(State, Change) -> bool,
) -> Result<Option<IndexHeader>, TableError> {
    let header = read::email_index(rows)?;
    let mut is_known = since == header.floors.of(of);
    read::each_change_row(rows, since, &mut |changes| {
        is_known |= changes.iter().any(|(number, change)| (*number, change.of) == (since, of));
        let mut later = changes.into_iter().filter(|(number, _)| *number > since);
        is_known && later.all(|(number, change)| visit(number, change))
    })?;
    Ok(is_known.then_some(header))
}

/// Merges the changes of each object of one type since a state (RFC 8620 §5.2).
pub(crate) struct Merger {
    of: ObjectType,
    objects_max: u64,
    found: ObjectChanges,
    /// Whether each existed at first, and at last.
    objects: BTreeMap<ObjectId, (bool, bool)>,
}

impl Merger {
    pub(crate) fn new(of: ObjectType, since: State, objects_max: u64) -> Self {
        let found = ObjectChanges {
            state: since,
            has_only_counts: of == ObjectType::Mailbox,
            ..ObjectChanges::default()
        };
        let objects = BTreeMap::new();
        Self { of, objects_max, found, objects }
    }

    /// Takes the next change with the state that it leads to. Returns `false` if there is no room for it.
    pub(crate) fn add(&mut self, state: State, change: Change) -> bool {
        let Self { found, objects, .. } = self;
        if change.of != self.of {
            return true;
        }
        found.has_more = objects.len() as u64 >= self.objects_max && !objects.contains_key(&change.id);
        if !found.has_more {
            let first = (change.kind != ChangeKind::Created, true);
            objects.entry(change.id).or_insert(first).1 = change.kind != ChangeKind::Destroyed;
            found.has_only_counts &= change.kind == ChangeKind::Counted;
            found.state = state;
        }
        !found.has_more
    }

    pub(crate) fn finish(self) -> ObjectChanges {
        let mut found = self.found;
        for (id, existence) in self.objects {
            match existence {
                (false, true) => found.created.push(id),
                (true, true) => found.updated.push(id),
                (true, false) => found.destroyed.push(id),
                (false, false) => {}
            }
        }
        found
    }
}
