//! `facteur pki replace` on a storage node of a cluster. The other processes fetch each step of a CA rotation from there.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use host::exit::{Exit, Failure, OrExit};
use host::service_user::ServiceUser;
use host::socket_discovery::{self, RUNTIME_DIRECTORY};
use pki::CaFiles;
use rpc::{Dialer, EnrolmentClient};
use server::compose::static_topology::StaticTopology;
use settings::{Role, Settings};

use crate::arguments::{RotationStep, RotationTarget, SettingsArguments};
use crate::commands;

/// Takes one step, and returns the instructions for the next. Returns `None` unless the settings are those of such a node, and
/// `directory`, if given, is that node's.
///
/// # Errors
///
/// Fails if a process has not taken the previous step, and would be locked out.
pub(super) fn run(
    arguments: &SettingsArguments,
    directory: Option<&Path>,
    subject: RotationTarget,
    step: RotationStep,
) -> Result<Option<String>, Failure> {
    let Some((settings, file)) = settings_of_node(arguments, directory)? else {
        return Ok(None);
    };
    if !settings.server.roles.contains(&Role::Storage) || !StaticTopology::of(&settings)?.is_networked() {
        return Ok(None);
    }
    let option = match &file {
        Some(file) => format!("--config {}", host::shell::quoted(&file.to_string_lossy())),
        None => format!("--data-dir {}", host::shell::quoted(&settings.server.data_dir.to_string_lossy())),
    };
    if subject == RotationTarget::Secret {
        let directory = settings.server.data_dir.join(&settings.tls.ca_dir);
        let instructions = as_owner(&directory, subject, step)?;
        return Ok(Some(instructions.replace(&super::replace::directory_option(&directory), &option)));
    }
    require_caught_up(&settings, file.as_deref())?;
    as_owner(
        CaFiles::new(&settings.tls.ca_dir, &settings.server.data_dir).authority_directory(),
        subject,
        step,
    )?;
    Ok(Some(match step {
        RotationStep::Prepare => format!(
            "Prepared a new CA, which every process fetches within a few minutes.\nGive the new ca.pem to any clients and \
             administrators that trust this CA.\nWhoever has the old ca.key can act as any process until the last step. If you \
             distrust a machine that has it, first block that machine from the cluster's port.\nThen run: facteur pki replace \
             authority activate {option}\n"
        ),
        RotationStep::Activate => format!(
            "The new CA now issues certificates, and every process gets its own within a few minutes.\nReissue those of \
             administrators.\nThen run: facteur pki replace authority retire {option}\n"
        ),
        RotationStep::Retire => {
            "Retired the old CA. Within a few minutes, every process rejects its certificates.\n".to_owned()
        }
    }))
}

/// Returns the settings and their file. With a `directory`, they are the given ones or else the running service's, provided that
/// the directory is theirs: the other processes fetch a step from there however the operator has named it.
fn settings_of_node(
    arguments: &SettingsArguments,
    directory: Option<&Path>,
) -> Result<Option<(Settings, Option<PathBuf>)>, Failure> {
    let Some(directory) = directory else {
        return Ok(Some((commands::load(arguments, None)?, arguments.config.clone())));
    };
    let file =
        arguments.config.clone().or_else(|| socket_discovery::settings_file(Path::new(RUNTIME_DIRECTORY)));
    let settings =
        match commands::load(&SettingsArguments { config: file.clone(), ..arguments.clone() }, None) {
            Ok(settings) => settings,
            Err(failure) if arguments.config.is_some() => return Err(failure),
            // A user who may not read the service's settings can still keep a CA of their own.
            Err(_) => return Ok(None),
        };
    let files = CaFiles::new(&settings.tls.ca_dir, &settings.server.data_dir);
    let installed = settings.server.data_dir.join(&settings.tls.ca_dir);
    let is_theirs = fs::canonicalize(directory).is_ok_and(|given| {
        [installed.as_path(), files.authority_directory()]
            .into_iter()
            .any(|own| fs::canonicalize(own).is_ok_and(|own| own == given))
    });
    if is_theirs { Ok(Some((settings, file))) } else { Ok(None) }
}

fn require_caught_up(settings: &Settings, file: Option<&Path>) -> Result<(), Failure> {
    let socket = socket_discovery::socket(Path::new(RUNTIME_DIRECTORY), file, settings);
    let asked =
        commands::joining::block_on(async { EnrolmentClient::new(&Dialer::unix(socket)).lagging().await })?;
    let lagging = asked
        .or_exit(Exit::Unavailable, "failed to ask this node's server which processes have the new CA")?;
    if lagging.is_empty() {
        return Ok(());
    }
    let line = format!(
        "these processes have not confirmed the current CA: {}; nothing was changed",
        lagging.join(", ")
    );
    Err(Failure::new(Exit::TemporaryFailure, line)
        .advise("try again in a few minutes. Start a process that is down; if it is gone for good, run `facteur node refuse NAME`"))
}

/// Takes the step so that the server can read the new files.
fn as_owner(directory: &Path, subject: RotationTarget, step: RotationStep) -> Result<String, Failure> {
    let take = || super::replace::run(directory, subject, step);
    if let Some(owner) = ServiceUser::find(directory, None) {
        return owner.run_as(take)?;
    }
    let (current, new) = match subject {
        RotationTarget::Authority => ("ca.key", "ca-next.key"),
        RotationTarget::Secret => ("cluster.secret", "cluster.secret"),
    };
    let before =
        fs::metadata(directory.join(current)).or_exit(Exit::Config, directory.join(current).display())?;
    let instructions = take()?;
    let new = directory.join(new);
    if new.exists() {
        chown(&new, Some(before.uid()), Some(before.gid()))
            .and_then(|()| fs::set_permissions(&new, before.permissions()))
            .or_exit(Exit::CannotCreate, new.display())?;
    }
    Ok(instructions)
}
