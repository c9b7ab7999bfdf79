//! Puts the newest saved state of a group that has not survived a takeover back into it, row by row.
//!
//! Unlike a restore of its accounts, this keeps their IDs, so the records, rights and targets of the other groups still lead to them.

use std::collections::BTreeSet;

use backup::GroupState;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::{NewAccount, Restoration};
use mailstore::command::{AccountCommand, Command, Entry, Subject};
use mailstore::domain::{DomainChange, DomainCommand};
use mailstore::ids::SLOT_COUNT;
use mailstore::numbering::NumberingCommand;
use mailstore::ports::backup::SavedAccounts;
use mailstore::ports::store_content;
use mailstore::slots::SlotState;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, Outage, Slot, StoreError};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read, rows};
use topology::SlotMap;

use crate::agent::BackupAgent;
use crate::error::store_error;
use crate::node_backups::NodeBackups;

/// Accounts, and bodies of each, that are restored concurrently. All are held in memory.
const CONCURRENT_ACCOUNTS: usize = 4;
const CONCURRENT_BODIES: usize = 8;

impl NodeBackups {
    /// Fills a lost group that this node leads, and returns the time up to which it is known to be complete. A repeated call resumes. With `may_be_empty`, a group
    /// that has no backup starts without accounts.
    pub fn refill<'a>(
        &'a self,
        replicas: &'a replicas::Replicas,
        group: GroupId,
        may_be_empty: bool,
    ) -> BoxFuture<'a, Result<Timestamp, StoreError>> {
        Box::pin(async move {
            let saved = match self.saved_group(group).await {
                Err(StoreError::Unavailable(Outage::NoBackups)) => None,
                saved => saved?,
            };
            if saved.is_none() && !may_be_empty {
                return Err(StoreError::unavailable("there is no backup of the group"));
            }
            let Some(saved) = saved else {
                if replicas.begin_refill(group).await? {
                    replicas.finish_refill(group).await?;
                }
                return Ok(Timestamp(0));
            };
            let agent = self.agent()?;
            let mut is_whole = false;
            if !may_be_empty {
                agent.check_slots(group, &saved).await?;
            }
            if replicas.begin_refill(group).await? {
                is_whole = agent.refill_from(group, &saved).await?;
                replicas.finish_refill(group).await?;
            }
            Ok(if is_whole { saved.as_of() } else { Timestamp(0) })
        })
    }

    /// Stores each of the given bodies that the backup has.
    pub fn recover_bodies(
        &self,
        group: GroupId,
        blobs: BTreeSet<BlobId>,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            if let Ok(agent) = self.agent()
                && let Some(saved) = self.saved_group(group).await?
            {
                agent.store_bodies(group, &saved, blobs).await?;
            }
            Ok(())
        })
    }

    pub(crate) async fn saved_accounts(&self, group: GroupId) -> Result<SavedAccounts, StoreError> {
        let Some(saved) = self.saved_group(group).await? else {
            return Ok(SavedAccounts::default());
        };
        let slots = self.agent()?.check_slots(group, &saved).await?;
        let mut addresses = BTreeSet::new();
        for id in saved.accounts().into_iter().filter(|id| slots.contains(&id.slot())) {
            match saved.address_of(id) {
                Some(address) => addresses.extend([address.clone()]),
                // It was created after the last run.
                None => {
                    if let Some(state) = saved.account(id).await.map_err(store_error)? {
                        addresses.extend(read::account(&state.rows)?.map(|account| account.address));
                    }
                }
            }
        }
        Ok(SavedAccounts { addresses: addresses.into_iter().collect(), as_of: Some(saved.as_of()) })
    }

    async fn saved_group(&self, group: GroupId) -> Result<Option<GroupState>, StoreError> {
        let repository = self.agent()?.repository().await.map_err(store_error)?;
        match repository.group(group).state_at(None).await {
            Err(error) if error.is_loss() => {
                tracing::error!(group = group.0, %error, "the backup of a lost group cannot be read");
                Ok(None)
            }
            state => state.map_err(store_error),
        }
    }
}

impl BackupAgent {
    /// Returns the slots of a group, and the groups from which some may have come.
    fn slots_of(&self, group: GroupId) -> Result<(BTreeSet<Slot>, Vec<GroupId>), StoreError> {
        let known = self.replicas.topology_cache().get();
        let known = known.ok_or(StoreError::unavailable("the topology is not known yet"))?;
        let slots = (0..SLOT_COUNT).map(Slot).filter(|slot| known.slots.group_of(*slot) == group);
        let mut others: Vec<_> =
            known.groups.keys().copied().filter(|other| ![GroupId(0), group].contains(other)).collect();
        if u32::try_from(others.len() + 1).is_ok_and(|count| known.slots == SlotMap::even(count)) {
            others.clear();
        }
        Ok((slots.collect(), others))
    }

    /// Returns the slots of a group. Fails if one arrived after its saved state, whose accounts would otherwise vanish unnamed.
    async fn check_slots(&self, group: GroupId, saved: &GroupState) -> Result<BTreeSet<Slot>, StoreError> {
        let is_stale = Err(StoreError::unavailable(
            "the group's backup is older than a slot move, so only a restore into a new cluster finds all its accounts",
        ));
        let (slots, sources) = self.slots_of(group)?;
        let mut unmoved = BTreeSet::new();
        for slot in &slots {
            match saved.slot_state(*slot).map_err(store_error)? {
                None => unmoved.extend([*slot]),
                Some(SlotState::Owned { .. } | SlotState::Frozen { .. }) => {}
                Some(SlotState::Arriving { .. } | SlotState::Released { .. }) => return is_stale,
            }
        }
        let repository = self.repository().await.map_err(store_error)?;
        for source in sources {
            let Some(other) = repository.group(source).state_at(None).await.map_err(store_error)? else {
                continue;
            };
            if other.accounts().iter().any(|id| unmoved.contains(&id.slot())) {
                return is_stale;
            }
            for slot in &unmoved {
                if other.slot_state(*slot).map_err(store_error)?.is_some() {
                    return is_stale;
                }
            }
        }
        Ok(slots)
    }

