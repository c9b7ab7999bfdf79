//! The attributes with which directories lock a user. A server enforces them only at a bind, which most kinds of login skip.

use jiff::Timestamp;
use sasl::Restrictions;

/// Returns whether a value forbids logins at a time, or `None` if it is malformed, which forbids them too.
type Forbids = fn(&[u8], Timestamp) -> Option<bool>;

const AD_DISABLED: i64 = 0x2;
const AD_LOCKED_OUT: i64 = 0x10;
const AD_PASSWORD_EXPIRED: i64 = 0x80_0000;
/// Active Directory counts time in units of 100 ns from 1601.
const AD_TICKS_PER_SECOND: i64 = 10_000_000;
const AD_SECONDS_BEFORE_1970: i64 = 11_644_473_600;

const LOCKS: [(&str, Forbids); 11] = [
    // Active Directory.
    ("userAccountControl", |value, _| Some(number(value)? & AD_DISABLED != 0)),
    ("msDS-User-Account-Control-Computed", |value, _| {
        Some(number(value)? & (AD_LOCKED_OUT | AD_PASSWORD_EXPIRED) != 0)
    }),
    ("accountExpires", |value, now| {
        let seconds = number(value)? / AD_TICKS_PER_SECOND;
        Some(seconds > 0 && seconds - AD_SECONDS_BEFORE_1970 <= now.as_second())
    }),
    ("logonHours", is_outside_logon_hours),
    // OpenLDAP's password policy, in which the year 0 marks a lock by an administrator.
    ("pwdAccountLockedTime", |value, _| Some(value.starts_with(b"0000"))),
    ("pwdStartTime", |value, now| Some(!has_passed(value, now)?)),
    ("pwdEndTime", has_passed),
    // 389 Directory Server and FreeIPA.
    ("nsAccountLock", |value, _| Some(value.eq_ignore_ascii_case(b"true"))),
    ("accountUnlockTime", |value, now| Some(!has_passed(value, now)?)),
    ("krbPrincipalExpiration", has_passed),
    // Days since 1970.
    ("shadowExpire", |value, now| Some((1..=now.as_second() / 86_400).contains(&number(value)?))),
];

/// Attributes whose effect only the server knows: the duration of a lockout is in a policy, and a workstation is not a network.
const BIND_ONLY: [&str; 2] = ["pwdAccountLockedTime", "userWorkstations"];

pub(super) fn attributes() -> impl Iterator<Item = &'static str> {
    let locks = LOCKS.into_iter().map(|(name, _)| name);
    locks.filter(|name| !BIND_ONLY.contains(name)).chain(BIND_ONLY)
}

pub(super) fn restrictions<'a>(value: impl Fn(&str) -> Option<&'a [u8]>, now: Timestamp) -> Restrictions {
    let applies = |(name, forbids): &(&str, Forbids)| {
        value(name).is_some_and(|value| forbids(value, now).unwrap_or(true))
    };
    Restrictions {
        locked_by: LOCKS.into_iter().find(applies).map(|(name, _)| name.to_owned()),
        bind_only_by: BIND_ONLY.into_iter().find(|name| value(name).is_some()).map(str::to_owned),
        ..Restrictions::default()
    }
}

fn number(value: &[u8]) -> Option<i64> {
    std::str::from_utf8(value).ok()?.trim().parse().ok()
}

/// Compares a GeneralizedTime, which servers write in UTC, to the minute.
fn has_passed(value: &[u8], now: Timestamp) -> Option<bool> {
    Some(number(value.get(..12)?)? <= number(now.strftime("%Y%m%d%H%M").to_string().as_bytes())?)
}

/// The value has one bit for each allowed hour of the week, from Sunday 00:00 UTC. 1970 began on a Thursday.
fn is_outside_logon_hours(value: &[u8], now: Timestamp) -> Option<bool> {
    let hour = usize::try_from((now.as_second() / 3_600 + 4 * 24) % (7 * 24)).ok()?;
    Some(value.get(hour / 8)? & (1 << (hour % 8)) == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_directory_locks_in_its_own_way() {
        let sunday: Timestamp = "2026-03-01T09:30:00Z".parse().unwrap();
        for (attribute, open, locked) in [
            ("userAccountControl", "66048", "514"),
            ("userAccountControl", "512", "malformed"),
            ("msDS-User-Account-Control-Computed", "0", "16"),
            ("accountExpires", "0", "134168310000000000"),
            ("accountExpires", "134168310010000000", "134000000000000000"),
            ("accountExpires", "9223372036854775807", "134000000000000000"),
            ("logonHours", "\0\x02", "\x7f\x7d"),
            ("pwdAccountLockedTime", "20260301090000Z", "000001010000Z"),
            ("pwdStartTime", "20260301093000Z", "20260301093100Z"),
            ("pwdEndTime", "20260301093100Z", "20260301093000Z"),
            ("nsAccountLock", "false", "TRUE"),
            ("shadowExpire", "-1", "1"),
            ("shadowExpire", "20514", "20513"),
        ] {
            let lock = |value: &str| {
                restrictions(|name| (name == attribute).then_some(value.as_bytes()), sunday).locked_by
            };
            assert_eq!((lock(open), lock(locked).as_deref()), (None, Some(attribute)), "{open}");
        }
    }
}
