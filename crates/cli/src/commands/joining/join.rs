//! `facteur join`. Everything is fetched and checked in a staging directory before the machine is changed.

use std::fs;
use std::io::{self, IsTerminal};
use std::path::{Component, Path, PathBuf};

use admin_cli::{PasswordPrompt, TerminalPrompt};
use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use host::output;
use host::socket_discovery::{self, RUNTIME_DIRECTORY};
use pki::Certificates;
use router::TopologyCache;
use rpc::{ClusterFiles, Dialer, EnrolmentClient, IssuedInvitation, JoinFile, JoinGrant, JoinRequest};
use server::Build;
use server::compose::original::Witnessed;
use server::compose::static_topology::node_name;
use settings::{Origin, Settings, edit};
use tls::pki::NewKey;

use super::service::Service;
use super::settings_file::{SettingsFile, rpc_listeners, write_private};
use super::{SERVICE_SETTINGS, block_on, data_directory, failure, invitation};
use crate::arguments::SettingsArguments;
use crate::commands::{self, config};

/// In the data directory: the secret by which the cluster recognises this machine if it has to try again.
const SECRET_FILE: &str = "join.secret";
/// In the data directory: what has been fetched.
const STAGING_DIRECTORY: &str = "join.staged";

/// Prefixes of the listeners, for which a setting of this machine wins over the cluster's.
const LISTENERS: [&str; 3] = ["listen.", "jmap.http", "autoconfig.http"];
/// The listeners that the shipped Postfix configuration expects on a mail host.
const MTA_LISTENERS: [(&str, &str); 2] =
    [("listen.lookup", "127.0.0.1:7724"), ("listen.sasl", "127.0.0.1:7725")];

/// This machine as it is before it joins.
struct Machine<'a> {
    file: SettingsFile,
    settings: Settings,
    data: PathBuf,
    staging: PathBuf,
    service: Service,
    build: &'a Build,
}

/// Joins the cluster whose invitation is on standard input.
///
/// # Errors
///
/// Fails if the cluster refuses the invitation, the data directory is in use, or the new settings would not work here.
pub(in crate::commands) fn join(arguments: &SettingsArguments, build: &Build) -> Result<(), Failure> {
    let file = SettingsFile::read(arguments.config.as_deref().unwrap_or(Path::new(SERVICE_SETTINGS)))?;
    let config = Some(file.path.clone()).filter(|path| path.exists());
    let mut settings = commands::load(&SettingsArguments { config, ..arguments.clone() }, None)?;
    let invitation = read_invitation()?;
    let socket = socket_discovery::socket(Path::new(RUNTIME_DIRECTORY), Some(&file.path), &settings);
    let data = std::path::absolute(&settings.server.data_dir)
        .or_exit(Exit::Config, "settings: `server.data_dir`")?;
    let service = Service::find(&data, &file.path);
    if service.is_managed && settings.server.data_dir != data {
        return Err(Failure::new(
            Exit::Config,
            "settings: `server.data_dir` is relative; name the service's directory with --data-dir",
        ));
    }
    settings.server.data_dir = data.clone();
    data_directory::check_running(&data, socket)?;
    service.create_directory(&data)?;
    let machine = Machine { file, settings, staging: data.join(STAGING_DIRECTORY), data, service, build };
    machine.remove_staging()?;
    let joined = machine.join(&invitation);
    let removed = machine.remove_staging();
    let name = joined?;
    removed?;
    machine.service.control("start")?;
    let next = if machine.service.is_managed {
        "The service has started.".to_owned()
    } else {
        format!(
            "Start it with: facteur serve --config {}",
            host::shell::quoted(&machine.file.path.to_string_lossy())
        )
    };
    output::print(&format!("This machine has joined as {name}. {next}\n"))
}

fn read_invitation() -> Result<IssuedInvitation, Failure> {
    let text = if io::stdin().is_terminal() {
        TerminalPrompt.ask("Invitation: ")
    } else {
        host::bounded_file::read_from(io::stdin(), host::bounded_file::SECRET_BYTES_MAX)
            .and_then(|bytes| host::text_file::decode(&bytes))
    };
    invitation::decode(&text.or_exit(Exit::Io, "failed to read the invitation")?).ok_or_else(|| {
        Failure::new(Exit::Data, "that is not a complete invitation")
            .advise("paste the whole line that `facteur node invite` has printed")
    })
}

