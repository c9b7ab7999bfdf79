//! The name of a message file: `unique[,S=size][:2,flags]`.

use mailstore::Uid;
use mailstore::time::InternalDate;

/// Returns the part of a name that does not change with the flags.
pub(super) fn base(name: &[u8]) -> &[u8] {
    name.split(|byte| *byte == b':').next().unwrap_or(name)
}

/// Returns the flag letters; `None` if the name has no info part. Where a file system forbids `:`, clients write `;` or
/// `!`, and SMB and Cygwin map it to a private-use character.
pub(super) fn letters(name: &[u8]) -> Option<&[u8]> {
    let markers = [":2,", ";2,", "!2,", "\u{f022}2,", "\u{f03a}2,"];
    let info = markers
        .iter()
        .find_map(|marker| name.get(memchr::memmem::find(name, marker.as_bytes())? + marker.len()..))?;
    info.split(|byte| !byte.is_ascii_alphabetic()).next()
}

/// Returns the number in a field such as `,S=1024`.
pub(super) fn field<T: std::str::FromStr>(name: &[u8], key: &str) -> Option<T> {
    let mut fields = std::str::from_utf8(base(name)).ok()?.split(',').skip(1);
    fields.find_map(|field| field.strip_prefix(key))?.parse().ok()
}

/// Returns the UID and size in a name of the versions that wrote no manifest: `seconds.uid.facteur,S=size`.
pub(super) fn legacy(name: &[u8]) -> Option<(Uid, u64)> {
    let (unique, size) = std::str::from_utf8(base(name)).ok()?.split_once(".facteur,S=")?;
    Some((Uid::new(unique.split_once('.')?.1.parse().ok()?)?, size.parse().ok()?))
}

/// What an export records in the name of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Exported {
    pub(super) uid: Uid,
    /// Digest of the account and the mailbox.
    pub(super) owner: u64,
    /// A modification time has no zone and a limited range, and copying often loses it.
    pub(super) date: InternalDate,
    pub(super) size: u64,
}

impl Exported {
    pub(super) fn parse(name: &[u8]) -> Option<Self> {
        let unique = std::str::from_utf8(base(name)).ok()?.split(',').next()?;
        let (seconds, rest) = unique.split_once('.')?;
        let (uid, owner) = rest.split_once(".facteur-").filter(|(_, owner)| owner.len() == 16)?;
        Some(Self {
            uid: Uid::new(uid.parse().ok()?)?,
            owner: u64::from_str_radix(owner, 16).ok()?,
            date: InternalDate {
                seconds: field(name, "T=").or_else(|| seconds.parse().ok())?,
                zone_minutes: field(name, "Z=").unwrap_or(0),
            },
            size: field(name, "S=")?,
        })
    }

    /// Returns the name without flags.
    pub(super) fn base(self) -> String {
        let InternalDate { seconds, zone_minutes } = self.date;
        let early = if seconds < 0 { format!(",T={seconds}") } else { String::new() };
        let zone = if zone_minutes == 0 { String::new() } else { format!(",Z={zone_minutes}") };
        let Self { uid, owner, size, .. } = self;
        format!("{}.{}.facteur-{owner:016x},S={size}{early}{zone}", seconds.max(0), uid.get())
    }
}
