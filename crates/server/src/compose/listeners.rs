//! The listeners, which are bound before recovery and served once everything runs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host::exit::{Exit, Failure, OrExit};
use host::listener_status::ListenerStatus;
use host::tcp_socket::{Socket, addresses, bind_all};
use host::unix_socket;
use rpc::Services;
use settings::Role;
use tls::ClusterTls;
use tokio_util::sync::CancellationToken;

use super::ProcessContext;
use super::addresses::Addresses;
use super::mta_sockets::{MtaProtocol, MtaSockets};

const ADMIN_SOCKET_MODE: u32 = 0o600;

/// Sockets that are bound, or waiting for their address, but not yet accepting. Early clients wait in the backlog.
pub struct Listeners {
    pub imap: Vec<Socket>,
    pub imaps: Vec<Socket>,
    pub pop3: Vec<Socket>,
    pub pop3s: Vec<Socket>,
    pub managesieve: Vec<Socket>,
    pub http: Vec<Socket>,
    pub https: Vec<Socket>,
    pub jmap: Vec<Socket>,
    pub jmaps: Vec<Socket>,
    pub api: Vec<Socket>,
    pub lmtp: MtaSockets,
    pub lookup: MtaSockets,
    pub sasl: MtaSockets,
    pub metrics: Vec<Socket>,
    pub rpc: Vec<RpcSocket>,
    pub admin: Vec<RpcSocket>,
    /// Listener states for the readiness check.
    pub listener_status: ListenerStatus,
}

/// A gRPC socket for other processes or administrators.
pub enum RpcSocket {
    /// Authenticated by mTLS.
    Tcp(Socket, Arc<ClusterTls>),
    /// Authorized by file permissions.
    Unix(rpc::Listener),
}

impl RpcSocket {
    /// Serves `services` until `stop`.
    pub async fn serve(self, services: Services, stop: CancellationToken) -> Result<(), Failure> {
        let listener = match self {
            Self::Tcp(socket, cluster) => match socket.listener(&stop).await {
                Some(listener) => rpc::Listener::Tcp(listener, cluster),
                None => return Ok(()),
            },
            Self::Unix(listener) => listener,
        };
        let served = listener.serve(services, stop).await;
        served.or_exit(Exit::TemporaryFailure, "gRPC listener")
    }
}

impl Listeners {
    /// Binds the listeners of the process's roles.
    ///
    /// # Errors
    ///
    /// Names the address that could not be bound.
    pub fn open(context: &ProcessContext) -> Result<Self, Failure> {
        let listen = &context.settings.listen;
        let listener_status = ListenerStatus::default();
        let bind = |purpose: &'static str, wanted: bool, addresses: &[SocketAddr]| {
            let addresses = if wanted { addresses } else { &[] };
            bind_all(purpose, addresses, listen.backlog, &listener_status)
        };
        let serves_users = context.has_role(Role::Proxy);
        let stores = context.has_role(Role::Storage);
        Ok(Self {
            imap: bind("imap", serves_users, &listen.imap)?,
            imaps: bind("imaps", serves_users, &listen.imaps)?,
            pop3: bind("pop3", serves_users, &listen.pop3)?,
            pop3s: bind("pop3s", serves_users, &listen.pop3s)?,
            managesieve: bind("managesieve", serves_users, &listen.managesieve)?,
            http: bind("http", serves_users, &context.settings.autoconfig.http)?,
            https: bind("https", serves_users, &context.settings.autoconfig.https)?,
            jmap: bind("jmap", serves_users, &context.settings.jmap.http)?,
            jmaps: bind("jmaps", serves_users, &context.settings.jmap.https)?,
            api: bind("api", stores, &listen.api)?,
            lmtp: MtaSockets::open(context, MtaProtocol::Lmtp, &listener_status)?,
            lookup: MtaSockets::open(context, MtaProtocol::Lookup, &listener_status)?,
            sasl: MtaSockets::open(context, MtaProtocol::Sasl, &listener_status)?,
            metrics: bind("metrics", true, &listen.metrics)?,
            rpc: with_mtls(context, bind("rpc", stores, &listen.rpc)?)?,
            admin: Self::admin(context, bind("admin", stores, &listen.admin)?, &listener_status)?,
            listener_status,
        })
    }

    /// Opens a storage node's admin listeners: a Unix socket for its owner, and TCP for administrators with
    /// certificates.
    fn admin(
        context: &ProcessContext,
        over_tcp: Vec<Socket>,
        listener_status: &ListenerStatus,
    ) -> Result<Vec<RpcSocket>, Failure> {
        let mut listeners = with_mtls(context, over_tcp)?;
        if let Some(path) = admin_socket(context) {
            let listener = unix_socket::listen(&path, ADMIN_SOCKET_MODE);
            let listener = listener.or_exit(Exit::CannotCreate, named("listen.admin_socket", &path))?;
            listener_status.open("admin", path.display());
            listeners.push(RpcSocket::Unix(rpc::Listener::Unix(listener)));
        }
        Ok(listeners)
    }

    /// Returns the bound addresses.
    pub fn addresses(&self, context: &ProcessContext) -> Addresses {
        Addresses {
            imap: addresses(&self.imap),
            imaps: addresses(&self.imaps),
            pop3: addresses(&self.pop3),
            pop3s: addresses(&self.pop3s),
            managesieve: addresses(&self.managesieve),
            http: addresses(&self.http),
            https: addresses(&self.https),
            jmap: addresses(&self.jmap),
            jmaps: addresses(&self.jmaps),
            api: addresses(&self.api),
            lmtp: self.lmtp.addresses(),
            lmtp_socket: MtaProtocol::Lmtp.socket(context),
            lookup: self.lookup.addresses(),
            lookup_socket: MtaProtocol::Lookup.socket(context),
            sasl: self.sasl.addresses(),
            sasl_socket: MtaProtocol::Sasl.socket(context),
            metrics: addresses(&self.metrics),
            admin_socket: admin_socket(context),
        }
    }
}

/// Formats a setting and its path as an error prefix.
pub fn named(setting: &str, path: &Path) -> String {
    format!("settings: `{setting}` ({})", path.display())
}

/// Returns the path of the admin socket.
pub fn admin_socket(context: &ProcessContext) -> Option<PathBuf> {
    if !context.has_role(Role::Storage) {
        return None;
    }
    context.settings.listen.admin_socket.as_ref().map(|path| context.data.join(path))
}

/// Adds mTLS to gRPC sockets.
fn with_mtls(context: &ProcessContext, sockets: Vec<Socket>) -> Result<Vec<RpcSocket>, Failure> {
    if sockets.is_empty() {
        return Ok(Vec::new());
    }
    let cluster = context.certificates.cluster(tls::Role::Storage, &context.name)?;
    let with_mtls = sockets.into_iter().map(|socket| RpcSocket::Tcp(socket, Arc::clone(&cluster)));
    Ok(with_mtls.collect())
}
