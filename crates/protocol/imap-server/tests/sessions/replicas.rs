//! Fake replicas that share one in-memory store. One is the leader, and loses leadership at a fault point that the test
//! chooses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::StoreError;
use mailstore::address::AddressState;
use mailstore::ports::{
    Authentication, BlobUpload, BoxStream, SaslExchange, SaslOutcome, StorageNode, StoredBlob,
};
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use router::{Layout, RetryPolicy, Router, RouterOptions, SpoolOptions};
use testkit::MemoryStore;

use tokio_util::sync::CancellationToken;

type StoreResult<T> = Result<T, StoreError>;

const NODES: usize = 3;
/// How long an election takes after the leader is lost.
const ELECTION: Duration = Duration::from_millis(1200);
const READ_PERMIT_LIFETIME: Duration = Duration::from_secs(60);
const NOT_HERE: StoreError = StoreError::unavailable("not supported in these tests");

/// How a leader loses its leadership.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loss {
    /// The leader is killed before executing the request; connections and streams break.
    KilledBefore,
    /// The leader is killed after executing the request; the response is lost.
    KilledAfter,
    /// Leadership is transferred gracefully, and this node becomes a follower.
    Transferred,
    /// The leader is partitioned: calls fail, and hint streams stay open but silent.
    Partitioned,
}

impl Loss {
    pub const ALL: [Self; 4] = [Self::KilledBefore, Self::KilledAfter, Self::Transferred, Self::Partitioned];
}

/// The storage nodes of one group.
#[derive(Clone)]
pub struct Replicas {
    state: Arc<Mutex<State>>,
    store: MemoryStore,
}

struct State {
    leader: usize,
    /// There is no leader before this time.
    led_from: Option<tokio::time::Instant>,
    nodes: [NodeState; NODES],
    /// The number of fault points passed so far.
    fault_points: u64,
    planned: Option<(u64, Loss)>,
    /// When the newest permit was signed.
    signed: tokio::time::Instant,
    /// The token of the newest upload.
    upload_token: Bytes,
    /// The leader serves one call at a time, and each takes this long.
    call_time: Duration,
    busy_until: tokio::time::Instant,
    /// Each open stream and upload holds a clone.
    open: Arc<()>,
}

#[derive(Clone, Default)]
struct NodeState {
    lost: Option<Loss>,
    /// Cancelled when the node's streams break.
    broken: CancellationToken,
}

/// A storage node of the test's cluster.
#[derive(Clone)]
struct Replica {
    replicas: Replicas,
    index: usize,
}

impl Replicas {
    pub fn new(store: &MemoryStore) -> Self {
        Self {
            state: Arc::new(Mutex::new(State {
                leader: 0,
                led_from: None,
                nodes: Default::default(),
                fault_points: 0,
                planned: None,
                signed: tokio::time::Instant::now(),
                upload_token: Bytes::new(),
                call_time: Duration::ZERO,
                busy_until: tokio::time::Instant::now(),
                open: Arc::default(),
            })),
            store: store.clone(),
        }
    }

    /// Returns a router over the nodes.
    pub fn router(&self) -> Router {
        self.router_with(SpoolOptions::default())
    }

    /// Returns a router over the nodes with these spool options.
    pub fn router_with(&self, spool: SpoolOptions) -> Router {
        self.router_of(layout().at_newest_level(), spool)
    }

    /// Returns a router for which the upgrade from the previous release is not finalized.
    pub fn router_at_floor(&self) -> Router {
        self.router_of(layout(), SpoolOptions::default())
    }

    fn router_of(&self, layout: Layout, spool: SpoolOptions) -> Router {
        let node = |index| {
            let replicas = self.clone();
            Arc::new(Replica { replicas, index }) as Arc<dyn StorageNode>
        };
        let nodes: BTreeMap<_, _> = (0..NODES).map(|index| (name(index), node(index))).collect();
        let options = RouterOptions {
            retry_policy: RetryPolicy::default(),
            spool,
            clock: Arc::new(|| Timestamp(1_767_225_600_000)),
        };
        Router::with_random(layout, nodes, options, Arc::new(|buffer: &mut [u8]| buffer.fill(7)))
    }

