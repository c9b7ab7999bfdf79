//! `facteur pki renew`.

use std::path::Path;

use host::exit::{Exit, Failure, OrExit};
use host::output;

/// Renews the certificates that are due. One that cannot be renewed does not stop the others.
pub(super) fn run(directory: &Path) -> Result<(), Failure> {
    super::require_ca(directory)?;
    let outcomes =
        super::open(directory)?.renew_all(host::now()).or_exit(Exit::CannotCreate, directory.display())?;
    let mut failures = Vec::new();
    for (name, outcome) in outcomes {
        match outcome {
            Ok(stored) if stored.renewed => output::print(&format!("renewed {name}\n"))?,
            Ok(_) => output::print(&format!("kept {name}\n"))?,
            Err(error) => failures.push(format!("failed to renew {name}: {error}")),
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(Failure::of_lines(Exit::CannotCreate, failures)) }
}
