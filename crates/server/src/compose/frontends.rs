//! The services for clients and MTAs: IMAP, POP3, ManageSieve, JMAP, autoconfiguration, LMTP, recipient lookups and SASL.

use std::sync::Arc;

use accounts::AccountRouter;
use futures::future::{BoxFuture, join_all};
use host::exit::Failure;
use host::tcp_socket::Socket;
use http_server::HttpServer;
use imap_server::Proxy;
use line_protocol::{Service, ServiceParts};
use listener::{Load, OverloadSignal, Security};
use lmtp::{Lmtp, LmtpParts};
use logins::{LacksScramSignal, LoginOptions, PassthroughConnector};
use mailstore::ports::BackendDelivery;
use mta_services::{LoginParts, LookupParts, MtaService};
use observability::Metrics;
use opentelemetry::metrics::Meter;
use router::{Router, TopologyReceiver};
use settings::Role;
use storage_node::Node;
use tls::MailServer;

use super::clients::Clients;
use super::listeners::Listeners;
use super::tasks::Tasks;
use super::{ProcessContext, connections};
use crate::machine::Machine;
use crate::options;

/// The external services of this process.
#[derive(Default)]
pub struct Frontends {
    /// The client-facing certificate, if any service needs it.
    pub certificates: Option<Arc<MailServer>>,
    /// The REST API, which the storage role starts.
    pub api: Option<HttpServer>,
    imap: Option<(Proxy, Arc<MailServer>)>,
    pop3: Option<(Service, Arc<MailServer>)>,
    managesieve: Option<(Service, Arc<MailServer>)>,
    autoconfig: Option<(HttpServer, Arc<MailServer>)>,
    jmap: Option<(HttpServer, Arc<MailServer>)>,
    lmtp: Option<Lmtp>,
    /// Recipient lookups.
    lookups: Option<MtaService>,
    /// SASL for submission servers.
    sasl: Option<MtaService>,
    /// The routers to storage, which share one spool.
    routers: Vec<Router>,
    /// Tasks that keep the routers in sync with the topology.
    topology_watchers: Vec<BoxFuture<'static, ()>>,
}

/// The storage that the frontends use.
#[derive(Clone)]
pub struct StorageAccess<'a> {
    /// The local storage node, if any.
    pub local: Option<&'a Node>,
    /// The process's view of the topology.
    pub known: TopologyReceiver,
}

impl Frontends {
    /// Builds the frontends for the process's roles.
    ///
    /// # Errors
    ///
    /// Fails if a certificate is missing.
    pub fn open(
        context: &ProcessContext,
        access: &StorageAccess<'_>,
        clients: &Clients,
        metrics: Option<&Metrics>,
    ) -> Result<Self, Failure> {
        let mut frontends = Self::default();
        if !options::faces_clients(&context.settings) {
            return Ok(frontends);
        }
        let certificates = context.certificates.mail_server(&context.host)?;
        frontends.certificates = Some(Arc::clone(&certificates));
        if context.has_role(Role::Lmtp) {
            let backends = clients.backend_mail.clone().map(|relay| relay as _);
            let router = frontends.router(context, tls::Role::Lmtp, backends, access, metrics)?;
            frontends.lookups = Some(lookup_service(context, router.clone(), metrics));
            frontends.lmtp = Some(lmtp_role(context, router, metrics, &certificates));
        }
        if context.has_role(Role::Proxy) {
            let router = frontends.router(context, tls::Role::Proxy, None, access, metrics)?;
            let users = LoginServices {
                context,
                router: Arc::new(Router::clone(&router)),
                metrics,
                topology: access.known.clone(),
                backends: clients.backend_logins.clone().map(|connector| PassthroughConnector(connector)),
            };
            frontends.pop3 = Some((users.pop3(), Arc::clone(&certificates)));
            frontends.managesieve = Some((users.managesieve(), Arc::clone(&certificates)));
            frontends.jmap = Some((users.jmap(), Arc::clone(&certificates)));
            frontends.sasl = Some(users.submission());
            frontends.imap = Some((users.imap(), Arc::clone(&certificates)));
            let options = options::autoconfig::autoconfig(&context.settings, &context.host);
            let autoconfig = autoconfig::server(options, &meter(metrics, "autoconfig"));
            frontends.autoconfig = Some((autoconfig, certificates));
        }
        Ok(frontends)
    }

    /// Builds a role's router to the storage nodes, with optional passthrough delivery. `limits.spool_bytes_max`
    /// applies to all roles together.
    fn router(
        &mut self,
        context: &ProcessContext,
        role: tls::Role,
        backends: Option<Arc<dyn BackendDelivery>>,
        access: &StorageAccess<'_>,
        metrics: Option<&Metrics>,
    ) -> Result<AccountRouter, Failure> {
        let router = connections::router(context, role, access.local)?;
        let router = match backends {
            Some(backends) => router.map_router(|router| router.with_backend_delivery(backends)),
            None => router,
        };
        let router = match metrics {
            Some(metrics) => router.map_router(|router| router.with_meter(&metrics.meter("cluster"))),
            None => router,
        };
        let router = match self.routers.first() {
            Some(first) => router.map_router(|router| router.with_spool_of(first)),
            None => router,
        };
        let topology_watchers =
            connections::follow(context, role, &router, access.local, access.known.clone())?;
        self.topology_watchers.push(Box::pin(topology_watchers));
        self.routers.push(Router::clone(&router));
        Ok(router)
    }

