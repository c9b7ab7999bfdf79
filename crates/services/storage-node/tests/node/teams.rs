//! Team addresses: every target gets one copy, whatever happens to the others.

use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use futures::TryStreamExt;
use mailstore::command::{Command, MessageCommand, NewDelivery};
use mailstore::forwarding::{ForwardingError, TargetChange, Targets};
use mailstore::limits::{OUTGOING_MAX, TEAM_TARGETS_MAX};
use mailstore::outgoing::{Expansion, OutgoingCommand, OutgoingMail, OutgoingRecipient, QueueFilter};
use mailstore::ports::{
    AccountPage, Administration, DeliveryOutcome, ForwardingAdministration, MtaDirectory, RecipientRefusal,
    SecretChange, TenantAdministration,
};
use mailstore::ports::{DeliveryContent, ScriptAdministration};
use mailstore::{Rejection, StoreError};
use sasl::UserProfile;
use simulation::{World, WorldOptions, log_in};

use crate::auto_provisioning::FakeSource;
use crate::delivery::{deliver, envelope, resolve};
use crate::domains::{configure, domain};
use crate::filtering::filter;
use crate::outgoing::FakeSmarthost;
use crate::support::{PASSWORD, address, by_address, mailbox_id, messages_at_most, uid, uids_in};

pub(crate) const ANNA: &str = "anna@example.org";
pub(crate) const BEN: &str = "ben@example.org";
pub(crate) const OUTSIDE: &str = "cleo@example.net";
pub(crate) const INFO: &str = "info@example.org";
pub(crate) const SALES: &str = "sales@example.org";
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

/// One node with Anna and Ben.
pub(crate) struct Office {
    pub(crate) world: World,
    pub(crate) router: AccountRouter,
    pub(crate) smarthost: FakeSmarthost,
    pub(crate) source: Arc<FakeSource>,
    /// The envelope sender of the next messages.
    pub(crate) sender: &'static str,
    transactions: u8,
}

pub(crate) fn targets(all: &[&str]) -> Targets {
    all.iter().copied().map(address).collect()
}

impl Office {
    pub(crate) async fn new() -> Self {
        Self::with(|_| {}).await
    }

    /// Returns an office that gives up queued mail after ten minutes.
    pub(crate) async fn impatient() -> Self {
        Self::with(|machine| {
            let outgoing = &mut machine.options.node.outgoing;
            (outgoing.lifetime, outgoing.pause_max) = (HOUR / 6, HOUR / 12);
        })
        .await
    }

    pub(crate) async fn with(adjust: impl FnOnce(&mut simulation::Machine)) -> Self {
        Self::in_world(&WorldOptions { groups: 3, ..WorldOptions::single(3) }, adjust).await
    }

    pub(crate) async fn in_world(
        options: &WorldOptions,
        adjust: impl FnOnce(&mut simulation::Machine),
    ) -> Self {
        let (smarthost, source) = (FakeSmarthost::default(), Arc::new(FakeSource::default()));
        let mut world = World::new(options);
        world.send_through(&(Arc::new(smarthost.clone()) as _));
        world.filter_deliveries(&(filter(&[]) as _));
        let name = world.names()[0].clone();
        world.machine_mut(&name).identities = Arc::clone(&source) as _;
        adjust(world.machine_mut(&name));
        world.boot_all().await.expect("the node boots");
        for user in [ANNA, BEN] {
            world.add_account(user, PASSWORD).await.expect("an account");
        }
        Self { router: world.router(), world, smarthost, source, sender: "ada@example.com", transactions: 0 }
    }

    pub(crate) async fn team(&self, team: &str, all: &[&str]) -> Result<(), StoreError> {
        let added = self.router.team_add(address(team), targets(all));
        self.world.with_maintenance(added).await.map(drop)
    }

    /// Makes an attempt for the message that the MTA has queued as `id`, and lets the queues run for a moment.
    pub(crate) async fn send(&mut self, id: &str, to: &[&str]) -> Vec<DeliveryOutcome> {
        let message = format!("Received: by mta id {id}\r\nTo: {}\r\nSubject: News\r\n\r\n{id}\r\n", to[0]);
        self.receive(&message, to).await
    }

