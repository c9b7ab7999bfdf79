//! A fake identity source that finds its users by all their addresses, as a site's filter or query does.

use std::collections::BTreeSet;

use mailstore::AccountId;
use mailstore::ports::AccountSelector;
use mailstore::source_key::SourceId;
use sasl::IdSearch;
use testkit::source_month::{Person, users_of};

use super::*;

/// What a source knows of its users' identity.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Ids {
    /// It can be searched for them, as LDAP can.
    Searchable,
    /// It returns them, as SQL may.
    Returned,
    None,
}

pub(super) struct Directory {
    pub(super) ids: Ids,
    pub(super) people: Mutex<Vec<Person>>,
    /// The number of a person whom it finds only for submission.
    pub(super) only_sends: Mutex<Option<usize>>,
    pub(super) is_unreachable: Mutex<bool>,
    pub(super) lookups: Mutex<usize>,
    /// The distinct queries, each of which is one request to a source with a cache.
    pub(super) queries: Mutex<BTreeSet<String>>,
    /// The IDs that it has been searched for.
    pub(super) searches: Mutex<BTreeSet<Vec<u8>>>,
}

pub(super) fn person(number: usize, address: &str, aliases: &[&str]) -> Person {
    Person {
        number,
        address: address.to_owned(),
        aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
    }
}

/// Returns the account that gets the mail for an address.
pub(super) async fn recipient(router: &AccountRouter, to: &str) -> Result<AccountId, RecipientRefusal> {
    router.resolve(&address(to).into(), 0).await.map(|recipient| recipient.account)
}

/// Returns the accounts for which a team address would queue a copy.
pub(super) async fn copies_of(router: &AccountRouter, team: AccountId) -> BTreeSet<AccountId> {
    let info = router.account_show(&AccountSelector::Id(team)).await.expect("a team");
    let found = router.look_up_targets(&info.account, &info.forwarding.forward.targets).await;
    found.iter().filter_map(|found| found.reach.account()).collect()
}

impl Directory {
    pub(super) fn new(ids: Ids) -> Arc<Self> {
        Arc::new(Self {
            ids,
            people: Mutex::default(),
            only_sends: Mutex::default(),
            is_unreachable: Mutex::default(),
            lookups: Mutex::default(),
            queries: Mutex::default(),
            searches: Mutex::default(),
        })
    }

    pub(super) fn publish(&self, people: impl Into<Vec<Person>>) {
        *self.people.lock() = people.into();
    }

    pub(super) async fn world(self: &Arc<Self>, machines: usize) -> World {
        let mut world = World::new(&WorldOptions { machines, groups: 3, ..WorldOptions::single(1) });
        for name in world.names().to_vec() {
            world.machine_mut(&name).identities = Arc::clone(self) as _;
        }
        world.boot_all().await.expect("the nodes boot");
        world
    }

    fn read(&self) -> Result<Vec<Person>, AuthError> {
        *self.lookups.lock() += 1;
        if *self.is_unreachable.lock() {
            return Err(AuthError::SourceUnavailable { detail: "away".to_owned() });
        }
        Ok(self.people.lock().clone())
    }

    fn profile(&self, person: &Person) -> UserProfile {
        let mut profile = UserProfile::new(address(&person.address));
        profile.aliases = person.aliases.iter().map(|alias| address(alias)).collect();
        if self.ids != Ids::None {
            let id = SourceId { kind: "uuid".to_owned(), value: person.number.to_string().into_bytes() };
            profile.key = SourceKey::new(&id.kind, &id.value);
            profile.id = Some(id);
        }
        profile
    }
}

#[async_trait]
impl IdentitySource for Directory {
    async fn look_up(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError> {
        if account.is_some_and(|account| account.credentials.source_link().is_none()) {
            return StoredAccounts.look_up(query, account).await;
        }
        self.queries.lock().insert(format!("{query:?}"));
        let mut people = self.read()?;
        let only_sends = *self.only_sends.lock();
        people.retain(|person| only_sends != Some(person.number) || query.protocol == Protocols::SUBMISSION);
        let users = users_of(&people, query.name.as_str());
        people.retain(|person| users.contains(&person.number));
        let profile = match people.as_slice() {
            [] => return Ok(None),
            [only] => self.profile(only),
            several => UserProfile {
                members: several.iter().map(|person| address(&person.address)).collect(),
                ..UserProfile::new(query.name.clone())
            },
        };
        Ok(Some(KnownUser { password_at: PasswordLocation::Source, profile: Some(profile) }))
    }

    async fn find_by_id(&self, id: &SourceId, _: &Address) -> Result<IdSearch, AuthError> {
        if self.ids != Ids::Searchable {
            return Ok(IdSearch::Unsupported);
        }
        self.searches.lock().insert(id.value.clone());
        let found =
            self.read()?.iter().map(|person| self.profile(person)).find(|user| user.id.as_ref() == Some(id));
        Ok(found.map_or(IdSearch::Absent, |user| IdSearch::Found(Box::new(user))))
    }

    async fn login_names(&self, _: &Address) -> Result<Vec<Address>, AuthError> {
        Ok(Vec::new())
    }

    async fn check(&self, _: &IdentityQuery, password: &Secret<String>) -> Result<bool, AuthError> {
        Ok(password.expose() == PASSWORD)
    }
}
