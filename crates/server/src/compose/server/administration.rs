//! Serves administrators: the gRPC API, the REST API and the status page.

use std::sync::Arc;

use admin_access::TokenStore;
use admin_access::{Authority, Guard, Ports};
use admin_http::{ApiParts, TicketSigner};
use async_trait::async_trait;
use host::exit::Failure;
use host::tcp_socket::Socket;
use listener::Security;
use mailstore::StoreError;
use mailstore::time::Timestamp;
use replicas::Reporter;
use router::Router;
use router::TopologyAccess;
use rpc::{PerActor, ReplaceableServices, Services};
use sasl::ConsoleClaims;
use storage_node::{BackupService, Node};
use topology::Command;

use super::Server;
use crate::compose::checks::{Checks, StatusPage};
use crate::compose::topology_service::TopologyService;
use crate::compose::{frontends, gauges};
use crate::machine::Machine;
use crate::options;

impl Server {
    /// Serves both APIs and the status page, which only storage nodes offer.
    pub(super) fn serve_administration(
        &mut self,
        admin: &ReplaceableServices,
        api: Vec<Socket>,
        checks: &Arc<Checks>,
        page: &StatusPage,
        enrolment: Arc<dyn rpc::EnrolmentHandler>,
    ) -> Result<(), Failure> {
        let Some(storage) = &self.storage else {
            return Ok(());
        };
        let node = storage.node.clone();
        let replicas = storage.replicas.clone();
        let members = storage.members.clone();
        let router = self.following_router(Some(&node))?;
        let mut services = Services::default();
        let acting = router.clone().map_router(|router| router.with_topology(self.access.clone()));
        let backups = BackupService::new(node.clone(), acting.clone());
        let router = Arc::new(Router::clone(&router));
        let privileged = options::admin::privileged_accounts(&self.context.settings);
        let ports = Arc::new(Ports::new(
            move |agent, by| acting.acting_for(agent).attributed_to(by),
            Arc::new(backups),
            privileged,
        ));
        rpc::serve_backups(&mut services, for_site_admins(&ports, |guard| guard as _));
        rpc::serve_admin(&mut services, for_site_admins(&ports, |guard| guard as _));
        rpc::serve_imports(&mut services, for_site_admins(&ports, |guard| guard as _));
        rpc::serve_exports(&mut services, for_site_admins(&ports, |guard| guard as _));
        self.serve_rest_api(api, ports, router, node, page)?;
        let reporter = Arc::new(Reporter::new(replicas.clone()));
        if let Some(metrics) = &self.metrics {
            gauges::observe_silence(metrics, Arc::clone(&reporter));
        }
        services.add_topology(Arc::new(TopologyService::new(replicas, self.access.clone())));
        services.add_enrolment(enrolment);
        services.add_cluster_admin(Arc::clone(&reporter) as _);
        services.add_process_checks(Arc::clone(checks) as _);
        page.connect(Arc::clone(&reporter), Arc::clone(checks));
        admin.replace(services.for_members(members));
        let stop = self.tasks.stop_token();
        self.tasks.spawn_until_stopped(async move { reporter.probe_loop(stop).await });
        Ok(())
    }

    fn serve_rest_api(
        &mut self,
        sockets: Vec<Socket>,
        ports: Arc<Ports>,
        router: Arc<Router>,
        node: Node,
        page: &StatusPage,
    ) -> Result<(), Failure> {
        if sockets.is_empty() {
            return Ok(());
        }
        let Some(certificates) = &self.frontends.certificates else {
            return Ok(());
        };
        let known = self.access.known().clone();
        let console = &self.context.settings.console;
        let has_provider = console.enabled && console.client_id.is_some();
        let parts = ApiParts {
            ports,
            authentication: router,
            single_sign_on: if has_provider { self.clients.issuers.clone() } else { None },
            download_pace: node.download_pace(),
            tickets: Box::new(Tickets(node)),
            overview: Box::new(page.clone()),
            topology: Box::new(move || known.get()),
            tokens: Box::new(Tokens(self.access.clone())),
            environment: Arc::new(Machine),
        };
        let options =
            options::admin::api(&self.context.settings, self.context.name.as_str(), &self.context.host)?;
        let api = admin_http::server(options, parts, &frontends::meter(self.metrics.as_ref(), "api"));
        for socket in sockets {
            let api = api.clone();
            let security = Security::Implicit(Arc::clone(certificates));
            let access = self.access.clone();
            let name = self.context.name.clone();
            self.tasks.spawn_accept_loop(socket, |listener| async move {
                // The stored topology may hold tokens that were revoked while this node was down.
                access.poll_all(name.as_str()).await;
                api.serve_listener(listener, security).await;
            });
        }
        self.frontends.api = Some(api);
        Ok(())
    }
}

/// Returns a port for the callers of the gRPC API, who are all site administrators.
fn for_site_admins<P: ?Sized + 'static>(
    ports: &Arc<Ports>,
    as_port: fn(Arc<Guard>) -> Arc<P>,
) -> PerActor<P> {
    let ports = Arc::clone(ports);
    PerActor::new(move |actor| as_port(Arc::new(ports.guard(actor, Authority::SITE_ADMIN))))
}

/// Changes the API tokens in the topology.
struct Tokens(TopologyAccess);

#[async_trait]
impl TokenStore for Tokens {
    async fn submit(&self, command: Command) -> Result<Result<(), topology::Rejection>, StoreError> {
        self.0.submit_and_learn(&command).await
    }
}

/// Signs the console's tickets with the key of session tokens, and so follows its rotation.
struct Tickets(Node);

impl TicketSigner for Tickets {
    fn mint(&self, claims: &ConsoleClaims) -> Vec<u8> {
        self.0.tokens().mint_console_ticket(claims).into()
    }

    fn verify(&self, ticket: &[u8], now: Timestamp) -> Option<ConsoleClaims> {
        self.0.tokens().console_ticket(ticket, now)
    }
}
