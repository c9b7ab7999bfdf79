//! `date` and `currentdate` (RFC 5260).

use std::cmp::Ordering;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::budget::Budget;
use super::matching::Matching;
use super::{Halt, Run};
use crate::matching::Pattern;
use crate::program::{DatePart, DateTest, Text, Zone};

/// The Modified Julian Day of 1970-01-01.
const JULIAN_DAY_1970: i64 = 40_587;

/// A timestamp in a time zone.
#[derive(Debug, Clone, Copy)]
pub(super) struct ZonedTime {
    unix_seconds: i64,
    offset_minutes: i16,
    local: DateTime,
}

impl ZonedTime {
    /// Creates a zoned time; `None` outside the years 0 to 9999.
    pub fn new(unix_seconds: i64, offset_minutes: i16) -> Option<Self> {
        let offset = Offset::from_seconds(i32::from(offset_minutes) * 60).ok()?;
        let local = offset.to_datetime(Timestamp::from_second(unix_seconds).ok()?);
        (0..=9999).contains(&local.year()).then_some(Self { unix_seconds, offset_minutes, local })
    }

    /// Formats a date part (RFC 5260 §4.2).
    pub fn part(&self, part: DatePart) -> String {
        let local = &self.local;
        let zone = |colon: &str| {
            let sign = if self.offset_minutes < 0 { '-' } else { '+' };
            let minutes = self.offset_minutes.unsigned_abs();
            format!("{sign}{:02}{colon}{:02}", minutes / 60, minutes % 60)
        };
        let date = || format!("{:04}-{:02}-{:02}", local.year(), local.month(), local.day());
        let time = || format!("{:02}:{:02}:{:02}", local.hour(), local.minute(), local.second());
        match part {
            DatePart::Year => format!("{:04}", local.year()),
            DatePart::Month => format!("{:02}", local.month()),
            DatePart::Day => format!("{:02}", local.day()),
            DatePart::Date => date(),
            DatePart::Julian => {
                let seconds = self.unix_seconds + i64::from(self.offset_minutes) * 60;
                (seconds.div_euclid(86_400) + JULIAN_DAY_1970).to_string()
            }
            DatePart::Hour => format!("{:02}", local.hour()),
            DatePart::Minute => format!("{:02}", local.minute()),
            DatePart::Second => format!("{:02}", local.second()),
            DatePart::Time => time(),
            DatePart::Iso8601 if self.offset_minutes == 0 => format!("{}T{}Z", date(), time()),
            DatePart::Iso8601 => format!("{}T{}{}", date(), time(), zone(":")),
            DatePart::Std11 => format!("{} {} {}", local.strftime("%a, %-d %b %Y"), time(), zone("")),
            DatePart::Zone => zone(""),
            DatePart::Weekday => local.weekday().to_sunday_zero_offset().to_string(),
        }
    }

    /// Compares a date part with the keys of a test.
    ///
    /// ISO 8601 values are compared as instants, not as text, since the text depends on the zone.
    pub fn offer(self, part: DatePart, matching: &mut Matching<'_>, budget: &Budget) -> Result<bool, Halt> {
        let value = self.part(part).into_bytes();
        let times: Vec<Option<bool>> = match part {
            DatePart::Iso8601 => matching.patterns().map(|pattern| self.is_matched(pattern)).collect(),
            _ => Vec::new(),
        };
        if times.is_empty() || !times.iter().all(Option::is_some) {
            return matching.offer(&value, budget);
        }
        let is_found = times.contains(&Some(true));
        if is_found {
            matching.find(&value);
        }
        Ok(is_found)
    }

    /// Compares with a key as an instant; `None` if the key is not a timestamp.
    fn is_matched(self, pattern: &Pattern) -> Option<bool> {
        let order = |key: &[u8]| -> Option<Ordering> { Some(self.unix_seconds.cmp(&instant(key)?)) };
        match pattern {
            Pattern::Is(key) => order(key).map(Ordering::is_eq),
            Pattern::Plain(relation, key) => order(key).map(|order| relation.holds(order)),
            _ => None,
        }
    }
}

