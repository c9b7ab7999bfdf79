//! Mail through team addresses, forwards, aliases and catch-alls, while people join, are renamed, leave and are replaced. The model
//! predicts who gets each message, and who may send as a team address.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::domain::DomainSettings;
use mailstore::emails::Submission;
use mailstore::forwarding::{Forward, TargetChange};
use mailstore::ports::{
    AccountSelector, Administration, Emails, ForwardingAdministration, MtaDirectory, TenantAdministration,
};
use mailstore::{AccountId, StoreError};
use simulation::{Random, Session};

use crate::customers::{Site, new_account};
use crate::delivery::resolve;
use crate::domains::domain;
use crate::filtering::deliver_to;
use crate::support::{PASSWORD, address, seed_count};
use crate::teams::targets;

const DOMAINS: [&str; 2] = ["a.example", "b.example"];
const NAMES: [&str; 4] = ["hr", "kim", "lee", "max"];
const STEPS: u8 = 200;
/// Longer than a pending target stays unbound.
const BINDING_TIME: Duration = Duration::from_secs(310);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Broken {
    /// Mail for a target reached the customer who now has its domain.
    ReachedNextCustomer,
    /// Mail for a target reached the next holder of its address.
    ReachedNextHolder,
    WrongRecipients,
    WrongSenders,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Active,
    Removed,
    Purged,
    /// Its domain has gone to another customer.
    Former,
}

#[derive(Clone, Default)]
struct Person {
    address: String,
    aliases: BTreeSet<String>,
    state: State,
    is_team: bool,
    keeps_copy: bool,
    /// The addresses as they were set, with their accounts unless they are pending.
    targets: Vec<(String, Option<AccountId>)>,
    messages: u64,
}

/// Where a message goes.
#[derive(Default)]
struct Route {
    stored: BTreeSet<AccountId>,
    passed: BTreeSet<AccountId>,
    has_circle: bool,
}

struct Model<'a> {
    site: &'a Site,
    random: Random,
    people: BTreeMap<AccountId, Person>,
    broken: BTreeSet<Broken>,
    trace: Vec<String>,
    passed_on: usize,
}

fn domain_of(address: &str) -> &str {
    address.split_once('@').expect("a domain").1
}

