//! What real clients send, and what their users expect.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::sleep;

use super::{Site, User, text};
use crate::sharing_fixture::PROXY;
use crate::support::{DEMO, PASSWORD};

fn reply(own: &str, parent: &str) -> String {
    format!("Message-ID: <{own}@example.net>\r\nReferences: <{parent}@example.net>\r\n\r\ntext\r\n")
}

#[tokio::test(start_paused = true)]
async fn replies_with_short_references_join_the_thread_in_both_protocols() {
    let mut site = Site::new(3).await;
    let inbox = site.user.mailbox("INBOX").await;
    let first = site.append("INBOX", "\\Seen", "Message-ID: <a@example.net>\r\n\r\ntext\r\n").await;
    site.append("INBOX", "\\Seen", &reply("b", "a")).await;
    let third = site.user.import(&reply("c", "b")).await;
    let last = site.append("INBOX", "", &reply("d", "c")).await;
    let thread = text(&site.user.email(&first, &["threadId"]).await["threadId"]);
    for (command, unread) in [("NOOP", 1), ("MOVE 3 Trash", 0)] {
        site.imap.ok(command).await;
        for id in [&third, &last] {
            assert_eq!(site.user.email(id, &["threadId"]).await["threadId"], thread);
        }
        assert_eq!(
            site.user.ok("Mailbox/get", json!({ "ids": [inbox] })).await["list"][0]["unreadThreads"],
            unread
        );
    }
    site.imap.ok("SELECT Trash").await;
    assert!(site.imap.ok("FETCH 1 (THREADID)").await.concat().contains(&thread));
    assert!(site.imap.ok(&format!("SEARCH THREADID {thread}")).await.concat().contains("SEARCH 1"));
}

#[tokio::test(start_paused = true)]
async fn a_draft_is_always_saved_and_sent_only_to_clear_recipients() {
    let mut site = Site::new(1).await;
    let drafts = &site.user.mailbox("Drafts").await;
    for (typed, is_sent) in [
        ("A Friend <friend@example.net>", true),
        ("\"Friend, A\" <friend@example.net> ", true),
        ("ada@example.net, Bob <bob@example.net>", false),
        ("<ada@example.net> <bob@example.net>", false),
        ("ada@example.net>\r\nBcc: <bob@example.net", false),
        ("A Friend <fri", false),
    ] {
        let draft = json!({ "mailboxIds": { drafts: true }, "from": [{ "email": DEMO }], "to": [{ "email": typed }, { "email": "friend@example.net" }] });
        let id =
            text(&site.user.ok("Email/set", json!({ "create": { "d": draft } })).await["created"]["d"]["id"]);
        assert_eq!(site.user.email(&id, &["bcc"]).await["bcc"], Value::Null);
        assert_eq!(site.user.submit(&id, Value::Null).await.is_null(), is_sent, "{typed}");
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.recipients(), ["friend@example.net"; 2]);
}

#[tokio::test(start_paused = true)]
async fn odd_requests_and_messages_are_answered() {
    let mut site = Site::new(1).await;
    let id = site.append("INBOX", "", "List-Unsubscribe: <mailto:a@example.net>\r\nContent-Type: multipart/mixed; boundary=x\r\n\r\nhello\r\n").await;
    let field = "header:List-Unsubscribe:asText";
    let email = site.user.email(&id, &[field, "textBody", "bodyValues"]).await;
    assert_eq!([&email[field], &email["bodyValues"]["0"]["value"]], ["<mailto:a@example.net>", "hello\n"]);
    let account = site.user.0.account().await.expect("a session");
    let target = format!("GET /jmap/download/{account}/{}/?type=", text(&email["textBody"][0]["blobId"]));
    assert_eq!(site.user.request(&target, "").await.body, b"hello\r\n");
    let create = json!({ "create": { "a": { "name": "", "sortOrder": -1 }, "b": { "name": "Junk" } } });
    let refused = site.user.call("Mailbox/set", create).await["notCreated"].take();
    assert_eq!(
        json!([refused["a"]["properties"], refused["b"]["type"]]),
        json!([["name", "sortOrder"], "alreadyExists"])
    );
}

#[tokio::test(start_paused = true)]
async fn an_upload_may_outlast_its_token() {
    let mut site = Site::new(1).await;
    let account = site.user.0.account().await.expect("a session");
    let mut stream = site.world.proxies.connect_jmap(PROXY).expect("a connection");
    let credentials = BASE64_STANDARD.encode(format!("{DEMO}:{PASSWORD}"));
    let head = format!(
        "POST /jmap/upload/{account} HTTP/1.0\r\nAuthorization: Basic {credentials}\r\nContent-Length: 64\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.expect("sent");
    for _ in 0..64 {
        sleep(Duration::from_secs(20)).await;
        stream.write_all(b"x").await.expect("sent");
    }
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    assert!(response.contains("blobId"), "{response}");
}

#[tokio::test(start_paused = true)]
async fn an_idle_tab_loads_no_view() {
    let mut site =
        Site::adjusted(1, false, |world| world.machine_mut("node-1").options.node.email_views_bytes_max = 0)
            .await;
    site.append("INBOX", "", "Subject: one\r\n\r\n").await;
    for _ in 0..10 {
        site.imap.ok("COPY 1:* INBOX").await;
    }
    let before = site.user.ok("Mailbox/get", json!({})).await;
    site.world.add_account("other@example.org", PASSWORD).await.expect("an account");
    User::named(&site.world, "other@example.org", PASSWORD).mailbox("INBOX").await;

    assert_eq!(site.user.ok("Mailbox/get", json!({})).await, before);
    let mut events =
        BufReader::new(site.user.0.open("GET /jmap/events", b"").await.expect("a connection")).lines();
    while events.next_line().await.expect("read").expect("open") != ":" {}
    site.append("INBOX", "", "Subject: two\r\n\r\n").await;
    while !events.next_line().await.expect("read").expect("open").contains("EmailDelivery") {}
    assert_eq!(site.world.running("node-1").expect("running").node.view_loads(), 2);
    let changes = site.user.ok("Mailbox/changes", json!({ "sinceState": before["state"] })).await;
    assert_eq!(changes["updated"], json!([site.user.mailbox("INBOX").await]));
}
