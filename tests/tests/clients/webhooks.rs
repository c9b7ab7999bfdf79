//! Webhooks of a running server. `tests/deploy/test_webhooks.py` checks the payloads of all events against the schema.

use std::process::Command;

use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::server::ACCOUNTS;
use cluster_tests::webhook::{SECRET, WebhookReceiver};
use cluster_tests::{Scratch, Server, ServerOptions, binary, lmtp, mail, wait};
use serde_json::Value;

const NEW_SECRET: &str = "whsec_ICEiIyQlJicoKSorLC0uLzAxMjM0NTY3ODk6Ozw9Pj8=";

fn deliver(server: &Server, subject: &str) {
    let mut session = lmtp::Session::connect(server.access().lmtp).expect("a session");
    session.deliver(ACCOUNTS[0], &mail::message(subject, "hello")).expect("a delivery");
}

/// Waits until the example receiver has printed this many events, and returns them.
fn verified(receiver: &Process, count: usize) -> Vec<Value> {
    wait::until(&format!("{count} verified events"), || {
        let output = receiver.output();
        let events: Vec<Value> = output.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        (events.len() >= count).then_some(events)
    })
}

/// The receiver is `deploy/webhook/receiver.py`, which verifies with PyPI's `standardwebhooks`.
#[test]
fn secret_is_rotated_without_restart_and_headers_are_private_by_default() {
    let (scratch, address) = (Scratch::new(), free_address());
    let signs_with = |secrets: &[&str]| scratch.file("senders", secrets.join("\n"));
    let verifies_with = |secret: &str| scratch.file("receivers", secret);
    let mut command = Command::new(binary::repository().join("target/venv/bin/python"));
    command.arg(binary::repository().join("deploy/webhook/receiver.py"));
    command.arg(address.port().to_string()).arg(verifies_with(SECRET));
    let receiver = Process::start(&mut command, &scratch.join("receiver.log"));
    wait::until("the receiver", || receiver.output().contains("listening").then_some(()));
    let server = Server::start_with(
        ServerOptions::default().set("webhook", "url", &format!("\"http://{address}/\"")).set(
            "webhook",
            "secret_file",
            &format!("{:?}", signs_with(&[SECRET])),
        ),
    );

    let mut sent = 0;
    let mut send = || {
        sent += 1;
        deliver(&server, &format!("Confidential {sent}"));
        sent
    };
    verified(&receiver, send());
    signs_with(&[SECRET, NEW_SECRET]);
    // Once the new secret verifies, the server has read the file.
    for secret in [NEW_SECRET, SECRET] {
        verifies_with(secret);
        verified(&receiver, send());
    }
    signs_with(&[NEW_SECRET]);
    let refusals = || receiver.output().matches("code 401").count();
    let before = refusals();
    let count = wait::until("the old secret to be retired", || {
        let count = send();
        (refusals() > before).then_some(count)
    });
    verifies_with(NEW_SECRET);
    verified(&receiver, count);

    let tested = server.admin_ok(&["webhook", "test"]);
    assert!(tested.contains("accepted the event test_"), "{tested}");
    let mut events = verified(&receiver, count + 1);
    assert_eq!(events.pop().expect("an event")["type"], "vnd.facteur.Test");
    for (event, uid) in events.iter().zip(1..) {
        assert!(event["type"] == "MessageNew" && event["data"]["uids"][0][0] == uid, "{event}");
        let text = event.to_string();
        assert!(!text.contains("Confidential") && !text.contains("ada@example.net"), "{text}");
    }
}

#[test]
fn redirect_is_not_followed_and_the_event_is_retried_with_its_headers() {
    let (receiver, elsewhere) = (WebhookReceiver::start(), WebhookReceiver::start());
    receiver.set_redirect(Some(elsewhere.url()));
    let options = ServerOptions::default().set("webhook", "include_headers", "true");
    let server = Server::start_with(receiver.configure(options));
    let tested = server.administer(&["webhook", "test"], "");
    assert!(!tested.status.success() && tested.errors.contains("redirects are not followed"), "{tested}");

    let before = receiver.count();
    deliver(&server, "First");
    deliver(&server, "Second");
    let subjects = || -> Vec<Value> {
        let requests = receiver.requests().split_off(before);
        requests.iter().map(|request| request.payload()["data"]["subject"].clone()).collect()
    };
    let redirected = wait::until("a retry", || Some(subjects()).filter(|subjects| subjects.len() >= 2));
    assert!(redirected.iter().all(|subject| subject == "First"), "{redirected:?}");
    receiver.set_redirect(None);
    wait::until("the second event", || subjects().contains(&"Second".into()).then_some(()));
    assert_eq!(elsewhere.count(), 0);
    let last = receiver.requests().pop().expect("a request").payload();
    assert!(last["data"]["from"].to_string().contains("ada@example.net"), "{last}");
}
