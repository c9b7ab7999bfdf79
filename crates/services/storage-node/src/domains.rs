//! The domains of the groups that this node leads: the port, and the jobs that keep their indexes right.

use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use futures::{TryStreamExt, future};
use jobs::{EARLY_RETRY, JobName, Round, Runner, Schedule};
use mailstore::account_lists::{AddressPage, NamedAccount, Survey};
use mailstore::address::Address;
use mailstore::border::SourceValues;
use mailstore::command::Subject;
use mailstore::domain::{Domain, DomainIndexEntry, DomainLookup, DomainName};
use mailstore::links::{Link, LinkKey, LinkKind};
use mailstore::members::MemberEntry;
use mailstore::ports::{AclEntry, NodeAdmin, NodeTenants};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::GroupFailures;

use crate::node::Node;

/// Maximum number of index entries in one response.
const MEMBERS_MAX: u32 = 4_096;
/// The doctor must also answer while a group has no leader.
const EMPTY_CHECK_TIME_MAX: Duration = Duration::from_secs(1);
/// Pause between the searches for domains whose change of policy was interrupted.
const PENDING_POLICY_PAUSE: Duration = Duration::from_mins(10);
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
            is_complete,
            has_links,
            is_unconfirmed: self.backups.is_unconfirmed(),
            lacks_identity_source: !self.authenticator.provisioner().has_sources(),
        })
    }

    async fn domains(&self, group: GroupId) -> Result<Vec<Domain>, StoreError> {
        self.store.replication().read_barrier(group).await?;
        self.store.local_domains(group).await
    }

    async fn domain_members(
        &self,
        name: &DomainName,
        first: AccountId,
        limit: u32,
    ) -> Result<Vec<DomainIndexEntry>, StoreError> {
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

    async fn note_staff_forward(&self, account: AccountId) -> Result<(), StoreError> {
        self.authenticator.provisioner().note_staff_forward(account).await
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
    /// Returns whether the cluster defers all mail because it has no account and no domain; `false` if that takes long to find out.
    pub async fn is_cluster_empty(&self) -> bool {
        let check = async { self.store.router()?.is_empty(None).await };
        matches!(tokio::time::timeout(EMPTY_CHECK_TIME_MAX, Box::pin(check)).await, Ok(Ok(true)))
    }

    pub(crate) fn has_domain_index(&self) -> bool {
        self.store.replication().known_topology().is_none_or(|known| known.has_domain_index)
    }

    fn has_domain_links(&self) -> bool {
        self.store.replication().known_topology().is_none_or(|known| known.has_domain_links)
    }

    /// Checks the domains and the accounts of those `groups` that this node leads against each other, with one call for each index
    /// entry and each account.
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
            let members = async { router.reconcile_index(self.accounts(group).await?, has_links).await };
            let domains = async { router.reconcile_domains(self.domains(group).await?, has_links).await };
            outcome = outcome.and(members.await).and(domains.await);
        }
        outcome
    }

    pub(crate) fn spawn_pending_policies(&self, runner: &mut Runner, router: &AccountRouter) {
        let node = self.clone();
        let router = router.clone();
        runner.spawn(PENDING_POLICIES, move || node.clone().apply_pending_policies(router.clone()));
    }

    /// Returns the domains of the groups that this node leads.
    pub(crate) async fn led_domains(&self, failures: &mut GroupFailures) -> Vec<(GroupId, Domain)> {
        let mut domains = Vec::new();
        for group in self.led_groups() {
            match self.store.local_domains(group).await {
                Ok(listed) => domains.extend(listed.into_iter().map(|domain| (group, domain))),
                failed => failures.note(group, failed.map(drop)),
            }
        }
        domains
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
