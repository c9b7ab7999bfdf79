//! Emails, threads, queries and downloads show what IMAP has stored.

use serde_json::{Value, json};
use simulation::Random;

use super::{Site, text};

const MESSAGE: &str = "From: =?UTF-8?Q?Ren=C3=A9e?= <renee@example.net>\r\nTo: Friends: ada@example.org, \"B, C\" <b@example.org>;\r\n\
    Subject: =?ISO-8859-1?Q?Caf=E9?=\r\n menu\r\nDate: Tue, 1 Jul 2003 10:52:37 +0200\r\nMessage-ID: <one@example.net>\r\n\
    List-Post: <mailto:list@example.net> (here)\r\nX-Tag: a\r\nX-Tag: b\r\nContent-Type: multipart/mixed; boundary=m\r\n\r\n\
    --m\r\nContent-Type: multipart/alternative; boundary=a\r\n\r\n\
    --a\r\nContent-Type: text/plain; charset=iso-8859-1\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\nCr=E8me\r\nand tea\r\n\
    --a\r\nContent-Type: text/html\r\n\r\n<p>Cream</p>\r\n--a--\r\n\
    --m\r\nContent-Type: application/pdf\r\nContent-Disposition: attachment; filename*=UTF-8''%E2%82%AC.pdf\r\n\
    Content-Transfer-Encoding: base64\r\n\r\nJVBERi0x\r\n--m--\r\n";

#[tokio::test(start_paused = true)]
async fn an_email_has_the_properties_and_header_forms_of_rfc_8621() {
    let mut site = Site::new(1).await;
    let id = site.append("INBOX", "\\Seen $Work", MESSAGE).await;
    let (ada, other) = (
        json!({ "name": null, "email": "ada@example.org" }),
        json!({ "name": "B, C", "email": "b@example.org" }),
    );
    let expected = json!({
        "id": id,
        "mailboxIds": { site.user.mailbox("INBOX").await: true },
        "keywords": { "$seen": true, "$work": true },
        "size": MESSAGE.len(),
        "from": [{ "name": "Renée", "email": "renee@example.net" }],
        "to": [ada, other],
        "cc": null,
        "subject": "Café menu",
        "sentAt": "2003-07-01T10:52:37+02:00",
        "messageId": ["one@example.net"],
        "hasAttachment": true,
        "preview": "Crème and tea",
        "header:to:asGroupedAddresses": [{ "name": "Friends", "addresses": [ada, other] }],
        "header:List-Post:asURLs": ["mailto:list@example.net"],
        "header:X-Tag": " b",
        "header:X-Tag:asText:all": ["a", "b"],
        "header:Missing:all": [],
    });
    let properties = Vec::from_iter(expected.as_object().expect("an object").keys().map(String::as_str));
    assert_eq!(site.user.email(&id, &properties).await, expected);
}

#[tokio::test(start_paused = true)]
async fn bodies_and_downloads_have_the_stored_bytes() {
    let mut site = Site::new(1).await;
    let id = site.append("INBOX", "", MESSAGE).await;
    let email = site.user.email(&id, &["blobId", "textBody", "htmlBody", "attachments", "bodyValues"]).await;
    let value = |list: &str| &email["bodyValues"][text(&email[list][0]["partId"])]["value"];
    assert_eq!([value("textBody"), value("htmlBody")], ["Crème\nand tea", "<p>Cream</p>"]);
    let attachment = &email["attachments"][0];
    assert_eq!(
        json!([attachment["name"], attachment["type"], attachment["size"]]),
        json!(["€.pdf", "application/pdf", 6])
    );
    assert_eq!(site.user.download(&text(&attachment["blobId"])).await.body, b"%PDF-1");
    let whole = site.user.download(&text(&email["blobId"])).await;
    assert_eq!(whole.body, MESSAGE.as_bytes());
    for field in [
        "attachment; filename*=UTF-8''a%22b.html",
        "content-security-policy: sandbox",
        "x-content-type-options: nosniff",
    ] {
        assert!(whole.head.contains(field), "{}", whole.head);
    }
    let parsed =
        site.user.ok("Email/parse", json!({ "blobIds": [email["blobId"], attachment["blobId"]] })).await;
    assert_eq!(parsed["parsed"][text(&email["blobId"])]["subject"], "Café menu");
    assert_eq!(parsed["notParsable"], json!([attachment["blobId"]]));
}

