//! A reader costs what an owner costs.

use futures::future::join_all;
use replicas::ReadKind;
use serde_json::{Value, json};

use super::super::{Site, User, text};
use super::Events;
use crate::sharing_fixture::ADA;
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD};

/// Creates a user who may read `Junk`, and returns them once their session has its owner.
async fn add_reader(site: &mut Site, address: &str) -> User {
    site.world.add_account(address, PASSWORD).await.expect("an account");
    site.imap.ok(&format!("SETACL Junk {address} lr")).await;
    let owner = site.user.0.account().await.expect("a session");
    let mut reader = User::named(&site.world, address, PASSWORD);
    let is_listed = async || {
        let session = reader.request("GET /jmap/session", "").await.json();
        session["accounts"].get(&owner).map(drop)
    };
    until("the notice", is_listed).await;
    reader
}

#[tokio::test(start_paused = true)]
async fn readers_wait_for_the_memory_to_forward_and_copy_a_large_message() {
    let mut site = Site::adjusted(3, false, |world| world.proxies.limit_jmap_memory(6 << 20)).await;
    let message = format!("Subject: large\r\n\r\n{}", "Some text.\r\n".repeat(60_000));
    let id = site.append("Junk", "", &message).await;
    let blob = id.replacen('M', "B", 1);
    let owner = site.user.0.account().await.expect("a session");
    let mut readers = Vec::new();
    for number in 0..8 {
        let mut reader = add_reader(&mut site, &format!("reader-{number}@example.org")).await;
        let inbox = reader.mailbox("INBOX").await;
        readers.push((reader, json!({ inbox: true })));
    }
    let mut failures = Vec::new();
    for method in ["Email/set", "Email/copy", "Blob/copy"] {
        let calls = readers.iter_mut().map(|(reader, inbox)| {
            let attachments = json!([{ "blobId": blob, "type": "message/rfc822" }]);
            let arguments = match method {
                "Email/set" => {
                    json!({ "create": { "e": { "mailboxIds": inbox, "attachments": attachments } } })
                }
                "Email/copy" => {
                    json!({ "fromAccountId": owner, "create": { "e": { "id": id, "mailboxIds": inbox } } })
                }
                _ => json!({ "fromAccountId": owner, "blobIds": [blob] }),
            };
            reader.call(method, arguments)
        });
        for response in join_all(calls).await {
            if !response["created"]["e"].is_object() && !response["copied"][&blob].is_string() {
                failures.push(format!("{method}: {response}"));
            }
        }
    }
    assert_eq!(failures, [""; 0]);
}

fn view_loads(world: &simulation::World) -> u64 {
    let running = world.names().iter().filter_map(|name| world.running(name));
    running.map(|running| running.node.view_loads()).sum()
}

#[tokio::test(start_paused = true)]
async fn idle_reader_loads_no_view_and_hears_only_of_visible_changes() {
    let mut site =
        Site::adjusted(1, false, |world| world.machine_mut("node-1").options.node.email_views_bytes_max = 0)
            .await;
    site.append("Junk", "", "Subject: one\r\n\r\n").await;
    for _ in 0..10 {
        site.imap.ok("COPY 1:* Junk").await;
    }
    let owner = site.user.0.account().await.expect("a session");
    let mut reader = add_reader(&mut site, ADA).await;
    reader.query(json!({})).await;
    let before = view_loads(&site.world);
    let mut events = Events::of(&mut reader).await;
    for _ in 0..3 {
        // This evicts any other view.
        reader.query(json!({})).await;
        site.append("Junk", "", "Subject: shared\r\n\r\n").await;
        let arrived = events.arrived().await;
        assert!(arrived.iter().any(|event| event[&owner]["EmailDelivery"].is_string()), "{arrived:?}");
    }
    assert_eq!(view_loads(&site.world) - before, 0, "the reader's own view stays loaded");

    site.imap.ok("STORE 1 +FLAGS (\\Flagged)").await;
    let arrived = events.arrived().await;
    assert!(
        arrived[0][&owner]["Email"].is_string() && arrived[0][&owner]["EmailDelivery"].is_null(),
        "{arrived:?}"
    );
    reader.query(json!({ "accountId": owner })).await;
    site.imap.ok("CREATE Private").await;
    site.append("Private", "", "Subject: hidden\r\n\r\n").await;
    for _ in 0..5 {
        assert_eq!(events.arrived().await, [json!(null); 0]);
    }
}

