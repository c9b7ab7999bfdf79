//! The bodies in a group's packs, for a caller that needs evidence of single ones or repairs mail from them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use mailstore::{AccountId, BlobId};
use packs::file::FileId;

use crate::error::Result;
use crate::items::{ItemReader, PackWriter};
use crate::pack::Index;
use crate::repository::GroupFiles;
use crate::save::{Progress, save_bodies};
use crate::source::Source;

/// Reads bodies from the packs that are not condemned. It reads each pack's index once, so keep it only for minutes.
pub struct GroupBodies {
    files: GroupFiles,
    index: Arc<Index>,
    /// The packs whose index was read, or is lost.
    indexed: BTreeSet<FileId>,
}

impl GroupBodies {
    /// Creates a reader, which makes no request yet.
    #[must_use]
    pub fn new(files: GroupFiles) -> Self {
        Self { files, index: Arc::default(), indexed: BTreeSet::new() }
    }

    /// Returns verified bodies in the order of `names`, with `None` for those that the packs lack.
    pub async fn read(&mut self, names: &[BlobId]) -> Result<Vec<Option<Bytes>>> {
        if !names.iter().all(|name| self.index.contains(name)) {
            self.add_new_packs().await?;
        }
        ItemReader::new(self.files.clone(), Arc::clone(&self.index)).read(names).await
    }

    /// Reads bodies back, and saves those again that are missing or damaged. Returns the ones that could not be saved.
    pub async fn secure(
        &mut self,
        source: &dyn Source,
        account: AccountId,
        names: &[BlobId],
    ) -> Result<Vec<BlobId>> {
        let lacking = self.lacking(names).await?;
        if lacking.is_empty() {
            return Ok(lacking);
        }
        tracing::warn!(%account, count = lacking.len(), "the backup lacks bodies that are about to be offloaded; saving them again");
        let mut packs = PackWriter::new(&self.files);
        let wanted = lacking.iter().map(|name| (account, *name));
        save_bodies(source, &mut packs, wanted.collect(), &Progress::default()).await?;
        packs.finish().await?;
        self.add_new_packs().await?;
        self.lacking(&lacking).await
    }

    async fn lacking(&mut self, names: &[BlobId]) -> Result<Vec<BlobId>> {
        let found = names.iter().zip(self.read(names).await?);
        Ok(found.filter(|(_, body)| body.is_none()).map(|(name, _)| *name).collect())
    }

    async fn add_new_packs(&mut self) -> Result<()> {
        let condemned = self.files.condemned().await?;
        let mut packs = self.files.packs().await?;
        packs.retain(|pack| !condemned.contains_key(&pack.id) && !self.indexed.contains(&pack.id));
        let ids: Vec<_> = packs.iter().map(|pack| pack.id).collect();
        self.files.add_indexes(Arc::make_mut(&mut self.index), packs).await?;
        self.indexed.extend(ids);
        Ok(())
    }
}
