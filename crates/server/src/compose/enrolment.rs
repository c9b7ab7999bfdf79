//! A storage node's side of invitations and renewals: it decides with the topology, and `pki` signs.

pub(super) mod renewing;
mod settings_transfer;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use audit::{Actor, Entry};
use host::exit::Failure;
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use pki::Certificates;
use router::TopologyAccess;
use rpc::{
    EnrolmentError, EnrolmentHandler, InviteRequest, IssuedInvitation, JoinGrant, JoinRequest, RenewRequest,
    Renewal,
};
use settings::Settings;
use tls::{NodeName, PeerIdentity, Role};
use topology::{Command, EnrolmentStep, FeatureLevel, Invitation, NodeState, Rejection, Topology, codec};

use super::ProcessContext;
use super::joining::advertised_address;
use super::static_topology::node_name;
use crate::machine::Machine;

/// How long an invitation lasts.
const INVITATION_MILLIS: u64 = 60 * 60 * 1000;
/// The size of the secret by which a new machine is recognised.
const SECRET_BYTES: usize = 32;

/// The enrolment service of a storage node.
pub(super) struct Enrolment {
    name: NodeName,
    settings: Arc<Settings>,
    /// The directory of the settings file.
    settings_directory: Option<PathBuf>,
    certificates: Certificates,
    access: TopologyAccess,
    /// The last request of each process that has called since this node started.
    reports: Mutex<BTreeMap<String, RenewRequest>>,
}

impl Enrolment {
    pub(super) fn new(
        context: &ProcessContext,
        access: TopologyAccess,
        settings_file: Option<&Path>,
    ) -> Self {
        let settings_file = settings_file.and_then(|file| std::path::absolute(file).ok());
        Self {
            name: context.name.clone(),
            settings: Arc::new(context.settings.clone()),
            settings_directory: settings_file.and_then(|file| file.parent().map(Path::to_owned)),
            certificates: context.certificates.clone(),
            access,
            reports: Mutex::default(),
        }
    }

    fn topology(&self) -> Result<Arc<Topology>, EnrolmentError> {
        self.access
            .known()
            .get()
            .ok_or_else(|| EnrolmentError::Unavailable("the cluster has not started yet".to_owned()))
    }

    async fn submit(&self, step: EnrolmentStep) -> Result<(), EnrolmentError> {
        match self.access.submit_and_learn(&Command::Enrol(step)).await {
            Ok(reply) => reply.map_err(refused),
            Err(error) => Err(EnrolmentError::Unavailable(error.to_string())),
        }
    }

    async fn create_invitation(&self, request: InviteRequest) -> Result<IssuedInvitation, EnrolmentError> {
        let topology = self.topology()?;
        if topology.feature_level < FeatureLevel::INVITATIONS {
            return Err(refused(
                "invitations need a finished upgrade; run `facteur cluster finalize-upgrade` first",
            ));
        }
        let name = name_for(&request, &topology)?;
        let id = format!("{:032x}", u128::from_le_bytes(host::random()));
        let certified: NodeName = id.parse().expect("invariant: hexadecimal digits are a name");
        let certificates = self.certificates.clone();
        let (authorities, issued) =
            blocking(move || certificates.invitation(certified, Duration::from_millis(INVITATION_MILLIS)))
                .await?;
        let now = Machine::steady();
        let invitation = Invitation {
            id,
            name: name.clone(),
            address: request.is_storage.then_some(request.host),
            zone: request.zone,
            site: request.site,
            expires: Timestamp(now.0 + INVITATION_MILLIS),
            redeemed_by: None,
        };
        self.submit(EnrolmentStep::Invite { invitation, now }).await?;
        Ok(IssuedInvitation {
            name,
            address: advertised_address(&self.settings).map_err(failed)?,
            authorities,
            certificate: issued.chain,
            key: issued.key.to_string(),
        })
    }

    async fn redeem(&self, id: &str, request: JoinRequest) -> Result<JoinGrant, EnrolmentError> {
        if request.secret.len() != SECRET_BYTES {
            return Err(refused("the machine's secret is malformed"));
        }
        let machine = blake3::hash(&request.secret).to_string();
        self.submit(EnrolmentStep::Redeem { id: id.to_owned(), machine, now: Machine::steady() }).await?;
        let topology = self.topology()?;
        let Some(invitation) = topology.enrolment.invitation(id).cloned() else {
            return Err(EnrolmentError::Unavailable(
                "this storage node has not learnt of the invitation yet".to_owned(),
            ));
        };
        let name: NodeName = invitation.name.parse().map_err(refused)?;
        let certificates = self.certificates.clone();
        let settings = Arc::clone(&self.settings);
        let directory = self.settings_directory.clone();
        blocking(move || {
            let is_storage = invitation.address.is_some();
            let credentials = if is_storage {
                certificates.storage_credentials()?
            } else {
                certificates.mail_host_credentials(&name, &request.public_keys)?
            };
            let (settings, files) =
                settings_transfer::for_machine(&settings, directory.as_deref(), &invitation, &topology)?;
            let topology = is_storage.then(|| codec::encode_topology(&topology));
            Ok(JoinGrant { name: invitation.name, settings, files, credentials, topology })
        })
        .await
    }
}

