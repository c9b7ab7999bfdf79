//! Loads a snapshot into the tables.

use kv::Batch;

use super::SnapshotError;
use super::manifest::{Head, Section};
use super::pack;
use super::store::{SnapshotStore, StoredSnapshot};
use crate::machine::Subject;
use crate::tables::{self, GroupTables};

/// Replaces all rows of the group with those of the snapshot.
///
/// The applied state is written last, so partially loaded tables report that nothing is applied and are loaded again.
pub(crate) fn load(
    store: &SnapshotStore,
    stored: &StoredSnapshot,
    tables: &GroupTables,
) -> Result<(), SnapshotError> {
    if tables.applied()?.last.is_some() {
        // Older rows are better than none.
        stored.manifest.scan(|_, section| verify_section(store, section))?;
    }
    tables.reset()?;
    let head = stored.manifest.scan(|subject, section| load_section(store, subject, section, tables))?;
    load_head(&head, tables)
}

/// As [`load`], but leaves out the subjects that cannot be read, and returns them.
pub(crate) fn load_readable(
    store: &SnapshotStore,
    stored: &StoredSnapshot,
    tables: &GroupTables,
) -> Result<Vec<Subject>, SnapshotError> {
    tables.reset()?;
    let mut unreadable = Vec::new();
    let head = stored.manifest.scan(|subject, section| {
        if verify_section(store, section).is_err() {
            unreadable.push(subject.clone());
            return Ok(());
        }
        load_section(store, subject, section, tables)
    })?;
    load_head(&head, tables)?;
    Ok(unreadable)
}

fn verify_section(store: &SnapshotStore, section: &Section) -> Result<(), SnapshotError> {
    section.parts.iter().try_for_each(|part| store.read_part(part).map(drop))
}

fn load_head(head: &Head, tables: &GroupTables) -> Result<(), SnapshotError> {
    let mut batch = Batch::new();
    let header = Subject::header();
    for (key, value) in &head.header.rows {
        tables::put_row(&mut batch, &header, key, value.clone());
    }
    if let Some(index) = head.header.index {
        tables::put_subject_index(&mut batch, &header, index);
    }
    tables::put_applied(&mut batch, &head.state);
    tables.commit(&batch)?;
    Ok(tables.sync()?)
}

fn load_section(
    store: &SnapshotStore,
    subject: &Subject,
    section: &Section,
    tables: &GroupTables,
) -> Result<(), SnapshotError> {
    for part in &section.parts {
        let bytes = store.read_part(part)?;
        let rows = pack::decode_rows(subject, bytes).map_err(|detail| store.damaged(part, detail))?;
        let mut batch = Batch::new();
        for (key, value) in rows {
            tables::put_row(&mut batch, subject, &key, value);
        }
        tables.commit(&batch)?;
    }
    let mut batch = Batch::new();
    tables::put_subject_index(&mut batch, subject, section.index);
    Ok(tables.commit(&batch)?)
}
