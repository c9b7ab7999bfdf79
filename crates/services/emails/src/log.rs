//! Reads the log of changes.

use std::collections::BTreeMap;

use mailstore::TableError;
use mailstore::emails::index::{Change, ChangeKind, IndexHeader};
use mailstore::emails::{ObjectChanges, ObjectType, State};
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
        is_known |= changes
            .iter()
            .any(|(number, change)| (*number, change.of) == (since, of));
        let mut later = changes.into_iter().filter(|(number, _)| *number > since);
        is_known && later.all(|(number, change)| visit(number, change))
    })?;
    Ok(is_known.then_some(header))
}

/// Merges the changes of each object since a state (RFC 8620 §5.2).
pub(crate) fn changes(
    rows: &dyn ReadRows,
    of: ObjectType,
    since: State,
    objects_max: u64,
) -> Result<Option<ObjectChanges>, TableError> {
    let mut found = ObjectChanges {
        state: since,
        has_only_counts: of == ObjectType::Mailbox,
        ..ObjectChanges::default()
    };
    // Whether each existed at first, and at last.
    let mut objects = BTreeMap::new();
    let known = each_after(rows, of, since, |number, change| {
        if change.of != of {
            return true;
        }
        found.has_more = objects.len() as u64 >= objects_max && !objects.contains_key(&change.id);
        if !found.has_more {
            let first = (change.kind != ChangeKind::Created, true);
            objects.entry(change.id).or_insert(first).1 = change.kind != ChangeKind::Destroyed;
            found.has_only_counts &= change.kind == ChangeKind::Counted;
            found.state = number;
        }
        !found.has_more
    })?;
    for (id, existence) in objects {
        match existence {
            (false, true) => found.created.push(id),
            (true, true) => found.updated.push(id),
            (true, false) => found.destroyed.push(id),
            (false, false) => {}
        }
    }
    Ok(known.map(|_| found))
}
