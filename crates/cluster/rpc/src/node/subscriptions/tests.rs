//! Subscription round trips over an in-memory stream.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use mailstore::address::Address;
use mailstore::event::Event;
use mailstore::ids::{MailboxId, ModSeq};
use mailstore::ports::{
    Caller, ChannelBinding, Login, LoginRequest, SaslExchange, SaslOutcome, SessionNotice,
};
use mailstore::{AccountId, Rejection, SessionId, StoreError, codec};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::server::{Source, SubscriptionService};
use super::{Call, Incoming, Outgoing, Overflow, Subscriptions};
use crate::generated::node::subscribe_request::Step;
use crate::generated::node::{CallerRequest, WatchRequest};
use crate::node::Claim;
use crate::wire::Wire;

const ACCOUNT: AccountId = AccountId([1; 16]);

/// A fake node that emits the events that a test injects.
#[derive(Default)]
struct FakeNode {
    watches: Mutex<Vec<(Option<MailboxId>, mpsc::Sender<Event>)>>,
    sessions: Mutex<Vec<mpsc::Sender<SessionNotice>>>,
    ended: Mutex<Vec<Caller>>,
}

impl FakeNode {
    fn hint(&self, event: Event) {
        for (_, watch) in &*self.watches.lock() {
            // The receiver may be gone.
            let _ = watch.try_send(event);
        }
    }

    /// Counts the watches that still have a receiver.
    fn watched(&self) -> usize {
        self.watches.lock().iter().filter(|(_, watch)| !watch.is_closed()).count()
    }
}

#[async_trait]
impl Source for FakeNode {
    async fn watch(
        &self,
        caller: &Caller,
        mailbox: Option<MailboxId>,
    ) -> Result<BoxStream<'static, Event>, StoreError> {
        if caller.owner != ACCOUNT || &*caller.presenter != "proxy-1" {
            return Err(StoreError::Unauthorized);
        }
        let (sender, events) = mpsc::channel(64);
        self.watches.lock().push((mailbox, sender));
        Ok(ReceiverStream::new(events).boxed())
    }

    async fn notices(&self, _: &Caller) -> Result<BoxStream<'static, SessionNotice>, StoreError> {
        let (sender, notices) = mpsc::channel(64);
        self.sessions.lock().push(sender);
        Ok(ReceiverStream::new(notices).boxed())
    }

    async fn resume_login(
        &self,
        account: AccountId,
        request: LoginRequest,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        if account == ACCOUNT {
            Ok(Box::new(FakeExchange(request.proxy)))
        } else {
            Err(Rejection::NoSuchAccount.into())
        }
    }

    async fn end_session(&self, caller: &Caller) -> Result<(), StoreError> {
        self.ended.lock().push(caller.clone());
        Ok(())
    }
}

/// Succeeds on "right", fails on "busy", and otherwise repeats the message as a challenge.
struct FakeExchange(Arc<str>);

#[async_trait]
impl SaslExchange for FakeExchange {
    async fn respond(&mut self, message: bytes::Bytes) -> Result<SaslOutcome, StoreError> {
        let login = Login {
            credentials_version: 1,
            account: ACCOUNT,
            address: Address::parse("anna@example.org").expect("an address"),
            session: SessionId([2; 16]),
            token: "token".into(),
            proxy: Arc::clone(&self.0),
            master: None,
            backend: None,
        };
        match &message[..] {
            b"right" => Ok(SaslOutcome::Success { login, additional: None }),
            b"busy" => Err(StoreError::Overloaded),
            _ => Ok(SaslOutcome::Challenge(message)),
        }
    }
}

/// Client and node, and the number of streams opened between them.
#[derive(Default)]
struct Pair {
    node: Arc<FakeNode>,
    client: Subscriptions,
    streams: Arc<AtomicUsize>,
    /// Taking this breaks the current stream.
    breaker: Arc<Mutex<Option<mpsc::Sender<()>>>>,
}

