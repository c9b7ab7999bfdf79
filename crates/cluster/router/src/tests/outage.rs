//! Sessions that wait for a group without a leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt;
use mailstore::ports::StorageNode;
use mailstore::{AccountId, GroupId, Outage, StoreError};
use parking_lot::Mutex;
use throttle::WaitCounts;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::fake::{FakeNode, STEP};
use crate::deferral::AWAITED;
use crate::group_gate::Subscription::{self, Registration, Watch};
use crate::upload::{SpooledUpload, Target};
use crate::{Layout, Router};

const DOWN: StoreError = StoreError::Unavailable(Outage::Unreachable);
const GROUP: GroupId = GroupId(1);
const ROUND_TRIP: Duration = Duration::from_millis(10);

/// A group with one replica, which fails as the test says.
struct Storage {
    router: Router,
    failure: Mutex<Option<StoreError>>,
    calls: AtomicUsize,
    served: Mutex<Vec<(Option<Subscription>, tokio::time::Instant)>>,
}

impl Storage {
    fn failing(failure: StoreError) -> Arc<Self> {
        Arc::new(Self {
            router: super::router(&[&Arc::new(FakeNode::leading())]),
            failure: Mutex::new(Some(failure)),
            calls: AtomicUsize::new(0),
            served: Mutex::default(),
        })
    }

    /// Makes a subscription, or else a command, until it succeeds.
    async fn call(self: Arc<Self>, kind: Option<Subscription>) {
        let call = |_| async {
            self.calls.fetch_add(1, Ordering::Relaxed);
            sleep(ROUND_TRIP).await;
            self.failure.lock().clone().map_or(Ok(()), Err)
        };
        loop {
            let result = match kind {
                Some(kind) => self.router.subscribe(kind, GROUP, call).await,
                None => self.router.at_leader(GROUP, call).await,
            };
            if result.is_ok() {
                return self.served.lock().push((kind, tokio::time::Instant::now()));
            }
            sleep(Duration::from_millis(500)).await;
        }
    }

    fn sessions(self: &Arc<Self>, count: usize) -> JoinSet<()> {
        let kinds = [Watch, Registration].into_iter().cycle().take(2 * count);
        kinds.map(|kind| Arc::clone(self).call(Some(kind))).collect()
    }

    /// Ends the outage, and returns how long the calls then take.
    async fn recover(&self, calls: JoinSet<()>) -> Duration {
        *self.failure.lock() = None;
        let began = tokio::time::Instant::now();
        calls.join_all().await;
        began.elapsed()
    }
}

#[tokio::test(start_paused = true)]
async fn outage_costs_the_same_probes_for_any_number_of_sessions() {
    for count in [1, 30, 2_400] {
        let storage = Storage::failing(DOWN);
        let sessions = storage.sessions(count);
        sleep(Duration::from_secs(100)).await;
        let calls = storage.calls.load(Ordering::Relaxed);
        assert!((100..=440).contains(&calls), "{calls} calls for {count} sessions");
        let healthy = storage.router.subscribe(Watch, GroupId(2), |_| async { Ok(()) });
        assert_eq!(healthy.now_or_never(), Some(Ok(())));
        assert!(storage.recover(sessions).await < Duration::from_secs(5));
        assert_eq!(storage.router.retry_waits().total(), WaitCounts::default(), "no person has waited");
    }
}

#[tokio::test(start_paused = true)]
async fn logouts_do_not_end_an_outage() {
    let storage = Storage::failing(DOWN);
    let _sessions = storage.sessions(100);
    for _ in 0..100 {
        sleep(Duration::from_secs(1)).await;
        let mut attempts = storage.router.attempts().without_quorum();
        let logout = storage.router.at_leader_within(&mut attempts, GROUP, |_| async { Ok(()) });
        assert_eq!(logout.await, Ok(()));
    }
    let calls = storage.calls.load(Ordering::Relaxed);
    assert!(calls <= 440, "{calls} calls");
}

#[tokio::test(start_paused = true)]
async fn people_return_first_and_then_registrations_in_batches() {
    let storage = Storage::failing(DOWN);
    let mut calls = storage.sessions(1_000);
    sleep(Duration::from_secs(10)).await;
    calls.spawn(Arc::clone(&storage).call(None));
    storage.recover(calls).await;
    let served = storage.served.lock();
    assert!(served.iter().position(|(kind, _)| kind.is_none()) < Some(34));
    // A probe may be a watch.
    assert!(served[..990].iter().filter(|(kind, _)| *kind == Some(Watch)).count() <= 1);
    assert!(served.chunk_by(|one, other| one.1 == other.1).all(|batch| batch.len() <= 33));
}

