//! Drafts, submission and vacation replies.

use std::time::Duration;

use mailstore::forwarding::TargetChange;
use mailstore::login::{AppPasswordName, ProtocolSwitch, Protocols};
use mailstore::ports::{Administration, ForwardingAdministration};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, only, text};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, address, by_address};

impl User {
    /// Imports and submits a message that is to be destroyed then. Returns the type of the error, in which case the draft has stayed.
    async fn send(&mut self, header: &str) -> Value {
        let email = self
            .import(&format!("{header}\r\nSubject: hello\r\n\r\ntext\r\n"))
            .await;
        let identity = self.ok("Identity/get", json!({})).await["list"][0]["id"].take();
        let submission = json!({ "create": { "s": { "identityId": identity, "emailId": email } }, "onSuccessDestroyEmail": ["#s"] });
        let mut response = self.call("EmailSubmission/set", submission).await;
        assert_eq!(
            response["created"].is_null(),
            self.email(&email, &["id"]).await.is_object(),
            "{response}"
        );
        assert!(response["type"].is_null(), "{response}");
        response["notCreated"]["s"]["type"].take()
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
        site.user
            .ok("Email/set", json!({ "destroy": Vec::from_iter(id) }))
            .await;
        let created = text(
            &site
                .user
                .ok("Email/set", json!({ "create": { "d": draft(&blob) } }))
                .await["created"]["d"]["id"],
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
        let response = site
            .user
            .call(
                "Email/set",
                json!({ "create": { "d": successor }, "destroy": [id] }),
            )
            .await;
        assert_eq!(response["notCreated"]["d"]["type"], expected);
        assert_eq!(site.user.query(json!({})).await, std::slice::from_ref(&id));
    }
}

#[tokio::test(start_paused = true)]
async fn mail_leaves_without_bcc_and_a_refusal_stores_no_copy() {
    let mut site = Site::new(1).await;
    let header = format!(
        "From: {DEMO}\r\nTo: ada@example.net, nobody@example.net\r\nBCC: hidden@example.net,\r\n ada@example.net"
    );
    assert_eq!(site.user.send(&header).await, Value::Null);
    sleep(Duration::from_secs(60)).await;
    let taken = site.smarthost.taken();
    assert_eq!(
        site.smarthost.recipients(),
        ["ada@example.net", "hidden@example.net", DEMO]
    );
    assert!(
        taken[0].1.starts_with(b"Received: ") && !String::from_utf8_lossy(&taken[0].1).contains("hidden")
    );
    assert_eq!(site.imap.count("INBOX").await, "0");
}

#[tokio::test(start_paused = true)]
async fn nobody_sends_as_somebody_else() {
    let mut site = Site::new(1).await;
    let (router, team) = (site.world.router(), "team@example.org");
    site.world
        .add_account("boss@example.org", PASSWORD)
        .await
        .expect("an account");
    router
        .alias_add(&by_address(DEMO), address("alias@example.org"))
        .await
        .expect("an alias");
    router
        .team_add(address(team), [DEMO, "boss@example.org"].map(address).into())
        .await
        .expect("a team");
    let to = |from: &str| format!("From: {from}\r\nTo: ada@example.net");
    for from in ["\"Demo (a@b)\" <ALIAS@example.org>", team] {
        assert_eq!(site.user.send(&to(from)).await, Value::Null, "{from}");
    }
    let removal = TargetChange {
        replaces: false,
        added: [].into(),
        removed: [address(DEMO)].into(),
    };
    router
        .team_change(&by_address(team), removal)
        .await
        .expect("changed");
    for (from, expected) in [
        (team, "forbiddenFrom"),
        ("boss@example.org", "forbiddenFrom"),
        ("demo@example.org, boss@example.org", "forbiddenFrom"),
        ("demo@example.org\r\nSender: boss@example.org", "forbiddenFrom"),
        ("demo@example.org\r\nfrom: boss@example.org", "invalidEmail"),
        ("<demo@example.org> <boss@example.org>", "invalidEmail"),
        ("demo@example.org; boss@example.org", "invalidEmail"),
        ("boss@example.org <demo@example.org>", "invalidEmail"),
        ("<demo@example.org> \"<boss@example.org>", "invalidEmail"),
    ] {
        assert_eq!(site.user.send(&to(from)).await, expected, "{from}");
    }
    let identity = site
        .user
        .call("Identity/set", json!({ "create": { "i": { "email": team } } }))
        .await;
    assert_eq!(identity["notCreated"]["i"]["type"], "forbiddenFrom");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.taken().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn sending_needs_a_smarthost_the_switch_and_a_budget() {
    let to = |count: usize| {
        let recipients = Vec::from_iter((0..count).map(|number| format!("{number}@example.net")));
        format!("From: {DEMO}\r\nTo: {}", recipients.join(",\r\n "))
    };
    assert_eq!(
        Site::with(1, false).await.user.send(&to(1)).await,
        "forbiddenToSend"
    );
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    for (count, expected) in [
        (0, json!("noRecipients")),
        (101, json!("tooManyRecipients")),
        (90, Value::Null),
        (20, json!("rateLimit")),
    ] {
        assert_eq!(site.user.send(&to(count)).await, expected);
    }
    let name = AppPasswordName::parse("reader").expect("a name");
    let password = router
        .app_password_add(&demo, name, only("imap"))
        .await
        .expect("added");
    let mut reader = User::named(&site.world, DEMO, &password);
    assert_eq!(reader.send(&to(1)).await, "forbiddenToSend");
    let vacation = reader
        .call(
            "VacationResponse/set",
            json!({ "update": { "singleton": { "isEnabled": true } } }),
        )
        .await;
    assert_eq!(vacation["notUpdated"]["singleton"]["type"], "forbidden");
    let off = ProtocolSwitch {
        on: Protocols::NONE,
        off: only("submission"),
    };
    router
        .account_switch_protocols(&demo, off)
        .await
        .expect("switched");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.user.send(&to(1)).await, "forbiddenToSend");
    assert_eq!(site.smarthost.taken().len(), 90);
}

#[tokio::test(start_paused = true)]
async fn a_submission_is_queued_once_whenever_its_leader_dies() {
    let mut site = Site::new(3).await;
    site.smarthost.set_down(true);
    let email = site.user.import(&format!("From: {DEMO}\r\n\r\ntext\r\n")).await;
    let identity = site.user.ok("Identity/get", json!({})).await["list"][0]["id"].take();
    let slot = site
        .world
        .router()
        .account_show(&by_address(DEMO))
        .await
        .expect("shown")
        .account
        .id
        .slot();
    let (group, mut acknowledged) = (site.world.layout().slots().group_of(slot), Vec::new());
    for delay in (0..30).map(|step| Duration::from_millis(step * 7)) {
        let leader = until("a leader", async || crate::support::leader_of(&site.world, group)).await;
        site.world.network.slow_down(&leader, Duration::from_millis(5));
        let recipient = format!("{}@example.net", delay.as_millis());
        let envelope = json!({ "mailfrom": { "email": DEMO }, "rcptTo": [{ "email": recipient }] });
        let submission =
            json!({ "create": { "s": { "identityId": identity, "emailId": email, "envelope": envelope } } });
        let kill = async {
            sleep(delay).await;
            site.world.kill(&leader).await;
        };
        let (response, ()) = tokio::join!(site.user.0.call("EmailSubmission/set", submission), kill);
        acknowledged.extend(
            response
                .filter(|response| response["created"].is_object())
                .map(|_| recipient),
        );
        site.world.boot(&leader).await.expect("the node boots");
    }
    site.smarthost.set_down(false);
    sleep(Duration::from_mins(35)).await;
    let taken = site.smarthost.recipients();
    let count = |recipient| taken.iter().filter(|other| *other == recipient).count();
    assert!(
        acknowledged.len() > 20
            && acknowledged
                .iter()
                .chain(&taken)
                .all(|recipient| count(recipient) == 1),
        "{acknowledged:?} {taken:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_vacation_reply_is_that_of_the_administration() {
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    let shown = async || {
        router
            .account_show(&demo)
            .await
            .expect("shown")
            .forwarding
            .vacation
    };
    let change = |patch: Value| json!({ "update": { "singleton": patch } });
    site.user
        .ok(
            "VacationResponse/set",
            change(json!({ "isEnabled": true, "htmlBody": "<p>Away</p>" })),
        )
        .await;
    let mut vacation = shown().await.expect("a reply");
    assert_eq!(vacation.text.trim(), "Away");
    vacation.text = "Back soon".to_owned();
    router.vacation_set(&demo, Some(vacation)).await.expect("set");
    site.user
        .ok("VacationResponse/set", change(json!({ "isEnabled": false })))
        .await;
    let object = site.user.ok("VacationResponse/get", json!({})).await["list"][0].take();
    assert_eq!(
        (json!([object["isEnabled"], object["textBody"]]), shown().await),
        (json!([false, "Back soon"]), None)
    );
}