    /// Returns whether the backup had all of every account. Subjects that have moved to another group since are left out.
    async fn refill_from(&self, group: GroupId, saved: &GroupState) -> Result<bool, StoreError> {
        let repository = self.repository().await.map_err(store_error)?;
        let (slots, _) = self.slots_of(group)?;
        let domains = repository.group(group).domains_at(None).await.map_err(store_error)?;
        for domain in domains.into_iter().filter(|domain| slots.contains(&domain.name.id().slot())) {
            let subject = Subject::Domain(domain.name.id());
            let mut rows = MemoryRows::new();
            let configure = DomainCommand::Configure(DomainChange::of_all(domain.name, domain.settings));
            self.apply_to(&mut rows, &subject, Command::Domain(configure))?;
            self.replicas.refill(group, subject, &rows).await?;
        }
        let mut accounts = saved.accounts();
        accounts.retain(|id| slots.contains(&id.slot()));
        let accounts = stream::iter(accounts).map(|id| self.refill_account(group, saved, id));
        let are_whole = accounts.buffer_unordered(CONCURRENT_ACCOUNTS).boxed();
        are_whole.try_fold(true, async |all, one| Ok(all && one)).await
    }

    /// Returns whether the backup had all of it.
    async fn refill_account(
        &self,
        group: GroupId,
        saved: &GroupState,
        id: AccountId,
    ) -> Result<bool, StoreError> {
        let (mut rows, is_complete) = match saved.account(id).await {
            Ok(None) => return Ok(true),
            Ok(Some(state)) => {
                if state.is_truncated {
                    tracing::error!(account = %id, "the backup is damaged, and lacks the last changes of an account");
                }
                (state.rows, !state.is_truncated)
            }
            Err(error) if error.is_loss() => {
                tracing::error!(account = %id, %error, "an account cannot be read from the backup; it stays closed");
                (self.placeholder(saved, id)?, false)
            }
            Err(error) => return Err(store_error(error)),
        };
        let mut blobs = BTreeSet::new();
        read::live_blobs(&rows, &mut |blob| blobs.extend([blob]))?;
        let lacking = self.store_bodies(group, saved, blobs).await?;
        match lacking {
            // The summaries of offloaded mail were only on the nodes. The objects stay in the bucket as orphans.
            0 => rows::forget_packs(&mut rows)?,
            _ => {
                tracing::error!(account = %id, lacking, "the backup lacks message bodies of an account");
            }
        }
        let renew = AccountCommand::Numbering(NumberingCommand::TakeOver);
        self.apply_to(&mut rows, &Subject::Account(id), Command::Account(renew))?;
        self.replicas.refill(group, Subject::Account(id), &rows).await?;
        Ok(is_complete && lacking == 0)
    }

    /// Returns the rows of an account whose restore is unfinished. It keeps its address, and its mail is deferred.
    fn placeholder(&self, saved: &GroupState, id: AccountId) -> Result<MemoryRows, StoreError> {
        let mut rows = MemoryRows::new();
        let unfinished = AccountCommand::SetRestoration(Restoration {
            of: Some(id),
            is_complete: false,
            partial_at: None,
        });
        let create = saved.address_of(id).cloned().map(NewAccount::bare).map(AccountCommand::Create);
        for command in create.into_iter().chain([unfinished]) {
            self.apply_to(&mut rows, &Subject::Account(id), Command::Account(command))?;
        }
        Ok(rows)
    }

    /// Returns the number of bodies that the backup lacks.
    async fn store_bodies(
        &self,
        group: GroupId,
        saved: &GroupState,
        mut blobs: BTreeSet<BlobId>,
    ) -> Result<usize, StoreError> {
        let content = self.store.content_store();
        let mut lacking = 0;
        // An interrupted run has stored these. Adopting them keeps the sweep from removing them.
        for blob in blobs.extract_if(.., |blob| content.has(group, *blob)).collect::<Vec<_>>() {
            content.adopt(group, blob, group).await?;
        }
        for names in blobs.into_iter().collect::<Vec<_>>().chunks(CONCURRENT_BODIES) {
            let bodies = saved.bodies(names).await.map_err(store_error)?;
            lacking += bodies.iter().filter(|body| body.is_none()).count();
            let stores = bodies.into_iter().flatten().map(|body| async move {
                store_content(content.begin(group, body.len() as u64).await?, body).await
            });
            futures::future::try_join_all(stores).await?;
        }
        Ok(lacking)
    }

    /// Changes rows that are not in the group yet.
    fn apply_to(&self, rows: &mut MemoryRows, subject: &Subject, command: Command) -> Result<(), StoreError> {
        let entry = Entry {
            subject: subject.clone(),
            request: None,
            time: self.store.steady_now(),
            command,
            inline_blobs: Vec::new(),
            policy: self.store.system_policy(),
        };
        let index = read::applied_index(rows)?.unwrap_or_default() + 1;
        if let Err(rejection) = apply(rows, index, &entry)?.reply {
            tracing::debug!(?subject, %rejection, "a saved subject is restored without a change");
        }
        Ok(())
    }
}
