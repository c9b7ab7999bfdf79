//! Any sequence of takeovers, recoveries and restores ends with every saved message, once and under its EMAILID, although the backup is
//! away, nodes lose power, and the next disaster does not wait for the catch-up.

use std::sync::Arc;

use accounts::AccountRouter;
use futures::TryStreamExt;
use mailstore::domain::DomainName;
use mailstore::message::EmailId;
use mailstore::ports::backup::{Backups, RestoreDestination, RestoreRequest, RestoreSelection};
use mailstore::ports::{MtaDirectory, SecretChange, SupportAdministration};
use mailstore::{ClusterId, UidSet};
use packs::{Location, Memory};
use storage_node::{BackupOptions, BackupService};

use super::*;
use crate::delivery::resolve;

/// Longer than a change takes to reach the backup.
const SAVED: Duration = Duration::from_secs(15);
const ROUNDS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Loss {
    /// The primary site is lost, and the second one takes over.
    Site,
    /// An old copy of one node's disk is left, and is recovered.
    Quorum,
    /// Only the backup is left, and is restored.
    Everything,
}

/// What becomes of the backup after a takeover or a recovery.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Aftermath {
    /// It stays.
    Available,
    /// It is away for a while.
    Outage,
    /// The operator does without it before it returns.
    GiveUp,
}

struct Story {
    present: Disaster,
    /// Clusters that have not started yet. They are made first, so that all share one clock.
    replacements: Vec<World>,
    backup: Arc<Memory>,
    /// Every message that has reached the backup.
    expected: BTreeSet<(EmailId, String, &'static str)>,
    /// The accounts whose stolen password has been replaced.
    secured: Vec<String>,
}

fn new_world(seed: u64, number: u8, backup: &Arc<Memory>) -> World {
    let mut world = World::new(&WorldOptions {
        seed: seed * 100 + u64::from(number),
        has_slot_blocks: true,
        ..six_machines(2)
    });
    let mut options: BackupOptions = simulation::backup_in_memory();
    options.destination.location = Location::Memory(Arc::clone(backup));
    for name in world.names().to_vec() {
        let machine = world.machine_mut(&name);
        machine.backup = Some(options.clone());
        machine.options.cluster = ClusterId([number; 16]);
    }
    world
}

impl Story {
    async fn begin(seed: u64) -> Self {
        let backup = Arc::default();
        let mut replacements =
            Vec::from_iter((1..).take(ROUNDS + 1).map(|number| new_world(seed, number, &backup)));
        let mut world = replacements.pop().expect("a world");
        world.boot_all().await.expect("the nodes boot");
        let present = Disaster {
            cluster: ClusterFixture { world, written: Vec::new() },
            random: Random::new(seed),
            accounts: Vec::new(),
            messages: BTreeMap::new(),
            seen: BTreeMap::new(),
            owners_move: false,
        };
        let mut story =
            Self { present, replacements, backup, expected: BTreeSet::new(), secured: Vec::new() };
        story.work().await;
        story
    }

    fn world(&self) -> &World {
        &self.present.cluster.world
    }

    /// Returns the name of a running node.
    fn member(&self) -> String {
        let mut names = self.world().names().iter();
        names.find(|name| self.world().running(name).is_some()).expect("a node runs").clone()
    }

    /// Returns the router of a proxy that is ready.
    async fn router(&self) -> AccountRouter {
        let router = self.world().router();
        until("a topology", async || router.topology()?.known().get()).await;
        router
    }

    async fn backups(&self) -> BackupService {
        let running = self.world().running(&self.member()).expect("it runs");
        BackupService::new(&running.node, self.router().await)
    }

    async fn switch_off(&mut self) {
        for name in self.world().names().to_vec() {
            self.present.cluster.world.cut_power(&name).await;
        }
    }

    async fn append(&self, address: &str) {
        let mut session = until("a login", async || self.world().session(address, PASSWORD).await.ok()).await;
        let message = support::mail(&format!("at {:?}", self.present.cluster.now()), address);
        session.append(&inbox(), &message, no_flags()).await.expect("appended");
    }

    /// Adds an account, gives each a message, and waits until the backup has them.
    async fn work(&mut self) {
        let new = format!("user-{}@example.org", self.present.accounts.len());
        let id = self.world().add_account(&new, PASSWORD).await.expect("an account");
        self.present.accounts.push((new, id));
        for (address, _) in &self.present.accounts {
            self.append(address).await;
        }
        self.expected.extend(self.present.inventory().await);
        sleep(SAVED).await;
    }

    /// Leaves the cluster with a source that lacks a new account, some mail, and the securing of a stolen account.
    async fn lose(&mut self, loss: Loss, aftermath: Aftermath) {
        let stolen = format!("stolen-{}@example.org", self.secured.len());
        self.world().add_account(&stolen, PASSWORD).await.expect("an account");
        if loss == Loss::Site {
            self.present.cluster.add_second_site().await;
        }
        // After a takeover, each node first has to get all groups.
        if self.present.cluster.running().count() > 1 {
            self.present.cluster.at_rest().await;
        }
        sleep(SAVED).await;
        let survivor = self.member();
        let copy = self.world().machine(&survivor).disk.snapshot();
        if loss == Loss::Site {
            self.world().cut_sites(Cut::Silent);
        }
        let password = Some(SecretChange::password("not the thief's".to_owned()));
        self.router().await.account_secure(&by_address(&stolen), password).await.expect("secured");
        self.secured.push(stolen);
        self.work().await;
        self.backup.set_away(aftermath != Aftermath::Available);
        match loss {
            Loss::Site => {
                let cluster = &mut self.present.cluster;
                cluster.lose_primary_site().await;
                assert_eq!(cluster.order_takeover().await, Ok(()));
                cluster.execute_takeover(|| u64::MAX / 2).await;
            }
            Loss::Quorum => {
                self.switch_off().await;
                let world = &mut self.present.cluster.world;
                world.machine_mut(&survivor).disk = copy;
                Box::pin(world.recover(&survivor)).await;
                world.boot(&survivor).await.expect("the survivor boots");
            }
            Loss::Everything => self.restore_into_new_cluster().await,
        }
    }

