//! A team address with a nested one, and MTAs that deliver to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::ports::{Delivery, DeliveryEnvelope, DeliveryOutcome, ForwardingAdministration};
use mailstore::query::MailboxRef;
use mailstore::{ModSeq, StoreError};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::cluster::ClusterOptions;
use crate::fixture::{Fixture, PASSWORD};
use crate::history::{Check, History};
use crate::mutation::Mutation;
use crate::nemesis::millis;
use crate::pace::Pace;
use crate::random::Random;
use crate::session::{PIECE_BYTES, Session};
use crate::world::World;

const TEAM: &str = "team@example.org";
const NESTED: &str = "nested@example.org";
const SENDER: &str = "ada@example.com";
/// An MTA sends one message for this many operations of another client.
const OPERATIONS_PER_MESSAGE: u32 = 4;

/// Each message without its trace fields, and whether it was acknowledged.
type Sent = Arc<Mutex<BTreeMap<String, bool>>>;

pub(super) struct Team {
    pub(super) members: Vec<Address>,
    options: ClusterOptions,
    sent: Sent,
}

impl Team {
    pub(super) fn new(options: &ClusterOptions) -> Self {
        Self { members: Vec::new(), options: *options, sent: Sent::default() }
    }

    /// Creates members in both groups. The first is in the nested team, the second in both, and the others in the outer one.
    pub(super) async fn create(&mut self, world: &World) -> Result<(), StoreError> {
        let mut groups = BTreeSet::new();
        while self.members.len() < 3 || groups.len() < 2 {
            let member = address(&format!("member{}@example.org", self.members.len()));
            let account = world.add_account(member.as_str(), PASSWORD).await?;
            groups.insert(world.layout().slots().group_of(account.slot()));
            self.members.push(member);
        }
        let skipped = usize::from(self.options.mutation == Some(Mutation::SkipTeamMember));
        let (router, nested) = (world.router(), self.members[skipped..2].iter().cloned());
        router.team_add(address(NESTED), nested.collect()).await?;
        let outer = self.members[1..].iter().cloned().chain([address(NESTED)]);
        router.team_add(address(TEAM), outer.collect()).await.map(drop)
    }

    /// Returns an MTA that uses the session's router.
    pub(super) fn mta(&self, session: Session, fixture: &mut Fixture) -> Mta {
        Mta {
            session,
            options: self.options,
            random: fixture.random.fork(),
            sent: Arc::clone(&self.sent),
            history: Arc::clone(&fixture.history),
        }
    }

    /// Checks that a member has one copy of every acknowledged message, at most one of any other, and nothing else.
    pub(super) async fn check(
        &self,
        user: &Address,
        session: &Session,
        history: &Mutex<History>,
    ) -> Result<(), StoreError> {
        if !self.members.contains(user) {
            return Ok(());
        }
        let inbox = session.changes(MailboxRef::Name(MailboxName::inbox()), ModSeq::ZERO).await?;
        let mut stored = Vec::new();
        for message in &inbox.changed {
            stored.push(session.content(inbox.mailbox.id, message.uid).await?.unwrap_or_default());
        }
        let mut history = history.lock();
        for (message, is_acknowledged) in &*self.sent.lock() {
            let copies = stored.extract_if(.., |copy| copy.ends_with(message.as_bytes())).count();
            history.counts_mut().team_copies += copies as u64;
            if copies > 1 || copies < usize::from(*is_acknowledged) {
                let subject = message.lines().next().unwrap_or_default();
                history.violation(Check::Mail, format!("{user} has {copies} copies of {subject}"));
            }
        }
        if !stored.is_empty() {
            history.violation(Check::Mail, format!("{user} has {} unknown messages", stored.len()));
        }
        Ok(())
    }
}

pub(super) struct Mta {
    session: Session,
    options: ClusterOptions,
    random: Random,
    sent: Sent,
    history: Arc<Mutex<History>>,
}

impl Mta {
    pub(super) async fn run(mut self, pace: Pace) {
        for _ in 0..self.options.operations / OPERATIONS_PER_MESSAGE {
            for _ in 0..OPERATIONS_PER_MESSAGE {
                pace.pause(&mut self.random).await;
            }
            self.send().await;
        }
    }

    /// Retries a new message until it is acknowledged, or at times gives up.
    async fn send(&mut self) {
        let (id, lines) = (self.random.draw(), if self.random.chance(5) { 7000 } else { 1 });
        let message = format!("Subject: {id}\r\n\r\n{}", "some text\r\n".repeat(lines));
        self.sent.lock().insert(message.clone(), false);
        let mut queue_id = id;
        loop {
            // A short timeout abandons a transaction that may yet commit.
            let spread = if self.random.chance(25) { 30 } else { 10_000 };
            let patience = millis(&mut self.random, 1, spread);
            let outcome = timeout(patience, self.attempt(queue_id, &message)).await;
            self.history.lock().log(format!("team message {id}: {outcome:?}"));
            let is_done = outcome == Ok(Some(DeliveryOutcome::Done));
            *self.sent.lock().entry(message.clone()).or_default() |= is_done;
            // The reply may get lost after the commit.
            if self.random.chance(if is_done { 80 } else { 15 }) {
                return;
            }
            queue_id += u64::from(self.options.mutation == Some(Mutation::RenewQueueId));
            sleep(millis(&mut self.random, 0, 500)).await;
        }
    }

    /// Runs one LMTP transaction.
    async fn attempt(&mut self, queue_id: u64, message: &str) -> Option<DeliveryOutcome> {
        let mut transaction = [0; 16];
        self.random.fill(&mut transaction);
        transaction[..6].copy_from_slice(&self.session.request().created.0.to_be_bytes()[2..]);
        let bytes = format!(
            "Return-Path: <{SENDER}>\r\nReceived: by proxy with LMTP id {:x}\r\nReceived: by mta id {queue_id}\r\n{message}",
            u128::from_be_bytes(transaction)
        );
        let router = &self.session.router;
        let recipient = router.resolve(&address(TEAM).into(), 0).await.ok()?;
        let mut upload = Delivery::upload(router, &[recipient], bytes.len() as u64).await.ok()?;
        for piece in bytes.as_bytes().chunks(PIECE_BYTES) {
            upload.push(piece.to_vec().into()).await.ok()?;
        }
        let envelope =
            DeliveryEnvelope { sender: SENDER.to_owned(), transaction, ..DeliveryEnvelope::default() };
        Some(upload.deliver(envelope).await.ok()?.next().await?.1)
    }
}

fn address(text: &str) -> Address {
    Address::parse(text).expect("invariant: an address")
}
