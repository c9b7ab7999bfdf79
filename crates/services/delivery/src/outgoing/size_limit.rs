//! The maximum message size that the smarthost announces (RFC 1870 §4).

use std::time::Duration;

use mailstore::time::Timestamp;
use parking_lot::Mutex;

/// How long an announcement is believed. A message that is refused for its size opens no connection, so without an expiry a
/// raised limit might never be noticed.
const LIFETIME: Duration = Duration::from_secs(3600);

/// The limit of the connection that was used last.
///
/// If several servers share the smarthost's name, the next message most likely goes to the same one, since their addresses are
/// tried in order.
#[derive(Default)]
pub(super) struct SizeLimit(Mutex<Option<Announcement>>);

#[derive(Clone, Copy)]
struct Announcement {
    bytes_max: u64,
    expires: Timestamp,
}

impl SizeLimit {
    /// Records the limit of a connection; `None` if it has none.
    pub(super) fn record(&self, bytes_max: Option<u64>, now: Timestamp) {
        let expires = now.after(LIFETIME);
        *self.0.lock() = bytes_max.map(|bytes_max| Announcement { bytes_max, expires });
    }

    /// Returns the limit, unless it has expired.
    pub(super) fn bytes_max(&self, now: Timestamp) -> Option<u64> {
        let announcement = (*self.0.lock())?;
        (now < announcement.expires).then_some(announcement.bytes_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp(1_767_225_600_000);

    /// RFC 1870 §4.
    #[test]
    fn last_announcement_applies() {
        let limit = SizeLimit::default();
        assert_eq!(limit.bytes_max(START), None);
        for announced in [Some(1000), Some(2000), Some(500), None] {
            limit.record(announced, START);
            assert_eq!(limit.bytes_max(START), announced);
        }
    }

    #[test]
    fn limit_expires_unless_it_is_announced_again() {
        let limit = SizeLimit::default();
        limit.record(Some(1000), START);
        let halfway = START.after(LIFETIME / 2);
        limit.record(Some(1000), halfway);
        assert_eq!(limit.bytes_max(START.after(LIFETIME)), Some(1000));
        assert_eq!(limit.bytes_max(halfway.after(LIFETIME)), None);
    }
}
