//! The rules that hold for every method. A new one fails these tests until the table has it.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::ports::{Administration, SecretChange};
use serde_json::{Value, json};
use simulation::{BucketState, SimBucket};
use tokio::time::sleep;

use super::{Site, User, text};
use crate::offload::{claimed, enable, offload_all};
use crate::support::{DEMO, PASSWORD, by_address};

/// The methods that need no storage.
const LOCAL: [&str; 5] =
    ["Core/echo", "Blob/copy", "Email/copy", "PushSubscription/get", "PushSubscription/set"];

/// Returns arguments that name an ID wherever the method takes one, and twice in a list.
pub(super) fn arguments(method: &str, id: &str) -> Value {
    let twice = json!([id, id]);
    match method {
        "Core/echo" => json!({}),
        "Blob/copy" | "Email/copy" => json!({ "fromAccountId": id }),
        "PushSubscription/get"
        | "Mailbox/get"
        | "Thread/get"
        | "Email/get"
        | "Identity/get"
        | "EmailSubmission/get"
        | "VacationResponse/get"
        | "Quota/get"
        | "SieveScript/get" => json!({ "ids": twice }),
        "PushSubscription/set"
        | "Mailbox/set"
        | "Email/set"
        | "Identity/set"
        | "EmailSubmission/set"
        | "VacationResponse/set"
        | "SieveScript/set" => json!({ "update": { id: {} }, "destroy": twice }),
        "Mailbox/changes"
        | "Thread/changes"
        | "Email/changes"
        | "Identity/changes"
        | "EmailSubmission/changes"
        | "Quota/changes" => json!({ "sinceState": id }),
        "Mailbox/query" | "Email/query" | "EmailSubmission/query" | "Quota/query" | "SieveScript/query" => {
            json!({ "anchor": id })
        }
        "Mailbox/queryChanges"
        | "Email/queryChanges"
        | "EmailSubmission/queryChanges"
        | "Quota/queryChanges" => json!({ "sinceQueryState": id, "upToId": id }),
        "Email/import" => json!({ "emails": { "e": { "blobId": id, "mailboxIds": { id: true } } } }),
        "Email/parse" => json!({ "blobIds": twice }),
        "SearchSnippet/get" => json!({ "filter": { "text": "text" }, "emailIds": twice }),
        "SieveScript/validate" => json!({ "blobId": id }),
        _ => unreachable!("the table lacks {method}"),
    }
}

/// Returns an ID of each type, and a state.
async fn existing(user: &mut User) -> BTreeMap<&'static str, String> {
    user.schedule(&["ada"], 0).await;
    let submission = user.ok("EmailSubmission/get", json!({})).await["list"][0].take();
    let mut ids = BTreeMap::from(
        ["id", "emailId", "threadId", "identityId"].map(|name| (name, text(&submission[name]))),
    );
    let emails = user.ok("Email/get", json!({ "ids": [ids["emailId"]] })).await;
    ids.extend([
        ("blobId", text(&emails["list"][0]["blobId"])),
        ("state", text(&emails["state"])),
        ("mailbox", user.mailbox("Junk").await),
    ]);
    ids
}

/// No ID makes a method wait, fail internally or list an object twice.
#[tokio::test(start_paused = true)]
async fn repeated_and_odd_ids_are_answered_at_once_and_once() {
    let mut site = Site::new(1).await;
    let odd =
        ["", "#", "#missing", "singleton", "F0", "F4294967295", "Méééééééééééé", "a\0b", &"M".repeat(300)]
            .map(str::to_owned);
    let ids = Vec::from_iter(existing(&mut site.user).await.into_values().chain(odd));
    let mut methods = Vec::from_iter(simulation::jmap_methods());
    methods.sort_by_key(|method| method.ends_with("/set"));
    for method in methods {
        for id in &ids {
            let began = tokio::time::Instant::now();
            let response = site.user.call(method, arguments(method, id)).await;
            let listed = ["list", "notFound", "notParsable", "destroyed"]
                .iter()
                .filter_map(|name| response[name].as_array())
                .flatten();
            let is_fault = response["type"]
                .as_str()
                .is_some_and(|kind| kind.starts_with("server") || kind == "unknownMethod");
            assert!(
                !is_fault && listed.count() <= 1 && began.elapsed() < Duration::from_secs(2),
                "{method} of {id:?}: {response}"
            );
        }
    }
}

/// A search of offloaded mail takes as long as the bucket needs, and still finds every message.
#[tokio::test(start_paused = true)]
async fn search_in_a_slow_bucket_outlasts_the_deadline_of_other_calls() {
    const MESSAGES: usize = 88;
    let bucket = SimBucket::new(1);
    let mut site = Site::adjusted(1, true, |world| {
        let name = world.names()[0].clone();
        enable(&mut world.machine_mut(&name).options, &bucket);
    })
    .await;
    claimed(&site.world).await;
    for number in 0..MESSAGES {
        site.user.import(&format!("Subject: {number}\r\n\r\nneedle\r\n")).await;
        assert!(offload_all(&site.world).await > 0);
    }
    bucket.set_state(BucketState::Slow);
    let began = tokio::time::Instant::now();
    let found = site.user.query(json!({ "filter": { "body": "needle" } })).await;
    assert_eq!(found.len(), MESSAGES);
    assert!(began.elapsed() > Duration::from_secs(40), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn revoked_password_runs_no_method() {
    let mut site = Site::new(1).await;
    let account = site.user.0.account().await;
    site.world
        .router()
        .account_set_secret(&by_address(DEMO), SecretChange::password("another password".to_owned()))
        .await
        .expect("changed");
    sleep(Duration::from_secs(1)).await;
    for method in simulation::jmap_methods() {
        let request = json!({ "using": [], "methodCalls": [[method, { "accountId": account }, "0"]] });
        let status = site.user.request("POST /jmap/api", request.to_string()).await.status;
        assert!([401, 429].contains(&status), "{method}: {status}");
    }
}

#[tokio::test(start_paused = true)]
async fn outage_ends_each_method_in_time_and_is_never_taken_for_absence() {
    let mut site = Site::new(1).await;
    let ids = existing(&mut site.user).await;
    let node = site.world.names()[0].clone();
    let methods = Vec::from_iter(simulation::jmap_methods().filter(|method| !LOCAL.contains(method)));
    // An account runs eight requests at a time.
    for batch in methods.chunks(8) {
        let mut users = Vec::new();
        for _ in batch {
            let mut user = User::named(&site.world, DEMO, PASSWORD);
            user.ok("Core/echo", json!({})).await;
            users.push(user);
        }
        site.world.kill(&node).await;
        let calls = batch.iter().zip(&mut users).map(async |(method, user)| {
            let id = match *method {
                _ if method.ends_with("hanges") => "state",
                "Email/parse" => "blobId",
                _ => "emailId",
            };
            let began = tokio::time::Instant::now();
            let response = user.call(method, arguments(method, &ids[id])).await;
            assert!(
                response["type"] == "serverUnavailable" && began.elapsed() < Duration::from_secs(65),
                "{method}: {response}"
            );
        });
        futures::future::join_all(calls).await;
        site.world.boot(&node).await.expect("it boots");
    }
}
