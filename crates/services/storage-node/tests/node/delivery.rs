//! Inbound delivery.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::account::QuotaLimits;
use mailstore::command::MailboxCommand;
use mailstore::domain::DomainName;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::outgoing::{OutgoingMail, OutgoingRecipient};
use mailstore::ports::{
    Administration, Delivery, DeliveryEnvelope, DeliveryOutcome, Mail, MtaDirectory, Recipient,
    RecipientRefusal,
};
use mailstore::query::MailboxChanges;
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::{BlobId, Rejection, StoreError};
use mailstore_engine::read;
use replicas::{Environment, Replication};
use simulation::{Session, World, WorldOptions};
use smarthost::Smarthost;
use storage_node::{Decision, DeliveryFilter, Incoming, Keep};

use crate::outgoing::FakeSmarthost;
use crate::support::{
    DEMO, PASSWORD, address, by_address, everything, flagged, inbox, mail, mailbox_id, messages_at_most,
    name, no_flags, uid, uids_in, world,
};

pub(crate) async fn resolve(router: &AccountRouter, text: &str) -> Result<Recipient, RecipientRefusal> {
    let address = EnvelopeAddress::parse(text).expect("an address");
    router.resolve(&address, 0).await
}

/// Returns the envelope of a transaction that starts now.
pub(crate) fn envelope(world: &World, number: u8) -> DeliveryEnvelope {
    let mut transaction = [number; 16];
    transaction[..6].copy_from_slice(&world.clock().now().0.to_be_bytes()[2..]);
    DeliveryEnvelope { sender: "ada@example.org".into(), transaction, ..DeliveryEnvelope::default() }
}

pub(crate) async fn deliver(
    router: &AccountRouter,
    recipients: &[Recipient],
    message: &[u8],
    envelope: &DeliveryEnvelope,
) -> Vec<DeliveryOutcome> {
    let mut upload = Delivery::upload(router, recipients, message.len() as u64).await.expect("an upload");
    upload.push(message.to_vec().into()).await.expect("pushed");
    let results = upload.deliver(envelope.clone()).await.expect("results");
    let mut results: Vec<_> = results.collect().await;
    results.sort_by_key(|result| result.0);
    assert_eq!(results.len(), recipients.len());
    results.into_iter().map(|(_, delivered)| delivered).collect()
}

#[tokio::test(start_paused = true)]
async fn addresses_resolve_with_or_without_detail() {
    let (world, session) = world().await;
    let router = world.router();
    let plain = resolve(&router, DEMO).await.expect("a recipient");
    assert_eq!((plain.account, plain.detail), (session.caller.owner, None));
    let detailed = resolve(&router, "demo+lists@example.org").await.expect("a recipient");
    assert_eq!((detailed.account, detailed.detail.as_deref()), (session.caller.owner, Some("lists")));
    let unknown = resolve(&router, "nobody@example.org").await;
    assert_eq!(unknown, Err(RecipientRefusal::Unknown));
    router.account_set_limits(&by_address(DEMO), messages_at_most(0).into()).await.expect("limits");
    assert_eq!(resolve(&router, DEMO).await, Err(RecipientRefusal::OverQuota));
    router.account_remove(&by_address(DEMO), None).await.expect("removed");
    assert_eq!(resolve(&router, DEMO).await, Err(RecipientRefusal::Unknown));
}

#[tokio::test(start_paused = true)]
async fn mail_goes_to_every_recipient_and_to_the_mailbox_of_the_detail() {
    let (world, mut session) = world().await;
    let router = world.router();
    let mut recipients = vec![resolve(&router, DEMO).await.expect("a recipient")];
    let create = MailboxCommand::Create { name: name("lists"), special_use: Default::default() };
    session.mailbox(create).await.expect("created");
    for text in ["demo+lists@example.org", "demo+unknown@example.org"] {
        recipients.push(resolve(&router, text).await.expect("a recipient"));
    }
    for number in 0..10 {
        let user = format!("user{number}@example.org");
        world.add_account(&user, PASSWORD).await.expect("an account");
        recipients.push(resolve(&router, &user).await.expect("a recipient"));
    }
    let message = mail("news", "text");
    for (number, recipient) in (1..).zip(&recipients) {
        let results =
            deliver(&router, std::slice::from_ref(recipient), &message, &envelope(&world, number)).await;
        assert_eq!(results, [DeliveryOutcome::Done]);
    }
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
    assert_eq!(uids_in(&session, "lists").await, [1]);
    let lists = mailbox_id(&session, "lists").await;
    let read = session.content(lists, uid(1)).await.expect("content");
    assert_eq!(read, Some(message.clone()));
    let results = deliver(&router, &recipients[3..], &message, &envelope(&world, 99)).await;
    assert!(results.iter().all(|result| *result == DeliveryOutcome::Done));
    let other = world.session("user7@example.org", PASSWORD).await.expect("a login");
    assert_eq!(uids_in(&other, "INBOX").await, [1, 2]);
}

