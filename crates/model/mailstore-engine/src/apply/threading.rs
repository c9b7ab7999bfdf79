//! Decides the threads of new replies; see [`mailstore::threading`].

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use mailstore::command::Command;
use mailstore::error::TableError;
use mailstore::message::ThreadId;
use mailstore::threading::Lineage;

use super::workspace::Workspace;
use crate::layout::email_index::{ThreadLink, decode_links, encode_links};
use crate::layout::key;

/// The newest links that each of the 256 rows keeps.
const ROW_LINKS_MAX: usize = 64;

/// The rows that have been read, by the first byte of their Message-IDs.
#[derive(Default)]
struct Links {
    rows: BTreeMap<u8, Vec<ThreadLink>>,
    changed: BTreeSet<u8>,
}

pub(super) fn join(
    work: &mut Workspace<'_>,
    command: &Command,
    lineages: &[Lineage],
) -> Result<(), TableError> {
    let arrivals: BTreeSet<_> = command.arrivals().into_iter().map(|message| message.email_id).collect();
    let mut links = Links::default();
    for lineage in lineages.iter().filter(|lineage| arrivals.contains(&lineage.email)) {
        // Its own ID is known if a reply to it has arrived first.
        let mut known =
            lineage.ancestors.iter().chain(&lineage.own).filter_map(|id| links.find(work, *id).transpose());
        let thread = known.next().transpose()?.unwrap_or(lineage.thread);
        let own_thread = links.thread_of_topic(work, thread, lineage.topic)?;
        if own_thread != lineage.thread {
            work.joined_threads.insert(lineage.email, own_thread);
        }
        for &id in lineage.own.iter().chain(lineage.ancestors.first()) {
            if id != thread && links.find(work, id)?.is_none() {
                links.add(id, thread);
            }
        }
    }
    for (first, row) in links.rows.iter().filter(|(first, _)| links.changed.contains(first)) {
        work.put(
            key::thread_links(*first),
            encode_links(row.rchunks(ROW_LINKS_MAX).next().unwrap_or_default()),
        );
    }
    Ok(())
}

impl Links {
    /// The first topic keeps the thread, and each other one gets a thread that is derived from it.
    fn thread_of_topic(
        &mut self,
        work: &Workspace<'_>,
        thread: ThreadId,
        topic: Option<ThreadId>,
    ) -> Result<ThreadId, TableError> {
        let Some(topic) = topic else { return Ok(thread) };
        let key = thread.about(b"first");
        match self.find(work, key)? {
            Some(first) if first != topic => return Ok(thread.about(&topic.0)),
            Some(_) => {}
            None => self.add(key, topic),
        }
        Ok(thread)
    }

    /// Adds a link that [`find`](Self::find) has not found.
    fn add(&mut self, id: ThreadId, thread: ThreadId) {
        debug_assert!(self.rows.contains_key(&id.0[0]), "the row has been read");
        self.rows.entry(id.0[0]).or_default().push(ThreadLink { id, thread });
        self.changed.insert(id.0[0]);
    }

    fn find(&mut self, work: &Workspace<'_>, id: ThreadId) -> Result<Option<ThreadId>, TableError> {
        let row = match self.rows.entry(id.0[0]) {
            Entry::Occupied(row) => row.into_mut(),
            Entry::Vacant(unread) => {
                let stored = work.stored().get(&key::thread_links(id.0[0]))?;
                unread.insert(stored.map(|row| decode_links(&row)).transpose()?.unwrap_or_default())
            }
        };
        Ok(row.iter().find(|link| link.id == id).map(|link| link.thread))
    }
}
