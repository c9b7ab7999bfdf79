//! Encryption at rest for the data directory.

pub mod inventory;
pub mod rotation;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use disk::Disk;
pub use encryption::DataKeyNumber;
use encryption::{DataKeys, EncryptedDisk, Error, MasterKeys, TableCiphers};
use host::exit::{Exit, Failure, OrExit};
use host::file_diagnostics;
use log_lines::with_causes;
use settings::{Role, Settings};

use inventory::StoredFile;

/// File in the data directory that holds the wrapped data keys.
pub const KEYS_FILE: &str = "keys";
/// Marker file that exists while a data key rotation is requested.
pub const REQUEST_FILE: &str = "keys.rotate";

const SETTING: &str = "encryption.keys_file";

/// The encryption state of a data directory.
#[derive(Clone)]
pub struct Encryption {
    /// The encrypting disk that the storage engines write to.
    pub disk: EncryptedDisk,
    pub keys: Arc<DataKeys>,
    /// Bytes in files that still have to be re-encrypted.
    waiting_bytes: Arc<AtomicU64>,
    /// The keys that were in use when a server opened the directory.
    used_at_start: Option<Arc<UsedKeys>>,
    /// The key of the open tables. It is an older one if a damaged snapshot has prevented their rebuild.
    tables_key: Arc<OnceLock<DataKeyNumber>>,
}

/// The result of scanning all files but the bodies while none is being created.
struct UsedKeys {
    by_files: BTreeSet<DataKeyNumber>,
    has_log: bool,
    has_snapshots: bool,
    newest: DataKeyNumber,
    masters: MasterKeys,
}

impl UsedKeys {
    /// Returns a part that should have files and had none. It may be an unmounted disk, whose files need any key.
    fn missing_part(&self, bodies: &[StoredFile], has_complete_logs: bool) -> Option<&'static str> {
        if !self.has_log {
            Some(inventory::LOG)
        } else if !self.has_snapshots && !has_complete_logs {
            Some(inventory::SNAPSHOTS)
        } else if bodies.is_empty() {
            Some(inventory::BODIES)
        } else {
            None
        }
    }
}

/// The kind of process that opens a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opener {
    /// A server, which enables encryption if it is configured.
    Server,
    /// An offline tool, which changes nothing.
    Tool,
}

impl Encryption {
    /// Opens the keys of the data directory on `disk`. Returns `None` if encryption is neither in use nor to be
    /// enabled.
    ///
    /// # Errors
    ///
    /// Fails, without changing anything, if the settings do not match the data directory.
    pub fn open(
        data: &Path,
        disk: &Arc<dyn Disk>,
        settings: &Settings,
        opener: Opener,
    ) -> Result<Option<Self>, Failure> {
        if !settings.server.roles.contains(&Role::Storage) {
            return Ok(None);
        }
        let Some(masters) = masters(settings)? else {
            return if DataKeys::exist_on(&**disk).or_exit(Exit::Io, "data directory")? {
                Err(Failure::new(Exit::Config, keys_file_not_set()))
            } else {
                Ok(None)
            };
        };
        if !DataKeys::exist_on(&**disk).or_exit(Exit::Io, "data directory")? {
            refuse_lost_keys(data)?;
        }
        let below = Arc::clone(disk);
        let keys = match opener {
            Opener::Server => DataKeys::open(below, &masters).map(Some),
            Opener::Tool => DataKeys::read(below, &masters),
        };
        let keys = keys.map_err(|error| key_failure(settings, &error))?;
        let scanned = keys.as_ref().filter(|keys| opener == Opener::Server && keys.has_older());
        let used_at_start = scanned.and_then(|keys| used_keys(data, keys, masters)).map(Arc::new);
        Ok(keys.map(|keys| Self { used_at_start, ..Self::new(Arc::clone(disk), Arc::new(keys)) }))
    }

    /// Drops the data keys that neither these files of bodies nor any other file used at startup. Call it only after all replicas
    /// have started, which shows that no file that they need was absent then. A file of bodies never gets an older key, nor another
    /// name under one, so those can be scanned while the server runs. Blocks.
    fn drop_unused_keys(&self, bodies: &[StoredFile], has_complete_logs: bool) {
        let Some(used) = &self.used_at_start else {
            return;
        };
        if let Some(part) = used.missing_part(bodies, has_complete_logs) {
            tracing::warn!(
                part,
                "keeping the old data keys until the next start: a part of the data directory was empty, and may be an unmounted disk"
            );
            return;
        }
        let by_bodies = inventory::keys(bodies);
        let is_used = |key| {
            key >= used.newest
                || used.by_files.contains(&key)
                || by_bodies.contains(&key)
                || self.tables_key.get() == Some(&key)
        };
        match self.keys.remove_unused(is_used, &used.masters) {
            Ok(0) => tracing::info!(
                "keeping the old data keys until the next start: files or tables still use them"
            ),
            Ok(count) => tracing::info!(count, "dropped unused data keys"),
            Err(error) => tracing::warn!(
                error = with_causes(&error),
                "failed to drop unused data keys; retrying at the next start"
            ),
        }
    }

