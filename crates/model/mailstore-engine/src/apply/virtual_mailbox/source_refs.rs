//! Buffers changes to the references from virtual and deleted messages to their source mailboxes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::apply::workspace::Workspace;
use crate::layout::virtual_mailbox::MessageLocation;
use crate::layout::virtual_mailbox::RefBlock;
use crate::layout::{block, key};
use mailstore::error::TableError;
use mailstore::ids::{MailboxId, Uid};

/// The references of a virtual mailbox while an entry changes them: from its UIDs to the source messages, and back.
/// Deleted messages have only forward references.
pub(in crate::apply) struct SourceRefs {
    pub(super) mailbox: MailboxId,
    /// The cached blocks by key, each with a dirty flag.
    blocks: BTreeMap<Vec<u8>, (RefBlock, bool)>,
}

impl SourceRefs {
    pub(in crate::apply) fn of(mailbox: MailboxId) -> Self {
        Self { mailbox, blocks: BTreeMap::new() }
    }

    fn block(
        &mut self,
        work: &Workspace<'_>,
        key: Vec<u8>,
        number: u32,
    ) -> Result<&mut (RefBlock, bool), TableError> {
        match self.blocks.entry(key) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(missing) => {
                let block = match work.stored().get(missing.key())? {
                    Some(row) => RefBlock::decode(number, &row)?,
                    None => RefBlock::default(),
                };
                Ok(missing.insert((block, false)))
            }
        }
    }

    fn block_of_shown(
        &mut self,
        work: &Workspace<'_>,
        uid: Uid,
    ) -> Result<&mut (RefBlock, bool), TableError> {
        let mailbox = self.mailbox;
        let number = block::of(uid);
        self.block(work, key::source_refs(mailbox, number), number)
    }

    fn block_of_source(
        &mut self,
        work: &Workspace<'_>,
        location: MessageLocation,
    ) -> Result<&mut (RefBlock, bool), TableError> {
        let number = block::of(location.uid);
        self.block(work, key::back_refs(self.mailbox, location.mailbox, number), number)
    }

    /// Returns the source location of a shown message.
    pub(super) fn location(
        &mut self,
        work: &Workspace<'_>,
        uid: Uid,
    ) -> Result<Option<MessageLocation>, TableError> {
        let (block, _) = self.block_of_shown(work, uid)?;
        Ok(block.links.get(&uid).copied())
    }

    /// Returns the UID under which a message is shown, if it is.
    pub(super) fn shown(
        &mut self,
        work: &Workspace<'_>,
        location: MessageLocation,
    ) -> Result<Option<Uid>, TableError> {
        let (block, _) = self.block_of_source(work, location)?;
        Ok(block.links.get(&location.uid).map(|shown| shown.uid))
    }

    /// Records the current or former source location of a message.
    pub(in crate::apply) fn insert(
        &mut self,
        work: &Workspace<'_>,
        uid: Uid,
        location: MessageLocation,
    ) -> Result<(), TableError> {
        let (block, changed) = self.block_of_shown(work, uid)?;
        block.links.insert(uid, location);
        *changed = true;
        Ok(())
    }

    /// Removes and returns the current or former source location of a message.
    pub(in crate::apply) fn remove(
        &mut self,
        work: &Workspace<'_>,
        uid: Uid,
    ) -> Result<Option<MessageLocation>, TableError> {
        let (block, changed) = self.block_of_shown(work, uid)?;
        let location = block.links.remove(&uid);
        *changed |= location.is_some();
        Ok(location)
    }

    pub(super) fn link(
        &mut self,
        work: &Workspace<'_>,
        uid: Uid,
        location: MessageLocation,
    ) -> Result<(), TableError> {
        let mailbox = self.mailbox;
        self.insert(work, uid, location)?;
        let (block, changed) = self.block_of_source(work, location)?;
        block.links.insert(location.uid, MessageLocation { mailbox, uid });
        *changed = true;
        Ok(())
    }

    pub(super) fn unlink(&mut self, work: &Workspace<'_>, uid: Uid) -> Result<(), TableError> {
        let Some(location) = self.remove(work, uid)? else {
            return Ok(());
        };
        let (block, changed) = self.block_of_source(work, location)?;
        block.links.remove(&location.uid);
        *changed = true;
        Ok(())
    }

    pub(in crate::apply) fn write(self, work: &mut Workspace<'_>) {
        let changed = self.blocks.into_iter().filter(|(_, (_, changed))| *changed);
        for (key, (block, _)) in changed {
            if block.links.is_empty() {
                work.delete(key);
            } else {
                work.put(key, block.encode());
            }
        }
    }
}
