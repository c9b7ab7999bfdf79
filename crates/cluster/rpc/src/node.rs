//! The ports of a storage node over gRPC. Each module has the client and the server of one port.

mod admin;
mod changes;
mod chunks;
mod delivery;
mod emails;
mod login;
mod mail;
mod restore;
mod scripts;
mod subscriptions;
mod support;
mod tenants;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::ports::{Caller, StorageNode};
use mailstore::{AccountId, DecodeError, SessionId};
use proto_convert::{decode, encode, messages};

use crate::call::{Channel, Context, ExclusiveChannel, SharedStream, serve_shared_stream};
use crate::generated::node as proto;
use crate::multiplexer::Multiplexer;
use crate::transport::{Dialer, Services};
use crate::wire::{Wire, required_fields, wrappers};
use subscriptions::Subscriptions;

/// Timeout for a call. A caller with a longer deadline retries.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for calls that read many headers, or move messages from another group or server. Matches how long a node
/// tries to fetch them.
const SLOW_CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a received gRPC message. Response chunks are far smaller, except for the summary of a message with
/// thousands of parts and addresses.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Methods that are not served, because no supported release calls them. `proto/baseline.json` keeps their names reserved.
const _: [&str; 3] = [proto::mail::SUBMIT.path, proto::mail::WATCH.path, proto::login::NOTICES.path];

/// Registers a storage node's services: mail and login for proxies, delivery for the `lmtp` role, and administration
/// for administrators and other storage nodes.
pub fn serve_node(services: &mut Services, node: Arc<dyn StorageNode>) {
    mail::serve(services, Arc::clone(&node) as _);
    changes::serve(services, Arc::clone(&node) as _);
    scripts::serve(services, &node);
    emails::routes(services, Arc::clone(&node) as _);
    subscriptions::serve(services, Arc::clone(&node));
    upload::serve(services, Arc::clone(&node));
    login::serve(services, Arc::clone(&node));
    delivery::routes(services, Arc::clone(&node) as _);
    support::routes(services, Arc::clone(&node) as _);
    tenants::routes(services, Arc::clone(&node) as _);
    admin::serve(services, node);
    serve_shared_stream(services);
}

/// Implements a storage node's ports over gRPC. Requests and bulk content use separate connections to avoid
/// head-of-line blocking.
#[derive(Clone)]
pub struct NodeClient {
    // On the connection for requests.
    requests: Channel,
    slow: Channel,
    /// For searches and filters: one message may take long, and the node bounds the whole command.
    untimed: Channel,
    checks: SharedStream,
    changes: Changes,
    subscriptions: Subscriptions,

    // On the connections for bulk content.
    bulk: Channel,
    bulk_calls: SharedStream,
    bulk_changes: Changes,
    imports: Channel,

    /// For streams that are read at an administrator's pace.
    listings: ExclusiveChannel,
}

/// Changes multiplexed over one stream.
type Changes = Multiplexer<proto::ChangeEnvelope, proto::ChangeAnswer>;

impl NodeClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let untimed = Channel::new(dialer.channel()).response_bytes_max(MESSAGE_BYTES_MAX);
        let requests = untimed.clone().reporting_unreachable().timeout(CALL_TIMEOUT);
        let imports = Channel::striped(dialer.for_bulk(Dialer::channel))
            .reporting_unreachable()
            .timeout(SLOW_CALL_TIMEOUT);
        let bulk = imports.clone().response_bytes_max(MESSAGE_BYTES_MAX).timeout(CALL_TIMEOUT);
        let dialer = dialer.clone();
        let listing = move || {
            Channel::new(dialer.quiet_channel())
                .response_bytes_max(MESSAGE_BYTES_MAX)
                .reporting_unreachable()
                .timeout(CALL_TIMEOUT)
        };
        Self {
            listings: ExclusiveChannel::new(listing),
            slow: requests.clone().timeout(SLOW_CALL_TIMEOUT),
            changes: Multiplexer::over(requests.clone(), proto::mail::EXCHANGE),
            checks: SharedStream::over(requests.clone()),
            bulk_calls: SharedStream::over(bulk.clone()),
            subscriptions: Subscriptions::default(),
            bulk_changes: Multiplexer::over(bulk.clone(), proto::mail::EXCHANGE),
            requests,
            untimed,
            bulk,
            imports,
        }
    }
}

/// What a request says about its [`Caller`]: everything but the presenter, which the connection's certificate names.
pub(crate) struct Claim {
    actor: AccountId,
    owner: AccountId,
    session: SessionId,
    token: Bytes,
    program: Option<Arc<String>>,
}

impl Claim {
    pub(crate) fn of(caller: &Caller) -> Self {
        Self {
            actor: caller.actor,
            owner: caller.owner,
            session: caller.session,
            token: caller.token.clone(),
            program: caller.program.clone(),
        }
    }

    fn presented_by(self, presenter: Arc<str>) -> Caller {
        Caller {
            actor: self.actor,
            owner: self.owner,
            session: self.session,
            token: self.token,
            program: self.program,
            presenter,
        }
    }
}

impl Context {
    /// Returns the caller of a session's call.
    fn caller(&self, claim: Claim) -> Caller {
        claim.presented_by(self.peer.name())
    }
}

impl Wire<proto::Caller> for Claim {
    fn to_wire(&self) -> proto::Caller {
        let Self { actor, owner, session, token, program } = self;
        let actor = &(actor != owner).then_some(*actor);
        encode!(Caller { owner => account, actor, session, token, program })
    }

    fn from_wire(wire: proto::Caller) -> Result<Self, DecodeError> {
        decode!(wire => Caller { owner => account, actor, session, token, program });
        let actor = Option::unwrap_or(actor, owner);
        Ok(Self { actor, owner, session, token, program })
    }
}

required_fields! {
    Claim => Caller: "caller";
}

messages! {
    () [()] => Empty {};
}

/// Only `mailbox_tree` has a prefix, and its row lists both fields.
impl<T: Wire<Option<proto::Caller>>> Wire<proto::CallerRequest> for T {
    fn to_wire(&self) -> proto::CallerRequest {
        proto::CallerRequest { caller: <T as Wire<Option<proto::Caller>>>::to_wire(self), name_prefix: None }
    }

    fn from_wire(wire: proto::CallerRequest) -> Result<Self, DecodeError> {
        <T as Wire<Option<proto::Caller>>>::from_wire(wire.caller)
    }
}

wrappers! {
    EncodedResponse { encoded: Bytes };
    SubmitResponse { encoded_reply: Bytes };
}
