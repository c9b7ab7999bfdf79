//! The records of submissions, and scheduled mail.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::TryStreamExt;
use mailstore::account::QuotaLimits;
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::outgoing::QueuedMail;
use mailstore::ports::{
    Administration, Export, ExportItem, ScriptAdministration, SecretChange, SupportAdministration,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, only, text};
use crate::slots_fixture::until;
use crate::support::{DEMO, by_address};

const MINUTE: Duration = Duration::from_secs(60);

impl User {
    /// Submits a message to users of example.net, and returns the response.
    async fn offer(&mut self, users: &[&str], parameters: Value) -> Value {
        let email = self.import(&format!("From: {DEMO}\r\n\r\ntext\r\n")).await;
        self.offer_email(&email, users, &parameters).await
    }

    async fn offer_email(&mut self, email: &str, users: &[&str], parameters: &Value) -> Value {
        let identity = self.ok("Identity/get", json!({})).await["list"][0]["id"].take();
        let to = Vec::from_iter(users.iter().map(|user| json!({ "email": format!("{user}@example.net") })));
        let envelope = json!({ "mailFrom": { "email": DEMO, "parameters": parameters }, "rcptTo": to });
        self.call(
            "EmailSubmission/set",
            json!({ "create": { "s": { "identityId": identity, "emailId": email, "envelope": envelope } } }),
        )
        .await
    }

    pub(super) async fn schedule(&mut self, users: &[&str], seconds: u64) -> String {
        let response = self.offer(users, json!({ "HOLDFOR": seconds.to_string() })).await;
        assert!(response["created"].is_object(), "{response}");
        text(&response["created"]["s"]["id"])
    }

    async fn submission_record(&mut self, id: &str) -> Value {
        self.ok("EmailSubmission/get", json!({ "ids": [id] })).await["list"][0].clone()
    }

    async fn cancel(&mut self, id: &str) -> Value {
        self.call("EmailSubmission/set", json!({ "update": { id: { "undoStatus": "canceled" } } })).await
    }
}

impl Site {
    async fn queue(&self) -> Vec<QueuedMail> {
        let router = self.world.router();
        let list = router.queue_list(None, Default::default()).await;
        list.expect("a list").try_collect().await.expect("entries")
    }
}

/// A client sees the state of each recipient change, until the record expires.
#[tokio::test(start_paused = true)]
async fn record_follows_each_recipient_and_lasts_a_day() {
    let mut site = Site::new(1).await;
    site.smarthost.set_down(true);
    let response = site.user.offer(&["ada", "nobody"], Value::Null).await;
    let id = text(&response["created"]["s"]["id"]);
    let queued = site.user.submission_record(&id).await;
    assert_eq!(queued["deliveryStatus"]["ada@example.net"]["delivered"], "queued");
    let filter = json!({ "filter": { "emailIds": [queued["emailId"]] } });
    assert_eq!(site.user.ok("EmailSubmission/query", filter).await["ids"], json!([id]));
    let since = |state: &str| json!({ "sinceState": response[state] });
    assert_eq!(site.user.ok("EmailSubmission/changes", since("oldState")).await["created"], json!([id]));

    site.smarthost.set_down(false);
    sleep(2 * MINUTE).await;
    let status = site.user.submission_record(&id).await["deliveryStatus"].take();
    assert_eq!(status["ada@example.net"]["delivered"], "unknown");
    assert_eq!(
        status["nobody@example.net"],
        json!({ "delivered": "no", "displayed": "unknown", "smtpReply": "550 5.1.1 no" })
    );
    for (hours, change) in [(23, "updated"), (2, "destroyed")] {
        site.world.skip(Duration::from_hours(hours));
        // The proxy ends the session whose token has expired.
        sleep(15 * MINUTE).await;
        site.user.schedule(&["ada"], 0).await;
        assert_eq!(site.user.ok("EmailSubmission/changes", since("newState")).await[change], json!([id]));
    }
}

