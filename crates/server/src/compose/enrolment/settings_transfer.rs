//! Chooses the settings of an invited machine, and reads the files that they name.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use host::exit::{Exit, Failure, OrExit};
use rpc::{JoinFile, JoinSetting};
use settings::{Effective, Origin, Role, Settings, edit};
use topology::{Invitation, NodeState, Topology};

use crate::compose::joining::advertised_address;

/// Prefixes of the keys that describe one machine.
const OF_MACHINE: &[&str] = &[
    "cluster.advertise",
    "cluster.node_id",
    "cluster.nodes",
    "cluster.seeds",
    "cluster.site",
    "cluster.zone",
    "listen.admin_socket",
    "listen.lmtp",
    "listen.lookup",
    "listen.rpc",
    "listen.sasl",
    "log.audit_log_file",
    "log.auth_log_file",
    "log.file",
    "server.",
    "storage.engine",
    "telemetry.resource_attributes",
    "tls.ca_dir",
    "tls.cert_file",
    "tls.key_file",
];

/// The only option that names a directory of files to pass on.
const SCRIPTS: &str = "sieve.scripts_dir";

/// The only keys whose files a mail host gets.
const FILES_OF_MAIL_HOST: &[&str] = &["passthrough.", "telemetry.", "tls.client_ca_file"];

/// Returns the settings and files of the machine that has this invitation. `directory` is that of this node's settings file. Blocks.
pub(super) fn for_machine(
    own: &Settings,
    directory: Option<&Path>,
    invitation: &Invitation,
    topology: &Topology,
) -> Result<(Vec<JoinSetting>, Vec<JoinFile>), Failure> {
    let is_storage = invitation.address.is_some();
    let mut transfer = Transfer { directory, settings: Vec::new(), files: Vec::new() };
    for option in own.effective().iter().filter(|option| is_passed_on(option, is_storage)) {
        if option.key.ends_with("_file") || option.key == SCRIPTS {
            transfer.add_path(option)?;
        } else {
            transfer.add(option.key, option.value.clone());
        }
    }
    let starting = topology
        .enrolment
        .invitations
        .values()
        .filter(|other| other.redeemed_by.is_some() && other.id != invitation.id);
    let seeds: BTreeSet<String> = topology
        .nodes
        .values()
        .filter(|node| node.state != NodeState::Lost)
        .map(|node| node.address.clone())
        .chain(starting.filter_map(|other| other.address.clone()))
        .chain([advertised_address(own)?])
        .filter(|address| !address.is_empty())
        .collect();
    transfer.add("cluster.seeds", edit::list(seeds));
    match &invitation.address {
        Some(address) => {
            transfer.add("server.roles", edit::list(["storage"]));
            transfer.add("cluster.node_id", invitation.name.trim_start_matches("node-").to_owned());
            transfer.add("cluster.advertise", edit::string(address));
            for (key, value) in [("cluster.zone", &invitation.zone), ("cluster.site", &invitation.site)] {
                if let Some(value) = value {
                    transfer.add(key, edit::string(value));
                }
            }
        }
        None => {
            transfer.add("server.roles", edit::list(["proxy", "lmtp"]));
            transfer.add("server.host_name", edit::string(&invitation.name));
        }
    }
    Ok((transfer.settings, transfer.files))
}

fn is_passed_on(option: &Effective, is_storage: bool) -> bool {
    let key = option.key;
    let is_in = |prefixes: &[&str]| prefixes.iter().any(|prefix| key.starts_with(prefix));
    // The default directory may hold scripts.
    if (option.origin == Origin::Default && key != SCRIPTS) || is_in(OF_MACHINE) || binds_own_address(option)
    {
        return false;
    }
    if is_storage {
        return settings::has_effect(key, &[Role::Storage]);
    }
    settings::has_effect(key, &[Role::Proxy, Role::Lmtp])
        && (!key.ends_with("_file") || is_in(FILES_OF_MAIL_HOST))
}

