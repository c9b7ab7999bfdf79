//! The settings of a server under test.

use std::ffi::OsString;
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::text;
use crate::certificates::Certificates;
use crate::network::HostNamespace;
use crate::ports::free_address;

/// Overrides of the default test server, which has two accounts and an empty directory.
#[derive(Clone, Debug, Default)]
pub struct ServerOptions {
    /// Its data directory; by default a temporary one.
    pub data: Option<PathBuf>,
    /// Its network namespace; by default it listens on the host's loopback address.
    pub host: Option<HostNamespace>,
    /// The binary; by default the one under test.
    pub program: Option<PathBuf>,
    /// Its environment variables.
    pub variables: Vec<(&'static str, OsString)>,
    /// How long a start may take; by default the timeout of every wait.
    pub start_time_max: Option<Duration>,
    settings: Vec<(&'static str, &'static str, String)>,
    ports: [u16; 3],
}

impl ServerOptions {
    /// Sets an option of a section to a TOML value.
    #[must_use]
    pub fn set(mut self, section: &'static str, option: &'static str, value: &str) -> Self {
        self.settings.push((section, option, value.to_owned()));
        self
    }

    /// Sets its data directory.
    #[must_use]
    pub fn data(mut self, path: &Path) -> Self {
        self.data = Some(path.to_owned());
        self
    }

    /// Sets its network namespace.
    #[must_use]
    pub fn host(mut self, host: &HostNamespace) -> Self {
        self.host = Some(host.clone());
        self
    }

    /// Sets the binary, for example to another version.
    #[must_use]
    pub fn program(mut self, path: &Path) -> Self {
        self.program = Some(path.to_owned());
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn variable(mut self, name: &'static str, value: impl Into<OsString>) -> Self {
        self.variables.push((name, value.into()));
        self
    }

    /// Lengthens the election timeouts, so that scheduling pauses on a loaded machine do not trigger elections.
    #[must_use]
    pub fn slow_elections(self) -> Self {
        self.set("cluster", "heartbeat_interval", "\"500ms\"")
            .set("cluster", "election_timeout_min", "\"2s\"")
            .set("cluster", "election_timeout_max", "\"3s\"")
    }

    /// Allocates ports that no other server uses.
    pub(super) fn choose_ports(&mut self) {
        self.ports = [(); 3].map(|()| free_address().port());
    }

    /// Returns the text of the configuration.
    pub(super) fn config(&self, data: &Path, certificates: &Certificates) -> String {
        let mut settings = defaults(data, certificates);
        settings.extend(self.listeners());
        for (section, option, value) in &self.settings {
            settings.retain(|(other, name, _)| (other, name) != (section, option));
            settings.push((section, option, value.clone()));
        }
        settings.sort_by_key(|(section, ..)| *section);
        let mut config = String::new();
        let mut open = "";
        for (section, option, value) in settings {
            if section != open {
                writeln!(config, "[{section}]").expect("invariant: writing to a string");
                open = section;
            }
            writeln!(config, "{option} = {value}").expect("invariant: writing to a string");
        }
        config
    }

    fn listeners(&self) -> Vec<(&'static str, &'static str, String)> {
        let own = |host: &HostNamespace| host.address();
        let address = self.host.as_ref().map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), own);
        let at = |port: u16| format!("[\"{address}:{port}\"]");
        let [imap, imaps, lmtp] = self.ports;
        vec![
            ("listen", "imap", at(imap)),
            ("listen", "imaps", at(imaps)),
            ("listen", "lmtp", at(lmtp)),
            ("listen", "metrics", at(0)),
        ]
    }
}

/// Settings that make a server cheap enough to start for each test. Durability is unchanged.
fn defaults(data: &Path, certificates: &Certificates) -> Vec<(&'static str, &'static str, String)> {
    let quoted = |path: &Path| format!("{:?}", text(path));
    let mut settings = vec![
        ("server", "data_dir", quoted(data)),
        ("server", "host_name", "\"localhost\"".to_owned()),
        ("server", "shutdown_timeout", "\"5s\"".to_owned()),
        ("tls", "cert_file", quoted(&certificates.certificate)),
        ("tls", "key_file", quoted(&certificates.key)),
        ("auth", "argon2_memory", "\"64KiB\"".to_owned()),
        ("auth", "argon2_passes", "1".to_owned()),
        ("auth", "scram_iterations", "4096".to_owned()),
        ("auth", "failure_delay", "\"0s\"".to_owned()),
        ("storage", "reserve_bytes", "\"0\"".to_owned()),
        ("storage", "reserve_percent", "0".to_owned()),
    ];
    if test_name().is_some() {
        settings.extend(["groups", "kv_shards"].map(|option| ("storage", option, "2".to_owned())));
    }
    settings.extend(test_engine(0).map(|engine| ("storage", "engine", engine.to_owned())));
    settings
}

/// Raises the connection limits for a load that comes from one IP address, and whose idle sessions belong to one account.
#[must_use]
pub fn lift_limits(options: ServerOptions) -> ServerOptions {
    options
        .set("limits", "preauth_connections_per_ip_max", "10000")
        .set("limits", "connections_per_user_and_ip_max", "10000")
        .set("limits", "sessions_per_account_max", "10000")
        .set("imap", "plaintext_on_loopback", "true")
}

/// Returns the table engine of a test's storage node as a TOML value. Half of all nodes get each; the test's name decides which.
pub(crate) fn test_engine(node: usize) -> Option<&'static str> {
    test_name().map(|name| ["\"fjall\"", "\"sled\""][(name.len() + node) % 2])
}

/// Returns the name of the running test, if its servers may differ from the default storage layout. Benchmarks keep the
/// default, and so do tests with `DEFAULT_ENGINE` set, because older builds lack the settings.
fn test_name() -> Option<String> {
    let thread = std::thread::current();
    let test = thread.name().filter(|name| name.contains("::"))?;
    std::env::var_os("DEFAULT_ENGINE").is_none().then(|| test.to_owned())
}