    fn new(below: Arc<dyn Disk>, keys: Arc<DataKeys>) -> Self {
        Self {
            disk: EncryptedDisk::new(below, Arc::clone(&keys)),
            keys,
            waiting_bytes: Arc::default(),
            used_at_start: None,
            tables_key: Arc::default(),
        }
    }

    /// Returns the ciphers for the tables, and keeps their data key from being dropped. Returns `None` if it is gone already.
    pub fn use_for_tables(&self, key: DataKeyNumber) -> Option<TableCiphers> {
        self.tables_key.get_or_init(|| key);
        self.keys.table_ciphers_of(key)
    }

    /// Returns the bytes in files that are not yet encrypted with the newest data key.
    pub fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes.load(Ordering::Relaxed)
    }
}

/// Rejects a data directory that has encrypted files but no data keys; otherwise new keys would silently replace them.
fn refuse_lost_keys(data: &Path) -> Result<(), Failure> {
    let files = inventory::files(data).or_exit(Exit::Io, data.display())?;
    if files.iter().any(|file| file.key.is_some()) {
        Err(without_data_keys(format!(
            "{}: files are encrypted, but `keys` is missing and so is `keys.copy`",
            data.display()
        )))
    } else {
        Ok(())
    }
}

fn without_data_keys(line: String) -> Failure {
    Failure::new(Exit::Software, line).advise(
        "restore `keys` or `keys.copy` from a copy of the data directory, or replace this node with an \
         empty one",
    )
}

/// Scans the files for their keys. Indexes do not count: they are rebuilt unless they use the newest key. See `tables_key` for the tables.
fn used_keys(data: &Path, keys: &DataKeys, masters: MasterKeys) -> Option<UsedKeys> {
    let mut parts = inventory::PARTS.to_vec();
    parts.retain(|part| *part != inventory::BODIES);
    let files = inventory::paths(data, &parts)
        .and_then(|paths| inventory::inspect(data, &paths))
        .inspect_err(|error| {
            tracing::warn!(%error, "failed to scan the data directory; keeping the old data keys until the next start");
        })
        .ok()?;
    let has_files = |part: &str| files.iter().any(|file| file.part() == part);
    Some(UsedKeys {
        by_files: inventory::keys(&files),
        has_log: has_files(inventory::LOG),
        has_snapshots: has_files(inventory::SNAPSHOTS),
        newest: keys.newest(),
        masters,
    })
}

/// Returns the subdirectory for rebuildable data encrypted with `key`. Removes everything else in `directory`, which is
/// either unencrypted or encrypted with another key.
pub fn directory_for_key(directory: &Path, key: impl std::fmt::Display) -> io::Result<PathBuf> {
    let name = format!("key-{key}");
    crate::file_systems::clear(directory, Some(&name))?;
    Ok(directory.join(name))
}

/// Reads the master keys. Returns `None` if no keys file is configured.
fn masters(settings: &Settings) -> Result<Option<MasterKeys>, Failure> {
    let Some(file) = &settings.encryption.keys_file else {
        return Ok(None);
    };
    let fail = |problem: &str, hint: &str| {
        Failure::new(Exit::Config, file_diagnostics::line(SETTING, file, problem, hint))
    };
    let text = host::text_file::read(file, host::bounded_file::SECRET_BYTES_MAX).map_err(|error| {
        let problem = file_diagnostics::unreadable(&error, "this user");
        fail(&problem, "correct the path or create the file")
    })?;
    let masters = MasterKeys::parse(&text);
    let masters =
        masters.map_err(|error| fail(&with_causes(&error), "each line must hold one key or start with #"))?;
    Ok(Some(masters))
}

/// Returns the problems that would stop a server from decrypting its data directory. `data` is `None` if the directory
/// is unknown.
pub fn problems(settings: &Settings, data: Option<&Path>) -> Vec<String> {
    let masters = match masters(settings) {
        Ok(masters) => masters,
        Err(failure) => return failure.lines().to_vec(),
    };
    let kept = data.map(|data| fs::read_to_string(data.join(KEYS_FILE)));
    let kept = match kept {
        Some(Ok(kept)) => kept,
        // An unreadable directory is reported elsewhere, and one without this file is not encrypted yet.
        Some(Err(_)) | None => return Vec::new(),
    };
    let Some(masters) = masters else {
        return vec![keys_file_not_set()];
    };
    match DataKeys::check(&kept, &masters) {
        // The copy may be intact.
        Ok(()) | Err(Error::Damaged) => Vec::new(),
        Err(error) => key_failure(settings, &error).lines().to_vec(),
    }
}

