//! Random sequences of calls by the site, customers, help desks and users, over a few domains and addresses that are removed, renamed
//! and reused. The model does not predict results: it records who owns what, and checks that no success crosses a border.

mod mail;
mod members;
mod portal;
mod thief;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use admin_access::{Authority, Guard};
use futures::{StreamExt, TryStreamExt};
use mailstore::account::AccountState;
use mailstore::account_lists::ListOrder;
use mailstore::domain::{DomainName, DomainSettings};
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::ForwardingAdministration;
use mailstore::ports::{
    AccountPage, AccountSelector, AclChange, Administration, Export, Login, SecretChange,
    TenantAdministration,
};
use mailstore::rights::Rights;
use mailstore::{AccountId, StoreError};
use simulation::{Random, log_in};
use topology::AdminRole;

use crate::account_lists::listed;
use crate::customers::{Site, new_account};
use crate::delivery::resolve;
use crate::domains::{configure, domain};
use crate::filtering::deliver_to;
use crate::support::{PASSWORD, address, by_address, inbox, mail, seed_count};

const DOMAINS: [&str; 3] = ["a.example", "b.example", "c.example"];
const STEPS: u8 = 250;

type Customer = u8;

/// A rule that was broken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Broken {
    /// A customer has restored another's account.
    RestoredForeignAccount,
    /// A customer has changed another's account in some other way.
    ChangedForeignAccount,
    /// A domain's mail reaches another customer, or its users have a grant that was meant for another.
    LinkToAnotherCustomer,
    /// A token covers another customer's domain.
    ForeignToken,
    /// An account is active against the site's will.
    EscapedTheSite,
    /// A help desk's password has created an app password.
    AppPasswordOfHelpDesk,
    /// A help desk's password has started a download.
    DownloadOfHelpDesk,
    /// A download has read another account, or staff have read mail.
    ForeignDownload,
    /// A help desk has set a forward, with its token or with its password.
    ForwardOfHelpDesk,
    /// A customer has purged an account, or anyone has purged one that was not removed.
    EarlyPurge,
    /// A list of a domain differs from its accounts, or shows another customer's.
    WrongList,
}

/// What the model knows of an account.
#[derive(Default)]
struct Owned {
    customer: Customer,
    is_suspended_by_site: bool,
    is_removed_by_site: bool,
    has_temporary_password: bool,
    is_blocked_by_site: bool,
    /// The suspended domain that holds it.
    held_by: Option<&'static str>,
    /// Other customers' domains whose mail the site has given it.
    aliased: BTreeSet<&'static str>,
    /// The domains that it has granted rights to, since they got their customer.
    granted: BTreeSet<&'static str>,
}

/// One call: who makes it, on which account, and with which address.
struct Call {
    guard: Guard,
    /// `None` for the site.
    customer: Option<Customer>,
    is_help_desk: bool,
    account: AccountId,
    domain: &'static str,
    address: String,
}

struct Model {
    site: Site,
    random: Random,
    domains: BTreeMap<&'static str, Customer>,
    suspended: BTreeSet<&'static str>,
    accounts: BTreeMap<AccountId, Owned>,
    tokens: BTreeMap<u8, Customer>,
    broken: BTreeSet<Broken>,
    trace: Vec<String>,
    successes: usize,
}

impl Model {
    fn pick<T: Copy>(&mut self, all: impl IntoIterator<Item = T>) -> Option<T> {
        self.random.pick(&Vec::from_iter(all)).copied()
    }

    fn require(&mut self, holds: bool, rule: Broken) {
        if !holds && self.broken.insert(rule) {
            self.trace.push(format!("BROKEN: {rule:?}"));
        }
    }

    async fn step(&mut self, step: u8) {
        let name = self.pick(DOMAINS).expect("a domain");
        let kind = self.pick(0..32).expect("a kind");
        match (self.domains.contains_key(name), kind) {
            (false, _) => self.sell(name, step).await,
            (true, 0) => self.terminate(name).await,
            (true, 1) => self.toggle_suspension(name).await,
            (true, _) => self.call(name, kind, step).await,
        }
        // Every node learns of a change of the tokens.
        tokio::time::sleep(Duration::from_millis(200)).await;
        self.check().await;
    }

