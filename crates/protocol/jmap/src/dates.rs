//! `Date` and `UTCDate` (RFC 8620 §1.4), and their form in header fields.

use jiff::Timestamp;
use jiff::tz::Offset;
use mail_message::SentDate;

/// The last second of the year 9999 that every offset can show.
const SECONDS_MAX: i64 = 253_402_207_199;
const SECONDS_MIN: i64 = -62_135_510_400;

fn timestamp(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds.clamp(SECONDS_MIN, SECONDS_MAX)).unwrap_or_default()
}

fn offset(date: SentDate) -> Offset {
    let minutes = Some(date.offset_minutes).filter(|minutes| minutes.unsigned_abs() < 24 * 60);
    Offset::from_seconds(i32::from(minutes.unwrap_or(0)) * 60).unwrap_or(Offset::UTC)
}

pub(crate) fn utc(seconds: i64) -> String {
    timestamp(seconds).to_string()
}

pub(crate) fn local(date: SentDate) -> String {
    match offset(date) {
        Offset::UTC => utc(date.unix_seconds),
        offset => timestamp(date.unix_seconds).display_with_offset(offset).to_string(),
    }
}

pub(crate) fn parse(text: &str) -> Option<SentDate> {
    let pieces = jiff::fmt::temporal::Pieces::parse(text).ok()?;
    let time: Timestamp = text.parse().ok()?;
    let offset = pieces.to_numeric_offset()?;
    Some(SentDate {
        unix_seconds: time.as_second(),
        offset_minutes: i16::try_from(offset.seconds() / 60).ok()?,
    })
}

/// Returns `date-time` (RFC 5322 §3.3).
pub(crate) fn in_header(date: SentDate) -> String {
    let seconds = offset(date).seconds();
    let local = timestamp(date.unix_seconds.saturating_add(seconds.into())).strftime("%a, %d %b %Y %H:%M:%S");
    let sign = if seconds < 0 { '-' } else { '+' };
    let minutes = seconds.abs() / 60;
    format!("{local} {sign}{:02}{:02}", minutes / 60, minutes % 60)
}
