//! Who is served, and what a request may ask for.

use std::time::Duration;

use mailstore::backend::{BackendChange, BackendServer};
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::{Administration, SecretChange};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User, only, text};
use crate::support::{DEMO, PASSWORD, by_address};

const SESSION: &str = "GET /.well-known/jmap";
const CORE: &str = "urn:ietf:params:jmap:core";

#[tokio::test(start_paused = true)]
async fn requests_share_a_login_until_the_storage_ends_it() {
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    for _ in 0..200 {
        assert_eq!(site.user.request(SESSION, "").await.json()["apiUrl"], "http://mail.example.org/jmap/api");
    }
    assert_eq!(
        router.session_list(Some(&demo)).await.expect("a list").len(),
        3,
        "IMAP, and one at each proxy"
    );
    assert_eq!(User::named(&site.world, DEMO, "wrong").request(SESSION, "").await.status, 401);

    let mut status = async || {
        sleep(Duration::from_secs(1)).await;
        site.user.request(SESSION, "").await.status
    };
    let switch = |on, off| router.account_switch_protocols(&demo, ProtocolSwitch { on, off });
    router.account_suspend(&demo, true).await.expect("suspended");
    assert_eq!(status().await, 401);
    router.account_suspend(&demo, false).await.expect("resumed");
    assert_eq!(status().await, 200);
    switch(Protocols::NONE, only("imap")).await.expect("switched");
    assert_eq!(status().await, 403);
    switch(only("imap"), Protocols::NONE).await.expect("switched");
    assert_eq!(status().await, 200);
    router.account_set_secret(&demo, SecretChange::password("another password")).await.expect("changed");
    assert_eq!(status().await, 401);
}

#[tokio::test(start_paused = true)]
async fn an_outage_looks_neither_like_missing_mail_nor_like_a_wrong_password() {
    let mut site = Site::new(3).await;
    let id = site.append("INBOX", "", "Subject: kept\r\n\r\ntext\r\n").await;
    let blob = text(&site.user.email(&id, &["blobId"]).await["blobId"]);
    for node in ["node-1", "node-2"] {
        site.world.kill(node).await;
    }
    sleep(Duration::from_secs(10)).await;
    for (name, arguments) in
        [("Email/get", json!({ "ids": [id] })), ("Email/query", json!({})), ("Mailbox/get", json!({}))]
    {
        let response = site.user.0.call(name, arguments).await;
        assert!(response.as_ref().is_none_or(|error| error["type"] == "serverUnavailable"), "{response:?}");
    }
    assert_eq!(site.user.download(&blob).await.status, 503);
    site.world.start_proxy("proxy-2");
    site.world.start_proxy("proxy-1");
    assert_eq!(site.user.request(SESSION, "").await.status, 503);
}