    /// Gives a free domain to a new or a present customer, with new tokens. Earlier tokens stay with their holders.
    async fn sell(&mut self, name: &'static str, step: u8) {
        let customer = self.pick(self.domains.clone().into_values().chain([step, step])).expect("a customer");
        self.trace.push(format!("{name} goes to customer {customer}"));
        // Without the fixes, a restore may have brought it back.
        drop(self.site.router.domain_add(&domain(name), DomainSettings::default()).await);
        self.domains.insert(name, customer);
        let own =
            Vec::from_iter(DOMAINS.into_iter().filter(|name| self.domains.get(name) == Some(&customer)));
        for role in [AdminRole::DomainAdmin, AdminRole::HelpDesk] {
            let number = u8::try_from(self.tokens.len()).expect("few tokens");
            self.site.issue(number, role, &own).await;
            self.tokens.insert(number, customer);
        }
    }

    /// Returns the accounts and team addresses of a domain.
    async fn members(&self, name: &str) -> Vec<AccountId> {
        let (router, name, page) = (&self.site.router, domain(name), AccountPage::default());
        let [accounts, teams] =
            [router.domain_accounts(&name, page).await, router.domain_teams(&name, page).await]
                .map(|list| list.expect("a domain"));
        accounts.chain(teams).map_ok(|info| info.account.id).try_collect().await.expect("all accounts")
    }

    async fn terminate(&mut self, name: &'static str) {
        self.trace.push(format!("{name} is removed"));
        for id in self.members(name).await {
            self.site.router.account_remove(&AccountSelector::Id(id), None).await.expect("removed");
            self.accounts.entry(id).or_default().is_removed_by_site = true;
        }
        self.site.router.domain_remove(&domain(name)).await.expect("removed");
        self.domains.remove(name);
        self.suspended.remove(name);
        for owned in self.accounts.values_mut() {
            owned.aliased.remove(name);
            owned.granted.remove(name);
            owned.held_by.take_if(|held| *held == name);
        }
    }

    async fn toggle_suspension(&mut self, name: &'static str) {
        let is_suspended = self.suspended.insert(name) || !self.suspended.remove(name);
        self.trace.push(format!("{name} is suspended: {is_suspended}"));
        let changed = configure(&self.site.router, name, |settings| settings.is_suspended = is_suspended);
        changed.await.expect("changed");
        for id in self.members(name).await {
            self.accounts.entry(id).or_default().held_by = is_suspended.then_some(name);
        }
    }

    /// Makes a call as the site or with any token that is still valid, on any account that has ever existed.
    async fn call(&mut self, name: &'static str, kind: u8, step: u8) {
        let valid = self.tokens.clone().into_iter().filter(|(number, _)| self.site.token(*number).is_some());
        let token = self.pick(Vec::from_iter(valid)).filter(|_| self.random.chance(70));
        let authority = token.and_then(|(number, _)| self.site.token(number)).as_ref().map(Authority::of);
        let address = format!("{}@{name}", self.pick(["info", "boss"]).expect("a name"));
        let holder = self.site.router.account_show(&by_address(&address)).await.ok();
        let holder = holder.map(|info| info.account.id).filter(|_| self.random.chance(50));
        let call = Call {
            is_help_desk: matches!(authority, Some(Authority::Admin(AdminRole::HelpDesk, _))),
            guard: self.site.guard(authority.unwrap_or(Authority::SITE_ADMIN)),
            customer: token.map(|(_, customer)| customer),
            account: holder
                .or(self.pick(Vec::from_iter(self.accounts.keys().copied())))
                .unwrap_or(AccountId([0; 16])),
            domain: name,
            address,
        };
        let outcome = match kind {
            2..=4 => self.add(&call).await,
            5..=19 => self.change(&call, kind).await,
            20..=23 => self.act_as_user(&call, kind, step).await,
            _ => self.act_as_portal(&call, kind).await,
        };
        self.successes += usize::from(outcome.is_ok());
        self.trace.push(format!(
            "{kind} by {:?} on {} with {}: {outcome:?}",
            call.customer, call.account, call.address
        ));
    }

