//! Access control: processes outside the cluster, and members that call another role's services.

use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use cluster_tests::cluster::{Cluster, plan};
use cluster_tests::server::PASSWORD;
use cluster_tests::{Program, Scratch, Server, wait};
use mailstore::address::Address;
use mailstore::ports::{NodeAdmin, NodeDelivery, NodeLogin};
use mailstore::{AccountId, GroupId, StoreError};
use rpc::{ClusterFiles, DirectoryClient, NodeClient, RaftCall, RaftClient, RaftFailure, RaftKind};
use tls::CertificatePem;
use tls::pki::{CertificateAuthority, Validity};
use tokio_stream::StreamExt;

use super::{as_process, attempt, cluster, dialer, files, login_request, runtime};

/// Makes a call that every cluster process may make.
async fn look_up_user(node: &NodeClient, cluster: &Cluster) -> Result<bool, StoreError> {
    let address = Address::parse(&cluster.access().user).expect("an address");
    node.address_record(&address).await.map(|record| record.is_some())
}

/// Returns a long-expired certificate from the cluster's own CA.
fn expired(cluster: &Cluster, scratch: &Scratch) -> ClusterFiles {
    let directory = cluster.ca();
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).expect("the CA's files");
    let ca =
        CertificateAuthority::from_pem(&CertificatePem { chain: read("ca.pem"), key: read("ca.key").into() });
    let validity = Validity {
        issued: UNIX_EPOCH + Duration::from_secs(1_500_000_000),
        lasts: Duration::from_secs(86_400),
    };
    let identity = "facteur://proxy/proxy-1".parse().expect("an identity");
    let issued = ca.and_then(|ca| ca.issue_role(&identity, validity));
    let issued = issued.expect("a certificate");
    let _chain = scratch.file("old.pem", &issued.chain);
    let _key = scratch.file("old.key", issued.key.as_bytes());
    files(scratch.path(), "old", &directory)
}

#[test]
fn foreign_and_expired_certificates_are_rejected() {
    let (cluster, scratch) = (cluster(), Scratch::new());
    let other = scratch.folder("other");
    plan::pki(&["init"], &other);
    plan::pki(&["issue", "proxy", "proxy-1"], &other);
    let of_another_ca = files(&other, "proxy-proxy-1", &cluster.ca());
    runtime().block_on(async {
        let known = as_process(&cluster, "proxy-proxy-1");
        assert_eq!(look_up_user(&known, &cluster).await, Ok(true), "a valid certificate is rejected");
        for files in [of_another_ca, expired(&cluster, &scratch)] {
            let shown = files.chain.display().to_string();
            let outsider = NodeClient::new(&dialer(&cluster, files));
            let result = look_up_user(&outsider, &cluster).await;
            // The node may close the connection before or after the call is sent.
            let is_cut_off = matches!(result, Err(StoreError::Unavailable(_) | StoreError::OutcomeUnknown));
            assert!(is_cut_off, "{shown}: {result:?}");
        }
    });
    let node = cluster.nodes.first().expect("invariant: one node");
    wait::until("a log line for each failed handshake", || {
        (node.output().matches("cluster handshake failed").count() >= 2).then_some(())
    });
}

/// The log line identifies the peer.
#[test]
fn repeated_handshake_failures_are_logged_once() {
    let (cluster, scratch) = (cluster(), Scratch::new());
    let files = expired(&cluster, &scratch);
    runtime().block_on(async {
        for _ in 0..20 {
            let outsider = NodeClient::new(&dialer(&cluster, files.clone()));
            assert!(look_up_user(&outsider, &cluster).await.is_err());
        }
    });
    let node = cluster.nodes.first().expect("invariant: one node");
    let output = node.output();
    let mut lines = output.lines().filter(|line| line.contains("cluster handshake failed"));
    let line = lines.next().expect("a line");
    for part in [
        "127.0.0.1:",
        "peer certificate has expired",
        "facteur://proxy/proxy-1, serial ",
        "valid from 2017-07-14 to 2017-07-15",
    ] {
        assert!(line.contains(part), "{part}: {line}");
    }
    assert_eq!(lines.next(), None);
}

/// Regression test: more idle connections than once blocked all nodes from connecting.
#[test]
fn idle_connections_do_not_block_handshakes() {
    let cluster = cluster();
    let address = cluster.addresses.first().expect("invariant: one node");
    let connect = || std::net::TcpStream::connect(address).expect("a connection");
    let silent: Vec<_> = (0..200).map(|_| connect()).collect();
    let result =
        runtime().block_on(async { look_up_user(&as_process(&cluster, "proxy-proxy-1"), &cluster).await });
    assert_eq!(result, Ok(true));
    // They were evicted, not left to time out.
    let node = cluster.nodes.first().expect("invariant: one node");
    wait::until("an eviction", || node.output().contains("too many pending handshakes").then_some(()));
    drop(silent);
}

