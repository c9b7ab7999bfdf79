//! A draft has one life, however often it is replaced.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::ports::Administration;
use mailstore::undelete::DeletedQuery;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, text};
use crate::support::{DEMO, by_address};

impl User {
    async fn replace(&mut self, old: &str, mut new: Value, mailbox: &str) -> Value {
        new["mailboxIds"] = json!({ self.mailbox(mailbox).await: true });
        self.call("Email/set", json!({ "create": { "d": new }, "destroy": [old] })).await
    }
}

/// A draft near the quota can be saved again, but cannot grow beyond it.
#[tokio::test(start_paused = true)]
async fn replacement_is_charged_its_net_size() {
    let mut site = Site::new(1).await;
    let limits = QuotaLimits { storage_bytes: Some(500_000), ..QuotaLimits::default() };
    site.world.router().account_set_limits(&by_address(DEMO), limits.into()).await.expect("a quota");
    let file = json!({ "blobId": site.user.upload(vec![0; 250_000]).await });
    let draft = site.user.draft(json!({ "attachments": [file] })).await;
    let refused = site.user.replace(&draft, json!({ "attachments": [file, file] }), "Drafts").await;
    assert_eq!(refused["notCreated"]["d"]["type"], "overQuota");
    let large =
        json!({ "attachments": [file, file], "mailboxIds": { site.user.mailbox("Drafts").await: true } });
    let calls = vec![
        ("Email/set", json!({ "create": { "d": large } })),
        ("Email/set", json!({ "destroy": [draft] })),
    ];
    let responses = site.user.0.calls(calls).await.expect("responses");
    assert_eq!(responses[0]["notCreated"]["d"]["type"], "overQuota");
    assert_eq!(responses[1]["notDestroyed"][&draft]["type"], "forbidden");
    let replaced = site.user.replace(&draft, json!({ "attachments": [file] }), "Sent").await;
    assert_eq!(replaced["destroyed"], json!([draft]));
    assert_eq!(site.user.query(json!({})).await, [text(&replaced["created"]["d"]["id"])]);
}

#[tokio::test(start_paused = true)]
async fn refused_creation_keeps_the_draft_that_a_later_call_destroys() {
    let mut site = Site::new(1).await;
    let draft = site.user.draft(json!({ "subject": "the only copy" })).await;
    let lost_upload = json!({ "blobId": "gone", "mailboxIds": { site.user.mailbox("Sent").await: true } });
    for creation in [
        ("Email/set", json!({ "create": { "d": { "mailboxIds": {} } } })),
        ("Email/set", json!({ "create": { "d": {} }, "ifInState": "old" })),
        ("Email/import", json!({ "emails": { "d": lost_upload } })),
    ] {
        let calls = vec![
            creation,
            ("EmailSubmission/set", json!({ "create": { "s": { "emailId": "#d" } } })),
            ("Email/set", json!({ "destroy": [draft] })),
        ];
        let responses = site.user.0.calls(calls).await.expect("responses");
        assert_eq!(responses[2]["notDestroyed"][&draft]["type"], "forbidden", "{responses:?}");
    }
    let alone = site.user.ok("Email/set", json!({ "destroy": [draft] })).await;
    assert_eq!(alone["destroyed"], json!([draft]));
}

/// A client can reuse the attachment of a replaced draft, and undelete returns old versions only on request.
#[tokio::test(start_paused = true)]
async fn old_versions_keep_their_attachments_and_stay_deleted() {
    let mut site = Site::new(1).await;
    let lost = site.user.draft(json!({ "subject": "lost" })).await;
    let upload = site.user.upload("file").await;
    let mut draft = site.user.draft(json!({ "attachments": [{ "blobId": upload }] })).await;
    let blob = site.user.email(&draft, &["attachments"]).await["attachments"][0]["blobId"].take();
    for (seconds, mailbox) in
        [(300, "Drafts"), (1, "Drafts"), (20, "Drafts"), (1200, "Drafts"), (1200, "Sent")]
    {
        sleep(Duration::from_secs(seconds)).await;
        let response =
            site.user.replace(&draft, json!({ "attachments": [{ "blobId": blob }] }), mailbox).await;
        draft = text(&response["created"]["d"]["id"]);
    }
    site.user.ok("Email/set", json!({ "destroy": [lost] })).await;
    for (includes_old_drafts, expected) in [(false, 1), (true, 5)] {
        let query = DeletedQuery { includes_old_drafts, ..DeletedQuery::default() };
        let restored = site.world.router().deleted_restore(&by_address(DEMO), &query).await;
        assert_eq!(restored.expect("restored").messages, expected);
        assert!(site.user.query(json!({})).await.contains(&lost));
    }
}