#[tokio::test(start_paused = true)]
async fn an_email_is_all_its_visible_copies() {
    let mut site = Site::new(1).await;
    let id = site.append("INBOX", "\\Seen", MESSAGE).await;
    for command in [
        "COPY 1 Sent",
        "COPY 1 Trash",
        "STORE 1 FLAGS (\\Flagged)",
        "SELECT Trash",
        "STORE 1 +FLAGS (\\Deleted $Gone)",
    ] {
        site.imap.ok(command).await;
    }
    let mailboxes = json!({ site.user.mailbox("INBOX").await: true, site.user.mailbox("Sent").await: true });
    let expected = json!({ "id": id, "mailboxIds": mailboxes, "keywords": { "$flagged": true } });
    assert_eq!(site.user.email(&id, &["mailboxIds", "keywords"]).await, expected);
    let hostile = site.append("INBOX", "", &("a:\r\n".repeat(100_000) + "\r\ntext")).await;
    assert_eq!(
        site.user.email(&hostile, &["headers"]).await["headers"].as_array().map(Vec::len),
        Some(5_000)
    );
}

struct Known {
    id: String,
    size: usize,
    thread: u64,
    is_in_inbox: bool,
    is_flagged: bool,
}

type Predicate<'a> = &'a dyn Fn(&Known) -> bool;

/// Stores messages of different sizes, and returns them with the largest first.
async fn store_some(site: &mut Site) -> Vec<Known> {
    let (mut random, mut all) = (Random::new(1), Vec::new());
    for number in 0..30 {
        let (thread, is_in_inbox, is_flagged) = (random.below(8), random.chance(60), random.chance(25));
        let message = format!("References: <{thread}@example.org>\r\n\r\n{}", "x".repeat(number * 7 % 30));
        let id = site
            .append(
                if is_in_inbox { "INBOX" } else { "Sent" },
                if is_flagged { "\\Flagged" } else { "" },
                &message,
            )
            .await;
        all.push(Known { id, size: message.len(), thread, is_in_inbox, is_flagged });
    }
    all.sort_by_key(|email| std::cmp::Reverse(email.size));
    all
}

