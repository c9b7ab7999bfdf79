//! After a takeover, the cluster gets the rest from its backup by itself, while its nodes lose power.

use mailstore::UidSet;
use mailstore::domain::DomainName;
use mailstore::message::EmailId;
use mailstore::ports::{MtaDirectory, TenantAdministration};
use mailstore::query::MessageParts;

use super::*;
use crate::delivery::resolve;
use crate::members::{addresses, change_members, members_of};

const NEW: &str = "new@example.net";

impl Disaster {
    /// Returns where each message is, by its EMAILID.
    pub(super) async fn inventory(&self) -> Vec<(EmailId, String, &'static str)> {
        let mut all = Vec::new();
        for (address, _) in &self.accounts {
            let session =
                until("a login", async || self.cluster.world.session(address, PASSWORD).await.ok()).await;
            for mailbox in MAILBOXES {
                let id = everything(&session, mailbox).await.mailbox.id;
                let messages =
                    session.messages(id, UidSet::range(Uid::MIN, Uid::MAX), MessageParts::default()).await;
                all.extend(
                    messages
                        .expect("listed")
                        .iter()
                        .map(|message| (message.record.email_id, address.clone(), mailbox)),
                );
            }
        }
        all.sort();
        all
    }

    /// Gives every account mail, a new one too, that only the primary site and the backup get.
    async fn work_without_the_second_site(&mut self) {
        let world = &self.cluster.world;
        world.cut_sites(Cut::Silent);
        self.accounts.push((NEW.to_owned(), world.add_account(NEW, PASSWORD).await.expect("an account")));
        for (address, _) in &self.accounts {
            let mut session = world.session(address, PASSWORD).await.expect("a login");
            for mailbox in MAILBOXES {
                let message = support::mail(mailbox, address);
                session.append(&support::name(mailbox), &message, no_flags()).await.expect("appended");
            }
        }
        sleep(15 * SECOND).await;
    }

    /// Cuts the power of group 0's leader at a random moment of the next pass. Returns whether there was one.
    async fn interrupt_a_pass(&mut self) -> bool {
        let cluster = &mut self.cluster;
        let earlier = cluster.topology().backup.job.begun;
        while cluster.topology().backup.job.begun == earlier {
            if cluster.topology().backup.forks.is_empty() {
                return false;
            }
            sleep(SECOND / 100).await;
        }
        sleep(Duration::from_millis(self.random.below(250))).await;
        if let Some(leader) = (4..=6).find(|node| cluster.replicas(*node).leads_topology()) {
            cluster.world.cut_power(&name(leader)).await;
            cluster.world.boot(&name(leader)).await.expect("the node boots");
        }
        true
    }
}

/// Returns the number of interrupted passes.
async fn check(seed: u64) -> usize {
    let backup = simulation::backup_in_memory();
    let mut disaster =
        Disaster::with_machines(seed, 1, |machine| machine.backup = Some(backup.clone())).await;
    for _ in 0..10 {
        disaster.step().await;
    }
    disaster.cluster.at_rest().await;
    sleep(15 * SECOND).await;
    disaster.work_without_the_second_site().await;
    let expected = disaster.inventory().await;
    disaster.cluster.lose_primary_site().await;
    assert_eq!(disaster.cluster.order_takeover().await, Ok(()));
    disaster.cluster.execute_takeover(|| u64::MAX / 2).await;
    let mut interruptions = 0;
    while interruptions < 3 && timeout(300 * SECOND, disaster.interrupt_a_pass()).await.expect("a pass") {
        interruptions += 1;
    }
    let router = disaster.cluster.world.router();
    let foreign = DomainName::parse("example.com").expect("a name");
    let caught_up = async {
        while !disaster.cluster.topology().backup.forks.is_empty() {
            sleep(5 * SECOND).await;
            assert_ne!(resolve(&router, NEW).await, Err(RecipientRefusal::Unknown));
            assert_eq!(router.hosts_domain(&foreign).await, Ok(false));
        }
    };
    timeout(300 * SECOND, caught_up).await.expect("the catch-up ends");
    assert_eq!(disaster.inventory().await, expected);
    assert_eq!(disaster.cluster.topology().backup.job.conflicts, 0);
    disaster.read_everything().await;
    interruptions
}

/// The second site misses that one member has left, and that another has come.
async fn check_members(seed: u64) -> Vec<String> {
    let backup = simulation::backup_in_memory();
    let mut disaster =
        Disaster::with_machines(seed, 1, |machine| machine.backup = Some(backup.clone())).await;
    let [owner, leaver, stayer] = [0, 1, 2].map(|number| disaster.accounts[number].0.clone());
    let router = disaster.cluster.world.router();
    // A router learns the feature level with its first call.
    until("the first members", async || {
        router.account_show(&by_address(&owner)).await.ok()?;
        let added = addresses(&[&leaver, &stayer]);
        router.member_change(&by_address(&owner), added, Vec::new()).await.ok()
    })
    .await;
    disaster.cluster.at_rest().await;
    sleep(15 * SECOND).await;
    let world = &disaster.cluster.world;
    world.cut_sites(Cut::Silent);
    world.add_account("joiner@example.org", PASSWORD).await.expect("an account");
    change_members(&router, &owner, &["joiner@example.org"], &[&leaver]).await;
    sleep(15 * SECOND).await;
    disaster.cluster.lose_primary_site().await;
    assert_eq!(disaster.cluster.order_takeover().await, Ok(()));
    disaster.cluster.execute_takeover(|| u64::MAX / 2).await;
    let caught_up = async {
        while !disaster.cluster.topology().backup.forks.is_empty() {
            sleep(5 * SECOND).await;
        }
    };
    timeout(300 * SECOND, caught_up).await.expect("the catch-up ends");
    members_of(&disaster.cluster.world.router(), &owner).await
}

#[test]
fn catch_up_removes_and_adds_members() {
    let expected = ["joiner@example.org active", "user-2@example.org active"].map(str::to_owned);
    assert_eq!(run_seed(1, || check_members(1)), Ok(expected.into()));
}

#[test]
fn an_interrupted_job_brings_back_each_message_once_with_its_id() {
    for seed in seeds("1..2") {
        let interruptions = run_seed(seed, move || check(seed));
        assert!(interruptions.as_ref().is_ok_and(|count| *count > 0), "seed {seed}: {interruptions:?}");
    }
}
