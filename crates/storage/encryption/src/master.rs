//! The operator's master keys.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::cipher::{Cipher, KEY_BYTES, Key, derive, random};
use crate::{Error, Result};

// Each use of a key has its own derivation context.
const ID_CONTEXT: &str = "facteur 2026-12 which master key it is";
const WRAPPING_CONTEXT: &str = "facteur 2026-12 encryption of data keys";

/// A fingerprint of a master key that reveals nothing about it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MasterKeyId(pub(crate) [u8; 4]);

impl fmt::Display for MasterKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// A list of master keys. The first encrypts; all can decrypt.
pub struct MasterKeys {
    first: MasterKey,
    others: Vec<MasterKey>,
}

struct MasterKey {
    id: MasterKeyId,
    secret: Key,
}

impl MasterKeys {
    /// Parses one Base64 key per line, ignoring empty lines and lines that start with `#`.
    ///
    /// # Errors
    /// [`Error::NotAKey`], and [`Error::NoKey`] if there is no key.
    pub fn parse(text: &str) -> Result<Self> {
        let lines = text.lines().map(str::trim).enumerate();
        let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let keys =
            lines.map(|(number, line)| MasterKey::parse(line).ok_or(Error::NotAKey { line: number + 1 }));
        let mut keys = keys.collect::<Result<Vec<_>>>()?.into_iter();
        Ok(Self { first: keys.next().ok_or(Error::NoKey)?, others: keys.collect() })
    }

    /// Generates a key, formatted as a line of the key file.
    #[must_use]
    pub fn generate_line() -> Zeroizing<String> {
        Zeroizing::new(STANDARD.encode(Zeroizing::new(random::<KEY_BYTES>()).as_slice()))
    }

    /// Returns the id of the key used for encryption.
    #[must_use]
    pub fn first(&self) -> MasterKeyId {
        self.first.id
    }

    /// Returns the cipher that wraps data keys with the first key.
    pub(crate) fn wrapping(&self) -> Cipher {
        self.first.wrapping()
    }

    /// Returns the cipher that unwraps data keys with the given key, if it is present.
    pub(crate) fn unwrapping(&self, id: MasterKeyId) -> Option<Cipher> {
        let mut keys = std::iter::once(&self.first).chain(&self.others);
        keys.find(|key| key.id == id).map(MasterKey::wrapping)
    }
}

impl MasterKey {
    fn parse(line: &str) -> Option<Self> {
        let bytes = Zeroizing::new(STANDARD.decode(line).ok()?);
        let secret: Key = Zeroizing::new(bytes.as_slice().try_into().ok()?);
        let id = derive(ID_CONTEXT, &[secret.as_slice()]);
        let id = id.first_chunk().copied()?;
        Some(Self { id: MasterKeyId(id), secret })
    }

    fn wrapping(&self) -> Cipher {
        Cipher::new(&derive(WRAPPING_CONTEXT, &[self.secret.as_slice()]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_one_key_per_line() {
        let (new, old) = (MasterKeys::generate_line(), MasterKeys::generate_line());
        let text = format!("# made in May\n{}\n\n  {}\r\n", *new, *old);
        let keys = MasterKeys::parse(&text).expect("two keys");
        let alone = |line: &str| MasterKeys::parse(line).expect("a key").first();
        assert_eq!(keys.first(), alone(&new));
        assert!(keys.unwrapping(alone(&old)).is_some());
        let other = alone(&MasterKeys::generate_line());
        assert!(keys.unwrapping(other).is_none());
    }

    #[test]
    fn invalid_line_is_reported() {
        assert!(matches!(MasterKeys::parse("# none\n"), Err(Error::NoKey)));
        for wrong in ["secret", "c2hvcnQ=", "?"] {
            let text = format!("\n{}\n{wrong}\n", *MasterKeys::generate_line());
            let parsed = MasterKeys::parse(&text);
            assert!(matches!(parsed, Err(Error::NotAKey { line: 3 })), "{wrong}");
        }
    }
}
