//! Searches for all messages, or for all without `\Deleted`, which the session answers from the UIDs that it knows.
//!
//! Webmail clients count and page with these, and the storage would read the state of every message.

use mailstore::UidSet;
use mailstore::flags::SystemFlag;
use mailstore::search::{SearchKey, SearchProgram};

use crate::completion::Failure;
use crate::connection::Connection;

/// The storage searches fewer messages than this in about the time of the check for expunges.
const MESSAGES_MIN: u64 = 1024;

/// Returns the matches in the selected mailbox; `None` if the storage has to run the program. The program's `within` must
/// already be [narrowed](super::searched) to the UIDs that its key names.
pub(super) async fn known_matches(
    connection: &mut Connection,
    program: &SearchProgram,
) -> Result<Option<UidSet>, Failure> {
    if program.within.len() < MESSAGES_MIN || !program.order.is_empty() || program.relevancy {
        return Ok(None);
    }
    let Some(is_undeleted) = excludes_deleted(&program.key) else {
        return Ok(None);
    };
    let matches = if is_undeleted {
        let store = connection.store()?;
        let mailbox = connection.selected()?.mailbox;
        let of_deleted = SearchProgram { key: SearchKey::Flag(SystemFlag::Deleted), ..program.clone() };
        let deleted = connection.in_progress(store.search(mailbox, &of_deleted)).await??;
        program.within.difference(&deleted.uids)
    } else {
        program.within.clone()
    };
    // This check comes last: a message that still exists also existed during the search for deleted ones.
    if connection.has_pending_expunges(&program.within).await? {
        return Ok(None);
    }
    Ok(Some(matches))
}

/// Returns whether a key has UNDELETED; `None` if it has any other condition than that and UIDs.
fn excludes_deleted(key: &SearchKey) -> Option<bool> {
    match key {
        SearchKey::All | SearchKey::Uids(_) => Some(false),
        SearchKey::Not(key) if matches!(**key, SearchKey::Flag(SystemFlag::Deleted)) => Some(true),
        SearchKey::And(keys) => {
            keys.iter().try_fold(false, |earlier, key| excludes_deleted(key).map(|this| earlier || this))
        }
        _ => None,
    }
}
