//! A message leaves, and its Email is filed.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::ports::Administration;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, text};
use crate::slots_fixture::until;
use crate::support::{DEMO, by_address, leader_of, messages_at_most};

fn message(recipient: &str, body: &str) -> String {
    format!("From: {DEMO}\r\nTo: {recipient}\r\n\r\n{body}\r\n")
}

impl User {
    /// Returns the arguments of a submission that applies a patch to its Email.
    async fn submission(&mut self, email: &str, patch: Value) -> Value {
        let identity = self.ok("Identity/get", json!({})).await["list"][0]["id"].take();
        json!({ "create": { "s": { "identityId": identity, "emailId": email } }, "onSuccessUpdateEmail": { "#s": patch } })
    }

    /// Returns the responses of a submission, and of its implicit call.
    async fn send_and_file(&mut self, email: &str, patch: Value) -> Vec<Value> {
        let arguments = self.submission(email, patch).await;
        self.0.calls(vec![("EmailSubmission/set", arguments)]).await.expect("a response")
    }

    async fn patch_for_sent(&mut self) -> Value {
        json!({ "mailboxIds": { self.mailbox("Sent").await: true }, "keywords/$draft": null })
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_leaves_although_its_filing_is_refused() {
    let mut site = Site::new(1).await;
    let draft = site.user.import(&message("ada@example.net", "text")).await;
    let limits = messages_at_most(1).into();
    site.world.router().account_set_limits(&by_address(DEMO), limits).await.expect("a quota");
    let copy = format!("mailboxIds/{}", site.user.mailbox("Sent").await);
    let before = site.user.email(&draft, &["mailboxIds", "keywords"]).await;
    for (patch, refusal) in [
        (json!({ copy: true, "keywords/$draft": null }), "overQuota"),
        (json!({ "mailboxIds": { "F999": true } }), "invalidProperties"),
        (json!({ "subject": "other" }), "invalidProperties"),
    ] {
        let responses = site.user.send_and_file(&draft, patch).await;
        assert!(responses[0]["created"]["s"].is_object(), "{responses:?}");
        assert_eq!(responses[1]["notUpdated"][&draft]["type"], refusal);
        assert_eq!(site.user.email(&draft, &["mailboxIds", "keywords"]).await, before);
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.taken().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_message_is_queued_and_filed_or_neither_whenever_the_proxies_die() {
    let mut site = Site::new(3).await;
    let group = site.group().await;
    let leader = until("a leader", async || leader_of(&site.world, group)).await;
    site.world.network.slow_down(&leader, Duration::from_millis(5));
    let to_sent = site.user.patch_for_sent().await;
    let mut filed = Vec::new();
    for millis in (0..30).map(|step| step * 7) {
        let recipient = format!("{millis:03}@example.net");
        let draft = site.user.import(&message(&recipient, "text")).await;
        let submission = site.user.submission(&draft, to_sent.clone()).await;
        let kill = async {
            sleep(Duration::from_millis(millis)).await;
            for proxy in ["proxy-1", "proxy-2"] {
                site.world.proxies.kill(proxy);
            }
        };
        tokio::join!(site.user.0.call("EmailSubmission/set", submission), kill);
        sleep(Duration::from_secs(1)).await;
        site.user = User::start(&site.world);
        if site.user.email(&draft, &["keywords"]).await["keywords"] == json!({}) {
            filed.push(recipient);
        }
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.recipients(), filed);
    assert!((1..30).contains(&filed.len()), "{filed:?}");
}

#[tokio::test(start_paused = true)]
async fn an_email_that_one_call_submits_twice_is_destroyed_after_both() {
    let mut site = Site::new(1).await;
    let draft = site.user.import(&message("ada@example.net", "text")).await;
    let record = site.user.submission(&draft, json!({})).await["create"]["s"].take();
    let arguments = json!({ "create": { "a": record, "b": record }, "onSuccessDestroyEmail": ["#a"] });
    let responses = site.user.0.calls(vec![("EmailSubmission/set", arguments)]).await.expect("a response");
    assert_eq!((&responses[0]["notCreated"], &responses[1]["destroyed"]), (&Value::Null, &json!([draft])));
}

#[tokio::test(start_paused = true)]
async fn of_two_calls_that_send_and_destroy_an_email_one_succeeds() {
    let mut site = Site::new(3).await;
    let group = site.group().await;
    let leader = until("a leader", async || leader_of(&site.world, group)).await;
    site.world.network.slow_down(&leader, Duration::from_millis(5));
    let draft = site.user.import(&message("ada@example.net", "text")).await;
    let mut other = User::start(&site.world);
    let records = other.submission(&draft, json!({})).await["create"].take();
    let call =
        || vec![("EmailSubmission/set", json!({ "create": records, "onSuccessDestroyEmail": ["#s"] }))];
    let responses = tokio::join!(site.user.0.calls(call()), other.0.calls(call()));
    let mut refusals = <[_; 2]>::from(responses)
        .map(|responses| responses.expect("a response")[0]["notCreated"]["s"]["properties"].to_string());
    refusals.sort();
    assert_eq!(refusals, [r#"["emailId"]"#, "null"]);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.taken().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_full_account_replaces_its_draft_and_sends_it() {
    let mut site = Site::new(1).await;
    site.append("INBOX", "", &message(DEMO, &"some text\r\n".repeat(40_000))).await;
    let saved = site.user.import(&message("ada@example.net", "first")).await;
    let limits = QuotaLimits { storage_bytes: Some(420_000), ..QuotaLimits::default() };
    site.world.router().account_set_limits(&by_address(DEMO), limits.into()).await.expect("a quota");
    site.user.ok("Email/set", json!({ "destroy": [saved] })).await;
    let drafts = site.user.mailbox("Drafts").await;
    let creation = |body: String| {
        json!({ "create": { "d": {
            "mailboxIds": { &drafts: true }, "from": [{ "email": DEMO }], "to": [{ "email": "ada@example.net" }],
            "textBody": [{ "partId": "1" }], "bodyValues": { "1": { "value": body } },
        } } })
    };
    let long = site.user.call("Email/set", creation("some text\n".repeat(30_000))).await;
    assert_eq!(long["notCreated"]["d"]["type"], "overQuota");
    let mut draft =
        text(&site.user.ok("Email/set", creation("second".to_owned())).await["created"]["d"]["id"]);
    // Bulwark replaces a draft in two calls.
    for (lines, fits) in [(30_000, false), (1, true)] {
        let calls = [json!({ "destroy": [draft] }), creation("some text\n".repeat(lines))];
        let responses =
            site.user.0.calls(calls.map(|call| ("Email/set", call)).into()).await.expect("responses");
        let outcomes =
            ["destroyed", "created"].map(|name| [0, 1].map(|call| !responses[call][name].is_null()));
        assert_eq!(outcomes, [[fits, false], [false, fits]]);
        draft = responses[1]["created"]["d"]["id"].as_str().map_or(draft, str::to_owned);
    }
    let to_sent = site.user.patch_for_sent().await;
    site.user.send_and_file(&draft, to_sent).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!((site.smarthost.taken().len(), site.imap.count("Sent").await.as_str()), (1, "1"));
}

#[tokio::test(start_paused = true)]
async fn a_message_gets_the_fields_that_it_lacks_and_respects_the_smarthosts_limit() {
    let mut site = Site::new(1).await;
    site.smarthost.announce_size(Some(10_000));
    let own = "Date: Thu, 1 Jan 2026 00:00:00 +0000\r\nMessage-Id: <own@example.org>\r\n";
    for header in ["", own] {
        let draft = site.user.import(&(header.to_owned() + &message("ada@example.net", "text"))).await;
        assert_eq!(site.user.submit(&draft, Value::Null).await, Value::Null);
    }
    sleep(Duration::from_secs(60)).await;
    let taken = site
        .smarthost
        .taken()
        .into_iter()
        .map(|(_, content)| String::from_utf8_lossy(&content).to_lowercase());
    let counts =
        taken.map(|content| ["\ndate: ", "\nmessage-id: <"].map(|field| content.matches(field).count()));
    assert_eq!(Vec::from_iter(counts), [[1, 1]; 2]);

    let large = site.user.import(&message("ada@example.net", &"some text\r\n".repeat(1_000))).await;
    let refusal = site.user.send_and_file(&large, json!({})).await[0]["notCreated"]["s"].take();
    assert_eq!(refusal, json!({ "type": "tooLarge", "maxSize": 10_000 }));
}
