//! What mbsync and a client with QRESYNC make of `site takeover --keep-caches`.

use cluster_tests::cluster::{Cluster, SECOND_SITE};
use cluster_tests::mbsync::Mbsync;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, mail, wait};

use super::super::disaster::small;
use super::{TAKEOVER, assert_refused, await_recovery_points, move_proxy};

fn options(options: ServerOptions) -> ServerOptions {
    small(options).slow_elections()
}

fn take_over(cluster: &mut Cluster) {
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    cluster.proxies[0].kill();
    cluster.nodes[3..].iter_mut().for_each(Server::restart_without_waiting);
    let node = &cluster.nodes[3];
    let keeping = [&TAKEOVER[..], &["--keep-caches"]].concat();
    let plan = wait::until("a plan", || {
        let shown = node.administer(&[&keeping[..], &["--dry-run"]].concat(), "");
        shown.status.success().then(|| shown.text())
    });
    for price in ["delete their local copy", "mbsync misses", "a restore from it", "untested"] {
        assert!(plan.contains(price), "{plan}");
    }
    assert_refused(node, &[&keeping[..], &["--accept-risk"]].concat(), "nothing was changed");
    wait::until("the takeover", || node.administer(&keeping, "").status.success().then_some(()));
    move_proxy(cluster);
}

fn import_salvage(cluster: &Cluster) {
    let scratch = Scratch::new();
    let user = &cluster.access().user;
    let to = scratch.join("mail");
    let status = super::status(&cluster.nodes[3]);
    let since = status["salvage_since"].as_str().expect("a time");
    for node in &cluster.nodes[..3] {
        node.admin_ok(&["salvage", "--since", since, "--to", &to.to_string_lossy()]);
    }
    let from = format!("maildir:{}", to.join(user).display());
    let state = scratch.join("state");
    cluster.nodes[3].admin_ok(&["import", user, "--from", &from, "--state", &state.to_string_lossy()]);
}

#[test]
fn clients_keep_their_caches_at_the_stated_price() {
    let mut cluster = Cluster::start_with(3, options);
    let mut client = Imap::login(cluster.access());
    let messages = ["first", "expunged", "third"].map(|subject| mail::message(subject, "text"));
    client.append_all("INBOX", &messages);
    cluster.start_second_site(options);
    cluster.nodes[0].admin_ok(&["site", "add", SECOND_SITE, "--standbys", "1"]);
    await_recovery_points(&cluster);
    let mut mbsync = Mbsync::new(cluster.access());
    mbsync.run();

    cluster.nodes[3..].iter_mut().for_each(Server::kill);
    for command in ["ENABLE QRESYNC", "SELECT INBOX", "UID STORE 2 +FLAGS (\\Deleted)", "EXPUNGE"] {
        client.ok(command);
    }
    client.append_to_inbox(&mail::message("lost", "text"));
    let selected = client.ok("SELECT INBOX");
    let validity = selected.code_numbers("UIDVALIDITY")[0];
    let modseq = selected.code_numbers("HIGHESTMODSEQ")[0];
    mbsync.run();
    mbsync.run();
    assert_eq!(mbsync.subjects("INBOX"), ["first", "lost", "third"]);
    take_over(&mut cluster);

    let mut client =
        wait::until("a login", || Imap::try_login(cluster.access(), &cluster.access().user).ok());
    mbsync.switch_server(cluster.access());
    mbsync.run();
    mbsync.run();
    assert_eq!(mbsync.subjects("INBOX"), ["first", "third"]);

    // The revived message takes the place of this one, so UID 3 keeps its sequence number (RFC 7162 §3.2.5.2).
    for command in ["ENABLE QRESYNC", "SELECT INBOX", "UID STORE 1 +FLAGS (\\Deleted)", "CLOSE"] {
        client.ok(command);
    }
    wait::until("the revived message", || {
        let lines = client.ok(format!("SELECT INBOX (QRESYNC ({validity} {modseq} 1:4 (2 3)))")).lines();
        assert!(lines.iter().any(|line| line.ends_with("VANISHED (EARLIER) 1,4")), "{lines:?}");
        lines.iter().any(|line| line.contains("1 FETCH (UID 2 ")).then_some(())
    });

    import_salvage(&cluster);
    assert_eq!(client.ok("SELECT INBOX").code_numbers("UIDVALIDITY"), [validity]);
    mbsync.run();
    assert!(mbsync.subjects("INBOX").contains(&"lost".to_owned()));
}