impl Model<'_> {
    fn any_address(&mut self) -> String {
        let name = *self.random.pick(&NAMES).expect("a name");
        format!("{name}@{}", self.random.pick(&DOMAINS).expect("a domain"))
    }

    fn holder(&self, address: &str) -> Option<AccountId> {
        let has_it = |person: &Person| match person.state {
            State::Active | State::Removed => person.address == address || person.aliases.contains(address),
            State::Former => person.aliases.contains(address),
            State::Purged => false,
        };
        self.people.iter().find(|(_, person)| has_it(person)).map(|(id, _)| *id)
    }

    fn catch_all(&self, address: &str) -> Option<AccountId> {
        self.holder(&format!("*@{}", domain_of(address)))
    }

    fn bound(&self, owner: &str, addresses: &[String]) -> Vec<(String, Option<AccountId>)> {
        let bind = |address: &String| {
            let catch_all = self.catch_all(address).filter(|_| domain_of(address) != domain_of(owner));
            (address.clone(), self.holder(address).or(catch_all))
        };
        addresses.iter().map(bind).collect()
    }

    /// Returns the accounts that the live targets of one lead to.
    fn live_targets(&self, owner: AccountId, depth: u8) -> Vec<AccountId> {
        let person = &self.people[&owner];
        let reached = person.targets.iter().filter_map(|(address, bound)| {
            bound.or(self.catch_all(address).filter(|_| domain_of(address) == domain_of(&person.address)))
        });
        reached.filter(|id| self.is_live(*id, depth + 1)).collect()
    }

    fn is_live(&self, id: AccountId, depth: u8) -> bool {
        let person = &self.people[&id];
        person.state == State::Active
            && (!person.is_team || depth > 8 || !self.live_targets(id, depth).is_empty())
    }

    fn follow(&self, id: AccountId, path: &[AccountId], route: &mut Route) {
        if path.contains(&id) {
            route.has_circle = true;
            return;
        }
        let (person, next) = (&self.people[&id], self.live_targets(id, 0));
        route.passed.insert(id);
        if !person.is_team && (person.keeps_copy || next.is_empty()) {
            route.stored.insert(id);
        }
        for target in next {
            self.follow(target, &[path, &[id]].concat(), route);
        }
    }

    async fn step(&mut self, step: u8) {
        let kind = *self.random.pick(&Vec::from_iter(0..40)).expect("a kind");
        let (own, other) = (self.any_address(), self.any_address());
        let outcome = match (kind, self.holder(&own)) {
            (0, _) => self.sell(domain_of(&own)).await,
            (1..24, None) => self.join(own.clone(), kind > 15).await,
            (1..24, Some(id)) => self.change(id, kind, other.clone()).await,
            _ => self.send(&own, step).await,
        };
        self.trace.push(format!("{kind} with {own} and {other}: {outcome:?}"));
        self.bind_pending().await;
    }

    async fn join(&mut self, own: String, is_team: bool) -> Result<(), StoreError> {
        let members = if is_team {
            vec![self.any_address(), self.any_address(), self.any_address()]
        } else {
            Vec::new()
        };
        let (router, all) = (&self.site.router, targets(&Vec::from_iter(members.iter().map(String::as_str))));
        let id = if is_team {
            router.team_add(address(&own), all).await?
        } else {
            router.account_add(new_account(&own, PASSWORD)).await?
        };
        let targets = self.bound(&own, &members);
        self.trace.push(format!("{own} is {id} with {targets:?}"));
        self.people.insert(id, Person { address: own, is_team, targets, ..Person::default() });
        Ok(())
    }

    async fn change(&mut self, id: AccountId, kind: u8, other: String) -> Result<(), StoreError> {
        let (router, account, mut person) =
            (&self.site.router, &AccountSelector::Id(id), self.people[&id].clone());
        let new = self.bound(&person.address, std::slice::from_ref(&other));
        match kind {
            1..=5 => {
                router.account_remove(account, Some(Duration::ZERO)).await?;
                person.state = State::Purged;
            }
            _ if person.state != State::Active => {
                router.account_restore(account).await?;
                person.state = State::Active;
            }
            6..=8 => {
                router.account_remove(account, None).await?;
                person.state = State::Removed;
            }
            9..=12 => {
                router.account_rename(account, address(&other), true).await?;
                person.aliases.remove(&other);
                person.address = other;
            }
            13 | 14 => {
                let alias = if kind == 13 { other } else { format!("*@{}", domain_of(&other)) };
                router.alias_add(account, address(&alias)).await?;
                person.aliases.insert(alias);
            }
            15 | 16 => {
                let alias = person.aliases.pop_first().unwrap_or_else(|| "none@a.example".to_owned());
                router.alias_remove(&address(&alias)).await?;
            }
            _ if person.is_team => {
                let change =
                    TargetChange { replaces: true, added: targets(&[&other]), ..TargetChange::default() };
                router.team_change(account, change).await?;
                person.targets = new;
            }
            _ => {
                (person.keeps_copy, person.targets) = (kind.is_multiple_of(2), new);
                router
                    .forward_set(
                        account,
                        Forward { targets: targets(&[&other]), keeps_copy: person.keeps_copy },
                    )
                    .await?;
            }
        }
        self.people.insert(id, person);
        Ok(())
    }

    /// Gives a domain to another customer.
    async fn sell(&mut self, name: &str) -> Result<(), StoreError> {
        let router = &self.site.router;
        for (id, person) in &mut self.people {
            person.aliases.retain(|alias| domain_of(alias) != name);
            if domain_of(&person.address) == name && matches!(person.state, State::Active | State::Removed) {
                router.account_remove(&AccountSelector::Id(*id), None).await.expect("removed");
                person.state = State::Former;
            }
        }
        router.domain_remove(&domain(name)).await.expect("removed");
        router.domain_add(&domain(name), DomainSettings::default()).await
    }

    async fn bind_pending(&mut self) {
        let mut people = self.people.clone();
        let mut is_due = false;
        for person in people.values_mut().filter(|person| person.state == State::Active) {
            if !person.is_team {
                // A forward's pending target is orphaned instead.
                let (own, before) = (domain_of(&person.address), person.targets.len());
                let is_taken = |address: &str| domain_of(address) == own && self.holder(address).is_some();
                person.targets.retain(|(address, bound)| bound.is_some() || !is_taken(address));
                is_due |= person.targets.len() < before;
            }
            for (address, bound) in person.targets.iter_mut().filter(|(_, bound)| bound.is_none()) {
                *bound = self.holder(address).filter(|_| domain_of(address) == domain_of(&person.address));
                is_due |= bound.is_some();
            }
        }
        self.people = people;
        tokio::time::sleep(if is_due { BINDING_TIME } else { Duration::from_secs(1) }).await;
    }

    async fn send(&mut self, to: &str, step: u8) -> Result<(), StoreError> {
        let mut route = Route::default();
        let first = self.holder(to).or(self.catch_all(to)).filter(|id| self.is_live(*id, 0));
        first.inspect(|id| self.follow(*id, &[], &mut route));
        if resolve(&self.site.router, to).await.is_ok() {
            let message = format!("Received: by lmtp\r\nReceived: by mta id {step}\r\n\r\nText\r\n");
            deliver_to(&self.site.world, to, step, message.as_bytes()).await;
            tokio::time::sleep(Duration::from_secs(10)).await;
        }
        self.passed_on += usize::from(route.passed.len() > 1);
        for (id, person) in
            self.people.clone().into_iter().filter(|(_, person)| person.state != State::Purged)
        {
            let messages =
                self.site.router.stored_account(&AccountSelector::Id(id)).await?.account.usage.messages;
            self.people.entry(id).or_default().messages = messages;
            let got = messages - person.messages;
            // Where a circle is broken depends on the order of the copies.
            let is_right = got == u64::from(route.stored.contains(&id))
                || (route.has_circle && got == 1 && route.passed.contains(&id));
            if !is_right {
                self.trace.push(format!("BROKEN: {} has got {got}", person.address));
                self.broken.insert(self.fault_of(&person, &route));
            }
        }
        if let Some(team) =
            self.holder(to).filter(|id| self.people[id].is_team && self.people[id].state == State::Active)
        {
            self.check_senders(team, to).await;
        }
        Ok(())
    }

    fn fault_of(&self, recipient: &Person, route: &Route) -> Broken {
        let mut targets = route.passed.iter().flat_map(|id| &self.people[id].targets);
        let meant = targets.find_map(|(address, bound)| bound.filter(|_| *address == recipient.address));
        match meant.map(|id| self.people[&id].state) {
            Some(State::Former) => Broken::ReachedNextCustomer,
            Some(State::Purged) => Broken::ReachedNextHolder,
            _ => Broken::WrongRecipients,
        }
    }

    async fn check_senders(&mut self, team: AccountId, to: &str) {
        let team = &self.people[&team];
        let members = team.targets.iter().filter_map(|(_, bound)| self.people.get(&(*bound)?));
        let may_send = |member: &&Person| {
            member.state == State::Active
                && !member.is_team
                && domain_of(&member.address) == domain_of(&team.address)
        };
        let expected: BTreeSet<_> = members.filter(may_send).map(|member| address(&member.address)).collect();
        let users = self.people.values().filter(|person| person.state == State::Active && !person.is_team);
        for user in users.take(2) {
            let Ok(mut session) = self.site.world.session(&user.address, PASSWORD).await else {
                continue;
            };
            let may_submit = submit_as(self.site, &mut session, to).await;
            if may_submit != Ok(expected.contains(&address(&user.address))) {
                self.trace.push(format!("BROKEN: {} may submit by JMAP: {may_submit:?}", user.address));
                self.broken.insert(Broken::WrongSenders);
            }
        }
        let logins = self.site.router.sender_logins(&address(to).into()).await;
        if logins != Ok(Vec::from_iter(expected)) {
            self.trace.push(format!("BROKEN: {logins:?} may send"));
            self.broken.insert(Broken::WrongSenders);
        }
    }
}

