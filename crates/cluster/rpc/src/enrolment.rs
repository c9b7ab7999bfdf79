//! The enrolment service: invitations, joining, and the renewal of certificates.
//!
//! Most messages carry keys, so they do not implement `Debug`.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use audit::Actor;
use bytes::Bytes;
use proto_convert::messages;
use tls::PeerIdentity;
use tonic::{Code, Status};

use crate::call::{CallError, Channel, Context, Method, Payload, Service};
use crate::generated::node::{self as proto, enrolment};
use crate::transport::{Access, Dialer, Services};
use crate::wire::Wire;

/// Timeout of a call, which may wait for a change of the topology.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a response. That of `Join` may hold a passwd-file.
const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The machine to invite.
pub struct InviteRequest {
    /// The name of a mail host, or `host:port` of a storage node.
    pub host: String,
    /// Whether it is to be a storage node.
    pub is_storage: bool,
    /// The storage node's `cluster.node_id`, if the operator has chosen it.
    pub node_id: Option<u64>,
    /// The storage node's zone.
    pub zone: Option<String>,
    /// The storage node's site.
    pub site: Option<String>,
}

/// What a machine needs to call [`EnrolmentClient::join`].
pub struct IssuedInvitation {
    /// The name of the new process.
    pub name: String,
    /// The inviter's `host:port`; empty for a standalone server.
    pub address: String,
    /// The cluster's `ca.pem`.
    pub authorities: String,
    /// The client certificate.
    pub certificate: String,
    /// The client certificate's private key.
    pub key: String,
}

/// What a new machine sends with its invitation.
pub struct JoinRequest {
    /// Random, and the same whenever this machine repeats the call.
    pub secret: Bytes,
    /// The keys of a mail host's proxy, LMTP and server certificates.
    pub public_keys: Vec<Bytes>,
}

/// What a new machine gets.
pub struct JoinGrant {
    /// The name of the new process.
    pub name: String,
    /// The new process's settings.
    pub settings: Vec<JoinSetting>,
    /// The files that the settings name.
    pub files: Vec<JoinFile>,
    /// The files of `tls.ca_dir`.
    pub credentials: Vec<JoinFile>,
    /// The encoded topology, for a storage node.
    pub topology: Option<Bytes>,
}

/// One setting of a new machine.
pub struct JoinSetting {
    /// The setting's key.
    pub key: String,
    /// TOML, or with `is_file` a path below the directory of the settings file.
    pub value: String,
    /// Whether the setting names one of [`JoinGrant::files`], or a directory of them.
    pub is_file: bool,
}

/// One file of a new machine.
pub struct JoinFile {
    /// A relative path.
    pub name: String,
    /// The file's content.
    pub content: Bytes,
}

/// The certificates of a process.
#[derive(Clone)]
pub struct RenewRequest {
    /// The process's `ca.pem`.
    pub authorities: String,
    /// The certificates that it uses.
    pub certificates: Vec<String>,
    /// If it has the key of an outgoing CA, a certificate that it has issued for its name in the role `invited`.
    pub key_proof: Option<String>,
}

/// A storage node's answer to a [`RenewRequest`].
#[derive(Default)]
pub struct Renewal {
    /// The node's `ca.pem`; `None` if it has no CA key.
    pub authorities: Option<String>,
    /// The key of the issuing CA, for a valid proof.
    pub ca_key: Option<String>,
    /// The renewed certificates. Each has the subject and the key of one in the request.
    pub certificates: Vec<String>,
}

messages! {
    InviteRequest => InviteRequest { host, is_storage, node_id, zone, site };
    IssuedInvitation => InviteResponse { name, address, authorities, certificate, key };
    JoinRequest => JoinRequest { secret, public_keys };
    JoinGrant => JoinResponse { name, settings, files, credentials, topology };
    JoinSetting => JoinSetting { key, value, is_file };
    JoinFile => JoinFile { name, content };
    RenewRequest => RenewRequest { authorities, certificates, key_proof };
    Renewal => RenewResponse { authorities, ca_key, certificates };
}

/// Why a call of the enrolment service failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EnrolmentError {
    /// Repeating the call gives the same result.
    #[error("{0}")]
    Refused(String),
    /// A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl From<EnrolmentError> for CallError {
    fn from(error: EnrolmentError) -> Self {
        Self(match error {
            EnrolmentError::Refused(reason) => Status::failed_precondition(reason),
            EnrolmentError::Unavailable(cause) => Status::unavailable(cause),
        })
    }
}

impl From<Status> for EnrolmentError {
    fn from(status: Status) -> Self {
        match status.code() {
            Code::FailedPrecondition | Code::PermissionDenied => Self::Refused(status.message().to_owned()),
            Code::Unimplemented => {
                Self::Unavailable("the server is still starting, or runs an older version".to_owned())
            }
            _ => Self::Unavailable(status.message().to_owned()),
        }
    }
}

