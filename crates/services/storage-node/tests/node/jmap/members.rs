//! A member finds the account in their session, and has an identity for it.

use std::time::Duration;

use mailstore::ports::{Administration, SupportAdministration, TenantAdministration};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, text};
use mailstore::sharing::SharingPolicy;
use mailstore::support::{HistoryKind, HistoryQuery};

use crate::domains::configure;
use crate::members::{SUPPORT, change_members, shared_account};
use crate::support::{DEMO, address, by_address};

/// Longer than a notice takes.
const SETTLED: Duration = Duration::from_secs(10);

impl User {
    async fn identities(&mut self) -> Vec<Value> {
        serde_json::from_value(self.ok("Identity/get", json!({})).await["list"].take()).expect("a list")
    }

    /// Submits a message with an identity, and returns the type of the error.
    async fn answer(&mut self, identity: &Value) -> Value {
        let from = text(&identity["email"]);
        let email = self.import(&format!("From: {from}\r\nTo: ada@example.net\r\n\r\ntext\r\n")).await;
        let submission = json!({ "create": { "s": { "identityId": identity["id"], "emailId": email } } });
        self.call("EmailSubmission/set", submission).await["notCreated"]["s"]["type"].take()
    }
}

#[tokio::test(start_paused = true)]
async fn member_has_the_folders_and_an_identity_until_they_leave() {
    let mut site = Site::new(1).await;
    let router = site.world.router();
    let user = &mut site.user;
    let own = text(&user.identities().await[0]["id"]);
    let personal =
        json!({ "name": "Demo", "textSignature": "Regards", "replyTo": [{ "email": "demo@example.net" }] });
    user.ok("Identity/set", json!({ "update": { own: personal } })).await;
    let id = router.shared_account_add(shared_account(SUPPORT, &[DEMO])).await.expect("an account");
    sleep(SETTLED).await;

    let account = format!("A{id}");
    let session = user.request("GET /jmap/session", "").await.json();
    let mail = &session["accounts"][&account]["accountCapabilities"]["urn:ietf:params:jmap:mail"];
    assert_eq!(mail["mayCreateTopLevelMailbox"], true, "{session}");
    user.ok("Mailbox/set", json!({ "accountId": account, "create": { "m": { "name": "Done" } } })).await;
    let identity = user.identities().await.remove(1);
    let shown = ["email", "name", "textSignature", "replyTo", "mayDelete"].map(|name| &identity[name]);
    assert_eq!(json!(shown), json!([SUPPORT, "Demo", "Regards", null, false]));
    assert_eq!(user.answer(&identity).await, Value::Null);
    user.ok("Identity/set", json!({ "update": { text(&identity["id"]): { "name": "Help desk" } } })).await;
    let names: Vec<_> = user.identities().await.iter().map(|one| text(&one["name"])).collect();
    assert_eq!(names, ["Demo", "Help desk"]);

    let help = "help@example.org";
    router.account_rename(&by_address(SUPPORT), address(help), false).await.expect("renamed");
    sleep(SETTLED).await;
    let identity = user.identities().await.remove(1);
    assert_eq!(identity["email"], help);
    router.account_suspend(&by_address(help), true).await.expect("suspended");
    assert_eq!(user.answer(&identity).await, "forbiddenFrom");

    for (policy, identities) in [(SharingPolicy::Off, 1), (SharingPolicy::Domain, 2)] {
        configure(&router, "example.org", |settings| settings.sharing = Some(policy))
            .await
            .expect("a policy");
        assert_eq!(user.identities().await.len(), identities, "{policy:?}");
    }

    change_members(&router, help, &[], &[DEMO]).await;
    let mailboxes = user.call("Mailbox/get", json!({ "accountId": account })).await;
    assert_eq!(mailboxes["type"], "accountNotFound");
    sleep(SETTLED).await;
    assert_eq!(user.identities().await.len(), 1);
    assert_eq!(site.smarthost.recipients(), ["ada@example.net"]);
}

#[tokio::test(start_paused = true)]
async fn member_is_subscribed_and_the_history_names_who_has_sent() {
    let mut site = Site::new(1).await;
    let router = site.world.router();
    let user = &mut site.user;
    let id = router.shared_account_add(shared_account(SUPPORT, &[DEMO])).await.expect("an account");
    sleep(SETTLED).await;
    let account = format!("A{id}");
    let create = json!({ "a": { "name": "Open" }, "b": { "name": "Old", "isSubscribed": false } });
    let set = user.ok("Mailbox/set", json!({ "accountId": account, "create": create })).await;
    let update = json!({
        text(&set["created"]["a"]["id"]): { "name": "Done" },
        text(&set["created"]["b"]["id"]): { "name": "Older" },
    });
    user.ok("Mailbox/set", json!({ "accountId": account, "update": update })).await;
    let mailboxes = user.ok("Mailbox/get", json!({ "accountId": account })).await;
    let mailboxes = mailboxes["list"].as_array().expect("a list");
    let unsubscribed = mailboxes.iter().filter(|mailbox| mailbox["isSubscribed"] != true);
    assert_eq!(Vec::from_iter(unsubscribed.map(|mailbox| text(&mailbox["name"]))), ["Older"]);

    for identity in user.identities().await {
        assert_eq!(user.answer(&identity).await, Value::Null);
    }
    let query = HistoryQuery { kinds: vec![HistoryKind::Sent.into()], ..HistoryQuery::default() };
    let history = router.account_history(&by_address(SUPPORT), &query).await.expect("a history");
    let sent = history
        .items
        .into_iter()
        .map(|item| json!([item.actor.map(|actor| actor.name), item.recipient, item.count]));
    assert_eq!(Vec::from_iter(sent), [json!([DEMO, "ada@example.net", 1])]);
}
