//! Who may call a storage node, and what a session token grants (docs/internals/invariants.md, "Authorisation").

mod access_control;
mod renewal;
mod rotation;
mod tokens;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::server::PASSWORD;
use mailstore::address::Address;
use mailstore::ports::{Caller, ChannelBinding, LoginRequest, NodeLogin, SaslOutcome};
use mailstore::{AccountId, StoreError};
use rpc::{ClusterFiles, Dialer, NodeClient};
use tls::Clock;
use tokio::runtime::Runtime;

/// Starts a storage node and two proxies that reload their certificates only on SIGHUP.
fn cluster() -> Cluster {
    cluster_with("\"1h\"")
}

/// Starts the same cluster with the given certificate reload interval.
fn cluster_with(reload_interval: &str) -> Cluster {
    tls::init();
    let plan = Plan { nodes: 1, proxies: 2, namespaced: false, ..Plan::default() };
    Cluster::build(plan, |_, options| {
        options.set("storage", "groups", "1").set("tls", "reload_interval", reload_interval)
    })
}

fn runtime() -> Runtime {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime")
}

/// Returns the files of a certificate, and the CA that its holder trusts.
fn files(directory: &Path, name: &str, ca: &Path) -> ClusterFiles {
    ClusterFiles {
        authorities: ca.join("ca.pem"),
        chain: directory.join(format!("{name}.pem")),
        key: directory.join(format!("{name}.key")),
    }
}

/// Returns a dialer for the storage node that authenticates with `files`.
fn dialer(cluster: &Cluster, files: ClusterFiles) -> Dialer {
    let identity = tls::ClusterTls::load(files, Clock::system()).expect("a certificate and its key");
    let address = cluster.addresses.first().expect("invariant: one node");
    Dialer::any_storage(address.to_string(), Arc::new(identity))
}

/// Returns a client of the storage node with the identity of a cluster process.
fn as_process(cluster: &Cluster, name: &str) -> NodeClient {
    let ca = cluster.ca();
    NodeClient::new(&dialer(cluster, files(&ca, name, &ca)))
}

fn login_request(proxy: &str, user: &str) -> LoginRequest {
    LoginRequest {
        user: user.to_owned(),
        mechanism: "PLAIN".to_owned(),
        protocol: "imap",
        peer: IpAddr::from([127, 0, 0, 1]),
        peer_is_shared: false,
        secure: true,
        binding: ChannelBinding::default(),
        proxy: proxy.into(),
        certificate: None,
        handoff_token: None,
        supports_passthrough: false,
        default_backend: None,
        program: None,
    }
}

/// Attempts a login. A node may reject it as late as the first message.
async fn attempt(
    node: &NodeClient,
    account: Option<AccountId>,
    request: LoginRequest,
    password: &str,
) -> Result<SaslOutcome, StoreError> {
    let message = format!("\0{}\0{password}", request.user);
    let mut exchange = node.begin_login_at(account, request).await?;
    exchange.respond(message.into()).await
}

/// Logs in as a proxy and returns the session's caller.
async fn log_in(node: &NodeClient, proxy: &str, user: &str) -> Caller {
    let address = Address::parse(user).expect("an address");
    let record = node.address_record(&address).await.expect("a response");
    let account = record.map(|record| record.account);
    match attempt(node, account, login_request(proxy, user), PASSWORD).await {
        Ok(SaslOutcome::Success { login, .. }) => login.caller(),
        other => cluster_tests::log::fail(&format!("refused: {other:?}")),
    }
}
