//! Tests of how the router handles node responses.

mod durations;
mod fake;
mod hedge;
mod outage;
mod spool;
mod topology_access;

use std::collections::BTreeMap;
use std::sync::Arc;

use fake::{FakeNode, session};
use futures::TryStreamExt;
use mailstore::command::{AccountCommand, Command, MailboxCommand, Subject};
use mailstore::ids::{AccountId, GroupId, MailboxId, SessionId};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, Caller, StorageNode};
use mailstore::time::Timestamp;
use mailstore::{Reply, StoreError};

use crate::{Layout, RetryPolicy, Router, RouterOptions, SpoolOptions};

const ID: AccountId = AccountId([1; 16]);
const ACCOUNT: AccountSelector = AccountSelector::Id(ID);

/// Returns a router whose first node leads all groups.
fn router(nodes: &[&Arc<FakeNode>]) -> Router {
    router_over(nodes, nodes.len())
}

/// Returns a router with `voters` replicas per group.
fn router_over(nodes: &[&Arc<FakeNode>], voters: usize) -> Router {
    let named = |number: usize| format!("node-{number}");
    let names: Vec<String> = (0..nodes.len()).map(named).collect();
    let layout = Layout::initial(&names, 4, voters).expect("a layout");
    let nodes = names.into_iter().zip(nodes).map(|(name, node)| {
        let node: Arc<dyn StorageNode> = Arc::clone(*node) as _;
        (name, node)
    });
    let options = RouterOptions {
        retry_policy: RetryPolicy::default(),
        spool: SpoolOptions::default(),
        clock: Arc::new(|| Timestamp(1_700_000_000_000)),
    };
    Router::new(layout, nodes.collect::<BTreeMap<_, _>>(), options)
}

/// Returns a session of [`ID`] in the account of `owner`.
fn caller_in(owner: AccountId) -> Caller {
    Caller {
        actor: ID,
        owner,
        session: SessionId([1; 16]),
        token: bytes::Bytes::new(),
        presenter: "proxy-1".into(),
        program: None,
    }
}

async fn create_mailbox(router: &Router) -> Result<Reply, StoreError> {
    let create = MailboxCommand::Create {
        name: MailboxName::parse("x").expect("a name"),
        special_use: SpecialUse::NONE,
    };
    router.propose(Subject::Account(AccountId([1; 16])), Command::Mailbox(create)).await
}

async fn suspend(router: &Router, is_suspended: bool) -> Result<(), StoreError> {
    let command = AccountCommand::SetSuspended(is_suspended);
    router.propose_account(AccountId([1; 16]), command).await.map(drop)
}

