//! Phrases that several findings share.

use std::time::Duration;

use cluster_state::ClusterState;
use host::size::human;
use mailstore::GroupId;
use rpc::CertificateView;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Describes when a certificate expires.
#[must_use]
pub fn describe_expiry(end: &CertificateView) -> String {
    describe_time_left(end.left)
}

/// Describes when something expires that has this much time left.
pub(crate) fn describe_time_left(left: Duration) -> String {
    match left.as_secs() / DAY.as_secs() {
        0 if left.is_zero() => "has expired".to_owned(),
        0 => "expires within a day".to_owned(),
        1 => "expires in 1 day".to_owned(),
        days => format!("expires in {days} days"),
    }
}

/// Formats the size of a group for a table.
#[must_use]
pub fn size_cell(state: &ClusterState, group: GroupId) -> String {
    state.known_size(group).map_or_else(|| "-".to_owned(), human)
}

/// Formats a duration in whole seconds.
pub(crate) fn span(duration: Duration) -> String {
    humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string()
}

/// Replaces control characters, which a terminal would interpret, in text that other programs supply.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