/// One transaction may list an account several times, through details and aliases. Each resulting mailbox gets one
/// copy.
#[tokio::test(start_paused = true)]
async fn recipients_of_one_account_each_get_the_message() {
    let (world, mut session) = world().await;
    let router = world.router();
    let create = MailboxCommand::Create { name: name("lists"), special_use: Default::default() };
    session.mailbox(create).await.expect("created");
    let (account, alias) = (by_address(DEMO), address("info@example.org"));
    router.alias_add(&account, alias).await.expect("an alias");
    let recipients = [
        resolve(&router, DEMO).await.expect("a recipient"),
        resolve(&router, "demo+lists@example.org").await.expect("a recipient"),
        // Resolves to INBOX, like the first.
        resolve(&router, "demo+other@example.org").await.expect("a recipient"),
        resolve(&router, "info@example.org").await.expect("a recipient"),
    ];
    let results = deliver(&router, &recipients, &mail("news", "text"), &envelope(&world, 1)).await;
    assert!(results.iter().all(|result| *result == DeliveryOutcome::Done));
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    assert_eq!(uids_in(&session, "lists").await, [1]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_of_one_transaction_delivers_once() {
    let (world, session) = world().await;
    let router = world.router();
    let recipient = [resolve(&router, DEMO).await.expect("a recipient")];
    let (message, first) = (mail("news", "text"), envelope(&world, 1));
    for _ in 0..3 {
        let results = deliver(&router, &recipient, &message, &first).await;
        assert_eq!(results, [DeliveryOutcome::Done]);
    }
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    deliver(&router, &recipient, &message, &envelope(&world, 2)).await;
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
}

/// A delivery committed by the first attempt is not repeated into another mailbox.
#[tokio::test(start_paused = true)]
async fn retry_adds_no_copy_to_newly_created_mailbox() {
    let (world, mut session) = world().await;
    let router = world.router();
    let recipient = [resolve(&router, "demo+lists@example.org").await.expect("a recipient")];
    let (message, transaction) = (mail("news", "text"), envelope(&world, 1));
    deliver(&router, &recipient, &message, &transaction).await;
    let create = MailboxCommand::Create { name: name("lists"), special_use: Default::default() };
    session.mailbox(create).await.expect("created");
    let results = deliver(&router, &recipient, &message, &transaction).await;
    assert_eq!(results, [DeliveryOutcome::Done]);
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    assert!(uids_in(&session, "lists").await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn over_quota_recipient_does_not_affect_others() {
    let (world, session) = world().await;
    world.add_account("full@example.org", PASSWORD).await.expect("an account");
    let router = world.router();
    let recipients = [
        resolve(&router, "full@example.org").await.expect("a recipient"),
        resolve(&router, DEMO).await.expect("a recipient"),
    ];
    router
        .account_set_limits(&by_address("full@example.org"), messages_at_most(0).into())
        .await
        .expect("limits");
    let results = deliver(&router, &recipients, &mail("news", "text"), &envelope(&world, 1)).await;
    assert_eq!(results, [DeliveryOutcome::Refused(Rejection::OverQuota), DeliveryOutcome::Done]);
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
}

/// Returns a single node that uses this delivery filter, with an account and a session.
pub(crate) async fn world_with(
    filter: Arc<dyn DeliveryFilter>,
    smarthost: Option<FakeSmarthost>,
) -> (World, Session) {
    let mut world = World::new(&WorldOptions::single(1));
    world.filter_deliveries(&filter);
    if let Some(smarthost) = smarthost {
        world.send_through(&(Arc::new(smarthost) as Arc<dyn Smarthost>));
    }
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    (world, session)
}

/// Files everything twice.
struct Twice;

#[async_trait]
impl DeliveryFilter for Twice {
    async fn decide(&self, incoming: &Incoming<'_>) -> Result<Decision, StoreError> {
        assert_eq!(incoming.account().await?.address, address(DEMO));
        assert_eq!(incoming.bytes(0, 5).await?, "From:");
        assert_eq!(incoming.bytes(incoming.content.size, 5).await?, "");
        let keep = |mailbox: &str, flag| Keep { mailbox: name(mailbox), flags: flagged(flag), create: true };
        Ok(Decision {
            keeps: vec![keep("INBOX", SystemFlag::Flagged), keep("archive", SystemFlag::Seen)],
            ..Decision::default()
        })
    }
}

/// A rejection must not follow a partial delivery.
#[tokio::test(start_paused = true)]
async fn filter_decision_is_applied_atomically() {
    let (world, session) = world_with(Arc::new(Twice), None).await;
    let router = world.router();
    let recipient = [resolve(&router, DEMO).await.expect("a recipient")];
    for (number, message) in (1..).zip([mail("small", "text"), mail("large", &"text ".repeat(40_000))]) {
        let envelope = envelope(&world, number);
        // The first reply was lost.
        for _ in 0..2 {
            let results = deliver(&router, &recipient, &message, &envelope).await;
            assert_eq!(results, [DeliveryOutcome::Done]);
        }
    }
    let (inbox, archive) = (everything(&session, "INBOX").await, everything(&session, "archive").await);
    let flags =
        |changes: &MailboxChanges| changes.changed.iter().map(|state| state.flags).collect::<Vec<_>>();
    assert_eq!(flags(&inbox), [FlagBits::system(SystemFlag::Flagged); 2]);
    assert_eq!(flags(&archive), [FlagBits::system(SystemFlag::Seen); 2]);
    let account = by_address(DEMO);
    let limits = router.account_set_limits(&account, messages_at_most(5).into());
    limits.await.expect("limits");
    let results = deliver(&router, &recipient, &mail("third", "text"), &envelope(&world, 9)).await;
    assert_eq!(results, [DeliveryOutcome::Refused(Rejection::OverQuota)]);
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn last_message_may_exceed_quota_by_grace() {
    let mut world = World::new(&WorldOptions::single(1));
    let node = &mut world.machine_mut("node-1").options.node;
    node.quota.grace_bytes = 1_000;
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let router = world.router();
    let limits = QuotaLimits { storage_bytes: Some(2_000), ..QuotaLimits::default() };
    let limited = router.account_set_limits(&by_address(DEMO), limits.into()).await;
    limited.expect("limits");
    let resolve_with_size = async |size: u64| router.resolve(&address(DEMO).into(), size).await;
    assert_eq!(resolve_with_size(3_001).await, Err(RecipientRefusal::OverQuota));
    let recipient = [resolve_with_size(3_000).await.expect("a recipient")];
    let message = mail("large", &"x".repeat(2_500));
    for (number, expected) in
        [(1, DeliveryOutcome::Done), (2, DeliveryOutcome::Refused(Rejection::OverQuota))]
    {
        let results = deliver(&router, &recipient, &message, &envelope(&world, number)).await;
        assert_eq!(results, [expected]);
    }
    assert_eq!(resolve_with_size(0).await, Err(RecipientRefusal::OverQuota));
}

/// Keeps the first message of each sender and discards the others. Counts its invocations.
#[derive(Default)]
struct First {
    invocations: AtomicUsize,
}

#[async_trait]
impl DeliveryFilter for First {
    async fn decide(&self, incoming: &Incoming<'_>) -> Result<Decision, StoreError> {
        self.invocations.fetch_add(1, Ordering::Relaxed);
        let key = TrackingKey::of(&[incoming.envelope.sender.as_bytes()]);
        if incoming.is_remembered(key).await? {
            return Ok(Decision::default());
        }
        // Lets all concurrent deliveries miss the tracking entry.
        tokio::time::sleep(Duration::from_millis(5)).await;
        let keep = Keep { mailbox: inbox(), flags: no_flags(), create: true };
        let memory = TrackingRecord {
            key,
            until: incoming.account().await?.created.after(Duration::from_secs(86_400)),
            was_known: false,
        };
        Ok(Decision { keeps: vec![keep], tracking_records: vec![memory], ..Decision::default() })
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_deliveries_are_decided_serially_and_once() {
    let filter = Arc::<First>::default();
    let (world, session) = world_with(Arc::<First>::clone(&filter), None).await;
    let router = world.router();
    let recipient = [resolve(&router, DEMO).await.expect("a recipient")];
    let message = mail("news", "text");
    let envelopes: Vec<_> = (1..6).map(|number| envelope(&world, number)).collect();
    let invocations = async || {
        let deliveries = envelopes.iter().map(|envelope| deliver(&router, &recipient, &message, envelope));
        for results in futures::future::join_all(deliveries).await {
            assert_eq!(results, [DeliveryOutcome::Done]);
        }
        assert_eq!(uids_in(&session, "INBOX").await, [1]);
        filter.invocations.load(Ordering::Relaxed)
    };
    let first = invocations().await;
    assert!(first > envelopes.len(), "{first}: some were decided again");
    // Retries of discarded messages are deduplicated too.
    assert_eq!(invocations().await, first, "the replies were lost");
}

/// Returns a reply that is too large to be inlined in a command.
fn answer() -> Bytes {
    vec![b'a'; 100_000].into()
}

/// Redirects the message and auto-replies to its sender, without keeping it.
#[derive(Default)]
struct Forward {
    invocations: AtomicUsize,
}

#[async_trait]
impl DeliveryFilter for Forward {
    async fn decide(&self, incoming: &Incoming<'_>) -> Result<Decision, StoreError> {
        self.invocations.fetch_add(1, Ordering::Relaxed);
        let to = |address: &str| OutgoingRecipient {
            address: address.into(),
            reports: None,
            original: None,
            account: None,
        };
        let Some(forwarded) = incoming.forwarded(vec![to("eve@example.net")], None).await? else {
            return Ok(Decision { keeps: vec![Keep::inbox()], ..Decision::default() });
        };
        let answer = OutgoingMail {
            sender: String::new(),
            recipients: vec![to(&incoming.envelope.sender)],
            head: Bytes::new(),
            content: incoming.own_content(answer()).await?,
            ..forwarded.clone()
        };
        Ok(Decision { outgoing: vec![forwarded, answer], ..Decision::default() })
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_without_keep_is_queued_once() {
    let filter = Arc::<Forward>::default();
    let (world, session) = world_with(Arc::<Forward>::clone(&filter), Some(FakeSmarthost::default())).await;
    let router = world.router();
    let recipient = [resolve(&router, DEMO).await.expect("a recipient")];
    let (message, envelope) = (mail("news", "text"), envelope(&world, 1));
    for _ in 0..3 {
        let results = deliver(&router, &recipient, &message, &envelope).await;
        assert_eq!(results, [DeliveryOutcome::Done]);
    }
    assert_eq!(filter.invocations.load(Ordering::Relaxed), 1);
    assert!(uids_in(&session, "INBOX").await.is_empty());
    let (replicas, account) = (&world.first_running().replicas, session.caller.owner);
    let group = world.layout().slots().group_of(account.slot());
    let sending = replicas.accounts_where(group, None, read::has_outgoing).await;
    assert_eq!(sending, Ok(vec![account]));
    let named = replicas.referenced_blobs(group, None, usize::MAX).await.expect("valid rows");
    assert!(named.contains(&BlobId::of(&message)) && named.contains(&BlobId::of(&answer())));
}

/// RFC 9228 §4 and RFC 5321 §6.3: the message is not lost either.
#[tokio::test(start_paused = true)]
async fn looping_or_unsendable_redirect_keeps_message() {
    let message = mail("news", "text");
    let back = [format!("X-Sieve-Redirected-From: {DEMO}\r\n").as_bytes(), &message].concat();
    for (smarthost, message) in [(None, message), (Some(FakeSmarthost::default()), back)] {
        let (world, session) = world_with(Arc::<Forward>::default(), smarthost).await;
        let router = world.router();
        let recipient = [resolve(&router, DEMO).await.expect("a recipient")];
        let results = deliver(&router, &recipient, &message, &envelope(&world, 1)).await;
        assert_eq!(results, [DeliveryOutcome::Done]);
        assert_eq!(uids_in(&session, "INBOX").await, [1]);
        let group = world.layout().slots().group_of(session.caller.owner.slot());
        let replicas = &world.first_running().replicas;
        let waiting = replicas.accounts_where(group, None, read::has_outgoing);
        assert_eq!(waiting.await, Ok(Vec::new()));
    }
}

/// Regression: an MTA's lookups and uploads counted as waiting users.
#[tokio::test(start_paused = true)]
async fn mail_that_waits_for_the_storage_is_no_waiting_user() {
    let (mut world, session) = world().await;
    let router = world.router();
    let recipient = resolve(&router, DEMO).await.expect("a recipient");
    let waits = || {
        let nodes = router.node_waits().into_iter().map(|(_, log)| log.total());
        let all = nodes.chain([router.retry_waits().total()]);
        all.map(|waits| waits.long + waits.timed_out + waits.shed).sum::<u64>()
    };
    let before = waits();
    world.kill("node-1").await;
    assert_eq!(resolve(&router, DEMO).await.err(), Some(RecipientRefusal::Temporary));
    assert!(Delivery::upload(&router, &[recipient], 1 << 20).await.is_err());
    let domain = DomainName::of(&address(DEMO)).expect("a domain");
    assert!(router.hosts_domain(&domain).await.is_err());
    assert_eq!(waits(), before);

    assert!(router.quota(&session.caller).await.is_err());
    assert!(waits() > before);
}
