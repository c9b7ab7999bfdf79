//! A reader costs what an owner costs.

use futures::future::join_all;
use serde_json::json;

use super::super::{Site, User};
use super::Events;
use crate::sharing_fixture::ADA;
use crate::slots_fixture::until;
use crate::support::PASSWORD;

/// Creates a user who may read `Junk`, and returns them once their session has its owner.
async fn add_reader(site: &mut Site, address: &str) -> User {
    site.world
        .add_account(address, PASSWORD)
        .await
        .expect("an account");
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
    let mut site = Site::adjusted(1, false, |world| {
        world.machine_mut("node-1").options.node.email_views_bytes_max = 0
    })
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
        assert!(
            arrived
                .iter()
                .any(|event| event[&owner]["EmailDelivery"].is_string()),
            "{arrived:?}"
        );
    }
    assert_eq!(
        view_loads(&site.world) - before,
        0,
        "the reader's own view stays loaded"
    );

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