impl Machine<'_> {
    /// Returns the name of the new process.
    fn join(&self, invitation: &IssuedInvitation) -> Result<String, Failure> {
        if !self.service.is_managed {
            // Do not use up the invitation in vain.
            self.service.as_user(|| self.lock_unused().map(drop))?;
        }
        let grant = self.service.as_user(|| self.fetch(invitation))?;
        self.check(&grant).map_err(|failure| {
            failure.advise(
                "nothing was changed; correct this, and run `facteur join` again with the same invitation",
            )
        })?;
        self.service.control("stop")?;
        let data = self
            .service
            .as_user(|| self.lock_unused())
            .or_else(|failure| self.service.control("start").and(Err(failure)))?;
        let group = self.service.group()?;
        if !data_dir::disk_identity::is_blank(&self.data) {
            self.service.remove_marker(&node_name(self.settings.cluster.node_id))?;
        }
        self.service.remove_marker(&grant.name)?;
        self.service.as_user(|| data_directory::replace(&data, &self.staging.join("tls")))?;
        for file in &grant.files {
            install(&below(self.file.directory(), &file.name)?, &file.content, group)?;
        }
        self.new_settings(&grant, self.file.directory()).save_private(group)?;
        let secret = self.data.join(SECRET_FILE);
        fs::remove_file(&secret).or_exit(Exit::CannotCreate, secret.display())?;
        Ok(grant.name)
    }

    fn lock_unused(&self) -> Result<data_dir::DataDir, Failure> {
        let scratch = self.staging.join(format!("view-{:x}", u32::from_le_bytes(host::random())));
        data_directory::lock_unused(&self.settings, &scratch, self.build)
    }

    fn remove_staging(&self) -> Result<(), Failure> {
        self.service.as_user(|| {
            data_directory::remove(&self.staging).or_exit(Exit::CannotCreate, self.staging.display())
        })
    }

    /// Redeems the invitation, and stages the files.
    fn fetch(&self, invitation: &IssuedInvitation) -> Result<JoinGrant, Failure> {
        let stage = |name: &str, content: &[u8]| {
            let path = below(&self.staging, name)?;
            write_private(&path, content, None).map(|()| path)
        };
        let files = ClusterFiles {
            authorities: stage("invitation/ca.pem", invitation.authorities.as_bytes())?,
            chain: stage("invitation/own.pem", invitation.certificate.as_bytes())?,
            key: stage("invitation/own.key", invitation.key.as_bytes())?,
        };
        let keys: Vec<NewKey> =
            (0..3).map(|_| NewKey::generate()).collect::<Result<_, _>>().or_exit(Exit::Software, "key")?;
        let request = JoinRequest {
            secret: self.secret()?.into(),
            public_keys: keys.iter().map(|key| key.public.clone().into()).collect(),
        };
        let address = &invitation.address;
        let dialer = Dialer::administrator(address.clone(), files).or_exit(Exit::Data, "the invitation")?;
        let grant = block_on(async {
            dialer.probe().await.or_exit(Exit::Unavailable, format!("failed to connect to {address}")).map_err(|failure| {
                failure.advise(
                    "an invitation lasts an hour. Check also that the inviter was restarted after its first invitation, that this machine \
                     can reach that port, and that both clocks are right",
                )
            })?;
            EnrolmentClient::new(&dialer).join(&request).await.map_err(failure)
        })??;
        for (directory, files) in [("tls", &grant.credentials), ("files", &grant.files)] {
            for JoinFile { name, content } in files {
                stage(&format!("{directory}/{name}"), content)?;
            }
        }
        if grant.topology.is_none() {
            let name: tls::NodeName = grant.name.parse().or_exit(Exit::Data, &grant.name)?;
            for (stem, key) in Certificates::mail_host_stems(&name).iter().zip(&keys) {
                stage(&format!("tls/{stem}.key"), key.private.as_bytes())?;
            }
        }
        Ok(grant)
    }

    fn secret(&self) -> Result<Vec<u8>, Failure> {
        let path = self.data.join(SECRET_FILE);
        if !path.exists() {
            durable_file::replace(&path, &host::random::<32>())
                .or_exit(Exit::CannotCreate, path.display())?;
        }
        host::bounded_file::read(&path, host::bounded_file::SECRET_BYTES_MAX)
            .or_exit(Exit::Io, path.display())
    }

    /// Returns the machine's settings file as it is to be, with the files that it names below `directory`.
    fn new_settings(&self, grant: &JoinGrant, directory: &Path) -> SettingsFile {
        let own = &self.settings;
        let mut file = self.file.clone();
        let shared = own.shared();
        for option in settings::options() {
            let key = option.key();
            let is_of_cluster = ["cluster.nodes", "tls.ca_dir"].contains(&key.as_str())
                || shared.iter().any(|(name, _)| *name == key);
            if is_of_cluster && own.is_set(&key) {
                file.set(&key, &option.default);
            }
        }
        for setting in &grant.settings {
            let key = setting.key.as_str();
            if key == "cluster.advertise" && own.listen.rpc.is_empty() {
                file.set("listen.rpc", &rpc_listeners(&edit::strings(&setting.value).concat()));
            }
            if setting.is_file {
                file.set(key, &edit::string(&directory.join(&setting.value).to_string_lossy()));
            } else if !own.is_set(key) || !LISTENERS.iter().any(|prefix| key.starts_with(prefix)) {
                file.set(key, &setting.value);
            }
        }
        for (key, address) in MTA_LISTENERS {
            if grant.topology.is_none() && !own.is_set(key) && !own.is_set(&format!("{key}_socket")) {
                file.set(key, &edit::list([address]));
            }
        }
        for option in own.effective().iter().filter(|option| matches!(option.origin, Origin::Argument { .. }))
        {
            file.set(option.key, &option.value);
        }
        file.set("server.data_dir", &edit::string(&self.data.to_string_lossy()));
        file
    }

    /// Checks the new settings as `config check --connect` does, and that the destinations are the cluster's.
    fn check(&self, grant: &JoinGrant) -> Result<(), Failure> {
        let mut settings = self.new_settings(grant, &self.staging.join("files")).settings()?;
        settings.server.data_dir = self.staging.clone();
        settings.tls.ca_dir = "tls".into();
        config::check(&SettingsArguments::default(), &settings, false)?;
        let known = TopologyCache::default();
        if let Some(encoded) = &grant.topology {
            known.learn(
                topology::codec::decode_topology(encoded.clone())
                    .or_exit(Exit::Data, "the cluster's topology")?,
            );
        }
        self.service.as_user(|| {
            if let Some(topology) = known.get() {
                let mut witnessed = Witnessed::default();
                block_on(Box::pin(witnessed.ask_backup(&settings, &topology, None)))?;
                if !witnessed.unasked.is_empty() {
                    return Err(Failure::of_lines(Exit::Unavailable, witnessed.unasked).advise(
                        "every storage node must reach the same `backup.destination`. If it is new, run `facteur backup` on the inviter",
                    ));
                }
            }
            if let Err(unusable) = config::connect::probe_for(&settings, known.clone()) {
                // The smarthost is often the MTA of a mail host that has yet to join.
                settings.submission.smarthost = None;
                config::connect::probe_for(&settings, known.clone())?;
                output::print_error(&format!("warning: {}", unusable.lines().join("; ")));
            }
            Ok(())
        })
    }
}

/// Resolves a name that the inviter has sent, which must not lead out of `directory`.
fn below(directory: &Path, name: &str) -> Result<PathBuf, Failure> {
    if name.is_empty() || !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(Failure::new(Exit::Data, format!("the inviter has sent an invalid file name: {name:?}")));
    }
    Ok(directory.join(name))
}

/// Writes a file that the settings name. A different one of that name may be a key, so it is kept.
fn install(path: &Path, content: &[u8], group: Option<u32>) -> Result<(), Failure> {
    if fs::read(path).is_ok_and(|old| old != content) {
        let aside =
            path.with_added_extension(format!("before-join-{}", jiff::Timestamp::now().as_millisecond()));
        fs::rename(path, &aside).or_exit(Exit::CannotCreate, aside.display())?;
        output::print_error(&format!("kept the previous {} as {}", path.display(), aside.display()));
    }
    write_private(path, content, group)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sent_file_stays_below_its_directory() {
        let directory = Path::new("/etc/facteur");
        assert_eq!(below(directory, "sieve/a.sieve"), Ok(directory.join("sieve/a.sieve")));
        for name in ["", "/etc/passwd", "../passwd", "sieve/../../passwd"] {
            assert!(below(directory, name).is_err(), "{name}");
        }
    }
}
