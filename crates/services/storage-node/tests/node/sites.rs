//! A second site: it receives everything, nobody waits for it, and what depends on it stops when the link does.

mod takeover;

use std::time::Duration;

use consensus::NodeId;
use mailstore::ports::{AclChange, Administration, TenantAdministration};
use mailstore::rights::Rights;
use mailstore::transfer::{NewTransfer, TransferCommand, TransferKind};
use mailstore::undelete::DeletedQuery;
use mailstore::{AccountId, GroupId, Reply, Uid};
use simulation::{Cut, SECOND_SITE, World, WorldOptions};
use tokio::time::sleep;
use topology::{Command, DEFAULT_SITE, NodeState, SiteChange};

use crate::cluster_fixture::ClusterFixture;
use crate::members::{SUPPORT, change_members, shared_account};
use crate::offload::noise;
use crate::slots_fixture::{name, until};
use crate::support::{DEMO, PASSWORD, address, by_address, everything, inbox, mailbox_id, no_flags};

const SECOND: Duration = Duration::from_secs(1);

fn change(change: fn(String) -> SiteChange, site: &str) -> Command {
    Command::ChangeSites(change(site.to_owned()))
}

/// Returns the options of three founders and three spares.
pub(crate) fn six_machines(groups: u32) -> WorldOptions {
    WorldOptions { machines: 6, founders: 3, groups, has_topology: true, ..WorldOptions::single(1) }
}

impl ClusterFixture {
    /// Returns a cluster with two groups and some mail, whose second site has no nodes yet.
    async fn with_spares() -> Self {
        let mut world = World::new(&WorldOptions { has_slot_blocks: true, ..six_machines(2) });
        for name in world.names().to_vec() {
            world.machine_mut(&name).options.node.undelete.retention = Some(Duration::from_hours(24));
        }
        world.boot_all().await.expect("the nodes boot");
        world.add_account(DEMO, PASSWORD).await.expect("an account");
        let mut fixture = Self { world, written: Vec::new() };
        fixture.write_bodies(3).await;
        fixture
    }

    async fn with_two_sites() -> Self {
        let mut fixture = Self::with_spares().await;
        fixture.add_second_site().await;
        fixture
    }

    async fn join_second_site(&mut self, node: u64) {
        self.world.machine_mut(&name(node)).options.site = Some(SECOND_SITE.to_owned());
        let placement = self.world.join(&name(node)).await.expect("joined");
        self.world.machine_mut(&name(node)).initial_placement = Some(placement);
        self.world.boot(&name(node)).await.expect("the node boots");
    }

    /// Makes a second site of the spares, and waits until it is filled.
    pub(crate) async fn add_second_site(&mut self) {
        self.add_second_site_with(1).await;
    }

    async fn add_second_site_with(&mut self, standbys: u32) {
        for node in 4..=6 {
            self.join_second_site(node).await;
        }
        self.at_rest().await;
        assert_eq!(
            self.submit(&Command::ChangeSites(SiteChange::AddWith(SECOND_SITE.to_owned(), standbys)), false)
                .await,
            Ok(())
        );
        self.at_rest().await;
    }

    /// Appends messages that are too large for the log, and returns the longest time that one took.
    async fn write_bodies(&mut self, count: usize) -> Duration {
        let session = async || self.world.session(DEMO, PASSWORD).await.ok();
        let (mut session, mut longest) = (until("a login succeeds", session).await, Duration::ZERO);
        for _ in 0..count {
            let (data, began) = (noise(self.written.len() as u64, 70_000), tokio::time::Instant::now());
            session.append(&inbox(), &data, no_flags()).await.expect("appended");
            longest = longest.max(began.elapsed());
            self.written.push(data);
        }
        longest
    }

    fn group_of(&self, account: AccountId) -> GroupId {
        self.topology().slots.group_of(account.slot())
    }

    async fn account(&self) -> AccountId {
        self.world.router().account_show(&by_address(DEMO)).await.expect("shown").account.id
    }

    fn standby_node(&self, group: GroupId) -> u64 {
        self.topology().groups[&group].standbys.values().next().expect("a standby").0
    }

    fn lag(&self, node: u64, group: GroupId) -> Duration {
        self.replicas(node).recovery_point(group).expect("a recovery point").age()
    }

    /// Asserts that the standby of the account's group has the body of every acknowledged message.
    async fn assert_standby_has_bodies(&self) {
        use replicas::Content;

        let group = self.group_of(self.account().await);
        let standby = self.world.running(&name(self.standby_node(group))).expect("running");
        let session = self.world.session(DEMO, PASSWORD).await.expect("a login");
        let mailbox = everything(&session, "INBOX").await.mailbox.id;
        let all = mailstore::UidSet::range(Uid::MIN, Uid::MAX);
        let messages = session.messages(mailbox, all, Default::default()).await.expect("listed");
        let held = messages.iter().filter(|message| standby.content.has(group, message.record.blob));
        assert_eq!(held.count(), self.written.len());
    }
}

