//! A random month of an identity source: hires, leavers, returners, new addresses, moved and shared aliases, swaps and outages.
//!
//! A test plays the steps against a server, and checks that mail for an address reaches the [users](users_of) whom the source gives it
//! to, or is deferred. Without stable IDs, no main address gets a second user.

use std::collections::BTreeSet;

/// The events of a month.
const EVENTS: usize = 24;

/// A user of the source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Person {
    /// Tells people apart. It is their stable ID if the source has such.
    pub number: usize,
    /// The main address.
    pub address: String,
    /// The other addresses.
    pub aliases: BTreeSet<String>,
}

/// What happens next.
#[derive(Clone, Debug)]
pub enum Step {
    /// The source has exactly these users.
    Publish(Vec<Person>),
    /// The source stops or starts answering.
    Outage(bool),
    /// A message arrives for this address. It may be deferred.
    Mail(String),
    /// The user with this address logs in, and stores nothing.
    Login(String),
    /// The operator renames the account at the first address, if there is one.
    Rename(String, String),
    /// The operator removes the account at this address, if there is one.
    Remove(String),
    /// The operator gives the account of this user an alias, and makes it the only target of a team address.
    Attach {
        /// The user's main address.
        user: String,
        /// The administrator's alias.
        alias: String,
        /// The team address.
        team: String,
    },
    /// A message arrives for an alias or a team address that the operator has attached to a user whom the source has.
    AttachedMail {
        /// The alias or team address.
        to: String,
        /// The user's number.
        user: usize,
        /// Whether it may be deferred. It is never refused.
        may_wait: bool,
    },
    /// Mail arrives for these addresses, and the operator renames the accounts that are in the way, until no user's mail is deferred.
    Settle(Vec<String>),
}

/// Returns the numbers of the users whom a source gives an address to.
#[must_use]
pub fn users_of(people: &[Person], address: &str) -> BTreeSet<usize> {
    match people.iter().find(|person| person.address == address) {
        Some(person) => [person.number].into(),
        None => people
            .iter()
            .filter(|person| person.aliases.contains(address))
            .map(|person| person.number)
            .collect(),
    }
}

/// Returns the steps of a month. `below` returns a random number below its argument.
pub fn steps(has_ids: bool, below: &mut dyn FnMut(usize) -> usize) -> Vec<Step> {
    let mut month = Month {
        has_ids,
        below,
        present: Vec::new(),
        away: Vec::new(),
        addresses: Vec::new(),
        mains: BTreeSet::new(),
        steps: Vec::new(),
    };
    for _ in 0..EVENTS {
        month.event();
        for _ in 0..(month.below)(4) {
            let index = (month.below)(month.addresses.len());
            month.steps.push(Step::Mail(month.addresses[index].clone()));
        }
    }
    month.settle();
    month.return_under_new_address();
    month.steps
}

struct Month<'a> {
    has_ids: bool,
    below: &'a mut dyn FnMut(usize) -> usize,
    present: Vec<Person>,
    /// The leavers who will return. Nobody else gets their addresses.
    away: Vec<Person>,
    /// All addresses so far.
    addresses: Vec<String>,
    /// Those that have been somebody's main address.
    mains: BTreeSet<String>,
    steps: Vec<Step>,
}

