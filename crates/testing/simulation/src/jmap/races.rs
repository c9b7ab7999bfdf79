//! Clients that meet within each other's calls, in a cluster without faults.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep};

use super::{JmapCache, JmapClient};
use crate::imap::CachingClient;
use crate::world::World;

const STEPS: usize = 12;
const UPLOADS_MAX: usize = 500;
/// Number of moments, spread over the time of an edit, at which something else happens.
const MOMENTS: u32 = 8;
const LABELS: usize = 8;

/// Lets JMAP clients work without a pause, while an IMAP client uploads to a mailbox of its own. They note every failure.
pub async fn race_an_upload(caches: &mut [JmapCache], imap: &mut CachingClient) {
    let is_over = AtomicBool::new(false);
    let clients = caches.iter_mut().map(|cache| async {
        cache.is_healthy = true;
        for _ in 0..STEPS {
            Box::pin(cache.step()).await;
        }
    });
    let clients = async {
        join_all(clients).await;
        is_over.store(true, Ordering::Relaxed);
    };
    let upload = async {
        for _ in (0..UPLOADS_MAX).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            imap.upload("Uploads").await;
        }
    };
    futures::join!(clients, upload);
}

/// Checks that an edit is atomic beside another edit, and when its proxy is killed. Returns the faults.
pub(super) async fn check_atomicity(world: &World, proxies: &[String], client: JmapClient) -> Vec<String> {
    let checks = async {
        let mut labeller = Labeller::new(client).await?;
        let mut faults = Vec::new();
        let time = labeller.time_of(1).await?;
        for moment in 0..MOMENTS {
            faults.extend(labeller.label_and_read(time * moment / MOMENTS).await?);
        }
        let time = labeller.time_of(LABELS).await?;
        for moment in 0..MOMENTS {
            faults.extend(labeller.label_and_kill(world, proxies, time * moment / MOMENTS).await?);
        }
        Ok(faults)
    };
    checks.await.unwrap_or_else(|failure| vec![failure])
}

/// A client that gives new Emails further mailboxes.
#[derive(Clone)]
struct Labeller {
    client: JmapClient,
    /// The mailbox of new Emails, and then the others.
    mailboxes: Vec<String>,
}

impl Labeller {
    async fn new(client: JmapClient) -> Result<Self, String> {
        let mut labeller = Self { client, mailboxes: Vec::new() };
        for number in 0..=LABELS {
            let id = labeller.create("Mailbox/set", json!({ "name": format!("label-{number}") })).await?;
            labeller.mailboxes.push(id);
        }
        Ok(labeller)
    }

    /// Returns how long it takes to add so many labels.
    async fn time_of(&mut self, labels: usize) -> Result<Duration, String> {
        let email = self.new_email().await?;
        let start = Instant::now();
        self.update(&email, self.labels(labels)).await?;
        Ok(start.elapsed())
    }

    /// Adds a label while another request sets `$seen`.
    async fn label_and_read(&mut self, delay: Duration) -> Result<Option<String>, String> {
        let email = self.new_email().await?;
        let mut reader = self.clone();
        let read = async {
            sleep(delay).await;
            reader.update(&email, json!({ "keywords/$seen": true })).await
        };
        let patch = self.labels(1);
        futures::try_join!(self.update(&email, patch), read)?;
        let (mailboxes, is_seen) = self.read(&email).await?;
        let is_lost = mailboxes != 2 || !is_seen;
        Ok(is_lost.then(|| format!("of two concurrent edits of {email}, one is lost")))
    }

    async fn label_and_kill(
        &mut self,
        world: &World,
        proxies: &[String],
        delay: Duration,
    ) -> Result<Option<String>, String> {
        let email = self.new_email().await?;
        let kill = async {
            sleep(delay).await;
            for name in proxies {
                world.proxies.kill(name);
                world.start_proxy(name);
            }
        };
        let patch = self.labels(LABELS);
        let (labelled, ()) = futures::join!(self.update(&email, patch), kill);
        let labels = self.read(&email).await?.0 - 1;
        let is_whole = labels == LABELS || (labels == 0 && labelled.is_err());
        Ok((!is_whole).then(|| format!("an edit of {email} is half done, with {labels} of {LABELS} labels")))
    }

    fn labels(&self, count: usize) -> Value {
        let labels = self.mailboxes.iter().skip(1).take(count);
        labels.map(|id| (format!("mailboxIds/{id}"), true)).collect()
    }

    async fn new_email(&mut self) -> Result<String, String> {
        let mailbox: Value = self.mailboxes.iter().take(1).map(|id| (id.clone(), true)).collect();
        self.create("Email/set", json!({ "mailboxIds": mailbox })).await
    }

    async fn create(&mut self, method: &str, record: Value) -> Result<String, String> {
        let response = self.call(method, json!({ "create": { "new": record } })).await?;
        let id = response["created"]["new"]["id"].as_str();
        id.map(str::to_owned).ok_or_else(|| format!("{method} has created nothing: {response}"))
    }

    async fn update(&mut self, email: &str, patch: Value) -> Result<(), String> {
        let response = self.call("Email/set", json!({ "update": { email: patch } })).await?;
        response["updated"].get(email).map(drop).ok_or_else(|| format!("{email} was not updated: {response}"))
    }

    /// Returns the number of an Email's mailboxes, and whether it is seen.
    async fn read(&mut self, email: &str) -> Result<(usize, bool), String> {
        let response = self
            .call("Email/get", json!({ "ids": [email], "properties": ["mailboxIds", "keywords"] }))
            .await?;
        let found = &response["list"][0];
        let mailboxes = found["mailboxIds"].as_object().map(Map::len);
        Ok((
            mailboxes.ok_or_else(|| format!("{email} is gone: {response}"))?,
            found["keywords"]["$seen"] == true,
        ))
    }

    async fn call(&mut self, method: &str, arguments: Value) -> Result<Value, String> {
        let response = self.client.call(method, arguments).await;
        response.ok_or_else(|| format!("{method} has got no response"))
    }
}
