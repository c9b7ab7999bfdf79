//! Members, while accounts join, move between two customers, leave and are replaced. The model predicts who reads an account and who
//! sends as it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use admin_access::Authority;
use mailstore::command::{AccountCommand, Command};
use mailstore::domain::DomainSettings;
use mailstore::members::{MembersCommand, SentMail};
use mailstore::ports::{
    AccountSelector, Administration, Caller, Mail, MtaDirectory, SupportAdministration, TenantAdministration,
};
use mailstore::sharing::SharingPolicy;
use mailstore::support::{HistoryKind, HistoryQuery};
use mailstore::{AccountId, MailboxId, StoreError};
use simulation::{Random, Session};
use topology::AdminRole;

use crate::customers::{Site, new_account};
use crate::domains::{configure, domain};
use crate::support::{PASSWORD, address, by_address};

const DOMAINS: [&str; 2] = ["a.example", "b.example"];
const NAMES: [&str; 3] = ["hr", "kim", "lee"];
const STEPS: u8 = 80;

#[derive(Clone)]
struct Person {
    name: &'static str,
    domain: &'static str,
    is_removed: bool,
    members: BTreeSet<AccountId>,
}

struct Model<'a> {
    site: &'a Site,
    random: Random,
    /// Without the purged ones.
    people: BTreeMap<AccountId, Person>,
    /// The domains whose policy is `off`. The others share with anybody, so only the rule of members keeps them apart.
    closed: BTreeSet<&'static str>,
    trace: Vec<String>,
    /// How often a member was found to have access.
    admitted: usize,
}

impl Person {
    fn address(&self) -> String {
        format!("{}@{}", self.name, self.domain)
    }
}

impl Model<'_> {
    fn anybody(&mut self) -> Person {
        Person {
            name: self.random.pick(&NAMES).expect("a name"),
            domain: self.random.pick(&DOMAINS).expect("a domain"),
            is_removed: false,
            members: BTreeSet::new(),
        }
    }

    fn holder(&self, wanted: &Person) -> Option<AccountId> {
        let found = self.people.iter().find(|(_, person)| person.address() == wanted.address());
        found.map(|(id, _)| *id)
    }

    async fn step(&mut self) {
        let kind = self.random.below(20);
        let own = self.anybody();
        let other = self.anybody();
        self.trace.push(format!("{kind} with {} and {}", own.address(), other.address()));
        let outcome = match (kind, self.holder(&own)) {
            (0, _) => self.set_policy(own.domain, self.closed.is_empty()).await,
            (_, None) => {
                let added = self.site.router.account_add(new_account(&own.address(), PASSWORD)).await;
                added.map(|id| self.people.extend([(id, own)]))
            }
            (1..8, Some(id)) => self.change_account(id, kind, other).await,
            (_, Some(id)) => self.change_members(id, kind, other).await,
        };
        self.trace.push(format!("{outcome:?}"));
        tokio::time::sleep(Duration::from_secs(6)).await;
    }

    async fn set_policy(&mut self, name: &'static str, is_off: bool) -> Result<(), StoreError> {
        let policy = if is_off { SharingPolicy::Off } else { SharingPolicy::Anywhere };
        configure(&self.site.router, name, |settings| settings.sharing = Some(policy)).await?;
        self.closed.remove(name);
        self.closed.extend(is_off.then_some(name));
        Ok(())
    }

    async fn change_account(&mut self, id: AccountId, kind: u64, other: Person) -> Result<(), StoreError> {
        let router = &self.site.router;
        let account = &AccountSelector::Id(id);
        let person = self.people.get_mut(&id).expect("a person");
        match kind {
            1 => {
                router.account_remove(account, Some(Duration::ZERO)).await?;
                self.people.remove(&id);
            }
            _ if person.is_removed => {
                router.account_restore(account).await?;
                person.is_removed = false;
            }
            2 => {
                router.account_remove(account, None).await?;
                person.is_removed = true;
            }
            _ => {
                router.account_rename(account, address(&other.address()), true).await?;
                assert!(person.domain == other.domain || router.member_list(account).await?.is_empty());
                person.name = other.name;
                person.domain = other.domain;
            }
        }
        Ok(())
    }

    async fn change_members(&mut self, id: AccountId, kind: u64, other: Person) -> Result<(), StoreError> {
        let own = self.people[&id].domain;
        let foreign = DOMAINS.into_iter().find(|name| *name != own).expect("a domain");
        let account = &AccountSelector::Id(id);
        let named = vec![address(&other.address())];
        for stranger in [
            self.site.admin(AdminRole::DomainAdmin, &[foreign]),
            self.site.admin(AdminRole::HelpDesk, &[own]),
            self.site.guard(Authority::Owner(id)),
        ] {
            let refused = stranger.member_change(account, named.clone(), Vec::new()).await;
            assert_eq!(refused, Err(StoreError::Unauthorized));
        }
        let customer = self.site.admin(AdminRole::DomainAdmin, &[own]);
        let members = if kind < 18 {
            let listed = customer.member_list(account).await?.into_iter();
            let namesakes = listed.filter(|entry| entry.address == named[0]);
            let namesakes: BTreeSet<_> = namesakes.map(|entry| entry.account).collect();
            customer.member_change(account, named, Vec::new()).await?;
            assert!(other.domain == own && !self.closed.contains(own));
            let member = self.holder(&other).expect("an account");
            &(&self.people[&id].members - &namesakes) | &BTreeSet::from([member])
        } else {
            let Some(first) = customer.member_list(account).await?.into_iter().next() else {
                return Ok(());
            };
            let listed = customer.member_list(account).await?.into_iter();
            let leaving = listed.filter(|entry| entry.address == first.address).map(|entry| entry.account);
            let left = &self.people[&id].members - &leaving.collect::<BTreeSet<_>>();
            customer.member_change(account, Vec::new(), vec![first.address]).await?;
            left
        };
        self.people.get_mut(&id).expect("a person").members = members;
        Ok(())
    }

    async fn check(&mut self) {
        let router = &self.site.router;
        let trace = self.trace.join("\n");
        let present: Vec<_> = self.people.iter().filter(|(_, person)| !person.is_removed).collect();
        for (id, user) in present {
            let mut session = self.site.world.session(&user.address(), PASSWORD).await.expect("a login");
            for (owner, account) in self.people.iter().filter(|(owner, _)| *owner != id) {
                let is_member = account.members.contains(id) && !account.is_removed;
                let expected =
                    is_member && account.domain == user.domain && !self.closed.contains(user.domain);
                let caller = Caller { owner: *owner, ..session.caller.clone() };
                let access = Mail::access(&*session.router, &caller, None).await;
                let reads = access.is_ok_and(|access| !access.mailboxes.is_empty());
                let logins = router.sender_logins(&address(&account.address()).into()).await;
                let sends = logins.is_ok_and(|logins| logins.contains(&address(&user.address())));
                assert_eq!(
                    (reads, sends),
                    (expected, expected),
                    "{} in {}:\n{trace}",
                    user.address(),
                    account.address()
                );
                self.admitted += usize::from(expected);
                let tree = Mail::mailbox_tree(&*session.router, &session.caller, None).await.expect("a tree");
                assert_eq!(tree.memberships.contains(owner), expected, "subscriptions:\n{trace}");
                if expected {
                    toggle_subscription(&mut session, (*owner, MailboxId(1))).await;
                    check_history_names_sender(self.site, &user.address(), &account.address()).await;
                }
            }
        }
    }
}

