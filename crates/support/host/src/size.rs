//! Parses and formats sizes for people.

use settings::SIZE_UNITS;
pub use settings::parse_size;

/// Formats a size with at most one decimal, rounding down.
#[must_use]
pub fn human(bytes: u64) -> String {
    let Some((name, unit)) = SIZE_UNITS.iter().find(|(_, unit)| *unit > 1 && bytes >= *unit) else {
        return format!("{bytes} B");
    };
    let tenths = u128::from(bytes) * 10 / u128::from(*unit);
    format!("{}.{} {name}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_formatted() {
        let cases = [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (1_048_575, "1023.9 KiB"),
            (1 << 31, "2.0 GiB"),
            (u64::MAX, "16777215.9 TiB"),
        ];
        for (bytes, expected) in cases {
            assert_eq!(human(bytes), expected);
        }
    }
}