fn keys_file_not_set() -> String {
    format!(
        "settings: `{SETTING}` is not set, but the data directory is encrypted; set it to the master \
         keys file"
    )
}

fn key_failure(settings: &Settings, error: &Error) -> Failure {
    let file = settings.encryption.keys_file.as_deref().unwrap_or(Path::new(""));
    match error {
        Error::WrongKeys { .. } | Error::NoKey | Error::NotAKey { .. } => {
            let hint = "add that key back to the file, on any line";
            Failure::new(Exit::Config, file_diagnostics::line(SETTING, file, &with_causes(error), hint))
        }
        Error::Damaged => without_data_keys(with_causes(error)),
        Error::Disk(_) => Failure::new(Exit::Io, with_causes(error)),
    }
}

/// Returns whether a data key rotation is requested.
pub fn is_requested(data: &Path) -> io::Result<bool> {
    data.join(REQUEST_FILE).try_exists()
}

#[cfg(test)]
mod tests {
    use disk::{DiskPath, RealDisk};
    use testkit::settings_of;

    use super::*;

    struct TestNode {
        directory: tempfile::TempDir,
    }

    impl TestNode {
        fn new() -> Self {
            let directory = tempfile::tempdir().expect("a directory");
            Self { directory }
        }

        fn data(&self) -> PathBuf {
            self.directory.path().join("data")
        }

        /// Returns settings with these lines in the keys file.
        fn settings(&self, lines: &[&str]) -> Settings {
            let file = self.directory.path().join("keys.txt");
            fs::write(&file, lines.join("\n")).expect("written");
            settings_of(&[(SETTING, file.display().to_string())])
        }

