//! The second site continues alone, wherever each of its groups has stopped.

mod catch_up;
mod disasters;
mod kept_caches;
mod majority;
mod switchover;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use mailstore::command::MessageCommand;
use mailstore::ports::{
    AclChange, Administration, Delivery, DeliveryOutcome, ForwardingAdministration, RecipientRefusal,
    TenantAdministration, TransferRequest,
};
use mailstore::rights::Rights;
use mailstore::time::Timestamp;
use mailstore::transfer::{NewTransfer, TransferCommand, TransferKind};
use mailstore::{AccountId, GroupId, ModSeq, Takeover, Uid, UidValidity};
use replicas::{Contradiction, Environment, Reporter};
use rpc::{ClusterAdmin, GroupControl, TakeoverRequest};
use simulation::{Cut, JmapCache, Machine, Mutation, Random, SECOND_SITE, SimBucket, World, WorldOptions};
use tokio::time::{sleep, timeout};
use topology::{Command, SiteChange, TakeoverPlan, codec};

use super::{SECOND, change, six_machines};
use crate::cluster_fixture::ClusterFixture;
use crate::delivery::envelope;
use crate::offload::{enable, noise};
use crate::slots_fixture::{name, until};
use crate::support::{self, DEMO, PASSWORD, address, by_address, everything, inbox, no_flags, uids};

const ACCOUNTS: usize = 4;
const TEAM: &str = "team@example.org";
const GROUPS: u32 = 3;
const MAILBOXES: [&str; 2] = ["INBOX", "Sent"];

impl ClusterFixture {
    async fn lose_primary_site(&mut self) {
        for node in 1..=3 {
            self.world.cut_power(&name(node)).await;
        }
        self.world.network.heal();
        sleep(4 * SECOND).await;
    }

    async fn order_takeover(&self) -> Result<(), String> {
        let ordered = Reporter::new(self.replicas(5))
            .take_over(TakeoverRequest { site: SECOND_SITE.to_owned(), ..TakeoverRequest::default() })
            .await;
        ordered.map_err(|error| error.to_string())
    }

    /// Restarts the surviving site, whose nodes each lose power once after this many disk operations.
    async fn execute_takeover(&mut self, mut crash_after: impl FnMut() -> u64) {
        let survivors = Vec::from_iter((1..=6).filter(|node| self.world.running(&name(*node)).is_some()));
        for &node in &survivors {
            assert_eq!(self.replicas(node).await_contradiction().await, Contradiction::TakingOver);
            self.world.cut_power(&name(node)).await;
        }
        for name in survivors.into_iter().map(name) {
            self.world.machine(&name).disk.cut_power_after(crash_after());
            drop(self.world.boot(&name).await);
            self.world.cut_power(&name).await;
            self.world.boot(&name).await.expect("the takeover resumes");
        }
    }

    /// Checks that INBOX has what was written, in that order.
    async fn assert_all_survived(&self) {
        let session = until("a login", async || self.world.session(DEMO, PASSWORD).await.ok()).await;
        let (found, mut bodies) = (everything(&session, "INBOX").await, Vec::new());
        for state in &found.changed {
            bodies.extend(session.content(found.mailbox.id, state.uid).await.expect("read"));
        }
        assert!(bodies == self.written);
    }

    /// Returns the recovery point that the takeover has reported.
    fn reported_point(&self) -> Timestamp {
        let since = self.topology().sites.salvage_since.expect("a takeover");
        assert!(since.0 > 0, "the recovery point is unknown");
        since.after(300 * SECOND)
    }

    fn now(&self) -> Timestamp {
        self.world.clock().now()
    }
}

/// The highest numbers of a mailbox that a client has seen.
#[derive(Clone, Copy, Debug)]
struct Seen {
    validity: UidValidity,
    next: Option<Uid>,
    modseq: ModSeq,
}

