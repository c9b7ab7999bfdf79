//! Certificate validity periods, and when to warn about expiry.

use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// No certificate is overdue earlier than this before it expires.
const NOTICE_MAX: Duration = DAY.saturating_mul(30);

/// A certificate's validity period (RFC 5280 §4.1.2.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifetime {
    /// The start of the period (`notBefore`).
    pub begins: SystemTime,
    /// The end of the period (`notAfter`).
    pub ends: SystemTime,
}

impl Lifetime {
    /// Returns the remaining validity; zero once expired.
    #[must_use]
    pub fn left(&self, now: SystemTime) -> Duration {
        self.ends.duration_since(now).unwrap_or_default()
    }

    /// Returns the time after which renewal is overdue: when a quarter of the period remains, or 30 days if that is less. ACME
    /// clients and cert-manager renew when a third remains.
    #[must_use]
    pub fn overdue_after(&self) -> SystemTime {
        self.ends - NOTICE_MAX.min(self.left(self.begins) / 4)
    }

    /// Returns whether renewal is overdue.
    #[must_use]
    pub fn is_overdue(&self, now: SystemTime) -> bool {
        now > self.overdue_after()
    }

    /// Returns whether the certificate is valid at this time.
    #[must_use]
    pub fn contains(&self, now: SystemTime) -> bool {
        self.begins <= now && now <= self.ends
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn renewal_becomes_overdue_before_expiry() {
        let check = |days: u32, left: u32, overdue: bool| {
            let lifetime = Lifetime { begins: UNIX_EPOCH, ends: UNIX_EPOCH + DAY * days };
            let now = UNIX_EPOCH + DAY * (days - left);
            assert_eq!(lifetime.is_overdue(now), overdue, "{left} of {days} days left");
            assert_eq!(lifetime.left(now), DAY * left);
        };
        check(365, 31, false);
        check(365, 30, false);
        check(365, 29, true);
        check(365, 0, true);
        check(64, 21, false);
        check(64, 15, true);
        check(20, 19, false);
        check(6, 2, false);
        check(6, 1, true);
    }

    #[test]
    fn expired_certificate_has_no_time_left() {
        let lifetime = Lifetime { begins: UNIX_EPOCH + DAY, ends: UNIX_EPOCH + DAY * 2 };
        assert_eq!(lifetime.left(UNIX_EPOCH + DAY * 3), Duration::ZERO);
        let contained = [0, 1, 2, 3].map(|day| lifetime.contains(UNIX_EPOCH + DAY * day));
        assert_eq!(contained, [false, true, true, false]);
    }
}