impl Pair {
    async fn subscribe(
        &self,
        step: Step,
        overflow: Overflow,
    ) -> Result<BoxStream<'static, bytes::Bytes>, StoreError> {
        self.client.subscribe(step, overflow, self.call()).await
    }

    async fn log_in(&self, account: AccountId) -> Result<Box<dyn SaslExchange>, StoreError> {
        let request = LoginRequest {
            user: "anna@example.org".to_owned(),
            mechanism: "PLAIN".to_owned(),
            protocol: "imap",
            peer: std::net::Ipv4Addr::LOCALHOST.into(),
            peer_is_shared: false,
            secure: true,
            binding: ChannelBinding::default(),
            proxy: "whatever the client says".into(),
            certificate: None,
            handoff_token: None,
            supports_passthrough: false,
            default_backend: None,
            program: None,
        };
        self.client.log_in(account, request, self.call()).await
    }

    fn call(&self) -> Call {
        let (node, streams) = (Arc::clone(&self.node), Arc::clone(&self.streams));
        let breaker = Arc::clone(&self.breaker);
        let call = move |requests: Outgoing| {
            streams.fetch_add(1, Ordering::SeqCst);
            let (whole, mut broken) = mpsc::channel(1);
            *breaker.lock() = Some(whole);
            let responses = SubscriptionService::new(node, "proxy-1".into(), requests.map(Ok)).responses();
            let broken = async move { broken.recv().await };
            let incoming = Incoming::new(responses.take_until(broken.boxed()));
            async move { Ok(incoming) }.boxed()
        };
        Box::new(call)
    }

    async fn watch(&self, account: AccountId) -> Result<BoxStream<'static, Event>, StoreError> {
        let watch =
            Step::Watch(WatchRequest { caller: Claim::of(&caller(account)).to_wire(), mailbox: Some(7) });
        let items = self.subscribe(watch, Overflow::Dropped).await?;
        Ok(items.map(|item| codec::decode_event(item).expect("an event")).boxed())
    }
}

fn caller(account: AccountId) -> Caller {
    Caller {
        actor: account,
        owner: account,
        session: SessionId([2; 16]),
        token: "token".into(),
        presenter: "whatever the client says".into(),
        program: None,
    }
}

fn changed(modseq: u64) -> Event {
    Event::MailboxChanged { account: ACCOUNT, mailbox: MailboxId(7), modseq: ModSeq(modseq) }
}

#[tokio::test]
async fn subscriptions_share_one_stream() {
    let pair = Pair::default();
    let mut watches = Vec::new();
    for _ in 0..100 {
        watches.push(pair.watch(ACCOUNT).await.expect("a watch"));
    }
    pair.node.hint(changed(5));
    for watch in &mut watches {
        assert_eq!(watch.next().await, Some(changed(5)));
    }
    assert_eq!(pair.streams.load(Ordering::SeqCst), 1);
    // Dropped watches end at the node too.
    watches.truncate(30);
    for _ in 0..1000 {
        tokio::task::yield_now().await;
    }
    assert_eq!(pair.node.watched(), 30);
}

#[tokio::test]
async fn rejection_is_reported_and_spares_other_subscriptions() {
    let pair = Pair::default();
    let mut watch = pair.watch(ACCOUNT).await.expect("a watch");
    let refused = pair.watch(AccountId([9; 16])).await.map(drop);
    assert_eq!(refused, Err(StoreError::Unauthorized));
    pair.node.hint(changed(5));
    assert_eq!(watch.next().await, Some(changed(5)));
}

