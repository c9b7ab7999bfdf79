//! Submission.

use std::time::Duration;

use mailstore::emails::Submission;
use mailstore::forwarding::TargetChange;
use mailstore::login::{AppPasswordName, ProtocolSwitch, Protocols};
use mailstore::ports::{Administration, Emails, ForwardingAdministration};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, only};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, address, by_address};

impl User {
    /// Imports and submits a message that is to be destroyed then. Returns the type of the error, in which case the draft has stayed.
    async fn send(&mut self, header: &str) -> Value {
        let email = self.import(&format!("{header}\r\nSubject: hello\r\n\r\ntext\r\n")).await;
        self.submit(&email, Value::Null).await
    }

    pub(super) async fn submit(&mut self, email: &str, envelope: Value) -> Value {
        let identity = self.ok("Identity/get", json!({})).await["list"][0]["id"].take();
        let submission = json!({ "create": { "s": { "identityId": identity, "emailId": email, "envelope": envelope, "undoStatus": "final" } }, "onSuccessDestroyEmail": ["#s"] });
        let mut response = self.call("EmailSubmission/set", submission).await;
        assert_eq!(response["created"].is_null(), self.email(email, &["id"]).await.is_object(), "{response}");
        assert!(response["type"].is_null(), "{response}");
        response["notCreated"]["s"]["type"].take()
    }
}

#[tokio::test(start_paused = true)]
async fn mail_leaves_without_bcc_and_a_refusal_stores_no_copy() {
    let mut site = Site::new(1).await;
    let header = format!(
        "From: {DEMO}\r\nTo: ada@example.net, nobody@example.net\r\nResent-Bcc: hidden@example.com\r\nBCC: hidden@example.net,\r\n ada@example.net"
    );
    assert_eq!(site.user.send(&header).await, Value::Null);
    sleep(Duration::from_secs(60)).await;
    let taken = site.smarthost.taken();
    assert_eq!(site.smarthost.recipients(), ["ada@example.net", "hidden@example.net", DEMO]);
    assert!(
        taken[0].1.starts_with(b"Received: ") && !String::from_utf8_lossy(&taken[0].1).contains("hidden")
    );
    assert_eq!(site.imap.count("INBOX").await, "0");
}

