//! The outgoing queue during smarthost outages and leader crashes, with no client waiting.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::command::{Command, MessageCommand, NewDelivery, Subject};
use mailstore::outgoing::{DsnReturn, OutgoingMail, OutgoingRecipient};
use mailstore::ports::{AccountSelector, Administration, DeliveryContent, NodeAdmin, store_content};
use mailstore::{AccountId, GroupId, Rejection};
use mailstore_engine::read;
use parking_lot::Mutex;
use replicas::{Content, Replication};
use simulation::{RunningNode, World, WorldOptions};
use smarthost::{
    Connection, Message, RecipientResult, Refusal, RefusalStage, Reply, Smarthost, SmarthostError,
};

use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, mailbox_id, uid, uids_in};

const HOUR: Duration = Duration::from_secs(3600);

/// Longer than any delivery attempt of a crashed leader can last.
const ATTEMPT: Duration = Duration::from_secs(30 * 60);

/// How the fake smarthost handles a message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Behaviour {
    /// Accepts the message and replies after a delay.
    Accepts(Duration),
    /// Accepts the message but never replies.
    AcceptsWithoutReply,
    /// Drops the message and never replies.
    Drops,
}

/// A fake smarthost that records accepted messages. It rejects `nobody` and always defers `busy`.
#[derive(Clone, Default)]
pub(crate) struct FakeSmarthost(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    is_unreachable: bool,
    denies_relaying: bool,
    /// The `SIZE` limit that it announces and enforces.
    message_bytes_max: Option<u64>,
    /// Its behaviour for the next messages; all others are accepted immediately.
    behaviour: VecDeque<Behaviour>,
    /// The accepted messages, by recipient.
    taken: Vec<(String, Vec<u8>)>,
}

#[async_trait]
impl Smarthost for FakeSmarthost {
    async fn connect(&self) -> Result<Box<dyn Connection>, SmarthostError> {
        if self.0.lock().is_unreachable {
            Err(io::Error::from(io::ErrorKind::ConnectionRefused).into())
        } else {
            Ok(Box::new(self.clone()))
        }
    }
}

#[async_trait]
impl Connection for FakeSmarthost {
    async fn is_ready(&mut self) -> bool {
        !self.0.lock().is_unreachable
    }

    fn message_bytes_max(&self) -> Option<u64> {
        self.0.lock().message_bytes_max
    }

    async fn send(&mut self, mut message: Message<'_>) -> Result<Vec<RecipientResult>, SmarthostError> {
        if self.message_bytes_max().is_some_and(|most| message.size > most) {
            let too_large = RecipientResult::Refused(Refusal::local("5.3.4"));
            return Ok(vec![too_large; message.mail.recipients.len()]);
        }
        let mut data = Vec::new();
        while let Some(piece) = message.content.next().await {
            data.extend_from_slice(&piece.map_err(SmarthostError::Content)?);
        }
        assert_eq!(data.len() as u64, message.size);
        let behaviour = self.0.lock().behaviour.pop_front();
        let behaviour = behaviour.unwrap_or(Behaviour::Accepts(Duration::ZERO));
        let denies_relaying = self.0.lock().denies_relaying;
        let answers = message.mail.recipients.iter().map(|recipient| {
            let refusal = |code: u16, status: &str| Refusal {
                status: status.to_owned(),
                stage: RefusalStage::Envelope,
                reply: Some(Reply { code, lines: vec![format!("{status} no")] }),
            };
            match recipient.address.split('@').next() {
                _ if denies_relaying => RecipientResult::Refused(refusal(554, "5.7.1")),
                Some("nobody") => RecipientResult::Refused(refusal(550, "5.1.1")),
                Some("busy") => RecipientResult::Deferred(refusal(450, "4.2.1")),
                _ if behaviour == Behaviour::Drops => RecipientResult::Accepted { reports: true },
                _ => {
                    let taken = (recipient.address.clone(), data.clone());
                    self.0.lock().taken.push(taken);
                    RecipientResult::Accepted { reports: true }
                }
            }
        });
        let answers = answers.collect();
        match behaviour {
            Behaviour::Accepts(time) => tokio::time::sleep(time).await,
            Behaviour::AcceptsWithoutReply | Behaviour::Drops => std::future::pending().await,
        }
        Ok(answers)
    }

    async fn quit(self: Box<Self>) {}
}

