//! A domain's index of aliases and removed accounts.

use super::Abort;
use crate::layout::domain::LinkRow;
use crate::layout::key;
use crate::rows::Rows;
use mailstore::links::{LinkChange, LinkKind};
use mailstore::time::Timestamp;

pub(super) fn change(rows: &mut dyn Rows, change: &LinkChange, time: Timestamp) -> Result<(), Abort> {
    for key in change.dropped.iter().map(key::link) {
        let row = rows.get(&key)?.map(|bytes| LinkRow::decode(&bytes)).transpose()?;
        if row.is_some_and(|row| row.changed <= change.unchanged_since) {
            rows.delete(key);
        }
    }
    for link in &change.added {
        let row = LinkRow { link: link.clone(), changed: time };
        rows.put(key::link(link), row.encode());
    }
    Ok(())
}

/// Deletes the links of a domain that is removed.
pub(super) fn clear(rows: &mut dyn Rows) -> Result<(), Abort> {
    for kind in [LinkKind::Alias, LinkKind::Removed] {
        let range = key::links_after(kind, None);
        rows.delete_range(&range.start, &range.end)?;
    }
    Ok(())
}
