//! The Sieve scripts of an account: names, content, the active script, and the tracking records that persist between
//! messages.
//!
//! Content is stored verbatim. The caller that uploads a script validates it, and the caller that runs it validates it
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;

use crate::error::Rejection;
use crate::limits::{SCRIPT_BYTES_MAX, SCRIPTS_BYTES_MAX, SCRIPTS_MAX};
use crate::name::{has_controls, is_net_unicode, normal_form};
use crate::time::Timestamp;

/// Maximum length of a name, in bytes of UTF-8: enough for 128 characters (RFC 5804 §1.6).
pub const SCRIPT_NAME_BYTES_MAX: usize = 512;

/// The name of a script (RFC 5804 §1.6), normalised to NFC.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ScriptName(Box<str>);

impl ScriptName {
    /// Validates and normalises a name from a client. Returns `None` if it is empty, too long or contains forbidden
    /// characters.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let name = normal_form(text);
        let has_valid_length = (1..=SCRIPT_NAME_BYTES_MAX).contains(&name.len());
        let is_valid = has_valid_length && is_net_unicode(&name) && !has_controls(&name);
        is_valid.then(|| Self(name.into()))
    }

    /// Returns the name as UTF-8.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ScriptName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// A script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Script {
    /// The name.
    pub name: ScriptName,
    /// The source text.
    pub content: Bytes,
}

/// The scripts of an account, without their content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ScriptList {
    /// The size of each script, in bytes.
    pub sizes: BTreeMap<ScriptName, u32>,
    /// The active script.
    pub active: Option<ScriptName>,
    /// The last failure of each script that has failed since it was stored.
    pub failures: BTreeMap<ScriptName, ScriptFailure>,
    /// The [IDs](Self::id) that do not follow from a script's name, because of a rename.
    pub ids: BTreeMap<ScriptName, u64>,
    /// The scripts that somebody else may have written. None of them is included until it is stored again or activated.
    pub withheld: BTreeSet<ScriptName>,
}

impl ScriptList {
    /// Returns a script's ID in JMAP.
    #[must_use]
    pub fn id(&self, name: &ScriptName) -> u64 {
        self.ids.get(name).copied().unwrap_or_else(|| {
            let mut hash = [0; 8];
            blake3::Hasher::new().update(name.0.as_bytes()).finalize_xof().fill(&mut hash);
            u64::from_be_bytes(hash)
        })
    }

    /// Returns the script with an ID.
    #[must_use]
    pub fn with_id(&self, id: u64) -> Option<&ScriptName> {
        self.sizes.keys().find(|name| self.id(name) == id)
    }

    /// Checks that a script of `size` bytes fits, replacing any with the same name (HAVESPACE, RFC 5804 §2.5).
    ///
    /// # Errors
    /// [`Rejection::ScriptTooLarge`], [`Rejection::TooManyScripts`], or [`Rejection::OverQuota`] for the total size.
    pub fn check_space(&self, name: &ScriptName, size: u64) -> Result<(), Rejection> {
        if size > SCRIPT_BYTES_MAX {
            return Err(Rejection::ScriptTooLarge);
        }
        let others = self.sizes.iter().filter(|(other, _)| *other != name);
        let (count, bytes) =
            others.fold((0, 0), |(count, bytes), (_, size)| (count + 1, bytes + u64::from(*size)));
        if count >= SCRIPTS_MAX {
            return Err(Rejection::TooManyScripts);
        }
        if bytes + size > SCRIPTS_BYTES_MAX { Err(Rejection::OverQuota) } else { Ok(()) }
    }
}

/// A runtime failure of a script. The message was kept unchanged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScriptFailure {
    /// When the script failed.
    pub time: Timestamp,
    /// The line, counted from 1.
    pub line: u32,
    /// A sentence that describes the error.
    pub cause: String,
}

/// A script that has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailedScript {
    /// The name.
    pub name: ScriptName,
    /// The failure.
    pub failure: ScriptFailure,
}

