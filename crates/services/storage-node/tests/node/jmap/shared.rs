//! Mailboxes that other accounts share. `twins` shows that hidden mail stays hidden, and `rights` that JMAP needs what IMAP does.

mod costs;
mod rights;
mod twins;

use std::time::Duration;

use mailstore::GroupId;
use mailstore::ports::Administration;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, DuplexStream, Lines};
use tokio::time::timeout;

use super::every_method::arguments;
use super::{Site, User, text};
use crate::sharing_fixture::{ADA, ImapClient, PROXY, PUBLIC, TwoUsers, adas};
use crate::slots_fixture::until;
use crate::support::{PASSWORD, by_address};

/// Ada's mailbox `Work` has a message, and Bob has a JMAP client too.
struct Office {
    users: TwoUsers,
    bob: User,
    /// The JMAP IDs of Ada's and Bob's accounts.
    adas: String,
    bobs: String,
}

impl Office {
    async fn new(seed: u64) -> Self {
        let users = TwoUsers::new(seed).await;
        let client = |user: &str| {
            User(simulation::JmapClient::new((&users.world.proxies, &[PROXY.to_owned()]), user, PASSWORD))
        };
        let (mut ada, mut bob) = (client(ADA), client(&users.user));
        let (adas, bobs) =
            (ada.0.account().await.expect("a session"), bob.0.account().await.expect("a session"));
        Self { users, bob, adas, bobs }
    }

    /// Bob calls a method in Ada's account.
    async fn call(&mut self, method: &str, mut arguments: Value) -> Value {
        arguments["accountId"] = self.adas.as_str().into();
        self.bob.call(method, arguments).await
    }

    async fn accounts(&mut self) -> Value {
        self.bob.request("GET /jmap/session", "").await.json()["accounts"].take()
    }

    async fn mailbox(&mut self, name: &str) -> Value {
        let all = self.call("Mailbox/get", json!({})).await;
        let list = all["list"].as_array().expect("mailboxes");
        list.iter().find(|mailbox| mailbox["name"] == name).cloned().unwrap_or_default()
    }

    fn mailbox_id(&self, number: u64) -> String {
        format!("F{number}-{}", &self.adas[1..])
    }

    async fn emails(&mut self) -> Vec<String> {
        let found = self.call("Email/query", json!({ "sort": [{ "property": "subject" }] })).await;
        serde_json::from_value(found["ids"].clone()).expect("IDs")
    }

    async fn events(&mut self) -> Events {
        Events::of(&mut self.bob).await
    }
}

struct Events(Lines<BufReader<DuplexStream>>);

impl Events {
    async fn of(user: &mut User) -> Self {
        let stream = user.0.open("GET /jmap/events?types=*", b"").await;
        let mut lines = BufReader::new(stream.expect("a connection")).lines();
        while !lines.next_line().await.expect("read").expect("open").starts_with("id:") {}
        Self(lines)
    }

    /// Returns the changed states of the events that arrive in two seconds.
    async fn arrived(&mut self) -> Vec<Value> {
        let (mut events, until) = (Vec::new(), tokio::time::Instant::now() + Duration::from_secs(2));
        while let Ok(line) = tokio::time::timeout_at(until, self.0.next_line()).await {
            if let Some(data) = line.expect("read").expect("open").strip_prefix("data: ") {
                events.push(serde_json::from_str::<Value>(data).expect("JSON")["changed"].take());
            }
        }
        events
    }
}

