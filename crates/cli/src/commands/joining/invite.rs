//! `facteur node invite`.

use std::path::{Path, PathBuf};

use admin_cli::{Answer, CommonArguments, Format, InviteArguments, MachineRole, TerminalPrompt};
use host::exit::{Exit, Failure};
use host::output;
use host::socket_discovery::{self, RUNTIME_DIRECTORY};
use rpc::{EnrolmentClient, InviteRequest};
use settings::{Settings, edit};

use super::settings_file::{SettingsFile, rpc_listeners, with_port};
use super::{block_on, failure, invitation};
use crate::arguments::SettingsArguments;
use crate::commands;

/// Prints an invitation. A standalone server's settings are first changed to those of a cluster of one.
///
/// # Errors
///
/// Fails if the server refuses, or the operator does not agree to open the cluster's port.
pub(in crate::commands) fn invite(
    arguments: &SettingsArguments,
    common: &CommonArguments,
    invite: &InviteArguments,
) -> Result<(), Failure> {
    let request = request(invite)?;
    let is_remote = common.connection.server.is_some();
    let run = Path::new(RUNTIME_DIRECTORY);
    let names_server = is_remote || common.connection.socket.is_some() || arguments.data_dir.is_some();
    let file: Option<PathBuf> = match &arguments.config {
        None if !names_server => socket_discovery::settings_file(run),
        given => given.clone(),
    };
    let settings = commands::load(&SettingsArguments { config: file.clone(), ..arguments.clone() }, None)?;
    let socket = socket_discovery::socket(run, file.as_deref(), &settings);
    let unreachable = |error: admin_cli::CliError| Failure::new(Exit::Unavailable, error.line());
    let mut issued = block_on(async {
        common.connection.connect(&socket).await.map_err(unreachable)?;
        let dialer = common.connection.dialer(&socket).map_err(unreachable)?;
        EnrolmentClient::new(&dialer).invite(&request).await.map_err(failure)
    })??;
    let is_standalone = settings.cluster.nodes.is_empty() && settings.cluster.seeds.is_empty();
    match &file {
        Some(file) if is_standalone && !is_remote => {
            issued.address = open_port(file, &settings, invite, &issued.address)?
        }
        _ if invite.own_address.is_some() || invite.own_zone.is_some() => {
            output::print_error(
                "ignoring --own-address and --own-zone, which are for a standalone server's first invitation",
            );
        }
        _ => {}
    }
    if issued.address.is_empty() {
        // The settings were changed for an earlier invitation.
        issued.address = settings.cluster.advertise.clone().ok_or_else(|| {
            Failure::new(
                Exit::Config,
                "the server is standalone; run this on its machine, and name its settings file with --config",
            )
        })?;
        output::print_error(RESTART);
    }
    let line = invitation::encode(&issued);
    output::print_error(&format!(
        "this invitation for {} is a secret. Within an hour, run `facteur join` on {}, and paste it:",
        issued.name, invite.host
    ));
    match common.output {
        Format::Table => output::print(&format!("{line}\n")),
        Format::Json => {
            output::print(&format!("{:#}\n", serde_json::json!({ "name": issued.name, "invitation": line })))
        }
    }
}

const RESTART: &str = "restart this server before a machine joins: systemctl restart facteur";

fn request(invite: &InviteArguments) -> Result<InviteRequest, Failure> {
    let is_storage = invite.role == MachineRole::Storage;
    if !is_storage && (invite.zone.is_some() || invite.site.is_some() || invite.node_id.is_some()) {
        return Err(Failure::new(Exit::Usage, "a mail host has no --zone, --site or --node-id"));
    }
    let host = invite.host.to_ascii_lowercase();
    Ok(InviteRequest {
        host: if is_storage { with_port(&host) } else { host },
        is_storage,
        node_id: invite.node_id,
        zone: invite.zone.clone(),
        site: invite.site.clone(),
    })
}

/// Writes the settings that a standalone server lacks, with the operator's consent. Returns the server's address.
fn open_port(
    path: &Path,
    settings: &Settings,
    invite: &InviteArguments,
    advertised: &str,
) -> Result<String, Failure> {
    let address = match &invite.own_address {
        Some(given) => with_port(given),
        None if advertised.is_empty() => with_port(&host::name()),
        None => advertised.to_owned(),
    };
    let mut changes =
        vec![("cluster.advertise", edit::string(&address)), ("cluster.seeds", edit::list([&address]))];
    changes.extend(invite.own_zone.as_deref().map(|zone| ("cluster.zone", edit::string(zone))));
    if settings.listen.rpc.is_empty() {
        changes.push(("listen.rpc", rpc_listeners(&address)));
    }
    let mut file = SettingsFile::read(path)?;
    let mut question = format!(
        "This server becomes the first node of a cluster, and keeps its mail. These settings in {} open its port:",
        path.display()
    );
    for (key, value) in &changes {
        file.set(key, value);
        question = format!("{question}\n  {key} = {value}");
    }
    invite.consent.obtain(&mut TerminalPrompt, &question, Answer::Open("yes")).map_err(|error| {
        Failure::new(Exit::Usage, error.line())
            .advise("nothing was changed; a standalone server must first open the cluster's port")
    })?;
    file.save()?;
    output::print_error(&format!(
        "changed {}; other machines will reach this server at {address}",
        path.display()
    ));
    output::print_error(RESTART);
    Ok(address)
}
