//! Sizes in bytes, written with a unit.

use std::fmt;
use std::str::FromStr;

/// A number of bytes, written `64KiB`, `150MiB` or `0`.
///
/// Only binary units are accepted. A bare number other than zero is rejected as ambiguous.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ByteSize(u64);

/// The units of sizes, largest first.
pub const SIZE_UNITS: [(&str, u64); 5] =
    [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

/// Parses an integer size in bytes or binary units. `GiB` and `G` are both powers of 1024, as is conventional for
/// mailboxes; `GB` is ambiguous and rejected.
pub fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = number_and_unit(text);
    let unit = if unit.is_empty() { "B" } else { unit };
    let is_unit = |name: &str| {
        [Some(name), name.get(..1)].into_iter().flatten().any(|name| unit.eq_ignore_ascii_case(name))
    };
    let (_, factor) = SIZE_UNITS.iter().find(|(name, _)| is_unit(name))?;
    number.parse::<u64>().ok()?.checked_mul(*factor)
}

/// Splits a quantity before the letters that end it.
pub(crate) fn number_and_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let (number, unit) = text.split_at(text.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len());
    (number.trim_end(), unit)
}

impl ByteSize {
    /// Returns the size of this many bytes.
    pub const fn new(bytes: u64) -> Self {
        Self(bytes)
    }

    /// Returns the number of bytes.
    pub const fn bytes(self) -> u64 {
        self.0
    }

    /// Returns the number of bytes as a `usize`, saturating on overflow.
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl FromStr for ByteSize {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (_, unit) = number_and_unit(text);
        let has_unit = SIZE_UNITS.iter().any(|(name, _)| *name == unit);
        match parse_size(text) {
            Some(bytes) if has_unit || text == "0" => Ok(Self(bytes)),
            _ => Err(format!("`{text}` is not a size; expected a whole number with B, KiB, MiB, GiB or TiB")),
        }
    }
}

impl fmt::Display for ByteSize {
    /// Formats the size with the largest unit that divides it, so that it round-trips.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = SIZE_UNITS.iter().find(|(_, factor)| self.0 != 0 && self.0.is_multiple_of(*factor));
        match exact {
            Some((unit, factor)) => write!(f, "{}{unit}", self.0 / factor),
            None => f.write_str("0"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_with_units() {
        for (text, bytes) in
            [("0", 0), ("1B", 1), ("64KiB", 65_536), ("150 MiB", 157_286_400), ("2TiB", 2 << 40)]
        {
            assert_eq!(text.parse(), Ok(ByteSize(bytes)), "{text}");
        }
    }

    #[test]
    fn invalid_sizes_are_rejected() {
        for text in ["", "64", "64kb", "64KB", "-1B", "1.5MiB", "MiB", "99999999999999999999B", "20000000TiB"]
        {
            assert!(text.parse::<ByteSize>().is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn sizes_round_trip(bytes: u64) {
            proptest::prop_assert_eq!(ByteSize(bytes).to_string().parse(), Ok(ByteSize(bytes)));
        }
    }
}
