//! The log level, which can be changed at run time.

use std::cmp::Reverse;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::Targets;

use super::auth::AUTH_TARGET;
use crate::error::Error;

/// A handle to the log filter.
#[derive(Clone)]
pub struct LevelControl {
    filter: Arc<ArcSwap<Targets>>,
}

impl LevelControl {
    /// Creates a filter for `level` and above, with per-target overrides such as `wal=debug`.
    ///
    /// # Errors
    ///
    /// Fails if the overrides cannot be parsed.
    pub fn new(level: Level, overrides: Option<&str>) -> Result<Self, Error> {
        let filter = filter(level, overrides)?;
        Ok(Self { filter: Arc::new(ArcSwap::from_pointee(filter)) })
    }

    /// Sets the filter to `level` and above, with per-target overrides such as `wal=debug`.
    ///
    /// # Errors
    ///
    /// Fails if the overrides cannot be parsed; the filter is then unchanged.
    pub fn set(&self, level: Level, overrides: Option<&str>) -> Result<(), Error> {
        self.filter.store(Arc::new(filter(level, overrides)?));
        // Each callsite caches whether it is enabled.
        tracing::callsite::rebuild_interest_cache();
        Ok(())
    }

    /// Returns whether a span or event belongs in the general log.
    pub(crate) fn wants(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        ![AUTH_TARGET, audit::TARGET].contains(&target)
            && self.filter.load().would_enable(target, metadata.level())
    }
}

/// Code that earlier releases logged under another target: the released prefix, then the current prefixes. A prefix that
/// is still in use lists itself. The longest matching row applies, so a module needs its own row only if its path within
/// the crate has changed.
const MOVED_TARGETS: &[(&str, &[&str])] = &[
    ("auth", &["sasl"]),
    ("cluster", &["router"]),
    ("conversation", &["line_protocol"]),
    ("directory", &["topology"]),
    ("forwarding", &["passthrough"]),
    ("http_caller", &["http_client"]),
    ("identities", &["userdb"]),
    ("proxy", &["imap_server"]),
    ("server", &["server", "data_dir", "host", "pki", "rspamd"]),
    (
        "storage_node",
        &["storage_node", "account_store", "authentication", "backup_service", "delivery", "search"],
    ),
    ("storage_node::backups", &["backup_service"]),
    ("storage_node::delivery", &["delivery::fallback", "delivery::inbound"]),
    ("storage_node::delivery::fallback", &["delivery::fallback"]),
    ("storage_node::mail", &["storage_node::mail", "account_store::content", "search::mailbox_search"]),
    ("storage_node::mail::content", &["account_store::content"]),
    ("storage_node::mail::search", &["search::mailbox_search"]),
    ("text_index", &["fts"]),
];

/// Translates a directive such as `proxy::commands=debug` into one for each current target that it selects.
fn with_current_targets(directive: &str) -> Vec<String> {
    let rows = MOVED_TARGETS.iter().filter_map(|(released, current)| {
        let rest = directive.strip_prefix(released)?;
        (rest.is_empty() || rest.starts_with([':', '=', '['])).then_some((*current, rest))
    });
    match rows.min_by_key(|(_, rest)| rest.len()) {
        Some((current, rest)) => current.iter().map(|prefix| format!("{prefix}{rest}")).collect(),
        None => vec![directive.to_owned()],
    }
}

/// Parses a level and its overrides. It ignores the environment, which only the `settings` crate reads.
fn filter(level: Level, overrides: Option<&str>) -> Result<Targets, Error> {
    let overrides = overrides.unwrap_or_default();
    let named = overrides.split(',').map(str::trim).filter(|one| !one.is_empty());
    // Of two directives for one target the later applies. So the default level comes first, and a directive that selects
    // several targets precedes, and yields to, one that selects fewer.
    let mut translated: Vec<Vec<String>> = named.map(with_current_targets).collect();
    translated.sort_by_key(|targets| Reverse(targets.len()));
    let mut directives = vec![level.to_string()];
    directives.extend(translated.into_iter().flatten());
    directives.join(",").parse().map_err(|source| Error::Filter { filter: overrides.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(overrides: &str, target: &str, is_enabled: bool) {
        let filter = filter(Level::INFO, Some(overrides)).expect("a valid filter");
        assert_eq!(filter.would_enable(target, &Level::DEBUG), is_enabled, "{overrides}: {target}");
    }

    #[test]
    fn released_crate_names_select_the_renamed_crates() {
        check("proxy=debug", "imap_server::commands", true);
        check("proxy", "imap_server", true);
        check("proxy::commands=debug", "imap_server::commands::fetch", true);
        check("proxy::commands=debug", "imap_server::connection", false);
        check("imap_server=debug", "imap_server", true);
        check("wal=debug, cluster=debug", "router", true);
        check("text_index=debug", "fts", true);
        check("auth=debug", "sasl", true);
        check("authority=debug", "sasl", false);
    }

    #[test]
    fn released_crate_name_selects_every_crate_split_from_it() {
        check("storage_node=debug", "storage_node::expiry", true);
        check("storage_node=debug", "account_store::content", true);
        check("storage_node=debug", "authentication::login", true);
        check("storage_node=debug", "backup_service::flush", true);
        check("storage_node=debug", "delivery::outgoing", true);
        check("storage_node=debug", "search::text_indexes", true);
        check("storage_node=debug", "replicas", false);
        check("server=debug", "server::serve", true);
        check("server=debug", "pki::certificates::renewal", true);
        check("delivery=debug", "search::text_indexes", false);
    }

    #[test]
    fn released_module_path_selects_only_the_moved_module() {
        check("storage_node::backups=debug", "backup_service::flush", true);
        check("storage_node::backups=debug", "delivery::outgoing", false);
        check("storage_node::backups::flush", "backup_service::flush", true);
        check("storage_node::backups::flush", "backup_service::health", false);
        check("storage_node::outgoing=debug", "delivery::outgoing::send", true);
        check("storage_node::outgoing=debug", "delivery::transfers", false);
        check("storage_node::mail=debug", "search::mailbox_search", true);
        check("storage_node::maintenance=debug", "storage_node::maintenance", true);
    }

    #[test]
    fn narrower_directive_wins_in_any_order() {
        let target = "backup_service::flush";
        check("storage_node::backups=debug,storage_node=warn", target, true);
        check("storage_node=warn,storage_node::backups=debug", target, true);
        check("backup_service=warn,storage_node=debug", target, false);
        check("storage_node=debug,storage_node=warn", target, false);
    }
}