/// A new method fails this test until `arguments` has it, and it is one of the three kinds.
#[tokio::test(start_paused = true)]
async fn every_method_serves_a_shared_account_or_refuses_it_and_finds_no_other() {
    let mut office = Office::new(1).await;
    let nobody = format!("A{}", "12".repeat(16));
    for is_shared in [false, true] {
        if is_shared {
            office.users.grant("Work", "lr").await;
        }
        for method in simulation::jmap_methods() {
            let mut given = arguments(
                method,
                match method {
                    "Email/parse" => "B000000000000000000000001",
                    _ if method.ends_with("hanges") => "S0000000000000001",
                    _ => "M000000000000000000000001",
                },
            );
            if method.ends_with("/copy") {
                given["fromAccountId"] = office.bobs.as_str().into();
            }
            let answer = office.call(method, given.clone()).await;
            let kind = answer["type"].as_str().unwrap_or_default();
            match method.split('/').next().expect("a type") {
                "Core" | "PushSubscription" => assert_eq!(kind, "", "{method}"),
                _ if !is_shared => {
                    given["accountId"] = nobody.as_str().into();
                    assert_eq!(kind, "accountNotFound", "{method}");
                    assert_eq!(office.bob.call(method, given).await, answer);
                }
                "Blob" | "Mailbox" | "Thread" | "Email" | "SearchSnippet" => {
                    assert!(
                        ["", "cannotCalculateChanges", "anchorNotFound"].contains(&kind),
                        "{method}: {answer}"
                    )
                }
                "Identity" | "EmailSubmission" | "VacationResponse" | "Quota" | "SieveScript" => {
                    assert_eq!(kind, "accountNotSupportedByMethod", "{method}")
                }
                _ => unreachable!("the table lacks {method}"),
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn assistant_files_copies_and_subscribes() {
    let mut office = Office::new(2).await;
    office.users.ada.ok("CREATE Done").await;
    office.users.ada.ok("CREATE Private").await;
    office.users.ada.ok("SELECT Work").await;
    office.users.ada.ok("COPY 1 Private").await;
    for mailbox in ["Work", "Done"] {
        office.users.grant(mailbox, "lrswite").await;
    }
    let (id, done) = (office.emails().await.remove(0), text(&office.mailbox("Done").await["id"]));
    let filing = json!({ "update": { &id: { "mailboxIds": { &done: true }, "keywords/$seen": true } } });
    assert!(office.call("Email/set", filing).await["updated"].is_object());
    for (mailbox, count) in [("Work", 0), ("Done", 1), ("Private", 1)] {
        let status = office.users.ada.ok(&format!("STATUS {mailbox} (MESSAGES)")).await;
        assert!(status.concat().contains(&format!("(MESSAGES {count})")), "{status:?}");
    }

    let state = office.call("Mailbox/get", json!({})).await["state"].take();
    let subscribed =
        office.call("Mailbox/set", json!({ "update": { &done: { "isSubscribed": true } } })).await;
    assert_ne!(subscribed["newState"], state);
    assert_eq!(office.mailbox("Done").await["isSubscribed"], true);
    assert!(office.users.bob.ok("LSUB \"\" *").await.concat().contains(&adas("Done")));

    copy_out_and_back(&mut office, id, done).await;
}

/// Bulwark names the reader's account for a shared blob, and the owner's for a move to one of the reader's mailboxes.
#[tokio::test(start_paused = true)]
async fn ids_in_the_wrong_account_neither_misfile_nor_lose_mail() {
    let mut office = Office::new(5).await;
    for mailbox in ["Work", "INBOX"] {
        office.users.grant(mailbox, "lrswite").await;
    }
    office.users.listed(true).await;
    let (id, work) = (office.emails().await.remove(0), text(&office.mailbox("Work").await["id"]));
    let status = format!("STATUS {} (MAILBOXID)", adas("Work"));
    assert!(office.users.bob.ok(&status).await.concat().contains(&format!("({work})")));

    let own = office.bob.mailbox("INBOX").await;
    assert!(text(&office.mailbox("INBOX").await["id"]).starts_with(&format!("{own}-")));
    let moving = json!({ "update": { &id: { "mailboxIds": { &own: true } } } });
    assert!(office.call("Email/set", moving).await["notUpdated"][&id].is_object());
    let email = office.call("Email/get", json!({ "ids": [id] })).await["list"][0].take();
    assert_eq!(email["mailboxIds"], json!({ work: true }));

    let attachments = json!([{ "blobId": email["blobId"], "type": "message/rfc822" }]);
    let forward = json!({ "create": { "f": { "mailboxIds": { own: true }, "attachments": attachments } } });
    let download = format!("GET /jmap/download/{}/{}/x", office.bobs, text(&email["blobId"]));
    for (rights, is_readable) in [("lr", true), ("l", false)] {
        office.users.grant("Work", rights).await;
        let status = office.bob.request(&download, "").await.status;
        assert_eq!(status, if is_readable { 200 } else { 404 });
        let response = office.bob.call("Email/set", forward.clone()).await;
        assert_eq!(response["created"]["f"].is_object(), is_readable, "{response}");
    }
}

async fn copy_out_and_back(office: &mut Office, id: String, done: String) {
    let inbox = office.bob.mailbox("INBOX").await;
    let moving = json!({
        "fromAccountId": office.adas, "create": { "c": { "id": id, "mailboxIds": { inbox: true } } }, "onSuccessDestroyOriginal": true,
    });
    let responses = office.bob.0.calls(vec![("Email/copy", moving)]).await.expect("responses");
    assert_eq!((&responses[1]["accountId"], &responses[1]["destroyed"]), (&json!(office.adas), &json!([id])));
    let copy = office.bob.email(&text(&responses[0]["created"]["c"]["id"]), &["keywords", "blobId"]).await;
    assert_eq!(copy["keywords"], json!({ "$flagged": true, "$seen": true }));
    assert!(office.emails().await.is_empty());
    assert!(office.users.ada.ok("STATUS Private (MESSAGES)").await.concat().contains("(MESSAGES 1)"));
    let blob = id.replacen('M', "B", 1);
    let hidden = format!("GET /jmap/download/{}/{blob}/x", office.adas);
    assert_eq!(office.bob.request(&hidden, "").await.status, 404);

    let blobs = json!({ "fromAccountId": office.bobs, "blobIds": [copy["blobId"]] });
    let blob = office.call("Blob/copy", blobs).await["copied"][text(&copy["blobId"])].take();
    let import = json!({ "emails": { "e": { "blobId": blob, "mailboxIds": { done: true } } } });
    let imported = office.call("Email/import", import).await;
    assert_eq!(office.emails().await, [text(&imported["created"]["e"]["id"])]);
}

#[tokio::test(start_paused = true)]
async fn own_account_comes_first_in_the_bytes_of_a_session() {
    let mut users = TwoUsers::new(4).await;
    let world = &users.world;
    let public = world.add_account(PUBLIC, PASSWORD).await.expect("an account");
    let ada = world.router().account_show(&by_address(ADA)).await;
    let greatest = public.max(ada.expect("an account").account.id);
    let mut number = 0;
    let reader = loop {
        number += 1;
        let reader = format!("reader-{number}@example.org");
        if world.add_account(&reader, PASSWORD).await.expect("an account") > greatest {
            break reader;
        }
    };
    let mut public = ImapClient::log_in(world, PUBLIC).await;
    public.ok("CREATE News").await;
    public.ok("SETACL News anyone lr").await;
    users.ada.ok(&format!("SETACL Work {reader} lr")).await;
    let proxies = [PROXY.to_owned()];
    let mut reader = User(simulation::JmapClient::new((&world.proxies, &proxies), &reader, PASSWORD));
    let response = until("both accounts are shared", async || {
        let response = reader.request("GET /jmap/session", "").await;
        (response.json()["accounts"].as_object()?.len() == 3).then_some(response)
    })
    .await;

    let session = response.json();
    let own = text(&session["primaryAccounts"]["urn:ietf:params:jmap:mail"]);
    let sorted = session["accounts"].as_object().expect("accounts");
    assert_eq!(sorted.keys().next_back(), Some(&own), "the other IDs sort before it");
    let bytes = String::from_utf8(response.body).expect("UTF-8");
    assert!(bytes.contains(&format!(r#""accounts":{{"{own}":"#)), "{bytes}");
    assert_eq!(bytes.matches(&format!(r#""{own}":"#)).count(), 1, "{bytes}");
}

#[tokio::test(start_paused = true)]
async fn session_lists_owners_and_outlives_what_happens_to_them() {
    let mut office = Office::new(3).await;
    office.users.world.add_account(PUBLIC, PASSWORD).await.expect("an account");
    let mut public = ImapClient::log_in(&office.users.world, PUBLIC).await;
    public.ok("CREATE News").await;
    public.ok("SETACL News anyone lr").await;
    office.users.grant("Work", "lrs").await;
    office.users.listed(true).await;
    let accounts = office.accounts().await;
    let names = Vec::from_iter(
        accounts
            .as_object()
            .expect("accounts")
            .values()
            .map(|one| (text(&one["name"]), one["isReadOnly"] == true)),
    );
    assert!(
        names.len() == 3
            && names.contains(&("Public Folders".to_owned(), true))
            && names.contains(&(ADA.to_owned(), false)),
        "{accounts}"
    );

    let (mut events, state) =
        (office.events().await, office.call("Mailbox/get", json!({})).await["state"].take());
    office.users.ada.ok("RENAME Work Job").await;
    assert!(events.arrived().await[0][&office.adas]["Mailbox"].is_string());
    let renamed = office.mailbox("Job").await["id"].take();
    assert_eq!(
        office.call("Mailbox/changes", json!({ "sinceState": state })).await["updated"],
        json!([renamed])
    );

    office.users.ada.ok(&format!("DELETEACL Job {}", office.users.user)).await;
    assert!(events.arrived().await[0][&office.adas]["Mailbox"].is_string(), "a revocation is pushed");
    assert_eq!(office.call("Mailbox/get", json!({})).await["type"], "accountNotFound");
    assert!(office.accounts().await[&office.adas].is_null());
    office.users.world.router().account_suspend(&by_address(ADA), true).await.expect("suspended");
    office.bob.import("Subject: own\r\n\r\n").await;
    let own = timeout(Duration::from_secs(5), events.arrived()).await.expect("in time");
    assert!(own[0][&office.bobs]["Email"].is_string(), "the login goes on");
}

#[tokio::test(start_paused = true)]
async fn reader_keeps_its_states_and_events_through_a_move_and_new_leaders() {
    let mut site = Site::new(3).await;
    site.world.add_account(ADA, PASSWORD).await.expect("an account");
    site.imap.ok(&format!("SETACL Junk {ADA} lr")).await;
    site.append("Junk", "", "Subject: old\r\n\r\n").await;
    let (owner, mut reader) =
        (site.user.0.account().await.expect("a session"), User::named(&site.world, ADA, PASSWORD));
    let state = reader.ok("Email/get", json!({ "accountId": owner, "ids": [] })).await["state"].take();
    until("the notice", async || {
        reader.request("GET /jmap/session", "").await.json()["accounts"].get(&owner).map(drop)
    })
    .await;
    let mut events = Events::of(&mut reader).await;
    site.move_to(GroupId(3 - site.group().await.0)).await;
    for node in site.world.names().to_vec() {
        site.world.kill(&node).await;
        let changes = reader.ok("Email/changes", json!({ "accountId": owner, "sinceState": state })).await;
        assert_eq!(changes["newState"], state);
        site.world.boot(&node).await.expect("it boots");
        assert!(events.arrived().await.iter().all(|event| event[&owner].is_null()));
    }
    site.append("Junk", "", "Subject: new\r\n\r\n").await;
    until("an event", async || {
        events.arrived().await.iter().find(|event| event[&owner]["Email"].is_string()).map(drop)
    })
    .await;
}
