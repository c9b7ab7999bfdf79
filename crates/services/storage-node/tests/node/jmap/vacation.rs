//! The vacation reply.

use std::time::Duration;

use mailstore::ports::{Administration, ForwardingAdministration};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Site, User};
use crate::support::{DEMO, by_address};

const GET: &str = "VacationResponse/get";
const SET: &str = "VacationResponse/set";

fn change(patch: &Value) -> Value {
    json!({ "update": { "singleton": patch } })
}

#[tokio::test(start_paused = true)]
async fn the_vacation_reply_is_that_of_the_administration() {
    let mut site = Site::new(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    let html = "<p>I am\n <b>away</b>.</p><p>See <A HREF='https://example.org/A?b&amp;c'>this</A><br>\
        <a href=mailto:ada@example.org>ada@example.org</a></p>";
    let shown = async || router.account_show(&demo).await.expect("shown").forwarding.vacation;
    site.user.ok(SET, change(&json!({ "isEnabled": true, "htmlBody": html }))).await;
    let mut vacation = shown().await.expect("a reply");
    assert_eq!(vacation.text, "I am away.\n\nSee this <https://example.org/A?b&c>\nada@example.org");
    vacation.text = "Back soon".to_owned();
    router.vacation_set(&demo, Some(vacation)).await.expect("set");
    site.user.ok(SET, change(&json!({ "isEnabled": false }))).await;
    let object = site.user.ok(GET, json!({})).await["list"][0].take();
    assert_eq!(
        (json!([object["isEnabled"], object["textBody"]]), shown().await),
        (json!([false, "Back soon"]), None)
    );
}

#[tokio::test(start_paused = true)]
async fn a_reply_that_cannot_be_sent_or_stored_is_refused_and_changes_nothing() {
    for (has_smarthost, html_bytes, expected) in [(false, 10, "forbidden"), (true, 70_000, "tooLarge")] {
        let mut site = Site::with(1, has_smarthost).await;
        site.user.ok(SET, change(&json!({ "textBody": "Away" }))).await;
        let before = site.user.ok(GET, json!({})).await;
        let patch = json!({ "isEnabled": true, "textBody": "Gone", "htmlBody": "x".repeat(html_bytes) });
        let response = site.user.call(SET, change(&patch)).await;
        assert_eq!(response["notUpdated"]["singleton"]["type"], expected);
        assert_eq!(site.user.ok(GET, json!({})).await, before);
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_changes_of_the_reply_all_hold() {
    let mut site = Site::new(1).await;
    site.world.network.slow_down("node-1", Duration::from_millis(5));
    let client = site.user.0.clone();
    let after = async |delay, arguments| {
        sleep(Duration::from_millis(delay)).await;
        User(client.clone()).call(SET, arguments).await["updated"].is_object()
    };
    for delay in (0..100).step_by(4) {
        let text = format!("Back in {delay} days");
        site.user.ok(SET, change(&json!({ "isEnabled": true }))).await;
        let remove = async {
            sleep(Duration::from_millis(delay)).await;
            site.world.router().vacation_set(&by_address(DEMO), None).await
        };
        let results = tokio::join!(
            after(0, change(&json!({ "subject": text }))),
            after(delay % 20, change(&json!({ "textBody": text }))),
            remove
        );
        assert_eq!(results, (true, true, Ok(())));
        let read = site.user.ok(GET, json!({})).await;
        let values = ["isEnabled", "subject", "textBody"].map(|name| &read["list"][0][name]);
        assert_eq!(json!(values), json!([false, text, text]));

        let guarded = |subject| json!({ "ifInState": read["state"], "update": { "singleton": { "subject": subject } } });
        let (one, other) = tokio::join!(after(0, guarded("one")), after(delay, guarded("other")));
        assert_ne!(one, other, "after {delay} ms");
    }
}
