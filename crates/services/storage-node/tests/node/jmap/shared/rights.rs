//! Each change succeeds by JMAP with exactly the rights with which it succeeds by IMAP.

use mailstore::ports::Administration;
use serde_json::{Value, json};

use super::super::text;
use super::Office;
use crate::sharing_fixture::{ADA, MESSAGE, adas};
use crate::support::by_address;

const ALL: &str = "lrswikxte";

/// Gives Bob new mailboxes `From` and `To` with these rights. The former has an unread message.
async fn prepare(office: &mut Office, case: &str, rights: &str) {
    for mailbox in [format!("From{case}"), format!("To{case}")] {
        office.users.ada.ok(&format!("CREATE {mailbox}")).await;
        office.users.grant(&mailbox, rights).await;
    }
    office.users.ada.append(&format!("From{case}"), &["\\Answered"]).await;
}

/// Returns what the owner sees of those mailboxes.
async fn outcome(office: &mut Office, case: &str) -> String {
    let mut seen = office.users.ada.ok(&format!("LIST \"\" *{case}*")).await;
    seen.sort();
    for mailbox in [format!("From{case}"), format!("To{case}")] {
        if office.users.ada.ask(&format!("EXAMINE {mailbox}")).await.1.starts_with("OK") {
            let (fetched, _) = office.users.ada.ask("FETCH 1:* FLAGS").await;
            seen.push(format!(
                "{mailbox}: {}",
                fetched.concat().replace(" \\Recent", "").replace("\\Recent", "")
            ));
        }
    }
    seen.join("\n").replace(case, "")
}

fn imap(change: &str, case: &str) -> String {
    let (from, to) = (adas(&format!("From{case}")), adas(&format!("To{case}")));
    match change {
        "seen" => "STORE 1 +FLAGS (\\Seen)".to_owned(),
        "flag" => "STORE 1 FLAGS (\\Flagged)".to_owned(),
        "copy" => format!("COPY 1 {to}"),
        "move" => format!("MOVE 1 {to}"),
        "append" => format!("APPEND {to} (\\Seen \\Flagged) {{{}+}}\r\n{MESSAGE}", MESSAGE.len()),
        "create" => format!("CREATE {}", adas(&format!("To{case}/New"))),
        "rename" => format!("RENAME {from} {}", adas(&format!("To{case}/New"))),
        "delete" => format!("DELETE {from}"),
        _ => unreachable!("{change}"),
    }
}

async fn jmap(office: &mut Office, change: &str, case: &str) -> Value {
    let from = text(&office.mailbox(&format!("From{case}")).await["id"]);
    let to = text(&office.mailbox(&format!("To{case}")).await["id"]);
    let found = office.call("Email/query", json!({ "filter": { "inMailbox": from } })).await;
    let id = found["ids"][0].as_str().unwrap_or("none");
    let patch = |patch: Value| ("Email/set", json!({ "update": { id: patch } }));
    let (method, arguments) = match change {
        "seen" => patch(json!({ "keywords/$seen": true })),
        "flag" => patch(json!({ "keywords": { "$flagged": true } })),
        "copy" => patch(json!({ format!("mailboxIds/{to}"): true })),
        "move" => patch(json!({ "mailboxIds": { to: true } })),
        "destroy" => ("Email/set", json!({ "destroy": [id] })),
        "append" => {
            let email = json!({ "blobId": office.bob.upload(MESSAGE).await, "mailboxIds": { to: true }, "keywords": { "$seen": true, "$flagged": true } });
            ("Email/import", json!({ "emails": { "e": email } }))
        }
        "create" => ("Mailbox/set", json!({ "create": { "m": { "name": "New", "parentId": to } } })),
        "rename" => ("Mailbox/set", json!({ "update": { from: { "name": "New", "parentId": to } } })),
        _ => ("Mailbox/set", json!({ "destroy": [from], "onDestroyRemoveEmails": true })),
    };
    office.call(method, arguments).await
}

#[tokio::test(start_paused = true)]
async fn jmap_needs_the_rights_that_imap_needs() {
    let mut office = Office::new(4).await;
    office.users.grant("Work", "lr").await;
    let mut number = 100;
    for lacking in ["p", "r", "s", "w", "i", "k", "x", "t", "e"] {
        let rights = ALL.replace(lacking, "");
        for change in ["seen", "flag", "copy", "move", "append", "create", "rename", "delete"] {
            number += 1;
            let (by_imap, by_jmap) = (format!("{number}i"), format!("{number}j"));
            for case in [&by_imap, &by_jmap] {
                prepare(&mut office, case, &rights).await;
            }
            office.users.bob.ask(&format!("SELECT {}", adas(&format!("From{by_imap}")))).await;
            let (_, answer) = office.users.bob.ask(&imap(change, &by_imap)).await;
            office.users.bob.ask("UNSELECT").await;
            let response = jmap(&mut office, change, &by_jmap).await;
            let expected = outcome(&mut office, &by_imap).await;
            assert_eq!(
                outcome(&mut office, &by_jmap).await,
                expected,
                "{change} with {rights}: {answer}; {response}"
            );
        }
        // IMAP takes two commands, and may stop between them.
        number += 1;
        let case = format!("{number}j");
        prepare(&mut office, &case, &rights).await;
        let is_destroyed = jmap(&mut office, "destroy", &case).await["destroyed"].is_array();
        assert_eq!(is_destroyed, !"rte".contains(lacking), "{rights}");
        assert_eq!(outcome(&mut office, &case).await.contains("FETCH"), !is_destroyed);
    }
}

#[tokio::test(start_paused = true)]
async fn suspended_owner_gets_new_messages_and_no_other_change() {
    let mut office = Office::new(7).await;
    for (mailbox, rights) in [("Work", "lrwite"), ("INBOX", "lr")] {
        office.users.grant(mailbox, rights).await;
    }
    let work = text(&office.mailbox("Work").await["id"]);
    let inbox = text(&office.mailbox("INBOX").await["id"]);
    let old = office.emails().await.remove(0);
    let own = office.bob.import(MESSAGE).await;
    let router = office.users.world.router();
    router.account_suspend(&by_address(ADA), true).await.expect("suspended");
    assert!(office.users.bob.append(&adas("Work"), &[""]).await.1.starts_with("OK "));
    office.users.bob.ok(&format!("SELECT {}", adas("Work"))).await;
    assert!(office.users.bob.ask("STORE 1 -FLAGS (\\Flagged)").await.1.starts_with("NO "));

    let create = json!({
        "allowed": { "id": own, "mailboxIds": { &work: true }, "keywords": { "$seen": true, "$flagged": true } },
        "unallowed": { "id": own, "mailboxIds": { &inbox: true } },
        "twice": { "id": own, "mailboxIds": { &work: true, &inbox: true } },
    });
    let copied = office.call("Email/copy", json!({ "fromAccountId": office.bobs, "create": create })).await;
    for refused in ["unallowed", "twice"] {
        assert_eq!(copied["notCreated"][refused]["type"], "forbidden", "{copied}");
    }
    assert!(copied["created"]["allowed"].is_object(), "{copied}");
    let copy = office.call("Email/get", json!({ "ids": [copied["created"]["allowed"]["id"]] })).await;
    assert_eq!(copy["list"][0]["keywords"], json!({}), "the suspension takes the rights to set flags");

    let edits = json!({ "update": { &old: { "keywords": {} } }, "destroy": [copy["list"][0]["id"]] });
    let edited = office.call("Email/set", edits).await;
    assert!(edited["updated"].is_null() && edited["destroyed"].is_null(), "{edited}");
    assert_eq!(office.emails().await.len(), 3);
}