impl FakeSmarthost {
    pub(crate) fn set_down(&self, is_down: bool) {
        self.0.lock().is_unreachable = is_down;
    }

    /// Sets the `SIZE` limit, which a node learns with the next message that it sends.
    pub(crate) fn announce_size(&self, bytes_max: Option<u64>) {
        self.0.lock().message_bytes_max = bytes_max;
    }

    pub(crate) fn drop_next(&self) {
        self.0.lock().behaviour.push_back(Behaviour::Drops);
    }

    pub(crate) fn taken(&self) -> Vec<(String, Vec<u8>)> {
        self.0.lock().taken.clone()
    }

    /// Returns the recipients of the accepted messages.
    pub(crate) fn recipients(&self) -> Vec<String> {
        self.taken().into_iter().map(|(recipient, _)| recipient).collect()
    }
}

/// A cluster with an account whose mail is sent through the fake smarthost.
pub(crate) struct Site {
    pub(crate) world: World,
    pub(crate) smarthost: FakeSmarthost,
    pub(crate) account: AccountId,
    group: GroupId,
}

impl Site {
    pub(crate) async fn new(machines: usize) -> Self {
        Self::with(machines, |_| {}).await
    }

    /// As [`new`](Self::new), with changes before the machines start.
    pub(crate) async fn with(machines: usize, adjust: impl FnOnce(&mut World)) -> Self {
        Self::boot(machines, false, adjust).await
    }

    async fn boot(machines: usize, has_topology: bool, adjust: impl FnOnce(&mut World)) -> Self {
        let smarthost = FakeSmarthost::default();
        let mut world =
            World::new(&WorldOptions { machines, groups: 1, has_topology, ..WorldOptions::single(5) });
        adjust(&mut world);
        world.send_through(&(Arc::new(smarthost.clone()) as Arc<dyn Smarthost>));
        world.boot_all().await.expect("the nodes boot");
        let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
        Self { group: world.layout().slots().group_of(account.slot()), world, smarthost, account }
    }

    /// Returns a single node with a queue lifetime of one hour.
    async fn with_short_lifetime() -> Self {
        let mut site = Self::new(1).await;
        let node = site.world.names()[0].clone();
        let options = &mut site.world.machine_mut(&node).options.node.outgoing;
        (options.lifetime, options.pause_max) = (HOUR, HOUR);
        site.world.stop(&node).await.expect("stopped");
        site.world.boot(&node).await.expect("started");
        site
    }

    /// Returns all messages in INBOX.
    pub(crate) async fn inbox(&self) -> Vec<String> {
        let session = self.world.session(DEMO, PASSWORD).await.expect("a login");
        let mailbox = mailbox_id(&session, "INBOX").await;
        let mut messages = Vec::new();
        for number in uids_in(&session, "INBOX").await {
            let data = session.content(mailbox, uid(number)).await.expect("content");
            messages.push(String::from_utf8(data.expect("a message")).expect("ASCII"));
        }
        messages
    }

    pub(crate) fn leader(&self) -> Option<(&String, &RunningNode)> {
        let running = self.world.names().iter();
        let mut running = running.filter_map(|name| Some((name, self.world.running(name)?)));
        running.find(|(_, running)| running.replicas.leads(self.group))
    }

    /// Queues mail, as a delivery does.
    pub(crate) async fn enqueue_one(&self, mail: OutgoingMail) {
        self.enqueue(vec![mail]).await;
    }

    /// Queues mail in a single log entry.
    pub(crate) async fn enqueue(&self, outgoing: Vec<OutgoingMail>) {
        let deliver =
            Command::Message(MessageCommand::Deliver(NewDelivery { outgoing, ..NewDelivery::default() }));
        let written = until("the mail is queued", async || {
            let (_, leader) = self.leader()?;
            let subject = Subject::Account(self.account);
            leader.node.propose(subject, None, deliver.clone()).await.ok()
        });
        written.await;
    }

    /// Waits for up to a few hours until the queue is empty.
    pub(crate) async fn all_sent(&self) {
        let is_sent = self.nothing_left().await;
        assert!(is_sent, "the queue is not empty");
    }

