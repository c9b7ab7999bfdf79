//! Changes of mail and mailboxes are those that IMAP would make, and a refused one makes none.

use mailstore::GroupId;
use mailstore::ports::{Administration, Scripts};
use mailstore::script::{ScriptCommand, ScriptName};
use serde_json::{Map, Value, json};
use topology::Command;

use super::{Site, text};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, messages_at_most};

const MESSAGE: &str = "Subject: one\r\n\r\ntext\r\n";

#[tokio::test(start_paused = true)]
async fn imap_and_undelete_see_the_edits() {
    let mut site = Site::new(1).await;
    site.append("INBOX", "\\Deleted", MESSAGE).await;
    let (moved, destroyed) = (
        site.append("INBOX", "$Old", MESSAGE).await,
        site.append("INBOX", "", MESSAGE).await,
    );
    let (router, demo, trash) = (
        site.world.router(),
        by_address(DEMO),
        site.user.mailbox("Trash").await,
    );
    router
        .account_set_limits(&demo, messages_at_most(3).into())
        .await
        .expect("a quota");
    let patch = json!({ "mailboxIds": { trash: true }, "keywords": { "$flagged": true, "$new": true } });
    site.user
        .ok(
            "Email/set",
            json!({ "update": { moved: patch }, "destroy": [destroyed] }),
        )
        .await;

    site.imap.ok("SELECT INBOX").await;
    assert_eq!(site.imap.flags("1:*").await, ["\\Deleted"]);
    site.imap.ok("SELECT Trash").await;
    assert_eq!(site.imap.flags("1:*").await, ["\\Flagged $new"]);
    assert_eq!(
        router
            .deleted_list(&demo, &Default::default())
            .await
            .expect("a list")
            .messages,
        1
    );
    let quota = site.user.ok("Quota/get", json!({})).await["list"][0].take();
    assert_eq!(json!([quota["used"], quota["hardLimit"]]), json!([2, 3]));
}

