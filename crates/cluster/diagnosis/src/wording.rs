//! Phrases that several findings share.

use std::time::Duration;

use mailstore::GroupId;
use rpc::CertificateView;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Describes when a certificate expires.
#[must_use]
pub fn describe_expiry(end: &CertificateView) -> String {
    match end.left.as_secs() / DAY.as_secs() {
        0 if end.left.is_zero() => "has expired".to_owned(),
        0 => "expires within a day".to_owned(),
        1 => "expires in 1 day".to_owned(),
        days => format!("expires in {days} days"),
    }
}

/// Formats a list of groups, collapsing consecutive numbers into ranges.
#[must_use]
pub fn format_groups(groups: &[GroupId]) -> Option<String> {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for group in groups {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == group.0 => *last = group.0,
            _ => runs.push((group.0, group.0)),
        }
    }
    let texts = runs.iter().map(|(first, last)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    });
    let texts = texts.collect::<Vec<_>>().join(", ");
    match groups.len() {
        0 => None,
        1 => Some(format!("group {texts}")),
        _ => Some(format!("groups {texts}")),
    }
}

/// Formats a duration in whole seconds.
pub(crate) fn span(duration: Duration) -> String {
    humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string()
}

/// Replaces control characters, which a terminal would interpret, in text that other programs supply.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