#[tokio::test(start_paused = true)]
async fn lifetime_begins_when_mail_is_due_and_no_retry_sends_it_early() {
    let mut site = Site::adjusted(1, true, |world| {
        let name = world.names()[0].clone();
        world.machine_mut(&name).options.node.outgoing.lifetime = Duration::from_hours(1);
    })
    .await;
    let id = site.user.schedule(&["ada", "busy"], 4 * 3600).await;
    let router = site.world.router();
    let queue = site.queue().await;
    assert!(queue[0].is_scheduled);
    router.queue_retry(&by_address(DEMO), queue[0].number).await.expect("accepted");
    site.user.schedule(&["bob"], 0).await;
    sleep(239 * MINUTE).await;
    assert_eq!(site.smarthost.recipients(), ["bob@example.net"]);
    assert_eq!(site.user.submission_record(&id).await["undoStatus"], "pending");
    sleep(2 * MINUTE).await;
    assert_eq!(site.smarthost.recipients(), ["bob@example.net", "ada@example.net"]);
    assert_eq!(
        site.user.submission_record(&id).await["deliveryStatus"]["busy@example.net"]["delivered"],
        "queued"
    );
    assert_eq!(site.user.cancel(&id).await["notUpdated"][&id]["type"], "cannotUnsend");
}

#[tokio::test(start_paused = true)]
async fn budget_is_charged_when_mail_is_due() {
    let mut site = Site::new(1).await;
    let router = site.world.router();
    until("a limit", async || router.account_set_sending_limit(&by_address(DEMO), Some(2)).await.ok()).await;
    let late = site.user.schedule(&["late"], 60).await;
    site.user.schedule(&["ada", "bob"], 0).await;
    sleep(5 * MINUTE).await;
    assert_eq!(site.user.submission_record(&late).await["undoStatus"], "pending");
    sleep(30 * MINUTE).await;
    assert_eq!(site.smarthost.taken().len(), 3);
}

/// Held messages cause no attempts, while the account's other mail is still retried.
#[tokio::test(start_paused = true)]
async fn mail_waits_for_the_sending_limit_without_writes_and_holds_up_no_other() {
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    until("a limit", async || router.account_set_sending_limit(&demo, Some(2)).await.ok()).await;
    site.user.schedule(&["ada", "bob"], 60).await;
    site.user.schedule(&["ada", "bob"], 60).await;
    site.user.schedule(&["busy"], 0).await;
    sleep(5 * MINUTE).await;
    let before = site.queue().await;
    sleep(20 * MINUTE).await;
    let after = site.queue().await;
    assert_eq!(after[0].last_result.as_deref(), Some("held: the account has reached its sending limit"));
    assert_eq!(after[..2], before[..2]);
    assert!(after[2].attempts > before[2].attempts, "{after:?}");

    let removed = router.queue_remove(&demo, after[2].number, Default::default());
    removed.await.expect("removed");
    sleep(MINUTE).await;
    let (waiting, age) = site.world.first_running().node.outgoing_waiting();
    assert!(waiting == 2 && age <= MINUTE, "{waiting} {age:?}");
    router.account_set_sending_limit(&demo, Some(0)).await.expect("no limit");
    sleep(MINUTE).await;
    assert_eq!(site.queue().await, []);
}

#[tokio::test(start_paused = true)]
async fn scheduled_mail_is_exported_with_its_time() {
    let mut site = Site::adjusted(1, true, |_| {}).await;
    site.user.schedule(&["ada"], 3600).await;
    let router = site.world.router();
    let items = router.export_items(&by_address(DEMO)).await.expect("listed");
    let ExportItem::Queued(entry) = &items[0] else {
        panic!("{items:?}");
    };
    assert_eq!(entry.scheduled, Some(site.queue().await[0].due));
    let mut content = Vec::new();
    while content.len() < entry.size as usize {
        let offset = content.len().try_into().expect("an offset");
        let part = router.export_queued(&by_address(DEMO), entry.number, offset).await;
        content.extend(part.ok().filter(|part| !part.is_empty()).expect("a part"));
    }
    assert!(content.ends_with(b"\r\n\r\ntext\r\n"));
}

