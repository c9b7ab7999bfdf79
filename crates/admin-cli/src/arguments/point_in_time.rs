//! Points in time on the command line: an age, a timestamp, a local time or a date.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use mailstore::time::Timestamp;
use mailstore::undelete::PointInTime;

const EXPECTED: &str =
    "expected a time such as 2026-08-01T09:00:00+02:00 or 2026-08-01, or an age such as 2h";

/// Parses a point in time. A date means the start of that day.
pub(crate) fn parse_point_in_time(text: &str) -> Result<PointInTime, &'static str> {
    parse(text, Time::MIN, TimeZone::system).ok_or(EXPECTED)
}

/// Parses an inclusive upper bound. A date means the end of that day.
pub(crate) fn until(text: &str) -> Result<PointInTime, &'static str> {
    parse(text, Time::MAX, TimeZone::system).ok_or(EXPECTED)
}

/// Parses the start of a period, which may be in the future.
pub fn start_of_period(text: &str) -> Result<Timestamp, &'static str> {
    absolute(parse_point_in_time(text))
}

/// Parses the end of a period. A date means the end of that day.
pub(crate) fn end_of_period(text: &str) -> Result<Timestamp, &'static str> {
    absolute(until(text))
}

/// Parses a point in time, and resolves an age by this machine's clock. Returns milliseconds since the epoch.
pub(crate) fn parse_millis(text: &str) -> Result<u64, &'static str> {
    let now = Timestamp(0).after(host::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default());
    parse_point_in_time(text).map(|time| time.as_of(now).0)
}

fn absolute(parsed: Result<PointInTime, &'static str>) -> Result<Timestamp, &'static str> {
    match parsed {
        Ok(PointInTime::At(time)) => Ok(time),
        _ => Err("expected a time such as 2027-08-01T09:00:00+02:00 or 2027-08-01"),
    }
}

fn parse(text: &str, time_of_date: Time, zone: fn() -> TimeZone) -> Option<PointInTime> {
    let text = text.trim();
    if let Ok(duration) = humantime::parse_duration(text) {
        return Some(PointInTime::Ago(duration));
    }
    let time = text.parse::<jiff::Timestamp>().ok().or_else(|| {
        let local = if text.contains(['T', 't', ' ']) {
            text.parse::<DateTime>().ok()?
        } else {
            text.parse::<Date>().ok()?.to_datetime(time_of_date)
        };
        zone().to_timestamp(local).ok()
    })?;
    Some(PointInTime::At(Timestamp(u64::try_from(time.as_millisecond()).ok()?)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn dates_and_local_times_are_accepted() {
        let berlin = || TimeZone::fixed(jiff::tz::offset(1));
        for (text, time_of_date, expected) in [
            ("2026-12-25", Time::MIN, "2026-12-24T23:00:00Z"),
            (" 2026-12-25 ", Time::MAX, "2026-12-25T22:59:59.999Z"),
            ("2026-12-25 09:30", Time::MAX, "2026-12-25T08:30:00Z"),
            ("2026-12-25T09:30:15", Time::MAX, "2026-12-25T08:30:15Z"),
            ("2026-12-25T09:30:00-02:00", Time::MAX, "2026-12-25T11:30:00Z"),
        ] {
            let expected = expected.parse::<jiff::Timestamp>().expect("a time").as_millisecond();
            let expected = PointInTime::At(Timestamp(expected.unsigned_abs()));
            assert_eq!(parse(text, time_of_date, berlin), Some(expected), "{text}");
        }
        assert_eq!(parse("2h", Time::MAX, berlin), Some(PointInTime::Ago(Duration::from_hours(2))));
        for text in ["", "2026-02-30", "25.12.2026", "1969-01-01", "yesterday"] {
            assert_eq!(parse(text, Time::MAX, berlin), None, "{text}");
        }
    }
}
