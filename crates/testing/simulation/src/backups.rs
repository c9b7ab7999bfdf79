//! Backs a cluster up throughout a run, restores an account during its faults, and every account afterwards.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use backup::{BackupLocation, Destination, Retention};
use futures::TryStreamExt;
use mailstore::address::Address;
use mailstore::flags::NamedFlags;
use mailstore::name::MailboxName;
use mailstore::ports::backup::{
    BackupFault, Backups, RestoreDestination, RestoreRequest, RestoreSelection, VerifyStep,
};
use mailstore::ports::{AccountSelector, Administration, Mail, SecretChange};
use mailstore::query::MailboxRef;
use mailstore::{BlobId, ModSeq, StoreError, Uid, UidSet};
use storage_node::{BackupOptions, BackupService};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::fixture::{Fixture, PASSWORD};
use crate::history::Check;
use crate::world::World;

/// An account that does not change, so that a restore at any time must equal it.
const ARCHIVE: &str = "archive@example.org";
const ARCHIVED_MESSAGES: usize = 4;
/// Each restore creates an account, and so causes another split.
const RESTORES_MAX: usize = 2;
/// A restore begins while slots move, or else after this pause.
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// Longer than a backup pauses after a failure.
pub(crate) const SAVE_TIME: Duration = Duration::from_secs(140);

/// The flags and the content of an account's messages, by mailbox and UID.
type Dump = BTreeMap<(MailboxName, Uid), (NamedFlags, Option<BlobId>)>;

/// Returns the options of a backup to a new destination, which their clones share.
#[must_use]
pub fn backup_in_memory() -> BackupOptions {
    let day = Duration::from_hours(24);
    BackupOptions {
        destination: Destination {
            location: BackupLocation::Memory(Arc::default()),
            key: None,
            encrypts_disk: false,
            data_dir: "/".into(),
        },
        interval: day,
        log_interval: Duration::from_secs(1),
        retention: Retention { pitr_window: day, daily: 1, weekly: 0, monthly: 0 },
        bytes_per_second_max: NonZeroU64::MAX,
        has_identity_source: false,
    }
}

/// The restores of a run.
#[derive(Default)]
pub(crate) struct Restores {
    /// Each yields the address of its copy, if it has reported success.
    running: JoinSet<Result<Address, StoreError>>,
    begun: usize,
    /// `None` until the archive is in the backup.
    last: Option<Instant>,
}

impl Restores {
    pub(crate) fn enable(world: &mut World) -> Self {
        let options = backup_in_memory();
        for name in world.names().to_vec() {
            world.machine_mut(&name).backup = Some(options.clone());
        }
        Self::default()
    }

    /// Creates the archive, and backs it up.
    pub(crate) async fn begin(&mut self, world: &World) -> Result<(), StoreError> {
        world.add_account(ARCHIVE, PASSWORD).await?;
        let mut session = world.session(ARCHIVE, PASSWORD).await?;
        for number in 0..ARCHIVED_MESSAGES {
            let message = format!("Subject: {number}\r\n\r\nKept.\r\n");
            session.append(&MailboxName::inbox(), message.as_bytes(), NamedFlags::default()).await?;
        }
        back_up(world).await?;
        self.last = Some(Instant::now());
        Ok(())
    }

    /// Begins a restore of the archive, if one is due.
    pub(crate) fn tend(&mut self, world: &World, are_slots_moving: bool) {
        let pause = if are_slots_moving { PAUSE_MAX / 4 } else { PAUSE_MAX };
        if self.begun < RESTORES_MAX
            && self.last.is_some_and(|last| last.elapsed() >= pause)
            && let Ok(service) = service(world)
        {
            self.begun += 1;
            self.last = Some(Instant::now());
            self.running.spawn(restore(service, archive(), self.begun));
        }
    }