#[tokio::test(start_paused = true)]
async fn nobody_sends_as_somebody_else() {
    let mut site = Site::new(1).await;
    let (router, team) = (site.world.router(), "team@example.org");
    site.world.add_account("boss@example.org", PASSWORD).await.expect("an account");
    router.alias_add(&by_address(DEMO), address("alias@example.org")).await.expect("an alias");
    router.team_add(address(team), [DEMO, "boss@example.org"].map(address).into()).await.expect("a team");
    let to = |from: &str| format!("From: {from}\r\nTo: ada@example.net");
    for from in ["\"Demo (a@b)\" <ALIAS@example.org>", team] {
        assert_eq!(site.user.send(&to(from)).await, Value::Null, "{from}");
    }
    let removal = TargetChange { replaces: false, added: [].into(), removed: [address(DEMO)].into() };
    router.team_change(&by_address(team), removal).await.expect("changed");
    for (from, expected) in [
        (team, "forbiddenFrom"),
        ("boss@example.org", "forbiddenFrom"),
        ("demo@example.org, boss@example.org", "forbiddenFrom"),
        ("demo@example.org\r\nSender: boss@example.org", "forbiddenFrom"),
        ("demo@example.org\r\nfrom: boss@example.org", "invalidEmail"),
        ("<demo+ boss@example.org>", "forbiddenFrom"),
        ("<demo@example.org> <boss@example.org>", "invalidEmail"),
        ("demo@example.org; boss@example.org", "invalidEmail"),
        ("boss@example.org <demo@example.org>", "invalidEmail"),
        ("<demo@example.org> \"<boss@example.org>", "invalidEmail"),
    ] {
        assert_eq!(site.user.send(&to(from)).await, expected, "{from}");
    }
    let email = site.user.import(&format!("{}\r\n\r\n", to(DEMO))).await;
    let envelope =
        json!({ "mailFrom": { "email": "boss@example.org" }, "rcptTo": [{ "email": "ada@example.net" }] });
    assert_eq!(site.user.submit(&email, envelope).await, "forbiddenMailFrom");
    let identity = site.user.call("Identity/set", json!({ "create": { "i": { "email": team } } })).await;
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
    assert_eq!(Site::with(1, false).await.user.send(&to(1)).await, "forbiddenToSend");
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
    let password = router.app_password_add(&demo, name, only("imap")).await.expect("added");
    let mut reader = User::named(&site.world, DEMO, &password);
    assert_eq!(reader.send(&to(1)).await, "forbiddenToSend");
    let vacation = reader
        .call("VacationResponse/set", json!({ "update": { "singleton": { "isEnabled": true } } }))
        .await;
    assert_eq!(vacation["notUpdated"]["singleton"]["type"], "forbidden");
    let off = ProtocolSwitch { on: Protocols::NONE, off: only("submission") };
    router.account_switch_protocols(&demo, off).await.expect("switched");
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
    let slot = site.world.router().account_show(&by_address(DEMO)).await.expect("shown").account.id.slot();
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
        acknowledged.extend(response.filter(|response| response["created"].is_object()).map(|_| recipient));
        site.world.boot(&leader).await.expect("the node boots");
    }
    site.smarthost.set_down(false);
    sleep(Duration::from_mins(35)).await;
    let taken = site.smarthost.recipients();
    let count = |recipient| taken.iter().filter(|other| *other == recipient).count();
    assert!(
        acknowledged.len() > 20 && acknowledged.iter().chain(&taken).all(|recipient| count(recipient) == 1),
        "{acknowledged:?} {taken:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn every_recipient_in_the_header_gets_the_message_or_nobody_does() {
    let mut site = Site::new(1).await;
    for (header, refusal) in [
        ("To: a@example.net; b@example.net;", None),
        ("To: Friends: a@example.net;, \"b@home\" <b@example.net>,", None),
        ("To: undisclosed-recipients:;\r\nBcc: a@example.net, b@example.net (B)", None),
        ("To: a@example.net b@example.net", Some("invalidEmail")),
        ("Cc: A <a@example.net> B <b@example.net>", Some("invalidEmail")),
        ("Bcc: Friends: a@example.net; b@example.net", Some("invalidEmail")),
        ("To: <a@>, <b@example.net>", Some("invalidRecipients")),
        (" Bcc: b@example.net\r\nTo: a@example.net", Some("invalidEmail")),
        ("From demo Thu Jan  1 00:00:00 2026\r\nTo: a@example.net", Some("invalidEmail")),
    ] {
        let before = site.smarthost.taken().len();
        let result = site.user.send(&format!("{header}\r\nFrom: {DEMO}")).await;
        assert_eq!(result.as_str(), refusal, "{header}");
        sleep(Duration::from_secs(60)).await;
        let expected = if refusal.is_none() { "a@example.net b@example.net" } else { "" };
        assert_eq!(site.smarthost.recipients()[before..].join(" "), expected, "{header}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_from_before_a_suspension_sends_nothing() {
    let site = Site::new(1).await;
    let mut session = site.world.session(DEMO, PASSWORD).await.expect("a login");
    let submission = Submission {
        label: None,
        content: session.upload(b"Subject: one\r\n\r\n").await.expect("stored"),
        sender: DEMO.to_owned(),
        authors: vec![DEMO.to_owned()],
        recipients: vec!["ada@example.net".to_owned()],
    };
    let router = site.world.router();
    router.account_suspend(&by_address(DEMO), true).await.expect("suspended");
    let request = session.request();
    assert_ne!(Emails::send(&*session.router, &session.caller, request, &submission).await, Ok(None));
    router.account_suspend(&by_address(DEMO), false).await.expect("resumed");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.smarthost.taken(), []);
}
