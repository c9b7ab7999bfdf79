//! A marker outside the data directory that records where a storage node keeps its data.
//!
//! An unmounted disk, a moved directory and a wrong `server.data_dir` all look like a new node, which would start empty
//! and show users empty mailboxes. A service therefore writes a marker to the cache directory from its service manager,
//! which survives restarts and reboots, and refuses to initialize a data directory while the marker exists. A manually
//! started server has no marker, because its user may want a fresh one each time.

use std::fs;
use std::path::{Path, PathBuf};

use host::durable_file;
use host::exit::{Exit, Failure};
use host::service_manager::service_directory;
use settings::{Role, Settings};

use crate::disk_identity;

/// A storage node's data directory and the marker file that names it.
pub struct DataDirMarker {
    data: PathBuf,
    file: PathBuf,
}

impl DataDirMarker {
    /// Returns the marker of the node with this name, or `None` unless the process is a storage node run as a service.
    pub fn of(settings: &Settings, node: &str) -> Option<Self> {
        if !settings.server.roles.contains(&Role::Storage) {
            return None;
        }
        Self::in_directory(&service_directory("CACHE_DIRECTORY")?, settings, node)
    }

    fn in_directory(directory: &Path, settings: &Settings, node: &str) -> Option<Self> {
        Some(Self {
            data: std::path::absolute(&settings.server.data_dir).ok()?,
            file: directory.join(format!("{node}.data-directory")),
        })
    }

    /// Checks that the node may start: either its data directory is in use, or it has never run.
    ///
    /// # Errors
    ///
    /// Fails if the data directory is empty and a marker exists.
    pub fn check(&self) -> Result<(), Failure> {
        let Ok(recorded) = fs::read_to_string(&self.file) else {
            return Ok(());
        };
        if !disk_identity::is_blank(&self.data) {
            return Ok(());
        }
        let line = format!(
            "{}: data directory is empty, but this server previously stored mail in {}",
            self.data.display(),
            recorded.trim_end()
        );
        Err(Failure::new(Exit::Gone, line).advise(format!(
            "restore that directory or mount its disk; to deliberately start empty, remove {}",
            self.file.display()
        )))
    }

    /// Writes the marker.
    pub fn write(&self) {
        let content = format!("{}\n", self.data.display());
        if let Err(error) = durable_file::replace(&self.file, content.as_bytes()) {
            tracing::warn!(%error, "failed to write the data directory marker; a missing data directory will not be \
                 detected at startup");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataDir;

    #[test]
    fn empty_directory_is_rejected_while_the_marker_exists() {
        let directory = tempfile::tempdir().expect("a directory");
        let data = directory.path().join("data");
        let mut settings = Settings::default();
        settings.server.data_dir = data.clone();
        let marker = DataDirMarker::in_directory(directory.path(), &settings, "node-1").expect("a marker");
        marker.check().expect("a first start");
        disk_identity::make(&DataDir::open(&settings).expect("opened")).expect("an id");
        marker.write();
        marker.check().expect("the mail is there");

        let aside = directory.path().join("aside");
        fs::rename(&data, &aside).expect("moved");
        let failure = marker.check().expect_err("no mail");
        assert_eq!(failure.exit(), Exit::Gone);
        let [problem, hint] = failure.lines() else {
            panic!("{:?}", failure.lines());
        };
        assert!(problem.ends_with(&format!("stored mail in {}", data.display())), "{problem}");
        assert!(!data.exists(), "nothing blocks restoring the directory");
        fs::rename(&aside, &data).expect("moved back");
        marker.check().expect("the mail is there again");

        fs::remove_dir_all(&data).expect("removed");
        let (_, file) = hint.rsplit_once(' ').expect("the marker");
        fs::remove_file(file).expect("removed");
        marker.check().expect("a fresh start");
    }
}
