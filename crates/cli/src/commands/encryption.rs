//! `facteur encryption`: key generation, rotation and progress. These commands work whether or not the server runs.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;

use data_dir::at_rest::inventory::{self, StoredFile};
use data_dir::at_rest::{KEYS_FILE, REQUEST_FILE, is_requested};
use encryption::{DataKeyNumber, DataKeys, MasterKeys};
use host::exit::{Exit, Failure, OrExit};
use host::{durable_file, output};
use server::options::table_format::{TableFormat, TableKey};
use settings::Settings;

use crate::arguments::{EncryptionCommand, SettingsArguments};
use crate::commands;

/// Generates a master key, shows the status or requests a rotation.
///
/// # Errors
///
/// Fails if the data directory is unreadable or not encrypted.
pub fn run(arguments: &SettingsArguments, command: &EncryptionCommand) -> Result<(), Failure> {
    match command {
        EncryptionCommand::Key => output::print(&format!("{}\n", *MasterKeys::generate_line())),
        EncryptionCommand::Status => status(&commands::load(arguments, None)?),
        EncryptionCommand::Rotate => rotate(&commands::load(arguments, None)?),
    }
}

fn status(settings: &Settings) -> Result<(), Failure> {
    let (data, newest) = encrypted(settings)?;
    let files = inventory::files(&data).or_exit(Exit::Io, data.display())?;
    let is_pending = is_requested(&data).or_exit(Exit::Io, data.display())?;
    output::print(&table(&files, newest, is_pending))?;
    let tables = TableFormat::of(&data).or_exit(Exit::Io, data.display())?;
    if tables.is_some_and(|tables| tables.key == TableKey::None) {
        output::print(
            "\nthe tables are not encrypted yet; the next start with intact snapshots rebuilds them\n",
        )?;
    }
    Ok(())
}

fn rotate(settings: &Settings) -> Result<(), Failure> {
    let request = encrypted(settings)?.0.join(REQUEST_FILE);
    durable_file::replace(&request, b"").or_exit(Exit::CannotCreate, request.display())?;
    output::print("data key rotation requested; follow its progress with `facteur encryption status`\n")
}

/// Returns the data directory and its newest data key.
fn encrypted(settings: &Settings) -> Result<(PathBuf, DataKeyNumber), Failure> {
    let named = &settings.server.data_dir;
    let data = std::path::absolute(named).or_exit(Exit::Data, named.display())?;
    let file = data.join(KEYS_FILE);
    let text = host::text_file::read(&file, host::bounded_file::SECRET_BYTES_MAX)
        .or_exit(Exit::Data, file.display())
        .map_err(|failure| {
            failure.advise(
                "a data directory is encrypted only after a server has run in it with \
                 `encryption.keys_file` set",
            )
        })?;
    let newest = DataKeys::newest_in(&text);
    let damaged = || Failure::new(Exit::Data, format!("{}: file is corrupt", file.display()));
    Ok((data, newest.ok_or_else(damaged)?))
}

/// File sizes in bytes, by encryption state.
#[derive(Clone, Copy, Debug, Default)]
struct Amounts {
    newest: u64,
    older: u64,
    plain: u64,
}

impl Amounts {
    fn add(&mut self, file: &StoredFile, newest: DataKeyNumber) {
        let amount = match file.key {
            Some(key) if key == newest => &mut self.newest,
            Some(_) => &mut self.older,
            None => &mut self.plain,
        };
        *amount += file.bytes;
    }
}

fn table(files: &[StoredFile], newest: DataKeyNumber, is_rotation_pending: bool) -> String {
    let mut parts: BTreeMap<&str, Amounts> = BTreeMap::new();
    for file in files {
        parts.entry(file.part()).or_default().add(file, newest);
        parts.entry("total").or_default().add(file, newest);
    }
    let mut text = format!(
        "current data key: {newest}\n\n{:<10} {:>16} {:>16} {:>16}\n",
        "", "encrypted", "by an older key", "not encrypted"
    );
    for part in inventory::PARTS.iter().chain(&["total"]) {
        let amounts = parts.get(part).copied().unwrap_or_default();
        let [newest, older, plain] = [amounts.newest, amounts.older, amounts.plain].map(in_mebibytes);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{part:<10} {newest:>16} {older:>16} {plain:>16}");
    }
    if is_rotation_pending {
        text.push_str("\na rotation has been requested, but the server has not begun it\n");
    }
    text
}

/// Rounds up, so that a small remainder does not show as zero.
fn in_mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes.div_ceil(1 << 20))
}

#[cfg(test)]
mod tests {
    use disk::DiskPath;

    use super::*;

    #[test]
    fn status_lists_bytes_per_part() {
        let file = |path: &str, bytes, key: Option<u32>| StoredFile {
            path: DiskPath::new(path).expect("a path"),
            bytes,
            key: key.map(DataKeyNumber),
        };
        let files =
            [file("log/1", 5 << 20, Some(2)), file("blobs/1", 1, None), file("blobs/2", 3 << 20, Some(1))];
        let expected = "current data key: 2

                  encrypted  by an older key    not encrypted
log                   5 MiB            0 MiB            0 MiB
snapshots             0 MiB            0 MiB            0 MiB
blobs                 0 MiB            3 MiB            1 MiB
placement             0 MiB            0 MiB            0 MiB
total                 5 MiB            3 MiB            1 MiB
";
        assert_eq!(table(&files, DataKeyNumber(2), false), expected);
        assert!(table(&files, DataKeyNumber(2), true).ends_with("the server has not begun it\n"));
    }
}
