//! A real storage node on a simulated disk and clock, and the states that the cases start from.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::ModSeq;
use mailstore::address::Address;
use mailstore::command::{MailboxCommand, MessageCommand};
use mailstore::flags::{FlagBits, NamedFlags, SystemFlag};
use mailstore::name::MailboxName;
use mailstore::outgoing::QueueFilter;
use mailstore::ports::{AccountSelector, Delivery, DeliveryEnvelope, DeliveryOutcome, ScriptAdministration};
use mailstore::query::MailboxRef;
use mailstore::script::{Script, ScriptName};
use replicas::Environment;
use simulation::{Session, World, WorldOptions};
use smarthost::{
    Connection, Message, RecipientResult, Refusal, RefusalStage, Reply, Smarthost, SmarthostError,
};
use storage_node::{DeliveryFilter, SieveFilter, SiteScripts};

pub(super) const DEMO: &str = "demo@example.org";
const PASSWORD: &str = "correct horse";

/// The only node, which is also the first node of [`FakeCluster`](super::FakeCluster).
const NODE: &str = "node-1";

pub(super) struct Node {
    pub(super) world: World,
}

impl Node {
    /// Starts a node without accounts.
    pub(super) async fn empty() -> Self {
        let mut world = World::new(&WorldOptions { groups: 3, ..WorldOptions::single(1) });
        let options = simulation::sieve_options();
        let site_scripts = Arc::new(SiteScripts::new(None, options.language.clone()));
        let filter: Arc<dyn DeliveryFilter> = Arc::new(SieveFilter::new(options, site_scripts));
        world.filter_deliveries(&filter);
        world.send_through(&(Arc::new(BusySmarthost) as Arc<dyn Smarthost>));
        world.machine_mut(NODE).options.node.undelete.retention = Some(Duration::from_hours(14 * 24));
        world.boot_all().await.expect("the node boots");
        Self { world }
    }

    /// Starts a node whose account [`DEMO`] has two messages, and returns a session of that account.
    pub(super) async fn with_demo() -> (Self, Session) {
        let node = Self::empty().await;
        node.add_account(DEMO).await;
        node.deliver("Invoice").await;
        node.deliver("Invitation").await;
        let session = node.session(DEMO).await;
        (node, session)
    }

    pub(super) async fn add_account(&self, address: &str) {
        self.world.add_account(address, PASSWORD).await.expect("an account");
    }

    pub(super) async fn session(&self, address: &str) -> Session {
        self.world.session(address, PASSWORD).await.expect("a login")
    }

    /// Delivers a message to [`DEMO`].
    pub(super) async fn deliver(&self, subject: &str) {
        let (router, content) = (self.world.router(), message("ada@example.net", subject));
        let recipient = [router.resolve(&demo().into(), 0).await.expect("a recipient")];
        let upload = Delivery::upload(&router, &recipient, content.len() as u64).await;
        let mut upload = upload.expect("an upload");
        upload.push(content.into()).await.expect("uploaded");
        // A transaction ID starts with its time.
        let time = self.world.clock().now().0.to_be_bytes();
        let id = time.into_iter().skip(2).chain(subject.bytes().cycle());
        let envelope = DeliveryEnvelope {
            sender: "ada@example.net".into(),
            transaction: id.take(16).collect::<Vec<_>>().try_into().expect("16 bytes"),
            ..DeliveryEnvelope::default()
        };
        let results = upload.deliver(envelope).await.expect("a delivery");
        assert_eq!(results.collect::<Vec<_>>().await, [(0, DeliveryOutcome::Done)]);
    }

    /// Stores and activates a script of [`DEMO`].
    pub(super) async fn activate(&self, name: &str, text: &'static str) {
        let (router, account) = (self.world.router(), AccountSelector::Address(demo()));
        let name = ScriptName::parse(name).expect("a name");
        let script = Script { name: name.clone(), content: Bytes::from_static(text.as_bytes()) };
        assert_eq!(router.script_put(&account, script).await, Ok(Vec::new()));
        assert_eq!(router.script_activate(&account, Some(name)).await, Ok(()));
    }

    /// Waits until the smarthost has deferred the first queued message.
    pub(super) async fn first_deferral(&self) {
        loop {
            let queue = self.world.router().queue_list(None, QueueFilter::default()).await;
            let first = queue.expect("the queue").next().await;
            if first.expect("queued mail").expect("an entry").attempts > 0 {
                return;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

fn demo() -> Address {
    Address::parse(DEMO).expect("an address")
}

pub(super) fn mailbox(name: &str) -> MailboxName {
    MailboxName::parse(name).expect("a name")
}

pub(super) fn message(sender: &str, subject: &str) -> Vec<u8> {
    format!("From: {sender}\r\nTo: {DEMO}\r\nSubject: {subject}\r\n\r\nText\r\n").into_bytes()
}

/// Appends copies of a message to a mailbox, which is created if necessary.
pub(super) async fn append(session: &mut Session, name: &str, content: &[u8], copies: usize) {
    let stored = session.upload(content).await.expect("uploaded");
    let flags = NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() };
    let append = MessageCommand::Append {
        mailbox: mailbox(name),
        messages: (0..copies).map(|_| session.message(stored, flags.clone())).collect(),
        create: true,
    };
    session.change(append).await.expect("appended");
}

/// Expunges all messages that [`append`] added to a mailbox.
pub(super) async fn expunge(session: &mut Session, name: &str) {
    let changes = session.changes(MailboxRef::Name(mailbox(name)), ModSeq::ZERO).await;
    let mailbox = changes.expect("a mailbox").mailbox.id;
    let expunge = MessageCommand::Expunge { mailbox, uids: None };
    session.change(expunge).await.expect("expunged");
}

pub(super) async fn delete_mailbox(session: &mut Session, name: &str) {
    let delete = MailboxCommand::Delete { name: mailbox(name) };
    session.mailbox(delete).await.expect("deleted");
}

/// Defers every recipient.
struct BusySmarthost;

#[async_trait]
impl Smarthost for BusySmarthost {
    async fn connect(&self) -> Result<Box<dyn Connection>, SmarthostError> {
        Ok(Box::new(Self))
    }
}

#[async_trait]
impl Connection for BusySmarthost {
    async fn is_ready(&mut self) -> bool {
        true
    }

    async fn send(&mut self, message: Message<'_>) -> Result<Vec<RecipientResult>, SmarthostError> {
        let deferred = |_| {
            RecipientResult::Deferred(Refusal {
                status: "4.2.1".to_owned(),
                stage: RefusalStage::Envelope,
                reply: Some(Reply { code: 450, lines: vec!["4.2.1 busy".to_owned()] }),
            })
        };
        Ok(message.mail.recipients.iter().map(deferred).collect())
    }

    async fn quit(self: Box<Self>) {}
}