/// `time-zone = ( "+" / "-" ) 4DIGIT` (RFC 5260 §4.1)
pub(crate) fn zone_minutes(zone: &[u8]) -> Option<i16> {
    let (sign, digits) = match zone.split_first()? {
        (b'+', digits) => (1, digits),
        (b'-', digits) => (-1, digits),
        _ => return None,
    };
    if digits.len() != 4 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number: i16 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let hours = number / 100;
    let minutes = number % 100;
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}

/// `date-time` (RFC 3339 §5.6) in seconds since 1970.
pub(super) fn instant(text: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(text).ok()?;
    text.parse().ok().map(|time: Timestamp| time.as_second())
}

impl Run<'_, '_> {
    pub(super) fn date(&mut self, test: &DateTest) -> Result<bool, Halt> {
        let mut matching = self.matching(&test.matcher)?;
        if let Some(zoned_time) = self.zoned_time(test)? {
            zoned_time.offer(test.part, &mut matching, &self.budget)?;
        }
        self.matched(matching)
    }

    fn zoned_time(&self, test: &DateTest) -> Result<Option<ZonedTime>, Halt> {
        let (unix_seconds, original) = match &test.header {
            None => (self.context.now(), 0),
            Some(name) => {
                let name = self.value(name)?;
                let fields = self.fields(self.frame.root, &[name], test.field_index)?;
                let date = fields.first().and_then(|field| field.parsed()?.date());
                match date {
                    Some(date) => (date.unix_seconds, date.offset_minutes),
                    None => return Ok(None),
                }
            }
        };
        let offset = match &test.zone {
            Zone::Original => original,
            zone @ (Zone::Local | Zone::Given(_)) => self.offset(zone, unix_seconds)?,
        };
        Ok(ZonedTime::new(unix_seconds, offset))
    }

    /// Returns a zone's UTC offset in minutes at a given time. The default zone is the user's.
    pub(super) fn offset(&self, zone: &Zone, unix_seconds: i64) -> Result<i16, Halt> {
        match zone {
            Zone::Given(zone) => self.zone(zone),
            Zone::Local | Zone::Original => Ok(self.context.offset_minutes(unix_seconds)),
        }
    }

    fn zone(&self, zone: &Text) -> Result<i16, Halt> {
        let zone = self.value(zone)?;
        zone_minutes(&zone).ok_or_else(|| {
            format!("\"{}\" is not a zone offset such as \"+0100\".", String::from_utf8_lossy(&zone)).into()
        })
    }

    /// Returns the current time formatted for a Date field.
    pub(super) fn date_now(&self) -> String {
        let now = self.context.now();
        let zoned_time = ZonedTime::new(now, self.context.offset_minutes(now));
        zoned_time.map(|zoned_time| zoned_time.part(DatePart::Std11)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5260 §4.2
    #[test]
    fn parts_of_dates() {
        let zoned_time = ZonedTime::new(1_183_198_321, -210).expect("a date");
        let check = |part: DatePart, expected: &str| assert_eq!(zoned_time.part(part), expected, "{part:?}");
        check(DatePart::Year, "2007");
        check(DatePart::Month, "06");
        check(DatePart::Day, "30");
        check(DatePart::Date, "2007-06-30");
        check(DatePart::Julian, "54281");
        check(DatePart::Time, "06:42:01");
        check(DatePart::Iso8601, "2007-06-30T06:42:01-03:30");
        check(DatePart::Std11, "Sat, 30 Jun 2007 06:42:01 -0330");
        check(DatePart::Zone, "-0330");
        check(DatePart::Weekday, "6");
        let utc = ZonedTime::new(0, 0).expect("a date");
        assert_eq!(utc.part(DatePart::Iso8601), "1970-01-01T00:00:00Z");
        assert_eq!(utc.part(DatePart::Zone), "+0000");
        assert!(ZonedTime::new(i64::MAX, 0).is_none());
    }

    #[test]
    fn zones_have_four_digits() {
        assert_eq!(zone_minutes(b"-0130"), Some(-90));
        for zone in ["", "0100", "+1", "+01:00", "+2400", "+0060", "+ 100"] {
            assert_eq!(zone_minutes(zone.as_bytes()), None, "{zone}");
        }
    }
}
