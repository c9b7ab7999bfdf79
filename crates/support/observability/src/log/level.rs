//! The log level, which can be changed at run time.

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

/// Parses a level and its overrides. It ignores the environment, which only the `settings` crate reads.
fn filter(level: Level, overrides: Option<&str>) -> Result<Targets, Error> {
    let overrides = overrides.unwrap_or_default();
    // Of two directives for one target the later applies, so the default level comes first.
    let mut directives = vec![level.as_str()];
    directives.extend(overrides.split(',').map(str::trim).filter(|one| !one.is_empty()));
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
    fn directive_selects_a_crate_or_a_module() {
        check("imap_server", "imap_server::commands", true);
        check("wal=debug, router=debug,", "router", true);
        check("imap_server::commands=debug", "imap_server::commands::fetch", true);
        check("imap_server::commands=debug", "imap_server::connection", false);
        check("", "router", false);
    }

    #[test]
    fn narrower_directive_wins_in_any_order() {
        let target = "backup_service::flush";
        check("backup_service::flush=debug,backup_service=warn", target, true);
        check("backup_service=warn,backup_service::flush=debug", target, true);
        check("backup_service=debug,backup_service=warn", target, false);
    }
}
