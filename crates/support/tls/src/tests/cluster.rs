//! Tests of cluster connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::certificate::{earliest_expiring, parse_certificates};

fn identity(role: Role, node: &str) -> PeerIdentity {
    PeerIdentity { role, node: node.parse().unwrap() }
}

/// A process of the cluster that trusts `trusted` and is certified by `signer`.
fn process(
    signer: &CertificateAuthority,
    trusted: &CertificateAuthority,
    who: &PeerIdentity,
    now: SystemTime,
) -> ClusterTls {
    let directory = tempfile::tempdir().unwrap();
    let own = write(directory.path(), "own", &signer.issue_role(who, validity()).unwrap());
    let authorities = directory.path().join("ca.pem");
    files::replace(&authorities, trusted.certificate_pem().as_bytes(), Visibility::World).unwrap();
    let files = ClusterFiles { authorities, chain: own.chain, key: own.key };
    ClusterTls::load(files, Clock::fixed(now)).unwrap()
}

async fn handshake(from: &ClusterTls, to: &ClusterTls, expected: ExpectedPeer) -> Ends {
    let (near, far) = tokio::io::duplex(64 * 1024);
    tokio::join!(from.connect(near, "there:7700", &expected, DEADLINE), to.accept(far, here(), DEADLINE))
}

fn here() -> SocketAddr {
    SocketAddr::from(([192, 0, 2, 1], 50_000))
}

fn any(role: Role) -> ExpectedPeer {
    ExpectedPeer { role, node: None }
}

#[tokio::test]
async fn both_ends_learn_peer_identity() {
    let ca = authority();
    let (proxy, storage) = (identity(Role::Proxy, "p1"), identity(Role::Storage, "s1"));
    let (from, to) = (process(&ca, &ca, &proxy, today()), process(&ca, &ca, &storage, today()));
    let (client, server) = greet(handshake(&from, &to, any(Role::Storage)).await).await;
    assert_eq!(client.peer_identity().map(|peer| &**peer), Some(&storage));
    assert_eq!(server.peer_identity().map(|peer| &**peer), Some(&proxy));
    assert_eq!(server.application_protocol(), Some(&b"h2"[..]));
    assert!(!server.is_resumed());
    assert_eq!(from.identity(), proxy);
}

#[tokio::test]
async fn unexpected_role_or_node_is_refused() {
    let ca = authority();
    let from = process(&ca, &ca, &identity(Role::Proxy, "p1"), today());
    let to = process(&ca, &ca, &identity(Role::Lmtp, "l1"), today());
    let (wrong_role, _) = handshake(&from, &to, any(Role::Storage)).await;
    assert!(matches!(wrong_role, Err(TlsError::UnexpectedPeer { .. })));
    let other_node = ExpectedPeer { role: Role::Lmtp, node: Some("l2".parse().unwrap()) };
    let (wrong_node, _) = handshake(&from, &to, other_node).await;
    assert!(matches!(wrong_node, Err(TlsError::UnexpectedPeer { .. })));
}

#[tokio::test]
async fn client_from_another_ca_is_refused() {
    let (ours, theirs) = (authority(), authority());
    let intruder = process(&theirs, &ours, &identity(Role::Admin, "x"), today());
    let storage = process(&ours, &ours, &identity(Role::Storage, "s1"), today());
    let (_, server) = handshake(&intruder, &storage, any(Role::Storage)).await;
    assert_eq!(server.unwrap_err().kind(), ErrorKind::Peer);
}

#[tokio::test]
async fn server_from_another_ca_is_refused() {
    let (ours, theirs) = (authority(), authority());
    let proxy = process(&ours, &ours, &identity(Role::Proxy, "p1"), today());
    let impostor = process(&theirs, &ours, &identity(Role::Storage, "s1"), today());
    let (client, _) = handshake(&proxy, &impostor, any(Role::Storage)).await;
    assert_eq!(client.unwrap_err().kind(), ErrorKind::Peer);
}

#[tokio::test]
async fn expired_certificates_are_refused_on_both_sides() {
    let ca = authority();
    let (proxy, storage) = (identity(Role::Proxy, "p1"), identity(Role::Storage, "s1"));
    let later = today() + DAY * 366;
    let (from, to) = (process(&ca, &ca, &proxy, today()), process(&ca, &ca, &storage, later));
    assert!(handshake(&from, &to, any(Role::Storage)).await.1.is_err());
    assert!(handshake(&to, &from, any(Role::Proxy)).await.0.is_err());
}

#[tokio::test]
async fn client_without_certificate_is_refused() {
    let ca = authority();
    let storage = process(&ca, &ca, &identity(Role::Storage, "s1"), today());
    let bare = client(&ca, OfferedVersions::All, today());
    let (near, far) = tokio::io::duplex(64 * 1024);
    let (_, server) = tokio::join!(bare.connect(near, "s1", DEADLINE), storage.accept(far, here(), DEADLINE));
    assert_eq!(server.unwrap_err().kind(), ErrorKind::Peer);
}