    /// Schedules the loss of the leader at this fault point, counted from now; 0 is the next.
    pub fn lose_leader_at(&self, point: u64, loss: Loss) {
        let mut state = self.state.lock();
        state.planned = Some((state.fault_points + point, loss));
    }

    /// Makes the leader lose leadership now.
    pub fn lose_leader(&self, loss: Loss) {
        let leader = self.state.lock().leader;
        self.lose(leader, loss);
    }

    /// Returns the number of fault points passed so far.
    pub fn fault_points(&self) -> u64 {
        self.state.lock().fault_points
    }

    /// Returns the number of streams and uploads that are open at the nodes.
    pub fn open_transfers(&self) -> usize {
        Arc::strong_count(&self.state.lock().open) - 1
    }

    /// Returns the session token of the newest upload.
    pub fn upload_token(&self) -> Bytes {
        self.state.lock().upload_token.clone()
    }

    /// Limits the leader to one call in this time.
    pub fn set_call_time(&self, time: Duration) {
        self.state.lock().call_time = time;
    }

    async fn wait_for_turn(&self) {
        let served = {
            let mut state = self.state.lock();
            if state.call_time.is_zero() {
                return;
            }
            state.busy_until = state.busy_until.max(tokio::time::Instant::now()) + state.call_time;
            state.busy_until
        };
        tokio::time::sleep_until(served).await;
    }

    fn counted<T: 'static>(&self, items: BoxStream<T>) -> BoxStream<T> {
        let open = Arc::clone(&self.state.lock().open);
        items.inspect(move |_| drop(Arc::clone(&open))).boxed()
    }

    /// Returns whether the scheduled loss has happened.
    pub fn has_lost(&self) -> bool {
        self.state.lock().nodes.iter().any(|node| node.lost.is_some())
    }

    fn lose(&self, index: usize, loss: Loss) {
        let mut state = self.state.lock();
        state.planned = None;
        state.leader = (index + 1) % NODES;
        state.led_from = Some(match loss {
            Loss::Transferred => tokio::time::Instant::now(),
            _ => tokio::time::Instant::now() + ELECTION,
        });
        let node = &mut state.nodes[index];
        node.lost = Some(loss);
        if matches!(loss, Loss::KilledBefore | Loss::KilledAfter) {
            node.broken.cancel();
        }
    }

    /// Passes a fault point and returns the loss scheduled for it, if any.
    fn pass(&self) -> Option<Loss> {
        let mut state = self.state.lock();
        let point = state.fault_points;
        state.fault_points += 1;
        state.planned.filter(|(at, _)| *at == point).map(|(_, loss)| loss)
    }
}

fn layout() -> Layout {
    let names: Vec<String> = (0..NODES).map(name).collect();
    Layout::initial(&names, 1, NODES).expect("a layout")
}

fn name(index: usize) -> String {
    format!("node-{index}")
}

impl Replica {
    fn store(&self) -> &MemoryStore {
        &self.replicas.store
    }

    /// Checks that the node can respond as the leader.
    fn check(&self) -> StoreResult<CancellationToken> {
        let state = self.replicas.state.lock();
        let node = &state.nodes[self.index];
        let led = state.led_from.is_none_or(|from| from <= tokio::time::Instant::now());
        match node.lost {
            Some(Loss::KilledBefore | Loss::KilledAfter) => {
                Err(StoreError::unavailable("connection refused"))
            }
            Some(Loss::Partitioned) => Err(StoreError::unavailable("no quorum")),
            Some(Loss::Transferred) | None if state.leader == self.index && led => Ok(node.broken.clone()),
            Some(Loss::Transferred) | None => {
                Err(StoreError::NotLeader { hint: led.then(|| name(state.leader)) })
            }
        }
    }

    fn is_reached(&self) -> StoreResult<()> {
        match self.replicas.state.lock().nodes[self.index].lost {
            None | Some(Loss::Transferred) => Ok(()),
            Some(_) => Err(StoreError::unavailable("connection lost")),
        }
    }

