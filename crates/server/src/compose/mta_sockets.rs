//! The sockets that MTAs connect to: LMTP, recipient lookups and SASL for submission.

use std::net::SocketAddr;
use std::os::unix::fs::chown;
use std::path::PathBuf;

use host::exit::{Exit, Failure, OrExit};
use host::listener_status::ListenerStatus;
use host::service_user::group_number;
use host::tcp_socket::{Socket, addresses, bind_all};
use host::unix_socket;
use listener::Listener;
use settings::{Listen, Role};
use tokio::net::UnixListener;

use super::ProcessContext;
use super::listeners::named;
use super::tasks::Tasks;

const SOCKET_MODE: u32 = 0o660;

/// A service for MTAs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MtaProtocol {
    Lmtp,
    Lookup,
    Sasl,
}

/// The bound sockets of one service, not yet accepting.
pub struct MtaSockets {
    network: Vec<Socket>,
    local: Option<UnixListener>,
}

impl MtaProtocol {
    /// Returns the service's name in the settings.
    fn name(self) -> &'static str {
        match self {
            Self::Lmtp => "lmtp",
            Self::Lookup => "lookup",
            Self::Sasl => "sasl",
        }
    }

    /// Returns the role that provides the service, which is the role authorized for its storage calls.
    fn role(self) -> Role {
        match self {
            Self::Lmtp | Self::Lookup => Role::Lmtp,
            Self::Sasl => Role::Proxy,
        }
    }

    fn endpoints(self, listen: &Listen) -> (&[SocketAddr], Option<&PathBuf>) {
        match self {
            Self::Lmtp => (&listen.lmtp, listen.lmtp_socket.as_ref()),
            Self::Lookup => (&listen.lookup, listen.lookup_socket.as_ref()),
            Self::Sasl => (&listen.sasl, listen.sasl_socket.as_ref()),
        }
    }

    /// Returns the path of the Unix socket.
    pub fn socket(self, context: &ProcessContext) -> Option<PathBuf> {
        if !context.has_role(self.role()) {
            return None;
        }
        let (_, path) = self.endpoints(&context.settings.listen);
        path.map(|path| context.data.join(path))
    }

    /// Creates the Unix socket, accessible to its owner and one group. This must be the local MTA's primary group,
    /// because Postfix drops its supplementary groups.
    fn listen(
        self,
        context: &ProcessContext,
        listener_status: &ListenerStatus,
    ) -> Result<Option<UnixListener>, Failure> {
        let Some(path) = self.socket(context) else {
            return Ok(None);
        };
        let setting = format!("listen.{}_socket", self.name());
        let listener = unix_socket::listen(&path, SOCKET_MODE);
        let listener = listener.or_exit(Exit::CannotCreate, named(&setting, &path))?;
        if let Some(group) = &context.settings.listen.lmtp_socket_group {
            let given = group_number(group).and_then(|group| chown(&path, None, Some(group)));
            let setting = format!("settings: `listen.lmtp_socket_group` ({group})");
            given.or_exit(Exit::Config, setting)?;
        }
        listener_status.open(self.name(), path.display());
        Ok(Some(listener))
    }
}

impl MtaSockets {
    /// Binds the sockets if the process has the service's role.
    ///
    /// # Errors
    ///
    /// Names the address or socket that could not be bound.
    pub fn open(
        context: &ProcessContext,
        purpose: MtaProtocol,
        listener_status: &ListenerStatus,
    ) -> Result<Self, Failure> {
        let listen = &context.settings.listen;
        let (addresses, _) = purpose.endpoints(listen);
        let addresses = if context.has_role(purpose.role()) { addresses } else { &[] };
        Ok(Self {
            network: bind_all(purpose.name(), addresses, listen.backlog, listener_status)?,
            local: purpose.listen(context, listener_status)?,
        })
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        addresses(&self.network)
    }

    /// Serves each socket as soon as its address is assigned to the machine.
    pub fn serve<S, F>(self, tasks: &mut Tasks, serve: S)
    where
        S: Fn(Listener) -> F + Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        if let Some(listener) = self.local {
            let served = serve(Listener::Unix(listener));
            tasks.spawn(async move {
                served.await;
                Ok(())
            });
        }
        for socket in self.network {
            tasks.spawn_accept_loop(socket, serve.clone());
        }
    }
}
