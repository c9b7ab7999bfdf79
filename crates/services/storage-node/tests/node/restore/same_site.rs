//! A site that replaces a lost one has its account IDs, and names its API tokens.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt;
use mailstore::account::Restoration;
use mailstore::command::{AccountCommand, Command};
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::{Backups, RestoreRequest};
use mailstore::time::Timestamp;
use mailstore::{ClusterId, Rejection};
use topology::{AdminRole, ApiToken, ApiTokenHash, Topology};

use super::identity::rename;
use super::{Site, account, account_to, all_accounts};
use crate::support::{DEMO, by_address, inbox};

const OTHER: &str = "other@example.org";

fn own_backup(request: RestoreRequest) -> RestoreRequest {
    RestoreRequest { from: None, ..request }
}

/// Stands in for the leader of the topology, which these sites do not run.
fn set_tokens(site: &Site, tokens: &[(&str, u64)]) {
    let known = site.world.first_running().replicas.topology_cache();
    let mut topology = Topology::clone(&known.get().expect("a topology"));
    let tokens = tokens.iter().zip(0..).map(|((name, expires), number)| {
        let token = ApiToken {
            name: (*name).to_owned(),
            hash: ApiTokenHash([number; 32]),
            role: AdminRole::SiteAdmin,
            domains: BTreeSet::new(),
            created: Timestamp(0),
            expires: Timestamp(*expires),
        };
        (token.hash, token)
    });
    topology.api_tokens = Arc::new(tokens.collect());
    topology.epoch.0 += 1;
    known.learn(topology);
}

#[tokio::test(start_paused = true)]
async fn accounts_keep_their_ids_through_successive_sites() {
    let old = Site::new().await;
    let ids = [old.add(DEMO, &["INBOX"]).await, old.add(OTHER, &[]).await].map(Some);
    let second = old.replace().await;
    second.stored_by(account(OTHER)).await;
    assert_eq!(second.stored_by(all_accounts()).await, 1);
    assert_eq!([second.holder(DEMO).await, second.holder(OTHER).await], ids);
    second.back_up().await;

    let from_second = RestoreRequest { from: Some(ClusterId([2; 16])), ..all_accounts() };
    let third = Site::start(3, Arc::clone(&old.directory)).await;
    assert_eq!(third.stored_by(from_second.clone()).await, 1);
    assert_eq!([third.holder(DEMO).await, third.holder(OTHER).await], ids);
    for (site, request) in [(&old, from_second), (&second, own_backup(all_accounts()))] {
        assert_eq!(site.restore(request).await, Ok(Vec::new()), "nothing is missing");
    }
}

#[tokio::test(start_paused = true)]
async fn copy_excerpt_and_account_from_own_backup_get_new_ids() {
    let old = Site::new().await;
    let id = old.add(DEMO, &["INBOX"]).await;
    let site = old.replace().await;
    site.stored_by(account_to(by_address(DEMO), Some(OTHER))).await;
    site.stored_by(RestoreRequest {
        mailbox: Some(inbox()),
        ..account_to(AccountSelector::Id(id), Some(DEMO))
    })
    .await;
    old.purge(DEMO).await;
    assert_eq!(old.stored_by(all_accounts()).await, 1);
    assert_eq!([site.account(id).await, old.account(id).await], [None, None]);
}

#[tokio::test(start_paused = true)]
async fn address_still_means_its_last_owner_once_that_is_restored() {
    let old = Site::new().await;
    old.add(DEMO, &["Sent"]).await;
    old.back_up().await;
    old.purge(DEMO).await;
    let id = old.add(DEMO, &["INBOX"]).await;
    let site = old.replace().await;
    for stored in [1, 0] {
        assert_eq!(site.stored_by(account(DEMO)).await, stored);
    }
    assert_eq!(site.holder(DEMO).await, Some(id));
    assert_eq!(site.places(DEMO).await, ["INBOX"]);
}

#[tokio::test(start_paused = true)]
async fn own_backup_does_not_finish_the_restore_from_another_cluster() {
    let old = Site::new().await;
    let id = old.add(DEMO, &["INBOX"]).await;
    let site = old.replace().await;
    site.stored_by(all_accounts()).await;
    site.back_up().await;
    for (is_complete, partial_at) in [(false, None), (true, Some(1))] {
        let restoration = Restoration { of: Some(id), is_complete, partial_at };
        let set = Command::Account(AccountCommand::SetRestoration(restoration));
        site.world.router().restore_part(id, set).await.expect("set");
        assert_eq!(site.restore(own_backup(all_accounts())).await, Ok(Vec::new()));
        let error = site.restore(own_backup(account(DEMO))).await.err();
        assert_eq!(error, (!is_complete).then(|| Rejection::BeingRestored.into()));
        let found = site.account(id).await.expect("an account");
        assert_eq!(found.restoration, Some(restoration));
    }
}

#[tokio::test(start_paused = true)]
async fn unfinished_restore_of_a_renamed_account_is_reported() {
    let old = Site::new().await;
    let id = old.add(DEMO, &["INBOX"]).await;
    let site = old.replace().await;
    let mut interrupted = site.backups.restore(all_accounts()).await.expect("started");
    interrupted.next().await.expect("a step").expect("progress");
    drop(interrupted);
    rename(&site, DEMO, OTHER).await;
    let steps = site.restore(all_accounts()).await.expect("restored");
    assert!(steps[0].failures.concat().contains(&format!("{id} --to {OTHER}")), "{steps:?}");
    assert_eq!(site.holder(DEMO).await, None);
}

#[tokio::test(start_paused = true)]
async fn api_tokens_are_named_until_they_are_created_again() {
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let (portal, desk) = (("portal", u64::MAX), ("desk", u64::MAX));
    set_tokens(&old, &[portal, desk, ("expired", 1)]);
    let site = old.replace().await;
    for (tokens, count, names) in
        [(&[][..], "2 API tokens", ": desk, portal;"), (&[portal], "1 API token ", ": desk;")]
    {
        set_tokens(&site, tokens);
        let steps = site.restore(all_accounts()).await.expect("restored");
        let last = steps.last().expect("a step");
        let note = last.notes.concat();
        assert!(note.starts_with(count) && note.contains(names), "{steps:?}");
        assert!(last.address.is_none() && last.failures.is_empty(), "{steps:?}");
    }
    set_tokens(&site, &[portal, desk]);
    assert_eq!(site.restore(all_accounts()).await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_jmap_state_of_the_lost_site_is_not_taken_for_one_of_the_restored() {
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let mut user = crate::jmap::User::start(&old.world);
    let id = user.import("Subject: one\r\n\r\ntext\r\n").await;
    let state = user.ok("Email/get", serde_json::json!({ "ids": [] })).await["state"].take();
    let new = old.replace().await;
    assert_eq!(new.stored_by(all_accounts()).await, 1);
    let mut user = crate::jmap::User::start(&new.world);
    let changes = user.call("Email/changes", serde_json::json!({ "sinceState": state })).await;
    assert_eq!(changes["type"], "cannotCalculateChanges");
    let found = user.ok("Email/query", serde_json::json!({})).await;
    assert_eq!(found["ids"].as_array().map(Vec::len), Some(1), "{id}: {found}");
}
