//! The admin API, `facteur.admin.v1`. It is public and typed so that third-party tools can use it; unlike the
//! inter-node services, it carries no internal encodings.
//!
//! The calls are declared in `administration`, `scripts`, `tenants`, `forwarding`, `support`, `backups`, `import` and `export`. The
//! other modules convert their messages.

mod accounts;
mod administration;
mod backends;
mod backups;
mod export;
mod forwarding;
mod import;
mod logins;
mod mailboxes;
mod nodes;
mod offload;
mod scripts;
mod support;
mod tenants;
#[cfg(test)]
mod tests;
mod transfers;
mod undelete;

use std::time::Duration;

use mailstore::ports::backup::Backups;
use mailstore::ports::{Administration, Export, Import};

use crate::call::{Channel, PerActor};
use crate::transport::{Dialer, Services};
use backups::OnceStarted;

/// Timeout for a call. It exceeds the time that the server spends trying to reach a leader, so that the server's more
/// specific error arrives first.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for listing or inspecting a backup, which may download the indexes of all accounts.
const INSPECT_TIMEOUT: Duration = Duration::from_mins(10);
/// Maximum size of a response in bytes. One may list thousands of mailboxes.
const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Registers the admin service for administrators, other storage nodes and the local socket.
pub fn serve_admin(services: &mut Services, administration: PerActor<dyn Administration>) {
    scripts::routes(services, administration.map(|port| port));
    forwarding::routes(services, administration.map(|port| port));
    support::routes(services, administration.map(|port| port));
    tenants::routes(services, administration.map(|port| port));
    administration::routes(services, administration);
}

/// Registers the backup service, with the same access rules as the admin service.
pub fn serve_backups(services: &mut Services, backups: PerActor<dyn Backups>) {
    backups::serve(services, backups);
}

/// Registers the import service, with the same access rules as the admin service.
pub fn serve_imports(services: &mut Services, import: PerActor<dyn Import>) {
    import::serve(services, import);
}

/// Registers the export service, with the same access rules as the admin service.
pub fn serve_exports(services: &mut Services, export: PerActor<dyn Export>) {
    export::routes(services, export);
}

/// Implements the administration ports over one gRPC connection.
#[derive(Clone)]
pub struct AdminClient {
    calls: Channel,
    /// For imports.
    messages: Channel,
    backups: OnceStarted,
    inspections: OnceStarted,
}

impl AdminClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let messages = Channel::new(dialer.channel()).reporting_unreachable().timeout(CALL_TIMEOUT);
        let calls = messages.clone().response_bytes_max(RESPONSE_BYTES_MAX);
        Self {
            backups: OnceStarted(calls.clone()),
            inspections: OnceStarted(calls.clone().timeout(INSPECT_TIMEOUT)),
            calls,
            messages,
        }
    }
}
