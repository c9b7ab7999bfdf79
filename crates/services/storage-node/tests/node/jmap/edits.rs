//! Changes of mail and mailboxes are those that IMAP would make, and a refused one makes none.

use std::sync::Arc;

use mailstore::GroupId;
use mailstore::ports::{Administration, Scripts};
use mailstore::script::{ScriptCommand, ScriptName};
use serde_json::{Map, Value, json};
use topology::Command;

use super::{Site, text};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, address, by_address, messages_at_most};

const MESSAGE: &str = "Subject: one\r\n\r\ntext\r\n";

#[tokio::test(start_paused = true)]
async fn imap_and_undelete_see_the_edits() {
    let mut site = Site::new(1).await;
    site.append("INBOX", "\\Deleted", MESSAGE).await;
    let (moved, destroyed) =
        (site.append("INBOX", "$Old", MESSAGE).await, site.append("INBOX", "", MESSAGE).await);
    let (router, demo, trash) = (site.world.router(), by_address(DEMO), site.user.mailbox("Trash").await);
    router.account_set_limits(&demo, messages_at_most(3).into()).await.expect("a quota");
    let patch = json!({ "mailboxIds": { trash: true }, "keywords": { "$flagged": true, "$new": true } });
    site.user.ok("Email/set", json!({ "update": { moved: patch }, "destroy": [destroyed] })).await;

    site.imap.ok("SELECT INBOX").await;
    assert_eq!(site.imap.flags("1:*").await, ["\\Deleted"]);
    site.imap.ok("SELECT Trash").await;
    assert_eq!(site.imap.flags("1:*").await, ["\\Flagged $new"]);
    assert_eq!(router.deleted_list(&demo, &Default::default()).await.expect("a list").messages, 1);
    let quota = site.user.ok("Quota/get", json!({})).await["list"][0].take();
    assert_eq!(json!([quota["used"], quota["hardLimit"]]), json!([2, 3]));
}

