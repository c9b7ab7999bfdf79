//! `facteur queue import`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use host::bounded_file;
use mailstore::plural::counted;
use mailstore::ports::backup::Backups;
use mailstore::{AccountId, Rejection, StoreError};
use serde_json::json;

use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::{Format, json};

enum Outcome {
    Queued,
    Known,
    Skipped(String),
}

pub(super) async fn import(
    directories: &[PathBuf],
    format: Format,
    service: &dyn Backups,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut files = Vec::new();
    for directory in directories {
        let unreadable = |error| CliError::Explained {
            message: format!("{}: {error}", directory.display()),
            exit: Exit::InputOutput,
        };
        files.extend(messages_in(directory).map_err(unreadable)?);
    }
    // Each replica has a copy of the message.
    files.sort_by(|one, other| one.file_name().cmp(&other.file_name()));
    files.dedup_by(|one, other| one.file_name() == other.file_name());
    let [mut queued, mut known, mut skipped] = [0_u64; 3];
    for file in files {
        match queue(&file, service).await? {
            Outcome::Queued => queued += 1,
            Outcome::Known => known += 1,
            Outcome::Skipped(reason) => {
                skipped += 1;
                writeln!(console.errors, "{}: not queued: {reason}", file.display())?;
            }
        }
    }
    if format == Format::Json {
        json::write_value(console.output, &json!({ "queued": queued, "known": known, "skipped": skipped }))?;
    } else {
        writeln!(
            console.output,
            "found {} = queued {queued} + already known {known} + skipped {skipped}",
            queued + known + skipped
        )?;
    }
    match skipped {
        0 => Ok(()),
        _ => Err(CliError::Explained {
            message: format!("skipped {}; send by hand what is genuine", counted(skipped, "message")),
            exit: Exit::Data,
        }),
    }
}

fn messages_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory.join(".queued")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            for entry in fs::read_dir(directory)? {
                let path = entry?.path();
                if path.join(".queued").exists() || is_message(&path) {
                    return Err(io::Error::other(
                        "name the directory that was given to `facteur salvage --to`",
                    ));
                }
            }
            return Ok(Vec::new());
        }
        entries => entries?,
    };
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| is_message(file));
    Ok(files)
}

/// The largest message that any settings admit.
const MESSAGE_BYTES_MAX: u64 = 1 << 30;

fn is_message(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "eml")
}

async fn queue(file: &Path, service: &dyn Backups) -> Result<Outcome, StoreError> {
    let account = file.file_name().and_then(|name| AccountId::from_hex(name.to_str()?.split_once('-')?.0));
    let envelope = bounded_file::read(&file.with_extension("envelope"), bounded_file::SECRET_BYTES_MAX);
    let reason = match (account, envelope, bounded_file::read(file, MESSAGE_BYTES_MAX)) {
        (Some(account), Ok(envelope), Ok(message)) => {
            match service.queue_salvaged(account, envelope.into(), message.into()).await {
                Ok(true) => return Ok(Outcome::Queued),
                Ok(false) => return Ok(Outcome::Known),
                Err(StoreError::Rejected(Rejection::NotPermitted)) => {
                    "its account is suspended or removed in either site, or has another password now"
                        .to_owned()
                }
                Err(StoreError::Rejected(rejection)) => rejection.to_string(),
                Err(StoreError::Internal(cause)) => cause,
                Err(error) => return Err(error),
            }
        }
        (None, ..) => "its name has no account ID".to_owned(),
        (_, Err(error), _) if error.kind() == io::ErrorKind::NotFound => {
            "it has no envelope: a script has filed it into another account".to_owned()
        }
        (_, Err(error), _) | (_, _, Err(error)) => error.to_string(),
    };
    Ok(Outcome::Skipped(reason))
}
