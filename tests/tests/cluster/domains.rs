//! Domains and sharing borders, with three storage nodes and a proxy in separate processes.

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::{Imap, lmtp, mail};

use super::administration::patient;

const EVE: &str = "eve@example.net";

#[test]
fn domain_is_limited_confined_and_suspended_through_any_node() {
    let cluster = Cluster::build(Plan::default(), |_, options| patient(options));
    let (access, [one, two, three]) = (cluster.access(), &cluster.nodes[..]) else {
        panic!("three nodes");
    };
    one.admin_ok(&["domain", "add", "example.net", "--max-accounts", "1"]);
    two.admin_ok(&["domain", "add", "example.com", "--alias-of", "example.net"]);
    three.admin_ok(&["account", "rename", &access.other_user, EVE]);
    let refused = one.administer(&["account", "rename", &access.user, "ada@example.net"], "");
    assert_eq!(refused.status.code(), Some(73), "{refused}");

    let (mut owner, mut eve) = (Imap::login(access), Imap::login_as(access, EVE));
    owner.refused(format!("SETACL INBOX {EVE} lr"));
    two.admin_ok(&["acl", "set", &access.user, "INBOX", EVE, "lr"]);
    assert!(three.admin_ok(&["acl", "list"]).contains("blocked"));
    eve.refused(format!("EXAMINE \"Other Users/{}/INBOX\"", access.user));

    three.admin_ok(&["domain", "suspend", "example.net"]);
    assert!(Imap::try_login(access, EVE).is_err());
    let message = mail::message("Kept", "for a suspended user of an alias domain");
    let replies = lmtp::deliver(access.lmtp, &["eve@example.com".to_owned()], &message).expect("replies");
    assert!(replies.iter().all(|reply| reply.starts_with("250")), "{replies:?}");
    one.admin_ok(&["domain", "resume", "example.net"]);
    assert_eq!(Imap::login_as(access, EVE).count("INBOX"), 1);
}
