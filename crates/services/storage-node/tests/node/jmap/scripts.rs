//! Sieve scripts.

use mailstore::login::AppPasswordName;
use mailstore::ports::{Administration, ScriptAdministration, SecretChange, SupportAdministration};
use serde_json::json;

use super::{Site, User, only, text};
use crate::slots_fixture::until;
use crate::support::{DEMO, by_address};

const GET: &str = "SieveScript/get";
const SET: &str = "SieveScript/set";

#[tokio::test(start_paused = true)]
async fn a_script_is_checked_activated_renamed_and_deleted() {
    let mut site = Site::new(1).await;
    let user = &mut site.user;
    let good = user.upload("keep;").await;
    let bad = user.upload("keep").await;
    assert_eq!(
        user.ok("SieveScript/validate", json!({ "blobId": bad })).await["error"]["type"],
        "invalidSieve"
    );
    let create =
        json!({ "create": { "s": { "name": "main", "blobId": good } }, "onSuccessActivateScript": "#s" });
    let created = user.ok(SET, create.clone()).await["created"]["s"].take();
    let id = &text(&created["id"]);
    assert_eq!(created["isActive"], true);
    assert_eq!(user.call(SET, create.clone()).await["notCreated"]["s"]["existingId"], **id);
    let refused = user.call(SET, json!({ "update": { id: { "blobId": bad } }, "destroy": [id], "onSuccessDeactivateScript": true })).await;
    assert_eq!(
        [&refused["notUpdated"][id]["type"], &refused["notDestroyed"][id]["type"]],
        ["invalidSieve", "sieveIsActive"]
    );
    assert_eq!(refused["oldState"], refused["newState"]);

    user.ok(SET, json!({ "update": { id: { "name": "old" } } })).await;
    assert_eq!(user.download(&text(&created["blobId"])).await.body, b"keep;");
    let second = user.ok(SET, create).await;
    assert_eq!(second["updated"], json!({ id: { "isActive": false } }));
    assert_eq!(
        user.ok("SieveScript/query", json!({ "filter": { "name": "OLD" } })).await["ids"],
        json!([id])
    );
    user.ok(SET, json!({ "onSuccessActivateScript": null })).await;
    user.ok(SET, json!({ "destroy": [id, second["created"]["s"]["id"]] })).await;
    assert_eq!(user.ok(GET, json!({})).await["list"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn a_password_without_managesieve_reaches_no_script() {
    let mut site = Site::new(1).await;
    let create = json!({ "create": { "s": { "blobId": site.user.upload("keep;").await } } });
    let blob = text(&site.user.ok(SET, create.clone()).await["created"]["s"]["blobId"]);
    let name = AppPasswordName::parse("reader").expect("a name");
    let password =
        site.world.router().app_password_add(&by_address(DEMO), name, only("imap")).await.expect("added");
    let mut reader = User::named(&site.world, DEMO, &password);
    assert_eq!(reader.call(GET, json!({})).await["type"], "forbidden");
    assert_eq!(reader.call(SET, create).await["type"], "forbidden");
    assert_eq!(reader.download(&blob).await.status, 403);
}

#[tokio::test(start_paused = true)]
async fn saving_an_unchanged_script_releases_it_after_the_account_was_secured() {
    let (mut site, demo) = (Site::new(1).await, by_address(DEMO));
    let create = json!({ "create": { "s": { "blobId": site.user.upload("keep;").await } } });
    let script = site.user.ok(SET, create).await["created"]["s"].take();
    let router = site.world.router();
    let password = || Some(SecretChange::password("a new password".to_owned()));
    until("the router knows the cluster", async || router.account_secure(&demo, password()).await.ok()).await;
    let mut owner = User::named(&site.world, DEMO, "a new password");
    for (patch, withheld) in [(json!({ "name": "own" }), 1), (json!({ "blobId": script["blobId"] }), 0)] {
        owner.ok(SET, json!({ "update": { text(&script["id"]): patch } })).await;
        assert_eq!(router.script_list(&demo).await.expect("listed").withheld.len(), withheld);
    }
}

#[tokio::test(start_paused = true)]
async fn a_script_that_cannot_send_is_stored_but_not_activated() {
    let mut site = Site::with(1, false).await;
    let user = &mut site.user;
    let blob = user.upload("redirect \"eve@example.net\";").await;
    let created = user.ok(SET, json!({ "create": { "s": { "name": "main", "blobId": blob } } })).await;
    let refused = user.call(SET, json!({ "onSuccessActivateScript": created["created"]["s"]["id"] })).await;
    assert_eq!(refused["description"], "this server is not set up to send mail", "{refused}");
    assert_eq!(user.ok(GET, json!({})).await["list"][0]["isActive"], false);
}