    /// Makes a call on the leader, which may be lost before or after it.
    async fn call<T>(&self, call: impl Future<Output = StoreResult<T>>) -> StoreResult<T> {
        self.check()?;
        self.replicas.wait_for_turn().await;
        let loss = self.replicas.pass();
        match loss {
            None => call.await,
            Some(Loss::KilledAfter) => {
                // The request is executed, but its response is lost.
                let _ = call.await;
                self.replicas.lose(self.index, Loss::KilledAfter);
                Err(StoreError::OutcomeUnknown)
            }
            Some(loss) => {
                self.replicas.lose(self.index, loss);
                self.check().and(call.await)
            }
        }
    }

    /// Like [`call`](Self::call), for a stream. The leader may be lost before each item.
    async fn stream<T: Send + 'static>(
        &self,
        call: impl Future<Output = StoreResult<BoxStream<StoreResult<T>>>>,
    ) -> StoreResult<BoxStream<StoreResult<T>>> {
        let items = self.call(call).await?;
        let node = self.clone();
        let items = stream::unfold((items, node, false), |(mut items, node, ended)| async move {
            if ended {
                return None;
            }
            if let Some(loss) = node.replicas.pass() {
                node.replicas.lose(node.index, loss);
            }
            match node.check() {
                Ok(_) => items.next().await.map(|item| (item, (items, node, false))),
                Err(error) => Some((Err(error), (items, node, true))),
            }
        });
        Ok(self.replicas.counted(items.boxed()))
    }

    /// Like [`call`](Self::call), for a stream that breaks when its node is killed.
    async fn until_broken<T: Send + 'static>(
        &self,
        call: impl Future<Output = StoreResult<BoxStream<T>>>,
    ) -> StoreResult<BoxStream<T>> {
        let broken = self.check()?;
        let items = self.call(call).await?;
        let replica = self.clone();
        let received = items.filter(move |_| {
            let silenced = replica.replicas.state.lock().nodes[replica.index].lost == Some(Loss::Partitioned);
            async move { !silenced }
        });
        let broken = async move { broken.cancelled().await };
        Ok(received.take_until(Box::pin(broken)).boxed())
    }
}

/// Passes a call to the store, if this replica leads.
macro_rules! at_leader {
    ($replica:ident, $port:ident::$name:ident $arguments:tt) => {
        $replica.call($replica.store().$name $arguments).await
    };
}

/// Refuses a call that IMAP does not make.
macro_rules! not_here {
    ($replica:ident, $port:ident::$name:ident($($argument:ident),*)) => {{
        $(let _ = &$argument;)*
        Err(NOT_HERE)
    }};
}

mailstore::mail_calls!(
    #[others(at_leader)]
    impl Mail for Replica {
        async fn messages(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            uids: UidSet,
            parts: MessageParts,
        ) -> StoreResult<BoxStream<StoreResult<Vec<FetchedMessage>>>> {
            self.replicas.state.lock().signed = tokio::time::Instant::now();
            self.stream(self.store().messages(caller, mailbox, uids, parts)).await
        }

        async fn content(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            ranges: Vec<ContentRange>,
        ) -> StoreResult<BoxStream<StoreResult<ContentChunk>>> {
            self.stream(self.store().content(caller, mailbox, ranges)).await
        }

        /// Any reachable node serves content that has a permit.
        async fn content_by_permit(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            permit: ReadPermit,
            ranges: Vec<ContentRange>,
        ) -> StoreResult<BoxStream<StoreResult<ContentChunk>>> {
            self.is_reached()?;
            if self.replicas.state.lock().signed.elapsed() > READ_PERMIT_LIFETIME {
                return Err(StoreError::Unauthorized);
            }
            let node = self.clone();
            let chunks = self.store().content_by_permit(caller, mailbox, permit, ranges).await?;
            let chunks = chunks.map(move |chunk| {
                if let Some(loss) = node.replicas.pass() {
                    node.replicas.lose(node.index, loss);
                }
                node.is_reached().and(chunk)
            });
            Ok(self.replicas.counted(chunks.boxed()))
        }

        async fn resolve_urlauth(
            &self,
            caller: &Caller,
            link: &UrlAuth,
            token: &Bytes,
        ) -> StoreResult<Option<UrlAuthMessage>> {
            self.replicas.state.lock().signed = tokio::time::Instant::now();
            self.call(self.store().resolve_urlauth(caller, link, token)).await
        }

        /// As over gRPC, a non-leader is detected only when bytes arrive.
        async fn upload(&self, caller: &Caller, size: u64) -> StoreResult<Box<dyn BlobUpload>> {
            self.replicas.state.lock().upload_token = caller.token.clone();
            let upload = self.store().upload(caller, size).await?;
            Ok(Box::new(Upload {
                upload,
                node: self.clone(),
                _open: Arc::clone(&self.replicas.state.lock().open),
            }))
        }

        async fn watch(&self, caller: &Caller, mailbox: Option<MailboxId>) -> StoreResult<BoxStream<Event>> {
            self.until_broken(self.store().watch(caller, mailbox)).await
        }
    }
);