impl Month<'_> {
    fn event(&mut self) {
        if self.present.len() < 3 {
            return self.hire();
        }
        let one = (self.below)(self.present.len());
        let other = (one + 1 + (self.below)(self.present.len() - 1)) % self.present.len();
        match (self.below)(12) {
            0 | 1 => self.hire(),
            2 => self.leave(one, other),
            3 => {
                match self.away.pop() {
                    Some(returner) => self.present.push(returner),
                    None => self.away.push(self.present.remove(one)),
                }
                self.publish();
            }
            4 | 5 => self.change_address(one),
            6 | 7 => {
                let moved = self.present[one].aliases.pop_first();
                self.present[other].aliases.extend(moved);
                self.publish();
            }
            8 => {
                // The account of a former main address is in the way of a team address, and only an ID shows that it may be moved.
                let shared = self.present[one]
                    .aliases
                    .iter()
                    .find(|alias| self.has_ids || !self.mains.contains(*alias))
                    .cloned();
                self.present[other].aliases.extend(shared);
                self.publish();
            }
            9 if self.has_ids => {
                let address = self.present[one].address.clone();
                self.present[one].address = std::mem::replace(&mut self.present[other].address, address);
                self.publish();
            }
            9 | 10 => {
                self.present[one].aliases.pop_last();
                self.publish();
            }
            _ => {
                self.settle();
                self.steps.push(Step::Outage(true));
                self.steps.extend(self.addresses.iter().cloned().map(Step::Mail));
                self.steps.push(Step::Outage(false));
            }
        }
    }

    fn hire(&mut self) {
        let address = self.main_address();
        let aliases = (0..(self.below)(3)).map(|_| self.new_address()).collect();
        let number = self.steps.len();
        self.present.push(Person { number, address, aliases });
        self.publish();
    }

    fn leave(&mut self, leaver: usize, manager: usize) {
        let Person { address, aliases, .. } = self.present[leaver].clone();
        if (self.below)(2) == 0 {
            self.present[manager].aliases.extend(aliases.into_iter().chain([address.clone()]));
        }
        self.present.remove(leaver);
        self.publish();
        self.steps.push(Step::Mail(address.clone()));
        // Without IDs, only the removal shows within a week that they have left.
        if !self.has_ids {
            self.steps.push(Step::Remove(address));
        }
    }

    fn change_address(&mut self, index: usize) {
        let new = if self.has_ids { self.main_address() } else { self.new_address() };
        self.mains.insert(new.clone());
        let old = std::mem::replace(&mut self.present[index].address, new.clone());
        if (self.below)(2) == 0 {
            self.present[index].aliases.insert(old.clone());
        }
        let (rename, mail) = (Step::Rename(old.clone(), new.clone()), Step::Mail(old));
        let publish = Step::Publish(self.present.clone());
        self.steps.extend(match (self.has_ids, (self.below)(3)) {
            (true, _) => vec![publish],
            (false, 0) => vec![rename, Step::Mail(new), publish],
            (false, 1) => vec![publish, mail, rename],
            (false, _) => vec![publish, Step::Login(new), rename],
        });
    }

    /// A user with a team membership and an administrator's alias leaves, and returns under a new address after the server has
    /// acted on their absence.
    fn return_under_new_address(&mut self) {
        let [old, new, alias, team] = std::array::from_fn(|_| self.new_address());
        let mut returner =
            Person { number: self.steps.len(), address: old.clone(), aliases: BTreeSet::new() };
        self.present.push(returner.clone());
        self.publish();
        self.steps.push(Step::Mail(old.clone()));
        self.steps.push(Step::Attach { user: old.clone(), alias: alias.clone(), team: team.clone() });

        self.present.pop();
        self.publish();
        self.steps.extend([Step::Mail(old.clone()), Step::Mail(alias.clone())]);

        returner.address.clone_from(&new);
        if (self.below)(2) == 0 {
            returner.aliases.insert(old.clone());
        }
        let user = returner.number;
        self.present.push(returner);
        self.publish();
        let mut attached = [alias, team];
        attached.rotate_left((self.below)(2));
        self.steps.extend(attached.clone().map(|to| Step::AttachedMail { to, user, may_wait: true }));
        // A source that cannot be searched for IDs shows the new address only with its first message.
        self.steps.push(if self.has_ids {
            Step::Mail(new.clone())
        } else {
            Step::Rename(old.clone(), new.clone())
        });
        self.steps.extend(attached.map(|to| Step::AttachedMail { to, user, may_wait: false }));
        self.steps.push(Step::Settle(vec![old, new]));
    }

    /// Returns a new address, or one that nobody has any more.
    fn main_address(&mut self) -> String {
        let is_free = |address: &&String| {
            let is_listed =
                !users_of(&self.present, address).is_empty() || !users_of(&self.away, address).is_empty();
            !is_listed && (self.has_ids || !self.mains.contains(*address))
        };
        let address = match self.addresses.iter().rfind(is_free).cloned() {
            Some(free) if (self.below)(3) > 0 => free,
            Some(_) | None => self.new_address(),
        };
        self.mains.insert(address.clone());
        address
    }

    fn new_address(&mut self) -> String {
        let address = format!("user{}@example.org", self.addresses.len());
        self.addresses.push(address.clone());
        address
    }

    fn publish(&mut self) {
        self.steps.push(Step::Publish(self.present.clone()));
    }

    fn settle(&mut self) {
        self.present.append(&mut self.away);
        self.publish();
        self.steps.push(Step::Settle(self.addresses.clone()));
    }
}
