//! External lists that operators maintain for scripts (RFC 6134), with one address, domain or other value per line.

use mailstore::address::domain_of;

use std::collections::BTreeMap;

/// The entries of a list.
#[derive(Debug, Default)]
pub(super) struct List {
    /// The lines, keyed by their lowercase form.
    lines: BTreeMap<String, String>,
}

impl List {
    /// Parses a file. Lines that begin with `#` are comments.
    pub(super) fn parse(content: &[u8]) -> Self {
        let content = String::from_utf8_lossy(content);
        let lines = content.lines().map(str::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        Self { lines: lines.map(|line| (line.to_lowercase(), line.to_owned())).collect() }
    }

    /// Returns the line that matches a value, or the domain of an address.
    pub(super) fn find(&self, value: &str) -> Option<&str> {
        // Scripts also look up whole fields (§2.9.3), in which a display name may precede the address.
        let inside = value.strip_suffix('>').and_then(|value| value.rsplit_once('<'));
        let value = inside.map_or(value, |(_, address)| address).to_lowercase();
        let domain = domain_of(&value);
        let mut wanted = [Some(value.as_str()), domain].into_iter().flatten();
        let found = wanted.find_map(|wanted| self.lines.get(wanted));
        found.map(String::as_str)
    }

    /// Iterates over the lines.
    pub(super) fn lines(&self) -> impl Iterator<Item = &str> {
        self.lines.values().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_match_exactly_or_by_domain() {
        let list = List::parse(b"# partners\r\nEve@Example.net\r\n\r\n example.org\n2026-01-01");
        let check = |value: &str, expected: Option<&str>| assert_eq!(list.find(value), expected, "{value}");
        check("eve@example.NET", Some("Eve@Example.net"));
        check("Eve <eve@example.net>", Some("Eve@Example.net"));
        check("ada@example.org", Some("example.org"));
        check("example.org", Some("example.org"));
        check("2026-01-01", Some("2026-01-01"));
        for value in ["", "# partners", "ada@example.net", "example.net", "ada@a.example.org", "<>"] {
            check(value, None);
        }
        assert_eq!(list.lines().count(), 3);
    }
}
