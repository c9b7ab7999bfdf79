//! Catches up with the settings of domains, one field at a time.

use std::collections::{BTreeMap, BTreeSet};

use futures::TryStreamExt;
use mailstore::StoreError;
use mailstore::domain::{Domain, DomainChange, DomainField, DomainName, DomainSettings};
use mailstore::ports::TenantAdministration;
use mailstore::slots::SlotState;

use super::saved_group::SavedGroup;
use super::{CatchUp, merge};
use crate::error::store_error;
use crate::restore::target::Target;

/// The domains that have settings in the backup.
#[derive(Default)]
pub(super) struct SavedDomains {
    at_fork: BTreeMap<DomainName, Domain>,
    /// The domains of `at_fork` whose slot ended up in a group that was read. The absence of any other says nothing.
    expected: BTreeSet<DomainName>,
    /// The domains of the abandoned history, each with whether its state at the fork is known.
    abandoned: BTreeMap<DomainName, (Domain, bool)>,
}

impl SavedDomains {
    pub(super) fn add(&mut self, group: &SavedGroup) -> Result<(), StoreError> {
        for (nth, state) in group.at_fork.iter().enumerate() {
            for domain in state.domains().map_err(store_error)? {
                let is_here = match group.last.slot_state(domain.name.id().slot()).map_err(store_error)? {
                    Some(SlotState::Owned { .. } | SlotState::Frozen { .. }) => true,
                    Some(SlotState::Released { .. } | SlotState::Arriving { .. }) => false,
                    None => nth == 0 && group.has_own_fork,
                };
                if is_here {
                    self.expected.insert(domain.name.clone());
                }
                self.at_fork.insert(domain.name.clone(), domain);
            }
        }
        let has_fork = !group.at_fork.is_empty() || group.common_index == Some(backup::EMPTY_GROUP_INDEX);
        let is_fork_known = group.includes_fork && has_fork && group.last.damage().is_empty();
        for domain in group.last.domains().map_err(store_error)? {
            // A domain whose slot has moved can be in two groups.
            if self.abandoned.get(&domain.name).is_none_or(|(other, _)| other.configured < domain.configured)
            {
                self.abandoned.insert(domain.name.clone(), (domain, is_fork_known));
            }
        }
        Ok(())
    }
}

impl CatchUp<'_> {
    pub(super) async fn merge_domains(
        &self,
        mut saved: SavedDomains,
        report: &mut Target,
    ) -> Result<(), StoreError> {
        let router = &self.restorer.service.router;
        let mut abandoned: Vec<_> = saved.abandoned.into_values().collect();
        // An alias domain needs its target.
        abandoned.sort_by_key(|(domain, _)| domain.settings.alias_of.is_some());
        for (domain, is_fork_known) in abandoned {
            let at_fork = saved.at_fork.remove(&domain.name).map(|domain| domain.settings);
            match router.look_up_domain(&domain.name).await?.domain {
                None if at_fork.is_some() => self.findings.lock().removed_domains.extend([domain.name]),
                None => {
                    let what = format!("new domain {}", domain.name);
                    report.record(&what, self.perform(router.restore_domain(domain)).await)?;
                }
                Some(present) => {
                    let at_fork = is_fork_known.then(|| at_fork.unwrap_or_default());
                    self.merge_domain(domain, at_fork.as_ref(), &present.settings, report).await?;
                }
            }
        }
        for name in saved.at_fork.into_keys().filter(|name| saved.expected.contains(name)) {
            if router.look_up_domain(&name).await?.domain.is_some() {
                report.conflict(format!(
                    "domain {name}: removed in the backup; it stays until `facteur domain remove`"
                ));
            }
        }
        Ok(())
    }

    async fn merge_domain(
        &self,
        saved: Domain,
        at_fork: Option<&DomainSettings>,
        present: &DomainSettings,
        report: &mut Target,
    ) -> Result<(), StoreError> {
        let what = format!("settings of the domain {}", saved.name);
        let change = |settings: &DomainSettings, fields| DomainChange {
            name: saved.name.clone(),
            settings: settings.clone(),
            fields,
        };
        let mut fields = DomainField::ALL.to_vec();
        fields.retain(|field| {
            let only_field = |settings| {
                let mut isolated = DomainSettings::default();
                change(settings, vec![*field]).apply_to(&mut isolated);
                isolated
            };
            merge::is_due(
                report,
                &what,
                at_fork.map(only_field).as_ref(),
                &only_field(&saved.settings),
                &only_field(present),
            )
        });
        if fields.is_empty() {
            return Ok(());
        }
        let changed = async {
            let progress = self.restorer.service.router.domain_set(change(&saved.settings, fields)).await?;
            progress.try_for_each(async |_| Ok(())).await
        };
        report.record(&what, self.perform(changed).await)
    }
}
