//! Annotations as one user sees them.

use std::collections::BTreeMap;

use super::ReadError;
use super::changes::{mailbox, scan};
use crate::layout::key::AnnotationKey;
use crate::layout::{key, raw_value};
use crate::rows::ReadRows;
use mailstore::annotation::{Annotation, AnnotationQuery, AnnotationScope, EntryDepth};
use mailstore::error::Rejection;
use mailstore::ids::AccountId;
use mailstore::ports::ImportedAnnotation;
use mailstore::query::MailboxRef;

/// Returns the requested annotations that exist and are shared or private to this user, grouped by mailbox.
///
/// # Errors
/// If the tables cannot be read. The inner result rejects a nonexistent mailbox.
pub fn annotations(
    rows: &dyn ReadRows,
    user: AccountId,
    query: &AnnotationQuery,
) -> Result<Result<Vec<Annotation>, Rejection>, ReadError> {
    let scope = match &query.scope {
        AnnotationScope::Server => Some(None),
        AnnotationScope::Mailboxes => None,
        AnnotationScope::Mailbox(name) => match mailbox(rows, &MailboxRef::Name(name.clone()))? {
            Some(mailbox) => Some(Some(mailbox.id)),
            None => return Ok(Err(Rejection::NoSuchMailbox)),
        },
    };
    let mut found = Vec::new();
    if let (Some(mailbox), EntryDepth::Entry) = (scope, query.depth) {
        for entry in &query.entries {
            if let Some(row) = rows.get(&key::annotation(mailbox, user, entry))? {
                let entry = entry.clone();
                let value = raw_value::decode(&row)?;
                found.push(Annotation { mailbox, entry, value });
            }
        }
        return Ok(Ok(found));
    }
    let range = scope.map_or_else(key::annotations_of_mailboxes, key::annotations_of);
    scan(rows, &range, &mut |key, row| {
        let key = AnnotationKey::read(key)?;
        if key.is_for(user) && query.wants(&key.entry) {
            found.push(Annotation { mailbox: key.mailbox, entry: key.entry, value: raw_value::decode(row)? });
        }
        Ok(true)
    })?;
    Ok(Ok(found))
}

/// Returns the private annotations that users other than the owner have on its mailboxes, by user.
pub fn annotations_of_others(
    rows: &dyn ReadRows,
    owner: AccountId,
) -> Result<BTreeMap<AccountId, Vec<ImportedAnnotation>>, ReadError> {
    let mut stored = Vec::new();
    scan(rows, &key::annotations_of_mailboxes(), &mut |key, row| {
        stored.push((AnnotationKey::read(key)?, raw_value::decode(row)?));
        Ok(true)
    })?;
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (key, value) in stored {
        if let Some(id) = key.mailbox
            && !key.is_for(owner)
            && let Some(mailbox) = mailbox(rows, &MailboxRef::Id(id))?
        {
            found.entry(key.user).or_default().push(ImportedAnnotation {
                mailbox: Some(mailbox.name),
                entry: key.entry,
                value,
            });
        }
    }
    Ok(found)
}