    async fn nothing_left(&self) -> bool {
        for _ in 0..10_000 {
            if let Some((_, leader)) = self.leader() {
                let waiting = leader.replicas.accounts_where(self.group, None, read::has_outgoing);
                if waiting.await == Ok(Vec::new()) {
                    return true;
                }
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        false
    }
}

fn mail(recipients: &[&str], content: DeliveryContent) -> OutgoingMail {
    let recipients = recipients.iter().map(|name| OutgoingRecipient {
        address: format!("{name}@example.net"),
        reports: None,
        original: None,
        account: None,
    });
    OutgoingMail {
        sender: "ada@example.org".to_owned(),
        recipients: recipients.collect(),
        reported: Some(DsnReturn::Full),
        envelope_id: None,
        deliver_by: None,
        head: Bytes::from_static(b"Delivered-To: demo@example.org\r\n"),
        content,
        notify_owner: true,
        // The account has a copy.
        fallback: Some(Box::default()),
        expansion: None,
        submission: None,
    }
}

pub(crate) fn short(recipients: &[&str]) -> OutgoingMail {
    let content = Bytes::from_static(b"Subject: x\r\n\r\ntext\r\n");
    mail(recipients, DeliveryContent::Inline(content))
}

#[tokio::test(start_paused = true)]
async fn smarthost_that_refuses_everything_stalls_mail_although_none_is_queued() {
    let mut site = Site::new(1).await;
    site.smarthost.0.lock().denies_relaying = true;
    for address in ["ann@example.org", "ben@example.org", "cleo@example.org"] {
        site.account = site.world.add_account(address, PASSWORD).await.expect("an account");
        site.enqueue_one(short(&["eve"])).await;
    }
    let node = &site.world.first_running().node;
    let observed = async {
        site.all_sent().await;
        tokio::time::sleep(HOUR / 4).await;
        assert!(node.outgoing_stalled_for() >= HOUR / 4);
        tokio::time::sleep(HOUR).await;
        assert_eq!(node.outgoing_stalled_for(), Duration::ZERO);
    };
    site.world.with_maintenance(observed).await;
}

/// RFC 5321 §4.4.
#[tokio::test(start_paused = true)]
async fn large_message_is_sent_unchanged() {
    let site = Site::new(1).await;
    let text = format!("Subject: x\r\n\r\n{}", "a line\r\n".repeat(30_000));
    let delivered = Bytes::from(format!("Return-Path: <ada@example.org>\r\n{text}"));
    let content = &site.world.first_running().content;
    let upload = content.begin(site.group, delivered.len() as u64).await;
    let stored = store_content(upload.expect("free space"), delivered).await.expect("stored");
    site.enqueue_one(mail(&["eve"], DeliveryContent::Stored(stored))).await;
    site.world.with_maintenance(site.all_sent()).await;
    let expected = format!("Delivered-To: demo@example.org\r\n{text}");
    assert_eq!(site.smarthost.taken(), [("eve@example.net".to_owned(), expected.into_bytes())]);
}

/// RFC 3464 §2: each failed recipient appears in a DSN, and a DSN never causes another.
#[tokio::test(start_paused = true)]
async fn sender_gets_dsn_for_failed_recipients() {
    let site = Site::with_short_lifetime().await;
    site.enqueue_one(short(&["eve", "nobody", "busy"])).await;
    site.enqueue_one(OutgoingMail { sender: String::new(), ..short(&["nobody"]) }).await;
    site.world.with_maintenance(site.all_sent()).await;
    let recipients = site.smarthost.recipients();
    assert_eq!(recipients, ["eve@example.net", "ada@example.org", "ada@example.org"]);
    let taken = site.smarthost.taken();
    let report = |number: usize| String::from_utf8_lossy(&taken[number].1).into_owned();
    let (refused, expired) = (report(1), report(2));
    for part in [
        "From: Mail Delivery System <MAILER-DAEMON@node-1.example.org>\r\n",
        "Final-Recipient: rfc822; nobody@example.net\r\nAction: failed\r\nStatus: 5.1.1\r\n",
        "Diagnostic-Code: smtp; 550 5.1.1 no\r\n",
        "\r\nDelivered-To: demo@example.org\r\nSubject: x\r\n\r\ntext\r\n",
    ] {
        assert!(refused.contains(part), "{part:?} in {refused}");
    }
    let late = "Final-Recipient: rfc822; busy@example.net\r\nAction: failed\r\nStatus: 4.4.7\r\n";
    assert!(expired.contains(late) && !expired.contains("nobody"), "{expired}");
}

/// RFC 6531 §3.2. The queue keeps each address as it was given, and settles its recipients by that spelling.
#[tokio::test(start_paused = true)]
async fn dsn_names_unicode_domains_by_their_a_labels() {
    let site = Site::new(1).await;
    let mut mail = short(&["eve", "nobody"]);
    mail.sender = "anna@bücher.example".to_owned();
    mail.recipients[1].address = "nobody@müller.example".to_owned();
    mail.recipients[1].original = Some("rfc822;shop@müller.example".to_owned());
    site.enqueue_one(mail).await;
    site.world.with_maintenance(site.all_sent()).await;
    assert_eq!(site.smarthost.recipients(), ["eve@example.net", "anna@bücher.example"]);
    let report = String::from_utf8_lossy(&site.smarthost.taken()[1].1).into_owned();
    assert!(report.is_ascii(), "{report}");
    for part in [
        "\r\nTo: <anna@xn--bcher-kva.example>\r\n",
        "\r\nOriginal-Recipient: rfc822; shop@xn--mller-kva.example\r\n",
        "\r\nFinal-Recipient: rfc822; nobody@xn--mller-kva.example\r\n",
    ] {
        assert!(report.contains(part), "{part:?} in {report}");
    }
}

/// The smarthost rejects the DSN too.
#[tokio::test(start_paused = true)]
async fn owner_is_notified_when_dsn_is_rejected() {
    let site = Site::new(1).await;
    site.enqueue_one(OutgoingMail { sender: "nobody@example.net".to_owned(), ..short(&["nobody"]) }).await;
    site.world.with_maintenance(site.all_sent()).await;
    assert!(site.smarthost.taken().is_empty());
    let inbox = site.inbox().await;
    let [report] = inbox.as_slice() else { panic!("{inbox:?}") };
    for part in [
        "\r\nTo: <demo@example.org>\r\nSubject: Mail from your account was not delivered\r\n",
        "\r\nSubject: Undelivered mail returned to sender\r\n",
        "\r\nSubject: x\r\n",
    ] {
        assert!(report.contains(part), "{part:?} in {report}");
    }
}

/// An account cannot be purged while it has queued mail.
#[tokio::test(start_paused = true)]
async fn mail_expires_if_smarthost_stays_unreachable() {
    let site = Site::with_short_lifetime().await;
    site.smarthost.0.lock().is_unreachable = true;
    site.enqueue_one(short(&["eve", "bob"])).await;
    let answer = OutgoingMail { sender: String::new(), notify_owner: false, ..short(&["joe"]) };
    site.enqueue_one(answer).await;
    let waiting = async {
        tokio::time::sleep(HOUR).await;
        assert!(site.inbox().await.is_empty(), "the smarthost may still recover");
        site.all_sent().await;
    };
    site.world.with_maintenance(waiting).await;
    let inbox = site.inbox().await;
    let [report] = inbox.as_slice() else { panic!("{inbox:?}") };
    for name in ["eve", "bob"] {
        let words = format!(
            "to {name}@example.net\r\ncould not be delivered in time. The last response was: the next server cannot be reached"
        );
        assert!(report.contains(&words), "{words:?} in {report}");
    }
    let (router, at_once) = (site.world.router(), Some(Duration::ZERO));
    let removed = router.account_remove(&by_address(DEMO), at_once).await;
    removed.expect("removed");
    let purged = router.account_show(&AccountSelector::Id(site.account)).await;
    assert_eq!(purged, Err(Rejection::NoSuchAccount.into()));
}

#[tokio::test(start_paused = true)]
async fn mail_stays_queued_during_smarthost_outage() {
    let site = Site::new(1).await;
    site.smarthost.0.lock().is_unreachable = true;
    for name in ["eve", "bob", "joe"] {
        site.enqueue_one(short(&[name])).await;
    }
    let away = async {
        tokio::time::sleep(HOUR).await;
        assert!(site.smarthost.taken().is_empty());
        site.smarthost.0.lock().is_unreachable = false;
        tokio::time::sleep(Duration::from_secs(120)).await;
        site.smarthost.recipients()
    };
    let mut recipients = site.world.with_maintenance(away).await;
    recipients.sort_unstable();
    assert_eq!(recipients, ["bob@example.net", "eve@example.net", "joe@example.net"]);
}

/// Crashes the leader while it waits for a reply. Returns how many copies the smarthost ends up with.
async fn leader_dies_during(behaviour: Behaviour) -> usize {
    let mut site = Site::new(3).await;
    site.smarthost.0.lock().behaviour.push_back(behaviour);
    site.enqueue_one(short(&["eve"])).await;
    let received = until("the smarthost receives the message", async || {
        site.smarthost.0.lock().behaviour.is_empty().then_some(())
    });
    site.world.with_maintenance(received).await;
    let (name, _) = site.leader().expect("a leader");
    let name = name.clone();
    site.world.cut_power(&name).await;
    site.world.with_maintenance(site.all_sent()).await;
    site.world.boot(&name).await.expect("the node restarts");
    site.world.with_maintenance(tokio::time::sleep(ATTEMPT)).await;
    site.smarthost.taken().len()
}

/// RFC 5321 §4.5.3.2.6: only a lost reply causes a duplicate.
#[tokio::test(start_paused = true)]
async fn next_leader_resends_mail_with_unknown_outcome() {
    assert_eq!(leader_dies_during(Behaviour::Drops).await, 1);
    assert_eq!(leader_dies_during(Behaviour::AcceptsWithoutReply).await, 2);
}

#[tokio::test(start_paused = true)]
async fn former_leader_reports_sent_mail_to_next_leader() {
    let site = Site::new(3).await;
    let slowly = Behaviour::Accepts(Duration::from_secs(30));
    site.smarthost.0.lock().behaviour.push_back(slowly);
    site.enqueue_one(short(&["eve"])).await;
    let handed_over = async {
        until("the smarthost receives the message", async || {
            site.smarthost.0.lock().behaviour.is_empty().then_some(())
        })
        .await;
        let (before, running) = site.leader().expect("a leader");
        until("another leader", async || {
            // Leadership cannot be transferred before the first heartbeats are acknowledged.
            running.replicas.transfer_leadership().await;
            site.leader().filter(|(name, _)| *name != before).map(drop)
        })
        .await;
        tokio::time::sleep(ATTEMPT).await;
        site.all_sent().await;
    };
    site.world.with_maintenance(handed_over).await;
    assert_eq!(site.smarthost.recipients(), ["eve@example.net"]);
}

#[tokio::test(start_paused = true)]
async fn mail_that_was_queued_under_a_fast_clock_leaves_after_its_correction() {
    let mut site = Site::new(1).await;
    let clock = site.world.machine_mut("node-1").environment.clone();
    clock.set_clock_forward(Duration::from_hours(9));
    clock.reboot_clock();
    site.enqueue_one(short(&["eve"])).await;
    clock.set_clock_right();
    clock.synchronise_alone();
    site.world.with_maintenance(tokio::time::sleep(Duration::from_mins(2))).await;
    assert_eq!(site.smarthost.recipients(), ["eve@example.net"]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_sends_nothing_that_it_shares_and_lets_nothing_expire() {
    let site = Site::boot(1, true, |world| {
        let machine = world.machine_mut("node-1");
        machine.backup = Some(simulation::backup_in_memory());
        let options = &mut machine.options.node.outgoing;
        (options.lifetime, options.pause_max) = (HOUR / 12, HOUR / 60);
    })
    .await;
    let queue = async |to| {
        site.enqueue_one(mail(&[to], DeliveryContent::Inline(Bytes::from_static(b"\r\ntext\r\n")))).await
    };
    site.smarthost.set_down(true);
    queue("shared").await;
    let yields = topology::Command::Backup(topology::BackupStep::Yield(mailstore::time::Timestamp(0)));
    until("the yield", async || site.world.administrator().submit(&yields).await.ok()?.ok()).await;
    tokio::time::sleep(HOUR / 6).await;
    site.smarthost.set_down(false);
    queue("own").await;
    tokio::time::sleep(HOUR / 30).await;
    assert_eq!(site.smarthost.recipients(), ["own@example.net"]);

    // One failed attempt after the hold does not return it.
    site.smarthost.set_down(true);
    let backups = storage_node::BackupService::new(&site.world.first_running().node, site.world.router());
    mailstore::ports::backup::Backups::backup_claim(&backups).await.expect("claimed");
    tokio::time::sleep(HOUR / 60).await;
    site.smarthost.set_down(false);
    site.all_sent().await;
    assert_eq!(site.smarthost.recipients(), ["own@example.net", "shared@example.net"]);
}
