//! Complete exports of mail that a Sieve script files, also into the mailbox of another account.

use std::pin::pin;

use futures::{FutureExt, StreamExt};
use mailstore::BlobId;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{AclChange, Delivery, DeliveryEnvelope, DeliveryOutcome, StoredBlob};
use mailstore::script::Script;
use mailstore::time::Timestamp;

use super::*;

const OWNER: &str = "ada@example.org";
const TO_OWNER: &str = "fileinto \"Other Users/ada@example.org/Team\";";

impl Fixture {
    /// Starts with an active script. The user may file into the `Team` of another account.
    async fn with_script(actions: &str) -> Self {
        let mut fixture = Self::start().await;
        let world = &mut fixture.world;
        world.filter_deliveries(&simulation::sieve_filter());
        world.stop("node-1").await.expect("stopped");
        world.boot("node-1").await.expect("started");
        let owner = world.add_account(OWNER, "password").await.expect("an account");
        fixture.session = world.session(USER, "password").await.expect("a login");
        fixture.account.storage = Arc::new(world.router());
        let owner = AccountSelector::Id(owner);
        let storage = &fixture.account.storage;
        let created = storage.mailbox_create(&owner, name("Team"), SpecialUse::NONE);
        created.await.expect("created");
        fixture.grant("lrip").await;
        let name = ScriptName::parse("main").expect("a name");
        let script = Script {
            name: name.clone(),
            content: format!("require [\"fileinto\", \"mailbox\"]; {actions}").into(),
        };
        let Account { storage, selector } = &fixture.account;
        storage.script_put(selector, script).await.expect("stored");
        let activated = storage.script_activate(selector, Some(name)).await;
        activated.expect("activated");
        fixture
    }

    async fn grant(&self, rights: &str) {
        let change = AclChange {
            mailbox: name("Team"),
            to: Address::parse(USER),
            rights: Rights::parse(rights),
            denied: None,
        };
        let owner = AccountSelector::Address(Address::parse(OWNER).expect("an address"));
        let granted = self.account.storage.acl_set(&owner, change).await;
        granted.expect("granted");
    }

    /// Delivers a message. A copy for the other account stays queued until [`drain_queue`](Self::drain_queue).
    async fn deliver(&self, subject: &str) {
        // The first poll lets scripts look up other accounts. Without further ones, no transfer is sent.
        let mut maintenance = pin!(self.world.with_maintenance(std::future::pending::<()>()));
        assert!(maintenance.as_mut().now_or_never().is_none());
        let router = self.world.router();
        let address = EnvelopeAddress::parse(USER).expect("an address");
        let recipient = Delivery::resolve(&router, &address, 0).await;
        let recipients = [recipient.expect("a recipient")];
        let content = text(subject);
        let upload = Delivery::upload(&router, &recipients, content.len() as u64).await;
        let mut upload = upload.expect("an upload");
        upload.push(content.into()).await.expect("pushed");
        // A transaction's ID begins with its time, and the subject's first letter tells them apart.
        let mut transaction = [subject.as_bytes()[0]; 16];
        transaction[..6].copy_from_slice(&self.now().0.to_be_bytes()[2..]);
        let envelope =
            DeliveryEnvelope { sender: "ben@example.net".into(), transaction, ..DeliveryEnvelope::default() };
        let outcomes: Vec<_> = upload.deliver(envelope).await.expect("outcomes").collect().await;
        assert_eq!(outcomes, [(0, DeliveryOutcome::Done)]);
    }

    /// Returns the simulated time in whole seconds, as the session dates a new message.
    fn now(&self) -> Timestamp {
        let stored = StoredBlob { blob: BlobId([0; 32]), size: 0 };
        let date = self.session.message(stored, NamedFlags::default()).internal_date;
        Timestamp(date.seconds.unsigned_abs() * 1000)
    }

    /// Returns the numbers of the queued messages.
    async fn queue(&self) -> Vec<u64> {
        let numbers = self.items().await.into_iter().filter_map(|item| match item {
            ExportItem::Queued(entry) => Some(entry.number.0),
            _ => None,
        });
        numbers.collect()
    }

