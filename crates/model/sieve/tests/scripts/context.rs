//! The script context used by case files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sieve::{
    DeliverBy, Envelope, ImapCause, ImapEvent, Location, Options, Outcome, Script, ScriptContext,
    TrackingKey, Unavailable, VerdictKind, WhichMailbox,
};

#[derive(Default)]
pub struct TestContext {
    envelope: Option<Envelope>,
    addresses: Vec<String>,
    pub now: i64,
    offset_minutes: i16,
    environment: BTreeMap<String, String>,
    event: Option<ImapEvent>,
    refiltered: Option<Vec<String>>,
    /// Name, id and use.
    mailboxes: Vec<[String; 3]>,
    annotations: BTreeMap<(String, String), String>,
    lists: BTreeMap<String, BTreeSet<String>>,
    pub scripts: BTreeMap<(Location, String), Arc<Script>>,
    verdicts: [Option<u8>; 3],
    memory: BTreeMap<TrackingKey, i64>,
    is_down: bool,
}

impl TestContext {
    /// Returns the default context of a case file.
    pub fn usual() -> Self {
        let mut around = Self::default();
        for line in [
            "now 2024-05-06T08:00:00Z",
            "zone +0200",
            "from sender@example.net",
            "to user@example.org",
            "address user@example.org",
        ] {
            around.apply(line);
        }
        around
    }

    /// Applies one line: a keyword and its value.
    pub fn apply(&mut self, line: &str) {
        let (what, rest) = line.split_once(' ').unwrap_or((line, ""));
        let mut words = rest.split(' ');
        let mut word = || words.next().unwrap_or_default().to_owned();
        let envelope = self.envelope.get_or_insert_default();
        let some = Some(rest.to_owned()).filter(|rest| !rest.is_empty());
        match what {
            "now" => self.now = rest.parse::<jiff::Timestamp>().unwrap().as_second(),
            "zone" => {
                let number: i16 = rest.parse().unwrap();
                self.offset_minutes = number / 100 * 60 + number % 100;
            }
            "from" => rest.clone_into(&mut envelope.from),
            "to" => rest.clone_into(&mut envelope.to),
            "notify" => envelope.parameters.notify = some,
            "ret" => envelope.parameters.ret = some,
            "orcpt" => envelope.parameters.orcpt = some,
            "envid" => envelope.parameters.envid = some,
            "by" => {
                envelope.parameters.by = Some(DeliverBy {
                    time: self.now + word().parse::<i64>().unwrap(),
                    returns: word() == "return",
                    traces: word() == "trace",
                });
            }
            "address" => self.addresses.push(rest.to_owned()),
            "addresses" => self.addresses.clear(),
            "environment" => {
                self.environment.insert(word(), word());
            }
            "event" => {
                let cause = match word().as_str() {
                    "APPEND" => ImapCause::Append,
                    "COPY" => ImapCause::Copy,
                    _ => ImapCause::Flag,
                };
                self.event = Some(ImapEvent {
                    cause,
                    mailbox: word(),
                    changed_flags: flags(&word()),
                    flags: flags(&word()),
                    user: "me".to_owned(),
                    email: "me@example.org".to_owned(),
                });
            }
            "refiltered" => self.refiltered = Some(flags(rest)),
            "mailbox" => self.mailboxes.push([word(), word(), word()]),
            "annotation" => {
                let mailbox = word().replace('-', "");
                self.annotations.insert((mailbox, word()), word());
            }
            "list" => {
                self.lists.insert(word(), rest.split(' ').skip(1).map(str::to_owned).collect());
            }
            "spam" => self.verdicts[0] = rest.parse().ok(),
            "percent" => self.verdicts[1] = rest.parse().ok(),
            "virus" => self.verdicts[2] = rest.parse().ok(),
            "forget" => self.memory.clear(),
            "down" => self.is_down = rest != "no",
            "delivery" => (self.event, self.refiltered) = (None, None),
            _ => panic!("unknown context keyword {what}"),
        }
    }

