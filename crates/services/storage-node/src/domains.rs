//! The domains of the groups that this node leads: the port, and the jobs that keep their indexes right.

use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use futures::{TryStreamExt, future};
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::account_lists::{AddressPage, NamedAccount, SMALL_DOMAIN_ACCOUNTS_MAX, Survey};
use mailstore::address::Address;
use mailstore::border::SourceValues;
use mailstore::command::Subject;
use mailstore::domain::{Domain, DomainLookup, DomainName, Member};
use mailstore::links::{Link, LinkKey, LinkKind};
use mailstore::members::MemberEntry;
use mailstore::ports::{AclEntry, NodeAdmin, NodeTenants};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::GroupFailures;
use tokio::time::{Instant, sleep_until};
use topology::FeatureLevel;

use crate::node::Node;

/// Maximum number of index entries in one response.
const MEMBERS_MAX: u32 = 4_096;
/// Pause between the searches for domains whose change of policy was interrupted.
const PENDING_POLICY_PAUSE: Duration = Duration::from_mins(10);
/// Pause between the searches for domains that lack their lists of accounts, and between the checks of the feature level before that.
const MISSING_LISTS_PAUSE: Duration = Duration::from_mins(10);
const FEATURE_LEVEL_PAUSE: Duration = Duration::from_secs(5);
const MISSING_LISTS: Schedule = Schedule::new(JobName::DomainLists, EARLY_RETRY, MISSING_LISTS_PAUSE);
const PENDING_POLICIES: Schedule = Schedule::new(JobName::DomainPolicies, EARLY_RETRY, PENDING_POLICY_PAUSE)
    .starting_after(PENDING_POLICY_PAUSE);

#[async_trait]
impl NodeTenants for Node {
    async fn domain(&self, name: &DomainName) -> Result<DomainLookup, StoreError> {
        // Checked before the read, which then sees the whole index.
        let is_complete = self.has_domain_index();
        let has_links = self.has_domain_links();
        let domain = self.store.read_subject(Subject::Domain(name.id()), |rows| Ok(read::domain(rows)?));
        Ok(DomainLookup {
            domain: domain.await?,
            is_supported: self.store.feature_level() >= FeatureLevel::TENANTS,
            is_complete,
            has_links,
            is_unconfirmed: self.backups.is_unconfirmed(),
            has_lists: self.store.feature_level() >= FeatureLevel::CONSOLE,
            has_identities: self.store.feature_level() >= FeatureLevel::BOUND_TARGETS,
            keeps_borders: self.store.feature_level() >= FeatureLevel::CUSTOMER_BORDERS,
        })
    }

    async fn domains(&self, group: GroupId) -> Result<Vec<Domain>, StoreError> {
        self.store.replication().read_barrier(group).await?;
        if self.store.feature_level() >= FeatureLevel::TENANTS {
            self.store.local_domains(group).await
        } else {
            Err(StoreError::unavailable("not every node supports domains yet"))
        }
    }

    async fn domain_members(
        &self,
        name: &DomainName,
        first: AccountId,
        limit: u32,
    ) -> Result<Vec<Member>, StoreError> {
        let subject = Subject::Domain(name.id());
        let limit = limit.min(MEMBERS_MAX) as usize;
        self.store.read_subject(subject, move |rows| Ok(read::domain_members(rows, first, limit)?)).await
    }

    async fn domain_links(
        &self,
        name: &DomainName,
        kind: LinkKind,
        after: Option<LinkKey>,
        limit: u32,
    ) -> Result<Vec<Link>, StoreError> {
        let subject = Subject::Domain(name.id());
        let limit = limit.min(MEMBERS_MAX) as usize;
        self.store.read_subject(subject, move |rows| Ok(read::domain_links(rows, kind, after, limit)?)).await
    }

    async fn domain_addresses(
        &self,
        name: &DomainName,
        after: &NamedAccount,
        limit: u32,
    ) -> Result<AddressPage, StoreError> {
        let after = after.clone();
        let limit = limit.min(MEMBERS_MAX) as usize;
        self.store
            .read_subject(Subject::Domain(name.id()), move |rows| {
                Ok(read::domain_addresses(rows, &after, limit)?)
            })
            .await
    }

    async fn domain_survey(&self, name: &DomainName) -> Result<Option<Survey>, StoreError> {
        self.store.read_subject(Subject::Domain(name.id()), |rows| Ok(read::domain_survey(rows)?)).await
    }

    async fn acl_entries(&self, account: AccountId) -> Result<Vec<AclEntry>, StoreError> {
        self.store.acl_entries(account).await
    }

    async fn member_entries(&self, account: AccountId) -> Result<Vec<MemberEntry>, StoreError> {
        let info = NodeAdmin::account(self, account).await?;
        Ok(self.store.member_entries(&info).await)
    }

    async fn accounts_naming(&self, group: GroupId, name: &DomainName) -> Result<Vec<AccountId>, StoreError> {
        self.store.replication().read_barrier(group).await?;
        Ok(self.named_domains(group).await?.remove(name).unwrap_or_default())
    }

