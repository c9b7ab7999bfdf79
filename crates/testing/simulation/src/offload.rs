//! Offloads mail continuously during a cluster run, and checks the rules in docs/internals/offloading.md.
//!
//! That reads return the right bytes or an error is checked by the clients.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use futures::TryStreamExt;
use mailstore::command::Subject;
use mailstore::offload::{BodyName, Pack, PackState};
use mailstore::ports::Administration;
use mailstore::ports::offload::OffloadTask;
use mailstore::{AccountId, BlobId, GroupId, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use packs::ObjectName;
use replicas::{Content, Environment, Replicas, Replication, is_not_here};
use storage_node::{NodeOptions, OffloadOptions, OffloadTimes};
use topology::OffloadPhase;

use crate::bucket::SimBucket;
use crate::history::{Check, History};
use crate::machine::{Machine, RunningNode};
use crate::mutation::Mutation;
use crate::world::World;

/// Pause between a node's rounds of offloading.
const PAUSE: Duration = Duration::from_millis(700);
/// Likewise for sweeps, which take most of a run's time once slots have moved.
const SWEEP_PAUSE: Duration = Duration::from_millis(2900);
/// An operator interrupts a command after this time.
const TASK_TIME: Duration = Duration::from_secs(12);
/// Far shorter than in production, so that the nodes free bodies during the faults.
const BLOB_GRACE: Duration = Duration::from_secs(5);
/// Likewise, and shorter than a write may be late.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// Holds a few messages, so that most reads reach the bucket.
const CACHE_BYTES: u64 = 64 * 1024;
/// Of three replicas.
const MAJORITY: usize = 2;

/// Lets a node offload all mail.
pub(crate) fn enable(bucket: &SimBucket, node: &mut NodeOptions, mutation: Option<Mutation>) {
    let times = OffloadTimes {
        run_pause: PAUSE,
        claim_interval: SETTLE_TIME,
        settle_time: if mutation == Some(Mutation::DeleteEarly) { Duration::ZERO } else { SETTLE_TIME },
        rewrite_after: SETTLE_TIME,
        scrub_period: PAUSE * 8,
    };
    node.offload = Some(OffloadOptions { times, ..bucket.options(CACHE_BYTES) });
    node.blob_grace = BLOB_GRACE;
}

/// Lets a node testify at each deletion whether the pack has been retired for long enough.
pub(crate) fn witness(bucket: &SimBucket, machine: &Machine, running: &RunningNode) {
    let (replicas, clock) = (running.replicas.clone(), Arc::clone(&machine.environment));
    let permits = move |name| {
        let ObjectName::Pack(account, id) = name else {
            return false;
        };
        let is_due = |pack: &Pack| {
            pack.id == id
                && pack.state == PackState::Retired
                && pack.since <= clock.steady_now().before(SETTLE_TIME)
        };
        replicas.groups().into_iter().any(|group| {
            let mut is_retired = false;
            let mut query = |rows: &dyn ReadRows| {
                is_retired = read::packs(rows).is_ok_and(|packs| packs.iter().any(is_due))
            };
            let queried = replicas.query_rows_blocking(group, &Subject::Account(account), &mut query);
            // The rows of a slot that has begun to move cannot be read.
            is_retired
                || queried
                    .is_err_and(|error| is_not_here(&error) && matches!(error, StoreError::Unavailable(_)))
        })
    };
    bucket.witness(&machine.name, Box::new(permits));
}

/// Sweeps far more often than a node does by itself. Never returns.
pub(crate) async fn keep_sweeping(running: &RunningNode) {
    loop {
        tokio::time::sleep(SWEEP_PAUSE).await;
        running.node.reconcile_content().await;
    }
}

/// Gives an operator's commands, and checks on this node that a recall which succeeds leaves no live pack. Never returns.
pub(crate) async fn keep_operating(router: AccountRouter, replicas: Replicas) {
    // Faults make each fail, which must do no harm.
    let succeeds = async |task| {
        let steps = async { router.offload(task).await?.try_collect::<Vec<_>>().await };
        let steps = tokio::time::timeout(TASK_TIME, steps).await;
        steps.is_ok_and(|steps| steps.is_ok_and(|steps| steps.iter().all(|step| step.failures.is_empty())))
    };
    let is_recalled = || {
        let known = replicas.known_topology();
        known.is_some_and(|known| known.bucket_claim.phase == OffloadPhase::Recalled)
    };
    loop {
        for task in [OffloadTask::Resume, OffloadTask::DeleteOrphans, OffloadTask::Run] {
            succeeds(task).await;
            tokio::time::sleep(SWEEP_PAUSE * 2).await;
        }
        if succeeds(OffloadTask::Recall).await {
            tokio::time::sleep(PAUSE * 3).await;
            let has_live_pack = |rows: &dyn ReadRows| {
                Ok(read::packs(rows)?.iter().any(|pack| matches!(pack.state, PackState::Live(_))))
            };
            for group in replicas.groups() {
                if replicas.read_barrier(group).await.is_ok() {
                    let found = replicas.accounts_where(group, None, has_live_pack).await;
                    assert!(
                        found.unwrap_or_default().is_empty() || !is_recalled(),
                        "a recall has left a live pack"
                    );
                }
            }
        }
    }
}

/// Checks a cluster that is at rest and has this many accounts.
pub(crate) async fn check(
    world: &World,
    bucket: &SimBucket,
    accounts: usize,
    history: &parking_lot::Mutex<History>,
) {
    let (writes, mut begun, mut checked) = (bucket.writes(), BTreeSet::new(), BTreeSet::new());
    for running in nodes(world) {
        for group in running.replicas.groups() {
            if running.replicas.read_barrier(group).await.is_err() {
                continue;
            }
            for account in running.replicas.accounts(group, None, accounts + 1).await.unwrap_or_default() {
                let mut found = None;
                let mut query = |rows: &dyn ReadRows| found = packs_and_bodies(rows).ok();
                let queried =
                    running.replicas.query_rows_blocking(group, &Subject::Account(account), &mut query);
                // Otherwise the account has moved.
                if let (Ok(()), Some((packs, bodies))) = (queried, found) {
                    begun.extend(packs.iter().map(|pack| ObjectName::Pack(account, pack.id)));
                    checked.insert(account);
                    let offloaded = check_account(world, bucket, (group, account), packs, bodies);
                    history.lock().offloaded(offloaded);
                }
            }
        }
    }
    let mut history = history.lock();
    if checked.len() != accounts {
        history.violation(Check::Liveness, format!("{} accounts have a leader", checked.len()));
    }
    let deletions = bucket.deletions();
    history.packs_deleted(deletions.len() as u64);
    for (name, _) in deletions.iter().filter(|(_, is_permitted)| !**is_permitted) {
        history.violation(Check::Durable, format!("{name:?} was deleted too early"));
    }
    begun.extend(deletions.into_keys());
    for name in writes {
        if !begun.remove(&name) {
            history.violation(
                Check::Durable,
                format!("{name:?} was written twice, or has no row and was not deleted"),
            );
        }
    }
    if bucket.object(ObjectName::Conflict).is_some() {
        history.violation(Check::Liveness, "the cluster has taken its own claim for another's");
    }
}

fn packs_and_bodies(rows: &dyn ReadRows) -> Result<(Vec<Pack>, Vec<BlobId>), TableError> {
    let mut bodies = Vec::new();
    read::live_blobs(rows, &mut |blob| bodies.push(blob))?;
    Ok((read::packs(rows)?, bodies))
}

/// Checks that every body is on a majority or in an intact object of a live pack. Returns how many are in the bucket only.
fn check_account(
    world: &World,
    bucket: &SimBucket,
    (group, account): (GroupId, AccountId),
    packs: Vec<Pack>,
    bodies: Vec<BlobId>,
) -> Result<u64, String> {
    let copies = |blob| nodes(world).filter(|running| running.content.has(group, blob)).count();
    let mut packed = BTreeSet::new();
    for Pack { id, state, .. } in packs {
        let PackState::Live(contents) = state else {
            continue;
        };
        let object = bucket.object(ObjectName::Pack(account, id)).unwrap_or_default();
        let frames = object.slice(object.len().min(packs::file::HEADER_BYTES)..);
        if !packs::mail::is_intact(id, &contents, frames) {
            return Err(format!("the object of the live pack {id} is damaged"));
        }
        if copies(contents.summaries) < MAJORITY {
            return Err(format!("the summaries of pack {id} are not on a majority"));
        }
        packed.extend(contents.bodies.iter().map(|body| body.name));
    }
    let is_unsafe = |blob: &&BlobId| !packed.contains(&BodyName::of(**blob)) && copies(**blob) < MAJORITY;
    match bodies.iter().find(is_unsafe) {
        Some(blob) => Err(format!("{blob} is neither on a majority nor in a pack")),
        None => Ok(bodies.iter().filter(|blob| copies(**blob) == 0).count() as u64),
    }
}

fn nodes(world: &World) -> impl Iterator<Item = &RunningNode> {
    world.names().iter().filter_map(|name| world.running(name))
}
