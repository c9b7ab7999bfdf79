//! The snapshot manifest and its file format.
//!
//! ```text
//! offset 0   8 bytes   "FCTRSNAP"
//!        8   4 bytes   version, little-endian
//!       12   4 bytes   crc32c of the rest
//!       16             the encoded manifest
//! ```
//!
//! The encoded manifest is one protobuf message, which is read and written field by field. Its sections ascend by subject.

use bytes::Bytes;
use disk::DiskPath;
use prost::Message;
use prost::encoding::{self, WireType};

use super::SnapshotError;
use crate::machine::Subject;
use crate::tables::AppliedState;
use crate::types::LogId;
use crate::wire::{self, DecodeError, WireLogId, WireStoredMembership};

const MAGIC: &[u8; 8] = b"FCTRSNAP";
pub(super) const FILE_HEADER_BYTES: usize = 16;
/// The field number of `WireManifest::sections`.
const SECTION_TAG: u32 = 5;

/// What a manifest holds besides its sections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) state: AppliedState,
    pub(crate) header: Header,
}

/// The group's header as of the manifest's position. It is small, so it is stored in the manifest itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) index: Option<u64>,
    pub(crate) rows: Vec<(Bytes, Bytes)>,
}

/// One subject of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Section {
    /// The entry that last changed it.
    pub(crate) index: u64,
    pub(crate) parts: Vec<Part>,
}

/// An extent of a pack file that holds rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    pub(crate) pack: u64,
    pub(crate) offset: u64,
    pub(crate) length: u32,
    pub(crate) crc: u32,
}

/// The extent of one encoded field of a manifest.
pub(super) struct FieldPrefix {
    /// Where the field's value starts, if it is a section.
    pub(super) section_start: Option<usize>,
    pub(super) end: usize,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WireManifest {
    #[prost(message, optional, tag = "1")]
    last: Option<WireLogId>,
    #[prost(message, optional, tag = "2")]
    membership: Option<WireStoredMembership>,
    #[prost(uint64, optional, tag = "3")]
    header_index: Option<u64>,
    #[prost(message, repeated, tag = "4")]
    header_rows: Vec<WireRow>,
    #[prost(message, repeated, tag = "5")]
    pub(super) sections: Vec<WireSection>,
    /// Repeats the version in the file header, which is not sent to peers.
    #[prost(uint32, tag = "6")]
    pub(super) version: u32,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct WireRow {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WireSection {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) subject: Bytes,
    #[prost(uint64, tag = "2")]
    index: u64,
    #[prost(message, repeated, tag = "3")]
    parts: Vec<WirePart>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WirePart {
    #[prost(uint64, tag = "1")]
    pack: u64,
    #[prost(uint64, tag = "2")]
    offset: u64,
    #[prost(uint32, tag = "3")]
    length: u32,
    #[prost(fixed32, tag = "4")]
    crc: u32,
}

impl Head {
    /// Returns the fields that precede the sections.
    pub(super) fn encode(&self) -> Vec<u8> {
        let row = |(key, value): &(Bytes, Bytes)| WireRow { key: key.clone(), value: value.clone() };
        let wire = WireManifest {
            last: self.state.last.as_ref().map(WireLogId::from),
            membership: Some(WireStoredMembership::from(&self.state.membership)),
            header_index: self.header.index,
            header_rows: self.header.rows.iter().map(row).collect(),
            ..WireManifest::default()
        };
        wire.encode_to_vec()
    }

    /// Decodes all fields other than the sections.
    pub(super) fn decode(bytes: Bytes, version_max: u32) -> Result<Self, DecodeError> {
        let wire: WireManifest = wire::decode(bytes, "a manifest")?;
        if wire.version > version_max {
            return Err(DecodeError::UnknownKind("a manifest"));
        }
        let membership = wire.membership.ok_or(DecodeError::MissingField("a manifest"))?;
        let rows = wire.header_rows.into_iter().map(|row| (row.key, row.value)).collect();
        Ok(Self {
            state: AppliedState { last: wire.last.map(LogId::from), membership: membership.try_into()? },
            header: Header { index: wire.header_index, rows },
        })
    }
}

impl Section {
    /// Returns the section as a field of a manifest.
    pub(super) fn encode_field(&self, subject: &Subject) -> Vec<u8> {
        let part = |part: &Part| WirePart {
            pack: part.pack,
            offset: part.offset,
            length: part.length,
            crc: part.crc,
        };
        let section = WireSection {
            subject: subject.name().clone(),
            index: self.index,
            parts: self.parts.iter().map(part).collect(),
        };
        WireManifest { sections: vec![section], ..WireManifest::default() }.encode_to_vec()
    }

    /// Decodes the value of a field.
    pub(super) fn decode(bytes: Bytes) -> Result<(Subject, Self), DecodeError> {
        let wire: WireSection = wire::decode(bytes, "a section")?;
        let subject = Subject::new(wire.subject).ok_or(DecodeError::Encoding("a section"))?;
        let part = |part: WirePart| Part {
            pack: part.pack,
            offset: part.offset,
            length: part.length,
            crc: part.crc,
        };
        let parts = wire.parts.into_iter().map(part).collect();
        Ok((subject, Self { index: wire.index, parts }))
    }
}

impl FieldPrefix {
    /// A key and one more varint.
    pub(super) const BYTES_MAX: usize = 20;

    /// Decodes the start of a field.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let (tag, wire_type) = encoding::decode_key(&mut rest).ok()?;
        let length = match wire_type {
            WireType::LengthDelimited => prost::decode_length_delimiter(&mut rest).ok()?,
            WireType::Varint => encoding::decode_varint(&mut rest).map(|_| 0).ok()?,
            WireType::ThirtyTwoBit => 4,
            WireType::SixtyFourBit => 8,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let start = bytes.len() - rest.len();
        Some(Self { section_start: (tag == SECTION_TAG).then_some(start), end: start.checked_add(length)? })
    }
}

/// Returns the field that follows the sections.
pub(super) fn encode_version(version: u32) -> Vec<u8> {
    WireManifest { version, ..WireManifest::default() }.encode_to_vec()
}

pub(super) fn encode_file_header(version: u32, crc: u32) -> Vec<u8> {
    [&MAGIC[..], &version.to_le_bytes(), &crc.to_le_bytes()].concat()
}

/// Checks a file's header and returns the checksum of the rest.
pub(super) fn decode_file_header(
    path: &DiskPath,
    header: &[u8; FILE_HEADER_BYTES],
    version_max: u32,
) -> Result<u32, SnapshotError> {
    let number = |at: usize| {
        let bytes = header.get(at..).and_then(<[u8]>::first_chunk);
        bytes.copied().map_or(0, u32::from_le_bytes)
    };
    let version = number(8);
    if !header.starts_with(MAGIC) {
        return Err(SnapshotError::damaged(path, "not a manifest"));
    }
    if !(1..=version_max).contains(&version) {
        return Err(SnapshotError::UnknownVersion { file: path.to_string(), version });
    }
    Ok(number(12))
}