#[tokio::test(start_paused = true)]
async fn no_append_waits_for_a_stalled_link_and_a_snapshot_heals_it() {
    for cut in [Cut::Silent, Cut::Refused] {
        let mut fixture = ClusterFixture::with_two_sites().await;
        fixture.assert_standby_has_bodies().await;
        let usual = fixture.write_bodies(10).await;
        fixture.world.cut_sites(cut);
        let stalled = fixture.write_bodies(10).await;
        assert!(stalled <= usual * 2, "{stalled:?} against {usual:?}");
        // Far more than the log keeps.
        fixture.write("during the outage", 100).await;
        sleep(900 * SECOND).await;
        fixture.world.join_sites();
        fixture.at_rest().await;
        fixture.assert_standby_has_bodies().await;
    }
}

#[tokio::test(start_paused = true)]
async fn both_sites_know_the_recovery_point_without_the_other_and_after_a_restart() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let (group, outage) = (GroupId(1), 100 * SECOND);
    let nodes = [1, fixture.standby_node(group)];
    fixture.world.cut_sites(Cut::Silent);
    sleep(outage).await;
    for node in nodes {
        fixture.world.cut_power(&name(node)).await;
        fixture.world.boot(&name(node)).await.expect("the node boots");
        let lag = fixture.lag(node, group);
        assert!(outage <= lag && lag < outage + 15 * SECOND, "node {node}: {lag:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_withheld_body_counts_as_lag() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let group = fixture.group_of(fixture.account().await);
    let standby = fixture.standby_node(group);
    fixture.world.network.withhold_content(&name(standby));
    fixture.write_bodies(1).await;
    sleep(120 * SECOND).await;
    assert!(fixture.lag(standby, group) >= 120 * SECOND);
    assert!(fixture.lag(1, GroupId(0)) < 3 * SECOND);
    let refusal = fixture.submit(&change(SiteChange::SwitchOver, SECOND_SITE), true).await;
    assert!(refusal.as_ref().is_err_and(|refusal| refusal.contains("is behind")), "{refusal:?}");
    fixture.world.network.heal();
    fixture.at_rest().await;
    fixture.assert_standby_has_bodies().await;
}

#[tokio::test(start_paused = true)]
async fn a_revocation_waits_for_the_standby_but_not_for_one_that_is_behind() {
    let fixture = ClusterFixture::with_two_sites().await;
    let (router, account) = (fixture.world.router(), by_address(DEMO));
    let time_to_suspend = async || {
        router.account_suspend(&account, false).await.expect("resumed");
        let began = tokio::time::Instant::now();
        router.account_suspend(&account, true).await.expect("suspended");
        began.elapsed()
    };
    assert!(time_to_suspend().await < SECOND);
    fixture.world.cut_sites(Cut::Silent);
    let waited = time_to_suspend().await;
    assert!(2 * SECOND <= waited && waited < 3 * SECOND, "{waited:?}");
    sleep(5 * SECOND).await;
    assert!(time_to_suspend().await < SECOND);
}

#[tokio::test(start_paused = true)]
async fn removing_a_member_waits_for_the_standby() {
    let fixture = ClusterFixture::with_two_sites().await;
    let router = fixture.world.router();
    let test = async {
        tokio::task::yield_now().await;
        router.shared_account_add(shared_account(SUPPORT, &[DEMO])).await.expect("an account");
        sleep(5 * SECOND).await;
        fixture.world.cut_sites(Cut::Silent);
        let began = tokio::time::Instant::now();
        change_members(&router, SUPPORT, &[], &[DEMO]).await;
        assert!(began.elapsed() >= 2 * SECOND, "{:?}", began.elapsed());
    };
    fixture.world.with_maintenance(Box::pin(test)).await;
}

#[tokio::test(start_paused = true)]
async fn a_move_between_groups_keeps_its_originals_unless_the_standby_has_the_arrival() {
    for is_cut in [false, true] {
        let fixture = ClusterFixture::with_two_sites().await;
        let (world, group) = (&fixture.world, fixture.group_of(fixture.account().await));
        let mut others = (0..).map(|number| format!("other-{number}@example.org"));
        let other = until("an account in the other group", async || {
            let address = others.next()?;
            let account = world.add_account(&address, PASSWORD).await.expect("an account");
            (fixture.group_of(account) != group).then_some(address)
        });
        let (to, from, router) = (by_address(&other.await), by_address(DEMO), world.router());
        let grant =
            AclChange { mailbox: inbox(), to: Some(address(DEMO)), rights: Some(Rights::ALL), denied: None };
        world.with_maintenance(router.acl_set(&to, grant)).await.expect("granted");
        let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
        let own_move = NewTransfer {
            kind: TransferKind::Move,
            mailbox: mailbox_id(&session, "INBOX").await,
            uids: mailstore::UidSet::range(Uid::MIN, Uid::MAX),
            to: router.select(&to).await.expect("an account"),
            target: inbox(),
            sender: Some(session.caller.owner),
            requires_all: false,
        };
        if is_cut {
            world.cut_sites(Cut::Silent);
        }
        let begun =
            session.submit(mailstore::command::Command::Transfer(TransferCommand::Begin(own_move))).await;
        let Ok(Reply::TransferBegun(begun)) = begun else { panic!("{begun:?}") };
        let number = begun.number;
        let arrived = async || router.transfer_arrived(&from, number).await.ok()?.then_some(());
        world.with_maintenance(until("the messages arrive", arrived)).await;
        let kept = router.deleted_list(&from, &DeletedQuery::default()).await.expect("a list");
        assert_eq!(kept.messages, if is_cut { 3 } else { 0 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_slot_move_waits_for_the_second_site_and_blocks_nobody() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let account = fixture.account().await;
    let from = fixture.group_of(account);
    let to = GroupId(3 - from.0);
    fixture.world.cut_sites(Cut::Silent);
    fixture.impose(&Command::BeginSlotMove { slots: [account.slot()].into_iter().collect(), to }).await;
    for _ in 0..30 {
        assert!(fixture.write_bodies(1).await < SECOND / 2);
        sleep(SECOND).await;
    }
    assert_eq!(fixture.group_of(account), from);
    fixture.world.join_sites();
    fixture.at_rest().await;
    assert_eq!(fixture.group_of(account), to);
    fixture.assert_standby_has_bodies().await;
    fixture.assert_nothing_lost().await;
}

#[tokio::test(start_paused = true)]
async fn a_swap_ends_although_a_committed_slot_move_waits_for_its_standbys() {
    let mut fixture = ClusterFixture::with_spares().await;
    fixture.add_second_site_with(3).await;
    let account = fixture.account().await;
    let to = GroupId(3 - fixture.group_of(account).0);
    fixture.impose(&Command::BeginSlotMove { slots: [account.slot()].into_iter().collect(), to }).await;
    while fixture.group_of(account) != to {
        sleep(SECOND / 1000).await;
    }
    // The link fails for a moment, so the move is not closed before the swap begins.
    fixture.world.cut_sites(Cut::Silent);
    fixture.impose(&change(SiteChange::SwitchOver, SECOND_SITE)).await;
    fixture.impose(&Command::ChangeStandbys(to, topology::StandbyChange::Promote)).await;
    assert!(fixture.topology().groups[&to].is_swapping() && !fixture.topology().moves.is_empty());
    fixture.world.join_sites();
    fixture.at_rest().await;
    fixture.assert_nothing_lost().await;
}

#[tokio::test(start_paused = true)]
async fn after_a_switchover_the_old_site_is_not_needed_and_can_take_over_again() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    for (site, old_nodes) in [(SECOND_SITE, 1..=3), (DEFAULT_SITE, 4..=6)] {
        assert_eq!(fixture.submit(&change(SiteChange::SwitchOver, site), false).await, Ok(()));
        fixture.write_bodies(5).await;
        fixture.at_rest().await;
        for node in old_nodes.clone() {
            fixture.world.cut_power(&name(node)).await;
        }
        fixture.write_bodies(2).await;
        fixture.assert_nothing_lost().await;
        for node in old_nodes {
            fixture.world.boot(&name(node)).await.expect("the node boots");
        }
        fixture.at_rest().await;
        fixture.assert_standby_has_bodies().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_standby_is_refilled_in_its_own_site() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    let lost = fixture.standby_node(fixture.group_of(fixture.account().await));
    fixture.world.cut_power(&name(lost)).await;
    assert_eq!(fixture.submit(&Command::SetNodeState(NodeId(lost), NodeState::Lost), false).await, Ok(()));
    fixture.at_rest().await;
    fixture.assert_standby_has_bodies().await;
}

#[tokio::test(start_paused = true)]
async fn a_change_that_could_not_succeed_is_refused_with_its_cause() {
    let mut fixture = ClusterFixture::with_spares().await;
    let assert_refused = async |fixture: &ClusterFixture, command: Command, cause: &str| {
        let before = fixture.topology().sites.clone();
        let refusal = fixture.submit(&command, true).await.expect_err(cause);
        assert!(refusal.contains(cause), "{refusal}");
        assert_eq!(fixture.topology().sites, before);
    };
    fixture.join_second_site(4).await;
    fixture.at_rest().await;
    assert_refused(&fixture, change(SiteChange::Add, "secnod"), "second (not added)").await;
    assert_refused(&fixture, change(SiteChange::Add, SECOND_SITE), "needs 3 active nodes").await;
    for node in [5, 6] {
        fixture.join_second_site(node).await;
    }
    for node in 4..=6 {
        fixture.world.network.withhold_content(&name(node));
    }
    fixture.at_rest().await;
    assert_eq!(fixture.submit(&change(SiteChange::Add, SECOND_SITE), false).await, Ok(()));
    sleep(30 * SECOND).await;
    assert_refused(&fixture, change(SiteChange::SwitchOver, SECOND_SITE), "is not filled").await;
}