/// The account used for the leader check may be deleted; the group's other watches must continue.
#[tokio::test(start_paused = true)]
async fn watches_end_on_leadership_loss_not_account_deletion() {
    let caller = caller_in(ID);
    for (node, continues) in [(FakeNode::leading(), true), (FakeNode::following(Vec::new()), false)] {
        let node = Arc::new(node);
        let router = router(&[&node]);
        let node: Arc<dyn StorageNode> = node;
        let lost = router.leader_checks().join(GroupId(1), &node, &caller);
        let lost = tokio::time::timeout(std::time::Duration::from_secs(600), lost).await;
        assert_eq!(lost.is_err(), continues);
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_outcome_is_retried_with_same_request_id() {
    let leader = Arc::new(FakeNode::leading());
    let router = router(&[&leader]);
    assert_eq!(create_mailbox(&router).await, Ok(Reply::Created { mailbox: MailboxId(7) }));
    assert_eq!(suspend(&router, true).await, Ok(()));
    let requests = leader.requests.lock().clone();
    let [first, again, next] = requests[..] else { panic!("{requests:?}") };
    assert!(first.is_some() && next.is_some());
    assert_eq!(first, again);
    assert_ne!(first, next);
}

/// Odd groups are on the first node and even ones on the second.
#[tokio::test(start_paused = true)]
async fn write_follows_slot_redirect_with_same_request_id() {
    let nodes = [Arc::new(FakeNode::leading()), Arc::new(FakeNode::leading())];
    let router = router_over(&[&nodes[0], &nodes[1]], 1);
    let held_by = usize::from(AccountId([1; 16]).slot().0 % 2);
    let (old, new) = (&nodes[held_by], &nodes[1 - held_by]);
    *old.moved.lock() = Some((7, GroupId(if held_by == 0 { 2 } else { 1 })));
    let began = tokio::time::Instant::now();
    assert_eq!(suspend(&router, true).await, Ok(()));
    let (asked, followed) = (old.requests.lock().clone(), new.requests.lock().clone());
    // The new leader's first response is lost.
    assert_eq!(followed, [asked[0], asked[0]]);
    assert!(
        began.elapsed() < RetryPolicy::default().pause_min * 2,
        "the redirect is followed without backoff"
    );
    // The redirect is cached.
    assert_eq!(suspend(&router, false).await, Ok(()));
    assert_eq!((old.requests.lock().len(), new.requests.lock().len()), (1, 3));
}

#[tokio::test(start_paused = true)]
async fn sessions_are_listed_and_kicked_on_all_nodes() {
    let leader = Arc::new(FakeNode::leading());
    let former = Arc::new(FakeNode::following(vec![session(1), session(2)]));
    let router = router(&[&leader, &former]);
    let listed = router.list_sessions(Some(&ACCOUNT)).await.map(|list| list.len());
    assert_eq!(listed, Ok(2));
    assert_eq!(router.kick_at_nodes(ID, None).await.complete(), Ok(2));
    assert_eq!(router.kick_at_nodes(ID, None).await.complete(), Ok(0));
}

#[tokio::test(start_paused = true)]
async fn down_node_does_not_hide_other_sessions() {
    let down = Arc::new(FakeNode::down());
    let up = Arc::new(FakeNode::following(vec![session(1)]));
    let router = router(&[&down, &up]);
    assert_eq!(router.list_sessions(None).await.map(|list| list.len()), Ok(1));
    let one = Some(SessionId([1; 16]));
    assert_eq!(router.kick_at_nodes(ID, one).await.complete(), Ok(1));
    // The session was not found, but one node could not be checked.
    let unsure = router.kick_at_nodes(ID, one).await.complete();
    assert!(matches!(unsure, Err(StoreError::Unavailable(_))));
}

#[tokio::test(start_paused = true)]
async fn partial_kick_and_rebuild_fail_and_name_the_node() {
    let down = Arc::new(FakeNode::down());
    let up = Arc::new(FakeNode::following(vec![session(1)]));
    let router = router(&[&down, &up]);
    let cause = "sessions were ended only on the nodes that responded, so repeat the command once the account is served: no response from node-0";
    assert_eq!(router.kick_at_nodes(ID, None).await.complete(), Err(StoreError::unavailable(cause)));
    assert_eq!(router.list_sessions(None).await, Ok(Vec::new()));
    let cause = "the rebuild began only on the nodes that responded: no response from node-0";
    assert_eq!(router.rebuild_text_index(GroupId(1), None).await, Err(StoreError::unavailable(cause)));
    let one = router.rebuild_text_index(GroupId(1), Some("node-1")).await;
    assert_eq!(one, Ok(vec!["node-1".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn quorum_loss_names_the_group_and_the_silent_nodes() {
    let (down, follower) = (Arc::new(FakeNode::down()), Arc::new(FakeNode::following(Vec::new())));
    let router = router(&[&follower, &down, &down]);
    let failed = router.at_leader(GroupId(3), |node| async move { node.accounts(GroupId(3)).await });
    let cause = "group 3 has no leader yet (no response from node-1, node-2)";
    assert_eq!(failed.await.err(), Some(StoreError::unavailable(cause)));
}

#[test]
fn cause_from_one_node_does_not_hide_the_silent_nodes() {
    let failures = [
        ("node-0".to_owned(), StoreError::unavailable("no quorum")),
        ("node-1".to_owned(), StoreError::OutcomeUnknown),
    ];
    assert_eq!(
        crate::retry::group_unavailable(GroupId(3), &failures),
        StoreError::unavailable("group 3: no quorum (node-0); no response from node-1")
    );
}

#[tokio::test(start_paused = true)]
async fn account_list_fails_for_leaderless_group() {
    let down = Arc::new(FakeNode::down());
    let follower = Arc::new(FakeNode::following(Vec::new()));
    let list = router(&[&down, &follower]).accounts_and_teams();
    let accounts: Result<Vec<_>, StoreError> = list.try_collect().await;
    assert!(accounts.is_err());
}

#[tokio::test(start_paused = true)]
async fn call_to_leaderless_group_fails_at_the_timeout() {
    let (down, follower) = (Arc::new(FakeNode::down()), Arc::new(FakeNode::following(Vec::new())));
    let (began, policy) = (tokio::time::Instant::now(), RetryPolicy::default());
    let router = router(&[&down, &follower]);
    let failed = suspend(&router, true).await;
    let waits = router.retry_waits().recent();
    assert_eq!((waits.long, waits.timed_out), (1, 1));
    assert!(matches!(failed, Err(StoreError::Unavailable(_))), "{failed:?}");
    let took = began.elapsed();
    assert!((policy.total - policy.pause_max..=policy.total).contains(&took), "{took:?}");
}