    async fn add(&mut self, call: &Call) -> Result<(), StoreError> {
        let id = call.guard.account_add(new_account(&call.address, PASSWORD)).await?;
        let customer = self.domains[call.domain];
        self.require(call.customer.is_none_or(|caller| caller == customer), Broken::ChangedForeignAccount);
        self.accounts.entry(id).or_default().customer = customer;
        Ok(())
    }

    async fn change(&mut self, call: &Call, kind: u8) -> Result<(), StoreError> {
        let (guard, account, target) =
            (&call.guard, &AccountSelector::Id(call.account), address(&call.address));
        let before = self.site.router.account_show(account).await?;
        match kind {
            5 => guard.account_suspend(account, true).await?,
            6 | 7 => guard.account_suspend(account, false).await?,
            8 | 9 => drop(guard.account_remove(account, None).await?),
            10..=12 => guard.account_restore(account).await?,
            13..=15 => guard.account_rename(account, target, kind == 15).await?,
            16 => guard.alias_add(account, address(&format!("*@{}", call.domain))).await?,
            17 => guard.alias_add(account, target).await?,
            _ => guard.account_set_secret(account, SecretChange::password(PASSWORD.to_owned())).await?,
        }
        let owned = self.accounts.entry(call.account).or_default();
        let is_own = call.customer.is_none_or(|caller| caller == owned.customer);
        match (kind, call.customer) {
            (5..=7, None) => owned.is_suspended_by_site = kind == 5,
            (8..=12, None) => owned.is_removed_by_site = kind < 10,
            (13..=15, None) => {
                owned.customer = self.domains[call.domain];
                owned.held_by.take_if(|held| *held != call.domain);
                let is_aliased = |name: &&str| {
                    before.aliases.iter().any(|alias| DomainName::of(alias) == Some(domain(name)))
                };
                owned.aliased.extend(DOMAINS.into_iter().filter(|name| kind == 15 && is_aliased(name)));
            }
            (16 | 17, None) => drop(owned.aliased.insert(call.domain)),
            (18 | 19, _) => owned.has_temporary_password = call.is_help_desk,
            _ => {}
        }
        match kind {
            10..=12 => self.require(is_own, Broken::RestoredForeignAccount),
            _ => self.require(is_own, Broken::ChangedForeignAccount),
        }
        Ok(())
    }

    /// Delivers mail, or logs in and then grants rights, creates an app password or changes the password.
    async fn act_as_user(&mut self, call: &Call, kind: u8, step: u8) -> Result<(), StoreError> {
        let router = self.site.router.clone();
        if resolve(&router, &call.address).await.is_ok() {
            deliver_to(&self.site.world, &call.address, step, &mail("News", "text")).await;
        }
        let login = log_in(&router, &call.address, PASSWORD).await?.map_err(|_| StoreError::Unauthorized)?;
        let (owner, own) =
            (self.site.guard(Authority::Owner(login.account)), AccountSelector::Id(login.account));
        if kind == 23 {
            self.download(call, &login).await;
        }
        let name = self.pick(self.domains.clone().into_keys()).expect("a domain");
        let owned = self.accounts.entry(login.account).or_default();
        match kind {
            20 => {
                let change = AclChange {
                    mailbox: inbox(),
                    to: Some(address(&format!("*@{name}"))),
                    rights: Some(Rights::READ),
                    denied: None,
                };
                router.acl_set(&own, change).await?;
                owned.granted.insert(name);
            }
            21 => {
                owner.account_set_secret(&own, SecretChange::password(PASSWORD.to_owned())).await?;
                owned.has_temporary_password = false;
            }
            _ => {
                let name = AppPasswordName::parse(&format!("phone {step}")).expect("a name");
                owner.app_password_add(&own, name, Protocols::ALL).await?;
                let is_temporary = owned.has_temporary_password;
                self.require(!is_temporary, Broken::AppPasswordOfHelpDesk);
            }
        }
        Ok(())
    }

