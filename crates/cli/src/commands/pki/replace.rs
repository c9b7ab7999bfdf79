//! `facteur pki replace`: rotates the CA or the shared secret.

use std::path::Path;

use host::exit::{Exit, Failure, OrExit};
use pki::cluster_keys::{ClusterKeys, rotation};
use tls::LocalCa;

use crate::arguments::{RotationStep, RotationTarget};

/// Performs one step and returns the operator's instructions for the next.
///
/// # Errors
///
/// Fails if the step is out of order or a file cannot be read or written.
pub fn run(directory: &Path, subject: RotationTarget, step: RotationStep) -> Result<String, Failure> {
    match subject {
        RotationTarget::Authority => authority(directory, step),
        RotationTarget::Secret => secret(directory, step),
    }
}

fn authority(directory: &Path, step: RotationStep) -> Result<String, Failure> {
    let taken = match step {
        RotationStep::Prepare => LocalCa::prepare_successor(directory, host::now()).map(|()| Vec::new()),
        RotationStep::Activate => LocalCa::activate_successor(directory).map(|()| Vec::new()),
        RotationStep::Retire => LocalCa::retire_predecessors(directory, host::now()),
    };
    let reissued = taken.or_exit(Exit::CannotCreate, directory.display())?;
    let file = directory.join("ca.pem");
    let file = file.display();
    let option = directory_option(directory);
    Ok(match step {
        RotationStep::Prepare => format!(
            "Prepared a new CA. {file} now holds both CA certificates.\nCopy it to every process, and to \
             any clients that trust this CA.\nThen run: facteur pki replace authority activate {option}\n"
        ),
        RotationStep::Activate => format!(
            "The new CA now issues certificates; {file} still holds both.\nReissue every certificate \
             (`facteur pki renew`, `facteur pki secret`) and copy it to its process.\nA process that has \
             ca.key reissues its own automatically.\nThen run: facteur pki replace authority retire {option}\n"
        ),
        RotationStep::Retire if reissued.is_empty() => format!(
            "{file} now holds only the new CA. Copy it to every process; certificates from the old CA \
             are then rejected.\n"
        ),
        RotationStep::Retire => format!(
            "{file} now holds only the new CA. These certificates had not been renewed, and are reissued: {}.\n\
             First copy each, with its key, to its process. Then copy {file} to every process; certificates \
             from the old CA are then rejected.\n",
            reissued.join(", ")
        ),
    })
}

fn secret(directory: &Path, step: RotationStep) -> Result<String, Failure> {
    match step {
        RotationStep::Prepare => rotation::prepare(directory),
        RotationStep::Activate => rotation::activate(directory),
        RotationStep::Retire => rotation::retire(directory),
    }?;
    let file = ClusterKeys::path(directory);
    let file = file.display();
    let option = directory_option(directory);
    Ok(match step {
        RotationStep::Prepare => format!(
            "Prepared a new secret as the second entry of {file}.\nCopy the file to every storage node, \
             one at a time.\nThen run: facteur pki replace secret activate {option}\n"
        ),
        RotationStep::Activate => format!(
            "The new secret is now first in {file}; nodes that have this file sign with it.\nCopy it to \
             every storage node, one at a time, and wait ten minutes for session tokens to be \
             renewed.\nThen run: facteur pki replace secret retire {option}\n"
        ),
        RotationStep::Retire => {
            format!("{file} now holds only the new secret. Copy it to every storage node.\n")
        }
    })
}

/// Returns the option that selects `directory`, quoted for a shell.
pub(super) fn directory_option(directory: &Path) -> String {
    format!("--directory {}", host::shell::quoted(&directory.to_string_lossy()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_must_run_in_order() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        LocalCa::open(directory, host::now()).expect("made");
        ClusterKeys::open(directory).expect("made");
        for subject in [RotationTarget::Authority, RotationTarget::Secret] {
            let take = |step| run(directory, subject, step);
            assert!(take(RotationStep::Activate).is_err());
            let instructions = take(RotationStep::Prepare).expect("prepared");
            assert!(instructions.contains(" activate --directory "), "{instructions}");
            assert!(take(RotationStep::Retire).is_err());
            let instructions = take(RotationStep::Activate).expect("activated");
            assert!(instructions.contains(" retire --directory "), "{instructions}");
            take(RotationStep::Retire).expect("retired");
            take(RotationStep::Retire).expect("retiring is idempotent");
        }
    }
}