async fn toggle_subscription(session: &mut Session, key: (AccountId, MailboxId)) {
    let (account, mailbox) = key;
    for subscribed in [false, true] {
        let command = AccountCommand::Members(MembersCommand::Subscribe { account, mailbox, subscribed });
        session.submit(Command::Account(command)).await.expect("changed");
        let tree = Mail::mailbox_tree(&*session.router, &session.caller, None).await.expect("a tree");
        assert_eq!(tree.unsubscribed.contains(&key), !subscribed);
    }
}

async fn check_history_names_sender(site: &Site, member: &str, account: &str) {
    let mail = SentMail { senders: vec![account.to_owned()], recipients: 1, ..SentMail::default() };
    site.router.record_sending(&address(member), &mail).await;
    let query = HistoryQuery { kinds: vec![HistoryKind::Sent.into()], limit: 1, ..HistoryQuery::default() };
    let history = site.router.account_history(&by_address(account), &query).await.expect("a history");
    assert_eq!(history.items[0].actor.as_ref().map(|actor| actor.name.as_str()), Some(member));
}

#[tokio::test(start_paused = true)]
async fn exactly_the_members_of_one_customer_read_and_send() {
    let mut admitted = 0;
    for seed in 0..2 {
        let site = &Site::new(seed, 1).await;
        let mut model = Model {
            site,
            random: Random::new(seed),
            people: BTreeMap::new(),
            closed: BTreeSet::new(),
            trace: vec![format!("seed {seed}")],
            admitted: 0,
        };
        let steps = async {
            for name in DOMAINS {
                site.router.domain_add(&domain(name), DomainSettings::default()).await.expect("added");
                model.set_policy(name, false).await.expect("changed");
            }
            for _ in 0..STEPS {
                model.step().await;
                model.check().await;
            }
        };
        site.world.with_maintenance(Box::pin(steps)).await;
        admitted += model.admitted;
    }
    assert!(admitted > 30, "members had access {admitted} times");
}
