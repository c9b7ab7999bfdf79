//! Connects to the administration service.

use std::path::{Path, PathBuf};

use clap::Args;
use rpc::{AdminClient, ClusterFiles, Dialer};

use crate::cluster_service::{RemoteCluster, Services};

use crate::error::CliError;

/// Set on each option, because `next_help_heading` would also apply to the options that follow these.
const HEADING: &str = "Connection";

/// Options for connecting to the administration service. `--server` takes precedence over the socket.
#[derive(Clone, Debug, Default, Args)]
pub struct ConnectionArguments {
    /// Unix socket of the administration service
    #[arg(long, help_heading = HEADING, value_name = "PATH", env = "FACTEUR_ADMIN_SOCKET", global = true)]
    pub socket: Option<PathBuf>,
    /// Connect to this storage node over mutual TLS instead of the socket
    #[arg(long, help_heading = HEADING, value_name = "HOST:PORT", global = true)]
    pub server: Option<String>,
    /// CA certificates of the cluster (PEM)
    #[arg(long, help_heading = HEADING, value_name = "FILE", requires = "server", global = true)]
    pub ca: Option<PathBuf>,
    /// Administrator's client certificate (PEM)
    #[arg(long, help_heading = HEADING, value_name = "FILE", requires = "server", global = true)]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM)
    #[arg(long, help_heading = HEADING, value_name = "FILE", requires = "server", global = true)]
    pub key: Option<PathBuf>,
}

/// The gRPC clients of one connection.
pub struct Clients {
    administration: AdminClient,
    cluster: RemoteCluster,
}

impl Clients {
    /// Returns the services that commands run against.
    #[must_use]
    pub fn services(&self) -> Services<'_> {
        Services {
            administration: &self.administration,
            cluster: &self.cluster,
            backups: &self.administration,
        }
    }

    /// Returns the client for import and export.
    #[must_use]
    pub fn mail(&self) -> AdminClient {
        self.administration.clone()
    }
}

impl ConnectionArguments {
    /// Connects to the service, at `socket` unless the options name another endpoint.
    ///
    /// # Errors
    ///
    /// Fails if the service is unreachable or the certificate files are unusable.
    pub async fn connect(&self, socket: &Path) -> Result<Clients, CliError> {
        let dialer = self.dialer(socket)?;
        // Probe first: a failed call would only report an unknown outcome.
        dialer.probe().await.map_err(|source| match self.server {
            Some(_) => CliError::Connection(source),
            None => CliError::Socket { path: self.socket.as_deref().unwrap_or(socket).to_owned(), source },
        })?;
        Ok(Clients { administration: AdminClient::new(&dialer), cluster: RemoteCluster::new(&dialer) })
    }

    /// Returns the dialer for the endpoint that [`Self::connect`] uses.
    ///
    /// # Errors
    ///
    /// Fails if the certificate files are unusable.
    pub fn dialer(&self, socket: &Path) -> Result<Dialer, CliError> {
        let Some(server) = &self.server else {
            let path = self.socket.as_deref().unwrap_or(socket);
            return Ok(Dialer::unix(path.to_owned()));
        };
        let file = |file: &Option<PathBuf>| file.clone().ok_or(CliError::CertificateMissing);
        let files =
            ClusterFiles { authorities: file(&self.ca)?, chain: file(&self.cert)?, key: file(&self.key)? };
        Ok(Dialer::administrator(server.clone(), files)?)
    }
}