/// Accounts whose clients append and move mail, while an administrator moves mail and slots between them.
struct Disaster {
    cluster: ClusterFixture,
    random: Random,
    accounts: Vec<(String, AccountId)>,
    /// The messages that were sent, and when each was acknowledged.
    messages: BTreeMap<Vec<u8>, Option<Timestamp>>,
    seen: BTreeMap<(usize, &'static str), Seen>,
    /// Whether the owners move the mail between the accounts, instead of the administrator.
    owners_move: bool,
}

impl Disaster {
    async fn new(seed: u64, standbys: u32, mutation: Option<Mutation>) -> Self {
        Self::with_machines(seed, standbys, |machine| machine.mutation = mutation).await
    }

    async fn with_machines(seed: u64, standbys: u32, adjust: impl Fn(&mut Machine)) -> Self {
        let mut world = World::new(&WorldOptions { seed, has_slot_blocks: true, ..six_machines(GROUPS) });
        let bucket = SimBucket::new(seed);
        for name in world.names().to_vec() {
            adjust(world.machine_mut(&name));
            let options = &mut world.machine_mut(&name).options;
            options.node.undelete.retention = Some(Duration::from_hours(24));
            if seed.is_multiple_of(3) {
                enable(options, &bucket.seen_by(&name));
                options.gives_offload_commands = name == "node-1";
            }
        }
        world.boot_all().await.expect("the nodes boot");
        let mut accounts = Vec::new();
        for address in (0..ACCOUNTS).map(|number| format!("user-{number}@example.org")) {
            let id = world.add_account(&address, PASSWORD).await.expect("an account");
            accounts.push((address, id));
        }
        let members = accounts[..2].iter().map(|(member, _)| address(member));
        world.router().team_add(address(TEAM), members.collect()).await.expect("a team");
        let mut cluster = ClusterFixture { world, written: Vec::new() };
        cluster.add_second_site_with(standbys).await;
        Self {
            cluster,
            random: Random::new(seed),
            accounts,
            messages: BTreeMap::new(),
            seen: BTreeMap::new(),
            owners_move: false,
        }
    }

    /// Only an owner's move depends on the barrier, because an administrator's always keeps its originals as deleted mail.
    async fn let_owners_move(&mut self) {
        let router = self.cluster.world.router();
        for (owner, _) in &self.accounts {
            for (user, _) in self.accounts.iter().filter(|(user, _)| user != owner) {
                let grant = AclChange {
                    mailbox: inbox(),
                    to: Some(address(user)),
                    rights: Some(Rights::ALL),
                    denied: None,
                };
                router.acl_set(&by_address(owner), grant).await.expect("granted");
            }
        }
        self.owners_move = true;
    }

    /// Takes a random step, which may fail.
    async fn step(&mut self) -> Option<()> {
        let [own, other] =
            [(); 2].map(|()| usize::try_from(self.random.below(ACCOUNTS as u64)).expect("small"));
        let (world, (address, id)) = (&self.cluster.world, self.accounts[own].clone());
        let mut session = world.session(&address, PASSWORD).await.ok()?;
        match self.random.below(10) {
            0 => {
                let to = GroupId(1 + u32::try_from(self.random.below(GROUPS.into())).expect("small"));
                let slots = [id.slot()].into_iter().collect();
                drop(self.cluster.submit(&Command::BeginSlotMove { slots, to }, false).await);
            }
            1 if own != other && self.owners_move => {
                let own_move = NewTransfer {
                    kind: TransferKind::Move,
                    mailbox: everything(&session, "INBOX").await.mailbox.id,
                    uids: mailstore::UidSet::range(Uid::MIN, Uid::MAX),
                    to: self.accounts[other].1,
                    target: inbox(),
                    sender: Some(id),
                    requires_all: false,
                };
                let begin = mailstore::command::Command::Transfer(TransferCommand::Begin(own_move));
                session.submit(begin).await.ok()?;
            }
            1 if own != other => {
                let to = by_address(&self.accounts[other].0);
                let request = TransferRequest {
                    kind: TransferKind::Move,
                    mailbox: inbox(),
                    first: Uid::MIN,
                    last: Uid::MAX,
                    to,
                    target: inbox(),
                };
                world.router().transfer_begin(&by_address(&address), request).await.ok()?;
            }
            2 => {
                let found = everything(&session, "INBOX").await;
                let uids = uids(&[found.changed.first()?.uid.get()]);
                session
                    .change(MessageCommand::Move {
                        mailbox: found.mailbox.id,
                        uids,
                        target: support::name("Sent"),
                    })
                    .await
                    .ok()?;
            }
            3 => self.deliver_to_team().await?,
            kind => {
                let message = noise(self.messages.len() as u64, if kind < 6 { 70_000 } else { 100 });
                self.messages.insert(message.clone(), None);
                session.append(&inbox(), &message, no_flags()).await.ok()?;
                self.messages.insert(message, Some(self.cluster.now()));
            }
        }
        for mailbox in MAILBOXES {
            let found = everything(&session, mailbox).await.mailbox;
            self.seen.insert(
                (own, mailbox),
                Seen { validity: found.uid_validity, next: found.uid_next, modseq: found.highest_modseq },
            );
        }
        Some(())
    }

