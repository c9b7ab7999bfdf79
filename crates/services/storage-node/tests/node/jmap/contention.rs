//! A user's changes beside other clients.

use std::cell::Cell;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, text};
use crate::sharing_fixture::MESSAGE;
use crate::support::DEMO;

impl User {
    /// Makes every kind of change once.
    async fn work(&mut self, round: usize) {
        let created =
            self.ok("Mailbox/set", json!({ "create": { "m": { "name": format!("new-{round}") } } })).await;
        let mailbox = text(&created["created"]["m"]["id"]);
        let renaming = json!({ "name": format!("renamed-{round}"), "sortOrder": 3 });
        self.ok("Mailbox/set", json!({ "update": { &mailbox: renaming } })).await;
        let identity = text(&self.ok("Identity/get", json!({})).await["list"][0]["id"]);
        self.ok("Identity/set", json!({ "update": { identity: { "name": round.to_string() } } })).await;

        let draft = self.import(&format!("From: {DEMO}\r\nTo: {round}@example.net\r\n\r\n")).await;
        self.ok("Email/set", json!({ "update": { &draft: { "mailboxIds": { &mailbox: true } } } })).await;
        assert_eq!(self.submit(&draft, Value::Null).await, Value::Null);
        self.ok("Mailbox/set", json!({ "destroy": [mailbox] })).await;
        self.ok("Thread/get", json!({})).await;
        let state = created["newState"].clone();
        self.ok("Mailbox/queryChanges", json!({ "sinceQueryState": state })).await;
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_fails_beside_an_upload_without_pause() {
    let mut site = Site::new(3).await;
    for node in site.world.names() {
        site.world.network.slow_down(node, Duration::from_millis(5));
    }
    let is_working = Cell::new(true);
    let work = async {
        for round in 0..3 {
            Box::pin(site.user.work(round)).await;
        }
        is_working.set(false);
    };
    let upload = async {
        let mut count = 0;
        while is_working.get() {
            site.imap.ok(&format!("APPEND Junk {{{}+}}\r\n{MESSAGE}", MESSAGE.len())).await;
            count += 1;
        }
        count
    };
    let ((), uploads) = tokio::join!(work, upload);
    assert!(uploads > 50, "only {uploads} uploads");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.taken().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn concurrent_patches_of_a_mailbox_keep_each_others_properties() {
    let mut site = Site::new(3).await;
    for node in site.world.names() {
        site.world.network.slow_down(node, Duration::from_millis(5));
    }
    let mut other = User::start(&site.world);
    let id = other.mailbox("Junk").await;
    for round in 1..=12_u64 {
        let is_subscribed = round % 2 == 0;
        let ordering = site.user.ok(
            "Mailbox/set",
            json!({ "update": { &id: { "sortOrder": round, "name": format!("Junk-{round}") } } }),
        );
        let subscribing = async {
            sleep(Duration::from_millis(5 * round)).await;
            other.ok("Mailbox/set", json!({ "update": { &id: { "isSubscribed": is_subscribed } } })).await
        };
        tokio::join!(ordering, subscribing);
        let mailbox = other.ok("Mailbox/get", json!({ "ids": [&id] })).await["list"][0].take();
        assert_eq!(json!([mailbox["sortOrder"], mailbox["isSubscribed"]]), json!([round, is_subscribed]));
    }
}