    async fn source_values(&self, account: AccountId) -> Result<SourceValues, StoreError> {
        self.authenticator.provisioner().source_values(account).await
    }

    async fn source_keeps_address(&self, account: AccountId, address: &Address) -> Result<bool, StoreError> {
        self.authenticator.provisioner().source_keeps_address(account, address).await
    }

    async fn address_changed_at(&self, address: &Address) -> Result<Option<Timestamp>, StoreError> {
        let subject = Subject::Address(address.clone());
        self.store
            .read_subject(subject, |rows| read::address_changed_at(rows).map_err(StoreError::from))
            .await
    }
}

impl Node {
    pub(crate) fn has_domain_index(&self) -> bool {
        let topology = self.store.replication().known_topology();
        self.store.feature_level() >= FeatureLevel::TENANTS
            && topology.is_none_or(|known| known.has_domain_index)
    }

    fn has_domain_links(&self) -> bool {
        let topology = self.store.replication().known_topology();
        self.store.feature_level() >= FeatureLevel::CUSTOMER_BORDERS
            && topology.is_none_or(|known| known.has_domain_links)
    }

    /// Checks the domains and the accounts of those `groups` that this node leads against each other, with one call for each index
    /// entry and each account.
    ///
    /// # Errors
    /// If a group is unavailable.
    pub async fn reconcile_domains(
        &self,
        router: &AccountRouter,
        groups: &[GroupId],
    ) -> Result<(), StoreError> {
        let mut outcome = Ok(());
        for &group in groups {
            if !self.has_domain_index() || !self.store.replication().leads(group) {
                continue;
            }
            let has_links = self.has_domain_links();
            let members = async { router.reconcile_members(self.accounts(group).await?, has_links).await };
            let domains = async { router.reconcile_domains(self.domains(group).await?, has_links).await };
            outcome = outcome.and(members.await).and(domains.await);
        }
        outcome
    }

    pub(crate) fn spawn_domain_jobs(&self, runner: &mut Runner, router: &AccountRouter) {
        let lists = MissingLists { node: self.clone(), router: router.clone(), not_before: Instant::now() };
        runner.spawn(MISSING_LISTS, lists);
        let node = self.clone();
        let router = router.clone();
        runner.spawn(PENDING_POLICIES, move || node.clone().apply_pending_policies(router.clone()));
    }

    /// Returns the domains of the groups that this node leads.
    async fn led_domains(&self, failures: &mut GroupFailures) -> Vec<(GroupId, Domain)> {
        let mut domains = Vec::new();
        for group in self.led_groups() {
            let listed = self.store.local_domains(group).await;
            let listed =
                listed.map(|listed| domains.extend(listed.into_iter().map(|domain| (group, domain))));
            failures.note(group, listed);
        }
        domains
    }

    async fn complete_lists_of(&self, router: &AccountRouter, domain: &Domain) -> Result<(), StoreError> {
        let needs_survey = domain.accounts > SMALL_DOMAIN_ACCOUNTS_MAX;
        let has_lists = self.store.read_subject(Subject::Domain(domain.name.id()), move |rows| {
            Ok(read::has_address_index(rows)? && (!needs_survey || read::domain_survey(rows)?.is_some()))
        });
        if !has_lists.await? {
            router.reconcile_domain(domain).await?;
            tracing::info!(domain = %domain.name, accounts = domain.accounts, "listed a domain's accounts in order");
        }
        Ok(())
    }

    /// Completes the changes of policy that were interrupted.
    async fn apply_pending_policies(self, router: AccountRouter) -> Round {
        let mut failures = GroupFailures::default();
        for (group, domain) in self.led_domains(&mut failures).await {
            let applied = router.apply_domain_policy(&domain).try_for_each(|_| future::ok(()));
            if let Err(error) = applied.await {
                failures.add(group, format_args!("{}: {error}", domain.name));
            }
        }
        failures.into_round(PENDING_POLICY_PAUSE)
    }
}

/// Scans the domains that lack their lists of accounts, without waiting for the daily scan: after an upgrade, or when one has grown large.
struct MissingLists {
    node: Node,
    router: AccountRouter,
    not_before: Instant,
}

#[async_trait]
impl Job for MissingLists {
    async fn round(&mut self) -> Round {
        let node = &self.node;
        if node.store.feature_level() < FeatureLevel::CONSOLE || !node.has_domain_index() {
            return Ok(FEATURE_LEVEL_PAUSE);
        }
        sleep_until(self.not_before).await;
        let mut failures = GroupFailures::default();
        let mut wasted = Duration::ZERO;
        for (group, domain) in node.led_domains(&mut failures).await {
            let began = Instant::now();
            if node.store.replication().leads(group)
                && let Err(error) = node.complete_lists_of(&self.router, &domain).await
            {
                wasted += began.elapsed();
                failures.add(group, format_args!("{}: {error}", domain.name));
            }
        }
        // Scans that keep failing take at most a tenth of the time.
        self.not_before = Instant::now() + wasted * 9;
        failures.into_round(MISSING_LISTS_PAUSE)
    }
}
