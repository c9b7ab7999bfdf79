//! Calendar-validated dates and times, independent of any clock or time zone database.

use jiff::{SignedDuration, civil};

use crate::encode::number;

/// A calendar date.
///
/// `date-text = date-day "-" date-month "-" date-year` (RFC 3501 §9)
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(civil::Date);

/// A date, a time of day and its UTC offset.
///
/// `date-time = DQUOTE date-day-fixed "-" date-month "-" date-year SP time SP zone DQUOTE` (RFC 3501 §9)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct DateTime {
    date: Date,
    second_of_day: u32,
    zone_minutes: i16,
}

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const SECONDS_PER_DAY: i64 = 86_400;
const EPOCH: civil::Date = civil::date(1970, 1, 1);

impl Date {
    /// Returns the date, or `None` if it does not exist or the year has more than four digits.
    pub fn new(year: u16, month: u8, day: u8) -> Option<Self> {
        let date = civil::Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?);
        date.ok().map(Self)
    }

    /// Returns the days since 1970-01-01.
    pub fn days_since_epoch(self) -> i64 {
        self.0.duration_since(EPOCH).as_secs() / SECONDS_PER_DAY
    }

    /// Returns the day that many days after 1970-01-01, or `None` outside the years 0 to 9999.
    pub fn from_days_since_epoch(days: i64) -> Option<Self> {
        let elapsed = SignedDuration::from_secs(days.checked_mul(SECONDS_PER_DAY)?);
        let date = EPOCH.checked_add(elapsed).ok()?;
        (date.year() >= 0).then_some(Self(date))
    }

    /// Appends `1-Jan-2026`.
    pub fn encode(self, out: &mut Vec<u8>) {
        number(out, self.0.day().unsigned_abs().into());
        self.encode_month_and_year(out);
    }

    fn encode_month_and_year(self, out: &mut Vec<u8>) {
        out.push(b'-');
        let name = MONTHS
            .get(usize::from(self.0.month().unsigned_abs()) - 1)
            .expect("invariant: a date has a month from 1 to 12");
        out.extend_from_slice(name.as_bytes());
        out.push(b'-');
        digits(out, self.0.year().unsigned_abs().into(), 4);
    }
}

impl DateTime {
    /// Returns the time, or `None` if the time of day is invalid or the offset is 24 hours or more.
    ///
    /// A leap second, 23:59:60, is clamped to the second before it.
    pub fn new(date: Date, hour: u8, minute: u8, second: u8, zone_minutes: i16) -> Option<Self> {
        let valid = hour <= 23 && minute <= 59 && second <= 60 && zone_minutes.unsigned_abs() < 24 * 60;
        let second_of_day = u32::from(hour) * 3600 + u32::from(minute) * 60 + u32::from(second.min(59));
        valid.then_some(Self { date, second_of_day, zone_minutes })
    }

    /// Returns the time as seconds since 1970-01-01T00:00:00Z.
    pub fn unix_seconds(self) -> i64 {
        self.date.days_since_epoch() * SECONDS_PER_DAY + i64::from(self.second_of_day)
            - i64::from(self.zone_minutes) * 60
    }

    /// Returns the time in that zone, or `None` outside the years 0 to 9999.
    pub fn from_unix_seconds(seconds: i64, zone_minutes: i16) -> Option<Self> {
        if zone_minutes.unsigned_abs() >= 24 * 60 {
            return None;
        }
        let local = seconds.checked_add(i64::from(zone_minutes) * 60)?;
        let date = Date::from_days_since_epoch(local.div_euclid(SECONDS_PER_DAY))?;
        let second_of_day = u32::try_from(local.rem_euclid(SECONDS_PER_DAY)).ok()?;
        Some(Self { date, second_of_day, zone_minutes })
    }

    /// Returns the date in the time's own zone.
    pub fn date(self) -> Date {
        self.date
    }