    pub(crate) async fn receive(&mut self, message: &str, to: &[&str]) -> Vec<DeliveryOutcome> {
        self.transactions += 1;
        let trace =
            format!("Return-Path: <ada@example.com>\r\nReceived: by lmtp\r\n id {}\r\n", self.transactions);
        let mut envelope = envelope(&self.world, self.transactions);
        envelope.sender = self.sender.to_owned();
        let delivered = self.world.with_maintenance(async {
            let mut recipients = Vec::new();
            for address in to {
                recipients.push(resolve(&self.router, address).await.expect("a recipient"));
            }
            deliver(&self.router, &recipients, (trace + message).as_bytes(), &envelope).await
        });
        let outcomes = delivered.await;
        self.wait(Duration::from_secs(5)).await;
        outcomes
    }

    /// Makes a call once the node's tasks have started.
    pub(crate) async fn served<T>(&self, call: impl Future<Output = T>) -> T {
        let started = async {
            tokio::task::yield_now().await;
            call.await
        };
        self.world.with_maintenance(started).await
    }

    pub(crate) async fn wait(&self, time: Duration) {
        self.world.with_maintenance(tokio::time::sleep(time)).await;
    }

    pub(crate) async fn stored(&self, users: &[&str]) -> Vec<u64> {
        let mut counts = Vec::new();
        for user in users {
            counts.push(
                self.router.account_show(&by_address(user)).await.expect("an account").account.usage.messages,
            );
        }
        counts
    }

    pub(crate) fn sent(&self) -> Vec<String> {
        self.smarthost
            .taken()
            .into_iter()
            .map(|(_, bytes)| String::from_utf8(bytes).expect("UTF-8"))
            .collect()
    }
}

#[tokio::test(start_paused = true)]
async fn each_target_gets_one_copy_despite_nesting_direct_mail_and_retries() {
    let mut office = Office::new().await;
    office.team(SALES, &[ANNA, BEN]).await.expect("a team");
    office.team(INFO, &[ANNA, SALES, OUTSIDE]).await.expect("a team");
    assert_eq!(office.send("A", &[INFO, BEN]).await, [DeliveryOutcome::Done, DeliveryOutcome::Done]);
    office.wait(24 * HOUR).await;
    assert_eq!(office.send("A", &[INFO]).await, [DeliveryOutcome::Done]);
    assert_eq!(office.stored(&[ANNA, BEN, INFO]).await, [1, 1, 0]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);

    office.send("B", &[INFO]).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [2, 2]);
    let session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
    let copy = session
        .content(mailbox_id(&session, "INBOX").await, uid(2))
        .await
        .expect("content")
        .expect("a message");
    let copy = String::from_utf8(copy).expect("ASCII");
    assert!(
        copy.starts_with(
            "Return-Path: <ada@example.com>\r\nReceived: by node-1.example.org (team address); "
        ) && copy.contains("\r\nDelivered-To: ")
            && copy.ends_with("\r\n\r\nB\r\n"),
        "{copy}"
    );
    assert_eq!(copy.matches("Return-Path").count(), 1);
}

#[tokio::test(start_paused = true)]
async fn full_mailbox_and_dead_smarthost_delay_only_their_own_copies() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, BEN, OUTSIDE, "gone@example.org"]).await.expect("a team");
    office.router.account_set_limits(&by_address(BEN), messages_at_most(1).into()).await.expect("a quota");
    office.smarthost.set_down(true);
    for id in ["A", "B", "C"] {
        assert_eq!(office.send(id, &[INFO]).await, [DeliveryOutcome::Done]);
    }
    assert_eq!(office.stored(&[ANNA, BEN]).await, [3, 1]);

    // It passes on what it has accepted, although its address is free at once.
    office.router.team_remove(&by_address(INFO)).await.expect("removed");
    office.world.add_account(INFO, PASSWORD).await.expect("an account");
    office.router.account_set_limits(&by_address(BEN), messages_at_most(9).into()).await.expect("a quota");
    office.smarthost.set_down(false);
    office.wait(HOUR).await;
    assert_eq!(office.stored(&[ANNA, BEN, INFO]).await, [3, 3, 0]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE; 3], "the pending target causes no bounce");
}

#[tokio::test(start_paused = true)]
async fn copy_that_can_neither_be_sent_nor_returned_is_kept() {
    let mut office = Office::impatient().await;
    office.team(INFO, &[OUTSIDE]).await.expect("a team");
    office.smarthost.set_down(true);
    office.send("A", &[INFO]).await;
    office.wait(HOUR).await;
    assert_eq!(office.stored(&[INFO]).await, [2], "the message and the report");
    office.router.team_remove(&by_address(INFO)).await.expect("removed");
    assert_eq!(office.stored(&[INFO]).await, [2], "it stays for the retention period");
}

