//! Options for JMAP.

use jmap::JmapOptions;
use mailstore::namespace::{OTHER_USERS, PUBLIC_FOLDERS};
use settings::Settings;

use super::memory::MemoryBudget;

/// Requests may use this share of the memory for clients' buffers, but enough for a few of the largest messages.
const BUFFER_SHARES: usize = 2;
const MESSAGES_MIN: usize = 8;
/// Requests never get more than this share of the whole budget for their messages.
const BUDGET_SHARES_MIN: usize = 3;

/// Returns the options of the service, for the process with this name on this host.
pub fn jmap(settings: &Settings, name: &str, host: &str) -> JmapOptions {
    let message_bytes_max =
        usize::try_from(super::storage::message_bytes_max(settings)).unwrap_or(usize::MAX);
    let mut connections = super::proxy::http_connections(settings);
    // The limit for one address applies to the clients behind them.
    connections.networks.shared.extend(&settings.jmap.trusted_proxies);
    connections.networks.reverse_proxies.extend(&settings.jmap.trusted_proxies);
    let budget = MemoryBudget::of(settings);
    let for_large_messages =
        MESSAGES_MIN.saturating_mul(message_bytes_max).min(budget.bytes.as_usize() / BUDGET_SHARES_MIN);
    JmapOptions {
        url: url(settings),
        scripts: super::sieve::language(settings),
        redirects_max: settings.sieve.redirects_max.into(),
        host_name: host.to_owned(),
        message_bytes_max,
        memory_bytes_max: (budget.buffered.as_usize() / BUFFER_SHARES).max(for_large_messages),
        upload_age_max: settings.storage.blob_retention,
        reserved_names: [OTHER_USERS, PUBLIC_FOLDERS].map(str::to_owned).into(),
        public_account: mailstore::address::Address::prepared(&settings.imap.public_account),
        connections,
        handshake_max: settings.tls.handshake_timeout,
        logins: super::logins::logins(settings, name),
    }
}

/// Returns `jmap.url` without a final slash.
pub fn url(settings: &Settings) -> Option<String> {
    settings.jmap.url.as_ref().map(|url| url.trim().trim_end_matches('/').to_owned())
}

/// Returns the host and port at which HTTPS serves `/.well-known/jmap`, if any.
pub fn discovery(settings: &Settings, host: &str) -> Option<(String, u16)> {
    let Some(url) = url(settings) else {
        return Some((host.to_owned(), settings.jmap.https.first()?.port()));
    };
    let authority = url.strip_prefix("https://").filter(|rest| !rest.contains(['/', '[']))?;
    let (host, port) = authority.split_once(':').unwrap_or((authority, "443"));
    Some((host.to_owned(), port.parse().ok()?))
}

pub(super) fn problem(settings: &Settings) -> Option<String> {
    let url = url(settings)?;
    let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let is_valid = host.is_some_and(|host| {
        !host.is_empty()
            && !host.contains(|character: char| character.is_whitespace() || "?#{}@".contains(character))
    });
    (!is_valid)
        .then(|| format!("settings: `jmap.url`: `{url}` is not a URL such as https://mail.example.org"))
}