/// Returns a server whose owner has 1,100 different Emails in `Junk`, a reader of that mailbox, and the owner's ID.
async fn with_large_share() -> (Site, User, String) {
    let mut site = Site::adjusted(1, false, |world| {
        world.machine_mut("node-1").options.node.email_views_bytes_max = 16 << 20;
    })
    .await;
    for batch in 0..11 {
        let messages = (0..100).map(|number| {
            let message = format!("Subject: {number}\r\nReferences: <{batch}@example.org>\r\n\r\n");
            format!(" {{{}+}}\r\n{message}", message.len())
        });
        site.imap.ok(&format!("APPEND Junk{}", messages.collect::<String>())).await;
    }
    let owner = site.user.0.account().await.expect("a session");
    let reader = add_reader(&mut site, ADA).await;
    (site, reader, owner)
}

/// RFC 8621 §1.5. A large account is watched without its view, so its owner's states are derived like a reader's.
#[tokio::test(start_paused = true)]
async fn move_to_trash_is_not_pushed_as_a_delivery() {
    let mut site = Site::new(1).await;
    let owner = site.user.0.account().await.expect("a session");
    let reader = add_reader(&mut site, ADA).await;
    for (mut site, mut reader, owner) in [(site, reader, owner), with_large_share().await] {
        site.imap.ok(&format!("SETACL Trash {ADA} lr")).await;
        site.append("Junk", "", "Subject: old\r\n\r\n").await;
        let mut sources = [Events::of(&mut reader).await, Events::of(&mut site.user).await];
        let mut expect_push = async |is_delivery: bool| {
            for events in &mut sources {
                let arrived = events.arrived().await;
                let has = |of: &str| arrived.iter().any(|event| event[&owner][of].is_string());
                assert_eq!((has("Email"), has("EmailDelivery")), (true, is_delivery), "{arrived:?}");
            }
        };
        site.imap.ok("MOVE 1 Trash").await;
        expect_push(false).await;
        site.append("Junk", "", "Subject: new\r\n\r\n").await;
        expect_push(true).await;
    }
}

/// The owner has never used JMAP, so the reader's first visit has to index the account.
#[tokio::test(start_paused = true)]
async fn cold_reader_reads_no_summary_and_finds_the_same_threads() {
    let (mut site, mut reader, owner) = with_large_share().await;
    let get = json!({ "accountId": owner, "ids": [] });
    let threads = json!({ "accountId": owner, "collapseThreads": true });
    let state = reader.ok("Thread/get", get.clone()).await["state"].take();
    let first = reader.query(threads.clone()).await;
    assert_eq!(first.len(), 11);

    site.world.cut_power("node-1").await;
    site.world.boot("node-1").await.expect("booted");
    let is_served = async || {
        let answer = reader.call("Thread/get", get.clone()).await;
        answer["state"].is_string().then_some(answer)
    };
    assert_eq!(until("the node", is_served).await["state"], state);
    assert_eq!(reader.query(threads).await, first);
    let counts = site.world.first_running().content.read_counts();
    let reads = [ReadKind::Summary, ReadKind::Page].map(|kind| counts.reads(kind));
    assert_eq!(reads, [0, 0]);
}

/// What one user is told of an account.
struct Watcher {
    user: User,
    events: Events,
    states: Vec<Value>,
}

impl Watcher {
    const TYPES: [&str; 3] = ["Mailbox", "Thread", "Email"];

    async fn new(mut user: User, account: &str) -> Self {
        let mut states = Vec::new();
        for of in Self::TYPES {
            let get = json!({ "accountId": account, "ids": [] });
            states.push(user.ok(&format!("{of}/get"), get).await["state"].take());
        }
        let events = Events::of(&mut user).await;
        Self { user, events, states }
    }

