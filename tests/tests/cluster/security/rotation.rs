//! Online rotation of the CA and of the session signing secret (docs/install/cluster-maintenance.md).

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster_tests::cluster::plan;
use cluster_tests::server::Access;
use cluster_tests::{Imap, Scratch, Server, mail, wait};
use mailstore::address::Address;
use mailstore::ports::NodeLogin;
use rpc::NodeClient;
use rustix::process::Signal;

use super::{cluster, dialer, files, runtime};

/// Makes a process reload its certificates, and waits until it has.
fn reload(process: &mut Server) {
    let reloads = |process: &Server| process.output().matches("checked certificates for changes").count();
    let before = reloads(process);
    process.signal(Signal::HUP);
    wait::until("the reload", || (reloads(process) > before).then_some(()));
}

/// Runs `act` while an existing session stores messages and new sessions log in.
fn under_load(access: &Access, act: impl FnOnce()) {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            let mut session = Imap::login(access);
            let mut stored = 0;
            while !done.load(Ordering::Relaxed) {
                session.append_to_inbox(&mail::message(&stored.to_string(), "goes on"));
                stored += 1;
                assert_eq!(Imap::login(access).count("INBOX"), stored);
            }
            stored
        });
        act();
        done.store(true, Ordering::Relaxed);
        assert!(load.join().expect("the load to succeed") > 0);
    });
}

/// All processes share the directory with the CA key, so each renews its own certificate.
#[test]
fn ca_is_rotated_under_load() {
    let (mut cluster, scratch) = (cluster(), Scratch::new());
    let ca = cluster.ca();
    for end in ["pem", "key"] {
        let name = format!("proxy-proxy-1.{end}");
        fs::copy(ca.join(&name), scratch.path().join(&name)).expect("copied");
    }
    let old = files(scratch.path(), "proxy-proxy-1", &ca);
    let access = cluster.access().clone();
    under_load(&access, || {
        for step in ["prepare", "activate", "retire"] {
            plan::pki(&["replace", "authority", step], &ca);
            let processes = cluster.nodes.iter_mut().chain(&mut cluster.proxies);
            processes.for_each(reload);
        }
    });
    let address = Address::parse(&cluster.access().user).expect("an address");
    let is_accepted = |files| {
        runtime().block_on(async {
            let node = NodeClient::new(&dialer(&cluster, files));
            node.address_record(&address).await.is_ok()
        })
    };
    assert!(is_accepted(files(&ca, "proxy-proxy-1", &ca)));
    assert!(!is_accepted(old), "the old CA is still trusted");
}

/// Tokens signed with the old secret stay valid for existing sessions.
#[test]
fn secret_is_rotated_without_ending_sessions() {
    let mut cluster = cluster();
    let ca = cluster.ca();
    let mut session = Imap::login(cluster.access());
    session.ok("SELECT INBOX");
    for step in ["prepare", "activate"] {
        plan::pki(&["replace", "secret", step], &ca);
        let node = cluster.nodes.first_mut().expect("invariant: one node");
        reload(node);
        // The restart clears its cache of verified tokens.
        node.kill();
        node.restart();
        session.append_to_inbox(&mail::message(step, "in the old session"));
    }
    plan::pki(&["replace", "secret", "retire"], &ca);
    assert_eq!(session.count("INBOX"), 2);
    assert_eq!(Imap::login(cluster.access()).count("INBOX"), 2);
}
