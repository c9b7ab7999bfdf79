//! Restores from a backup in a temporary directory.

mod cost;
mod domains;
mod history;
mod identity;
mod logins;
mod members;
mod moving;
mod offloaded;
mod removed;
mod repeated;
mod rows;
mod same_site;
mod targets;
mod unreadable;

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use backup::{BackupLocation, Destination, Retention};
use futures::TryStreamExt;
use mailstore::account::Account;
use mailstore::command::MessageCommand;
use mailstore::flags::SystemFlag;
use mailstore::ports::backup::{
    BackupRequest, Backups, RestoreDestination, RestoreProgress, RestoreRequest, RestoreSelection,
};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::time::Timestamp;
use mailstore::{AccountId, ClusterId, StoreError, UidSet};
use simulation::{Session, SimBucket, World, WorldOptions};
use storage_node::{BackupOptions, BackupService};
use tempfile::TempDir;
use topology::{Epoch, Topology};

use crate::filtering::filter;
use crate::outgoing::FakeSmarthost;
use crate::support::{PASSWORD, address, by_address, flagged, mail, mailbox_id, name};

const DAY: Duration = Duration::from_hours(24);
/// The cluster of [`Site::new`].
const FIRST: ClusterId = ClusterId([1; 16]);

/// A single node with backups.
struct Site {
    world: World,
    backups: BackupService,
    directory: Arc<TempDir>,
}

impl Site {
    async fn new() -> Self {
        Self::start(1, Arc::new(tempfile::tempdir().expect("a directory"))).await
    }

    /// Backs this site up, and returns an empty one with the same destination.
    async fn replace(&self) -> Self {
        self.back_up().await;
        Self::start(2, Arc::clone(&self.directory)).await
    }

    async fn start(number: u8, directory: Arc<TempDir>) -> Self {
        Self::start_with(number, directory, None).await
    }

    async fn start_with(number: u8, directory: Arc<TempDir>, bucket: Option<&SimBucket>) -> Self {
        Self::boot(number, directory, bucket, false).await
    }

    async fn boot(
        number: u8,
        directory: Arc<TempDir>,
        bucket: Option<&SimBucket>,
        needs_backup: bool,
    ) -> Self {
        Self::boot_adjusted(number, directory, bucket, |world| {
            if let Some(offload) = &mut world.machine_mut("node-1").options.node.offload {
                offload.needs_backup = needs_backup;
            }
        })
        .await
    }

    async fn boot_adjusted(
        number: u8,
        directory: Arc<TempDir>,
        bucket: Option<&SimBucket>,
        adjust: impl FnOnce(&mut World),
    ) -> Self {
        let mut world = World::new(&WorldOptions {
            groups: 2,
            has_topology: bucket.is_some(),
            ..WorldOptions::single(number.into())
        });
        world.machine_mut("node-1").options.node.undelete.retention = Some(DAY);
        world.send_through(&(Arc::new(FakeSmarthost::default()) as _));
        world.filter_deliveries(&(filter(&[]) as _));
        if let Some(bucket) = bucket {
            crate::offload::enable(&mut world.machine_mut("node-1").options, bucket);
        }
        adjust(&mut world);
        world.boot_all().await.expect("the node boots");
        if bucket.is_some() {
            crate::offload::claimed(&world).await;
        }
        let (running, slots) = (world.first_running(), world.layout().slots().clone());
        let topology = running.replicas.placement().initial_topology(ClusterId([number; 16]), slots, 1);
        running.replicas.topology_cache().learn(Topology { epoch: Epoch(1), ..topology });
        let options = BackupOptions {
            destination: Destination {
                location: BackupLocation::Directory(directory.path().join("backups")),
                key: None,
                encrypts_disk: false,
                data_dir: directory.path().to_owned(),
            },
            interval: DAY,
            log_interval: Duration::from_secs(1),
            retention: Retention { pitr_window: DAY, daily: 1, weekly: 0, monthly: 0 },
            bytes_per_second_max: NonZeroU64::MAX,
            has_identity_source: false,
        };
        running.node.enable_backups(options, running.replicas.clone());
        let backups = BackupService::new(&running.node, world.router());
        Self { world, backups, directory }
    }

