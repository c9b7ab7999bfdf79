//! Reads an account's data other than mailboxes and messages, for salvage and restore.

use std::collections::BTreeMap;

use mailstore::annotation::{AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::ports::{AccountExtras, ImportedAnnotation, ImportedGrant};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use crate::tables;

/// Returns an account's scripts, subscriptions, access rights and annotations.
pub fn read_extras(rows: &dyn ReadRows, owner: AccountId) -> Result<AccountExtras, StoreError> {
    let scripts = read::scripts(rows)?;
    let mut extras = AccountExtras { active_script: scripts.active, ..AccountExtras::default() };
    for name in scripts.sizes.into_keys() {
        extras.scripts.push((name.clone(), tables::script(rows, &name)?));
    }
    let mut names = BTreeMap::new();
    for entry in read::mailbox_tree(rows)?.entries {
        if entry.subscribed {
            extras.subscriptions.push(entry.name.clone());
        }
        let Some(mailbox) = entry.mailbox else { continue };
        names.insert(mailbox.id, entry.name);
    }
    let mut grants = read::all_grants(rows)?;
    grants.sort_by(|(one, _), (other, _)| one.cmp(other));
    extras.rights.extend(grants.into_iter().map(|(mailbox, grant)| ImportedGrant {
        mailbox,
        to: grant.to.address(),
        rights: grant.rights,
        denied: grant.denied,
    }));
    for scope in [AnnotationScope::Server, AnnotationScope::Mailboxes] {
        let query = AnnotationQuery {
            scope,
            entries: ["/private", "/shared"].into_iter().filter_map(EntryName::parse).collect(),
            depth: EntryDepth::All,
        };
        let found = read::annotations(rows, owner, &query)?.unwrap_or_default();
        extras.annotations.extend(found.into_iter().map(|annotation| ImportedAnnotation {
            mailbox: annotation.mailbox.and_then(|id| names.get(&id).cloned()),
            entry: annotation.entry,
            value: annotation.value,
        }));
    }
    Ok(extras)
}