/// Submits a message as JMAP does, and returns whether it has left.
async fn submit_as(site: &Site, session: &mut Session, sender: &str) -> Result<bool, StoreError> {
    let recipient = format!("{}@example.net", site.smarthost.taken().len());
    let submission = Submission {
        label: None,
        content: session.upload(b"Subject: one\r\n\r\n").await?,
        sender: sender.to_owned(),
        authors: vec![sender.to_owned()],
        recipients: vec![recipient.clone()],
    };
    let request = session.request();
    let refusal = Emails::send(&*session.router, &session.caller, request, &submission).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let has_left = site.smarthost.recipients().contains(&recipient);
    assert_eq!(has_left, refusal.is_none(), "{sender}: {refusal:?}");
    Ok(has_left)
}

/// Returns the broken rules, the number of messages that were passed on, and the trace.
async fn run(seed: u64) -> (BTreeSet<Broken>, usize, String) {
    let site = &Site::new(seed, 1).await;
    let mut model = Model {
        site,
        random: Random::new(seed),
        people: BTreeMap::new(),
        broken: BTreeSet::new(),
        trace: Vec::new(),
        passed_on: 0,
    };
    let steps = async {
        for name in DOMAINS {
            site.router.domain_add(&domain(name), DomainSettings::default()).await.expect("added");
        }
        for step in 0..STEPS {
            model.step(step).await;
        }
    };
    site.world.with_maintenance(Box::pin(steps)).await;
    (model.broken, model.passed_on, model.trace.join("\n"))
}

#[tokio::test(start_paused = true)]
async fn mail_reaches_exactly_those_it_is_meant_for() {
    let seeds = seed_count(2);
    let mut passed_on = 0;
    for seed in 0..seeds {
        let (broken, count, trace) = run(seed).await;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}\n{trace}");
        passed_on += count;
    }
    assert!(
        u64::try_from(passed_on).is_ok_and(|count| count > 6 * seeds),
        "{passed_on} messages were passed on"
    );
}
