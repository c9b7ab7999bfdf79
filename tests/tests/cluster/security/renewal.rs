//! Certificate renewal without ending sessions.

use std::fs;

use cluster_tests::certificates::Certificates;
use cluster_tests::cluster::{Cluster, plan};
use cluster_tests::{Imap, Scratch, Server, mail, wait};
use rustix::process::Signal;

use super::{cluster, cluster_with};

/// Issues a new key and certificate for a cluster process, as a renewal would.
fn renew(cluster: &Cluster, role: &str, name: &str) {
    let ca = cluster.ca();
    for end in ["pem", "key"] {
        fs::remove_file(ca.join(format!("{role}-{name}.{end}"))).expect("the old one");
    }
    plan::pki(&["issue", role, name], &ca);
}

fn has_replaced(server: &Server) -> bool {
    server.output().contains("outcome=Replaced")
}

#[test]
fn processes_reload_certificates_without_restart() {
    let mut cluster = cluster();
    let mut client = Imap::login(cluster.access());
    client.ok("SELECT INBOX");
    renew(&cluster, "storage", "node-1");
    renew(&cluster, "proxy", "proxy-1");
    for process in cluster.nodes.iter_mut().chain(cluster.proxies.iter_mut().take(1)) {
        process.signal(Signal::HUP);
        wait::until("the new certificate", || has_replaced(process).then_some(()));
    }
    client.append_to_inbox(&mail::message("Before", "over the old connections"));
    // Force reconnects, with the new certificates on both sides.
    let node = cluster.nodes.first_mut().expect("invariant: one node");
    node.kill();
    node.restart();
    client.append_to_inbox(&mail::message("After", "over new ones"));
    assert_eq!(Imap::login(cluster.access()).count("INBOX"), 2);
}

/// The file is polled; no signal is sent.
#[test]
fn clients_see_new_certificate_and_sessions_continue() {
    let (cluster, scratch) = (cluster_with("\"1s\""), Scratch::new());
    let access = cluster.access().clone();
    let mut client = Imap::login(&access);
    let new = Certificates::make(&scratch);
    let old = &access.certificates;
    for (from, to) in [(&new.key, &old.key), (&new.certificate, &old.certificate)] {
        fs::copy(from, to).expect("a replaced certificate");
    }
    let mut trusting = access.clone();
    trusting.certificates = new;
    wait::until("the new certificate", || Imap::connect(&trusting).ok());
    assert!(Imap::connect(&access).is_err(), "the old certificate is still presented");
    client.append_to_inbox(&mail::message("Still", "in the old session"));
}