    /// Makes a backup run the first time, and later saves only the log. The scheduler's thread would stop the paused clock.
    async fn back_up(&self) {
        // Only a leader makes a run, so wait for the elections.
        let router = self.world.router();
        for group in router.groups() {
            let request = BackupRequest { since: Timestamp(0), account: None };
            router.save_group(group, request).await.expect("a leader");
        }
        self.world.first_running().node.flush_backups(DAY).await;
        tokio::time::advance(Duration::from_secs(1)).await;
    }

    /// Returns the last step of each account.
    async fn restore(&self, request: RestoreRequest) -> Result<Vec<RestoreProgress>, StoreError> {
        let mut steps: Vec<RestoreProgress> = self.backups.restore(request).await?.try_collect().await?;
        steps.retain(|step| step.is_done);
        Ok(steps)
    }

    /// Runs a restore that must succeed, and returns how many messages it stored.
    async fn stored_by(&self, request: RestoreRequest) -> u64 {
        let steps = self.restore(request).await.expect("restored");
        assert!(steps.iter().all(|step| step.failures.is_empty()), "{steps:?}");
        steps.iter().map(|step| step.messages).sum()
    }

    async fn session(&self, address: &str) -> Session {
        self.world.session(address, PASSWORD).await.expect("a login")
    }

    /// Creates an account that has the same message, flagged as deleted, in each of these mailboxes.
    async fn add(&self, address: &str, mailboxes: &[&str]) -> AccountId {
        tokio::time::advance(Duration::from_secs(1)).await;
        let id = self.world.add_account(address, PASSWORD).await.expect("an account");
        let (mut session, content) = (self.session(address).await, mail("Private", &id.to_string()));
        for mailbox in mailboxes {
            session.append(&name(mailbox), &content, flagged(SystemFlag::Deleted)).await.expect("appended");
        }
        id
    }

    async fn expunge(&self, address: &str, mailbox: &str) {
        let mut session = self.session(address).await;
        let mailbox = mailbox_id(&session, mailbox).await;
        session.change(MessageCommand::Expunge { mailbox, uids: None }).await.expect("expunged");
    }

    async fn purge(&self, address: &str) {
        self.world.router().account_remove(&by_address(address), Some(Duration::ZERO)).await.expect("purged");
    }

    async fn account(&self, id: AccountId) -> Option<Account> {
        let info = self.world.router().account_show(&AccountSelector::Id(id)).await;
        info.ok().map(|info| info.account)
    }

    async fn holder(&self, of: &str) -> Option<AccountId> {
        let holder = self.world.router().address_holder(&address(of)).await;
        holder.expect("a response")
    }

    /// Returns the mailbox of each message of an account.
    async fn places(&self, address: &str) -> Vec<String> {
        let tree = self.world.router().mailbox_list(&by_address(address)).await.expect("an account");
        let mailboxes = tree.entries.into_iter().filter_map(|entry| entry.mailbox);
        mailboxes.flat_map(|mailbox| vec![mailbox.name.to_string(); mailbox.messages as usize]).collect()
    }
}

fn all_accounts() -> RestoreRequest {
    RestoreRequest {
        from: Some(FIRST),
        groups: None,
        accounts: RestoreSelection::Missing,
        at: None,
        mailbox: None,
        uids: UidSet::new(),
        destination: RestoreDestination::Separate,
        is_dry_run: false,
    }
}

fn account_to(account: AccountSelector, to: Option<&str>) -> RestoreRequest {
    RestoreRequest { accounts: RestoreSelection::One(account, to.map(address)), ..all_accounts() }
}

fn account(address: &str) -> RestoreRequest {
    account_to(by_address(address), None)
}