    async fn deliver_to_team(&mut self) -> Option<()> {
        let world = &self.cluster.world;
        let number = self.messages.len();
        let (router, message) = (world.router(), noise(number as u64, 100));
        self.messages.insert(message.clone(), None);
        let team = [router.resolve(&support::address(TEAM).into(), 0).await.ok()?];
        let mut upload = Delivery::upload(&router, &team, message.len() as u64).await.ok()?;
        upload.push(message.clone().into()).await.ok()?;
        let mut outcomes = upload.deliver(envelope(world, u8::try_from(number).ok()?)).await.ok()?;
        // Copies whose barrier has timed out leave the queue anyway, so only what is older than that is safe.
        let is_done = outcomes.next().await?.1 == DeliveryOutcome::Done;
        self.messages.insert(message, is_done.then(|| self.cluster.now().after(3 * SECOND)));
        Some(())
    }

    /// Works while the nodes of the second site lose the link, or only their bodies, each at its own moment.
    async fn run_into_it(&mut self) {
        let steps = 20 + self.random.below(30);
        let faults = [4, 5, 6].map(|node| (name(node), steps - self.random.below(12), self.random.below(3)));
        for step in 0..steps {
            let network = &self.cluster.world.network;
            for (node, _, kind) in faults.iter().filter(|(_, at, _)| *at == step) {
                network.withhold_content(node);
                for primary in (1..=3).map(name).filter(|_| *kind > 0) {
                    network.cut_with(&primary, node, Cut::Silent);
                    network.cut_with(node, &primary, Cut::Silent);
                }
            }
            drop(timeout(5 * SECOND, self.step()).await);
            sleep(Duration::from_millis(self.random.below(300))).await;
        }
        self.cluster.lose_primary_site().await;
    }

