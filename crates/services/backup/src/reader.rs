//! Read access to one group's backup, and attribution of unreadable data to damaged files.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt, stream};
use mailstore::BlobId;
use mailstore::time::Timestamp;
use packs::file::FileId;
use tokio::sync::OnceCell;

use crate::catalog::Catalog;
use crate::compute::compute;
use crate::error::{Damage, Result};
use crate::items::ItemReader;
use crate::names::{self, RunName, Timeline};
use crate::pack::{Index, PackIndex};
use crate::repository::{GroupFiles, PackFile, REQUESTS_MAX};
use crate::sources::SourceGroups;

/// A group's catalog as it was when the reader was opened. Pack indexes are read on first use.
pub(crate) struct GroupReader {
    pub(crate) files: GroupFiles,
    pub(crate) catalog: Catalog,
    /// The source groups of slot moves. Their catalogs are read after this one, so they are at least as new.
    pub(crate) sources: SourceGroups,
    packs: OnceCell<Packs>,
    missing_packs: OnceCell<Vec<Damage>>,
}

/// The packs that exist.
pub(crate) struct Packs {
    pub(crate) items: ItemReader,
    /// Packs whose index is lost. What they held beyond their readable frames is unknown.
    damaged: Vec<Damage>,
}

impl GroupReader {
    pub(crate) async fn open(files: GroupFiles) -> Result<Arc<Self>> {
        Ok(Self::of(files.catalog().await?, files))
    }

    pub(crate) fn of(catalog: Catalog, files: GroupFiles) -> Arc<Self> {
        Arc::new(Self {
            catalog,
            files,
            sources: SourceGroups::default(),
            packs: OnceCell::new(),
            missing_packs: OnceCell::new(),
        })
    }

    pub(crate) async fn packs(&self) -> Result<&Packs> {
        self.packs.get_or_try_init(|| self.files.open_packs()).await
    }

    /// Describes what the state at a time, built from this run, may lack without known damage.
    pub(crate) fn unchecked_at(
        &self,
        line: Timeline,
        run: &RunName,
        at: Option<Timestamp>,
    ) -> Option<Damage> {
        let unchecked = self.catalog.unchecked();
        if !at.is_some_and(|at| self.catalog.is_in_gap(line, run, at)) {
            return unchecked;
        }
        let mut detail =
            "the log after this run does not cover the requested time; the earlier state shown under AS OF \
                          is used, without later changes and accounts"
                .to_owned();
        detail.extend(unchecked.map(|unchecked| format!("; {unchecked}")));
        Some(self.files.damage(&crate::run::path(line, run), detail))
    }

    /// Returns whether every recorded pack exists and has its index.
    pub(crate) async fn has_all_packs(&self) -> Result<bool> {
        Ok(self.packs().await?.damaged.is_empty() && self.missing_packs().await?.is_empty())
    }

    /// Returns the files that explain why these items cannot be read.
    pub(crate) async fn blame(&self, lost: &[BlobId]) -> Result<BTreeSet<Damage>> {
        let packs = self.packs().await?;
        let mut blamed = BTreeSet::new();
        let mut has_unlisted = false;
        for name in lost {
            let holders = packs.items.packs_with(name);
            has_unlisted |= holders.is_empty();
            blamed.extend(holders.into_iter().map(|id| self.files.damage(&names::pack(id), "damaged")));
        }
        if has_unlisted {
            let suspects: Vec<_> =
                self.missing_packs().await?.iter().chain(&packs.damaged).cloned().collect();
            if suspects.is_empty() {
                let detail = "a pack is missing, or a body was on no replica when it was saved";
                blamed.insert(self.files.damage("packs", detail));
            }
            blamed.extend(suspects);
        }
        Ok(blamed)
    }

    /// Returns the packs that the newest run and the log after it have recorded and that do not exist. Older records are of
    /// no use here, since pruning rewrites packs.
    async fn missing_packs(&self) -> Result<&[Damage]> {
        let find = || async {
            let mut recorded = self.recorded_packs().await?;
            for pack in self.files.packs().await? {
                recorded.remove(&pack.id);
            }
            let missing = recorded.into_iter().map(|id| self.files.damage(&names::pack(id), "missing"));
            Result::Ok(missing.collect::<Vec<_>>())
        };
        Ok(self.missing_packs.get_or_try_init(find).await?)
    }

    async fn recorded_packs(&self) -> Result<BTreeSet<FileId>> {
        let Some((line, run)) = self.catalog.runs().into_iter().next() else {
            return Ok(BTreeSet::new());
        };
        let mut recorded = match self.files.run(line, &run).await {
            Err(error) if error.is_loss() => BTreeSet::new(),
            run => run?.packs.into_iter().collect(),
        };
        let segments = stream::iter(self.catalog.log_after(line, &run));
        let mut reads = segments
            .map(|segment| async move { self.files.whole_segment(line, &segment).await })
            .buffer_unordered(REQUESTS_MAX);
        while let Some(read) = reads.next().await {
            match read {
                Err(error) if error.is_loss() => {}
                read => recorded.extend(read?.packs),
            }
        }
        Ok(recorded)
    }
}

impl GroupFiles {
    pub(crate) async fn open_packs(&self) -> Result<Packs> {
        let reads =
            stream::iter(self.packs().await?).map(|pack| async move { self.index_or_rebuilt(&pack).await });
        let mut reads = reads.buffer_unordered(REQUESTS_MAX);
        let mut index = Index::default();
        let mut damaged = Vec::new();
        while let Some(read) = reads.next().await {
            let (pack, damage) = read?;
            index.add(&pack);
            damaged.extend(damage);
        }
        let items = ItemReader::new(self.clone(), index.into());
        Ok(Packs { items, damaged })
    }

    /// Returns the index of a pack, or one of its remaining items together with the reason.
    pub(crate) async fn index_or_rebuilt(&self, pack: &PackFile) -> Result<(PackIndex, Option<Damage>)> {
        let name = names::pack(pack.id);
        let damage = match self.pack_index(pack).await {
            Ok(index) => return Ok((index, None)),
            Err(error) => self.damage_from(&name, error)?,
        };
        let bytes = match self.get(&name).await {
            Err(error) if error.is_loss() => bytes::Bytes::new(),
            bytes => bytes?,
        };
        let key = self.key().cloned();
        let id = pack.id;
        let rebuilt = compute(move || PackIndex::rebuild(key.as_ref(), id, &bytes));
        Ok((rebuilt.await?, Some(damage)))
    }
}