#[tokio::test(start_paused = true)]
async fn commands_make_their_first_round_and_then_take_turns() {
    let storage = Storage::failing(DOWN);
    let commands = JoinSet::from_iter((0..500).map(|_| Arc::clone(&storage).call(None)));
    sleep(Duration::from_secs(20)).await;
    let calls = storage.calls.load(Ordering::Relaxed);
    assert!((540..650).contains(&calls), "{calls} calls");
    assert_eq!(storage.router.retry_waits().total().long, 500);
    assert!(storage.recover(commands).await < Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn guests_wait_for_an_election_but_not_through_a_long_outage() {
    let storage = Storage::failing(DOWN);
    let visit = async || {
        let (began, mut attempts) = (tokio::time::Instant::now(), storage.router.attempts().of_guest());
        let call = |_| async { storage.failure.lock().clone().map_or(Ok(()), Err) };
        let result = storage.router.at_leader_within(&mut attempts, GROUP, call).await;
        (result.is_ok(), began.elapsed().as_secs())
    };
    assert_eq!([visit().await, visit().await], [(false, 10), (false, 0)]);
    *storage.failure.lock() = None;
    assert_eq!(visit().await, (true, 0));

    *storage.failure.lock() = Some(DOWN);
    let election = async {
        sleep(Duration::from_secs(5)).await;
        *storage.failure.lock() = None;
    };
    assert_eq!(tokio::join!(visit(), election).0, (true, 5));
}

#[tokio::test(start_paused = true)]
async fn one_survivor_of_three_is_an_outage_that_only_changes_wait_through() {
    let router = super::router(&[(); 3].map(|()| Arc::new(FakeNode::leading())).each_ref());
    let guest = super::caller_in(AccountId([2; 16]));
    let calls = AtomicUsize::new(0);
    let call = |_| async {
        let is_survivor = calls.fetch_add(1, Ordering::Relaxed).is_multiple_of(3);
        Err::<(), _>(if is_survivor { StoreError::unavailable("no quorum") } else { DOWN })
    };
    let began = tokio::time::Instant::now();
    for _ in 0..3 {
        assert!(router.for_read(&guest, call).await.is_err());
        assert_eq!(began.elapsed().as_secs(), 10);
    }
    assert!(router.for_session(&guest, call).await.is_err());
    assert!(began.elapsed() > Duration::from_secs(39));
}

#[tokio::test(start_paused = true)]
async fn overload_and_slot_moves_do_not_mark_a_group() {
    for failure in [StoreError::Overloaded, StoreError::WrongGroup { epoch: 0, group: None }] {
        let storage = Storage::failing(failure);
        let _sessions = storage.sessions(5);
        sleep(Duration::from_secs(10)).await;
        for _ in 0..3 {
            let other = storage.router.subscribe(Watch, GROUP, |_| async { Ok(()) });
            assert_eq!(other.now_or_never(), Some(Ok(())));
        }
        assert_eq!(storage.router.waits_for("node-0").total(), WaitCounts::default());
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_that_stall_or_leave_do_not_hold_up_the_others() {
    let storage = Storage::failing(DOWN);
    let mut leaving = storage.sessions(1_000);
    sleep(Duration::from_secs(1)).await;
    let mut stalled = Vec::from_iter((0..32).map(|_| Arc::clone(&storage).call(Some(Registration)).boxed()));
    assert!(stalled.iter_mut().all(|call| call.now_or_never().is_none()));
    let staying = storage.sessions(40);
    sleep(Duration::from_secs(1)).await;
    leaving.shutdown().await;
    assert!(storage.recover(staying).await < Duration::from_secs(10));
}

#[tokio::test(start_paused = true)]
async fn late_delivery_outlasts_the_wait_at_the_node_and_leaves_permits_to_users() {
    use crate::request_limiter::{RequestLimiter, RequestLimits};
    use crate::retry::{Attempts, RetryPolicy};

    let limiter = RequestLimiter::new(RequestLimits { running_max: 2, waiting_max: 0 });
    let policy =
        RetryPolicy { total: Duration::from_secs(30), pause_min: Duration::ZERO, pause_max: Duration::ZERO };
    let attempts = || Attempts::new(policy, throttle::WaitLog::default());
    let link = || rpc::Link { distance: Duration::ZERO, workers: 1 };
    let late = attempts().of_delivery();
    let mut admitted = limiter.admit(&late, link).await.expect("a permit");
    assert!(matches!(limiter.admit(&late, link).await, Err(StoreError::Overloaded)));
    assert!(limiter.admit(&attempts(), link).await.is_ok());
    admitted.expired(&late).await;
    assert!(late.deadline().elapsed() > policy.total * 2 / 3);
}

#[tokio::test(start_paused = true)]
async fn deferred_address_fails_at_once_and_counts_as_no_wait() {
    let router = super::router(&[&Arc::new(FakeNode::leading())]);
    let began = tokio::time::Instant::now();
    let refused = router.at_leader(GROUP, |_| async { Err::<(), _>(AWAITED) }).await;
    assert_eq!((refused, began.elapsed()), (Err(AWAITED), Duration::ZERO));
    assert_eq!(router.retry_waits().total(), WaitCounts::default());
}

#[tokio::test(start_paused = true)]
async fn lost_group_is_asked_once_by_a_call_an_upload_and_a_call_through_another_node() {
    let node = Arc::new(FakeNode::following(Vec::new()));
    let router = super::router(&[&node]);
    let outer = super::router(&[&Arc::new(FakeNode::leading())]);
    let name = "node-0".to_owned();
    let mut layout = Layout::initial(std::slice::from_ref(&name), 4, 1).expect("a layout");
    layout.lost.insert(GROUP);
    let node: Arc<dyn StorageNode> = node;
    router.adopt(layout, [(name, node)].into());
    let call = || router.at_leader(GROUP, |node| async move { node.accounts(GROUP).await.map(drop) });

    let began = tokio::time::Instant::now();
    assert_eq!(call().await, Err(AWAITED));
    assert_eq!(outer.at_leader(GroupId(2), |_| call()).await, Err(AWAITED));
    let upload = SpooledUpload::begin(router.clone(), Target::Group(GROUP, None), 1).await;
    assert_eq!(upload.map(drop), Err(AWAITED));
    assert_eq!(began.elapsed(), STEP);
    assert_eq!(outer.retry_waits().total(), WaitCounts::default());
}
