//! Parses human-readable sizes and limits.

use host::size::UNITS;
pub use host::size::human;

/// A limit on the command line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Limit(pub(crate) Option<u64>);

/// Parses a storage limit.
pub(crate) fn storage_limit(text: &str) -> Result<Limit, &'static str> {
    if text.eq_ignore_ascii_case("none") {
        return Ok(Limit(None));
    }
    let size = parse_size(text).ok_or("expected a number with B, KiB, MiB, GiB or TiB, or `none`")?;
    Ok(Limit(Some(size)))
}

/// Parses a limit on messages or mailboxes.
pub(crate) fn count_limit(text: &str) -> Result<Limit, &'static str> {
    if text.eq_ignore_ascii_case("none") {
        return Ok(Limit(None));
    }
    let count = text.parse().map_err(|_| "expected a number or `none`")?;
    Ok(Limit(Some(count)))
}

/// Parses an integer size in bytes or binary units. `GiB` and `G` are both powers of 1024, as is conventional for
/// mailboxes; `GB` is ambiguous and rejected.
pub(crate) fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let number = digits.trim_end();
    let unit = text.strip_prefix(digits)?.trim();
    let number: u64 = number.parse().ok()?;
    if unit.is_empty() || unit.eq_ignore_ascii_case("b") {
        return Some(number);
    }
    let is_unit = |name: &str| {
        unit.eq_ignore_ascii_case(name)
            || name.get(..1).is_some_and(|letter| unit.eq_ignore_ascii_case(letter))
    };
    let (_, bytes) = UNITS.iter().find(|(name, _)| is_unit(name))?;
    number.checked_mul(*bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed() {
        let cases = [
            ("0", Some(0)),
            ("17", Some(17)),
            ("17B", Some(17)),
            ("2GiB", Some(2 << 30)),
            ("2 gib", Some(2 << 30)),
            ("5M", Some(5 << 20)),
            ("1TiB", Some(1 << 40)),
            ("2GB", None),
            ("GiB", None),
            ("-1", None),
            ("1.5GiB", None),
            ("", None),
            ("99999999999TiB", None),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_size(text), expected, "{text:?}");
        }
        assert_eq!(storage_limit("none"), Ok(Limit(None)));
        assert_eq!(count_limit("7"), Ok(Limit(Some(7))));
        assert!(count_limit("7M").is_err());
    }
}