    /// Returns the routers to storage, which share one spool.
    pub fn routers(&self) -> Vec<Router> {
        self.routers.clone()
    }

    /// Returns the load of each protocol that users connect to.
    pub fn loads(&self) -> impl Iterator<Item = &Load> {
        let line_protocols = [&self.pop3, &self.managesieve].into_iter().flatten();
        let imap = self.imap.iter().map(|(proxy, _)| proxy.load());
        imap.chain(line_protocols.map(|(service, _)| service.load()))
    }

    /// Spawns the topology watchers, and an accept loop for each socket of each service.
    pub fn serve(&mut self, listeners: Listeners, tasks: &mut Tasks) {
        for watcher in self.topology_watchers.drain(..) {
            tasks.spawn_until_stopped(watcher);
        }
        if let Some((proxy, certificates)) = &self.imap {
            for (socket, security) in with_tls_mode(listeners.imap, listeners.imaps, certificates) {
                let proxy = proxy.clone();
                tasks.spawn_accept_loop(socket, |listener| async move {
                    proxy.serve_listener(listener, security).await;
                });
            }
        }
        serve_line_protocol(self.pop3.as_ref(), listeners.pop3, listeners.pop3s, tasks);
        // ManageSieve has no implicit TLS port: clients would wait there for a greeting.
        serve_line_protocol(self.managesieve.as_ref(), listeners.managesieve, Vec::new(), tasks);
        serve_http(self.autoconfig.as_ref(), listeners.http, listeners.https, tasks);
        serve_http(self.jmap.as_ref(), listeners.jmap, listeners.jmaps, tasks);
        if let Some(lmtp) = self.lmtp.clone() {
            listeners.lmtp.serve(tasks, move |listener| {
                let lmtp = lmtp.clone();
                async move { lmtp.serve_listener(listener).await }
            });
        }
        for (service, sockets) in [(&self.lookups, listeners.lookup), (&self.sasl, listeners.sasl)] {
            if let Some(service) = service.clone() {
                sockets.serve(tasks, move |listener| {
                    let service = service.clone();
                    async move { service.serve_listener(listener).await }
                });
            }
        }
    }

    /// Shuts down all sessions gracefully, each service within its timeout.
    pub async fn shut_down(&self) {
        let imap = async {
            if let Some((proxy, _)) = &self.imap {
                proxy.shut_down().await;
            }
        };
        let line_protocols = [&self.pop3, &self.managesieve]
            .into_iter()
            .flatten()
            .map(|(service, _)| service)
            .map(Service::shut_down);
        let line_protocols = join_all(line_protocols);
        let http = [&self.autoconfig, &self.jmap].into_iter().flatten().map(|(server, _)| server);
        let http = join_all(http.chain(&self.api).map(HttpServer::shut_down));
        let lmtp = async {
            if let Some(lmtp) = &self.lmtp {
                lmtp.shut_down().await;
            }
        };
        let services = [&self.lookups, &self.sasl].into_iter().flatten();
        let services = join_all(services.map(MtaService::shut_down));
        tokio::join!(imap, line_protocols, http, lmtp, services);
    }
}

/// Spawns a service's accept loops on STARTTLS and implicit TLS sockets.
fn serve_line_protocol(
    service: Option<&(Service, Arc<MailServer>)>,
    plain: Vec<Socket>,
    secured: Vec<Socket>,
    tasks: &mut Tasks,
) {
    let Some((service, certificates)) = service else {
        return;
    };
    for (socket, security) in with_tls_mode(plain, secured, certificates) {
        let service = service.clone();
        tasks.spawn_accept_loop(socket, |listener| async move {
            service.serve_listener(listener, security).await;
        });
    }
}

/// Spawns the accept loops of an HTTP service, on sockets without and with TLS.
fn serve_http(
    service: Option<&(HttpServer, Arc<MailServer>)>,
    plain: Vec<Socket>,
    secured: Vec<Socket>,
    tasks: &mut Tasks,
) {
    let Some((server, certificates)) = service else {
        return;
    };
    let plain = plain.into_iter().map(|socket| (socket, Security::Plain));
    for (socket, security) in plain.chain(with_tls_mode(Vec::new(), secured, certificates)) {
        let server = server.clone();
        tasks.spawn_accept_loop(socket, |listener| async move {
            server.serve_listener(listener, security).await;
        });
    }
}