    pub fn add_script(&mut self, qualified_name: &str, text: &str) {
        let (location, name) = qualified_name.split_once(' ').unwrap();
        let location = if location == "global" { Location::Global } else { Location::Personal };
        let script = Script::compile(text.as_bytes(), &Options::default()).unwrap();
        self.scripts.insert((location, name.to_owned()), Arc::new(script));
    }

    /// Stores an outcome's tracking entries, as a delivery would.
    pub fn commit(&mut self, outcome: &Outcome) {
        self.memory.extend(outcome.remember.iter().map(|remember| (remember.key, remember.until)));
    }

    fn up<T>(&self, answer: T) -> Result<T, Unavailable> {
        if self.is_down { Err(Unavailable("the mail store is down".to_owned())) } else { Ok(answer) }
    }
}

/// Parses comma-separated flags.
fn flags(text: &str) -> Vec<String> {
    let flags = text.split(',').filter(|flag| !flag.is_empty());
    flags.map(str::to_owned).collect()
}

impl ScriptContext for TestContext {
    fn envelope(&self) -> Option<&Envelope> {
        self.envelope.as_ref().filter(|_| self.event.is_none())
    }

    fn addresses(&self) -> &[String] {
        &self.addresses
    }

    fn may_send_as(&self, address: &str) -> bool {
        address.ends_with("@example.org")
    }

    fn now(&self) -> i64 {
        self.now
    }

    fn offset_minutes(&self, _unix_seconds: i64) -> i16 {
        self.offset_minutes
    }

    fn environment(&self, item: &str) -> Option<String> {
        self.environment.get(item).cloned()
    }

    fn imap_event(&self) -> Option<&ImapEvent> {
        self.event.as_ref()
    }

    fn refiltered(&self) -> Option<&[String]> {
        self.refiltered.as_deref()
    }

    fn has_mailbox(&mut self, which: WhichMailbox<'_>) -> Result<bool, Unavailable> {
        let is_it = |[name, id, special_use]: &[String; 3]| match which {
            WhichMailbox::Named(wanted) => name == wanted,
            WhichMailbox::WithId(wanted) => id == wanted,
            WhichMailbox::WithUse(wanted) => special_use.eq_ignore_ascii_case(wanted),
            WhichMailbox::NamedWithUse(wanted, wanted_use) => {
                name == wanted && special_use.eq_ignore_ascii_case(wanted_use)
            }
        };
        self.up(self.mailboxes.iter().any(is_it))
    }

    fn annotation(&mut self, mailbox: Option<&str>, name: &str) -> Result<Option<String>, Unavailable> {
        let key = (mailbox.unwrap_or_default().to_owned(), name.to_owned());
        self.up(self.annotations.get(&key).cloned())
    }

    fn is_remembered(&mut self, key: TrackingKey) -> Result<bool, Unavailable> {
        self.up(self.memory.get(&key).is_some_and(|until| *until > self.now))
    }

    fn has_list(&mut self, list: &str) -> Result<bool, Unavailable> {
        self.up(self.lists.contains_key(list))
    }

    fn find_in_list(&mut self, list: &str, value: &str) -> Result<Option<String>, Unavailable> {
        let mut listed = self.lists.get(list).into_iter().flatten();
        self.up(listed.find(|listed| listed.eq_ignore_ascii_case(value)).cloned())
    }

    fn list_addresses(&mut self, list: &str) -> Result<Vec<String>, Unavailable> {
        self.up(self.lists.get(list).into_iter().flatten().cloned().collect())
    }

    fn script(&mut self, location: Location, name: &str) -> Result<Option<Arc<Script>>, Unavailable> {
        self.up(self.scripts.get(&(location, name.to_owned())).cloned())
    }

    fn verdict(&self, about: VerdictKind) -> Option<u8> {
        match about {
            VerdictKind::Spam => self.verdicts[0],
            VerdictKind::SpamPercent => self.verdicts[1],
            VerdictKind::Virus => self.verdicts[2],
        }
    }
}
