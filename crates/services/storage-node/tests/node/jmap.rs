//! JMAP, through the proxies of a simulated cluster.

mod access;
mod changes;
mod contention;
mod costs;
mod draft_versions;
mod drafts;
mod edits;
mod every_method;
mod filing;
mod members;
mod reading;
mod scripts;
mod sending;
mod shared;
mod submissions;
mod typing;
mod vacation;
mod webmail;

use std::sync::Arc;
use std::time::Duration;

use mailstore::login::Protocols;
use mailstore::ports::Administration;
use mailstore::{GroupId, Slot};
use serde_json::{Value, json};
use simulation::{HttpResponse, JmapClient, World, WorldOptions};
use smarthost::Smarthost;
use topology::Command;

use crate::outgoing::FakeSmarthost;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address};

/// A cluster with two proxies, and a user with both kinds of client.
pub(crate) struct Site {
    world: World,
    smarthost: FakeSmarthost,
    user: User,
    imap: ImapClient,
}

/// A JMAP client whose requests must be answered.
pub(crate) struct User(pub(crate) JmapClient);

impl Site {
    async fn new(machines: usize) -> Self {
        Self::with(machines, true).await
    }

    async fn with(machines: usize, has_smarthost: bool) -> Self {
        Self::adjusted(machines, has_smarthost, |_| {}).await
    }

    async fn adjusted(machines: usize, has_smarthost: bool, adjust: impl FnOnce(&mut World)) -> Self {
        let (mut world, smarthost) = (
            World::new(&WorldOptions {
                machines,
                groups: 2,
                has_topology: true,
                has_slot_blocks: true,
                ..WorldOptions::single(7)
            }),
            FakeSmarthost::default(),
        );
        if has_smarthost {
            world.send_through(&(Arc::new(smarthost.clone()) as Arc<dyn Smarthost>));
        }
        world.filter_deliveries(&(crate::filtering::filter(&[]) as Arc<dyn storage_node::DeliveryFilter>));
        for name in world.names().to_vec() {
            world.machine_mut(&name).options.node.undelete.retention = Some(Duration::from_hours(24));
        }
        adjust(&mut world);
        world.boot_all().await.expect("the nodes boot");
        world.add_account(DEMO, PASSWORD).await.expect("an account");
        let user = User::start(&world);
        let mut imap = ImapClient::log_in(&world, DEMO).await;
        imap.ok("CREATE Junk").await;
        until("a topology", async || world.topology()).await;
        Self { world, smarthost, user, imap }
    }

    /// Moves the account to another group.
    async fn move_to(&self, to: GroupId) {
        let slot = self.slot().await;
        let begin = Command::BeginSlotMove { slots: [slot].into_iter().collect(), to };
        until("the move begins", async || self.world.administrator().submit(&begin).await.ok()?.ok()).await;
        until("the move ends", async || {
            let topology = self.world.topology()?;
            (topology.moves.is_empty() && topology.slots.group_of(slot) == to).then_some(())
        })
        .await;
    }

    async fn slot(&self) -> Slot {
        let shown = self.world.router().account_show(&by_address(DEMO)).await;
        shown.expect("shown").account.id.slot()
    }

    async fn group(&self) -> GroupId {
        let slot = self.slot().await;
        self.world.topology().expect("a topology").slots.group_of(slot)
    }

    /// Stores a message by IMAP, and returns its ID.
    async fn append(&mut self, mailbox: &str, flags: &str, message: &str) -> String {
        self.imap.ok(&format!("SELECT {mailbox}")).await;
        self.imap.ok(&format!("APPEND {mailbox} ({flags}) {{{}+}}\r\n{message}", message.len())).await;
        let fetched = self.imap.ok("FETCH * (EMAILID)").await.concat();
        let (_, id) = fetched.split_once("EMAILID (").expect("an ID");
        id.split(')').next().expect("an ID").to_owned()
    }
}

impl User {
    /// Starts the proxies, and returns the demo user.
    pub(crate) fn start(world: &World) -> Self {
        world.start_proxy(PROXY);
        world.start_proxy("proxy-2");
        Self::named(world, DEMO, PASSWORD)
    }

    fn named(world: &World, user: &str, password: &str) -> Self {
        Self(JmapClient::new((&world.proxies, &[PROXY, "proxy-2"].map(str::to_owned)), user, password))
    }

    async fn request(&mut self, target: &str, body: impl AsRef<[u8]>) -> HttpResponse {
        self.0.request(target, body.as_ref()).await.expect("a response")
    }

    pub(crate) async fn call(&mut self, name: &str, arguments: Value) -> Value {
        self.0.call(name, arguments).await.expect("a response")
    }

    pub(crate) async fn ok(&mut self, name: &str, arguments: Value) -> Value {
        let response = self.call(name, arguments).await;
        let failed = ["type", "notCreated", "notUpdated", "notDestroyed"].map(|name| &response[name]);
        assert!(failed.iter().all(|failure| failure.is_null()), "{name}: {response}");
        response
    }

    pub(crate) async fn mailbox(&mut self, name: &str) -> String {
        let all = self.ok("Mailbox/get", json!({})).await;
        let found = all["list"].as_array().expect("a list").iter().find(|mailbox| mailbox["name"] == name);
        text(&found.expect(name)["id"])
    }

    async fn email(&mut self, id: &str, properties: &[&str]) -> Value {
        let arguments = json!({ "ids": [id], "properties": properties, "fetchAllBodyValues": true });
        self.ok("Email/get", arguments).await["list"][0].clone()
    }

    async fn query(&mut self, arguments: Value) -> Vec<String> {
        serde_json::from_value(self.ok("Email/query", arguments).await["ids"].take()).expect("IDs")
    }

    async fn upload(&mut self, content: impl AsRef<[u8]>) -> String {
        let account = self.0.account().await.expect("a session");
        text(&self.request(&format!("POST /jmap/upload/{account}"), content).await.json()["blobId"])
    }

    async fn download(&mut self, blob: &str) -> HttpResponse {
        let account = self.0.account().await.expect("a session");
        self.request(&format!("GET /jmap/download/{account}/{blob}/a%22b.html?type=text/html"), "").await
    }

    pub(crate) async fn import(&mut self, message: &str) -> String {
        let (blob, drafts) = (self.upload(message).await, self.mailbox("Drafts").await);
        let import = json!({ "emails": { "e": { "blobId": blob, "mailboxIds": { drafts: true }, "keywords": { "$draft": true } } } });
        text(&self.ok("Email/import", import).await["created"]["e"]["id"])
    }
}

fn text(value: &Value) -> String {
    assert!(value.is_string(), "{value} is no text");
    value.as_str().unwrap_or_default().to_owned()
}

fn only(protocol: &str) -> Protocols {
    Protocols::named([protocol]).expect("a protocol")
}
