//! Completes or rolls back interrupted account creations and renames (`crates/services/accounts/src/addresses.rs`).

use std::collections::HashSet;

use accounts::AccountRouter;
use consensus::CallCost;
use mailstore::address::AddressRecord;
use mailstore::command::Subject;
use mailstore::{ErrorKind, GroupId, StoreError};
use mailstore_engine::read;

use crate::node::Node;

/// Records that may belong to an operation in progress. No operation lasts from one run to the next.
#[derive(Default)]
pub struct UnsettledAddresses {
    found: Vec<(GroupId, AddressRecord)>,
}

impl UnsettledAddresses {
    /// Takes over the records of `newer`, which replace the older findings of the same addresses.
    pub(crate) fn append(&mut self, newer: &mut Self) {
        let addresses: HashSet<_> = newer.found.iter().map(|(_, record)| &record.address).collect();
        self.found.retain(|(_, record)| !addresses.contains(&record.address));
        self.found.append(&mut newer.found);
    }
}

impl Node {
    /// Reconciles the address records that were already unsettled in the previous run, and returns their number. Then
    /// checks every record of those `groups` that this node leads against its account, with one call each. The
    /// interval between runs must be longer than any command takes.
    ///
    /// # Errors
    /// The first, if a record cannot be reconciled or those of a group cannot be checked. The others are still attempted.
    pub async fn settle_addresses(
        &self,
        router: &AccountRouter,
        unsettled: &mut UnsettledAddresses,
        groups: &[GroupId],
    ) -> Result<u64, StoreError> {
        let mut settled = 0;
        let mut outcome = Ok(());
        for (group, record) in std::mem::take(&mut unsettled.found) {
            match self.settle_address(router, group, &record).await {
                Ok(is_reconciled) => settled += u64::from(is_reconciled),
                // The group's leader finds it again.
                Err(StoreError::NotLeader { .. } | StoreError::WrongGroup { .. }) => {}
                Err(error) => {
                    tracing::debug!(
                        account = %record.account, %error,
                        "failed to reconcile an address record; will retry"
                    );
                    unsettled.found.push((group, record));
                    outcome = outcome.and(Err(error));
                }
            }
        }
        for &group in groups {
            let found = self.note_unsettled(router, unsettled, group).await;
            outcome = outcome.and(found);
        }
        outcome.map(|()| settled)
    }

    /// Replaces what is known to be unsettled in a group, for the next call of [`settle_addresses`](Self::settle_addresses).
    pub(crate) async fn note_unsettled(
        &self,
        router: &AccountRouter,
        unsettled: &mut UnsettledAddresses,
        group: GroupId,
    ) -> Result<(), StoreError> {
        unsettled.found.retain(|(of, _)| *of != group);
        if self.store.replication().leads(group) {
            self.find_unsettled(router, group, unsettled).await?;
        }
        Ok(())
    }

    async fn find_unsettled(
        &self,
        router: &AccountRouter,
        group: GroupId,
        unsettled: &mut UnsettledAddresses,
    ) -> Result<(), StoreError> {
        self.store.replication().read_barrier(group).await?;
        for record in self.store.replication().addresses(group).await? {
            match router.is_consistent(&record).await {
                Ok(true) => {}
                Ok(false) => unsettled.found.push((group, record)),
                // Every further record of an unavailable group would wait for it too.
                Err(error) if error.kind() == ErrorKind::Transient => return Err(error),
                Err(error) => {
                    tracing::debug!(account = %record.account, %error, "failed to check an address record; skipping it");
                }
            }
        }
        Ok(())
    }

    /// Reconciles a record if it is still unsettled, and returns whether it was.
    async fn settle_address(
        &self,
        router: &AccountRouter,
        group: GroupId,
        found: &AddressRecord,
    ) -> Result<bool, StoreError> {
        self.store.replication().read_barrier(group).await?;
        let subject = Subject::Address(found.address.clone());
        let record = self.store.query_local(CallCost::Short, group, subject, |rows| {
            read::address_record(rows).map_err(StoreError::from)
        });
        let Some(record) = record.await?.filter(|record| record.account == found.account) else {
            return Ok(false);
        };
        if router.is_consistent(&record).await? {
            return Ok(false);
        }
        router.reconcile(&record).await?;
        tracing::info!(account = %record.account, "reconciled an interrupted address change, or released the expired record of a rename");
        Ok(true)
    }
}