/// Identifies a Sieve tracking record: a truncated hash of what it tracks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TrackingKey(pub [u8; 16]);

impl TrackingKey {
    /// Returns the key for these parts.
    #[must_use]
    pub fn of(parts: &[&[u8]]) -> Self {
        let mut name = blake3::Hasher::new();
        for part in parts {
            name.update(&(part.len() as u64).to_le_bytes());
            name.update(part);
        }
        let mut key = [0; 16];
        name.finalize_xof().fill(&mut key);
        Self(key)
    }
}

/// A Sieve tracking record that a delivery writes, for example that a message was seen (`duplicate`) or that its sender
/// got a reply (`vacation`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TrackingRecord {
    /// The key.
    pub key: TrackingKey,
    /// When the record expires.
    pub until: Timestamp,
    /// Whether the record existed when the scripts ran. If that has changed, the whole delivery is rejected and the
    /// scripts must run again.
    pub was_known: bool,
}

/// A command on Sieve scripts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ScriptCommand {
    /// PUTSCRIPT (RFC 5804 §2.6). An active script stays active, and its recorded failure is cleared.
    Put {
        /// The name.
        name: ScriptName,
        /// The source text.
        content: Bytes,
        /// Whether to replace an existing script with that name, rather than fail.
        replace: bool,
    },
    /// DELETESCRIPT (RFC 5804 §2.10), which is refused for the active one.
    Delete {
        /// The name.
        name: ScriptName,
    },
    /// RENAMESCRIPT (RFC 5804 §2.11.1). An active script stays active.
    Rename {
        /// The old name.
        from: ScriptName,
        /// The new name, which no other script has.
        to: ScriptName,
    },
    /// SETACTIVE (RFC 5804 §2.8): activates this script, or none.
    Activate(Option<ScriptName>),
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5804 §1.6.
    #[test]
    fn names_are_net_unicode_without_controls() {
        let parsed = |text| ScriptName::parse(text).map(|name| name.to_string());
        for text in ["vacation", "Urlaub / 50 %", "..", "\u{1f468}\u{200d}\u{1f469}"] {
            assert_eq!(parsed(text).as_deref(), Some(text));
        }
        assert_eq!(parsed("e\u{301}").as_deref(), Some("é"));
        let longest = "\u{1f468}".repeat(128);
        assert_eq!(parsed(&longest), Some(longest.clone()));
        let too_long = format!("{longest}x");
        for text in ["", "a\0", "a\r\n", "\u{7f}", "\u{85}", "a\u{2028}b", "\u{feff}a", "\u{ffff}", &too_long]
        {
            assert_eq!(parsed(text), None, "{text:?}");
        }
    }

    #[test]
    fn replaced_script_does_not_count_towards_limits() {
        let name = |number: usize| ScriptName::parse(&number.to_string()).expect("a name");
        let list = |count: usize, size| ScriptList {
            sizes: (0..count).map(|number| (name(number), size)).collect(),
            ..ScriptList::default()
        };
        let largest = u32::try_from(SCRIPT_BYTES_MAX).expect("32 bits");
        let fitting = usize::try_from(SCRIPTS_BYTES_MAX / SCRIPT_BYTES_MAX).expect("few");
        let check = |list: &ScriptList, number, size, expected| {
            assert_eq!(list.check_space(&name(number), size), expected);
        };
        check(&ScriptList::default(), 0, SCRIPT_BYTES_MAX, Ok(()));
        check(&ScriptList::default(), 0, SCRIPT_BYTES_MAX + 1, Err(Rejection::ScriptTooLarge));
        check(&list(fitting, largest), 0, SCRIPT_BYTES_MAX, Ok(()));
        check(&list(fitting, largest), fitting, 0, Ok(()));
        check(&list(fitting, largest), fitting, 1, Err(Rejection::OverQuota));
        check(&list(SCRIPTS_MAX, 1), 0, 1, Ok(()));
        check(&list(SCRIPTS_MAX, 1), SCRIPTS_MAX, 1, Err(Rejection::TooManyScripts));
    }
}