/// Returns whether the option is a listener on an address that another machine does not have.
fn binds_own_address(option: &Effective) -> bool {
    let is_listener =
        ["listen.", "jmap.http", "autoconfig.http"].iter().any(|prefix| option.key.starts_with(prefix));
    let mut addresses =
        edit::strings(&option.value).into_iter().filter_map(|item| item.parse::<SocketAddr>().ok());
    is_listener && addresses.any(|address| !address.ip().is_unspecified() && !address.ip().is_loopback())
}

struct Transfer<'a> {
    directory: Option<&'a Path>,
    settings: Vec<JoinSetting>,
    files: Vec<JoinFile>,
}

impl Transfer<'_> {
    fn add(&mut self, key: &str, value: String) {
        self.settings.push(JoinSetting { key: key.to_owned(), value, is_file: false });
    }

    /// Adds an option that names a file or a directory, with the content.
    fn add_path(&mut self, option: &Effective) -> Result<(), Failure> {
        let key = option.key;
        let value = edit::strings(&option.value).concat();
        let path = Path::new(&value);
        if option.origin == Origin::Default && !path.exists() {
            return Ok(());
        }
        let beside =
            self.directory.and_then(|directory| path.strip_prefix(directory).ok()).and_then(Path::to_str);
        // Elsewhere, other software keeps such a file up to date, and a copy would go stale.
        let is_maintained = beside.is_none() && (key.ends_with("ca_file") || key == "identity.passwd_file");
        if path.as_os_str().is_empty() || is_maintained || (key == SCRIPTS && !path.exists()) {
            self.add(key, option.value.clone());
            return Ok(());
        }
        let name = beside.filter(|name| !name.is_empty()).unwrap_or(key).to_owned();
        self.read(path, &name)?;
        self.settings.push(JoinSetting { key: key.to_owned(), value: name, is_file: true });
        Ok(())
    }

    fn read(&mut self, path: &Path, name: &str) -> Result<(), Failure> {
        if !path.is_dir() {
            let content = host::bounded_file::read(path, host::bounded_file::LIST_BYTES_MAX)
                .or_exit(Exit::Io, path.display())?;
            self.files.push(JoinFile { name: name.to_owned(), content: content.into() });
            return Ok(());
        }
        for entry in fs::read_dir(path).or_exit(Exit::Io, path.display())? {
            let entry = entry.or_exit(Exit::Io, path.display())?;
            self.read(&entry.path(), &format!("{name}/{}", entry.file_name().to_string_lossy()))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn machine_gets_the_settings_of_its_role_and_none_of_the_inviter_itself() {
        let own = settings_of(&[
            ("server.data_dir", "/srv/mail"),
            ("cluster.zone", "rack-1"),
            ("listen.metrics", "192.0.2.11:9464"),
            ("listen.managesieve", "0.0.0.0:4190"),
            ("lmtp.recipient_delimiter", "-"),
            ("backup.key_file", "/etc/facteur/backup.key"),
            ("encryption.keys_file", "/etc/facteur/encryption.keys"),
        ]);
        let keys = |is_storage| {
            let passed = own.effective().iter().filter(|option| is_passed_on(option, is_storage));
            passed.map(|option| option.key).collect::<Vec<_>>()
        };
        assert_eq!(
            keys(true),
            ["encryption.keys_file", "lmtp.recipient_delimiter", SCRIPTS, "backup.key_file"]
        );
        assert_eq!(keys(false), ["listen.managesieve", "lmtp.recipient_delimiter"]);
    }

    #[test]
    fn every_prefix_matches_a_setting() {
        let keys: Vec<_> = settings::options().iter().map(settings::OptionInfo::key).collect();
        for prefix in OF_MACHINE.iter().chain(FILES_OF_MAIL_HOST) {
            assert!(keys.iter().any(|key| key.starts_with(prefix)), "{prefix}");
        }
    }
}