#[async_trait]
impl EnrolmentHandler for Enrolment {
    async fn invite(
        &self,
        actor: &Actor,
        request: InviteRequest,
    ) -> Result<IssuedInvitation, EnrolmentError> {
        let role = if request.is_storage { "storage" } else { "mail" };
        let machine = format!("{} {role}", request.host);
        let issued = self.create_invitation(request).await;
        let name = issued.as_ref().map_or("", |issued| issued.name.as_str());
        Entry::new(actor, "node_invite")
            .with_detail(format!("{machine} {name}").trim_end())
            .finish_with(&issued);
        issued
    }

    async fn join(&self, actor: &Actor, id: &str, request: JoinRequest) -> Result<JoinGrant, EnrolmentError> {
        let grant = self.redeem(id, request).await;
        let topology = self.topology()?;
        let name = topology.enrolment.invitation(id).map_or(id, |invitation| invitation.name.as_str());
        Entry::new(actor, "node_join").with_detail(name).finish_with(&grant);
        grant
    }

    async fn renew(
        &self,
        actor: &Actor,
        caller: &PeerIdentity,
        request: RenewRequest,
    ) -> Result<Renewal, EnrolmentError> {
        let topology = self.topology()?;
        let name = caller.node.as_str();
        if is_refused(name, &topology) {
            return Err(refused(Rejection::NameRefused));
        }
        let is_member = topology.node_named(name).is_some();
        if caller.role == Role::Storage && !is_member {
            return Err(refused(Rejection::NoSuchNode));
        }
        self.reports.lock().insert(name.to_owned(), request.clone());
        let certificates = self.certificates.clone();
        let identity = caller.clone();
        let renewal = blocking(move || certificates.renew_for(&identity, &request)).await?;
        if renewal.certificates.is_empty() && renewal.ca_key.is_none() {
            return Ok(renewal);
        }
        let is_recorded = is_member || topology.enrolment.mail_hosts.contains(name);
        if !is_recorded && topology.feature_level >= FeatureLevel::INVITATIONS {
            self.submit(EnrolmentStep::AddMailHost(name.to_owned())).await?;
        }
        let action = if renewal.ca_key.is_some() { "ca_key_fetch" } else { "certificate_renew" };
        Entry::new(actor, action).with_detail(name).finish(audit::Outcome::Ok, None);
        Ok(renewal)
    }

    async fn lagging(&self) -> Result<Vec<String>, EnrolmentError> {
        let topology = self.topology()?;
        let mut reports = self.reports.lock().clone();
        let certificates = self.certificates.clone();
        let own = self.name.clone();
        blocking(move || {
            // The other processes are about to rely on this node's having taken the last step.
            certificates.poll();
            reports.insert(own.to_string(), certificates.renew_request(&own)?);
            let members =
                topology.nodes.values().filter(|node| node.state != NodeState::Lost).map(|node| &node.name);
            let known: BTreeSet<&String> =
                members.chain(&topology.enrolment.mail_hosts).chain(reports.keys()).collect();
            let mut lagging = Vec::new();
            for name in known {
                let is_gone = name.starts_with("node-") && topology.node_named(name).is_none();
                if is_gone || is_refused(name, &topology) {
                    continue;
                }
                if !reports.get(name).map_or(Ok(false), |report| certificates.has_caught_up(report))? {
                    lagging.push(name.clone());
                }
            }
            Ok(lagging)
        })
        .await
    }
}

fn is_refused(name: &str, topology: &Topology) -> bool {
    topology.enrolment.refused.contains(name) || topology.blocked_nodes.contains(name)
}

/// Returns the name of the process that an invitation gives.
fn name_for(request: &InviteRequest, topology: &Topology) -> Result<String, EnrolmentError> {
    if !request.is_storage {
        if request.host.parse::<NodeName>().is_err() || request.host.starts_with("node-") {
            return Err(refused(
                "a mail host's name has lower-case letters, digits, hyphens and dots, and does not begin with `node-`",
            ));
        }
        return Ok(request.host.clone());
    }
    if !request
        .host
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
    {
        return Err(refused("a storage node's address is HOST:PORT"));
    }
    if let Some(member) =
        topology.nodes.values().find(|node| node.state != NodeState::Lost && node.address == request.host)
    {
        let name = &member.name;
        return Err(refused(format!(
            "{name} has this address; run `facteur node replace {name}` first if its disk is lost"
        )));
    }
    let earlier = topology
        .enrolment
        .invitations
        .values()
        .find(|earlier| earlier.address.as_ref() == Some(&request.host));
    Ok(match (request.node_id, earlier) {
        (Some(id), _) => node_name(id),
        (None, Some(earlier)) => earlier.name.clone(),
        (None, None) => node_name(topology.unused_node_number()),
    })
}

/// Runs work that reads or writes files.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, EnrolmentError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome.map_err(failed),
        Err(error) => Err(EnrolmentError::Unavailable(error.to_string())),
    }
}

fn failed(failure: Failure) -> EnrolmentError {
    EnrolmentError::Refused(failure.lines().join("; "))
}

fn refused(reason: impl ToString) -> EnrolmentError {
    EnrolmentError::Refused(reason.to_string())
}
