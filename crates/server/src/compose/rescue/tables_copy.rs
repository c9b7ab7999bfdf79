//! Reads the tables of a stopped node. Both engines write to what they open, so they open a copy.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use consensus::{ReplicaId, rescue};
use data_dir::DataDir;
use kv::{Engine, ShardState};
use log_lines::with_causes;
use settings::Settings;

use crate::compose::tables::open_in;
use crate::options::table_format::{TABLES, TableFormat};

/// A copy of a data directory's tables. It is made at the first read, and removed when it is dropped.
pub struct TablesCopy {
    settings: Settings,
    data: DataDir,
    scratch: PathBuf,
    opened: Option<Result<Arc<dyn Engine>, String>>,
}

impl TablesCopy {
    /// Prepares a copy in `scratch`, whose content it replaces.
    #[must_use]
    pub fn new(settings: &Settings, data: &DataDir, scratch: PathBuf) -> Self {
        Self { settings: settings.clone(), data: data.clone(), scratch, opened: None }
    }

    pub(super) fn data(&self) -> &DataDir {
        &self.data
    }

    /// Verifies all rows of a replica. Returns their engine, and the number of entries that they reflect.
    ///
    /// # Errors
    ///
    /// Says why they cannot be read.
    pub fn read(&mut self, replica: ReplicaId) -> Result<(Arc<dyn Engine>, u64), String> {
        let opened = self.opened.take().unwrap_or_else(|| self.open());
        let engine = self.opened.insert(opened).clone()?;
        let shard = engine.table(kv::TableId::new(replica.0)).shard();
        if let Ok(ShardState::Rebuild(reason)) = engine.report(shard).map(|report| report.state) {
            return Err(reason.to_string());
        }
        match rescue::tables_end(&*engine, replica) {
            Ok(end) => Ok((engine, end)),
            Err(error) => {
                // One bad block loses the whole shard, but the other replicas' rows may be intact in a new copy.
                if error.lost_shard().is_some() {
                    self.remove();
                }
                Err(with_causes(&error))
            }
        }
    }

    fn open(&self) -> Result<Arc<dyn Engine>, String> {
        let format = TableFormat::of(self.data.path()).map_err(|error| error.to_string())?;
        let format = format.ok_or("there are none, or their markers are damaged")?;
        drop(fs::remove_dir_all(&self.scratch));
        // A lost engine may still write to its own directory.
        let directory = self.scratch.join(format!("{:016x}", u64::from_le_bytes(host::random())));
        copy_directory(&self.data.join(TABLES), &directory)
            .map_err(|error| format!("failed to copy them: {error}"))?;
        open_in(&directory, &self.settings, &self.data, format, &|_, _| true)
            .map_err(|failure| failure.lines().join("; "))
    }

    fn remove(&mut self) {
        if let Some(Ok(engine)) = self.opened.take() {
            // Nothing reads the copy again.
            drop(engine.close());
        }
        if let Err(error) = fs::remove_dir_all(&self.scratch)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(path = %self.scratch.display(), %error, "failed to remove the copy of the tables");
        }
    }
}

impl Drop for TablesCopy {
    fn drop(&mut self) {
        self.remove();
    }
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    let named = |path: &Path, error: io::Error| io::Error::other(format!("{}: {error}", path.display()));
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to).map_err(|error| named(to, error))?;
    for entry in fs::read_dir(from).map_err(|error| named(from, error))? {
        let entry = entry?;
        let path = entry.path();
        if !path.is_dir() {
            fs::copy(&path, to.join(entry.file_name())).map_err(|error| named(&path, error))?;
        } else if entry.file_name() != "lost+found" {
            copy_directory(&path, &to.join(entry.file_name()))?;
        }
    }
    Ok(())
}
