//! Asks a storage node that sent no report why it takes no part.

use std::time::Duration;

use log_lines::with_causes;
use rpc::{Absence, AddressBook, Dialer, DirectoryClient, RpcError};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the cause, if something runs at the node's address.
pub(super) async fn find(node: String, dialer: Dialer) -> Option<Absence> {
    // A former address may not respond, which would hide the failure at this one.
    let dialer = dialer.with_address_book(&AddressBook::default());
    let absence = |is_blank, handshake| Absence { node: node.clone(), is_blank, handshake };
    let client = DirectoryClient::new(&dialer);
    let probe = dialer.probe();
    let asked = async {
        tokio::select! {
            Ok(description) = client.describe() => description.blank.then(|| absence(true, None)),
            Err(error @ (RpcError::Tls(_) | RpcError::CertificateRejected(_))) = probe => Some(absence(false, Some(with_causes(&error)))),
            else => None,
        }
    };
    tokio::time::timeout(TIMEOUT, asked).await.ok()?
}