#[tokio::test(start_paused = true)]
async fn external_copies_wait_for_the_budget_and_stop_with_the_domain() {
    let mut office = Office::with(|machine| machine.options.node.budgets.script_recipients = 100).await;
    let mut all: Vec<_> = (0..999).map(|number| format!("user{number}@example.net")).collect();
    all.push(ANNA.to_owned());
    office.team(INFO, &Vec::from_iter(all.iter().map(String::as_str))).await.expect("a team");
    office.send("A", &[INFO]).await;
    assert_eq!(office.smarthost.recipients().len(), 200, "the budget, and one entry beyond it");
    configure(&office.router, "example.org", |settings| settings.is_suspended = true)
        .await
        .expect("suspended");
    office.send("B", &[INFO]).await;
    office.wait(24 * HOUR).await;
    assert_eq!((office.smarthost.recipients().len(), office.stored(&[ANNA]).await), (200, vec![2]));
    configure(&office.router, "example.org", |settings| settings.is_suspended = false)
        .await
        .expect("resumed");
    office.wait(20 * HOUR).await;
    assert_eq!(office.smarthost.recipients().len(), 2 * 999);
}

#[tokio::test(start_paused = true)]
async fn bad_targets_are_refused_and_change_nothing() {
    let office = Office::new().await;
    office.team(SALES, &[ANNA, "info+sales@example.org"]).await.expect("a team");
    office.router.alias_add(&by_address(SALES), address("orders@example.org")).await.expect("an alias");
    let many: Vec<_> = (0..=1000).map(|number| format!("user{number}@example.net")).collect();
    for (all, expected) in [
        (vec![INFO], ForwardingError::Circular),
        (vec![BEN, "orders@example.org"], ForwardingError::Circular),
        (Vec::new(), ForwardingError::NoTargets),
        (many.iter().map(String::as_str).collect(), ForwardingError::TooManyTargets),
    ] {
        assert_eq!(office.team(INFO, &all).await, Err(expected.into()));
        assert_eq!(resolve(&office.router, INFO).await, Err(RecipientRefusal::Unknown));
    }
    let (sales, before) = (by_address(SALES), office.router.account_show(&by_address(SALES)).await);
    for (added, expected) in [
        (targets(&["orders@example.org"]), ForwardingError::Circular),
        (Targets::new(), ForwardingError::NoTargets),
    ] {
        let change = TargetChange { replaces: true, added, removed: Targets::new() };
        assert_eq!(office.router.team_change(&sales, change).await, Err(expected.into()));
    }
    assert_eq!(office.router.account_show(&sales).await, before);
    assert_eq!(office.team(ANNA, &[BEN]).await, Err(Rejection::AddressTaken.into()));
    assert_eq!(office.router.team_remove(&by_address(ANNA)).await, Err(ForwardingError::NotTeam.into()));

    let office = Office::with(|machine| machine.smarthost = None).await;
    assert_eq!(office.team(INFO, &[ANNA, OUTSIDE]).await, Err(ForwardingError::NoSmarthost.into()));
    assert_eq!(office.team(INFO, &[ANNA]).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn largest_team_reaches_every_target_once() {
    let mut office = Office::new().await;
    let outside: Vec<_> =
        (2..TEAM_TARGETS_MAX).map(|number| format!("user{number:03}@example.net")).collect();
    let all: Vec<_> = outside.iter().map(String::as_str).chain([ANNA, BEN]).collect();
    office.team(INFO, &all).await.expect("a team");
    assert_eq!(office.send("A", &[INFO]).await, [DeliveryOutcome::Done]);
    office.wait(HOUR).await;
    let mut reached = office.smarthost.recipients();
    reached.sort();
    assert_eq!((reached, office.stored(&[ANNA, BEN]).await), (outside, vec![1, 1]));
}

#[tokio::test(start_paused = true)]
async fn loops_end_inside_and_outside_the_cluster() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, "later@example.org", OUTSIDE]).await.expect("a team");
    office.team(SALES, &[BEN, INFO]).await.expect("a team");
    office.router.alias_add(&by_address(SALES), address("later@example.org")).await.expect("an alias");
    office.send("A", &[INFO]).await;
    office.wait(HOUR).await;
    assert_eq!(office.stored(&[ANNA, BEN]).await, [1, 1]);
    assert_eq!(office.smarthost.recipients(), [OUTSIDE, "ada@example.com"], "a copy, and a bounce");
    let returned = format!("Received: by mta id B\r\n{}", office.sent()[0]);
    assert_eq!(office.receive(&returned, &[INFO]).await, [DeliveryOutcome::Loop]);
}

