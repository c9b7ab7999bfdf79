//! The extensions that scripts may require, and sets of them.

/// An extension of the language, which a script has to require before it uses it (RFC 5228 §2.10.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Extension {
    /// `body` (RFC 5173)
    Body,
    /// `comparator-i;ascii-casemap`, available without `require`
    ComparatorAscii,
    /// `comparator-i;ascii-numeric` (RFC 4790 §9.1)
    ComparatorNumeric,
    /// `comparator-i;octet`, available without `require`
    ComparatorOctet,
    /// `comparator-i;unicode-casemap` (RFC 5051)
    ComparatorUnicode,
    /// `copy` (RFC 3894)
    Copy,
    /// `date` (RFC 5260)
    Date,
    /// `duplicate` (RFC 7352)
    Duplicate,
    /// `editheader` (RFC 5293)
    Editheader,
    /// `enclose` (RFC 5703)
    Enclose,
    /// `encoded-character` (RFC 5228 §2.4.2.4)
    EncodedCharacter,
    /// `enotify` (RFC 5435)
    Enotify,
    /// `envelope` (RFC 5228 §5.4)
    Envelope,
    /// `envelope-deliverby` (RFC 6009)
    EnvelopeDeliverby,
    /// `envelope-dsn` (RFC 6009)
    EnvelopeDsn,
    /// `environment` (RFC 5183)
    Environment,
    /// `ereject` (RFC 5429)
    Ereject,
    /// `extlists` (RFC 6134)
    Extlists,
    /// `extracttext` (RFC 5703)
    Extracttext,
    /// `fcc` (RFC 8580)
    Fcc,
    /// `fileinto` (RFC 5228 §4.1)
    Fileinto,
    /// `foreverypart` (RFC 5703)
    Foreverypart,
    /// `ihave` (RFC 5463)
    Ihave,
    /// `imap4flags` (RFC 5232)
    Imap4flags,
    /// `imapflags`, the predecessor of `imap4flags`, used by old scripts
    Imapflags,
    /// `imapsieve` (RFC 6785)
    Imapsieve,
    /// `include` (RFC 6609)
    Include,
    /// `index` (RFC 5260)
    Index,
    /// `mailbox` (RFC 5490)
    Mailbox,
    /// `mailboxid` (RFC 9042)
    Mailboxid,
    /// `mboxmetadata` (RFC 5490)
    Mboxmetadata,
    /// `mime` (RFC 5703)
    Mime,
    /// `redirect-deliverby` (RFC 6009)
    RedirectDeliverby,
    /// `redirect-dsn` (RFC 6009)
    RedirectDsn,
    /// `regex`, which no RFC defines
    Regex,
    /// `reject` (RFC 5429)
    Reject,
    /// `relational` (RFC 5231)
    Relational,
    /// `replace` (RFC 5703)
    Replace,
    /// `servermetadata` (RFC 5490)
    Servermetadata,
    /// `spamtest` (RFC 5235)
    Spamtest,
    /// `spamtestplus` (RFC 5235)
    Spamtestplus,
    /// `special-use` (RFC 8579)
    SpecialUse,
    /// `subaddress` (RFC 5233)
    Subaddress,
    /// `vacation` (RFC 5230)
    Vacation,
    /// `vacation-seconds` (RFC 6131)
    VacationSeconds,
    /// `variables` (RFC 5229)
    Variables,
    /// `virustest` (RFC 5235)
    Virustest,
}

