//! Finds the domains that only an abandoned history hosts, and the addresses that it has taken from their holders. Their mail is deferred.

use std::collections::{BTreeMap, BTreeSet};

use backup::{GroupState, Position, Repository};
use mailstore::address::Address;
use mailstore::domain::{DomainName, Hosting};
use mailstore::{GroupId, StoreError, Takeover};

use crate::error::store_error;

/// Returns the domains that the groups have gained after their forks. The cluster may have some of them already.
pub(crate) async fn new_domains(
    repository: &Repository,
    takeover: Takeover,
    forks: BTreeMap<GroupId, Position>,
) -> Result<BTreeSet<DomainName>, StoreError> {
    let mut saved = <[BTreeSet<DomainName>; 2]>::default();
    let mut earlier = saved.clone();
    let add = |all: &mut [BTreeSet<DomainName>; 2], state: GroupState| {
        all.iter_mut().zip(domains_of(&state)).for_each(|(all, more)| all.extend(more));
    };
    for (group, fork) in forks {
        let files = repository.group(group);
        for history in files.abandoned_histories(takeover, fork.term).await.map_err(store_error)? {
            match files.last_state_of(history).await {
                // The catch-up reports that.
                Err(error) if error.is_loss() => {}
                state => add(&mut saved, state.map_err(store_error)?),
            }
        }
        if let Some(state) = files.state_at_fork(fork).await.map_err(store_error)? {
            add(&mut earlier, state);
        }
    }
    Ok(saved.iter().zip(&earlier).flat_map(|(saved, earlier)| saved - earlier).collect())
}

/// Returns the addresses that the groups have released after their forks: removed or moved aliases, and the old addresses of renamed or
/// purged accounts.
pub(crate) async fn released_addresses(
    repository: &Repository,
    takeover: Takeover,
    forks: &BTreeMap<GroupId, Position>,
) -> Result<BTreeSet<Address>, StoreError> {
    let mut released = BTreeSet::new();
    for (&group, fork) in forks {
        let files = repository.group(group);
        let histories = files.abandoned_histories(takeover, fork.term).await;
        for history in histories.map_err(store_error)? {
            released.extend(files.released_after(history, fork.index).await.map_err(store_error)?);
        }
    }
    Ok(released)
}

/// Returns a group's hosted domains that have settings, and the domains of its accounts.
pub(crate) fn domains_of(state: &GroupState) -> [BTreeSet<DomainName>; 2] {
    let hosted =
        state.domains().into_iter().flatten().filter(|domain| domain.settings.hosting == Hosting::On);
    let of_accounts = state.accounts().into_iter().filter_map(|id| DomainName::of(state.address_of(id)?));
    [hosted.map(|domain| domain.name).collect(), of_accounts.collect()]
}