#[tokio::test(start_paused = true)]
async fn a_refused_record_changes_nothing_and_the_others_succeed() {
    let mut site = Site::new(1).await;
    let [sent, junk, trash] = [
        site.user.mailbox("Sent").await,
        site.user.mailbox("Junk").await,
        site.user.mailbox("Trash").await,
    ];
    let patches = [
        (json!({ "keywords/$seen": true }), Value::Null),
        (
            json!({ "mailboxIds": {}, "keywords/$seen": true }),
            json!("invalidProperties"),
        ),
        (json!({ "mailboxIds/missing": true }), json!("invalidProperties")),
        (json!({ "keywords/a b": true }), json!("invalidProperties")),
        (json!({ "subject": "other" }), json!("invalidProperties")),
        (
            json!({ "keywords": {}, "keywords/$seen": true }),
            json!("invalidPatch"),
        ),
        // The quota has room for only two of the copies.
        (
            json!({ format!("mailboxIds/{sent}"): true, format!("mailboxIds/{junk}"): true, format!("mailboxIds/{trash}"): true }),
            json!("overQuota"),
        ),
    ];
    let (mut update, mut ids) = (Map::new(), Vec::new());
    for (patch, _) in &patches {
        ids.push(site.append("INBOX", "", MESSAGE).await);
        update.extend(ids.last().cloned().zip(Some(patch.clone())));
    }
    let limits = messages_at_most(ids.len() as u64 + 2).into();
    site.world
        .router()
        .account_set_limits(&by_address(DEMO), limits)
        .await
        .expect("a quota");
    let (response, inbox) = (
        site.user.call("Email/set", json!({ "update": update })).await,
        site.user.mailbox("INBOX").await,
    );
    for (id, (patch, error)) in ids.iter().zip(patches) {
        assert_eq!(response["notUpdated"][id]["type"], error, "{patch}");
        let keywords = if error.is_null() {
            json!({ "$seen": true })
        } else {
            json!({})
        };
        let expected = json!({ "id": id, "mailboxIds": { &inbox: true }, "keywords": keywords });
        assert_eq!(
            site.user.email(id, &["mailboxIds", "keywords"]).await,
            expected,
            "{patch}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn mailboxes_match_list() {
    let mut site = Site::new(1).await;
    let create =
        json!({ "a": { "name": "Child", "parentId": "#b" }, "b": { "name": "Parent", "role": "archive" } });
    site.imap.ask("DELETE Archive").await;
    let created = site.user.ok("Mailbox/set", json!({ "create": create })).await["created"].take();
    let [child, parent, inbox] = [
        text(&created["a"]["id"]),
        text(&created["b"]["id"]),
        site.user.mailbox("INBOX").await,
    ];
    site.user
        .ok(
            "Mailbox/set",
            json!({ "update": { &parent: { "name": "Work" } } }),
        )
        .await;
    let listed = site
        .imap
        .ok("LIST (SUBSCRIBED) \"\" (Work* Parent*) RETURN (SPECIAL-USE)")
        .await;
    assert!(
        listed.len() == 2 && listed[0].contains("\\Archive") && listed[1].contains("Work/Child"),
        "{listed:?}"
    );

    site.append("Work/Child", "", MESSAGE).await;
    for (change, expected) in [
        (json!({ "destroy": [parent] }), "mailboxHasChild"),
        (json!({ "destroy": [child] }), "mailboxHasEmail"),
        (json!({ "destroy": [inbox] }), "forbidden"),
        (
            json!({ "update": { &parent: { "parentId": child } } }),
            "invalidProperties",
        ),
        (
            json!({ "update": { &child: { "role": "archive" } } }),
            "invalidProperties",
        ),
        (
            json!({ "create": { "c": { "name": "Work" } } }),
            "invalidProperties",
        ),
        (
            json!({ "create": { "c": { "name": "a/b" } } }),
            "invalidProperties",
        ),
        (
            json!({ "create": { "c": { "name": "Other Users" } } }),
            "invalidProperties",
        ),
    ] {
        let response = site.user.call("Mailbox/set", change.clone()).await;
        assert!(
            response.to_string().contains(expected) && response["oldState"] == response["newState"],
            "{change}: {response}"
        );
    }
    site.imap.ok("SELECT INBOX").await;
    site.user
        .ok(
            "Mailbox/set",
            json!({ "destroy": [parent, child], "onDestroyRemoveEmails": true }),
        )
        .await;
    assert_eq!(site.imap.ok("LIST \"\" Work*").await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_upload_and_a_state_outlast_a_slot_move_and_a_sweep() {
    let mut site = Site::new(3).await;
    let content = format!("Subject: large\r\n\r\n{}", "some text\r\n".repeat(20_000));
    let blob = site.user.upload(&content).await;
    let state = site.user.ok("Email/get", json!({ "ids": [] })).await["state"].take();
    let slot = site
        .world
        .router()
        .account_show(&by_address(DEMO))
        .await
        .expect("shown")
        .account
        .id
        .slot();
    let group = || Some(site.world.topology()?.slots.group_of(slot));
    let to = GroupId(3 - group().expect("a topology").0);
    let begin = Command::BeginSlotMove {
        slots: [slot].into_iter().collect(),
        to,
    };
    until("the move begins", async || {
        site.world.administrator().submit(&begin).await.ok()?.ok()
    })
    .await;
    until("the move ends", async || {
        site.world
            .topology()?
            .moves
            .is_empty()
            .then(group)?
            .filter(|now| *now == to)
    })
    .await;
    for name in site.world.names() {
        site.world
            .running(name)
            .expect("running")
            .node
            .reconcile_content()
            .await;
    }
    let import = json!({ "emails": { "e": { "blobId": blob, "mailboxIds": { site.user.mailbox("INBOX").await: true } } } });
    let created = site.user.ok("Email/import", import).await["created"]["e"].take();
    assert!(site.user.download(&text(&created["blobId"])).await.body == content.as_bytes());
    assert_eq!(
        site.user
            .ok("Email/changes", json!({ "sinceState": state }))
            .await["created"],
        json!([created["id"]])
    );
}

#[tokio::test(start_paused = true)]
async fn concurrent_changes_of_identities_all_hold() {
    let mut site = Site::new(1).await;
    site.world
        .network
        .slow_down("node-1", std::time::Duration::from_millis(5));
    let add = async |name: &str| {
        let create = json!({ "create": { "i": { "email": DEMO, "name": name } } });
        super::User(site.user.0.clone()).ok("Identity/set", create).await
    };
    tokio::join!(add("one"), add("two"), add("three"));
    assert_eq!(
        site.user.ok("Identity/get", json!({})).await["list"]
            .as_array()
            .map(Vec::len),
        Some(4)
    );
}

#[tokio::test(start_paused = true)]
async fn the_work_of_imapsieve_is_neither_undone_nor_repeated() {
    for (action, expected) in [
        ("fileinto :copy \"Junk\";", [0, 5, 5]),
        ("fileinto \"INBOX\";", [5, 0, 0]),
        ("discard;", [0, 0, 0]),
    ] {
        let mut site = Site::new(1).await;
        site.world
            .network
            .slow_down("node-1", std::time::Duration::from_millis(20));
        let script = format!(
            "require [\"imapsieve\", \"environment\", \"fileinto\", \"copy\"]; if environment :is \"imap.cause\" \"COPY\" {{ {action} }}"
        );
        let mut session = site.world.session(DEMO, PASSWORD).await.expect("a login");
        let (name, request) = (ScriptName::parse("moved").expect("a name"), session.request());
        let put = ScriptCommand::Put {
            name,
            content: script.into(),
            replace: true,
        };
        session
            .router
            .change_scripts(&session.caller, request, put)
            .await
            .expect("stored");
        site.imap
            .ok("SETMETADATA Sent (/shared/imapsieve/script \"moved\")")
            .await;
        let (sent, mut update) = (site.user.mailbox("Sent").await, Map::new());
        for _ in 0..5 {
            let id = site.append("INBOX", "\\Seen", MESSAGE).await;
            update.insert(
                id,
                json!({ "mailboxIds": { &sent: true }, "keywords/$seen": null }),
            );
        }
        site.user.ok("Email/set", json!({ "update": update })).await;
        tokio::time::sleep(std::time::Duration::from_secs(30)).await;
        for (mailbox, expected) in ["INBOX", "Sent", "Junk"].into_iter().zip(expected) {
            let query =
                json!({ "filter": { "inMailbox": site.user.mailbox(mailbox).await, "notKeyword": "$seen" } });
            assert_eq!(site.user.query(query).await.len(), expected, "{action} {mailbox}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_upload_expires_and_leaves_the_disk() {
    let mut site = Site::new(1).await;
    let kept = site.user.import(MESSAGE).await;
    let blob = site.user.upload("some text\r\n".repeat(20_000)).await;
    let node = site.world.first_running().node.clone();
    for (hours, status, removed) in [(23, 200, 0), (2, 404, 1)] {
        tokio::time::advance(std::time::Duration::from_hours(hours)).await;
        // The node renews its lease, and the proxies forget their logins.
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        assert_eq!(node.reconcile_content().await.removed, removed);
        assert_eq!(site.user.download(&blob).await.status, status);
    }
    let kept = text(&site.user.email(&kept, &["blobId"]).await["blobId"]);
    assert!(site.user.download(&kept).await.body == MESSAGE.as_bytes());
}
