//! URLAUTH: reading a part of another user's message (RFC 4467).

use mailstore::account::QuotaLimits;

use crate::support::{PASSWORD, Server, append, is_ok};

const RUMP: &str = "imap://demo%40example.org@example.com/INBOX/;uid=1/;section=1";

/// RFC 4467 §7, with the example of a submission server.
#[tokio::test(start_paused = true)]
async fn submission_server_fetches_authorized_urls() {
    let server = Server::local();
    let account = |name| server.store.add_account(name, PASSWORD, QuotaLimits::default());
    let submission = account("submitserver@example.org");
    let _ = account("fred@example.org");
    server.store.add_submission_user(submission);
    let mut owner = server.logged_in().await;
    append(&mut owner, "Subject: x\r\n\r\nSi vis pacem, para bellum.\r\n").await;
    let mut urls = Vec::new();
    for access in ["submit+fred", "user+fred%40example.org", "authuser"] {
        let command = format!("GENURLAUTH \"{RUMP};urlauth={access}\" INTERNAL");
        let signed = owner.command("a777", &command).await;
        assert!(is_ok(&signed), "{signed:?}");
        let url = signed[0].strip_prefix("* GENURLAUTH ").expect("a URL");
        urls.push(url.to_owned());
    }
    for (user, may_read) in [
        ("submitserver@example.org", [true, false, true]),
        ("fred@example.org", [false, true, true]),
        ("demo@example.org", [false, false, true]),
    ] {
        let mut peer = server.greeted().await;
        let login = peer.command("a001", &format!("LOGIN {user} {PASSWORD}")).await;
        assert!(is_ok(&login), "{login:?}");
        for (url, may_read) in urls.iter().zip(may_read) {
            let fetched = peer.command("a002", &format!("URLFETCH {url}")).await;
            assert!(is_ok(&fetched), "{fetched:?}");
            let text = if may_read { r"{28}\r\nSi vis pacem, para bellum.\r\n" } else { "NIL" };
            assert_eq!(fetched[0], format!("* URLFETCH {url} {text}"), "{user}");
        }
    }
    let unseen = owner.command("a003", "STATUS INBOX (UNSEEN)").await;
    assert_eq!(unseen[0], "* STATUS INBOX (UNSEEN 1)");
}

/// RFC 4469 §3: the content that a URL authorizes can be catenated into the user's own message.
#[tokio::test(start_paused = true)]
async fn catenate_accepts_another_users_authorized_url() {
    let server = Server::local();
    let _ = server.store.add_account("fred@example.org", PASSWORD, QuotaLimits::default());
    let mut owner = server.logged_in().await;
    append(&mut owner, "Subject: x\r\n\r\nSi vis pacem, para bellum.\r\n").await;
    let command = format!("GENURLAUTH \"{RUMP};urlauth=authuser\" INTERNAL");
    let signed = owner.command("a777", &command).await;
    let url = signed[0].strip_prefix("* GENURLAUTH ").expect("a URL");
    let mut peer = server.greeted().await;
    peer.command("a001", &format!("LOGIN fred@example.org {PASSWORD}")).await;
    let catenate = format!("APPEND INBOX CATENATE (TEXT {{4+}}\r\n\r\n>  URL {url})");
    let appended = peer.command("a002", &catenate).await;
    assert!(is_ok(&appended), "{appended:?}");
    peer.command("a003", "SELECT INBOX").await;
    let fetched = peer.command("a004", "FETCH 1 BODY.PEEK[]").await;
    assert_eq!(fetched[0], r"* 1 FETCH (BODY[] {32}\r\n\r\n> Si vis pacem, para bellum.\r\n)");
}

/// RFC 5092 §3: the user of `imap://demo@example.org/` is the login `demo` if it exists, otherwise that address.
#[tokio::test(start_paused = true)]
async fn user_without_domain_prefers_bare_login() {
    let server = Server::local();
    let mut owner = server.logged_in().await;
    append(&mut owner, "Subject: x\r\n\r\nSi vis pacem, para bellum.\r\n").await;
    let command = "GENURLAUTH \"imap://demo@example.org/INBOX/;uid=1;urlauth=anonymous\" INTERNAL";
    let signed = owner.command("a001", command).await;
    assert!(is_ok(&signed), "{signed:?}");
    let _ = server.store.add_account("demo", PASSWORD, QuotaLimits::default());
    let refused = owner.command("a002", command).await;
    assert_eq!(refused, ["a002 BAD The URL must name you as its user"]);
}
