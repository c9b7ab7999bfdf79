//! Commands on the packs of offloaded bodies.

use std::collections::BTreeSet;

use super::Abort;
use super::workspace::Workspace;
use crate::layout::{key, offload};
use crate::read;
use mailstore::BlobId;
use mailstore::error::Rejection;
use mailstore::offload::{
    BodyName, PACK_BODIES_MAX, PackCommand, PackCommit, PackCounters, PackId, PackState,
};

/// The rejection of a command that does not suit the state of the packs.
const REFUSED: Rejection = Rejection::NotPermitted;

pub(super) fn run(work: &mut Workspace<'_>, command: &PackCommand) -> Result<(), Abort> {
    let id = match command {
        PackCommand::Begin(id) | PackCommand::Abandon(id) | PackCommand::Forget(id) => *id,
        PackCommand::Commit(commit) => commit.id,
        PackCommand::Return(blobs) => {
            let counters = read::pack_counters(work.stored())?;
            if take_out(work, &blobs.iter().copied().map(BodyName::of).collect())? {
                let version = next_version(work, counters);
                set_counters(work, PackCounters { version, ..counters });
            }
            return Ok(());
        }
        PackCommand::Report { id, is_damaged } => return report(work, *id, *is_damaged),
    };
    let counters = read::pack_counters(work.stored())?;
    match (command, read::pack(work.stored(), id)?.map(|pack| pack.state)) {
        (PackCommand::Begin(_), None) if id.number() > counters.newest && !counters.is_purged => {
            set_state(work, id, &PackState::Pending);
            let newest = id.number();
            set_counters(work, PackCounters { newest, ..counters });
        }
        (PackCommand::Commit(new), Some(PackState::Pending)) => {
            commit(work, new)?;
            let version = next_version(work, counters);
            set_counters(work, PackCounters { version, ..counters });
        }
        (PackCommand::Abandon(_), Some(PackState::Pending)) => set_state(work, id, &PackState::Retired),
        (PackCommand::Forget(_), Some(PackState::Retired)) => work.delete(key::pack(id)),
        (PackCommand::Commit(new), Some(PackState::Live(contents))) if contents == new.contents => {}
        (PackCommand::Begin(_), Some(PackState::Pending))
        | (PackCommand::Abandon(_), Some(PackState::Retired))
        | (PackCommand::Forget(_), None) => {}
        _ => return Err(REFUSED.into()),
    }
    Ok(())
}

fn commit(work: &mut Workspace<'_>, commit: &PackCommit) -> Result<(), Abort> {
    if (work.counters.transfers > 0 && !commit.is_rewrite) || commit.contents.bodies.len() > PACK_BODIES_MAX {
        return Err(REFUSED.into());
    }
    if !commit.replaces.is_empty() {
        check_nothing_is_lost(work, commit)?;
    }
    if commit.is_rewrite {
        take_out(work, &commit.contents.bodies.iter().map(|body| body.name).collect())?;
    }
    for id in &commit.replaces {
        set_state(work, *id, &PackState::Retired);
    }
    let state = if commit.contents.bodies.is_empty() {
        PackState::Retired
    } else {
        PackState::Live(commit.contents.clone())
    };
    set_state(work, commit.id, &state);
    Ok(())
}

/// Takes bodies out of all live packs, and returns whether any had one.
fn take_out(work: &mut Workspace<'_>, names: &BTreeSet<BodyName>) -> Result<bool, Abort> {
    let mut is_changed = false;
    for mut pack in read::packs(work.stored())? {
        let PackState::Live(contents) = &mut pack.state else {
            continue;
        };
        let returned = contents.bodies.iter_mut().filter(|body| names.contains(&body.name));
        if returned.map(|body| body.name = BodyName::RETURNED).count() > 0 {
            work.put(key::pack(pack.id), offload::encode(&pack.state, pack.since, pack.is_damaged));
            is_changed = true;
        }
    }
    Ok(is_changed)
}

fn report(work: &mut Workspace<'_>, id: PackId, is_damaged: bool) -> Result<(), Abort> {
    let pack = read::pack(work.stored(), id)?;
    if let Some(pack) = pack.filter(|pack| matches!(pack.state, PackState::Live(_))) {
        work.put(key::pack(id), offload::encode(&pack.state, pack.since, is_damaged));
    }
    Ok(())
}

/// Checks that the replaced packs are live, and that each of their bodies is kept or unreferenced. The proposer cannot know that: a
/// dead body may have been appended again, and swept from the nodes because its pack listed it.
fn check_nothing_is_lost(work: &Workspace<'_>, commit: &PackCommit) -> Result<(), Abort> {
    let mut unseen: BTreeSet<_> = commit.replaces.iter().collect();
    let mut dropped = BTreeSet::new();
    let mut kept: BTreeSet<_> = commit.returned.iter().copied().map(BodyName::of).collect();
    kept.extend(commit.contents.bodies.iter().map(|body| body.name));
    for pack in read::packs(work.stored())? {
        if let PackState::Live(contents) = pack.state {
            let names = if unseen.remove(&pack.id) { &mut dropped } else { &mut kept };
            names.extend(contents.bodies.iter().map(|body| body.name));
        }
    }
    let mut is_safe = unseen.is_empty();
    read::live_blobs(work.stored(), &mut |blob| {
        let name = BodyName::of(blob);
        is_safe &= !dropped.contains(&name) || kept.contains(&name);
    })?;
    if is_safe { Ok(()) } else { Err(REFUSED.into()) }
}

/// Retires all packs of an account that is being purged. Returns whether it has any: their rows must outlive their objects.
pub(super) fn retire_all(work: &mut Workspace<'_>) -> Result<bool, Abort> {
    let packs = read::packs(work.stored())?;
    if packs.is_empty() {
        return Ok(false);
    }
    for pack in packs.iter().filter(|pack| pack.state != PackState::Retired) {
        set_state(work, pack.id, &PackState::Retired);
    }
    let counters = read::pack_counters(work.stored())?;
    let purged = PackCounters { version: next_version(work, counters), is_purged: true, ..counters };
    set_counters(work, purged);
    Ok(true)
}

/// Retires the live packs whose summaries are among these blobs. Their bodies must be on the nodes.
pub(super) fn retire_without_summaries(
    work: &mut Workspace<'_>,
    missing: &BTreeSet<BlobId>,
) -> Result<(), Abort> {
    for pack in read::packs(work.stored())? {
        if matches!(&pack.state, PackState::Live(contents) if missing.contains(&contents.summaries)) {
            set_state(work, pack.id, &PackState::Retired);
            let counters = read::pack_counters(work.stored())?;
            let version = next_version(work, counters);
            set_counters(work, PackCounters { version, ..counters });
        }
    }
    Ok(())
}

/// Follows the log time, so that an account that is restored under its former ID repeats no version.
fn next_version(work: &Workspace<'_>, counters: PackCounters) -> u64 {
    counters.version.saturating_add(1).max(work.counters.log_time.0)
}

fn set_state(work: &mut Workspace<'_>, id: PackId, state: &PackState) {
    work.put(key::pack(id), offload::encode(state, work.counters.log_time, false));
}

fn set_counters(work: &mut Workspace<'_>, counters: PackCounters) {
    work.put(key::PACK_COUNTERS.to_vec(), offload::encode_counters(counters));
}
