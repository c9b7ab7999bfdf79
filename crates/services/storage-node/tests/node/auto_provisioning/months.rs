//! Random months of an identity source: mail reaches the users whom the source gives an address to, or is deferred.

use std::collections::BTreeSet;

use mailstore::AccountId;
use mailstore::ports::{AccountSelector, ForwardingAdministration, MtaDirectory};
use simulation::Random;
use testkit::source_month::{Step, steps, users_of};

use super::directory::{Directory, Ids, copies_of, recipient};
use super::*;
use crate::support::seed_count;
use crate::teams::targets;

/// Rounds of mail and remedies after which nothing may be deferred.
const ROUNDS_MAX: usize = 4;

struct Site<'a> {
    router: &'a AccountRouter,
    source: &'a Directory,
    /// The account of each person who has got mail.
    accounts: BTreeMap<usize, AccountId>,
    renames: usize,
    /// The seed and the steps so far.
    history: String,
}

impl Site<'_> {
    async fn play(&mut self, step: Step) {
        self.history.push_str(&format!("{step:?}\n"));
        match step {
            Step::Publish(people) => self.source.publish(people),
            Step::Outage(is_unreachable) => *self.source.is_unreachable.lock() = is_unreachable,
            Step::Mail(to) => drop(self.mail(&to).await),
            Step::Login(name) => {
                assert_eq!(login(self.router, &name, PASSWORD).await, Ok(name.clone()), "{}", self.history)
            }
            Step::Rename(from, to) => self.rename(&from, &to).await,
            Step::Remove(name) => {
                if self.has_account(&name).await {
                    self.router.account_remove(&by_address(&name), None).await.expect(&self.history);
                }
            }
            Step::Attach { user, alias, team } => {
                self.router.alias_add(&by_address(&user), address(&alias)).await.expect(&self.history);
                self.router.team_add(address(&team), targets(&[user.as_str()])).await.expect(&self.history);
            }
            Step::AttachedMail { to, user, may_wait } => self.attached_mail(&to, user, may_wait).await,
            Step::Settle(addresses) => self.settle(&addresses).await,
        }
    }

    async fn attached_mail(&self, to: &str, user: usize, may_wait: bool) {
        let own = self.accounts[&user];
        match recipient(self.router, to).await {
            Ok(account) if account == own => {}
            Ok(team) => {
                assert_eq!(copies_of(self.router, team).await, BTreeSet::from([own]), "{}", self.history)
            }
            Err(refusal) => {
                assert_eq!(refusal, RecipientRefusal::Undecided, "{}", self.history);
                assert!(may_wait && self.source.ids != Ids::Searchable, "{}", self.history);
            }
        }
    }

    async fn has_account(&self, name: &str) -> bool {
        self.router.account_show(&by_address(name)).await.is_ok_and(|info| !info.account.is_team())
    }

    async fn rename(&self, from: &str, to: &str) {
        if self.has_account(from).await {
            self.router.account_rename(&by_address(from), address(to), false).await.expect(&self.history);
        }
    }

    async fn settle(&mut self, addresses: &[String]) {
        for round in 1.. {
            let mut deferred = Vec::new();
            for to in addresses {
                if self.mail(to).await.is_err() {
                    deferred.push(to);
                }
            }
            if deferred.is_empty() {
                break;
            }
            assert!(round < ROUNDS_MAX, "{deferred:?} stay deferred: {}", self.history);
            // A second attempt may be all that it takes, and without IDs nothing else is needed.
            if round > 1 {
                for to in deferred {
                    self.renames += 1;
                    self.rename(to, &format!("aside{}@example.org", self.renames)).await;
                }
            }
        }
        let people = self.source.people.lock().clone();
        for person in people {
            let login = log_in(self.router, &person.address, PASSWORD).await.expect("a response");
            assert_eq!(
                login.map(|login| login.account),
                Ok(self.accounts[&person.number]),
                "{person:?}: {}",
                self.history
            );
        }
    }

    /// Checks who would get a message and who may send as its recipient. Fails if it is for somebody, and is deferred.
    async fn mail(&mut self, to: &str) -> Result<(), RecipientRefusal> {
        let people = self.source.people.lock().clone();
        let users = users_of(&people, to);
        let context = format!("{to}: {}", self.history);
        let account = match recipient(self.router, to).await {
            Ok(account) => account,
            Err(RecipientRefusal::Unknown | RecipientRefusal::Undecided) if users.is_empty() => return Ok(()),
            Err(refusal) => {
                assert_eq!(refusal, RecipientRefusal::Undecided, "{context}");
                return Err(refusal);
            }
        };
        if users.is_empty() {
            // The message that makes an account follow its user still reaches them.
            let holder = self.accounts.iter().find(|(_, known)| **known == account);
            assert!(
                holder.is_none_or(|(number, _)| people.iter().any(|person| person.number == *number)),
                "{context}"
            );
            assert!(recipient(self.router, to).await.is_err(), "{context}");
            return Ok(());
        }
        let info = self.router.account_show(&AccountSelector::Id(account)).await.expect(&context);
        let expected = people.iter().filter(|person| users.contains(&person.number));
        if info.account.is_team() {
            let targets = info.forwarding.forward.targets.iter().map(|target| target.address.to_string());
            let expected: BTreeSet<_> = expected.map(|person| person.address.clone()).collect();
            assert_eq!(targets.collect::<BTreeSet<_>>(), expected, "{context}");
            return Ok(());
        }
        assert_eq!(users.len(), 1, "{context}");
        for person in expected {
            assert_eq!(*self.accounts.entry(person.number).or_insert(account), account, "{context}");
        }
        assert_eq!(self.accounts.values().filter(|known| **known == account).count(), 1, "{context}");
        assert_eq!(
            self.router.sender_logins(&address(to).into()).await,
            Ok(vec![info.account.address]),
            "{context}"
        );
        Ok(())
    }
}

async fn play_months(ids: Ids) {
    for seed in 0..seed_count(2) {
        let source = Directory::new(ids);
        let world = source.world(if seed == 0 { 3 } else { 1 }).await;
        let router = world.router();
        let mut random = Random::new(seed);
        let history = format!("seed {seed}\n");
        let mut site =
            Site { router: &router, source: &source, accounts: BTreeMap::new(), renames: 0, history };
        let work = async {
            for step in steps(ids != Ids::None, &mut |bound| random.index(bound)) {
                Box::pin(site.play(step)).await;
            }
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn mail_follows_a_source_that_can_be_searched_for_ids() {
    play_months(Ids::Searchable).await;
}

#[tokio::test(start_paused = true)]
async fn mail_follows_a_source_that_returns_ids() {
    play_months(Ids::Returned).await;
}

#[tokio::test(start_paused = true)]
async fn mail_follows_a_source_without_ids() {
    play_months(Ids::None).await;
}