    /// Returns all messages, each of which must be readable, and checks that no number is used again.
    async fn read_everything(&self) -> BTreeSet<Vec<u8>> {
        let mut bodies = BTreeSet::new();
        for (number, (address, _)) in self.accounts.iter().enumerate() {
            let login = async || self.cluster.world.session(address, PASSWORD).await.ok();
            let mut session = until("a login", login).await;
            for mailbox in MAILBOXES {
                let found = everything(&session, mailbox).await;
                for state in &found.changed {
                    let body = session.content(found.mailbox.id, state.uid).await;
                    bodies.insert(body.expect("a listed message has its body").expect("it exists"));
                }
                let Some(seen) = self.seen.get(&(number, mailbox)) else {
                    continue;
                };
                let now = &found.mailbox;
                assert!(
                    now.uid_validity > seen.validity
                        // A client that disregards UIDVALIDITY fetches only what follows the UIDs that it knows.
                        && found.changed.iter().all(|state| Some(state.uid) >= seen.next)
                        && now.uid_next >= seen.next
                        && now.highest_modseq > seen.modseq,
                    "{now:?} after {seen:?}"
                );
            }
            session
                .append(&inbox(), b"Subject: after\r\n\r\n", no_flags())
                .await
                .expect("the account has one owner");
        }
        bodies
    }
}

/// Returns how many acknowledged messages were lost, all of them after the recovery point.
async fn check_disaster(seed: u64, mutation: Option<Mutation>, owners_move: bool) -> usize {
    let mut disaster =
        Disaster::new(seed, if seed % 2 == 1 && mutation.is_none() { 3 } else { 1 }, mutation).await;
    if owners_move {
        Box::pin(disaster.let_owners_move()).await;
    }
    disaster.run_into_it().await;
    let Disaster { cluster, random, .. } = &mut disaster;
    assert_eq!(cluster.order_takeover().await, Ok(()));
    cluster.execute_takeover(|| random.below(120)).await;
    cluster.at_rest().await;
    let point = cluster.reported_point();
    count_losses(&mut disaster, point).await
}

/// Fails if a message that was acknowledged before the recovery point is missing.
async fn count_losses(disaster: &mut Disaster, point: Timestamp) -> usize {
    let mut found = disaster.read_everything().await;
    // A move whose barrier has timed out keeps its originals as deleted mail.
    for (address, _) in &disaster.accounts {
        let router = disaster.cluster.world.router();
        router.deleted_restore(&by_address(address), &Default::default()).await.expect("restored");
    }
    disaster.seen.clear();
    found.extend(disaster.read_everything().await);
    let acknowledged = disaster.messages.iter().filter_map(|(message, at)| Some((message, (*at)?)));
    let lost = Vec::from_iter(
        acknowledged
            .filter(|(message, _)| !found.iter().any(|body| body.ends_with(message)))
            .map(|(_, at)| at),
    );
    assert!(lost.iter().all(|at| *at >= point), "messages: lost {lost:?}, before {point:?}");
    lost.len()
}

/// Returns the result of [`check_disaster`], or the text of the check that has failed.
fn run_disaster(seed: u64, mutation: Option<Mutation>) -> Result<usize, String> {
    run_seed(seed, move || check_disaster(seed, mutation, true))
}

fn run_seed<T: Send + 'static, F: Future<Output = T>>(
    seed: u64,
    check: impl FnOnce() -> F + Send + 'static,
) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let run = move || runtime.expect("a runtime").block_on(Box::pin(check()));
    let thread = std::thread::Builder::new().name(format!("seed {seed}")).spawn(run);
    let ended = thread.expect("a thread").join();
    ended.map_err(|panic| panic.downcast::<String>().map(|text| *text).unwrap_or_default())
}

