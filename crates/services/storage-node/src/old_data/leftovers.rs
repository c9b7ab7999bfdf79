//! Finds the domains that accounts name without being their members, and reports those that do not exist. Earlier versions left such
//! names behind when a domain was removed, and its next customer would inherit them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use account_store::tables;
use accounts::AccountRouter;
use async_trait::async_trait;
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::command::Subject;
use mailstore::domain::{DomainName, Hosting};
use mailstore::ports::TenantAdministration;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::{AccountPredicate, is_not_here};
use throttle::DiskJob;

use crate::node::Node;

/// Pause before each check. A group is read once in a process, and again only while it has findings.
const CHECK_PAUSE: Duration = Duration::from_mins(1);
/// The pause before a group with findings is read again, in checks.
const RESCAN_CHECKS: u64 = 5;
const SCHEDULE: Schedule =
    Schedule::new(JobName::DomainLeftovers, EARLY_RETRY, CHECK_PAUSE).starting_after(CHECK_PAUSE);

const NAMES_A_DOMAIN: AccountPredicate = |rows| Ok(!read::named_domains(rows)?.is_empty());

struct LeftoverCheck {
    node: Node,
    router: AccountRouter,
    findings: BTreeMap<GroupId, BTreeSet<DomainName>>,
    checks: u64,
}

#[async_trait]
impl Job for LeftoverCheck {
    async fn round(&mut self) -> Round {
        let node = &self.node;
        let is_rescan = self.checks.is_multiple_of(RESCAN_CHECKS);
        self.checks += 1;
        self.findings.retain(|group, names| {
            node.store.replication().leads(*group) && (names.is_empty() || !is_rescan)
        });
        if node.has_domain_index() {
            node.find_leftovers(&self.router, &mut self.findings).await?;
        }
        Ok(CHECK_PAUSE)
    }
}

impl Node {
    /// Returns the domains that do not exist, but that a token or an account of the groups led here names.
    #[must_use]
    pub fn leftover_domains(&self) -> Vec<String> {
        self.leftovers.lock().iter().map(ToString::to_string).collect()
    }

    /// Reads a whole group, and returns the accounts that name each domain.
    pub(crate) async fn named_domains(
        &self,
        group: GroupId,
    ) -> Result<BTreeMap<DomainName, Vec<AccountId>>, StoreError> {
        let accounts = self.store.replication().accounts_where(group, None, NAMES_A_DOMAIN).await?;
        self.domains_named_by(group, accounts).await
    }

    async fn domains_named_by(
        &self,
        group: GroupId,
        accounts: Vec<AccountId>,
    ) -> Result<BTreeMap<DomainName, Vec<AccountId>>, StoreError> {
        let mut named = BTreeMap::<_, Vec<_>>::new();
        for account in accounts {
            let names = self
                .store
                .query_group(group, Subject::Account(account), |rows| Ok(read::named_domains(rows)?));
            match names.await {
                Ok(names) => names.into_iter().for_each(|name| named.entry(name).or_default().push(account)),
                // Another group owns it.
                Err(error) if is_not_here(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(named)
    }

    /// Starts the job that keeps [`Node::leftover_domains`] current.
    pub(super) fn spawn_leftover_check(&self, runner: &mut Runner, router: &AccountRouter) {
        let job = LeftoverCheck {
            node: self.clone(),
            router: router.clone(),
            findings: BTreeMap::new(),
            checks: 0,
        };
        runner.spawn(SCHEDULE, job);
    }

    /// Records the aliases that an earlier release has allowed in a domain that does not exist, so that its first customer cannot inherit them.
    async fn link_leftovers(
        &self,
        router: &AccountRouter,
        named: &BTreeMap<DomainName, Vec<AccountId>>,
    ) -> Result<(), StoreError> {
        if named.is_empty() {
            return Ok(());
        }
        let claimed = router
            .domain_list()
            .await?
            .into_iter()
            .filter(|domain| domain.settings.hosting != Hosting::Unclaimed);
        let existing: BTreeSet<_> = claimed.map(|domain| domain.name).collect();
        let missing = named.iter().filter(|(name, _)| !existing.contains(name));
        for account in missing.flat_map(|(_, accounts)| accounts.clone()).collect::<Vec<_>>() {
            router.reconcile_links_of(&self.store.read_account(account, tables::account_info).await?).await?;
        }
        Ok(())
    }

    async fn find_leftovers(
        &self,
        router: &AccountRouter,
        findings: &mut BTreeMap<GroupId, BTreeSet<DomainName>>,
    ) -> Result<(), StoreError> {
        let replication = self.store.replication();
        for group in replication.groups() {
            if replication.leads(group) && !findings.contains_key(&group) {
                let accounts =
                    self.store.walk(group, DiskJob::LeaderScan).accounts_where(NAMES_A_DOMAIN).await?;
                let named = self.domains_named_by(group, accounts).await?;
                self.link_leftovers(router, &named).await?;
                findings.insert(group, named.into_keys().collect());
            }
        }
        let mut named: BTreeSet<_> = findings.values().flatten().cloned().collect();
        // One node is enough for the tokens.
        if let Some(topology) = replication.known_topology()
            && replication.leads(GroupId(1))
        {
            named.extend(topology.api_tokens.values().flat_map(|token| token.domains.clone()));
        }
        if !named.is_empty() {
            for domain in router.domain_list().await? {
                named.remove(&domain.name);
            }
        }
        findings.values_mut().for_each(|names| names.retain(|name| named.contains(name)));
        *self.leftovers.lock() = named;
        Ok(())
    }
}