    /// Checks a cluster that has been at rest for [`SAVE_TIME`]. The schedule must have saved everything.
    pub(crate) async fn verify(mut self, fixture: &Fixture) -> Result<(), StoreError> {
        let world = &fixture.world;
        let steps: Vec<_> = service(world)?.backup_verify(None, None).await?.try_collect().await?;
        for step in steps {
            if let VerifyStep::Fault(fault @ BackupFault::Account { at: None, .. }) = step {
                fixture
                    .history
                    .lock()
                    .violation(Check::Durable, format!("the backup is incomplete: {fault:?}"));
            }
        }
        let mut copies = Vec::new();
        while let Some(restored) = self.running.join_next().await {
            fixture.history.lock().log(format!("restore during the faults: {restored:?}"));
            copies.extend(restored.expect("invariant: no panic").ok().map(|copy| (archive(), copy)));
        }
        for original in fixture.accounts().map(|account| fixture.address(account)) {
            copies.push((original.clone(), restore(service(world)?, original, 0).await?));
        }
        for (original, copy) in copies {
            let expected = dump(world, &original).await?;
            let selector = AccountSelector::Address(copy.clone());
            world.router().account_set_secret(&selector, SecretChange::password(PASSWORD)).await?;
            let found = dump(world, &copy).await?;
            if found != expected {
                let text = format!("{copy} was restored with {found:?}, but its original has {expected:?}");
                fixture.history.lock().violation(Check::Durable, text);
            }
        }
        Ok(())
    }
}

fn archive() -> Address {
    Address::parse(ARCHIVE).expect("invariant: an address")
}

/// Returns the service of a running node that has replicas.
fn service(world: &World) -> Result<BackupService, StoreError> {
    let mut nodes = world.names().iter().filter_map(|name| world.running(name));
    let member = nodes.find(|running| running.replicas.placement().here().next().is_some());
    Ok(BackupService::new(&member.ok_or(StoreError::unavailable("no node runs"))?.node, world.router()))
}

/// Performs a run of every group.
async fn back_up(world: &World) -> Result<(), StoreError> {
    let steps: Vec<_> = service(world)?.back_up(None).await?.try_collect().await?;
    let failure = steps.into_iter().find_map(|step| step.failure);
    failure.map_or(Ok(()), |failure| Err(StoreError::Internal(failure)))
}

/// Restores an account under a new address, which it returns.
async fn restore(service: BackupService, original: Address, number: usize) -> Result<Address, StoreError> {
    let copy = Address::parse(&format!("copy-{number}-{original}")).expect("invariant: an address");
    let request = RestoreRequest {
        from: None,
        groups: None,
        accounts: RestoreSelection::One(AccountSelector::Address(original), Some(copy.clone())),
        at: None,
        mailbox: None,
        uids: UidSet::new(),
        destination: RestoreDestination::Original,
        is_dry_run: false,
    };
    let mut steps: Vec<_> = service.restore(request).await?.try_collect().await?;
    match steps.pop() {
        Some(last) if last.is_done && last.failures.is_empty() && last.lost + last.refused == 0 => Ok(copy),
        last => Err(StoreError::Internal(format!("the restore ended with {last:?}"))),
    }
}

async fn dump(world: &World, address: &Address) -> Result<Dump, StoreError> {
    let session = world.session(address.as_str(), PASSWORD).await?;
    let tree = session.router.mailbox_tree(&session.caller, None).await?;
    let mut dump = Dump::new();
    for mailbox in tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref()) {
        for message in session.changes(MailboxRef::Id(mailbox.id), ModSeq::ZERO).await?.changed {
            let content = session.content(mailbox.id, message.uid).await?;
            let mut flags = mailbox.named_flags(message.flags);
            flags.keywords.sort_by_key(|keyword| keyword.as_str().to_owned());
            dump.insert((mailbox.name.clone(), message.uid), (flags, content.as_deref().map(BlobId::of)));
        }
    }
    Ok(dump)
}
