//! Durations, written with a unit.

use std::time::Duration;

use crate::size::number_and_unit;

const UNITS: &[(&str, u64)] = &[("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)];

/// Parses `500ms`, `30s`, `5m`, `24h`, `30d` or `0`. A bare number other than zero is rejected.
pub fn parse(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let (number, unit) = number_and_unit(text);
    // humantime knows more units, and would read `5M` as five months.
    let has_unit = text == "0" || UNITS.iter().any(|(name, _)| *name == unit);
    if !has_unit || number.parse::<u64>().is_err() {
        return Err(format!("`{text}` is not a duration; expected a whole number with ms, s, m, h or d"));
    }
    match humantime::parse_duration(text) {
        Ok(duration) if u64::try_from(duration.as_millis()).is_ok() => Ok(duration),
        Ok(_) | Err(humantime::DurationError::NumberOverflow) => Err(format!("`{text}` is too long")),
        Err(error) => Err(format!("`{text}` is not a duration: {error}")),
    }
}

/// Formats a duration with the largest unit that divides it, truncated to milliseconds.
pub fn format(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let exact = UNITS.iter().find(|(_, factor)| millis != 0 && millis.is_multiple_of(*factor));
    exact.map_or_else(|| "0".to_owned(), |(unit, factor)| format!("{}{unit}", millis / factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_with_units() {
        for (text, millis) in
            [("0", 0), ("250ms", 250), ("30s", 30_000), ("5 m", 300_000), ("1d", 86_400_000)]
        {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in ["", "30", "30sec", "5M", "1.5s", "-1s", "s", "99999999999999999999s", "999999999999999d"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn durations_round_trip(millis in 0..=u64::MAX / 1_000_000) {
            let duration = Duration::from_millis(millis);
            proptest::prop_assert_eq!(parse(&format(duration)), Ok(duration));
        }
    }
}