struct Upload {
    upload: Box<dyn BlobUpload>,
    node: Replica,
    _open: Arc<()>,
}

#[async_trait]
impl BlobUpload for Upload {
    async fn push(&mut self, bytes: Bytes) -> StoreResult<()> {
        let push = self.upload.push(bytes);
        self.node.call(push).await
    }

    async fn finish(self: Box<Self>) -> StoreResult<StoredBlob> {
        self.node.call(self.upload.finish()).await
    }
}

mailstore::user_script_calls!(
    #[others(at_leader)]
    impl Scripts for Replica {}
);

mailstore::email_calls!(
    #[others(not_here)]
    impl Emails for Replica {}
);

mailstore::node_script_calls!(
    #[others(not_here)]
    impl NodeScriptAdmin for Replica {}
);

mailstore::node_tenant_calls!(
    #[others(not_here)]
    impl NodeTenants for Replica {
        async fn domain(&self, _: &DomainName) -> StoreResult<DomainLookup> {
            Ok(DomainLookup::default())
        }
    }
);
mailstore::node_support_calls!(
    #[others(not_here)]
    impl NodeSupport for Replica {}
);

mailstore::node_login_calls!(
    #[others(not_here)]
    impl NodeLogin for Replica {
        async fn address_record(&self, address: &Address) -> StoreResult<Option<AddressRecord>> {
            let record =
                |account| AddressRecord { address: address.clone(), account, state: AddressState::Active };
            let account = self.store().account_of(address);
            self.call(async { Ok(account.map(record)) }).await
        }

        async fn begin_login_at(
            &self,
            _: Option<AccountId>,
            request: LoginRequest,
        ) -> StoreResult<Box<dyn SaslExchange>> {
            let exchange = self.call(self.store().begin_login(request)).await?;
            let node = self.clone();
            Ok(Box::new(Exchange { exchange, node }))
        }

        async fn notices(&self, caller: &Caller) -> StoreResult<BoxStream<SessionNotice>> {
            let broken = self.check()?;
            let notices = self.store().session_notices(caller).await?;
            let broken = async move { broken.cancelled().await };
            Ok(notices.take_until(Box::pin(broken)).boxed())
        }

        async fn end_session(&self, caller: &Caller) -> StoreResult<()> {
            self.check()?;
            self.store().logout(caller).await;
            Ok(())
        }

        async fn resume_login(
            &self,
            account: AccountId,
            request: LoginRequest,
        ) -> StoreResult<Box<dyn SaslExchange>> {
            self.begin_login_at(Some(account), request).await
        }
    }
);

struct Exchange {
    exchange: Box<dyn SaslExchange>,
    node: Replica,
}

#[async_trait]
impl SaslExchange for Exchange {
    async fn respond(&mut self, message: Bytes) -> StoreResult<SaslOutcome> {
        let respond = self.exchange.respond(message);
        self.node.call(respond).await
    }
}

mailstore::node_delivery_calls!(
    #[others(not_here)]
    impl NodeDelivery for Replica {}
);

mailstore::node_admin_calls!(
    #[others(not_here)]
    impl NodeAdmin for Replica {}
);