/// Every extension with its capability string, in the order of [`Extension`].
const NAMES: [(Extension, &str); 47] = [
    (Extension::Body, "body"),
    (Extension::ComparatorAscii, "comparator-i;ascii-casemap"),
    (Extension::ComparatorNumeric, "comparator-i;ascii-numeric"),
    (Extension::ComparatorOctet, "comparator-i;octet"),
    (Extension::ComparatorUnicode, "comparator-i;unicode-casemap"),
    (Extension::Copy, "copy"),
    (Extension::Date, "date"),
    (Extension::Duplicate, "duplicate"),
    (Extension::Editheader, "editheader"),
    (Extension::Enclose, "enclose"),
    (Extension::EncodedCharacter, "encoded-character"),
    (Extension::Enotify, "enotify"),
    (Extension::Envelope, "envelope"),
    (Extension::EnvelopeDeliverby, "envelope-deliverby"),
    (Extension::EnvelopeDsn, "envelope-dsn"),
    (Extension::Environment, "environment"),
    (Extension::Ereject, "ereject"),
    (Extension::Extlists, "extlists"),
    (Extension::Extracttext, "extracttext"),
    (Extension::Fcc, "fcc"),
    (Extension::Fileinto, "fileinto"),
    (Extension::Foreverypart, "foreverypart"),
    (Extension::Ihave, "ihave"),
    (Extension::Imap4flags, "imap4flags"),
    (Extension::Imapflags, "imapflags"),
    (Extension::Imapsieve, "imapsieve"),
    (Extension::Include, "include"),
    (Extension::Index, "index"),
    (Extension::Mailbox, "mailbox"),
    (Extension::Mailboxid, "mailboxid"),
    (Extension::Mboxmetadata, "mboxmetadata"),
    (Extension::Mime, "mime"),
    (Extension::RedirectDeliverby, "redirect-deliverby"),
    (Extension::RedirectDsn, "redirect-dsn"),
    (Extension::Regex, "regex"),
    (Extension::Reject, "reject"),
    (Extension::Relational, "relational"),
    (Extension::Replace, "replace"),
    (Extension::Servermetadata, "servermetadata"),
    (Extension::Spamtest, "spamtest"),
    (Extension::Spamtestplus, "spamtestplus"),
    (Extension::SpecialUse, "special-use"),
    (Extension::Subaddress, "subaddress"),
    (Extension::Vacation, "vacation"),
    (Extension::VacationSeconds, "vacation-seconds"),
    (Extension::Variables, "variables"),
    (Extension::Virustest, "virustest"),
];

impl Extension {
    /// Returns the capability string.
    pub fn name(self) -> &'static str {
        NAMES.get(self as usize).map_or("", |(_, name)| name)
    }

    /// Looks up an extension by its case-sensitive name (RFC 5228 §6).
    pub fn named(name: &str) -> Option<Self> {
        let found = NAMES.iter().find(|(_, known)| *known == name);
        found.map(|(extension, _)| *extension)
    }
}

/// A set of extensions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Extensions(u64);

impl Extensions {
    /// No extension.
    pub const NONE: Self = Self(0);

    /// Returns all implemented extensions.
    pub fn all() -> Self {
        NAMES.iter().map(|(extension, _)| *extension).collect()
    }

    /// Returns the set with `extension` added.
    #[must_use]
    pub fn with(self, extension: Extension) -> Self {
        Self(self.0 | 1 << (extension as u64))
    }

    /// Returns the set with `extension` removed.
    #[must_use]
    pub fn without(self, extension: Extension) -> Self {
        Self(self.0 & !(1 << (extension as u64)))
    }

    /// Returns the union.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns whether the set contains `extension`.
    pub fn has(self, extension: Extension) -> bool {
        self.0 & 1 << (extension as u64) != 0
    }

    /// Returns whether the set is a superset of `others`.
    pub fn has_all(self, others: Self) -> bool {
        self.0 & others.0 == others.0
    }

    /// Returns whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Iterates over the extensions by name.
    pub fn iter(self) -> impl Iterator<Item = Extension> {
        NAMES.iter().map(|(extension, _)| *extension).filter(move |extension| self.has(*extension))
    }
}

impl FromIterator<Extension> for Extensions {
    fn from_iter<I: IntoIterator<Item = Extension>>(extensions: I) -> Self {
        extensions.into_iter().fold(Self::NONE, Self::with)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_extension_has_its_name() {
        for (index, (extension, name)) in NAMES.iter().enumerate() {
            assert_eq!(*extension as usize, index, "{name}");
            assert_eq!(extension.name(), *name);
            assert_eq!(Extension::named(name), Some(*extension));
        }
        assert_eq!(Extension::named("Fileinto"), None);
    }

    #[test]
    fn set_operations() {
        let set = Extensions::NONE.with(Extension::Body).with(Extension::Virustest);
        assert_eq!(set.iter().collect::<Vec<_>>(), [Extension::Body, Extension::Virustest]);
        assert!(Extensions::all().has_all(set) && !set.has_all(Extensions::all()));
        assert!(set.without(Extension::Body).without(Extension::Virustest).is_empty());
    }
}
