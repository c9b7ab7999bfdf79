//! Random additions and removals of addresses, with restarts. A domain is hosted from its first account or team address until its last
//! address of any kind is gone, and for good once it is configured.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::domain::Hosting;
use mailstore::ports::{
    AccountSelector, Administration, ForwardingAdministration, MtaDirectory, TenantAdministration,
};
use simulation::Random;

use super::{office_without_source, remove, switch};
use crate::customers::new_account;
use crate::domains::domain;
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address};
use crate::teams::{ANNA, HOUR, Office};

const DOMAINS: [&str; 2] = ["a.example", "b.example"];

/// An address: its domain and its local part.
type Name = (&'static str, &'static str);

#[derive(Clone, Copy, Debug)]
enum Holder {
    Account,
    Removed,
    Team,
    Alias,
}

struct Model {
    office: Office,
    random: Random,
    holders: BTreeMap<Name, Holder>,
    hosted: BTreeSet<&'static str>,
    configured: BTreeSet<&'static str>,
    /// The domains that have had an alias. A rename does not claim one that exists only for that reason.
    aliased: BTreeSet<&'static str>,
    lapses: usize,
}

fn text((domain, local): Name) -> String {
    format!("{local}@{domain}")
}

impl Model {
    fn name(&mut self) -> Name {
        (DOMAINS[self.random.index(2)], ["info", "boss"][self.random.index(2)])
    }

    /// Changes one address, and returns what it has done.
    async fn step(&mut self) -> String {
        let (name, other, choice) = (self.name(), self.name(), self.random.below(4));
        let (router, own) = (self.office.router.clone(), text(name));
        let may_rename = !self.holders.contains_key(&other)
            && other != name
            && (self.hosted.contains(other.0) || !self.aliased.contains(other.0));
        let before = self.holders.remove(&name);
        let after = match (before, choice) {
            (None, 0) => {
                router.alias_add(&by_address(ANNA), address(&own)).await.expect("an alias");
                self.aliased.insert(name.0);
                Some(Holder::Alias)
            }
            (None, 1) => {
                self.office.team(&own, &[ANNA]).await.expect("a team");
                Some(Holder::Team)
            }
            (None, _) => {
                router.account_add(new_account(&own, PASSWORD)).await.expect("an account");
                Some(Holder::Account)
            }
            (Some(Holder::Account), 0) => {
                remove(&self.office, &own, 24 * HOUR).await;
                Some(Holder::Removed)
            }
            (Some(Holder::Account), 1) if may_rename => {
                router
                    .account_rename(&by_address(&own), address(&text(other)), false)
                    .await
                    .expect("renamed");
                self.holders.insert(other, Holder::Account);
                self.hosted.insert(other.0);
                None
            }
            (Some(Holder::Account), _) => {
                remove(&self.office, &own, Duration::ZERO).await;
                None
            }
            (Some(Holder::Removed), 0) => {
                self.office.served(router.account_restore(&by_address(&own))).await.expect("restored");
                Some(Holder::Account)
            }
            (Some(Holder::Removed), _) => {
                router.account_purge(&by_address(&own)).await.expect("purged");
                None
            }
            (Some(Holder::Team), _) => {
                let team = AccountSelector::Id(router.select(&by_address(&own)).await.expect("a team"));
                self.office.served(router.team_remove(&team)).await.expect("removed");
                // A team address without mail may be gone already.
                drop(router.account_purge(&team).await);
                None
            }
            (Some(Holder::Alias), _) => {
                router.alias_remove(&address(&own)).await.expect("removed");
                None
            }
        };
        self.record(name, after);
        let node = &self.office.world.first_running().node;
        node.purge_due_accounts(&router, &router.groups()).await.expect("a scan");
        format!("{own}: {before:?} -> {after:?} ({choice}, {})", text(other))
    }

    fn record(&mut self, name: Name, holder: Option<Holder>) {
        let (domain, _) = name;
        self.holders.extend(holder.map(|holder| (name, holder)));
        if matches!(holder, Some(Holder::Account | Holder::Team)) {
            self.hosted.insert(domain);
        } else if !self.configured.contains(domain) && self.holders.keys().all(|(other, _)| *other != domain)
        {
            self.lapses += usize::from(self.hosted.remove(domain));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn domain_is_hosted_exactly_while_it_is_configured_or_in_use() {
    let mut lapses = 0;
    for seed in 0..4 {
        let mut model = Model {
            office: office_without_source().await,
            random: Random::new(seed),
            holders: BTreeMap::new(),
            hosted: BTreeSet::new(),
            configured: BTreeSet::new(),
            aliased: BTreeSet::new(),
            lapses: 0,
        };
        let mut trace = Vec::new();
        for _ in 0..60 {
            trace.push(Box::pin(model.step()).await);
            let (name, _) = model.name();
            if model.hosted.contains(name) && model.random.chance(2) {
                trace.push(format!("{name} is configured"));
                switch(&model.office, name, Hosting::On).await;
                model.configured.insert(name);
            }
            if model.random.chance(8) {
                trace.push("the power fails".to_owned());
                model.office.world.cut_power("node-1").await;
                model.office.world.boot("node-1").await.expect("the node restarts");
                let router = &model.office.router;
                until("all groups", async || router.domain_list().await.ok()).await;
            }
            for name in DOMAINS {
                let router = &model.office.router;
                let is_hosted =
                    until("an answer", async || router.hosts_domain(&domain(name)).await.ok()).await;
                assert_eq!(
                    is_hosted,
                    model.hosted.contains(name),
                    "{name}, seed {seed}:\n{}",
                    trace.join("\n")
                );
            }
        }
        lapses += model.lapses;
    }
    assert!(lapses > 10, "only {lapses} domains have lapsed");
}
