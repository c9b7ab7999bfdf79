//! Decides whether an import makes up for one that has failed.
//!
//! An account records only that its last import is incomplete. An import with `--exclude` or `--into` may miss what has failed, so it
//! clears that mark only if the state directory shows that the failed one had these options too.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use host::bounded_file::{self, LIST_BYTES_MAX};
use import::ImportError;
use mailstore::AccountId;

use crate::arguments::AccountsArguments;

/// The options that restrict an import to a part of an account's mail.
pub(super) struct Selection(BTreeSet<String>);

/// Returns the file with the selection of an account's unfinished import. No account's state file starts with a dot.
pub(super) fn record_path(state: &Path, account: AccountId) -> PathBuf {
    state.join(format!(".unfinished-{account}"))
}

/// Removes the record of an import.
pub(super) fn forget(record: &Path) -> Result<(), ImportError> {
    match fs::remove_file(record) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(ImportError::file(record)),
    }
}

impl Selection {
    pub(super) fn of(arguments: &AccountsArguments) -> Self {
        let into = arguments.into.iter().map(|name| format!("--into {name}"));
        Self(arguments.exclude.iter().map(|pattern| format!("--exclude {pattern}")).chain(into).collect())
    }

    /// Returns whether it leaves out nothing that the unfinished import has selected. Without a record, that was everything.
    pub(super) fn covers(&self, record: &Path) -> bool {
        let recorded = bounded_file::read(record, LIST_BYTES_MAX).unwrap_or_default();
        self.0.is_subset(&String::from_utf8_lossy(&recorded).lines().map(str::to_owned).collect())
    }

    /// Records it as the selection of the unfinished import.
    pub(super) fn record(&self, record: &Path) -> Result<(), ImportError> {
        if self.0.is_empty() {
            return forget(record);
        }
        let lines: Vec<_> = self.0.iter().map(String::as_str).collect();
        fs::write(record, lines.join("\n")).map_err(ImportError::file(record))
    }
}
