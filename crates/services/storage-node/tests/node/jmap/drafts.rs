//! Composing drafts.

use serde_json::{Value, json};

use super::{Site, User, text};
use crate::support::DEMO;

const OCTETS: &str = "application/octet-stream";

impl User {
    async fn check_transportable(&mut self, id: &str) {
        let blob = text(&self.email(id, &["blobId"]).await["blobId"]);
        let raw = String::from_utf8(self.download(&blob).await.body).expect("text");
        assert!(!raw.replace("\r\n", "").contains(['\r', '\n', '\0']), "{raw:?}");
    }

    pub(super) async fn draft(&mut self, mut record: Value) -> String {
        record["mailboxIds"] = json!({ self.mailbox("Drafts").await: true });
        let response = self.ok("Email/set", json!({ "create": { "d": record } })).await;
        text(&response["created"]["d"]["id"])
    }
}

#[tokio::test(start_paused = true)]
async fn a_draft_keeps_its_attachment_and_no_text_becomes_a_field() {
    let mut site = Site::new(1).await;
    let (drafts, hostile) = (site.user.mailbox("Drafts").await, "é\"\r\nBcc: eve@example.net");
    let (mut blob, mut id) = (site.user.upload([0, 255, 10, 13]).await, None);
    let draft = |blob: &str| {
        json!({
            "mailboxIds": { &drafts: true }, "keywords": { "$draft": true }, "subject": hostile,
            "to": [{ "name": hostile, "email": "ada@example.net" }],
            "textBody": [{ "partId": "1" }], "bodyValues": { "1": { "value": "Grüße\n" } },
            "attachments": [{ "blobId": blob, "name": hostile, "type": "application/octet-stream" }],
        })
    };
    for _ in 0..10 {
        site.user.ok("Email/set", json!({ "destroy": Vec::from_iter(id) })).await;
        let created = text(
            &site.user.ok("Email/set", json!({ "create": { "d": draft(&blob) } })).await["created"]["d"]["id"],
        );
        blob = text(&site.user.email(&created, &["attachments"]).await["attachments"][0]["blobId"]);
        id = Some(created);
    }
    let id = id.expect("a draft");
    assert_eq!(site.user.download(&blob).await.body, [0, 255, 10, 13]);
    let email = site.user.email(&id, &["blobId", "subject", "bodyValues"]).await;
    let raw = String::from_utf8(site.user.download(&text(&email["blobId"])).await.body).expect("text");
    assert!(
        !raw.contains("\nBcc")
            && email["subject"] == "é\" Bcc: eve@example.net"
            && email.to_string().contains("Grüße"),
        "{raw}"
    );

    let mut oversized = draft(&blob);
    oversized["bodyValues"]["1"]["value"] = "text\n".repeat(300_000).into();
    for (successor, expected) in [(draft("missing"), "blobNotFound"), (oversized, "tooLarge")] {
        let response =
            site.user.call("Email/set", json!({ "create": { "d": successor }, "destroy": [id] })).await;
        assert_eq!(response["notCreated"]["d"]["type"], expected);
        assert_eq!(site.user.query(json!({})).await, std::slice::from_ref(&id));
    }
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_address_stays_and_hides_no_other() {
    let mut site = Site::new(1).await;
    for typed in
        ["bob", "bob@", "bob@example.", "Bob Smith", "bob@[", "bob (", "\"bob", "a@b@c", "@example.net"]
    {
        let to = json!([{ "name": null, "email": typed }, { "name": "Ada", "email": "ada@example.net" }]);
        let id = site.user.draft(json!({ "to": to })).await;
        assert_eq!(site.user.email(&id, &["to"]).await["to"], to);
    }
}

#[tokio::test(start_paused = true)]
async fn any_name_reads_back_and_can_be_sent() {
    let mut site = Site::new(1).await;
    for name in [
        "ada@example.net",
        "Smith, A. (home",
        "a\\b \"c",
        "Renée Smith, at home: <r@example.net>; (x",
        "山田 @ 家",
    ] {
        let list = json!([{ "name": name, "email": DEMO }]);
        let id = site.user.draft(json!({ "from": list, "to": list })).await;
        assert_eq!(site.user.email(&id, &["to"]).await["to"], list);
        assert_eq!(site.user.submit(&id, Value::Null).await, Value::Null, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn files_are_attached_with_the_types_that_clients_have() {
    let mut site = Site::new(1).await;
    for (given, content, field, stored) in [
        ("", "a\n", OCTETS, "a\n"),
        ("Text/Plain; Charset=\"latin1\"", "a", "text/plain; charset=\"latin1\"", "a"),
        ("text/csv", "a\rb\r", "text/csv", "a\rb\r"),
        ("text/plain", "a\0b\0", "text/plain", "a\0b\0"),
        ("video/webm;codecs=vp8,opus", "a", "video/webm; codecs=\"vp8,opus\"", "a"),
        ("multipart/related", "a", OCTETS, "a"),
        ("pdf", "a", OCTETS, "a"),
        ("text/plain; a=b\r\nBcc: eve@example.net", "a", OCTETS, "a"),
        ("message/rfc822", "\u{feff}A: b\n", "message/rfc822", "A: b\r\n"),
        ("message/rfc822", "A\0\r\0\n\0", OCTETS, "A\0\r\0\n\0"),
        ("message/rfc822", "A: b\rc\n", OCTETS, "A: b\rc\n"),
        ("text/csv", "a\nb\n", "text/csv", "a\nb\n"),
        ("text/calendar;method=REPLY", "a", "text/calendar; method=\"REPLY\"", "a"),
        ("message/rfc822", "A: b\n\nc\n", "message/rfc822", "A: b\r\n\r\nc\r\n"),
        ("message/rfc822", "A: b\r\n\r\n\0", OCTETS, "A: b\r\n\r\n\0"),
    ] {
        let part = json!({ "blobId": site.user.upload(content).await, "type": given });
        let id = site.user.draft(json!({ "attachments": [part, part] })).await;
        site.user.check_transportable(&id).await;
        let wanted = json!({ "ids": [id], "bodyProperties": ["blobId", "header:Content-Type:asText"] });
        let part = site.user.ok("Email/get", wanted).await["list"][0]["attachments"][0].take();
        assert_eq!(part["header:Content-Type:asText"], field);
        assert_eq!(site.user.download(&text(&part["blobId"])).await.body, stored.as_bytes(), "{given}");
    }
}

#[tokio::test(start_paused = true)]
async fn any_text_reads_back_and_can_be_transported() {
    let mut site = Site::new(1).await;
    for (given, value) in [("", "a\rb"), ("text/plain; format=flowed", "a\0b\n")] {
        let record = json!({ "textBody": [{ "partId": "t", "type": given }], "bodyValues": { "t": { "value": value } } });
        let id = site.user.draft(record).await;
        site.user.check_transportable(&id).await;
        assert_eq!(site.user.email(&id, &["bodyValues"]).await["bodyValues"]["0"]["value"], value);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pasted_address_and_an_invalid_message_id_stop_no_reply() {
    let mut site = Site::new(1).await;
    for typed in [format!("{DEMO};"), format!("mailto:{DEMO}"), format!("<{DEMO}>, ")] {
        let record = json!({ "from": [{ "email": DEMO }], "to": [{ "email": typed }], "inReplyTo": ["a b"], "references": ["a\r\nBcc: b", "c@d"] });
        let id = site.user.draft(record).await;
        let email = site.user.email(&id, &["to", "inReplyTo", "references"]).await;
        assert_eq!(email["to"][0]["email"], DEMO);
        assert_eq!(email["inReplyTo"], Value::Null);
        assert_eq!(email["references"], json!(["c@d"]));
        assert_eq!(site.user.submit(&id, Value::Null).await, Value::Null, "{typed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_further_page_follows_every_change() {
    let mut site = Site::new(1).await;
    let page = |position: u32| json!({ "filter": { "notKeyword": "done" }, "sort": [{ "property": "subject" }], "position": position, "limit": 1 });
    let second = site.user.draft(json!({ "subject": "b" })).await;
    let third = site.user.draft(json!({ "subject": "c" })).await;
    assert_eq!(site.user.query(page(0)).await, [second.as_str()]);
    assert_eq!(site.user.query(page(1)).await, [third.as_str()]);
    let first = site.user.draft(json!({ "subject": "a" })).await;
    assert_eq!(site.user.query(page(1)).await, [second]);
    site.user.ok("Email/set", json!({ "update": { first: { "keywords/done": true } } })).await;
    assert_eq!(site.user.query(page(1)).await, [third]);
}
