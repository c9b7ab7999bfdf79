//! The identity of a storage node's data directory: its disk id and the cluster's initial group count.

use std::fs;
use std::io;
use std::path::Path;

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use settings::Settings;
use topology::DiskId;

use crate::DataDir;

/// File with the data directory's id, in hexadecimal.
const DISK_FILE: &str = "disk";
/// File with the group count that the cluster was bootstrapped with.
const LAYOUT_FILE: &str = "layout";

/// Returns the data directory's id, or `None` if no storage node has run in it, as after the loss of a disk.
pub fn read(data: &DataDir) -> Result<Option<DiskId>, Failure> {
    let path = data.join(DISK_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => {
            let parsed = parse(text.trim());
            let damaged =
                || Failure::new(Exit::Software, format!("{}: invalid data directory id", path.display()));
            Ok(Some(parsed.ok_or_else(damaged)?))
        }
        // A data directory from a version without ids.
        Err(error) if error.kind() == io::ErrorKind::NotFound && data.join(LAYOUT_FILE).exists() => {
            make(data).map(Some)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).or_exit(Exit::Io, path.display()),
    }
}

/// Returns whether no storage node has run in this directory, which need not exist.
pub fn is_blank(directory: &Path) -> bool {
    ![DISK_FILE, LAYOUT_FILE].iter().any(|name| directory.join(name).exists())
}

/// Assigns the data directory an id, which marks it as used by a storage node.
pub fn make(data: &DataDir) -> Result<DiskId, Failure> {
    let id = DiskId(host::random());
    let path = data.join(DISK_FILE);
    let text = hex::encode(id.0);
    let written = durable_file::replace(&path, format!("{text}\n").as_bytes());
    written.or_exit(Exit::CannotCreate, path.display())?;
    Ok(id)
}

fn parse(text: &str) -> Option<DiskId> {
    if text.len() != 32 {
        return None;
    }
    Some(DiskId(u128::from_str_radix(text, 16).ok()?.to_be_bytes()))
}

/// Returns whether this data directory's node bootstrapped a cluster, or started to.
pub fn has_bootstrapped(data: &DataDir) -> bool {
    data.join(LAYOUT_FILE).exists()
}

/// Persists the group count and checks it on later starts. Slots are assigned by that count, so a different one would
/// route accounts to the wrong groups.
///
/// # Errors
///
/// Fails if `storage.groups` differs from the count at bootstrap.
pub fn keep_group_count(settings: &Settings, data: &DataDir) -> Result<(), Failure> {
    let path = data.join(LAYOUT_FILE);
    let wanted = format!("groups = {}\n", settings.storage.groups);
    match fs::read_to_string(&path) {
        Ok(kept) if kept == wanted => Ok(()),
        Ok(kept) => Err(Failure::new(
            Exit::Config,
            format!(
                "settings: `storage.groups` cannot change after bootstrap; this cluster has {}",
                kept.trim().trim_start_matches("groups = ")
            ),
        )),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            durable_file::replace(&path, wanted.as_bytes()).or_exit(Exit::CannotCreate, path.display())
        }
        Err(error) => Err(error).or_exit(Exit::Io, path.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened() -> (tempfile::TempDir, Settings, DataDir) {
        let directory = tempfile::tempdir().expect("a directory");
        let mut settings = Settings::default();
        settings.server.data_dir = directory.path().to_owned();
        let data = DataDir::open(&settings).expect("opened");
        (directory, settings, data)
    }

    #[test]
    fn id_is_assigned_once() {
        let (_directory, _, data) = opened();
        assert_eq!(read(&data).expect("read"), None);
        let id = make(&data).expect("made");
        assert_eq!(read(&data).expect("read"), Some(id));
    }

    #[test]
    fn data_directory_without_id_is_not_blank() {
        let (_directory, settings, data) = opened();
        keep_group_count(&settings, &data).expect("kept");
        let given = read(&data).expect("read").expect("an id");
        assert_eq!(read(&data).expect("read"), Some(given));
    }

    #[test]
    fn corrupt_id_is_reported() {
        let (_directory, _, data) = opened();
        fs::write(data.join(DISK_FILE), "12").expect("written");
        assert_eq!(read(&data).expect_err("refused").exit(), Exit::Software);
    }

    #[test]
    fn interrupted_first_start_does_not_block_the_next() {
        let (_directory, settings, data) = opened();
        fs::write(data.join("layout.new"), "").expect("written");
        keep_group_count(&settings, &data).expect("next start");
        let kept = fs::read_to_string(data.join(LAYOUT_FILE)).expect("read");
        assert_eq!(kept, "groups = 16\n");
        assert!(!data.join("layout.new").exists());
    }

    #[test]
    fn group_count_is_fixed_after_bootstrap() {
        let (_directory, mut settings, data) = opened();
        keep_group_count(&settings, &data).expect("first start");
        keep_group_count(&settings, &data).expect("second start");
        settings.storage.groups = 32;
        let failure = keep_group_count(&settings, &data).expect_err("refused");
        assert_eq!(failure.exit(), Exit::Config);
        assert!(failure.lines()[0].ends_with("this cluster has 16"), "{:?}", failure.lines());
    }
}
