//! Operator Sieve scripts, applied to mail delivered over LMTP.

use std::fs;

use cluster_tests::lmtp::deliver;
use cluster_tests::server::ServerOptions;
use cluster_tests::{Imap, Scratch, Server, mail, wait};

const REFUSED: &str = "require \"ereject\";\n\
    if header :contains \"subject\" \"offer\" { ereject \"No offers, please.\"; }\n";
const FILED: &str = "require [\"fileinto\", \"mailbox\", \"imap4flags\"];\n\
    if header :contains \"subject\" \"rust\" { fileinto :create :flags \"\\\\Seen\" \"Lists/Rust\"; }\n";

#[test]
fn global_scripts_take_effect_without_restart() {
    let scratch = Scratch::new();
    let (before, after) = (scratch.folder("before"), scratch.folder("domains/example.org/after"));
    fs::write(after.join("lists.sieve"), FILED).expect("written");
    let folder = format!("{:?}", scratch.path().display().to_string());
    let server = Server::start_with(ServerOptions::default().set("sieve", "scripts_dir", &folder));
    let access = server.access();
    let recipients = [access.user.clone()];
    let reply = |subject: &str| {
        let message = mail::message(subject, "text");
        let replies = deliver(access.lmtp, &recipients, &message).expect("replies");
        replies.concat()
    };
    let mut imap = Imap::login(access);
    // A new server runs scripts from its first delivery on.
    assert!(reply("This week in rust").starts_with("250 "));
    let others = imap.count("INBOX");
    assert!(reply("An offer").starts_with("250 "));
    assert_eq!((imap.count("INBOX"), imap.count("Lists/Rust")), (others + 1, 1));

    fs::write(before.join("refuse.sieve"), REFUSED).expect("written");
    let refusal = wait::until("the new script to run", || {
        Some(reply("Another offer")).filter(|reply| !reply.starts_with("250 "))
    });
    assert!(refusal.starts_with("550 5.7.1 ") && refusal.ends_with("No offers, please.\r\n"), "{refusal}");
}

#[test]
fn script_errors_are_reported_before_running() {
    let scratch = Scratch::new();
    let wrong = scratch.folder("before").join("wrong.sieve");
    fs::write(&wrong, "keep;\n  kept;\n").expect("written");
    let folder = format!("{:?}", scratch.path().display().to_string());
    let server = Server::start_with(ServerOptions::default().set("sieve", "scripts_dir", &folder));
    let position = format!("{}:2:3: ", wrong.display());
    let checked = server.administer(&["config", "check"], "");
    assert!(!checked.status.success() && checked.to_string().contains(&position), "{checked}");
    let (script, message) =
        (scratch.file("good.sieve", REFUSED), scratch.file("message", mail::message("An offer", "text")));
    let paths = [&script, &message].map(|path| path.display().to_string());
    let tried = server.administer(&["sieve", "test", &paths[0], &paths[1]], "");
    assert!(tried.status.success(), "{tried}");
    assert!(tried.text().starts_with("refuse: No offers, please.\n"), "{tried}");
}
