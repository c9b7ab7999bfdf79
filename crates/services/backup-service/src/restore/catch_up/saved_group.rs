//! Reads a group's last state in the abandoned history, and its state at the fork.

use std::collections::BTreeSet;

use account_store::tables;
use backup::{GroupState, Position};
use mailstore::address::Address;
use mailstore::slots::SlotState;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::rows::MemoryRows;
use topology::Fork;

use super::{CatchUp, position};
use crate::error::store_error;
use crate::restore::target::Target;

const INEXACT: &str = "the backup lacks the state at the fork, so an earlier one or none is used: there may be more conflicts, and mail or \
    accounts that were purged here may return";

pub(super) struct SavedGroup {
    pub(super) id: GroupId,
    pub(super) last: GroupState,
    /// The state that `restore --all` has restored, if the history is adopted.
    pub(super) restored: Option<GroupState>,
    /// The group at the fork, if the backup has that, followed by the groups from which slots have arrived since.
    pub(super) at_fork: Vec<GroupState>,
    /// Whether the first state in `at_fork` is this group.
    pub(super) has_own_fork: bool,
    /// The index of the fork, if the history passes through it. That of another recovery may have begun earlier.
    pub(super) common_index: Option<u64>,
    /// Whether the history has all changes up to the fork: it passes through it, or has caught up with the one that does.
    pub(super) includes_fork: bool,
    /// Whether an earlier command has created its new accounts.
    pub(super) has_accounts: bool,
    /// The accounts that the group had at the fork.
    earlier_accounts: Vec<AccountId>,
}

impl CatchUp<'_> {
    /// Reads a group, and reports its damage. Returns `None` if nothing of it can be read.
    pub(super) async fn load(
        &self,
        id: GroupId,
        report: &mut Target,
    ) -> Result<Option<SavedGroup>, StoreError> {
        report.report_progress().await?;
        let last = self.restorer.repository.group(id).last_state_of(self.history).await;
        let damage = match &last {
            Ok(last) => last.damage().iter().map(ToString::to_string).collect::<Vec<_>>(),
            Err(error) if error.is_loss() => vec![error.to_string()],
            Err(_) => return last.map(|_| None).map_err(store_error),
        };
        for damage in damage {
            self.findings.lock().failed_groups.insert(id);
            report.fail(damage);
            self.pass.lacks(None);
        }
        let Ok(last) = last else { return Ok(None) };
        let fork = position(self.forks[&id]);
        let own = self.state_at_fork(id).await?;
        let was_empty = fork.index == backup::EMPTY_GROUP_INDEX;
        // A group that lacks only discarded mail may be ahead of its backup.
        let is_behind = own.is_some()
            && self.history.0 <= fork.term
            && last.accounts().into_iter().all(|id| last.is_unchanged_since(id, fork.index));
        if !was_empty && !is_behind && !own.as_ref().is_some_and(GroupState::reaches_fork) {
            report.note(&format!("group {}: {INEXACT}", id.0));
        }
        let mut origins = self.origins(&last, own.as_ref()).await.map_err(store_error)?;
        origins.remove(&id);
        let earlier_accounts = own.as_ref().map(GroupState::accounts).unwrap_or_default();
        let has_own_fork = own.is_some();
        let mut at_fork: Vec<_> = own.into_iter().collect();
        for origin in origins {
            at_fork.extend(self.state_at_fork(origin).await?);
        }
        let common_index = (self.history.0 <= fork.term).then_some(fork.index);
        let includes_fork = common_index.is_some()
            || self.restorer.repository.takeovers().await.map_err(store_error)?.is_caught_up(fork.term);
        let mut restored = None;
        if self.pass.is_adopted {
            restored = self.restorer.repository.group(id).state_at(None).await.map_err(store_error)?;
        }
        Ok(Some(SavedGroup {
            id,
            restored,
            last,
            at_fork,
            has_own_fork,
            common_index,
            includes_fork,
            has_accounts: matches!(self.forks[&id], Fork::HasAccounts(_)),
            earlier_accounts,
        }))
    }

    /// Returns the groups that may have had, at the fork, the slots that a group has received since.
    async fn origins(
        &self,
        last: &GroupState,
        at_fork: Option<&GroupState>,
    ) -> backup::Result<BTreeSet<GroupId>> {
        let mut origins = BTreeSet::new();
        for (slot, state) in last.slot_states()? {
            let earlier = at_fork.map(|own| own.slot_state(slot)).transpose()?;
            if let SlotState::Owned { from: Some(from), .. } = state
                && earlier.flatten() != Some(state)
            {
                // This cluster's layout says nothing about another's.
                if self.pass.is_adopted {
                    return Ok(self.restorer.repository.groups().await?.into_iter().collect());
                }
                origins.extend([from, self.restorer.service.router.group_at(slot)]);
            }
        }
        Ok(origins)
    }

    async fn state_at_fork(&self, id: GroupId) -> Result<Option<GroupState>, StoreError> {
        // The backup of a group without a fork ends before it.
        let fork =
            self.forks.get(&id).copied().map_or(Position { term: self.history.0, index: u64::MAX }, position);
        self.restorer.repository.group(id).state_at_fork(fork).await.map_err(store_error)
    }
}

impl SavedGroup {
    /// Returns the accounts that the abandoned history may have created, changed or purged.
    pub(super) fn changed_accounts(&self) -> BTreeSet<AccountId> {
        let all = self.last.accounts().into_iter().chain(self.earlier_accounts.iter().copied());
        all.filter(|id| !self.common_index.is_some_and(|index| self.last.is_unchanged_since(*id, index)))
            .collect()
    }

    /// Returns the address and the aliases of an account, unless they cannot be read.
    pub(super) async fn addresses_of(&self, id: AccountId) -> Option<BTreeSet<Address>> {
        let state = self.last.account(id).await.ok()?.filter(|state| !state.is_truncated)?;
        let info = tables::account_info(&state.rows).ok()?;
        Some(info.aliases.into_iter().chain([info.account.address]).collect())
    }

    /// Returns whether the account's slot was in another group at the end of the abandoned history.
    pub(super) fn has_released(&self, id: AccountId) -> backup::Result<bool> {
        Ok(matches!(
            self.last.slot_state(id.slot())?,
            Some(SlotState::Released { .. } | SlotState::Arriving { .. })
        ))
    }

    pub(super) async fn account_at_fork(&self, id: AccountId) -> backup::Result<Option<MemoryRows>> {
        for state in &self.at_fork {
            if let Some(rows) = state.account_at_fork(id).await? {
                return Ok(Some(rows));
            }
        }
        Ok(None)
    }
}