#[tokio::test(start_paused = true)]
async fn nothing_of_another_account_is_readable() {
    let mut site = Site::new(1).await;
    let id = site.append("INBOX", "", "Subject: secret\r\n\r\ntext\r\n").await;
    let email = site.user.email(&id, &["blobId", "threadId"]).await;
    let (upload, account) =
        (site.user.upload("Subject: secret\r\n\r\n").await, site.user.0.account().await.expect("an ID"));
    site.world.add_account("eve@example.org", PASSWORD).await.expect("an account");
    let mut eve = User::named(&site.world, "eve@example.org", PASSWORD);
    let inbox = eve.mailbox("INBOX").await;

    assert_eq!(
        eve.call("Email/get", json!({ "accountId": account, "ids": [id] })).await["type"],
        "accountNotFound"
    );
    assert_eq!(eve.ok("Email/get", json!({ "ids": [id] })).await["notFound"], json!([id]));
    assert_eq!(eve.ok("Thread/get", json!({ "ids": [email["threadId"]] })).await["list"], json!([]));
    assert_eq!(
        eve.call("Email/set", json!({ "destroy": [id] })).await["notDestroyed"][&id]["type"],
        "notFound"
    );
    for blob in [text(&email["blobId"]), upload] {
        assert_eq!(site.user.download(&blob).await.status, 200);
        assert_eq!(eve.download(&blob).await.status, 404);
        assert_eq!(eve.request(&format!("GET /jmap/download/{account}/{blob}/name"), "").await.status, 404);
        assert_eq!(eve.ok("Email/parse", json!({ "blobIds": [blob] })).await["notFound"], json!([blob]));
        let import = json!({ "emails": { "e": { "blobId": blob, "mailboxIds": { &inbox: true } } } });
        assert_eq!(eve.call("Email/import", import).await["notCreated"]["e"]["type"], "invalidProperties");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_beyond_a_limit_get_the_error_of_rfc_8620() {
    let mut site = Site::new(1).await;
    let request = |calls: Value| json!({ "using": [CORE], "methodCalls": calls }).to_string();
    for (body, expected) in [
        ("{".to_owned(), "notJSON"),
        ("[".repeat(100_000), "notJSON"),
        ("[]".to_owned(), "notRequest"),
        (json!({ "using": ["urn:x"], "methodCalls": [] }).to_string(), "unknownCapability"),
        (request(vec![json!(["Core/echo", {}, "c"]); 65].into()), "limit"),
        (request(json!([["Core/echo", { "a": vec![0; 300_000] }, "c"]])), "limit"),
        (" ".repeat(10_000_001), "limit"),
    ] {
        let response = site.user.request("POST /jmap/api", body).await;
        assert_eq!(
            (response.status, text(&response.json()["type"])),
            (400, format!("urn:ietf:params:jmap:error:{expected}"))
        );
    }

    // Each call has twice the result of the one before.
    let earlier =
        |call: usize| json!({ "resultOf": (call - 1).to_string(), "name": "Core/echo", "path": "" });
    let doubling = (1..64)
        .map(|call| json!(["Core/echo", { "#a": earlier(call), "#b": earlier(call) }, call.to_string()]));
    let calls = [json!(["Core/echo", { "a": "x".repeat(100_000) }, "0"])].into_iter().chain(doubling);
    let response = site.user.request("POST /jmap/api", request(calls.collect())).await.json();
    let errors = response["methodResponses"]
        .as_array()
        .expect("responses")
        .iter()
        .filter(|response| response[0] == "error");
    assert_eq!(errors.map(|error| text(&error[1]["type"])).next().as_deref(), Some("requestTooLarge"));
}

#[tokio::test(start_paused = true)]
async fn invalid_calls_get_their_errors() {
    let mut site = Site::new(1).await;
    let nested = (0..20).fold(json!({}), |inner, _| json!({ "operator": "NOT", "conditions": [inner] }));
    for (name, arguments, expected) in [
        ("Email/fly", json!({}), "unknownMethod"),
        (
            "Email/get",
            json!({ "ids": Vec::from_iter((0..4097).map(|id| id.to_string())) }),
            "requestTooLarge",
        ),
        ("Email/get", json!({ "ids": [], "properties": ["header:From:asNumber"] }), "invalidArguments"),
        (
            "Email/get",
            json!({ "#ids": { "resultOf": "9", "name": "Email/query", "path": "/ids" } }),
            "invalidResultReference",
        ),
        ("Email/query", json!({ "filter": nested }), "unsupportedFilter"),
        ("Email/query", json!({ "filter": { "colour": "red" } }), "unsupportedFilter"),
        ("Email/query", json!({ "sort": [{ "property": "colour" }] }), "unsupportedSort"),
        ("Email/query", json!({ "anchor": "missing" }), "anchorNotFound"),
        ("Email/changes", json!({ "sinceState": "nonsense" }), "cannotCalculateChanges"),
        ("Email/set", json!({ "ifInState": "nonsense" }), "stateMismatch"),
        ("Mailbox/query", json!({ "filter": { "name": "x".repeat(5_000) } }), "unsupportedFilter"),
    ] {
        assert_eq!(site.user.call(name, arguments).await["type"], expected, "{name}");
    }
    let account = site.user.0.account().await.expect("an ID");
    assert_eq!(
        site.user.request(&format!("POST /jmap/upload/{account}"), vec![0; (1 << 20) + 1]).await.status,
        413
    );
}

#[tokio::test(start_paused = true)]
async fn an_account_on_a_backend_is_told_why_it_cannot_log_in() {
    let mut site = Site::new(1).await;
    let backend = BackendChange::Proxy(BackendServer::parse("old.example.org").expect("a server"));
    site.world.router().account_change_backend(&by_address(DEMO), backend).await.expect("changed");
    let refusal = site.user.request(SESSION, "").await;
    assert_eq!(refusal.status, 403);
    assert!(text(&refusal.json()["detail"]).contains("has not moved"));
}
