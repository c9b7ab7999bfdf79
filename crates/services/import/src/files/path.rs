//! File names for the names of accounts, mailboxes and scripts.

use crate::state::digest;

/// Maximum length of a name that is used unchanged. File systems allow 255 bytes, including a suffix such as `.sieve`.
pub(crate) const NAME_BYTES_MAX: usize = 240;
/// Bytes of a name that its substitute keeps, to stay recognizable.
const HINT_BYTES_MAX: usize = 64;
const DIGEST_DIGITS: usize = 16;

/// Returns a single, visible path component for any name. Different names get different components.
#[must_use]
pub fn file_name(name: &str) -> String {
    file_name_unless(name, false)
}

/// Like [`file_name`], for a name that may have another meaning in its directory.
pub(crate) fn file_name_unless(name: &str, is_reserved: bool) -> String {
    let is_plain = (1..=NAME_BYTES_MAX).contains(&name.len())
        && !name.starts_with('.')
        && !name.contains(|c: char| c == '/' || c.is_control());
    if is_plain && !is_reserved && !is_substitute(name) { name.to_owned() } else { substitute(name) }
}

/// Returns the start of a name without its special characters, followed by `~` and a digest of the whole name.
pub(crate) fn substitute(name: &str) -> String {
    let hint = name.chars().take(HINT_BYTES_MAX);
    let hint: String = hint.map(|c| if c.is_ascii_alphanumeric() || c == '@' { c } else { '_' }).collect();
    format!("{hint}~{:0DIGEST_DIGITS$x}", digest(name.as_bytes()))
}

/// Returns whether a name has the form of a substitute, and so cannot be used unchanged.
pub(crate) fn is_substitute(name: &str) -> bool {
    let digits = name.rsplit_once('~').map(|(_, digits)| digits);
    digits.is_some_and(|digits| {
        digits.len() == DIGEST_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::{Component, Path};

    use super::*;

    #[test]
    fn every_name_becomes_one_distinct_component() {
        assert_eq!(file_name("zoë@example.org"), "zoë@example.org");
        let long = "é".repeat(400);
        let mut names = ["", ".", "..", "./../../up@one.example", "/etc", "a/b", "a%b", "a_b", "a\0b", &long]
            .map(str::to_owned)
            .to_vec();
        names.extend([format!("{long}x"), substitute("a/b")]);
        let files: BTreeSet<String> = names.iter().map(|name| file_name(name)).collect();
        assert_eq!(files.len(), names.len());
        for file in files {
            let components: Vec<_> = Path::new(&file).components().collect();
            assert_eq!(components, [Component::Normal(file.as_ref())]);
            assert!(file.len() <= NAME_BYTES_MAX && !file.starts_with('.'), "{file}");
        }
    }
}