    /// Returns the types of the events, the changes since the last call, the mailboxes and the Emails.
    async fn observe(&mut self, account: &str) -> Vec<Value> {
        let events = self.events.arrived().await;
        let pushed = ["Mailbox", "Thread", "Email", "EmailDelivery"]
            .map(|of| events.iter().any(|event| event[account][of].is_string()));
        let mut seen = vec![json!(pushed)];
        for (of, state) in Self::TYPES.into_iter().zip(&mut self.states) {
            let since = json!({ "accountId": account, "sinceState": state });
            let mut changes = self.user.ok(&format!("{of}/changes"), since).await;
            *state = changes["newState"].take();
            seen.extend(["created", "updated", "destroyed"].map(|list| changes[list].take()));
        }
        let properties = ["name", "parentId", "role", "totalEmails", "unreadEmails", "totalThreads"];
        let get = json!({ "accountId": account, "properties": properties });
        seen.push(self.user.ok("Mailbox/get", get).await["list"].take());
        let ids = self.user.query(json!({ "accountId": account })).await;
        let get = json!({ "accountId": account, "ids": ids });
        seen.push(self.user.ok("Email/get", get).await["list"].take());
        // In a shared account, the ID of a mailbox ends with the account's.
        let suffix = format!("-{}", &account[1..]);
        let plain =
            |value: &Value| serde_json::from_str(&value.to_string().replace(&suffix, "")).expect("JSON");
        seen.iter().map(plain).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn reader_of_everything_is_told_what_the_owner_is_told_and_loads_as_little() {
    let mut site = Site::new(1).await;
    let account = site.user.0.account().await.expect("a session");
    let reader = add_reader(&mut site, ADA).await;
    let mailboxes = site.user.ok("Mailbox/get", json!({})).await["list"].take();
    for mailbox in mailboxes.as_array().expect("mailboxes") {
        let name = text(&mailbox["name"]).replace("Inbox", "INBOX");
        site.imap.ok(&format!("SETACL {name} {ADA} lrswipkxte")).await;
    }
    let mut owner = Watcher::new(User::named(&site.world, DEMO, PASSWORD), &account).await;
    let mut reader = Watcher::new(reader, &account).await;
    let before = view_loads(&site.world);
    let message = "Subject: plan\r\nReferences: <plan@example.org>\r\n\r\n";
    let append = format!("APPEND Junk {{{}+}}\r\n{message}", message.len());
    for command in [
        append.as_str(),
        "CREATE Junk/One",
        "CREATE Junk/Two",
        &append,
        "SELECT Junk",
        "STORE 1 +FLAGS (\\Seen)",
        "COPY 1 Junk/One",
        "MOVE 2 Junk/Two",
        "RENAME Junk/One Junk/Three",
        "DELETE Junk/Two",
        "CREATE Junk/Four",
    ] {
        site.imap.ok(command).await;
        let mut expected = owner.observe(&account).await;
        // A reader's state of deliveries counts the UIDs that the visible mailboxes have assigned.
        if ["COPY", "MOVE", "DELETE"].iter().any(|name| command.starts_with(name)) {
            expected[0][3] = true.into();
        }
        assert_eq!(reader.observe(&account).await, expected, "{command}");
        assert_eq!(view_loads(&site.world), before, "{command}");
    }
}

#[tokio::test(start_paused = true)]
async fn new_folder_of_one_reader_leaves_the_view_of_another_alone() {
    let (mut site, mut one, owner) = with_large_share().await;
    let mut other = add_reader(&mut site, "other@example.org").await;
    let get = json!({ "accountId": owner });
    let state = other.ok("Mailbox/get", get.clone()).await["state"].take();
    one.ok("Mailbox/get", get.clone()).await;
    let before = view_loads(&site.world);
    for number in 0..10 {
        site.imap.ok(&format!("CREATE New{number}")).await;
        site.imap.ok(&format!("SETACL New{number} {ADA} lr")).await;
        let listed = one.ok("Mailbox/get", get.clone()).await["list"].take();
        assert_eq!(listed.as_array().map(Vec::len), Some(number + 2));
        assert_eq!(other.ok("Mailbox/get", get.clone()).await["state"], state);
    }
    assert_eq!(view_loads(&site.world), before);
}
