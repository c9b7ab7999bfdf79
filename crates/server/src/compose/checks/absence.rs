//! Asks a storage node that sent no report why it takes no part.

use std::time::Duration;

use host::exit::chain;
use rpc::{Absence, Dialer, DirectoryClient, RpcError};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the cause, if something runs at the node's address.
pub(super) async fn find(node: String, dialer: Dialer) -> Option<Absence> {
    let asked = async {
        let (is_blank, handshake) = match DirectoryClient::new(&dialer).describe().await {
            Ok(description) => (description.blank, None),
            Err(_) => match dialer.probe().await {
                Err(error @ (RpcError::Tls(_) | RpcError::CertificateRejected(_))) => {
                    (false, Some(chain(&error)))
                }
                _ => (false, None),
            },
        };
        (is_blank || handshake.is_some()).then_some(Absence {
            node,
            is_blank,
            handshake,
        })
    };
    tokio::time::timeout(TIMEOUT, asked).await.ok()?
}