#[tokio::test(start_paused = true)]
async fn a_refused_record_changes_nothing_and_the_others_succeed() {
    let mut site = Site::new(1).await;
    let [sent, junk, trash] =
        [site.user.mailbox("Sent").await, site.user.mailbox("Junk").await, site.user.mailbox("Trash").await];
    let patches = [
        (json!({ "keywords/$seen": true }), Value::Null),
        (json!({ "mailboxIds": {}, "keywords/$seen": true }), json!("invalidProperties")),
        (json!({ "mailboxIds/missing": true }), json!("invalidProperties")),
        (json!({ "keywords/a b": true }), json!("invalidProperties")),
        (json!({ "subject": "other" }), json!("invalidProperties")),
        (json!({ "keywords": {}, "keywords/$seen": true }), json!("invalidPatch")),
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
    site.world.router().account_set_limits(&by_address(DEMO), limits).await.expect("a quota");
    let (response, inbox) =
        (site.user.call("Email/set", json!({ "update": update })).await, site.user.mailbox("INBOX").await);
    for (id, (patch, error)) in ids.iter().zip(patches) {
        assert_eq!(response["notUpdated"][id]["type"], error, "{patch}");
        let keywords = if error.is_null() { json!({ "$seen": true }) } else { json!({}) };
        let expected = json!({ "id": id, "mailboxIds": { &inbox: true }, "keywords": keywords });
        assert_eq!(site.user.email(id, &["mailboxIds", "keywords"]).await, expected, "{patch}");
    }
}

#[tokio::test(start_paused = true)]
async fn mailboxes_match_list() {
    let mut site = Site::new(1).await;
    let create =
        json!({ "a": { "name": "Child", "parentId": "#b" }, "b": { "name": "Parent", "role": "archive" } });
    site.imap.ask("DELETE Archive").await;
    let created = site.user.ok("Mailbox/set", json!({ "create": create })).await["created"].take();
    let [child, parent, inbox] =
        [text(&created["a"]["id"]), text(&created["b"]["id"]), site.user.mailbox("INBOX").await];
    site.user.ok("Mailbox/set", json!({ "update": { &parent: { "name": "Work" } } })).await;
    let listed = site.imap.ok("LIST (SUBSCRIBED) \"\" (Work* Parent*) RETURN (SPECIAL-USE)").await;
    assert!(
        listed.len() == 2 && listed[0].contains("\\Archive") && listed[1].contains("Work/Child"),
        "{listed:?}"
    );

    site.append("Work/Child", "", MESSAGE).await;
    for (change, expected) in [
        (json!({ "destroy": [parent] }), "mailboxHasChild"),
        (json!({ "destroy": [child] }), "mailboxHasEmail"),
        (json!({ "destroy": [inbox] }), "forbidden"),
        (json!({ "update": { &parent: { "parentId": child } } }), "invalidProperties"),
        (json!({ "update": { &child: { "role": "archive" } } }), "invalidProperties"),
        (json!({ "create": { "c": { "name": "Work" } } }), "alreadyExists"),
        (json!({ "create": { "c": { "name": "a/b" } } }), "invalidProperties"),
        (json!({ "create": { "c": { "name": "Other Users" } } }), "invalidProperties"),
    ] {
        let response = site.user.call("Mailbox/set", change.clone()).await;
        assert!(
            response.to_string().contains(expected) && response["oldState"] == response["newState"],
            "{change}: {response}"
        );
    }
    site.imap.ok("SELECT INBOX").await;
    site.user.ok("Mailbox/set", json!({ "destroy": [parent, child], "onDestroyRemoveEmails": true })).await;
    assert_eq!(site.imap.ok("LIST \"\" Work*").await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_upload_and_a_state_outlast_a_slot_move_and_a_sweep() {
    let mut site = Site::new(3).await;
    let content = format!("Subject: large\r\n\r\n{}", "some text\r\n".repeat(20_000));
    let blob = site.user.upload(&content).await;
    let state = site.user.ok("Email/get", json!({ "ids": [] })).await["state"].take();
    site.move_to(GroupId(3 - site.group().await.0)).await;
    for name in site.world.names() {
        site.world.running(name).expect("running").node.reconcile_content().await;
    }
    let import = json!({ "emails": { "e": { "blobId": blob, "mailboxIds": { site.user.mailbox("INBOX").await: true } } } });
    let created = site.user.ok("Email/import", import).await["created"]["e"].take();
    assert!(site.user.download(&text(&created["blobId"])).await.body == content.as_bytes());
    assert_eq!(
        site.user.ok("Email/changes", json!({ "sinceState": state })).await["created"],
        json!([created["id"]])
    );
}

#[tokio::test(start_paused = true)]
async fn concurrent_changes_of_identities_all_hold() {
    let mut site = Site::new(1).await;
    site.world.network.slow_down("node-1", std::time::Duration::from_millis(5));
    let add = async |name: &str| {
        let create = json!({ "create": { "i": { "email": DEMO, "name": name } } });
        super::User(site.user.0.clone()).ok("Identity/set", create).await
    };
    tokio::join!(add("one"), add("two"), add("three"));
    assert_eq!(site.user.ok("Identity/get", json!({})).await["list"].as_array().map(Vec::len), Some(4));
}

#[tokio::test(start_paused = true)]
async fn the_work_of_imapsieve_is_neither_undone_nor_repeated() {
    for (action, expected) in
        [("fileinto :copy \"Junk\";", [0, 5, 5]), ("fileinto \"INBOX\";", [5, 0, 0]), ("discard;", [0, 0, 0])]
    {
        let mut site = Site::new(1).await;
        site.world.network.slow_down("node-1", std::time::Duration::from_millis(20));
        let script = format!(
            "require [\"imapsieve\", \"environment\", \"fileinto\", \"copy\"]; if environment :is \"imap.cause\" \"COPY\" {{ {action} }}"
        );
        let mut session = site.world.session(DEMO, PASSWORD).await.expect("a login");
        let (name, request) = (ScriptName::parse("moved").expect("a name"), session.request());
        let put = ScriptCommand::Put { name, content: script.into(), replace: true };
        session.router.change_scripts(&session.caller, request, put).await.expect("stored");
        site.imap.ok("SETMETADATA Sent (/shared/imapsieve/script \"moved\")").await;
        let (sent, mut update) = (site.user.mailbox("Sent").await, Map::new());
        for _ in 0..5 {
            let id = site.append("INBOX", "\\Seen", MESSAGE).await;
            update.insert(id, json!({ "mailboxIds": { &sent: true }, "keywords/$seen": null }));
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

#[tokio::test(start_paused = true)]
async fn an_upload_that_slot_moves_have_left_behind_is_not_found_at_once() {
    let mut site = Site::new(3).await;
    let blob = site.user.upload("some text\r\n".repeat(20_000)).await;
    let add = Command::CreateGroup { group: GroupId(3), on: mailstore::ids::NodeId(1) };
    until("a third group", async || site.world.administrator().submit(&add).await.ok()?.ok()).await;
    for group in [3 - site.group().await.0, 3] {
        site.move_to(GroupId(group)).await;
    }
    let draft = json!({ "mailboxIds": { site.user.mailbox("Drafts").await: true }, "attachments": [{ "blobId": blob }] });
    let start = tokio::time::Instant::now();
    let response = site.user.call("Email/set", json!({ "create": { "d": draft } })).await;
    assert_eq!(response["notCreated"]["d"]["type"], "blobNotFound", "{response}");
    assert_eq!(site.user.download(&blob).await.status, 404);
    assert!(start.elapsed().as_secs() < 3);
}

#[tokio::test(start_paused = true)]
async fn a_script_of_the_site_sees_each_kind_of_edit() {
    let script =
        "require [\"imapsieve\", \"environment\", \"variables\", \"fileinto\", \"copy\", \"mailbox\"];
        if environment :matches \"imap.cause\" \"*\" { fileinto :copy :create \"${1}\"; }";
    let filter =
        crate::filtering::filter(&[("imap/Junk.sieve", script)]) as Arc<dyn storage_node::DeliveryFilter>;
    let mut site = Site::adjusted(1, true, |world| world.filter_deliveries(&filter)).await;
    let moved = site.append("INBOX", "", MESSAGE).await;
    let junk = json!({ site.user.mailbox("Junk").await: true });
    for edits in [
        json!({ "create": { "new": { "mailboxIds": junk } }, "update": { &moved: { "mailboxIds": junk, "keywords/$seen": true } } }),
        json!({ "update": { &moved: { "keywords/$flagged": true } } }),
    ] {
        site.user.ok("Email/set", edits).await;
    }
    tokio::time::sleep(std::time::Duration::from_secs(30)).await;
    for cause in ["APPEND", "COPY", "FLAG"] {
        assert_eq!(site.imap.count(cause).await, "1", "{cause}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_with_more_emails_than_an_entry_carries_edits_them_all() {
    let mut site = Site::new(1).await;
    let literals = format!(" {{{}+}}\r\n{MESSAGE}", MESSAGE.len()).repeat(600);
    for _ in 0..2 {
        site.imap.ok(&format!("APPEND INBOX{literals}")).await;
    }
    let ids = site.user.query(json!({})).await;
    let patch = json!({ "mailboxIds": { site.user.mailbox("Junk").await: true } });
    let update = Map::from_iter(ids.iter().map(|id| (id.clone(), patch.clone())));
    let state = site.user.ok("Email/get", json!({ "ids": [] })).await["state"].take();
    let edits = json!({ "ifInState": state, "update": update, "destroy": ids[..100] });
    assert_eq!(site.user.ok("Email/set", edits.clone()).await["oldState"], state);
    assert_eq!([site.imap.count("INBOX").await, site.imap.count("Junk").await], ["0", "1100"]);
    assert_eq!(site.user.call("Email/set", edits).await["type"], "stateMismatch");
}

#[tokio::test(start_paused = true)]
async fn a_renamed_account_keeps_its_name_and_signature() {
    let mut site = Site::new(1).await;
    let id = text(&site.user.ok("Identity/get", json!({})).await["list"][0]["id"]);
    let patch = json!({ "name": "Demo", "textSignature": "Regards" });
    site.user.ok("Identity/set", json!({ "update": { id: patch } })).await;
    for [from, to] in [[DEMO, "second@example.org"], ["second@example.org", "third@example.org"]] {
        let router = site.world.router();
        router.account_rename(&by_address(from), address(to), false).await.expect("renamed");
        let identity =
            super::User::named(&site.world, to, PASSWORD).ok("Identity/get", json!({})).await["list"][0]
                .take();
        assert_eq!(
            json!([identity["email"], identity["name"], identity["textSignature"]]),
            json!([to, "Demo", "Regards"])
        );
    }
    let mut user = super::User::named(&site.world, "third@example.org", PASSWORD);
    let id = text(&user.ok("Identity/get", json!({})).await["list"][0]["id"]);
    user.ok("Identity/set", json!({ "update": { id: { "name": "Newer" } } })).await;
    let router = site.world.router();
    router
        .account_rename(&by_address("third@example.org"), address(DEMO), false)
        .await
        .expect("renamed back");
    assert_eq!(
        super::User::start(&site.world).ok("Identity/get", json!({})).await["list"][0]["name"],
        "Newer"
    );
}

#[tokio::test(start_paused = true)]
async fn an_identity_that_version_0_2_saved_survives_a_rename() {
    let mut site = Site::new(1).await;
    let id = text(&site.user.ok("Identity/get", json!({})).await["list"][0]["id"]);
    let saved = json!({
        id: { "email": DEMO, "name": "Demo", "textSignature": "Regards" },
        "Iffffffffffffffff": { "email": "former-alias@example.net", "name": "Sales" },
    })
    .to_string();
    let entry = "/private/vendor/facteur/jmap/identities";
    site.imap.ok(&format!("SETMETADATA \"\" ({entry} {{{}+}}\r\n{saved})", saved.len())).await;
    let to = "second@example.org";
    let router = site.world.router();
    router.account_rename(&by_address(DEMO), address(to), false).await.expect("renamed");
    let identity =
        super::User::named(&site.world, to, PASSWORD).ok("Identity/get", json!({})).await["list"][0].take();
    assert_eq!(json!([identity["name"], identity["textSignature"]]), json!(["Demo", "Regards"]));
}