#[test]
fn the_checks_of_a_takeover_notice_a_missing_skip_or_barrier() {
    for (mutation, sign) in [(Mutation::NoSkipAhead, " after Seen "), (Mutation::NoBarrier, ": lost [")] {
        let is_noticed = |seed| run_disaster(seed, Some(mutation)).is_err_and(|text| text.contains(sign));
        assert!((0..60).any(is_noticed), "{mutation:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_account_that_has_survived_without_its_address_gets_it_back_before_mail_can_bounce() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let (router, topology) = (fixture.world.router(), fixture.topology());
    let account = fixture.account().await;
    let mut aliases = (0..).map(|number| address(&format!("alias-{number}@example.org")));
    let alias =
        aliases.find(|alias| router.group_at(alias.slot()) != fixture.group_of(account)).expect("an alias");
    let standby =
        topology.groups[&router.group_at(alias.slot())].standbys.values().next().expect("a standby");
    for primary in (1..=3).map(name) {
        fixture.world.network.cut(&primary, &topology.nodes[standby].name);
    }
    router.alias_add(&by_address(DEMO), alias.clone()).await.expect("added");
    sleep(2 * SECOND).await;
    fixture.lose_primary_site().await;
    assert_eq!(fixture.order_takeover().await, Ok(()));
    fixture.execute_takeover(|| u64::MAX).await;
    let (router, mut deferred) = (fixture.world.router(), 0);
    let found = until("the alias", async || {
        let found = router.resolve(&alias.clone().into(), 0).await;
        assert_ne!(found.as_ref().err(), Some(&RecipientRefusal::Unknown));
        deferred += usize::from(found.is_err());
        found.ok()
    })
    .await;
    assert_eq!((found.account, deferred > 0), (account, true));
    fixture.at_rest().await;
    let unknown = fixture.world.router().resolve(&address("nobody@example.org").into(), 0).await;
    assert_eq!(unknown.err(), Some(RecipientRefusal::Unknown));
}

#[tokio::test(start_paused = true)]
async fn a_jmap_client_is_told_that_its_state_was_lost_and_an_earlier_one_goes_on() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let client = crate::jmap::User::start(&fixture.world).0;
    let [mut early, mut late] = [1, 2].map(|seed| JmapCache::new(client.clone(), Random::new(seed)));
    assert_eq!(Box::pin(early.converge()).await, Ok(()));
    sleep(2 * SECOND).await;
    fixture.world.cut_sites(Cut::Silent);
    fixture.write("lost", 2).await;
    assert_eq!(Box::pin(late.converge()).await, Ok(()));
    fixture.lose_primary_site().await;
    assert_eq!(fixture.order_takeover().await, Ok(()));
    fixture.execute_takeover(|| u64::MAX).await;
    fixture.at_rest().await;
    crate::jmap::User::start(&fixture.world);
    fixture.write("new", 3).await;
    for (cache, has_lost_state) in [(&mut early, false), (&mut late, true)] {
        assert_eq!(Box::pin(cache.converge()).await, Ok(()));
        assert_eq!(cache.lost_states() > 0, has_lost_state);
    }
}

/// With this seed, a pack arrives without its summaries.
#[test]
fn offloading_meets_the_disaster() {
    assert_eq!(run_seed(60, || check_disaster(60, None, false)).err(), None);
}

#[tokio::test(start_paused = true)]
async fn the_address_of_an_account_that_was_lost_is_free() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let (router, topology) = (fixture.world.router(), fixture.topology());
    let standby = topology.groups[&GroupId(1)].standbys.values().next().expect("a standby");
    for primary in (1..=3).map(name) {
        fixture.world.network.cut(&primary, &topology.nodes[standby].name);
    }
    let mut lost = None;
    for user in (0..40).map(|number| format!("new-{number}@example.org")) {
        let account = fixture.world.add_account(&user, PASSWORD).await.expect("an account");
        if fixture.group_of(account) == GroupId(1) && router.group_at(address(&user).slot()) != GroupId(1) {
            lost = Some(user);
        }
    }
    sleep(2 * SECOND).await;
    fixture.lose_primary_site().await;
    assert_eq!(fixture.order_takeover().await, Ok(()));
    fixture.execute_takeover(|| u64::MAX).await;
    fixture.at_rest().await;
    fixture.world.add_account(&lost.expect("one in another group"), PASSWORD).await.expect("added again");
}

/// `TAKEOVER_SEEDS=FIRST..END` runs a campaign.
fn seeds(usual: &str) -> std::ops::Range<u64> {
    let seeds = std::env::var("TAKEOVER_SEEDS").unwrap_or_else(|_| usual.to_owned());
    let (first, end) = seeds.split_once("..").expect("a range");
    first.parse().expect("a number")..end.parse().expect("a number")
}

#[test]
fn a_takeover_keeps_everything_before_the_recovery_point_and_reuses_no_number() {
    let outcomes = Vec::from_iter(seeds("0..6").map(|seed| (seed, run_disaster(seed, None).ok())));
    let failed = Vec::from_iter(outcomes.iter().filter(|(_, lost)| lost.is_none()).map(|(seed, _)| seed));
    assert!(failed.is_empty(), "seeds {failed:?}");
    assert!(outcomes.iter().any(|(_, lost)| *lost > Some(0)), "no disaster has lost anything");
}