    /// Returns the zone in minutes east of Greenwich.
    pub fn zone_minutes(self) -> i16 {
        self.zone_minutes
    }

    /// Appends `" 1-Jan-2026 12:00:00 +0000"` with its quotes.
    pub fn encode(self, out: &mut Vec<u8>) {
        out.push(b'"');
        if self.date.0.day() < 10 {
            out.push(b' ');
        }
        self.date.encode(out);
        out.push(b' ');
        digits(out, self.second_of_day / 3600, 2);
        out.push(b':');
        digits(out, self.second_of_day / 60 % 60, 2);
        out.push(b':');
        digits(out, self.second_of_day % 60, 2);
        out.extend_from_slice(if self.zone_minutes < 0 { b" -" } else { b" +" });
        let zone = u32::from(self.zone_minutes.unsigned_abs());
        digits(out, zone / 60 * 100 + zone % 60, 4);
        out.push(b'"');
    }
}

/// Returns the 1-based month for a three-letter name, ignoring case.
pub(crate) fn month_of(name: &[u8]) -> Option<u8> {
    let index = MONTHS.iter().position(|month| name.eq_ignore_ascii_case(month.as_bytes()))?;
    u8::try_from(index + 1).ok()
}

/// Appends `value` with leading zeros.
fn digits(out: &mut Vec<u8>, value: u32, width: u32) {
    for position in (0..width).rev() {
        let digit = value / 10_u32.pow(position) % 10;
        out.push(b'0' + u8::try_from(digit).expect("invariant: a value modulo ten is one digit"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn invalid_dates_are_rejected() {
        assert!(Date::new(2024, 2, 29).is_some());
        assert!(Date::new(2023, 2, 29).is_none());
        assert!(Date::new(1900, 2, 29).is_none());
        assert!(Date::new(2000, 2, 29).is_some());
        assert!(Date::new(2024, 4, 31).is_none());
        assert!(Date::new(2024, 13, 1).is_none());
        assert!(Date::new(2024, 1, 0).is_none());
    }

    #[test]
    fn known_instants() {
        let date = Date::new(1996, 7, 17).expect("date");
        let time = DateTime::new(date, 2, 44, 25, -7 * 60).expect("time");
        assert_eq!(time.unix_seconds(), 837_596_665); // 1996-07-17T09:44:25Z
        let mut out = Vec::new();
        time.encode(&mut out);
        assert_eq!(out, b"\"17-Jul-1996 02:44:25 -0700\""); // RFC 3501 §8
        assert_eq!(Date::new(1970, 1, 1).map(Date::days_since_epoch), Some(0));
        assert_eq!(Date::new(2000, 3, 1).map(Date::days_since_epoch), Some(11_017));
    }

    #[test]
    fn years_range_from_0_to_9999() {
        for (date, days) in [(Date::new(0, 1, 1), -719_528), (Date::new(9999, 12, 31), 2_932_896)] {
            assert_eq!(date.map(Date::days_since_epoch), Some(days));
            assert_eq!(Date::from_days_since_epoch(days), date);
        }
        for days in [i64::MIN, -719_529, 2_932_897, i64::MAX] {
            assert_eq!(Date::from_days_since_epoch(days), None);
        }
        assert_eq!(Date::new(10_000, 1, 1), None);
    }

    #[test]
    fn days_below_ten_are_padded_with_a_space() {
        let mut out = Vec::new();
        DateTime::from_unix_seconds(0, 330).expect("time").encode(&mut out);
        assert_eq!(out, b"\" 1-Jan-1970 05:30:00 +0530\"");
    }

    proptest! {
        #[test]
        fn seconds_round_trip(seconds in -62_000_000_000_i64..253_000_000_000, zone in -1439_i16..=1439) {
            let time = DateTime::from_unix_seconds(seconds, zone).expect("in range");
            prop_assert_eq!(time.unix_seconds(), seconds);
            prop_assert_eq!(time.zone_minutes(), zone);
        }
    }
}