#[tokio::test(start_paused = true)]
async fn team_address_is_no_account() {
    let office = Office::new().await;
    office.team(INFO, &[ANNA, OUTSIDE]).await.expect("a team");
    let (router, name) = (&office.router, domain("example.org"));
    let password = router.account_set_secret(&by_address(INFO), SecretChange::password(PASSWORD)).await;
    assert_eq!(password, Err(ForwardingError::IsTeam.into()));
    assert!(office.world.with_maintenance(log_in(router, INFO, PASSWORD)).await.expect("a result").is_err());
    let counted = router.domain_show(&name).await.expect("a domain");
    assert_eq!((counted.accounts, counted.unlimited_accounts, counted.teams), (2, 2, 1));
    let page = AccountPage::default();
    for (list, expected) in [
        (router.account_list().await, 2),
        (router.domain_accounts(&name, page).await, 2),
        (router.domain_teams(&name, page).await, 1),
    ] {
        assert_eq!(list.expect("a list").try_collect::<Vec<_>>().await.expect("all").len(), expected);
    }
    assert_eq!(office.served(router.sender_logins(&address(INFO).into())).await, Ok(vec![address(ANNA)]));
}

#[tokio::test(start_paused = true)]
async fn alias_of_several_users_follows_the_identity_source() {
    const USERS: [&str; 3] = ["dan@example.org", "eva@example.org", "finn@example.org"];
    let mut office = Office::new().await;
    let source = Arc::clone(&office.source);
    let user = |own: &str| UserProfile { aliases: vec![address(INFO)], ..UserProfile::new(address(own)) };
    source.users.lock().extend(USERS.map(|own| (own, user(own))));
    let share = |members: &[&str], has_more_members| {
        let members = members.iter().copied().map(address).collect();
        source
            .users
            .lock()
            .insert(INFO, UserProfile { members, has_more_members, ..UserProfile::new(address(INFO)) });
    };
    // The first user's account takes the alias.
    office
        .world
        .with_maintenance(log_in(&office.router, USERS[0], PASSWORD))
        .await
        .expect("a result")
        .expect("a login");
    share(&USERS[..2], true);
    assert_eq!(
        office.world.with_maintenance(resolve(&office.router, INFO)).await,
        Err(RecipientRefusal::Undecided)
    );
    share(&USERS[..2], false);
    office.send("A", &[INFO]).await;
    share(&USERS[1..], false);
    office.send("B", &[INFO]).await;
    *source.is_unreachable.lock() = true;
    office.send("C", &[INFO]).await;
    *source.is_unreachable.lock() = false;
    source.users.lock().insert(INFO, user(USERS[2]));
    office.send("D", &[INFO]).await;
    assert_eq!(office.stored(&USERS).await, [1, 3, 3]);

    share(&USERS[..2], false);
    let senders = async || office.served(office.router.sender_logins(&address(INFO).into())).await;
    assert_eq!(senders().await, Ok(vec![address(USERS[0]), address(USERS[1])]));
    source.users.lock().remove(INFO);
    assert_eq!(senders().await, Err(RecipientRefusal::Unknown));
    assert_eq!(
        office.world.with_maintenance(resolve(&office.router, INFO)).await,
        Err(RecipientRefusal::Unknown)
    );
    source.users.lock().insert(INFO, UserProfile::new(address(INFO)));
    office
        .world
        .with_maintenance(log_in(&office.router, INFO, PASSWORD))
        .await
        .expect("a result")
        .expect("a login");
    office.send("E", &[INFO]).await;
    assert_eq!(office.stored(&[INFO]).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn deferred_copy_stays_with_its_account_when_the_address_is_reused() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    office.send("A", &[ANNA, BEN]).await;
    for user in [ANNA, BEN] {
        office
            .router
            .account_set_limits(&by_address(user), messages_at_most(1).into())
            .await
            .expect("a quota");
    }
    office.send("B", &[INFO]).await;
    let queued = office.router.queue_list(None, Default::default()).await.expect("a list");
    let results: Vec<_> = queued.map_ok(|mail| mail.last_result).try_collect().await.expect("a list");
    assert_eq!(results, [Some("the mailbox is full".to_owned())]);

    let renamed = "anne@example.org";
    office.router.account_rename(&by_address(ANNA), address(renamed), false).await.expect("renamed");
    office
        .router
        .account_set_limits(&by_address(renamed), messages_at_most(9).into())
        .await
        .expect("a quota");
    office.router.account_remove(&by_address(BEN), Some(Duration::ZERO)).await.expect("purged");
    for user in [ANNA, BEN] {
        office.world.add_account(user, PASSWORD).await.expect("an account");
    }
    office.wait(HOUR).await;
    assert_eq!(office.stored(&[renamed, ANNA, BEN]).await, [2, 0, 0]);
    assert!(matches!(&office.sent()[..], [bounce] if bounce.contains("there is no such address")));
}

#[tokio::test(start_paused = true)]
async fn removed_team_drops_no_mail_that_it_has_accepted() {
    let mut office = Office::impatient().await;
    for team in [INFO, SALES] {
        office.team(team, &[OUTSIDE]).await.expect("a team");
    }
    office.smarthost.set_down(true);
    office.send("A", &[INFO, SALES]).await;
    office.router.account_suspend(&by_address(SALES), true).await.expect("suspended");
    for team in [INFO, SALES] {
        office.router.team_remove(&by_address(team)).await.expect("removed");
    }
    office.wait(HOUR).await;
    office.smarthost.set_down(false);
    office.wait(HOUR).await;
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);

    office.router.account_restore(&by_address(SALES)).await.expect("restored");
    office.router.account_suspend(&by_address(SALES), false).await.expect("resumed");
    office.wait(HOUR).await;
    assert_eq!(office.smarthost.recipients().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn circle_that_a_rename_has_closed_returns_the_message() {
    let mut office = Office::new().await;
    office.team(INFO, &[SALES]).await.expect("a team");
    office.team("other@example.org", &[INFO]).await.expect("a team");
    office
        .router
        .account_rename(&by_address("other@example.org"), address(SALES), false)
        .await
        .expect("renamed");
    office.send("A", &[INFO]).await;
    assert!(matches!(&office.sent()[..], [bounce] if bounce.contains("Status: 5.4.6")));
}

fn external_copy() -> OutgoingMail {
    OutgoingMail {
        sender: "ada@example.com".to_owned(),
        recipients: vec![OutgoingRecipient {
            address: "dan@example.net".to_owned(),
            reports: None,
            original: None,
            account: None,
        }],
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Default::default(),
        content: DeliveryContent::Inline("Subject: Old\r\n\r\n".into()),
        notify_owner: false,
        fallback: None,
        expansion: Some(Expansion::TeamRelayed),
        submission: None,
    }
}

#[tokio::test(start_paused = true)]
async fn backlog_for_the_smarthost_does_not_delay_local_members() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, OUTSIDE]).await.expect("a team");
    office.smarthost.set_down(true);
    let team = office.router.account_show(&by_address(INFO)).await.expect("a team").account.id;
    let change =
        async |office: &Office, command| office.router.restore_part(team, command).await.expect("committed");
    for _ in 0..9 {
        let outgoing = vec![external_copy(); OUTGOING_MAX as usize / 10];
        change(
            &office,
            Command::Message(MessageCommand::Deliver(NewDelivery { outgoing, ..NewDelivery::default() })),
        )
        .await;
    }
    let deferred = [DeliveryOutcome::Refused(Rejection::OutgoingQueueFull)];
    for id in ["A", "A", "B"] {
        assert_eq!(office.send(id, &[INFO]).await, deferred);
    }
    assert_eq!(office.receive("Subject: No trace\r\n\r\n", &[INFO]).await, deferred);
    assert_eq!(office.stored(&[ANNA]).await, [2]);

    let queue = async |office: &Office, domain: Option<&str>| {
        let filter = QueueFilter { number: None, domain: domain.map(str::to_owned) };
        let queued = office.router.queue_list(None, filter).await.expect("a list");
        queued.try_collect::<Vec<_>>().await.expect("a list")
    };
    let number = queue(&office, None).await[0].number;
    let recipients = vec!["dan@example.net".to_owned()];
    change(
        &office,
        Command::Outgoing(OutgoingCommand::Settle { number, recipients, report: None, failures: Vec::new() }),
    )
    .await;
    assert_eq!(office.send("A", &[INFO]).await, [DeliveryOutcome::Done]);
    assert_eq!(office.stored(&[ANNA]).await, [2]);
    let last = queue(&office, Some("example.net")).await.pop().expect("an entry");
    assert_eq!(last.recipients, [OUTSIDE]);
}