#[tokio::test(start_paused = true)]
async fn queries_match_a_naive_model() {
    let mut site = Site::new(1).await;
    let all = store_some(&mut site).await;
    let (inbox, size) = (site.user.mailbox("INBOX").await, all[10].size);
    let in_thread = |email: &Known| all.iter().any(|other| other.thread == email.thread && other.is_flagged);
    let filters: [(Value, Predicate<'_>); 6] = [
        (json!(null), &|_| true),
        (json!({ "inMailbox": inbox, "notKeyword": "$flagged" }), &|email| {
            email.is_in_inbox && !email.is_flagged
        }),
        (json!({ "inMailboxOtherThan": [inbox] }), &|email| !email.is_in_inbox),
        (json!({ "noneInThreadHaveKeyword": "$flagged" }), &|email| !in_thread(email)),
        (
            json!({ "operator": "OR", "conditions": [{ "minSize": size }, { "hasKeyword": "$flagged" }] }),
            &|email| email.size >= size || email.is_flagged,
        ),
        (json!({ "operator": "NOT", "conditions": [{ "maxSize": size }] }), &|email| email.size >= size),
    ];
    for ((filter, matches), collapses) in filters.iter().flat_map(|filter| [(filter, false), (filter, true)])
    {
        let mut threads = std::collections::BTreeSet::new();
        let expected =
            all.iter().filter(|email| matches(email) && (threads.insert(email.thread) || !collapses));
        let expected = Vec::from_iter(expected.map(|email| email.id.clone()));
        let mut query = json!({ "filter": filter, "sort": [{ "property": "size", "isAscending": false }], "collapseThreads": collapses });
        assert_eq!(site.user.query(query.clone()).await, expected, "{query}");
        for start in 0..=expected.len() {
            let mut page = query.clone();
            (page["position"], page["limit"], page["calculateTotal"]) = (json!(start), json!(2), json!(true));
            let found = site.user.ok("Email/query", page).await;
            let ids = Vec::from_iter(expected.iter().skip(start).take(2));
            assert_eq!((&found["ids"], &found["total"]), (&json!(ids), &json!(expected.len())), "{query}");
        }
        (query["anchor"], query["anchorOffset"], query["limit"]) = (json!(expected[0]), json!(1), json!(2));
        assert_eq!(site.user.query(query).await, Vec::from_iter(expected.into_iter().skip(1).take(2)));
    }
    let counts = site.user.ok("Mailbox/get", json!({ "ids": [inbox] })).await["list"][0].take();
    assert_eq!(counts["unreadEmails"], all.iter().filter(|email| email.is_in_inbox).count());
}

#[tokio::test(start_paused = true)]
async fn searches_and_text_orders_agree_with_imap() {
    let (mut site, mut ids) = (Site::new(1).await, Vec::new());
    for (from, subject, body) in
        [("zoe", "Re: Budget", "tea & <cake>"), ("ada", "agenda", "the budget"), ("max", "Élan", "nothing")]
    {
        let message = format!(
            "From: {from}@example.net\r\nTo: {body:.3}@example.org\r\nSubject: {subject}\r\n\r\n{body}\r\n"
        );
        ids.push(site.append("INBOX", "", &message).await);
    }
    for (filter, key) in [
        (json!({ "text": "budget" }), "TEXT budget"),
        (json!({ "body": "budget" }), "BODY budget"),
        (json!({ "from": "ZOE" }), "FROM ZOE"),
        (json!({ "subject": "éLAN" }), "SUBJECT {5+}\r\néLAN"),
        (json!({ "header": ["Subject", "agenda"] }), "HEADER Subject agenda"),
        (json!({ "operator": "NOT", "conditions": [{ "subject": "budget" }] }), "NOT SUBJECT budget"),
    ] {
        for order in ["subject", "from", "to", "size"] {
            let sorted = site.imap.ok(&format!("SORT ({order}) UTF-8 {key}")).await.concat();
            let expected = Vec::from_iter(
                sorted
                    .split(' ')
                    .filter_map(|word| word.parse().ok())
                    .map(|number: usize| ids[number - 1].clone()),
            );
            assert!(!expected.is_empty());
            assert_eq!(
                site.user.query(json!({ "filter": filter, "sort": [{ "property": order }] })).await,
                expected,
                "{key}"
            );
        }
    }
    let snippets =
        site.user.ok("SearchSnippet/get", json!({ "filter": { "text": "tea" }, "emailIds": [ids[0]] })).await;
    assert_eq!(snippets["list"][0]["preview"], "<mark>tea</mark> &amp; &lt;cake&gt;");
}

#[tokio::test(start_paused = true)]
async fn a_huge_header_is_listed_but_not_scanned_for_hundreds_of_fields() {
    let mut site = Site::new(1).await;
    let blob = site.user.upload(format!("{}Subject: last\r\n\r\n", "a:b\r\n".repeat(100_000))).await;
    let usual = site.user.ok("Email/parse", json!({ "blobIds": [blob] })).await;
    assert_eq!(usual["parsed"][&blob]["subject"], "last");
    let many = Vec::from_iter((0..200).map(|number| format!("header:X-{number}")));
    for name in ["properties", "bodyProperties"] {
        let response = site.user.call("Email/parse", json!({ "blobIds": [blob], name: many })).await;
        assert_eq!(response["type"], "requestTooLarge");
    }
}

#[tokio::test(start_paused = true)]
async fn a_byte_order_mark_hides_no_field_of_a_parsed_file() {
    let mut site = Site::new(1).await;
    let blob =
        site.user.upload("\u{feff}Content-Transfer-Encoding: base64\nSubject: one\n\ndGV4dA==\n").await;
    let parsed = site.user.ok("Email/parse", json!({ "blobIds": [blob] })).await["parsed"][&blob].take();
    assert_eq!(parsed["preview"], "text");
    assert_eq!(site.user.download(&text(&parsed["textBody"][0]["blobId"])).await.body, b"text");
}
