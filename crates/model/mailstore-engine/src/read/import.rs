//! The state of imports.

use std::collections::BTreeMap;

use super::changes::scan;
use super::{ReadError, access, account, annotations, changes};
use crate::layout::import::{decode_origin, decode_uid_map, decode_uidls};
use crate::layout::row::MailboxRow;
use crate::layout::{block, expunge_log, key};
use crate::rows::ReadRows;
use mailstore::annotation::{AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::backend::BackendState;
use mailstore::error::Rejection;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::import::Uidl;
use mailstore::import::tracked::{ImportStatus, OriginRecord, UidMap};
use mailstore::ports::ImportedGrant;
use mailstore::query::{MailboxRef, Vanished};
use mailstore::sharing::Visitor;
use mailstore::uid_set::UidSet;

/// Returns the part of the status of an account or a mailbox that the rows hold.
///
/// # Errors
/// If the tables cannot be read. The inner result rejects an account or mailbox that does not exist.
pub fn import_status(
    rows: &dyn ReadRows,
    mailbox: Option<MailboxId>,
) -> Result<Result<ImportStatus, Rejection>, ReadError> {
    let Some(account) = account(rows)? else {
        return Ok(Err(Rejection::NoSuchAccount));
    };
    let mut status = ImportStatus { origins: origins_of(rows, mailbox)?, ..ImportStatus::default() };
    let mut scope = AnnotationScope::Server;
    if let Some(id) = mailbox {
        let Some(row) = rows.get(&key::mailbox(id))? else {
            return Ok(Err(Rejection::NoSuchMailbox));
        };
        let row = MailboxRow::decode(&row)?;
        // A restore is an untracked import too, but its messages may have any origin.
        if account.restoration.is_none() {
            status.untracked.extend(row.imports.untracked(&imported(rows, id)?));
        }
        let name = row.mailbox.name;
        let shared = access(rows, &Visitor::unrestricted(account.id), Some(&name))?.into_iter();
        let grants = shared.flat_map(|access| access.mailboxes).flat_map(|mailbox| mailbox.grants);
        status.rights.extend(grants.map(|grant| ImportedGrant {
            mailbox: name.clone(),
            to: grant.to.address(),
            rights: grant.rights,
            denied: grant.denied,
        }));
        scope = AnnotationScope::Mailbox(name);
    } else {
        status.is_in_use = Some(is_in_use(rows)?);
    }
    let query = AnnotationQuery {
        scope,
        entries: ["/private", "/shared"].into_iter().filter_map(EntryName::parse).collect(),
        depth: EntryDepth::All,
    };
    let found = annotations(rows, account.id, &query)?.unwrap_or_default();
    status.annotations.extend(found.into_iter().map(|annotation| annotation.entry));
    Ok(Ok(status))
}

/// Returns the origins of a mailbox, or those of the account without their UIDs.
pub(crate) fn origins_of(
    rows: &dyn ReadRows,
    mailbox: Option<MailboxId>,
) -> Result<Vec<OriginRecord>, ReadError> {
    let mut records = Vec::<OriginRecord>::new();
    let mut current = None;
    scan(rows, &key::import_origins(mailbox), &mut |key, row| {
        let (id, origin, is_map) = key::origin_in(key)?;
        if !is_map {
            current = Some(origin);
            records.push(OriginRecord { mailbox: id, origin: decode_origin(row)?, uids: UidMap::new() });
        } else if let Some(record) = records.last_mut()
            && mailbox.is_some()
            && current == Some(origin)
        {
            record.uids.extend(decode_uid_map(row)?);
        }
        Ok(true)
    })?;
    Ok(records)
}

/// Returns whether an import may only add to the account; see [`ImportStatus::is_in_use`].
pub(crate) fn is_in_use(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    let is_served = account(rows)?.is_some_and(|account| {
        account.restoration.is_some()
            || account.backend.is_some_and(|backend| backend.state == BackendState::Local)
    });
    let mut mailboxes = BTreeMap::new();
    scan(rows, &key::mailboxes(), &mut |_, row| {
        let row = MailboxRow::decode(row)?;
        mailboxes.insert(row.mailbox.id, row);
        Ok(true)
    })?;
    let is_renamed = |record: &OriginRecord| {
        let row = mailboxes.get(&record.mailbox);
        row.is_some_and(|row| row.mailbox.name != record.origin.mailbox)
    };
    if is_served || origins_of(rows, None)?.iter().any(is_renamed) {
        return Ok(true);
    }
    for row in mailboxes.values() {
        if is_mailbox_in_use(rows, row)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether anything other than an import has added, changed or removed a message of the mailbox.
pub(crate) fn is_mailbox_in_use(rows: &dyn ReadRows, row: &MailboxRow) -> Result<bool, ReadError> {
    let mailbox = &row.mailbox;
    let since = row.imports.last_import_modseq;
    if mailbox.is_virtual || mailbox.uid_next == Some(Uid::MIN) || since == mailbox.highest_modseq {
        return Ok(false);
    }
    if since == ModSeq::ZERO {
        return Ok(true);
    }
    let changes = changes(rows, &MailboxRef::Id(mailbox.id), since)?;
    Ok(changes.is_some_and(|changes| {
        !changes.changed.is_empty() || changes.vanished != Vanished::Exactly(UidSet::new())
    }))
}

/// Like [`imported`], without the messages that only a restore added, which may exist nowhere else.
pub fn imported_from_elsewhere(rows: &dyn ReadRows, mailbox: MailboxId) -> Result<UidSet, ReadError> {
    if account(rows)?.is_none_or(|account| account.restoration.is_none()) {
        return imported(rows, mailbox);
    }
    let records = origins_of(rows, Some(mailbox))?;
    Ok(records.into_iter().flat_map(|record| record.uids.into_values()).collect())
}

/// Returns the local UIDs of all imported messages, including expunged ones.
pub fn imported(rows: &dyn ReadRows, mailbox: MailboxId) -> Result<UidSet, ReadError> {
    let mut uids = UidSet::new();
    scan(rows, &key::all_imported(mailbox), &mut |_, row| {
        expunge_log::decode_into(row, &mut uids)?;
        Ok(true)
    })?;
    Ok(uids)
}

/// Returns the POP3 unique-ids of imported messages, by local UID. Expunged messages may be included.
pub fn uidls(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    uids: &UidSet,
) -> Result<BTreeMap<Uid, Uidl>, ReadError> {
    let mut found = BTreeMap::new();
    for (first, last) in block::runs(uids) {
        scan(rows, &key::uidls_between(mailbox, first, last), &mut |_, row| {
            let named = decode_uidls(row)?.into_iter();
            found.extend(named.filter(|(uid, _)| uids.contains(*uid)));
            Ok(true)
        })?;
    }
    Ok(found)
}