/// Scheduled mail never disappears without a notice to its sender.
#[tokio::test(start_paused = true)]
async fn sender_learns_of_a_removal_and_gets_one_summary_of_securing() {
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    for user in ["ada", "bob", "eve"] {
        site.user.schedule(&[user], 3600).await;
    }
    let cancelled = site.user.schedule(&["tom"], 3600).await;
    site.user.cancel(&cancelled).await;
    let first = site.queue().await[0].number;
    router.queue_remove(&demo, first, Default::default()).await.expect("removed");
    sleep(MINUTE).await;
    assert_eq!(site.world.first_running().node.outgoing_waiting().0, 2);
    for password in ["a new password", "a newer password"] {
        let secret = SecretChange::password(password.to_owned());
        router.account_secure(&demo, Some(secret)).await.expect("secured");
        sleep(MINUTE).await;
        assert_eq!(site.world.first_running().node.outgoing_waiting().0, 0);
    }
    let mut owner = User::named(&site.world, DEMO, "a newer password");
    for (words, count) in [
        ("administrator removed ada@example.net", 1),
        ("securing", 1),
        ("\"stopped 2 messages\" bob@example.net eve@example.net", 1),
        ("tom@example.net", 0),
    ] {
        let found = owner.query(json!({ "filter": { "body": words } })).await;
        assert_eq!(found.len(), count, "{words}");
    }
}

#[tokio::test(start_paused = true)]
async fn clock_that_is_far_ahead_after_a_boot_sends_nothing_early() {
    let mut site = Site::new(1).await;
    site.user.schedule(&["ada"], 24 * 3600).await;
    let clock = site.world.machine_mut("node-1").environment.clone();
    clock.set_clock_forward(Duration::from_hours(48));
    clock.reboot_clock();
    sleep(30 * MINUTE).await;
    assert!(site.smarthost.taken().is_empty());
    clock.set_clock_right();
    clock.synchronise_alone();
    sleep(60 * MINUTE).await;
    assert!(site.smarthost.taken().is_empty());
    site.world.skip(Duration::from_hours(24));
    sleep(5 * MINUTE).await;
    assert_eq!(site.smarthost.recipients(), ["ada@example.net"]);
}

/// A thief cannot queue more scheduled mail than the sending limit lets out in four hours.
#[tokio::test(start_paused = true)]
async fn scheduled_mail_has_the_recipients_of_four_hours_at_most() {
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    until("a limit", async || router.account_set_sending_limit(&demo, Some(2)).await.ok()).await;
    let mut ids = Vec::new();
    for _ in 0..4 {
        ids.push(site.user.schedule(&["ada", "bob"], 7200).await);
    }
    let later = json!({ "HOLDFOR": "7200" });
    let refused = site.user.offer(&["eve"], later.clone()).await["notCreated"]["s"].take();
    assert!(text(&refused["description"]).contains("too many recipients"), "{refused}");
    assert_eq!(router.account_inventory(&demo).await.expect("an inventory").scheduled_messages, 4);
    assert!(site.user.offer(&["eve"], Value::Null).await["created"].is_object());
    site.user.cancel(&ids[0]).await;
    assert!(site.user.offer(&["eve"], later).await["created"].is_object());
}

#[tokio::test(start_paused = true)]
async fn scheduled_mail_takes_no_more_space_than_the_quota() {
    let mut site = Site::new(1).await;
    let limits = QuotaLimits { storage_bytes: Some(250_000), ..QuotaLimits::default() };
    let router = site.world.router();
    router.account_set_limits(&by_address(DEMO), limits.into()).await.expect("a quota");
    let message = format!("From: {DEMO}\r\n\r\n{}", "12345678\r\n".repeat(10_000));
    let email = site.user.import(&message).await;
    let later = json!({ "HOLDFOR": "3600" });
    let first = site.user.offer_email(&email, &["ada"], &later).await;
    let mut outcomes = Vec::new();
    for parameters in [&later, &later, &Value::Null] {
        let mut response = site.user.offer_email(&email, &["ada"], parameters).await;
        outcomes.push(response["notCreated"]["s"]["type"].take());
    }
    assert_eq!(outcomes, [Value::Null, json!("overQuota"), Value::Null]);
    site.user.cancel(&text(&first["created"]["s"]["id"])).await;
    assert!(site.user.offer_email(&email, &["ada"], &later).await["created"].is_object());
}

