//! The `From ` line that starts a message (RFC 4155 §2).

use mailstore::time::InternalDate;

use crate::message::date;

/// Maximum length of a separator: an address, a date, and room for UUCP's `remote from`.
const LINE_BYTES_MAX: usize = 1000;
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// A line that starts with `From `. Its context decides whether it is a separator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct FromLine {
    pub(super) date: Option<InternalDate>,
    pub(super) sender: Sender,
}

/// What the sender part of a [`FromLine`] reveals about its writer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Sender {
    /// `-` or nothing, as Thunderbird writes it.
    Placeholder,
    /// Gmail's message id followed by `@xxx`, as Google Takeout writes it.
    Gmail(u64),
    /// A commit id with the fixed date of `git format-patch`. Such lines are often quoted in message bodies.
    Commit,
    Other,
}

impl FromLine {
    pub(super) fn parse(line: &[u8]) -> Option<Self> {
        let rest = line.strip_prefix(b"From ")?;
        let rest = String::from_utf8_lossy(rest.get(..LINE_BYTES_MAX).unwrap_or(rest));
        let words: Vec<&str> = rest.split_ascii_whitespace().collect();
        let date = (0..words.len()).find_map(|at| date_at(words.get(at..)?));
        let sender = match words.as_slice() {
            [] | ["-"] => Sender::Placeholder,
            ["-", ..] if date.is_some() => Sender::Placeholder,
            [_, "Mon", "Sep", "17", "00:00:00", "2001"] => Sender::Commit,
            [first, ..] => {
                let id = first.strip_suffix("@xxx").and_then(|id| id.parse().ok());
                id.map_or(Sender::Other, Sender::Gmail)
            }
        };
        Some(Self { date, sender })
    }

    /// Returns whether the line has a form that mbox writers use, as opposed to a sentence that starts with "From".
    pub(super) fn is_well_formed(self) -> bool {
        self.date.is_some() || self.sender == Sender::Placeholder
    }
}

/// Parses a date that starts with its weekday: `Thu Apr 16 09:53:04 2015` with optional seconds and with zones before or after
/// the year, or `Thu, 16 Apr 2015 09:53:04 +0200`. A date without a zone is taken as UTC.
fn date_at(words: &[&str]) -> Option<InternalDate> {
    let (weekday, words) = words.split_first()?;
    let weekday = weekday.trim_end_matches(',');
    WEEKDAYS.iter().find(|day| day.eq_ignore_ascii_case(weekday))?;
    let is_number = |word: &&str| word.bytes().all(|byte| byte.is_ascii_digit());
    let (day, month, year, time, rest) = match words {
        [day, month, year, time, rest @ ..] if is_number(day) => (*day, *month, *year, *time, rest),
        [month, day, year, time, rest @ ..] if is_number(year) => (*day, *month, *year, *time, rest),
        [month, day, time, rest @ ..] => {
            let year = rest.iter().copied().take(3).find(is_number)?;
            (*day, *month, year, *time, rest)
        }
        _ => return None,
    };
    let zones = || rest.iter().copied().take(3).filter(|word| !is_number(word));
    let mut numeric = zones().map(|zone| zone.trim_start_matches("GMT"));
    let zone = numeric.find(|zone| zone.starts_with(['+', '-']));
    let zone = zone.or_else(|| zones().next()).unwrap_or_default();
    date(format!("{day} {month} {year} {time} {zone}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_of_all_writers_are_parsed() {
        const NOON: i64 = 1_429_185_600;
        let lines = [
            ("a@example.org Thu Apr 16 12:00:00 2015", 0),
            ("a@example.org  Thu Apr 16 12:00:00 2015\r\n", 0),
            ("1612@xxx Thu Apr 16 12:00:00 +0000 2015", 0),
            ("- Thu Apr 16 12:00:00 2015", 0),
            ("- Thu, 16 Apr 2015 14:00:00 +0200", 120),
            ("- Thu Apr 16 2015 14:00:00 GMT+0200", 120),
            ("a@example.org Thu Apr 16 14:00:00 2015 +0200", 120),
            ("a@example.org Thu Apr 16 05:00 PDT 2015", -420),
            ("a@example.org Thu Apr 16 12:00:00 MET DST 2015", 0),
            ("a at example.org  Thu Apr 16 12:00:00 2015", 0),
            ("\"a b\"@example.org thu apr 16 12:00:00 15", 0),
            ("sun Thu Apr 16 12:00:00 2015 remote from uunet", 0),
            ("Thu Apr 16 12:00:00 2015", 0),
        ];
        for (line, zone_minutes) in lines {
            let parsed = FromLine::parse(format!("From {line}").as_bytes()).expect("a From line");
            let expected = InternalDate { seconds: NOON, zone_minutes };
            assert_eq!(parsed.date, Some(expected), "{line}");
        }
    }

    #[test]
    fn sentences_are_not_well_formed() {
        for line in [
            "From here on",
            "From - and to - are dashes",
            "From Mon Mar 2 until Friday",
            "From 2 Mar 2026 11:00 we are closed",
        ] {
            let parsed = FromLine::parse(line.as_bytes()).expect("a From line");
            assert!(!parsed.is_well_formed(), "{line}");
        }
        assert_eq!(FromLine::parse(b"From: a@example.org"), None);
    }
}
