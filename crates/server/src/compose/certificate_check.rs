//! Reloads certificates and the cluster secret, periodically and on a signal.

use host::exit::Failure;
use pki::Certificates;
use sasl::HashParameters;
use storage_node::Node;
use tls::Reload;

/// Rereads the files and hands changes to their users. Both methods block.
#[derive(Clone)]
pub struct CertificateCheck {
    /// The process's certificates.
    pub certificates: Certificates,
    /// The local storage node, which signs session tokens.
    pub node: Option<Node>,
    /// Hash parameters for the decoy credentials of unknown users.
    pub hash: HashParameters,
}

impl CertificateCheck {
    /// Runs the periodic check.
    pub fn poll(&self) -> Reload {
        let outcome = self.certificates.poll();
        self.reload_keys();
        outcome
    }

    /// Runs a check on the operator's request, logging every problem again.
    pub fn reload(&self) -> Reload {
        let outcome = self.certificates.reload();
        self.reload_keys();
        outcome
    }

    fn reload_keys(&self) {
        let Some(node) = &self.node else { return };
        let Some(keys) = self.certificates.new_keys() else {
            return;
        };
        let taken = keys.tokens().and_then(|(signer, trusted)| {
            node.replace_keys(trusted, signer, keys.decoy(self.hash)?);
            Ok::<_, Failure>(())
        });
        match taken {
            Ok(()) => tracing::info!("reloaded the cluster secret"),
            Err(failure) => {
                let reason = failure.lines().join("; ");
                tracing::error!(reason, "failed to load the new cluster secret; keeping the current one");
            }
        }
    }
}