#[tokio::test(start_paused = true)]
async fn scheduled_mail_ends_with_the_right_to_send() {
    let mut site = Site::new(1).await;
    let router = site.world.router();
    let stolen = site.user.schedule(&["ada"], 60).await;
    router
        .account_secure(&by_address(DEMO), Some(SecretChange::password("a new password".to_owned())))
        .await
        .expect("secured");
    let history = router.account_history(&by_address(DEMO), &Default::default()).await;
    assert!(history.expect("a history").items.iter().any(|item| item.detail.starts_with("scheduled")));
    let mut owner = User::named(&site.world, DEMO, "a new password");
    assert_eq!(owner.submission_record(&stolen).await["undoStatus"], "canceled");
    let id = owner.schedule(&["ada"], 60).await;
    let off = ProtocolSwitch { on: Protocols::NONE, off: only("submission") };
    router.account_switch_protocols(&by_address(DEMO), off).await.expect("switched");
    sleep(2 * MINUTE).await;
    assert_eq!(owner.submission_record(&id).await["deliveryStatus"]["ada@example.net"]["delivered"], "no");
    assert!(site.smarthost.taken().is_empty());
    assert_eq!(owner.query(json!({ "filter": { "body": "\"may no longer send\"" } })).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn invalid_time_sends_nothing() {
    let mut site = Site::new(1).await;
    for parameters in [
        json!({ "HOLDFOR": "-1" }),
        json!({ "HOLDFOR": u64::MAX }),
        json!({ "holduntil": "2030-01-01T10:00:00" }),
        json!({ "HOLDUNTIL": "9000-01-01T10:00:00Z" }),
        json!({ "HOLDFOR": "1", "holdfor": "2" }),
    ] {
        assert_eq!(
            site.user.offer(&["ada"], parameters).await["notCreated"]["s"]["properties"],
            json!(["envelope"])
        );
    }
}

#[tokio::test(start_paused = true)]
async fn mail_is_either_cancelled_or_sent_across_restarts() {
    let mut site = Site::new(3).await;
    let mut sent = BTreeSet::new();
    for round in 0..12 {
        let user = format!("user{round}");
        let id = site.user.schedule(&[&user], 20).await;
        let due = tokio::time::Instant::now() + Duration::from_secs(20);
        if round % 4 == 0 {
            let name = site.world.names()[round / 4].clone();
            site.world.cut_power(&name).await;
            site.world.boot(&name).await.expect("it boots");
        }
        let lead = [2000, 200, 50, 20, 10, 5, 2, 1, 0].get(round).copied();
        tokio::time::sleep_until(
            lead.map_or(due + Duration::from_secs(2), |lead| due - Duration::from_millis(lead)),
        )
        .await;
        if site.user.cancel(&id).await["updated"].is_null() {
            sent.insert(format!("{user}@example.net"));
        }
    }
    sleep(MINUTE).await;
    let mut received = site.smarthost.recipients();
    received.sort();
    assert!((1..12).contains(&sent.len()), "{sent:?}");
    assert_eq!(received, Vec::from_iter(sent));
}

#[tokio::test(start_paused = true)]
async fn rescheduling_sends_once() {
    let mut site = Site::new(1).await;
    let mut id = site.user.schedule(&["ada"], 60).await;
    for is_in_time in [true, false] {
        let mut old = site.user.submission_record(&id).await;
        old["envelope"]["mailFrom"]["parameters"] = json!({ "HOLDFOR": "120" });
        let new = json!({ "identityId": old["identityId"], "emailId": old["emailId"], "envelope": old["envelope"] });
        let both = json!({ "create": { "s": new }, "update": { &id: { "undoStatus": "canceled" } } });
        let response = site.user.call("EmailSubmission/set", both).await;
        assert_eq!(response["created"].is_object(), is_in_time, "{response}");
        id = response["created"]["s"]["id"].as_str().map_or(id, str::to_owned);
        sleep(5 * MINUTE).await;
    }
    assert_eq!(site.smarthost.recipients(), ["ada@example.net"]);
    let sent = String::from_utf8_lossy(&site.smarthost.taken()[0].1).into_owned();
    let date = sent.lines().find_map(|line| line.strip_prefix("Date: ")).expect("a date");
    assert_eq!(sent.matches(date).count(), 1, "it is not the time in Received");
}
