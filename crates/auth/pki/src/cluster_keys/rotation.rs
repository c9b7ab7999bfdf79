//! Rotates the cluster secret in three steps. Every storage node must receive the file between steps.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};

use super::{ClusterKeys, SECRET_BYTES};

/// Holds the new secret until it is activated.
const NEXT_FILE: &str = "cluster-next.secret";

/// Generates a new secret and appends it after the signing one. Idempotent.
///
/// # Errors
///
/// Fails if there is no secret or a file cannot be written.
pub fn prepare(directory: &Path) -> Result<(), Failure> {
    let keys = ClusterKeys::read(directory)?;
    if next(directory, &keys)?.is_some() {
        return Ok(());
    }
    if keys.other.is_some() {
        let wrong = "the previous secret is still trusted; retire it first";
        return Err(Failure::new(Exit::Config, wrong));
    }
    let path = next_path(directory);
    let made = host::random::<SECRET_BYTES>();
    durable_file::replace(&path, &made).or_exit(Exit::CannotCreate, path.display())?;
    write(directory, &[keys.secret.expose(), &made])
}

/// Makes the new secret the signing one. The old one stays trusted.
///
/// # Errors
///
/// Fails if no secret was prepared.
pub fn activate(directory: &Path) -> Result<(), Failure> {
    let keys = ClusterKeys::read(directory)?;
    let next = next(directory, &keys)?
        .ok_or_else(|| Failure::new(Exit::Config, "no new secret has been prepared"))?;
    let both = std::iter::once(&keys.secret).chain(&keys.other);
    let old = both.map(|secret| secret.expose()).find(|secret| **secret != next);
    let secrets: Vec<_> = std::iter::once(&next).chain(old).collect();
    write(directory, &secrets)?;
    let path = next_path(directory);
    fs::remove_file(&path).or_exit(Exit::CannotCreate, path.display())
}

/// Removes every secret but the signing one.
///
/// # Errors
///
/// Fails if a prepared secret has not been activated.
pub fn retire(directory: &Path) -> Result<(), Failure> {
    let keys = ClusterKeys::read(directory)?;
    if next(directory, &keys)?.is_some() {
        let wrong = "a new secret is prepared but not yet activated";
        return Err(Failure::new(Exit::Config, wrong));
    }
    write(directory, &[keys.secret.expose()])
}

fn next_path(directory: &Path) -> PathBuf {
    directory.join(NEXT_FILE)
}

/// Returns the prepared secret. One that is missing from the cluster's file was never distributed and is ignored.
fn next(directory: &Path, keys: &ClusterKeys) -> Result<Option<[u8; SECRET_BYTES]>, Failure> {
    let path = next_path(directory);
    let next = match host::bounded_file::read(&path, host::bounded_file::SECRET_BYTES_MAX) {
        Ok(next) => <[u8; SECRET_BYTES]>::try_from(next).ok(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error).or_exit(Exit::Io, path.display()),
    };
    let mut both = std::iter::once(&keys.secret).chain(&keys.other);
    Ok(next.filter(|next| both.any(|secret| secret.expose() == next)))
}

fn write(directory: &Path, secrets: &[&[u8; SECRET_BYTES]]) -> Result<(), Failure> {
    let path = ClusterKeys::path(directory);
    let bytes: Vec<u8> = secrets.iter().flat_map(|secret| secret.iter()).copied().collect();
    durable_file::replace(&path, &bytes).or_exit(Exit::CannotCreate, path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_trusts_the_previous_signer() {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        let read = || ClusterKeys::read(directory).expect("a secret");
        let old = ClusterKeys::open(directory).expect("made");
        assert!(activate(directory).is_err(), "nothing was prepared");
        prepare(directory).expect("prepared");
        prepare(directory).expect("preparing is idempotent");
        assert!(retire(directory).is_err(), "the new one does not sign yet");
        let prepared = read();
        assert_eq!(prepared.secret.expose(), old.secret.expose());
        activate(directory).expect("activated");
        let new = read();
        assert_ne!(new.secret.expose(), old.secret.expose());
        let rings = [&prepared, &new].map(|keys| keys.tokens().expect("tokens").1);
        assert_eq!(rings[0], rings[1]);
        assert!(activate(directory).is_err(), "it would revert the rotation");
        assert!(prepare(directory).is_err(), "the old one would be dropped");
        retire(directory).expect("retired");
        let last = read();
        assert_eq!(last.secret.expose(), new.secret.expose());
        assert!(last.other.is_none());
        let fingerprints = [&old, &prepared, &new, &last].map(ClusterKeys::fingerprint);
        for (index, one) in fingerprints.iter().enumerate() {
            assert!(!fingerprints[index + 1..].contains(one));
        }
    }
}
