//! Parses human-readable sizes and limits.

pub use host::size::human;
pub(crate) use host::size::parse_size;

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
