//! Plays a random month against a real source, and compares everybody's INBOX with the mail that was accepted for them.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use testkit::source_month::{Person, Step, steps, users_of};

use super::*;

/// Rounds of mail and remedies after which nothing may be deferred.
const ROUNDS_MAX: usize = 4;

struct Site<'a> {
    server: &'a Server,
    /// Each month has its own domain.
    domain: String,
    people: Vec<Person>,
    /// The users for whom each accepted message was, by its subject. It has none if it only made an account follow its user.
    accepted: BTreeMap<String, BTreeSet<usize>>,
    renames: usize,
}

/// `publish` gives the source these users, or makes it fail.
pub(super) fn play(server: &Server, seed: u64, has_ids: bool, mut publish: impl FnMut(Option<&[Person]>)) {
    let mut random = StdRng::seed_from_u64(seed);
    let domain = format!("@month{seed}.example");
    let mut site = Site { server, domain, people: Vec::new(), accepted: BTreeMap::new(), renames: 0 };
    server.admin_ok(&["domain", "add", &site.domain[1..]]);
    for step in steps(has_ids, &mut |bound| random.random_range(0..bound)) {
        println!("{step:?}");
        match step {
            Step::Publish(people) => {
                site.people = people.into_iter().map(|person| site.moved(person)).collect();
                publish(Some(&site.people));
            }
            Step::Outage(true) => publish(None),
            Step::Outage(false) => publish(Some(&site.people)),
            Step::Mail(to) => drop(site.mail(&site.here(&to))),
            Step::Login(name) => assert_eq!(login(server, &site.here(&name), PASSWORD), "OK"),
            Step::Rename(from, to) => {
                site.if_exists(&["account", "rename", &site.here(&from), &site.here(&to)])
            }
            Step::Remove(name) => site.if_exists(&["account", "remove", &site.here(&name)]),
            Step::Attach { user, alias, team } => {
                server.admin_ok(&["alias", "add", &site.here(&user), &site.here(&alias)]);
                server.admin_ok(&["team", "add", &site.here(&team), &site.here(&user)]);
            }
            Step::AttachedMail { to, user, may_wait } => {
                let sent = site.mail_for(&site.here(&to), BTreeSet::from([user]));
                assert!(may_wait || sent.is_ok(), "{to}: {sent:?}");
            }
            Step::Settle(addresses) => site.settle(&Vec::from_iter(addresses.iter().map(|to| site.here(to)))),
        }
    }
}

impl Site<'_> {
    fn here(&self, address: &str) -> String {
        address.replace("@example.org", &self.domain)
    }

    fn moved(&self, person: Person) -> Person {
        let aliases = person.aliases.iter().map(|alias| self.here(alias)).collect();
        Person { address: self.here(&person.address), aliases, ..person }
    }

    /// Runs a command whose third word is an account.
    fn if_exists(&self, command: &[&str]) {
        if self.server.administer(&["account", "show", command[2]], "").status.success() {
            self.server.admin_ok(command);
        }
    }

    /// Fails if the message is for somebody, and is deferred.
    fn mail(&mut self, to: &str) -> Result<(), String> {
        self.mail_for(to, users_of(&self.people, to))
    }

    fn mail_for(&mut self, to: &str, users: BTreeSet<usize>) -> Result<(), String> {
        let subject = format!("Letter {} to {to}", self.accepted.len());
        let replies =
            lmtp::deliver(self.server.access().lmtp, &[to.to_owned()], &mail::message(&subject, "text"));
        let reply = replies.expect("a reply").concat();
        if reply.starts_with("250") {
            self.accepted.insert(subject, users);
        } else if !users.is_empty() {
            assert!(reply.starts_with("451") && reply.contains("no storage fault"), "{to}: {reply}");
            return Err(reply);
        }
        Ok(())
    }

    fn settle(&mut self, addresses: &[String]) {
        for round in 1.. {
            let deferred: Vec<_> = addresses.iter().filter(|to| self.mail(to).is_err()).collect();
            if deferred.is_empty() {
                break;
            }
            assert!(round < ROUNDS_MAX, "{deferred:?} stay deferred");
            if round > 1 {
                for to in deferred {
                    self.renames += 1;
                    self.if_exists(&[
                        "account",
                        "rename",
                        to,
                        &format!("aside{}{}", self.renames, self.domain),
                    ]);
                }
            }
        }
        // A team's deferred copies would wait five minutes.
        self.server.admin_ok(&["queue", "retry"]);
        for person in &self.people {
            let own = self.accepted.iter().filter(|(_, users)| users.contains(&person.number));
            let expected: BTreeSet<_> = own.map(|(subject, _)| subject.clone()).collect();
            let stored = || {
                let messages = Imap::login_as(self.server.access(), &person.address).dump("INBOX");
                let subjects = messages.iter().filter_map(|message| mail::header(&message.body, "Subject"));
                subjects.filter(|subject| !self.accepted[subject].is_empty()).collect::<BTreeSet<_>>()
            };
            let is_complete =
                wait::within(wait::LIMIT, || stored().is_superset(&expected).then_some(())).is_some();
            assert_eq!(stored(), expected, "{person:?}, complete: {is_complete}");
        }
    }
}