    async fn restore_into_new_cluster(&mut self) {
        let lost = self.present.cluster.topology().cluster;
        self.switch_off().await;
        self.backup.set_away(false);
        self.present.cluster.world = self.replacements.pop().expect("a world for each round");
        self.present.cluster.world.boot_all().await.expect("the nodes boot");
        self.router().await;
        self.present.cluster.at_rest().await;
        let request = RestoreRequest {
            from: Some(lost),
            groups: None,
            accounts: RestoreSelection::Missing,
            at: None,
            mailbox: None,
            uids: UidSet::new(),
            destination: RestoreDestination::Original,
            is_dry_run: false,
        };
        let steps = self.backups().await.restore(request).await.expect("a restore");
        let steps: Vec<_> = steps.try_collect().await.expect("it ends");
        assert!(steps.iter().all(|step| step.failures.is_empty()), "{steps:?}");
    }

    /// Checks that no address in the backup is refused, and that users can send.
    async fn assert_nothing_bounces(&self) {
        let router = self.router().await;
        for (address, _) in &self.present.accounts {
            assert_ne!(resolve(&router, address).await, Err(RecipientRefusal::Unknown), "{address}");
        }
        let foreign = DomainName::parse("example.com").expect("a name");
        assert_eq!(router.hosts_domain(&foreign).await, Ok(false));
    }

    /// Serves without the backup, until that returns.
    async fn sit_out(&mut self, aftermath: Aftermath) {
        let oldest = self.present.accounts[0].clone();
        self.append(&oldest.0).await;
        sleep(SAVED).await;
        self.assert_nothing_bounces().await;
        let all = std::mem::replace(&mut self.present.accounts, vec![oldest]);
        self.expected.extend(self.present.inventory().await);
        self.present.accounts = all;
        if aftermath == Aftermath::GiveUp {
            self.backups().await.backup_give_up().await.expect("given up");
        }
        self.backup.set_away(false);
    }

    /// Waits for the catch-up, whose first pass loses its node.
    async fn catch_up(&mut self) {
        let is_merging = |story: &Self| {
            let job = story.present.cluster.topology().backup.job;
            job.begun > job.ended
        };
        let begins = async {
            while !is_merging(self) {
                sleep(SECOND / 100).await;
            }
        };
        timeout(300 * SECOND, begins).await.expect("a pass begins by itself");
        sleep(Duration::from_millis(self.present.random.below(250))).await;
        let node = self.member();
        let world = &mut self.present.cluster.world;
        world.cut_power(&node).await;
        world.boot(&node).await.expect("the node boots");
        let ends = async {
            while !self.present.cluster.topology().backup.forks.is_empty() {
                sleep(5 * SECOND).await;
                self.assert_nothing_bounces().await;
            }
        };
        timeout(300 * SECOND, ends).await.expect("the catch-up ends");
    }

    async fn assert_complete(&self) {
        assert_eq!(self.present.inventory().await, Vec::from_iter(self.expected.iter().cloned()));
        for address in &self.secured {
            let thief = self.world().session(address, PASSWORD).await.map(drop);
            assert_eq!(thief, Err(mailstore::StoreError::Unauthorized), "{address}");
        }
    }
}

async fn play(seed: u64) {
    let mut story = Story::begin(seed).await;
    let mut is_new = true;
    let mut losses = [Loss::Site, Loss::Quorum, Loss::Everything]
        .into_iter()
        .cycle()
        .skip(usize::try_from(seed % 3).expect("small"));
    for _ in 0..ROUNDS {
        let random = &mut story.present.random;
        let aftermaths = [Aftermath::Available, Aftermath::Outage, Aftermath::GiveUp];
        let aftermath = *random.pick(&aftermaths).expect("not empty");
        let is_lost_again = random.chance(25);
        // Only a cluster that has all its machines can add a second site.
        let loss = losses.next().filter(|loss| is_new || *loss != Loss::Site).unwrap_or(Loss::Quorum);
        Box::pin(story.lose(loss, aftermath)).await;
        is_new = loss == Loss::Everything;
        if !is_new {
            if aftermath != Aftermath::Available {
                story.sit_out(aftermath).await;
            }
            // The backup has the new history, but perhaps not yet the merged one.
            if is_lost_again && aftermath == Aftermath::Available {
                sleep(Duration::from_millis(story.present.random.below(3000))).await;
                Box::pin(story.restore_into_new_cluster()).await;
                is_new = true;
            } else {
                story.catch_up().await;
            }
        }
        story.assert_complete().await;
    }
}

#[test]
fn every_saved_message_returns_once_after_any_disasters() {
    let failures = Vec::from_iter(
        seeds("0..3").filter_map(|seed| Some((seed, run_seed(seed, move || play(seed)).err()?))),
    );
    assert_eq!(failures, []);
}