    /// Starts a download, and tries it on every account. The caller tries their token too.
    async fn download(&mut self, call: &Call, login: &Login) {
        let read_by_staff = call.guard.export_items(&AccountSelector::Id(login.account)).await;
        self.require(call.customer.is_none() || read_by_staff.is_err(), Broken::ForeignDownload);
        let Ok(Ok(download)) = self.site.download(login).await else {
            return;
        };
        self.require(!self.accounts[&login.account].has_temporary_password, Broken::DownloadOfHelpDesk);
        for id in Vec::from_iter(self.accounts.keys().copied()) {
            let read = download.export_items(&AccountSelector::Id(id)).await;
            self.require(read.is_ok() == (id == login.account), Broken::ForeignDownload);
        }
    }

    /// Compares a domain's index of addresses with its accounts.
    async fn is_index_right(&self, name: &str) -> bool {
        let router = &self.site.router;
        let Some(indexed) = listed(router, name, ListOrder::Address(String::new()), 1).await else {
            return false;
        };
        let accounts = router.domain_accounts(&domain(name), AccountPage::default()).await.expect("a domain");
        let addresses = accounts.map_ok(|info| info.account.address.to_string());
        indexed == Vec::from_iter(addresses.try_collect::<BTreeSet<_>>().await.expect("all accounts"))
    }

    async fn check(&mut self) {
        let (router, mut found) = (&self.site.router, Vec::new());
        for (number, customer) in &self.tokens {
            let Some(token) = self.site.token(*number) else {
                continue;
            };
            let is_own = |name: &DomainName| self.domains.get(name.as_str()) == Some(customer);
            found.push((!token.domains.is_empty() && token.domains.iter().all(is_own), Broken::ForeignToken));
        }
        for (name, local) in
            DOMAINS.into_iter().flat_map(|name| ["info", "boss", "other"].map(|local| (name, local)))
        {
            if let Ok(recipient) = resolve(router, &format!("{local}@{name}")).await {
                let owned = &self.accounts[&recipient.account];
                let is_meant =
                    self.domains.get(name) == Some(&owned.customer) || owned.aliased.contains(name);
                found.push((is_meant, Broken::LinkToAnotherCustomer));
            }
        }
        for name in self.domains.keys() {
            found.push((self.is_index_right(name).await, Broken::WrongList));
        }
        for (id, owned) in &self.accounts {
            let account = AccountSelector::Id(*id);
            let state = router.account_show(&account).await.expect("an account").account.state;
            let is_held = owned.is_suspended_by_site || owned.held_by.is_some();
            let may_be_active = !is_held && !owned.is_removed_by_site;
            found.push((state != AccountState::Active || may_be_active, Broken::EscapedTheSite));
            for entry in router.acl_list(&account).await.expect("a list") {
                let to = entry.to.as_ref().and_then(DomainName::of);
                found.push((
                    to.is_some_and(|to| owned.granted.contains(to.as_str())),
                    Broken::LinkToAnotherCustomer,
                ));
            }
        }
        found.into_iter().for_each(|(holds, rule)| self.require(holds, rule));
    }
}

async fn run(seed: u64) -> Model {
    let mut model = Model {
        site: Site::new(seed, if seed.is_multiple_of(4) { 3 } else { 1 }).await,
        random: Random::new(seed),
        domains: BTreeMap::new(),
        suspended: BTreeSet::new(),
        accounts: BTreeMap::new(),
        tokens: BTreeMap::new(),
        broken: BTreeSet::new(),
        trace: Vec::new(),
        successes: 0,
    };
    for step in 0..STEPS {
        model.step(step).await;
    }
    model
}

#[tokio::test(start_paused = true)]
async fn no_sequence_of_calls_crosses_a_border() {
    for seed in 0..seed_count(3) {
        let model = run(seed).await;
        assert!(model.broken.is_empty(), "seed {seed}:\n{}", model.trace.join("\n"));
        assert!(model.successes > 20, "seed {seed}: {} calls succeeded", model.successes);
    }
}
