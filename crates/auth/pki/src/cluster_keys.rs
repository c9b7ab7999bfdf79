//! The storage nodes' shared secret and the keys derived from it.
//!
//! During a rotation the file holds two secrets: the first signs, and signatures of either are accepted. Nodes can
//! therefore receive the file one at a time without ending any session.

pub mod rotation;

use std::io;
use std::path::{Path, PathBuf};

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use sasl::{DecoyCredentials, HashParameters, KeyId, KeyRing, Secret, TokenSigner};

const SECRET_FILE: &str = "cluster.secret";
const SECRET_BYTES: usize = 32;
const SECRETS_MAX: usize = 2;
/// The id of every signing key, because versions that support only one secret know no other id.
const TOKEN_KEY: KeyId = KeyId(1);
// Each key has its own context, so that none reveals anything about another (BLAKE3 §6.2).
const TOKEN_CONTEXT: &str = "facteur 2026-11 session token signing key";
const DECOY_CONTEXT: &str = "facteur 2026-11 answers about unknown users";
const FINGERPRINT_CONTEXT: &str = "facteur 2026-12 whether the secret has changed";

/// The cluster secret and, during a rotation, its predecessor or successor.
pub struct ClusterKeys {
    /// The signing secret.
    secret: Secret<[u8; SECRET_BYTES]>,
    /// Accepted for verification only.
    other: Option<Secret<[u8; SECRET_BYTES]>>,
}

impl ClusterKeys {
    /// Returns the secret's path in the CA directory.
    pub fn path(directory: &Path) -> PathBuf {
        directory.join(SECRET_FILE)
    }

    /// Reads the secret, creating it if it is missing.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or created, or is malformed.
    pub fn open(directory: &Path) -> Result<Self, Failure> {
        let path = Self::path(directory);
        // Write nothing if it exists: the directory may be read-only.
        if path.exists() {
            return Self::read(directory);
        }
        match durable_file::create(&path, &host::random::<SECRET_BYTES>()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error).or_exit(Exit::CannotCreate, path.display()),
        }
        Self::read(directory)
    }

    /// Reads the secret.
    ///
    /// # Errors
    ///
    /// Fails if it is missing or malformed.
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        let path = Self::path(directory);
        let bytes = host::bounded_file::read(&path, host::bounded_file::SECRET_BYTES_MAX)
            .or_exit(Exit::Config, path.display());
        let bytes = bytes.map_err(|failure| {
            failure.advise(
                "`tls.ca_dir` must contain the storage nodes' shared secret, which `facteur pki init` \
                 creates",
            )
        })?;
        Self::parse(&bytes).ok_or_else(|| {
            Failure::new(
                Exit::Config,
                format!("{}: expected {SECRET_BYTES} bytes per secret", path.display()),
            )
        })
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let (secrets, rest) = bytes.as_chunks::<SECRET_BYTES>();
        if !rest.is_empty() || secrets.len() > SECRETS_MAX {
            return None;
        }
        let mut secrets = secrets.iter().copied().map(Secret::new);
        Some(Self { secret: secrets.next()?, other: secrets.next() })
    }

    /// Returns a fingerprint that identifies the secrets without revealing them.
    pub fn fingerprint(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new_derive_key(FINGERPRINT_CONTEXT);
        hasher.update(self.secret.expose());
        if let Some(other) = &self.other {
            hasher.update(other.expose());
        }
        hasher.finalize().into()
    }

    /// Returns the signer and the verification keys for session tokens. All storage nodes derive the same ones, so a
    /// token outlives the leader that issued it.
    pub fn tokens(&self) -> Result<(TokenSigner, KeyRing), Failure> {
        let signer = |secret| TokenSigner::from_seed(TOKEN_KEY, &derive(TOKEN_CONTEXT, secret));
        let own = signer(&self.secret).or_exit(Exit::Software, "token key")?;
        let mut keys = KeyRing::default();
        keys.insert(own.id(), own.public_key());
        if let Some(other) = &self.other {
            let other = signer(other).or_exit(Exit::Software, "token key")?;
            keys.insert(other.id(), other.public_key());
        }
        Ok((own, keys))
    }

    /// Returns the decoy credentials for unknown users, which are identical on every node.
    ///
    /// # Errors
    ///
    /// Fails if the hash parameters are out of range.
    pub fn decoy(&self, hash: HashParameters) -> Result<DecoyCredentials, Failure> {
        let key = derive(DECOY_CONTEXT, &self.secret);
        DecoyCredentials::new(key, hash).or_exit(Exit::Config, "settings: `auth`")
    }
}

fn derive(context: &str, secret: &Secret<[u8; SECRET_BYTES]>) -> Secret<[u8; SECRET_BYTES]> {
    Secret::new(blake3::derive_key(context, secret.expose()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn secret_is_created_once_with_mode_600() {
        let directory = tempfile::tempdir().expect("a directory");
        assert!(ClusterKeys::read(directory.path()).is_err());
        let first = ClusterKeys::open(directory.path()).expect("made");
        let second = ClusterKeys::open(directory.path()).expect("read");
        assert_eq!(first.secret.expose(), second.secret.expose());
        let metadata = fs::metadata(ClusterKeys::path(directory.path())).expect("a file");
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(directory.path()).expect("a list").count(), 1, "no temporary file is left");
    }

    #[test]
    fn leftover_temporary_file_is_ignored() {
        let directory = tempfile::tempdir().expect("a directory");
        fs::write(directory.path().join("cluster.secret.new-0000000000000001"), "").expect("written");
        let made = ClusterKeys::open(directory.path()).expect("made");
        let read = ClusterKeys::read(directory.path()).expect("read");
        assert_eq!(made.secret.expose(), read.secret.expose());
    }

    #[test]
    fn nodes_with_one_secret_verify_each_others_tokens() {
        let directory = tempfile::tempdir().expect("a directory");
        let keys = || ClusterKeys::open(directory.path()).expect("keys").tokens().expect("tokens");
        let (one, two) = (keys(), keys());
        assert_eq!(one.0.public_key(), two.0.public_key());
    }

    #[test]
    fn malformed_secret_is_rejected() {
        let directory = tempfile::tempdir().expect("a directory");
        for wrong in [0, 5, 33, 96] {
            fs::write(ClusterKeys::path(directory.path()), vec![7; wrong]).expect("written");
            let failure = ClusterKeys::open(directory.path()).err().expect("refused");
            assert_eq!(failure.exit(), Exit::Config, "{wrong} bytes");
        }
    }
}
