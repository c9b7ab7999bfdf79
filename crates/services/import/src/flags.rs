//! Parses the flags of other servers.

use mailstore::flags::{FlagBits, Keyword, NamedFlags, SystemFlag};

use crate::source::Alteration;

/// The flags of RFC 3501 §2.3.2 that are stored.
const SYSTEM: [(&str, SystemFlag); 5] = [
    ("\\Answered", SystemFlag::Answered),
    ("\\Flagged", SystemFlag::Flagged),
    ("\\Deleted", SystemFlag::Deleted),
    ("\\Seen", SystemFlag::Seen),
    ("\\Draft", SystemFlag::Draft),
];

/// Returns the flags that can be stored, silently dropping the others.
pub(crate) fn named(names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> NamedFlags {
    parse(names).0
}

/// Returns the flags that can be stored, and an alteration for each that cannot: some servers invent names with a backslash,
/// or keywords that are not atoms. `\Recent` belongs to a session, so dropping it loses nothing.
pub(crate) fn parse(names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> (NamedFlags, Vec<Alteration>) {
    let mut flags = NamedFlags::default();
    let mut dropped = Vec::new();
    for name in names {
        let name = String::from_utf8_lossy(name.as_ref());
        if let Some((_, flag)) = SYSTEM.iter().find(|(known, _)| known.eq_ignore_ascii_case(&name)) {
            flags.system = flags.system.with(FlagBits::system(*flag));
        } else if let Some(keyword) = Keyword::new(&name) {
            if !flags.keywords.contains(&keyword) {
                flags.keywords.push(keyword);
            }
        } else if !name.is_empty() && !name.eq_ignore_ascii_case("\\Recent") {
            dropped.push(Alteration::flag_dropped(&name, "not a valid IMAP keyword"));
        }
    }
    (flags, dropped)
}

/// Lists the names of flags.
pub(crate) fn names(flags: &NamedFlags) -> impl Iterator<Item = &str> {
    let system = SYSTEM.iter().filter(|(_, flag)| flags.system.has(*flag));
    system.map(|(name, _)| *name).chain(flags.keywords.iter().map(Keyword::as_str))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unstorable_flags_are_dropped() {
        let given: [&[u8]; 9] = [
            b"\\seen",
            b"\\Recent",
            b"\\Forwarded",
            b"\\Indexed",
            b"$MDNSent",
            b"$mdnsent",
            b"gel\xf6scht",
            b"a]b",
            b"Work",
        ];
        let flags = named(given);
        assert_eq!(names(&flags).collect::<Vec<_>>(), ["\\Seen", "$MDNSent", "Work"]);
    }
}
