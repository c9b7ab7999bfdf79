//! Caches follow changes.

use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use simulation::{CachingClient, CachingOptions, JmapCache, Random, race_an_upload};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::timeout;

use super::{Site, text};
use crate::sharing_fixture::PROXY;
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, seed_count};

/// Unlike in the simulation's runs, the clients never pause, so they meet within each other's calls.
#[tokio::test(start_paused = true)]
async fn racing_clients_end_with_the_same_mail() {
    for seed in 0..seed_count(2) {
        let (site, mut random) = (Site::new(1).await, Random::new(seed));
        site.world.network.slow_down("node-1", Duration::from_millis(5));
        let mut caches = [(); 3].map(|()| JmapCache::new(site.user.0.clone(), random.fork()));
        caches.iter_mut().for_each(|cache| cache.is_healthy = true);
        let options = CachingOptions {
            login: format!("LOGIN {DEMO} \"{PASSWORD}\""),
            mailbox: "INBOX".to_owned(),
            uses_qresync: true,
            changes_messages: true,
            deafness: None,
        };
        let mut imap = CachingClient::new((&site.world.proxies, &[PROXY.to_owned()]), options, random.fork());
        for _ in 0..6 {
            let race = async |cache: &mut JmapCache| {
                for _ in 0..10 {
                    Box::pin(cache.step()).await;
                }
            };
            let other = async {
                for _ in 0..20 {
                    imap.step().await;
                }
            };
            tokio::join!(join_all(caches.iter_mut().map(race)), other);
            let listed = imap.list_account().await;
            for cache in &mut caches {
                assert_eq!(Box::pin(cache.converge()).await, Ok(()), "seed {seed}");
                assert_eq!((Some(cache.copies()), cache.lost_states()), (listed.clone(), 0), "seed {seed}");
            }
        }
        assert!(caches[0].copies().len() > 10, "seed {seed} has done little");
        race_an_upload(&mut caches, &mut imap).await;
        for cache in &mut caches {
            assert_eq!(Box::pin(cache.converge()).await, Ok(()), "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_event_source_and_states_outlast_every_leader() {
    let mut site = Site::new(3).await;
    let mut state = text(&site.user.ok("Email/get", json!({ "ids": [] })).await["state"]);
    let stream = site.user.0.open("GET /jmap/events?types=Email&closeafter=no&ping=0", b"").await;
    let mut lines = BufReader::new(stream.expect("a connection")).lines();
    while lines.next_line().await.expect("read").is_some_and(|line| !line.starts_with("id:")) {}
    for node in site.world.names().to_vec() {
        site.world.kill(&node).await;
        until("a new leader", async || site.world.session(DEMO, PASSWORD).await.ok()).await;
        let id = site.append("INBOX", "", "Subject: new\r\n\r\n").await;
        let event = loop {
            let line = timeout(Duration::from_secs(20), lines.next_line()).await.expect("in time");
            if let Some(data) = line.expect("read").expect("open").strip_prefix("data: ") {
                break data.to_owned();
            }
        };
        let changes = site.user.ok("Email/changes", json!({ "sinceState": state })).await;
        state = text(&changes["newState"]);
        assert!(
            changes["created"] == json!([id]) && event.contains(&format!(r#"{{"Email":"{state}"}}"#)),
            "{event} {changes}"
        );
        site.world.boot(&node).await.expect("the node boots");
    }
}

#[tokio::test(start_paused = true)]
async fn new_leader_finds_the_mailboxes_as_they_were_reported() {
    let mut site = Site::new(3).await;
    site.user.mailbox("Junk").await;
    for command in ["CREATE New", "DELETE Junk", "RENAME New Renamed"] {
        site.imap.ok(command).await;
        site.user.mailbox("INBOX").await;
    }
    site.append("INBOX", "", "Subject: new\r\n\r\n").await;
    let before = site.user.ok("Mailbox/get", json!({})).await;
    for node in site.world.names().to_vec() {
        site.world.kill(&node).await;
        until("a new leader", async || site.world.session(DEMO, PASSWORD).await.ok()).await;
        assert_eq!(site.user.ok("Mailbox/get", json!({})).await, before);
        site.world.boot(&node).await.expect("the node boots");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_names_its_old_state_only_if_it_is_the_only_one() {
    let mut site = Site::new(1).await;
    let id = site.append("INBOX", "", "Subject: one\r\n\r\n").await;
    let state = site.user.ok("Email/get", json!({ "ids": [] })).await["state"].take();
    let sent = site.user.mailbox("Sent").await;
    let patch = json!({ "mailboxIds": { sent: true }, "keywords/$seen": true });
    assert_eq!(site.user.ok("Email/set", json!({ "update": { &id: patch } })).await["oldState"], state);
    for change in [
        json!({ "create": { "a": { "name": "New", "sortOrder": 3 } } }),
        json!({ "destroy": [site.user.mailbox("Junk").await] }),
    ] {
        assert!(site.user.ok("Mailbox/set", change).await["oldState"].is_string());
    }
    assert!(site.user.ok("Email/set", json!({ "destroy": [id] })).await["oldState"].is_string());
}

#[tokio::test(start_paused = true)]
async fn mail_that_arrives_during_a_listing_is_in_the_list_or_in_the_next_changes() {
    let mut site = Site::new(1).await;
    site.user.mailbox("INBOX").await;
    site.world.network.slow_down("node-1", Duration::from_millis(5));
    for (name, delay) in (0..25).flat_map(|delay| [("Email", delay), ("Thread", delay)]) {
        let (mut user, get) = (super::User(site.user.0.clone()), format!("{name}/get"));
        let listing = async {
            tokio::time::sleep(Duration::from_millis(delay * 2)).await;
            user.ok(&get, json!({ "properties": ["id"] })).await
        };
        let (listed, _) = tokio::join!(listing, site.append("INBOX", "", "Subject: new\r\n\r\n"));
        let changes = user.ok(&format!("{name}/changes"), json!({ "sinceState": listed["state"] })).await;
        let count = |list: &serde_json::Value| list.as_array().expect("a list").len();
        let all = user.ok(&get, json!({ "properties": ["id"] })).await;
        assert_eq!(
            count(&listed["list"]) + count(&changes["created"]),
            count(&all["list"]),
            "{name} {delay}"
        );
    }
}