    async fn drain_queue(&self) {
        let drained = async {
            let mut ticks = tokio::time::interval(Duration::from_secs(1));
            while !self.queue().await.is_empty() {
                ticks.tick().await;
            }
        };
        let drained = tokio::time::timeout(Duration::from_mins(5), drained);
        let drained = Box::pin(self.world.with_maintenance(drained)).await;
        drained.expect("an empty queue");
    }

    /// Exports while the queue drains between the first listing and its reads.
    async fn export_while_draining(&mut self) -> (Report, usize) {
        self.export_during(async |fixture, _| fixture.drain_queue().await).await
    }
}

#[tokio::test(start_paused = true)]
async fn filed_messages_are_exported_from_the_queue_with_their_arrival() {
    let mut fixture = Fixture::with_script(TO_OWNER).await;
    let before = fixture.now().seconds();
    fixture.deliver("first").await;
    fixture.deliver("second").await;
    let after = fixture.now().seconds();
    let (report, passes) = fixture.export_during(async |_, _| {}).await;
    assert_eq!((counts(&report), passes), ([2, 0, 0], 1));
    assert_eq!(fixture.exported("queued"), ["first", "second"]);
    let description = fixture.description();
    let entry = &description["queued"][0];
    assert_eq!(entry["queued"], Value::Null);
    let received = entry["received"].as_str().expect("a time");
    let received: jiff::Timestamp = received.parse().expect("RFC 3339");
    assert!((before..=after).contains(&received.as_second().unsigned_abs()));
}

#[tokio::test(start_paused = true)]
async fn filed_message_that_reaches_the_other_account_first_is_named() {
    let mut fixture = Fixture::with_script(TO_OWNER).await;
    fixture.deliver("filed").await;
    let number = fixture.queue().await[0];
    let (report, passes) = fixture.export_while_draining().await;
    assert_eq!((passes, report.balance.failed), (2, 1));
    assert_eq!(listed(&report.findings), [format!("failed queued message {number}")]);
}

#[tokio::test(start_paused = true)]
async fn filed_message_that_the_account_also_keeps_is_not_missing() {
    let mut fixture = Fixture::with_script(&format!("{TO_OWNER} keep;")).await;
    fixture.deliver("filed").await;
    assert_eq!(fixture.queue().await.len(), 1);
    let (report, passes) = fixture.export_while_draining().await;
    assert_eq!((counts(&report), passes), ([1, 0, 0], 1));
    assert_eq!(fixture.exported("Maildir/cur"), ["filed"]);
}

#[tokio::test(start_paused = true)]
async fn filed_message_that_is_refused_during_the_run_is_found_in_the_inbox() {
    let mut fixture = Fixture::with_script(TO_OWNER).await;
    fixture.deliver("refused").await;
    assert_eq!(fixture.queue().await.len(), 1);
    fixture.grant("lr").await;
    let (report, passes) = fixture.export_while_draining().await;
    assert_eq!((report.is_complete(), passes), (true, 2), "{report:?}");
    assert!(fixture.exported("Maildir/cur").contains(&"refused".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn mail_that_a_script_files_during_the_run_is_written_by_the_next_pass() {
    let mut fixture = Fixture::with_script(&format!("{TO_OWNER} fileinto :create \"Lists\";")).await;
    fixture.create("Work", &["deleted"]).await;
    let (report, passes) = fixture
        .export_during(async |fixture, pass| {
            if pass == 1 {
                fixture.delete("Work").await;
            }
            fixture.deliver(if pass == 1 { "early" } else { "late" }).await;
        })
        .await;
    assert_eq!((counts(&report), passes), ([3, 0, 0], 2));
    assert_eq!(fixture.exported("queued"), ["early"]);
    assert_eq!(fixture.exported("Maildir/.Lists/cur"), ["early"]);
    assert_eq!(fixture.exported("deleted"), ["deleted"]);
}