        fn open(&self, settings: &Settings, opener: Opener) -> Result<Option<Encryption>, Failure> {
            let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(&self.data()).expect("opened"));
            Encryption::open(&self.data(), &disk, settings, opener)
        }
    }

    #[test]
    fn settings_must_match_data_directory() {
        let (node, key, other) = (TestNode::new(), MasterKeys::generate_line(), MasterKeys::generate_line());
        let plain = Settings::default();
        assert!(node.open(&plain, Opener::Server).expect("not encrypted").is_none());
        let tool = node.open(&node.settings(&[&key]), Opener::Tool);
        assert!(tool.expect("a tool does not enable encryption").is_none());
        assert!(!node.data().join(KEYS_FILE).exists());
        let begun = node.open(&node.settings(&[&key]), Opener::Server);
        assert!(begun.expect("begun").is_some());
        for (settings, expected) in [
            (plain, "is not set, but the data directory is encrypted"),
            (node.settings(&[&other]), "none of the keys decrypts the data directory"),
        ] {
            for opener in [Opener::Server, Opener::Tool] {
                let failure = node.open(&settings, opener).err().expect("refused");
                assert_eq!(failure.exit(), Exit::Config);
                assert!(failure.lines()[0].contains(expected), "{:?}", failure.lines());
                assert_eq!(problems(&settings, Some(&node.data())), failure.lines());
            }
        }
        let both = node.settings(&["# new", &other, &key]);
        assert_eq!(problems(&both, Some(&node.data())), Vec::<String>::new());
        assert!(node.open(&both, Opener::Tool).expect("one of them opens it").is_some());
    }

    #[test]
    fn malformed_keys_file_is_reported_before_enabling_encryption() {
        let node = TestNode::new();
        for (lines, expected) in
            [(&["# nothing"][..], "no key found"), (&["", "secret"][..], "line 2 is not a key")]
        {
            let settings = node.settings(lines);
            let failure = node.open(&settings, Opener::Server).err().expect("refused");
            assert!(failure.lines()[0].contains(expected), "{:?}", failure.lines());
            assert_eq!(problems(&settings, None), failure.lines());
        }
        let missing = settings_of(&[(SETTING, "/nonexistent/keys")]);
        assert!(problems(&missing, None)[0].contains("no such file"));
        assert!(!node.data().join(KEYS_FILE).exists());
    }

    #[test]
    fn data_key_is_dropped_once_no_part_can_need_it() {
        let (node, key) = (TestNode::new(), MasterKeys::generate_line());
        let settings = node.settings(&[&key]);
        let open = || node.open(&settings, Opener::Server).expect("opened").expect("encrypted");
        let masters = MasterKeys::parse(&key).expect("a key");
        let first = open();
        let newest = first.keys.add(&masters).expect("added");
        for part in ["log", "snapshots"] {
            first.disk.create_dir_all(&DiskPath::new(part).expect("a name")).expect("made");
            let file = DiskPath::new(&format!("{part}/1")).expect("a name");
            first.disk.create_new(&file).expect("made");
        }
        drop(first);
        // The blob disk may be unmounted.
        let kept = |encryption: &Encryption| {
            let bodies = inventory::paths(&node.data(), &[inventory::BODIES]).expect("listed");
            encryption.drop_unused_keys(&inventory::inspect(&node.data(), &bodies).expect("read"), false);
            format!("{:?}", encryption.keys)
        };
        assert_eq!(kept(&open()), "{DataKeyNumber(1), DataKeyNumber(2)}");
        fs::create_dir(node.data().join("blobs")).expect("made");
        fs::write(node.data().join("blobs/1"), "not encrypted yet").expect("written");
        let refused_start = format!("{:?}", open().keys);
        assert_eq!(refused_start, "{DataKeyNumber(1), DataKeyNumber(2)}");
        assert_eq!(kept(&open()), format!("{{{newest:?}}}"));
    }

    #[test]
    fn without_snapshots_a_data_key_is_dropped_only_if_the_logs_are_complete() {
        let node = TestNode::new();
        let key = MasterKeys::generate_line();
        let settings = node.settings(&[&key]);
        let open = || node.open(&settings, Opener::Server).expect("opened").expect("encrypted");
        let masters = MasterKeys::parse(&key).expect("a key");
        open().keys.add(&masters).expect("added");
        for part in [inventory::LOG, inventory::BODIES] {
            fs::create_dir(node.data().join(part)).expect("made");
            fs::write(node.data().join(part).join("1"), "not encrypted yet").expect("written");
        }
        let paths = inventory::paths(&node.data(), &[inventory::BODIES]).expect("listed");
        let bodies = inventory::inspect(&node.data(), &paths).expect("read");
        for has_complete_logs in [false, true] {
            let encryption = open();
            encryption.drop_unused_keys(&bodies, has_complete_logs);
            assert_eq!(encryption.keys.has_older(), !has_complete_logs);
        }
    }

    #[test]
    fn lost_data_keys_are_not_regenerated() {
        let (node, key) = (TestNode::new(), MasterKeys::generate_line());
        let settings = node.settings(&[&key]);
        let encryption = node.open(&settings, Opener::Server).expect("begun").expect("encrypted");
        let log = DiskPath::new("log").expect("a name");
        encryption.disk.create_dir_all(&log).expect("made");
        encryption.disk.create_new(&log.join("1").expect("a name")).expect("made");
        drop(encryption);
        for name in [KEYS_FILE, "keys.copy"] {
            fs::remove_file(node.data().join(name)).expect("lost");
        }
        for opener in [Opener::Server, Opener::Tool] {
            let failure = node.open(&settings, opener).err().expect("refused");
            assert!(failure.lines()[0].contains("`keys` is missing"), "{:?}", failure.lines());
            assert!(!node.data().join(KEYS_FILE).exists());
        }
    }

    #[test]
    fn tables_under_another_key_are_removed() {
        let directory = tempfile::tempdir().expect("a directory");
        let names = || {
            let entries = fs::read_dir(directory.path()).expect("a list");
            let name = |entry: io::Result<fs::DirEntry>| entry.expect("an entry").file_name();
            entries.map(name).collect::<Vec<_>>()
        };
        for (made, key) in [("shelf-00", 1), ("key-1", 1), ("key-1", 2)] {
            fs::create_dir_all(directory.path().join(made)).expect("made");
            fs::write(directory.path().join("note"), "").expect("written");
            let path = directory_for_key(directory.path(), key).expect("removed");
            assert_eq!(path, directory.path().join(format!("key-{key}")));
            assert_eq!(names().len(), usize::from(made == "key-1" && key == 1));
        }
    }

    #[test]
    fn engine_writes_are_encrypted() {
        let (node, key) = (TestNode::new(), MasterKeys::generate_line());
        let opened = node.open(&node.settings(&[&key]), Opener::Server);
        let encryption = opened.expect("begun").expect("encrypted");
        let path = DiskPath::new("mail").expect("a name");
        let file = encryption.disk.create_new(&path).expect("made");
        file.write_all_at(b"a marked message", 0).expect("written");
        let bytes = fs::read(node.data().join("mail")).expect("read");
        assert!(!bytes.windows(6).any(|part| part == b"marked"));
    }
}
