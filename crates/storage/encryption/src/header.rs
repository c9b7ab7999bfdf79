//! The header of an encrypted file.
//!
//! ```text
//! magic 16 bytes | data key number u32 | salt 32 bytes | checksum 16 bytes | zeros up to 512 bytes
//! ```
//!
//! It is stored twice, in consecutive sectors, because losing it would lose the whole file. It contains no secret, so
//! tools can determine which key a file needs without having any key.

use disk::SECTOR_BYTES;

use crate::DataKeyNumber;
use crate::cipher::{Key, derive, random};

/// Size of the header before the first page.
pub const HEADER_BYTES: usize = 2 * SECTOR_BYTES;

const MAGIC: [u8; 16] = *b"FACTEUR SEALED 1";
const SALT_BYTES: usize = 32;
const CHECKSUM_BYTES: usize = 16;
const FILE_CONTEXT: &str = "facteur 2026-12 encryption of a file";

/// The header of an encrypted file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileHeader {
    key: DataKeyNumber,
    /// Gives each file its own key.
    salt: [u8; SALT_BYTES],
}

impl FileHeader {
    pub(crate) fn new(key: DataKeyNumber) -> Self {
        Self { key, salt: random() }
    }

    /// Parses the first [`HEADER_BYTES`] bytes of a file. Returns `None` if the file is not encrypted.
    #[must_use]
    pub fn read(beginning: &[u8]) -> Option<Self> {
        let (sectors, _) = beginning.as_chunks::<SECTOR_BYTES>();
        sectors.iter().take(2).find_map(|sector| Self::decode(sector))
    }

    /// Returns which data key the file needs.
    #[must_use]
    pub fn key(&self) -> DataKeyNumber {
        self.key
    }

    /// Derives the file's key.
    pub(crate) fn file_key(&self, data_key: &Key) -> Key {
        derive(FILE_CONTEXT, &[data_key.as_slice(), &self.salt])
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut sector = [&MAGIC[..], &self.key.0.to_le_bytes(), &self.salt].concat();
        let checksum = checksum(&sector);
        sector.extend(checksum);
        sector.resize(SECTOR_BYTES, 0);
        sector.repeat(2)
    }

    fn decode(sector: &[u8]) -> Option<Self> {
        let (fields, behind) = sector.split_at_checked(MAGIC.len() + 4 + SALT_BYTES)?;
        if !behind.starts_with(&checksum(fields)) {
            return None;
        }
        let (key, salt) = fields.strip_prefix(&MAGIC)?.split_first_chunk()?;
        Some(Self { key: DataKeyNumber(u32::from_le_bytes(*key)), salt: salt.try_into().ok()? })
    }
}

fn checksum(fields: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let hash = blake3::hash(fields);
    let (beginning, _) = hash.as_bytes().split_first_chunk().expect("invariant: a hash is longer");
    *beginning
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_survives_loss_of_either_sector() {
        let header = FileHeader::new(DataKeyNumber(7));
        let beginning = header.encode();
        assert_eq!(beginning.len(), HEADER_BYTES);
        assert_eq!(FileHeader::read(&beginning), Some(header.clone()));
        for damaged in [0, 20, SECTOR_BYTES, SECTOR_BYTES + 60] {
            let mut beginning = beginning.clone();
            beginning[damaged] ^= 1;
            assert_eq!(FileHeader::read(&beginning), Some(header.clone()), "{damaged}");
            beginning[(damaged + SECTOR_BYTES) % HEADER_BYTES] ^= 1;
            assert_eq!(FileHeader::read(&beginning), None, "{damaged}");
        }
    }

    #[test]
    fn plaintext_files_have_no_header() {
        let log = b"FACTWAL\0".repeat(HEADER_BYTES / 8);
        for other in [&[0_u8; 0][..], &[0; HEADER_BYTES], log.as_slice()] {
            assert_eq!(FileHeader::read(other), None);
        }
    }
}
