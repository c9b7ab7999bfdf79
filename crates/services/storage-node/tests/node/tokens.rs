//! Session tokens and what they authorize.

use std::time::Duration;

use futures::StreamExt;
use mailstore::command::{AccountCommand, Command, MailboxCommand};
use mailstore::ports::{AccountSelector, Administration, Authentication, Caller, Mail, SessionNotice};
use mailstore::{GroupId, Rejection, RequestId, SessionId, StoreError};
use simulation::{World, WorldOptions};
use storage_node::SessionShare;

use crate::support::{DEMO, PASSWORD, by_address, inbox, leader_of, name, world};

pub(crate) async fn three_nodes() -> World {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 1, ..WorldOptions::single(1) });
    world.boot_all().await.expect("the nodes boot");
    world
}

#[tokio::test(start_paused = true)]
async fn token_is_bound_to_account_and_presenter() {
    let (world, session) = world().await;
    world.add_account("other@example.org", PASSWORD).await.expect("an account");
    let other = world.session("other@example.org", PASSWORD).await.expect("a login");
    let router = world.router();
    let own = session.caller.clone();
    let forged = [
        Caller { actor: other.caller.actor, ..own.clone() },
        Caller { owner: other.caller.owner, ..own.clone() },
        Caller { actor: other.caller.actor, owner: other.caller.owner, ..own.clone() },
        Caller { session: other.caller.session, ..own.clone() },
        Caller { token: other.caller.token.clone(), ..own.clone() },
        Caller { presenter: "proxy-2".into(), ..own.clone() },
        Caller { token: Default::default(), ..own.clone() },
    ];
    for caller in &forged {
        let refused = Some(StoreError::Unauthorized);
        assert_eq!(router.mailbox_tree(caller, None).await.err(), refused);
        // An authenticated caller without rights in the account gets a permission error.
        let is_genuine =
            caller.actor == own.actor && own.token == caller.token && caller.presenter == own.presenter;
        let denied = if is_genuine && caller.session == own.session {
            Some(StoreError::Rejected(Rejection::NotPermitted))
        } else {
            refused.clone()
        };
        assert_eq!(router.quota(caller).await.err(), denied);
        let unseen = Some(StoreError::Rejected(Rejection::NoSuchMailbox));
        let append = router.check_append(caller, &inbox(), 1, None).await.err();
        assert!(append == refused || append == unseen, "{append:?}");
        assert_eq!(router.upload(caller, 1).await.err(), denied);
        assert_eq!(router.watch(caller, None).await.err(), refused);
        assert_eq!(router.session_notices(caller).await.err(), refused);
    }
    assert!(router.mailbox_tree(&own, None).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn session_cannot_administer_or_impersonate() {
    let (_world, mut session) = world().await;
    let request = session.request();
    let suspend = Command::Account(AccountCommand::SetSuspended(true));
    let refused = session.router.submit(&session.caller, request, suspend, Vec::new()).await;
    assert_eq!(refused, Err(StoreError::Unauthorized));
    let create =
        Command::Mailbox(MailboxCommand::Create { name: name("x"), special_use: Default::default() });
    let foreign = RequestId { session: SessionId([1; 16]), ..session.request() };
    let refused = session.router.submit(&session.caller, foreign, create, Vec::new()).await;
    assert_eq!(refused, Err(StoreError::Unauthorized));
}

#[tokio::test(start_paused = true)]
async fn token_expires_unless_renewed() {
    let (world, session) = world().await;
    let router = world.router();
    let mut notices = router.session_notices(&session.caller).await.expect("notices");
    tokio::time::advance(Duration::from_secs(300)).await;
    for share in SessionShare::all() {
        world.first_running().node.renew_tokens(share).await;
    }
    let Some(SessionNotice::TokenRenewed(token)) = notices.next().await else { panic!("no token") };
    tokio::time::advance(Duration::from_secs(301)).await;
    let old = router.mailbox_tree(&session.caller, None).await;
    assert_eq!(old.err(), Some(StoreError::Unauthorized));
    let renewed = Caller { token, ..session.caller.clone() };
    assert!(router.mailbox_tree(&renewed, None).await.is_ok());
}

/// A token is valid for ten minutes, so registration must also check for events that end sessions.
#[tokio::test(start_paused = true)]
async fn a_session_that_was_ended_is_not_registered_again() {
    let (world, session) = world().await;
    let router = world.router();
    router.account_suspend(&by_address(DEMO), true).await.expect("suspended");
    let refused = router.session_notices(&session.caller).await;
    assert_eq!(refused.err(), Some(StoreError::Unauthorized));
}

/// A bearer token is valid until it expires, but logout must take effect immediately.
#[tokio::test(start_paused = true)]
async fn token_is_invalid_after_session_ends() {
    let (world, left) = world().await;
    let router = world.router();
    let refused = Some(StoreError::Unauthorized);
    router.logout(&left.caller).await;
    assert_eq!(router.mailbox_tree(&left.caller, None).await.err(), refused);
    assert_eq!(router.session_notices(&left.caller).await.err(), refused);
    let kicked = world.session(DEMO, PASSWORD).await.expect("a login");
    let kept = world.session(DEMO, PASSWORD).await.expect("a login");
    let demo = by_address(DEMO);
    let ended = router.session_kick(&demo, Some(kicked.caller.session)).await;
    assert_eq!(ended, Ok(1));
    assert_eq!(router.quota(&kicked.caller).await.err(), refused);
    assert_eq!(router.session_notices(&kicked.caller).await.err(), refused);
    assert!(router.quota(&kept.caller).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn kick_reaches_a_session_between_two_leaders() {
    for kicks_all in [false, true] {
        let mut world = three_nodes().await;
        world.add_account(DEMO, PASSWORD).await.expect("an account");
        let kicked = world.session(DEMO, PASSWORD).await.expect("a login");
        let other = world.session(DEMO, PASSWORD).await.expect("a login");
        let leader = leader_of(&world, GroupId(1)).expect("a leader");
        world.kill(&leader).await;
        world.boot(&leader).await.expect("the node restarts");
        let router = world.router();
        let only = (!kicks_all).then_some(kicked.caller.session);
        assert_eq!(router.session_kick(&by_address(DEMO), only).await, Ok(0));
        let refused = Some(StoreError::Unauthorized);
        assert_eq!(router.session_notices(&kicked.caller).await.err(), refused);
        assert_eq!(router.quota(&kicked.caller).await.err(), refused);
        assert_eq!(router.session_notices(&other.caller).await.is_err(), kicks_all);
        tokio::time::advance(Duration::from_secs(1)).await;
        let later = world.session(DEMO, PASSWORD).await.expect("a login");
        for _ in 0..2 {
            // Dropping the stream unregisters the session.
            assert!(router.session_notices(&later.caller).await.is_ok());
        }
    }
}

/// Regression: only the memory of the nodes had the kick.
#[tokio::test(start_paused = true)]
async fn kick_succeeds_without_one_node_and_outlasts_restarts() {
    let mut world = three_nodes().await;
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let kicked = world.session(DEMO, PASSWORD).await.expect("a login");
    let names = world.names().to_vec();
    let leader = leader_of(&world, GroupId(1)).expect("a leader");
    world.kill(&leader).await;
    assert_eq!(world.router().session_kick(&by_address(DEMO), None).await, Ok(0));
    let later = world.session(DEMO, PASSWORD).await.expect("a login");
    for name in names.iter().filter(|name| **name != leader) {
        world.cut_power(name).await;
    }
    world.boot_all().await.expect("the nodes boot");
    let router = world.router();
    let refused = router.session_notices(&kicked.caller).await;
    assert_eq!(refused.err(), Some(StoreError::Unauthorized));
    assert!(router.session_notices(&later.caller).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn kick_fails_while_the_account_has_no_quorum() {
    let mut world = three_nodes().await;
    let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
    for name in &world.names().to_vec()[..2] {
        world.kill(name).await;
    }
    let kicked = world.router().session_kick(&AccountSelector::Id(account), None).await;
    assert!(kicked.is_err_and(|error| error.is_retryable()));
}

/// Leaders may change more often than tokens are renewed.
#[tokio::test(start_paused = true)]
async fn a_session_that_is_registered_again_gets_a_new_token() {
    let (mut world, session) = world().await;
    let mut caller = session.caller.clone();
    for _ in 0..4 {
        tokio::time::advance(Duration::from_secs(200)).await;
        world.kill("node-1").await;
        world.boot("node-1").await.expect("the node restarts");
        let router = world.router();
        let mut notices = router.session_notices(&caller).await.expect("notices");
        let Some(SessionNotice::TokenRenewed(token)) = notices.next().await else { panic!("no token") };
        caller.token = token;
        assert!(router.mailbox_tree(&caller, None).await.is_ok());
    }
}