/// Handles enrolment calls on a storage node. The caller has passed the call's access rule.
#[async_trait]
pub trait EnrolmentHandler: Send + Sync + 'static {
    /// Creates an invitation.
    async fn invite(&self, actor: &Actor, request: InviteRequest)
    -> Result<IssuedInvitation, EnrolmentError>;

    /// Redeems the invitation with this ID.
    async fn join(&self, actor: &Actor, id: &str, request: JoinRequest) -> Result<JoinGrant, EnrolmentError>;

    /// Renews the caller's certificates that are due.
    async fn renew(
        &self,
        actor: &Actor,
        caller: &PeerIdentity,
        request: RenewRequest,
    ) -> Result<Renewal, EnrolmentError>;

    /// Names the processes for which the next step of a CA rotation has to wait.
    async fn lagging(&self) -> Result<Vec<String>, EnrolmentError>;
}

type Handler = Arc<dyn EnrolmentHandler>;

impl Services {
    /// Registers the enrolment service.
    pub fn add_enrolment(&mut self, handler: Arc<dyn EnrolmentHandler>) {
        Service::new(self, handler)
            .route(enrolment::INVITE, Access::Invitation, invite)
            .route(enrolment::JOIN, Access::Join, join)
            .route(enrolment::RENEW, Access::Renewal, renew)
            .route(enrolment::ROTATION, Access::Invitation, rotation);
    }
}

async fn invite(
    handler: Handler,
    context: Context,
    request: proto::InviteRequest,
) -> Result<proto::InviteResponse, CallError> {
    Ok(handler.invite(&context.peer.actor(), InviteRequest::from_wire(request)?).await?.to_wire())
}

async fn join(
    handler: Handler,
    context: Context,
    request: proto::JoinRequest,
) -> Result<proto::JoinResponse, CallError> {
    Ok(handler
        .join(&context.peer.actor(), &context.peer.name(), JoinRequest::from_wire(request)?)
        .await?
        .to_wire())
}

async fn renew(
    handler: Handler,
    context: Context,
    request: proto::RenewRequest,
) -> Result<proto::RenewResponse, CallError> {
    let caller =
        context.peer.certified().ok_or_else(|| Status::unauthenticated("connection has no certificate"))?;
    Ok(handler.renew(&context.peer.actor(), caller, RenewRequest::from_wire(request)?).await?.to_wire())
}

async fn rotation(
    handler: Handler,
    _: Context,
    _: proto::RotationRequest,
) -> Result<proto::RotationResponse, CallError> {
    Ok(proto::RotationResponse { lagging: handler.lagging().await? })
}

/// Enrolment client for one storage node. See [`EnrolmentHandler`] for the calls.
#[derive(Clone)]
pub struct EnrolmentClient {
    channel: Channel,
}

impl EnrolmentClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        Self { channel: Channel::new(dialer.quiet_channel()).response_bytes_max(RESPONSE_BYTES_MAX) }
    }

    /// Creates an invitation.
    pub async fn invite(&self, request: &InviteRequest) -> Result<IssuedInvitation, EnrolmentError> {
        let request: proto::InviteRequest = request.to_wire();
        decoded(self.call(enrolment::INVITE, request).await?)
    }

    /// Redeems the invitation with which the dialer authenticates.
    pub async fn join(&self, request: &JoinRequest) -> Result<JoinGrant, EnrolmentError> {
        let request: proto::JoinRequest = request.to_wire();
        decoded(self.call(enrolment::JOIN, request).await?)
    }

    /// Renews this process's certificates that are due.
    pub async fn renew(&self, request: &RenewRequest) -> Result<Renewal, EnrolmentError> {
        let request: proto::RenewRequest = request.to_wire();
        decoded(self.call(enrolment::RENEW, request).await?)
    }

    /// Names the processes for which the next step of a CA rotation has to wait.
    pub async fn lagging(&self) -> Result<Vec<String>, EnrolmentError> {
        Ok(self.call(enrolment::ROTATION, proto::RotationRequest {}).await?.lagging)
    }

    async fn call<Q: Payload, A: Payload>(
        &self,
        method: Method<Q, A>,
        request: Q,
    ) -> Result<A, EnrolmentError> {
        match tokio::time::timeout(CALL_TIMEOUT, self.channel.send(method, request)).await {
            Ok(response) => Ok(response?),
            Err(_) => Err(EnrolmentError::Unavailable(format!("no response within {CALL_TIMEOUT:?}"))),
        }
    }
}

fn decoded<T: Wire<P>, P>(wire: P) -> Result<T, EnrolmentError> {
    T::from_wire(wire).map_err(|error| EnrolmentError::Refused(format!("failed to decode response: {error}")))
}
