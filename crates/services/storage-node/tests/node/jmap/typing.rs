//! Text as people type, paste and send it.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Site, User, text};
use crate::support::DEMO;

/// Passwords in any script work, and so does a login name that was pasted with direction marks.
#[tokio::test(start_paused = true)]
async fn any_typed_password_logs_in() {
    let site = Site::new(1).await;
    for (number, password) in
        ["100₽-abcdef", "chat🐈noir", "שלום-abc-123", "मेरा₹पासवर्ड", "l’été\u{a0}2027"].into_iter().enumerate()
    {
        site.world.add_account(&format!("{number}@example.org"), password).await.expect(password);
        let pasted = format!("\u{202a}{number}@example.org\u{202c}");
        assert!(User::named(&site.world, &pasted, password).0.account().await.is_some(), "{password}");
    }
}

/// A query finds a word as people type or paste it.
#[tokio::test(start_paused = true)]
async fn search_ignores_strokes_ligatures_and_pasted_punctuation() {
    let mut site = Site::new(1).await;
    for text in ["Łódź, Søren: a zebra œuvre", "Lodz Soren a zebra oeuvre", "a horse in C"] {
        let message = format!("Content-Type: text/plain; charset=utf-8\r\n\r\n{text}\r\n");
        site.user.import(&message).await;
    }
    // The answers are the same before and after the messages are indexed.
    for _ in 0..2 {
        for (typed, count) in [
            ("lodz", 2),
            ("ŁÓDŹ", 2),
            ("soren oeuvre", 2),
            ("œuv", 2),
            ("zebra,", 2),
            ("zebra !", 2),
            ("zebra？", 2),
            ("zebra*,", 2),
            ("(Søren).", 2),
            ("\"a zebra\",", 2),
            ("\"zebra,\"", 0),
            ("C++", 0),
        ] {
            let found = site.user.query(json!({ "filter": { "body": typed } })).await;
            assert_eq!(found.len(), count, "{typed}");
        }
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn search_ignores_the_keyboard() {
    let mut site = Site::new(1).await;
    for name in ["O’Brien Jean–Luc", "O'Brien Jean-Luc"] {
        site.user.import(&format!("Content-Type: text/plain; charset=utf-8\r\n\r\n{name}\r\n")).await;
    }
    for typed in [
        "O'Brien",
        "o’brien",
        "Jean-Luc",
        "“Brien Jean”",
        "«\u{a0}Brien Jean\u{a0}»",
        "\u{202a}Brien\u{202c}",
    ] {
        assert_eq!(site.user.query(json!({ "filter": { "text": typed } })).await.len(), 2, "{typed}");
    }
}

#[tokio::test(start_paused = true)]
async fn pasted_recipient_gets_the_mail() {
    let mut site = Site::new(1).await;
    for typed in [
        "\u{202d}ada@example.net\u{202c}",
        "ada＠example。net",
        "ａｄａ@example.net，",
        "ada@example.net\u{200b}\u{a0}",
    ] {
        let draft = site.user.draft(json!({ "from": [{ "email": DEMO }], "to": [{ "email": typed }] })).await;
        assert_eq!(site.user.submit(&draft, Value::Null).await, Value::Null);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(site.smarthost.recipients(), ["ada@example.net"; 4]);
}

#[tokio::test(start_paused = true)]
async fn recipient_with_punctuation_is_corrected_or_refused() {
    let mut site = Site::new(1).await;
    for (typed, refusal) in [
        ("jean–luc@my—host.example", None),
        ("ada@example.net，bob@example.net", Some("invalid")),
        ("«ada@example.net»", Some("invalidRecipients")),
        ("ada…@example.net", Some("invalidRecipients")),
    ] {
        let composed = json!({ "from": [{ "email": DEMO }], "to": [{ "email": typed }] });
        let imported = format!("From: {DEMO}\r\nTo: <{typed}>\r\n\r\n");
        for email in [site.user.draft(composed).await, site.user.import(&imported).await] {
            let error = site.user.submit(&email, Value::Null).await;
            let is_expected = refusal.map_or(error.is_null(), |kind| error.to_string().contains(kind));
            assert!(is_expected, "{typed}: {error}");
        }
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(site.smarthost.recipients(), ["jean-luc@my-host.example"; 2]);
}

#[tokio::test(start_paused = true)]
async fn sloppy_name_hides_no_address() {
    let mut site = Site::new(1).await;
    for name in ["Shop [News]", ".Shop", "Shop :-)", "Shop (News", "Shop 5\" tablets"] {
        let id = site.user.import(&format!("To: {name} <news@example.net>, ada@example.net\r\n\r\n")).await;
        let to = site.user.email(&id, &["to"]).await["to"].take();
        assert_eq!([&to[0]["email"], &to[1]["email"]], ["news@example.net", "ada@example.net"], "{name}");
    }
}

/// A reply stays in its thread whatever prefix a gateway adds, but not under a new topic.
#[tokio::test(start_paused = true)]
async fn another_subject_begins_another_thread() {
    let mut site = Site::new(1).await;
    let mut threads = Vec::new();
    for (id, parent, subject, expected) in [
        ("a", "", "Dinner", 0),
        ("b", "a", "AW: [EXTERN] RE : dinner", 0),
        ("c", "b", "Your tax return", 2),
        ("d", "c", "Re: Your tax return", 2),
        ("e", "b", "回复：Dinner", 0),
        ("f", "a", "", 0),
        ("scanner", "", "Scan 1", 6),
        ("scanner", "", "Scan 2", 7),
        ("g", "a", "EXTERNAL: Re: Dinner [Ticket#123]", 0),
        ("h", "a", "***SPAM*** Re: Dinner", 0),
        ("i", "a", "Automatic reply: Dinner", 0),
    ] {
        let reply = if parent.is_empty() { String::new() } else { format!("In-Reply-To: <{parent}@x>\r\n") };
        let email =
            site.user.import(&format!("Message-ID: <{id}@x>\r\n{reply}Subject: {subject}\r\n\r\n")).await;
        threads.push(text(&site.user.email(&email, &["threadId"]).await["threadId"]));
        assert_eq!(
            threads.iter().position(|thread| Some(thread) == threads.last()),
            Some(expected),
            "{subject}"
        );
    }
}
