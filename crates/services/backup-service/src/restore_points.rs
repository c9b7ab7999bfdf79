//! The times to which a cluster or an account can be restored.

use std::ops::RangeInclusive;

use backup::{AccountState, GroupState, Repository};
use mailstore::ports::backup::GroupBackups;
use mailstore::slots::SlotState;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};
use mailstore_engine::read;

pub(crate) async fn of_cluster(
    repository: &Repository,
    last_group: Option<GroupId>,
) -> backup::Result<Vec<GroupBackups>> {
    let mut saved = Vec::new();
    for group in repository.expected_groups(last_group).await? {
        saved.push(of_group(repository, group, Timestamp(0)..=Timestamp(u64::MAX)).await?);
    }
    Ok(saved)
}

/// Returns the times of an account's group, followed by the earlier ones of the groups from which it has moved, as in a split.
pub(crate) async fn of_account(
    repository: &Repository,
    id: AccountId,
    mut found: AccountState,
    mut state: GroupState,
) -> backup::Result<Vec<GroupBackups>> {
    // A restored account may have older backups under the same ID.
    let original = read::account(&found.rows)?.filter(|account| account.restoration.is_none());
    let created = original.map_or(Timestamp(0), |account| account.created);
    let mut saved = Vec::new();
    let mut until = Timestamp(u64::MAX);
    loop {
        let times = of_group(repository, found.group, created..=until).await?;
        let first = times
            .pitr_windows
            .iter()
            .map(|(since, _)| since)
            .chain(&times.states)
            .min()
            .copied()
            .filter(|first| *first > created);
        saved.push(times);
        let has_moved = matches!(state.slot_state(id.slot())?, Some(SlotState::Owned { from: Some(_), .. }));
        let Some(first) = first else {
            return Ok(saved);
        };
        if !has_moved {
            return Ok(saved);
        }
        until = Timestamp(first.0 - 1);
        (found, state) = match repository.account_at(id, Some(until)).await {
            Err(backup::Error::NoSuchAccount | backup::Error::Unrestorable(_)) => return Ok(saved),
            earlier => earlier?,
        };
    }
}

async fn of_group(
    repository: &Repository,
    group: GroupId,
    period: RangeInclusive<Timestamp>,
) -> backup::Result<GroupBackups> {
    let overview = repository.group(group).overview().await?;
    let clipped = overview
        .pitr_windows
        .into_iter()
        .map(|(since, until)| (since.max(*period.start()), until.min(*period.end())));
    Ok(GroupBackups {
        group,
        pitr_windows: clipped.filter(|(since, until)| since <= until).collect(),
        states: overview.states.into_iter().filter(|state| period.contains(state)).collect(),
        accounts: overview.accounts,
        messages: overview.messages,
        bytes: overview.bytes,
    })
}