#[test]
fn mail_certificate_has_no_identity() {
    let directory = tempfile::tempdir().unwrap();
    let ca = authority();
    let own = write(directory.path(), "own", &ca.issue_server(&names(&["localhost"]), validity()).unwrap());
    let authorities = directory.path().join("ca.pem");
    files::replace(&authorities, ca.certificate_pem().as_bytes(), Visibility::World).unwrap();
    let files = ClusterFiles { authorities, chain: own.chain, key: own.key };
    let error = ClusterTls::load(files, Clock::fixed(today())).unwrap_err();
    assert!(matches!(error, TlsError::Identity(IdentityError::Missing)));
}

/// A clock that tests advance.
fn moving(days: &Arc<AtomicU32>) -> Clock {
    let days = Arc::clone(days);
    Clock::new(move || today() + DAY * days.load(Ordering::Relaxed))
}

/// Returns the files of a process whose certificate a local CA manages.
fn kept(authority: &LocalCa, who: &PeerIdentity, now: SystemTime) -> ClusterFiles {
    let own = authority.role_certificate(who, now).unwrap().files;
    ClusterFiles { authorities: authority.certificate_path(), chain: own.chain, key: own.key }
}

#[test]
fn renewed_certificates_are_picked_up() {
    let (directory, days) = (tempfile::tempdir().unwrap(), Arc::default());
    let ca = LocalCa::open(directory.path(), today()).unwrap();
    let who = identity(Role::Storage, "s1");
    let cluster = ClusterTls::load(kept(&ca, &who, today()), moving(&days)).unwrap();
    assert_eq!(cluster.reload_if_changed().unwrap(), Reload::Unchanged);
    let ends = cluster.lifetime().ends;
    days.store(330, Ordering::Relaxed);
    let renewed = ca.role_certificate(&who, today() + DAY * 330).unwrap();
    assert!(renewed.renewed);
    assert_eq!(cluster.reload_if_changed().unwrap(), Reload::Replaced);
    assert_eq!(cluster.lifetime().ends, ends + DAY * 330);
    assert_eq!(cluster.ca_lifetime(), ca.authority().lifetime().unwrap());
}

#[test]
fn reload_rejects_expired_or_foreign_certificate() {
    let (directory, days) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU32::new(100)));
    let ca = LocalCa::open(directory.path(), today()).unwrap();
    let who = identity(Role::Storage, "s1");
    let files = kept(&ca, &who, today());
    let cluster = ClusterTls::load(files, moving(&days)).unwrap();
    let install = |who: &PeerIdentity, lasts| {
        let validity = Validity { issued: today(), lasts };
        let issued = ca.authority().issue_role(who, validity).unwrap();
        write(directory.path(), "storage-s1", &issued);
    };
    install(&who, DAY * 50);
    assert!(matches!(cluster.reload_if_changed(), Err(TlsError::ReplacementNotValid)));
    install(&identity(Role::Storage, "s2"), DAY * 365);
    assert!(matches!(cluster.reload_if_changed(), Err(TlsError::OtherIdentity { .. })));
    assert_eq!(cluster.identity(), who);
    install(&who, DAY * 365);
    assert_eq!(cluster.reload_if_changed().unwrap(), Reload::Replaced);
}

#[tokio::test]
async fn renewal_from_another_ca_is_rejected_and_peers_still_connect() {
    let directory = tempfile::tempdir().unwrap();
    let ca = LocalCa::open(directory.path(), today()).unwrap();
    let who = identity(Role::Storage, "s1");
    let [proxy, storage] = [&identity(Role::Proxy, "p1"), &who]
        .map(|who| ClusterTls::load(kept(&ca, who, today()), Clock::fixed(today())).unwrap());
    let other = authority();
    write(directory.path(), "storage-s1", &other.issue_role(&who, validity()).unwrap());
    assert!(matches!(storage.reload_if_changed(), Err(TlsError::Untrusted(_))));
    files::replace(&ca.certificate_path(), other.certificate_pem().as_bytes(), Visibility::World).unwrap();
    assert!(matches!(storage.reload_if_changed(), Err(TlsError::UnrelatedAuthority)));
    assert!(matches!(proxy.reload_if_changed(), Err(TlsError::Untrusted(_))));
    greet(handshake(&proxy, &storage, any(Role::Storage)).await).await;
}

/// A machine may boot with a wrong clock.
#[test]
fn own_certificate_is_verified_regardless_of_the_time() {
    let (ca, who) = (authority(), identity(Role::Storage, "s1"));
    for now in [today() - DAY * 9, today(), today() + DAY * 400] {
        process(&ca, &ca, &who, now).check_own_certificate().unwrap();
        process(&authority(), &ca, &who, now).check_own_certificate().unwrap_err();
    }
}

