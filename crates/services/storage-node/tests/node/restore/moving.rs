//! A backup while the accounts keep moving between groups.

use std::num::NonZeroU64;
use std::time::Duration;

use futures::TryStreamExt;
use mailstore::flags::NamedFlags;
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::{Backups, RestoreRequest, VerifyStep};
use mailstore::{AccountId, GroupId};
use simulation::{World, WorldOptions, backup_in_memory};
use storage_node::{BackupOptions, BackupService};
use topology::Command;

use super::account_to;
use crate::slots_fixture::until;
use crate::support::{PASSWORD, mail, name};

/// The messages of each account. Saving those of the first takes as long as several moves.
const MESSAGES: [u64; 3] = [60, 1, 1];

/// Moves each account to the next group or the one after it, for ever.
async fn keep_moving(world: &World, accounts: &[AccountId], seed: u32) {
    for round in seed..=u32::MAX {
        for account in accounts {
            let slot = account.slot();
            let from = world.topology().expect("a topology").slots.group_of(slot);
            let begin = Command::BeginSlotMove {
                slots: [slot].into_iter().collect(),
                to: GroupId(1 + (from.0 + round.count_ones() % 2) % 3),
            };
            until("the move begins", async || world.administrator().submit(&begin).await.ok()?.ok()).await;
        }
        until("the moves end", async || world.topology()?.moves.is_empty().then_some(())).await;
    }
}

async fn check_first_backup(seed: u32) {
    let mut world = World::new(&WorldOptions {
        groups: 3,
        has_topology: true,
        has_slot_blocks: true,
        ..WorldOptions::single(seed.into())
    });
    world.boot_all().await.expect("the node boots");
    until("a topology", async || world.topology()).await;
    let mut accounts = Vec::new();
    for (number, messages) in MESSAGES.into_iter().enumerate() {
        let address = format!("user-{number}@example.org");
        accounts.push(world.add_account(&address, PASSWORD).await.expect("an account"));
        let mut session = world.session(&address, PASSWORD).await.expect("a login");
        for message in 0..messages {
            let content = mail(&format!("{number} {message}"), &"text ".repeat(200));
            session.append(&name("INBOX"), &content, NamedFlags::default()).await.expect("appended");
        }
    }
    let options = BackupOptions {
        log_interval: Duration::from_mins(1),
        bytes_per_second_max: NonZeroU64::new(5_000).expect("not zero"),
        ..backup_in_memory()
    };
    let running = world.first_running();
    running.node.enable_backups(options, running.replicas.clone());
    let backups = BackupService::new(&running.node, world.router());
    let back_up_and_restore = async {
        let steps: Vec<_> = backups.back_up(None).await.expect("begun").try_collect().await.expect("saved");
        assert!(
            steps.last().is_some_and(|last| last.is_done && last.failure.is_none()),
            "seed {seed}: {steps:?}"
        );
        let steps: Vec<_> =
            backups.backup_verify(None, None).await.expect("begun").try_collect().await.expect("read");
        assert!(steps.iter().all(|step| matches!(step, VerifyStep::Read(_))), "seed {seed}: {steps:?}");
        for (id, messages) in accounts.iter().zip(MESSAGES) {
            let request = RestoreRequest {
                from: None,
                ..account_to(AccountSelector::Id(*id), Some(&format!("copy-{id}@example.org")))
            };
            let steps: Result<Vec<_>, _> = backups.restore(request).await.expect("begun").try_collect().await;
            let last = steps.as_ref().ok().and_then(|steps| steps.last());
            assert!(
                last.is_some_and(|last| last.failures.is_empty() && last.messages == messages),
                "seed {seed}: {steps:?}"
            );
        }
    };
    tokio::select! {
        biased;
        () = world.with_maintenance(Box::pin(back_up_and_restore)) => {}
        () = keep_moving(&world, &accounts, seed) => unreachable!("the moves go on"),
    }
}

#[tokio::test(start_paused = true)]
async fn first_backup_has_every_account_that_moves_meanwhile() {
    for seed in 2..4 {
        Box::pin(check_first_backup(seed)).await;
    }
}
