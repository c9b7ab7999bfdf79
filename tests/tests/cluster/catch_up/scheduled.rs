//! A recovery sends the scheduled mail that the backup shows as waiting, and no other.

use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Scratch, Server, ServerOptions, wait};
use serde_json::json;

use super::{ALICE, await_catch_up, back_up, revert_and, run, saving_to, take_snapshot};

pub(super) fn schedule(client: &mut Jmap, to: &str) -> String {
    let identity = client.call("Identity/get", json!({})).expect("identities")["list"][0]["id"].take();
    let draft = json!({ "mailboxIds": { client.mailbox("inbox").expect("a mailbox"): true }, "from": [{ "email": ALICE }] });
    let email =
        client.call("Email/set", json!({ "create": { "d": draft } })).expect("a draft")["created"]["d"]["id"]
            .take();
    let envelope = json!({ "mailFrom": { "email": ALICE, "parameters": { "HOLDFOR": "1" } }, "rcptTo": [{ "email": to }] });
    let submission =
        json!({ "create": { "s": { "identityId": identity, "emailId": email, "envelope": envelope } } });
    let response = client.call("EmailSubmission/set", submission).expect("a submission");
    response["created"]["s"]["id"].as_str().expect("an ID").to_owned()
}

#[test]
fn cancelled_mail_stays_cancelled() {
    let scratch = Scratch::new();
    let smarthost = Smarthost::start();
    smarthost.set_down(true);
    let address = free_address();
    let options = smarthost
        .configure(ServerOptions::default())
        .set("submission", "give_up_after", "\"1h\"")
        .set("jmap", "http", &format!("[\"{address}\"]"));
    let mut server = Server::start_with(saving_to(options, &scratch));
    back_up(&server);
    let client = || wait::until("JMAP", || Jmap::connect(address, ALICE).ok());
    let cancelled = schedule(&mut client(), "cancelled@example.com");
    let snapshot = take_snapshot(&mut server);
    client()
        .call("EmailSubmission/set", json!({ "update": { &cancelled: { "undoStatus": "canceled" } } }))
        .expect("cancelled");
    schedule(&mut client(), "later@example.com");
    server.stop();
    smarthost.set_down(false);
    revert_and(&mut server, &snapshot, &scratch, |server| {
        wait::until("the hold", || run(server, "queue list").contains("held: the backup").then_some(()));
    });
    await_catch_up(&server);
    wait::until("an empty queue", || {
        run(&server, "queue retry");
        (!run(&server, "queue list").contains("@example.com")).then_some(())
    });
    assert_eq!(
        Vec::from_iter(smarthost.messages().into_iter().flat_map(|mail| mail.recipients)),
        ["later@example.com"]
    );
    let found = client().call("EmailSubmission/get", json!({ "ids": [cancelled] })).expect("a record");
    assert_eq!(found["list"][0]["undoStatus"], "canceled");
}