/// Returns whether a byte can still be sent over the connection.
async fn is_open((near, far): &mut (TlsStream<DuplexStream>, TlsStream<DuplexStream>)) -> bool {
    let sent = far.write_all(b"x").await.is_ok() && far.flush().await.is_ok();
    let mut byte = [0];
    sent && near.read_exact(&mut byte).await.is_ok()
}

/// Follows docs/install/cluster-maintenance.md. Each process reloads at a different time, and connections work throughout.
#[tokio::test]
async fn ca_rotation_keeps_connections_working() {
    let (directory, days) = (tempfile::tempdir().unwrap(), Arc::default());
    let directory = directory.path();
    let ca = LocalCa::open(directory, today()).unwrap();
    let who = [identity(Role::Proxy, "p1"), identity(Role::Storage, "s1")];
    let [proxy, storage] =
        who.each_ref().map(|who| ClusterTls::load(kept(&ca, who, today()), moving(&days)).unwrap());
    let connect = async || greet(handshake(&proxy, &storage, any(Role::Storage)).await).await;
    let mut first = connect().await;

    LocalCa::prepare_successor(directory, today()).unwrap();
    LocalCa::prepare_successor(directory, today()).unwrap();
    assert!(matches!(LocalCa::retire_predecessors(directory, today()), Err(TlsError::SuccessorPending)));
    for taken in [&proxy, &storage] {
        assert_eq!(taken.reload_if_changed().unwrap(), Reload::Replaced);
        assert_eq!(taken.authorities(), 2);
        connect().await;
    }
    let ca = LocalCa::load(directory).unwrap();
    assert!(!ca.role_certificate(&who[0], today()).unwrap().renewed, "the old CA still issues");

    LocalCa::activate_successor(directory).unwrap();
    assert!(matches!(LocalCa::activate_successor(directory), Err(TlsError::NoSuccessor)));
    let ca = LocalCa::load(directory).unwrap();
    for (who, taken) in who.iter().zip([&proxy, &storage]) {
        assert!(ca.role_certificate(who, today()).unwrap().renewed);
        assert_eq!(taken.reload_if_changed().unwrap(), Reload::Replaced);
        connect().await;
    }
    let mut second = connect().await;
    assert!(is_open(&mut first).await);

    assert_eq!(LocalCa::retire_predecessors(directory, today()).unwrap(), [""; 0]);
    for taken in [&proxy, &storage] {
        assert_eq!(taken.reload_if_changed().unwrap(), Reload::Replaced);
        assert_eq!(taken.authorities(), 1);
        connect().await;
    }
    assert!(!is_open(&mut first).await, "admitted by a retired CA");
    assert!(is_open(&mut second).await);
}

#[tokio::test]
async fn connections_of_one_peer_can_be_closed() {
    let ca = authority();
    let [one, other, storage] = [(Role::Proxy, "p1"), (Role::Proxy, "p2"), (Role::Storage, "s1")]
        .map(|(role, name)| process(&ca, &ca, &identity(role, name), today()));
    let mut ended = greet(handshake(&one, &storage, any(Role::Storage)).await).await;
    let mut kept = greet(handshake(&other, &storage, any(Role::Storage)).await).await;
    assert_eq!(storage.end_connections(|peer| peer.node.as_str() == "p1"), 1);
    let mut byte = [0];
    assert!(ended.1.read_exact(&mut byte).await.is_err());
    assert!(is_open(&mut kept).await);
}

#[tokio::test]
async fn error_names_refused_certificate() {
    let (ours, theirs) = (authority(), authority());
    let intruder = process(&theirs, &ours, &identity(Role::Admin, "x"), today());
    let storage = process(&ours, &ours, &identity(Role::Storage, "s1"), today());
    let (_, refused) = handshake(&intruder, &storage, any(Role::Storage)).await;
    let text = refused.unwrap_err().to_string();
    assert!(text.contains("facteur://admin/x, serial "), "{text}");
    assert!(text.ends_with("valid from 2024-10-03 to 2025-10-04"), "{text}");
}

/// Both CAs are trusted during a rotation, and the old one must not expire before it is complete.
#[test]
fn earliest_expiring_ca_is_reported() {
    let old = authority();
    let later = CertificateAuthority::create("later", Validity { lasts: validity().lasts * 2, ..validity() })
        .unwrap();
    let both = [later.certificate_pem(), old.certificate_pem()].concat();
    let both = parse_certificates(both.as_bytes()).unwrap();
    assert_eq!(earliest_expiring(&both).unwrap(), old.lifetime().unwrap());
    assert!(old.lifetime().unwrap().ends < later.lifetime().unwrap().ends);
}