#[test]
fn removed_storage_node_is_rejected() {
    let cluster = cluster();
    let _joining = Server::start_process(cluster.joining_node_options());
    let node = cluster.nodes.first().expect("invariant: one node");
    let manage = |arguments: &[&str]| {
        let managed = node.administer(arguments, "");
        assert!(managed.status.success(), "{managed}");
    };
    let status = || {
        // Each call uses a new connection, like a restarted process.
        runtime().block_on(async { as_process(&cluster, "storage-node-2").node_status().await })
    };
    manage(&["node", "add", "--wait", "node-2"]);
    assert!(status().is_ok());
    manage(&["node", "decommission", "node-2"]);
    wait::until("its certificate to be refused", || {
        (status().err() == Some(StoreError::Unauthorized)).then_some(())
    });
    let reads = || runtime().block_on(async { topology_client(&cluster, "node-2").watch(0).await.map(drop) });
    wait::until("topology access to be denied", || (reads() == Err(StoreError::Unauthorized)).then_some(()));
    let described = runtime().block_on(async { topology_client(&cluster, "node-2").describe().await });
    let described = described.expect("a response");
    assert!(described.directory.is_none() && described.excluded_at.is_some());
    manage(&["node", "uncordon", "node-2"]);
    wait::until("the topology to be readable again", || reads().ok());
}

/// Returns a topology client with the identity of the named storage node.
fn topology_client(cluster: &Cluster, name: &str) -> DirectoryClient {
    let ca = cluster.ca();
    let files = files(&ca, &format!("storage-{name}"), &ca);
    DirectoryClient::new(&dialer(cluster, files))
}

/// A long-lived streaming call is only authorized when it starts.
#[test]
fn connections_of_removed_storage_node_are_closed() {
    let cluster = cluster();
    let _joining = Server::start_process(cluster.joining_node_options());
    let node = cluster.nodes.first().expect("invariant: one node");
    let added = node.administer(&["node", "add", "--wait", "node-2"], "");
    assert!(added.status.success(), "{added}");
    // A multi-threaded runtime drives the connection in the background.
    let background = tokio::runtime::Runtime::new().expect("a runtime");
    let mut topologies = background.block_on(async {
        let topologies = topology_client(&cluster, "node-2").watch(0).await;
        topologies.expect("a member may watch")
    });
    let first = background.block_on(topologies.next());
    assert!(matches!(first, Some(Ok(_))), "{first:?}");
    let gone = node.administer(&["node", "decommission", "node-2"], "");
    assert!(gone.status.success(), "{gone}");
    let ended = background.block_on(async {
        let ended = async { while let Some(Ok(_)) = topologies.next().await {} };
        tokio::time::timeout(Duration::from_secs(60), ended).await
    });
    assert!(ended.is_ok(), "the removed node still receives topology updates");
}

#[test]
fn connection_without_certificate_is_rejected() {
    let cluster = cluster();
    let address = cluster.addresses.first().expect("invariant: one node");
    let result = Program::new("openssl")
        .arguments(["s_client", "-quiet", "-alpn", "h2", "-connect"])
        .arguments([address.to_string()])
        .arguments(["-CAfile".as_ref(), cluster.ca().join("ca.pem").as_os_str()])
        .run();
    assert!(result.errors.contains("certificate required"), "{result}");
    assert!(!result.status.success(), "{result}");
}

/// Checks every service against every role that may not call it.
#[test]
fn each_role_may_call_its_own_services_only() {
    let cluster = cluster();
    plan::pki(&["issue", "admin", "operator"], &cluster.ca());
    // This storage node has not joined the cluster.
    plan::pki(&["issue", "storage", "node-2"], &cluster.ca());
    let refused = Err(StoreError::Unauthorized);
    let nobody = AccountId([0; 16]);
    runtime().block_on(async {
        let [proxy, lmtp, admin, storage, stranger] =
            ["proxy-proxy-1", "lmtp-proxy-1", "admin-operator", "storage-node-1", "storage-node-2"]
                .map(|name| as_process(&cluster, name));
        for node in [&proxy, &admin, &stranger] {
            assert_eq!(node.check_delivery(nobody, 1).await.map(drop), refused);
        }
        // A storage node delivers the copies of team addresses.
        for node in [&lmtp, &storage] {
            assert_ne!(node.check_delivery(nobody, 1).await.map(drop), refused);
        }
        let request = || login_request("proxy-1", &cluster.access().user);
        for node in [&lmtp, &admin, &storage] {
            let begun = attempt(node, None, request(), PASSWORD).await.map(drop);
            assert_eq!(begun, refused);
        }
        for node in [&proxy, &lmtp] {
            assert_eq!(node.node_status().await.map(drop), refused);
            assert_eq!(node.kick(nobody, None).await.map(drop), refused);
        }
        assert!(admin.node_status().await.is_ok() && storage.node_status().await.is_ok());
        raft_is_for_storage_nodes(&cluster).await;
    });
}

async fn raft_is_for_storage_nodes(cluster: &Cluster) {
    let ca = cluster.ca();
    let call = || RaftCall { group: GroupId(1), target: 1, kind: RaftKind::Vote, payload: Bytes::new() };
    for name in ["proxy-proxy-1", "lmtp-proxy-1", "admin-operator"] {
        let peer = RaftClient::new(&dialer(cluster, files(&ca, name, &ca)));
        let response = peer.call(call(), Duration::from_secs(5)).await;
        let reason = match response {
            Err(RaftFailure::Refused(reason)) => reason,
            other => format!("{other:?}"),
        };
        assert!(reason.contains("not permitted for role"), "{name}: {reason}");
    }
}