/// Pairs each socket with its TLS mode: STARTTLS for the first list, implicit TLS for the second.
fn with_tls_mode(
    plain: Vec<Socket>,
    secured: Vec<Socket>,
    certificates: &Arc<MailServer>,
) -> impl Iterator<Item = (Socket, Security)> {
    let starttls = move |socket| (socket, Security::StartTls(Arc::clone(certificates)));
    let implicit = move |socket| (socket, Security::Implicit(Arc::clone(certificates)));
    plain.into_iter().map(starttls).chain(secured.into_iter().map(implicit))
}

/// Shared inputs of the services that users log in to.
struct LoginServices<'a> {
    context: &'a ProcessContext,
    router: Arc<Router>,
    metrics: Option<&'a Metrics>,
    topology: TopologyReceiver,
    /// Passthrough to the backends, for users who have not been migrated.
    backends: Option<PassthroughConnector>,
}

impl LoginServices<'_> {
    fn imap(&self) -> Proxy {
        let mut options = options::proxy::proxy(&self.context.settings, self.context.name.as_str());
        self.connect(&mut options.logins);
        options.sieve_server = options::managesieve::url(&self.context.settings, &self.context.host);
        let mail = Arc::clone(&self.router);
        let logins = Arc::clone(&self.router);
        let proxy = Proxy::new(options, mail, logins, Arc::new(Machine)).with_overload_sign(self.overload());
        match self.metrics {
            Some(metrics) => proxy.with_meter(&metrics.meter("proxy")),
            None => proxy,
        }
    }

    fn pop3(&self) -> Service {
        let mut options = options::pop3::pop3(&self.context.settings, self.context.name.as_str());
        self.connect(&mut options.service.logins);
        pop3::service(options, Arc::clone(&self.router) as _, self.service_parts("pop3"))
    }

    fn managesieve(&self) -> Service {
        let mut options =
            options::managesieve::managesieve(&self.context.settings, self.context.name.as_str());
        self.connect(&mut options.service.logins);
        managesieve::service(options, Arc::clone(&self.router) as _, self.service_parts("managesieve"))
    }

    fn jmap(&self) -> HttpServer {
        let context = self.context;
        let topology = self.topology.clone();
        let parts = jmap::JmapParts {
            authentication: Arc::clone(&self.router) as _,
            mail: Arc::clone(&self.router) as _,
            emails: Arc::clone(&self.router) as _,
            scripts: Arc::clone(&self.router) as _,
            environment: Arc::new(Machine),
            has_reached_storage: Box::new(move || topology.borrow().is_some()),
        };
        let options = options::jmap::jmap(&context.settings, context.name.as_str(), &context.host);
        jmap::server(options, parts, &meter(self.metrics, "jmap"))
    }

    fn service_parts(&self, role: &'static str) -> ServiceParts {
        ServiceParts {
            authentication: Arc::clone(&self.router) as _,
            environment: Arc::new(Machine),
            overload: self.overload(),
            meter: meter(self.metrics, role),
        }
    }

    /// Returns the SASL service for submission servers.
    fn submission(&self) -> MtaService {
        let parts = LoginParts {
            authentication: Arc::clone(&self.router) as _,
            overload: self.overload(),
            meter: meter(self.metrics, "sasl"),
        };
        let settings = &self.context.settings;
        let mut logins = options::logins::logins(settings, self.context.name.as_str());
        self.connect(&mut logins);
        MtaService::logins(options::mta_services::service(settings), logins, parts)
    }

    /// Adds the parts of the login options that do not come from the settings.
    fn connect(&self, logins: &mut LoginOptions) {
        logins.backends.clone_from(&self.backends);
        if !self.context.settings.is_set("imap.announce_scram") {
            let topology = self.topology.clone();
            let lacks_scram = move || topology.borrow().as_ref().is_some_and(|known| known.lacks_scram);
            logins.lacks_scram = Some(LacksScramSignal(Arc::new(lacks_scram)));
        }
    }

    fn overload(&self) -> OverloadSignal {
        let router = Arc::clone(&self.router);
        Arc::new(move || router.is_overloaded())
    }
}

fn lmtp_role(
    context: &ProcessContext,
    router: AccountRouter,
    metrics: Option<&Metrics>,
    certificates: &Arc<MailServer>,
) -> Lmtp {
    let parts = LmtpParts {
        delivery: Arc::new(router),
        environment: Arc::new(Machine),
        starttls: Some(Arc::clone(certificates)),
        meter: meter(metrics, "lmtp"),
    };
    Lmtp::new(options::lmtp::lmtp(&context.settings, &context.host), parts)
}

fn lookup_service(context: &ProcessContext, router: AccountRouter, metrics: Option<&Metrics>) -> MtaService {
    let parts = LookupParts {
        directory: Arc::new(router.clone()),
        delivery: Arc::new(router),
        meter: meter(metrics, "lookup"),
    };
    let rules = options::mta_services::recipients(&context.settings);
    MtaService::lookups(options::mta_services::service(&context.settings), rules, parts)
}

pub fn meter(metrics: Option<&Metrics>, role: &'static str) -> Meter {
    metrics.map_or_else(|| opentelemetry::global::meter(role), |metrics| metrics.meter(role))
}
