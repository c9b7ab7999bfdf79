//! Options for logs, traces and metrics.

use std::path::Path;

use mailstore::BlobId;
use observability::{LevelControl, LogFormat, LogOptions, Options, OtlpOptions, SideLogOptions};
use settings::{LogLevel, Settings};
use tracing::Level;

/// The data directory of the packages and the image.
const USUAL_DATA_DIR: &str = "/var/lib/facteur";

/// Returns the telemetry options of the process with this name in the cluster.
pub fn telemetry(settings: &Settings, mut otlp: OtlpOptions, name: &str, version: &str) -> Options {
    let log = &settings.log;
    // Not `server.host_name`, which all proxies may share.
    let host = host::name();
    let instance = instance_id(name, &host, &settings.server.data_dir);
    let own = [
        ("service.instance.id", instance.as_str()),
        ("service.version", version),
        ("host.name", &host),
        ("facteur.node", name),
    ];
    otlp.resource.splice(..0, own.map(|(name, value)| (name.to_owned(), value.to_owned())));
    Options {
        log: LogOptions {
            format: match log.format {
                settings::LogFormat::Text => LogFormat::Text,
                settings::LogFormat::Json => LogFormat::Json,
            },
            level: level(log.level),
            filter: Some(filter(settings)),
            file: log.file.clone(),
            mail_addresses: log.mail_addresses,
            slow_command: log.slow_command,
        },
        audit_log: SideLogOptions { enabled: log.audit_log, file: log.audit_log_file.clone() },
        auth_log: SideLogOptions { enabled: log.auth_log, file: log.auth_log_file.clone() },
        metrics: settings.telemetry.metrics,
        otlp,
    }
}

/// Returns an ID that no other process has, and that survives a restart. Every standalone server is `node-1`, and processes on one
/// machine differ in their data directories.
fn instance_id(name: &str, host: &str, data_dir: &Path) -> String {
    let mut id = if name.eq_ignore_ascii_case(host) { name.to_owned() } else { format!("{name}@{host}") };
    let data_dir = std::path::absolute(data_dir).unwrap_or_default();
    if data_dir != Path::new(USUAL_DATA_DIR) {
        id += &format!("-{:.8}", BlobId::of(data_dir.as_os_str().as_encoded_bytes()).to_string());
    }
    id
}

/// Returns what is wrong with `log.filter`.
pub fn problem(settings: &Settings) -> Option<String> {
    let error = LevelControl::new(Level::INFO, settings.log.filter.as_deref()).err()?;
    Some(format!("settings: `log.filter`: {error}"))
}

/// Returns the per-target log filter: defaults that silence libraries which log every unanswered heartbeat, followed by
/// `log.filter`. Facteur's own crates log what matters about those failures.
pub fn filter(settings: &Settings) -> String {
    let own = settings.log.filter.as_deref().unwrap_or_default();
    format!("openraft=error,fjall=warn,lsm_tree=warn,opentelemetry=warn,opentelemetry_sdk=warn,{own}")
}

/// Converts the level to its `tracing` equivalent.
pub fn level(level: LogLevel) -> Level {
    match level {
        LogLevel::Error => Level::ERROR,
        LogLevel::Warn => Level::WARN,
        LogLevel::Info => Level::INFO,
        LogLevel::Debug => Level::DEBUG,
        LogLevel::Trace => Level::TRACE,
    }
}

#[cfg(test)]
mod tests {
    use imap_wire::command::{COMMANDS, UidForm};
    use observability::catalog::{self, Values};

    use super::*;

    /// A series with an unlisted label value is not exported.
    #[test]
    fn catalog_lists_every_command() {
        let metric = catalog::find("facteur_imap_commands").expect("a metric");
        let label = metric.labels.iter().find(|label| label.name == "command");
        let Values::Listed(listed) = label.expect("a label").values else {
            panic!("its values are a list");
        };
        let mut names = vec!["unknown".to_owned()];
        for spec in COMMANDS {
            let name = spec.name.to_lowercase();
            if spec.uid != UidForm::Without {
                names.push(format!("uid {name}"));
            }
            if spec.uid != UidForm::Only {
                names.push(name);
            }
        }
        names.sort_unstable();
        assert_eq!(listed, names);
    }

    #[test]
    fn configured_filter_overrides_the_defaults() {
        let mut settings = Settings::default();
        settings.log.filter = Some("openraft=debug".to_owned());
        assert!(filter(&settings).starts_with("openraft=error,"));
        assert!(filter(&settings).ends_with(",openraft=debug"));
    }

    #[test]
    fn settings_reach_log_and_traces() {
        let mut settings = Settings::default();
        settings.log.level = LogLevel::Debug;
        settings.log.auth_log = false;
        settings.server.host_name = Some("mail".to_owned());
        let options = telemetry(&settings, OtlpOptions::default(), "node-3", "1.0.0");
        assert_eq!(options.log.level, Level::DEBUG);
        assert!(!options.auth_log.enabled);
        assert!(options.otlp.resource[0].1.starts_with(&format!("node-3@{}", host::name())));
    }

    #[test]
    fn processes_with_one_name_have_distinct_ids() {
        let id = |host, data_dir| instance_id("mail.example.org", host, Path::new(data_dir));
        assert_eq!(id("a", "/var/lib/facteur/"), "mail.example.org@a");
        let ids = [id("a", USUAL_DATA_DIR), id("b", USUAL_DATA_DIR), id("a", "/srv/1"), id("a", "/srv/2")];
        assert_eq!(std::collections::BTreeSet::from(ids).len(), 4);
    }
}
