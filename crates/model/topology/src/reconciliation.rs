//! What is left to do after a takeover. The groups have stopped at different moments, so an account may have survived without the
//! records that lead to it, and a group without a standby has not survived at all.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::domain::DomainName;
use mailstore::slots::SlotSet;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};

use crate::feature_level::FeatureLevel;
use crate::model::Topology;
use crate::takeover::COMMIT_TIME_MAX;

/// The groups that are not yet in step with the others.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reconciliation {
    /// Groups that serve nothing until they are restored from the backup.
    pub lost: BTreeSet<GroupId>,
    /// Groups that may lack the record of an address that an account has.
    pub incomplete: BTreeSet<GroupId>,
    /// Groups whose accounts have yet to be given their records. `incomplete` is cleared with the last of them.
    pub unchecked: BTreeSet<GroupId>,
    /// The slots of the groups whose quorum has survived, and with it every entry. `None` after a takeover below feature level 13.
    pub kept: Option<SlotSet>,
    /// Accounts with an address that leads to another account.
    pub duplicates: BTreeMap<AccountId, Duplicate>,
    /// Groups that have started without their accounts, until the takeover is finished once more.
    pub given_up: BTreeSet<GroupId>,
    /// The domains of surviving accounts whose settings are in a group that is lost or given up.
    pub lost_domains: BTreeSet<DomainName>,
    /// The [`salvage_since`](crate::Sites::salvage_since) of an earlier takeover that was not finished before the last one.
    pub earlier_salvage_since: Option<Timestamp>,
    /// Whether the last takeover [keeps the clients' caches](crate::TakeoverPlan::keeps_caches).
    pub keeps_caches: bool,
}

/// An address that two accounts have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Duplicate {
    /// The address.
    pub address: String,
    /// The account that gets its mail and logins.
    pub holder: AccountId,
}

/// The progress of one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReconciliationStep {
    /// A lost group has its state of this time again.
    Restored(Timestamp),
    /// The group's accounts have their records, except in this number of lost groups.
    Checked(u32),
    /// One of its accounts has such an address, or no longer.
    Duplicate(AccountId, Option<Duplicate>),
    /// The group's accounts are in these domains, which a lost group has stored.
    LostDomains(BTreeSet<DomainName>),
}

impl Reconciliation {
    /// Maximum recorded duplicates, and lost domains.
    pub const NAMES_MAX: usize = 1000;

    /// Returns whether nothing is left.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.lost.is_empty() && self.unchecked.is_empty()
    }

    /// Returns the step that ends a check which begins now.
    #[must_use]
    pub fn check(&self) -> ReconciliationStep {
        ReconciliationStep::Checked(u32::try_from(self.lost.len()).unwrap_or(u32::MAX))
    }
}

impl Topology {
    /// Returns whether the last takeover has kept a group's voters. That is known until slots move again.
    #[must_use]
    pub fn was_kept(&self, group: GroupId) -> bool {
        let mut slots = self.sites.reconciliation.kept.iter().flat_map(SlotSet::iter);
        slots.any(|slot| self.slots.group_of(slot) == group)
    }

    pub(crate) fn reconcile(&mut self, group: GroupId, step: ReconciliationStep) {
        let left = &mut self.sites.reconciliation;
        match step {
            ReconciliationStep::Restored(as_of) if left.lost.remove(&group) => {
                left.incomplete.insert(group);
                let is_given_up = as_of == Timestamp(0) && self.sites.salvage_since.is_none();
                if is_given_up && self.feature_level >= FeatureLevel::STANDBY_SETS {
                    left.given_up.insert(group);
                } else {
                    left.lost_domains.retain(|name| self.slots.group_of(name.id().slot()) != group);
                }
                let served = self.groups.keys().filter(|id| id.0 != 0 && !left.lost.contains(id));
                left.unchecked = served.copied().collect();
                let since = &mut self.sites.salvage_since;
                *since = since.map(|since| since.min(as_of.before(COMMIT_TIME_MAX)));
            }
            // A check that began before a restore has left out that group.
            ReconciliationStep::Checked(_) if step == left.check() => {
                left.unchecked.remove(&group);
                if left.unchecked.is_empty() {
                    left.incomplete.clear();
                }
            }
            ReconciliationStep::Duplicate(account, duplicate) => {
                left.duplicates.remove(&account);
                if left.duplicates.len() < Reconciliation::NAMES_MAX {
                    left.duplicates.extend(duplicate.map(|duplicate| (account, duplicate)));
                }
            }
            ReconciliationStep::LostDomains(names) => {
                let room = Reconciliation::NAMES_MAX.saturating_sub(left.lost_domains.len());
                let lost = names
                    .into_iter()
                    .filter(|name| left.lost.contains(&self.slots.group_of(name.id().slot())));
                left.lost_domains.extend(lost.take(room));
            }
            ReconciliationStep::Restored(_) | ReconciliationStep::Checked(_) => {}
        }
    }
}