#[tokio::test]
async fn subscriptions_end_with_stream_and_can_be_reopened() {
    let pair = Pair::default();
    let mut watch = pair.watch(ACCOUNT).await.expect("a watch");
    drop(pair.breaker.lock().take());
    assert_eq!(watch.next().await, None);
    let mut watch = pair.watch(ACCOUNT).await.expect("another watch");
    pair.node.hint(changed(6));
    assert_eq!(watch.next().await, Some(changed(6)));
    assert_eq!(pair.streams.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn subscription_ended_by_node_ends_at_client() {
    let pair = Pair::default();
    let mut watch = pair.watch(ACCOUNT).await.expect("a watch");
    pair.node.watches.lock().clear();
    assert_eq!(watch.next().await, None);
}

/// Hints may be dropped while others are queued. Notices may not: a lagging subscriber must resubscribe.
#[tokio::test]
async fn slow_subscriber_does_not_block_others() {
    let pair = Pair::default();
    let mut slow = pair.watch(ACCOUNT).await.expect("a watch");
    let notices =
        Step::Notices(CallerRequest { caller: Claim::of(&caller(ACCOUNT)).to_wire(), name_prefix: None });
    let notices = pair.subscribe(notices, Overflow::Ends).await.expect("notices");
    let mut quick = pair.watch(ACCOUNT).await.expect("a watch");
    for modseq in 0..40 {
        pair.node.hint(changed(modseq));
        let session = pair.node.sessions.lock()[0].clone();
        // The node may already have seen the subscription end.
        let _ = session.try_send(SessionNotice::TokenRenewed("token".into()));
        assert_eq!(quick.next().await, Some(changed(modseq)));
    }
    let waiting = std::iter::from_fn(|| slow.next().now_or_never().flatten()).count();
    assert!((1..40).contains(&waiting), "{waiting}");
    let received: Vec<_> = notices.collect().await;
    assert!((1..40).contains(&received.len()), "{}", received.len());
}

/// Each hint of an account-wide watch may concern a different mailbox, so overflowed hints are replaced by one that
/// requests a full refresh.
#[tokio::test]
async fn slow_account_watcher_gets_refresh_hint() {
    let pair = Pair::default();
    let everything = Event::TreeChanged { account: ACCOUNT };
    let watch = Step::Watch(WatchRequest { caller: Claim::of(&caller(ACCOUNT)).to_wire(), mailbox: None });
    let overflow = Overflow::Replaced(codec::encode_event(&everything));
    let mut items = pair.subscribe(watch, overflow).await.expect("a watch");
    for modseq in 1..=200 {
        pair.node.hint(changed(modseq));
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
    }
    let received: Vec<Event> = std::iter::from_fn(|| items.next().now_or_never().flatten())
        .map(|item| codec::decode_event(item).expect("an event"))
        .collect();
    assert!(received.len() < 100, "{}", received.len());
    assert_eq!(received.last(), Some(&everything));
    pair.node.hint(changed(201));
    let next = items.next().await.map(|item| codec::decode_event(item).expect("an event"));
    assert_eq!(next, Some(changed(201)));
}

#[tokio::test]
async fn login_goes_on_with_notices_and_ends_the_session() {
    let pair = Pair::default();
    let mut exchange = pair.log_in(ACCOUNT).await.expect("an exchange");
    assert_eq!(exchange.respond("first".into()).await, Ok(SaslOutcome::Challenge("first".into())));
    assert!(exchange.take_subscription().is_none());
    let Ok(SaslOutcome::Success { login, .. }) = exchange.respond("right".into()).await else {
        panic!("the login failed");
    };
    assert_eq!(&*login.proxy, "proxy-1");
    let mut notices = exchange.take_subscription().expect("a subscription");
    drop(exchange);
    let (registry, renewed) =
        (pair.node.sessions.lock()[0].clone(), SessionNotice::TokenRenewed("new".into()));
    registry.send(renewed.clone()).await.expect("a subscriber");
    assert_eq!(notices.next().await, Some(renewed));

    notices.log_out(&Caller { token: "new".into(), ..login.caller() });
    registry.closed().await;
    // Its response follows the end of the session.
    drop(pair.watch(ACCOUNT).await);
    let ended = pair.node.ended.lock();
    assert!(matches!(&ended[..], [caller] if caller.token == "new" && &*caller.presenter == "proxy-1"));
    assert_eq!(pair.streams.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn errors_of_a_login_reach_the_router_unchanged() {
    let pair = Pair::default();
    let refused = pair.log_in(AccountId([9; 16])).await.map(drop);
    assert_eq!(refused, Err(Rejection::NoSuchAccount.into()));
    let mut exchange = pair.log_in(ACCOUNT).await.expect("an exchange");
    assert_eq!(exchange.respond("busy".into()).await, Err(StoreError::Overloaded));
    let mut exchange = pair.log_in(ACCOUNT).await.expect("an exchange");
    pair.breaker.lock().take();
    assert_eq!(exchange.respond("right".into()).await, Err(StoreError::OutcomeUnknown));
}