#[tokio::test(start_paused = true)]
async fn a_takeover_is_refused_while_the_other_site_answers_or_a_group_has_no_standby() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let assert_refused = async |fixture: &ClusterFixture, cause: &str| {
        let refusal = fixture.order_takeover().await.expect_err(cause);
        assert!(refusal.contains(cause), "{refusal}");
        assert_eq!(fixture.replicas(5).contradiction(), None);
    };
    assert_refused(&fixture, "node-1 still answers").await;
    for primary in (1..=3).map(name) {
        fixture.world.network.cut("node-5", &primary);
    }
    sleep(10 * SECOND).await;
    assert_refused(&fixture, "has heard from it").await;
    fixture.lose_primary_site().await;
    fixture.world.cut_power("node-4").await;
    fixture.world.cut_power("node-6").await;
    assert_refused(&fixture, "has no filled standby of group").await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_missed_the_commit_takes_over_when_it_meets_the_number() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    fixture.lose_primary_site().await;
    let (known, number) = (fixture.topology(), Takeover(fixture.now().seconds()));
    let standbys = known
        .groups
        .iter()
        .skip(1)
        .flat_map(|(id, group)| group.standbys.clone().into_iter().map(|standby| (*id, standby)));
    let plan = TakeoverPlan {
        site: SECOND_SITE.to_owned(),
        nodes: known.nodes_in(SECOND_SITE).collect(),
        voters: standbys.collect(),
        ..TakeoverPlan::default()
    };
    let order = codec::encode_topology(&known.taken_over(&plan, number));
    for replicas in (4..=6).map(|node| fixture.replicas(node)) {
        let stale = replicas.prepare_takeover(order.clone(), known.epoch.0 - 1).await;
        assert_eq!(stale.map(codec::decode_topology), Ok(Ok((*known).clone())));
        assert!(replicas.commit_takeover(number.0).await.is_err());
        assert_eq!(replicas.prepare_takeover(order.clone(), known.epoch.0).await, Ok(Default::default()));
    }
    // A prepared takeover changes nothing, and outlasts a restart.
    fixture.world.cut_power("node-6").await;
    fixture.world.boot("node-6").await.expect("the node boots");
    assert_eq!(fixture.replicas(6).takeover(), Takeover(0));
    sleep(2 * SECOND).await;
    let rival = fixture.order_takeover().await.expect_err("refused");
    assert!(rival.contains("has just begun"), "{rival}");
    (4..=6).for_each(|node| fixture.replicas(node).fence(Contradiction::Superseded(number)));
    fixture.execute_takeover(|| u64::MAX).await;
    fixture.at_rest().await;
    fixture.assert_all_survived().await;
}

#[tokio::test(start_paused = true)]
async fn an_address_that_two_accounts_have_is_recorded_until_one_gives_it_up() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let (router, first) = (fixture.world.router(), fixture.account().await);
    let mut others = (0..).map(|number| format!("other-{number}@example.org"));
    let other = until("an account in the other group", async || {
        let address = others.next()?;
        let account = fixture.world.add_account(&address, PASSWORD).await.ok()?;
        (fixture.group_of(account) != fixture.group_of(first)).then_some(address)
    })
    .await;
    let alias = address("alias@example.org");
    router.alias_add(&by_address(DEMO), alias.clone()).await.expect("added");
    sleep(2 * SECOND).await;
    let standby = name(fixture.standby_node(fixture.group_of(first)));
    (1..=3).for_each(|primary| fixture.world.network.cut(&name(primary), &standby));
    router.alias_remove(&alias).await.expect("removed");
    router.alias_add(&by_address(&other), alias.clone()).await.expect("added");
    sleep(2 * SECOND).await;
    fixture.lose_primary_site().await;
    assert_eq!(fixture.order_takeover().await, Ok(()));
    fixture.execute_takeover(|| u64::MAX).await;
    let recorded = || fixture.topology().sites.reconciliation.duplicates.clone().pop_first();
    let (account, duplicate) = until("the conflict", async || recorded()).await;
    assert_eq!(duplicate.address, alias.as_str());
    let router = fixture.world.router();
    router.alias_remove(&alias).await.expect("removed");
    until("its end", async || recorded().is_none().then_some(())).await;
    assert_eq!(router.resolve(&alias.into(), 0).await.expect("known").account, account);
}
