//! Compares an account's scripts, tracking records and outgoing queue with a naive model.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::address::Address;
use mailstore::codec::{decode_entry, encode_entry};
use mailstore::command::{AccountCommand, Command, MessageCommand, NewDelivery, Subject};
use mailstore::outgoing::{OutgoingCommand, OutgoingMail, OutgoingRecipient, Route};
use mailstore::ports::DeliveryContent;
use mailstore::script::{ScriptCommand, ScriptName, TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Entry, Rejection, Reply};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};
use proptest::prelude::*;

/// The number of distinct tracking keys.
const KEYS: u8 = 4;

#[derive(Clone, Debug)]
pub enum Act {
    Script(ScriptCommand),
    /// Delivers a message that writes a tracking record and is redirected.
    Deliver {
        key: u8,
        seconds: u8,
        was_known: bool,
        recipients: u8,
    },
    /// A delivery attempt for the mail that is due next.
    Attempt {
        seconds: u8,
    },
    /// An administrator retries the mail that is due next.
    Retry,
    /// Some recipients were delivered or failed permanently.
    Settle {
        recipients: u8,
        reports: bool,
    },
    Wait {
        seconds: u8,
    },
}

pub fn acts(most: usize) -> impl Strategy<Value = Vec<Act>> {
    let name = || "[a-d]".prop_map(|text| ScriptName::parse(&text).expect("a name"));
    let content = prop::collection::vec(any::<u8>(), 0..3).prop_map(Bytes::from);
    let seconds = || 1_u8..100;
    let act = prop_oneof![
        4 => (name(), content, any::<bool>()).prop_map(|(name, content, replace)| {
            Act::Script(ScriptCommand::Put { name, content, replace })
        }),
        2 => name().prop_map(|name| Act::Script(ScriptCommand::Delete { name })),
        2 => (name(), name()).prop_map(|(from, to)| Act::Script(ScriptCommand::Rename { from, to })),
        2 => prop::option::of(name()).prop_map(|name| Act::Script(ScriptCommand::Activate(name))),
        6 => (0..KEYS, seconds(), any::<bool>(), any::<u8>()).prop_map(
            |(key, seconds, was_known, recipients)| Act::Deliver { key, seconds, was_known, recipients }
        ),
        3 => seconds().prop_map(|seconds| Act::Attempt { seconds }),
        1 => Just(Act::Retry),
        3 => any::<(u8, bool)>().prop_map(|(recipients, reports)| Act::Settle { recipients, reports }),
        3 => seconds().prop_map(|seconds| Act::Wait { seconds }),
    ];
    prop::collection::vec(act, 1..most)
}

/// An entry of the outgoing queue.
#[derive(Clone, PartialEq, Debug)]
struct Waiting {
    recipients: Vec<String>,
    attempts: u32,
    due: Timestamp,
}

/// The visible state of an account's scripts, tracking records and outgoing queue.
#[derive(PartialEq, Debug)]
pub struct Seen {
    scripts: BTreeMap<ScriptName, Bytes>,
    active: Option<ScriptName>,
    tracked: Vec<u8>,
    next: Option<Waiting>,
}

pub fn seen(rows: &MemoryRows, now: Timestamp) -> Seen {
    let content = |name: &ScriptName| read::script(rows, name).expect("intact rows").expect("listed");
    let tracks = |key: &u8| read::is_tracked(rows, TrackingKey([*key; 16]), now).expect("intact rows");
    let list = read::scripts(rows).expect("intact rows");
    let next = read::next_outgoing(rows, Route::Smarthost).expect("intact rows");
    Seen {
        scripts: list.sizes.keys().map(|name| (name.clone(), content(name))).collect(),
        active: read::active_script(rows).expect("intact rows").map(|script| script.name),
        tracked: (0..KEYS).filter(tracks).collect(),
        next: next.map(|next| Waiting {
            recipients: next.mail.recipients.into_iter().map(|to| to.address).collect(),
            attempts: next.attempts,
            due: next.due,
        }),
    }
}

#[derive(Default)]
struct Model {
    scripts: BTreeMap<ScriptName, Bytes>,
    active: Option<ScriptName>,
    tracking_records: BTreeMap<u8, Timestamp>,
    mail: Vec<Waiting>,
}

impl Model {
    fn change(&mut self, command: &ScriptCommand) -> Result<(), Rejection> {
        let exists = |name: &ScriptName| self.scripts.contains_key(name);
        match command {
            ScriptCommand::Put { name, content, replace } => {
                if exists(name) && !replace {
                    return Err(Rejection::ScriptExists);
                }
                self.scripts.insert(name.clone(), content.clone());
            }
            ScriptCommand::Delete { name } => {
                if self.active.as_ref() == Some(name) {
                    return Err(Rejection::ScriptActive);
                }
                self.scripts.remove(name).ok_or(Rejection::NoSuchScript)?;
            }
            ScriptCommand::Rename { from, to } => {
                if exists(from) && exists(to) {
                    return Err(Rejection::ScriptExists);
                }
                let content = self.scripts.remove(from).ok_or(Rejection::NoSuchScript)?;
                self.scripts.insert(to.clone(), content);
                if self.active.as_ref() == Some(from) {
                    self.active = Some(to.clone());
                }
            }
            ScriptCommand::Activate(name) => {
                if !name.iter().all(exists) {
                    return Err(Rejection::NoSuchScript);
                }
                self.active.clone_from(name);
            }
        }
        Ok(())
    }

    fn tracks(&self, key: u8, now: Timestamp) -> bool {
        self.tracking_records.get(&key).is_some_and(|until| *until > now)
    }

    fn send(&mut self, recipients: Vec<String>, due: Timestamp) {
        if !recipients.is_empty() {
            self.mail.push(Waiting { recipients, attempts: 0, due });
        }
    }

    /// Returns the index of the mail that is due next; the oldest in a tie.
    fn next(&self) -> Option<usize> {
        (0..self.mail.len()).min_by_key(|index| self.mail[*index].due)
    }

    fn seen(&self, now: Timestamp) -> Seen {
        Seen {
            scripts: self.scripts.clone(),
            active: self.active.clone(),
            tracked: (0..KEYS).filter(|key| self.tracks(*key, now)).collect(),
            next: self.next().map(|index| self.mail[index].clone()),
        }
    }
}

fn addresses(bits: u8) -> Vec<String> {
    let named = (0..4).filter(|number| bits >> number & 1 == 1);
    named.map(|number| format!("{number}@example.net")).collect()
}

fn mail(recipients: &[String]) -> OutgoingMail {
    let recipients = recipients.iter().map(|address| OutgoingRecipient {
        address: address.clone(),
        reports: None,
        original: None,
        account: None,
    });
    OutgoingMail {
        sender: String::new(),
        recipients: recipients.collect(),
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Bytes::new(),
        content: DeliveryContent::Inline(Bytes::from_static(b"text")),
        notify_owner: false,
        fallback: None,
        expansion: None,
        submission: None,
    }
}

/// An account and its model.
pub struct Scripting {
    rows: MemoryRows,
    model: Model,
    time: Timestamp,
    pub log: Vec<Entry>,
}

impl Scripting {
    pub fn new() -> Self {
        let mut scripting = Self {
            rows: MemoryRows::new(),
            model: Model::default(),
            time: Timestamp(1_750_000_000_000),
            log: Vec::new(),
        };
        let create = AccountCommand::Create(NewAccount {
            address: Address::parse("a@example.org").expect("an address"),
            credentials: Credentials::default(),
            limits: QuotaLimits::default(),
            mailboxes: Vec::new(),
        });
        scripting.run(Command::Account(create), Ok(()));
        scripting
    }

    fn run(&mut self, command: Command, expected: Result<(), Rejection>) {
        let entry = Entry {
            subject: Subject::Account(AccountId([7; 16])),
            request: None,
            time: self.time,
            command,
            inline_blobs: Vec::new(),
            policy: None,
        };
        assert_eq!(decode_entry(encode_entry(&entry)).as_ref(), Ok(&entry));
        let applied = apply(&mut self.rows, self.log.len() as u64 + 1, &entry).expect("intact rows");
        assert_eq!(applied.reply, expected.map(|()| Reply::Done), "{entry:?}");
        self.log.push(entry);
    }

    fn after(&self, seconds: u8) -> Timestamp {
        self.time.after(Duration::from_secs(seconds.into()))
    }

    pub fn act(&mut self, act: &Act) {
        match act.clone() {
            Act::Script(command) => {
                let expected = self.model.change(&command);
                self.run(Command::Script(command), expected);
            }
            Act::Deliver { key, seconds, was_known, recipients } => {
                self.deliver((key, self.after(seconds), was_known), addresses(recipients))
            }
            Act::Attempt { seconds } => self.attempt(self.after(seconds)),
            Act::Retry => self.retry(),
            Act::Settle { recipients, reports } => self.settle(&addresses(recipients), reports),
            Act::Wait { seconds } => self.time = self.after(seconds),
        }
        assert_eq!(seen(&self.rows, self.time), self.model.seen(self.time), "{act:?}");
    }

    fn deliver(&mut self, (key, until, was_known): (u8, Timestamp, bool), recipients: Vec<String>) {
        let tracking = TrackingRecord { key: TrackingKey([key; 16]), until, was_known };
        let delivery = NewDelivery {
            tracking_records: vec![tracking],
            outgoing: vec![mail(&recipients)],
            ..NewDelivery::default()
        };
        let expected = if self.model.tracks(key, self.time) == was_known {
            self.model.tracking_records.insert(key, until);
            self.model.send(recipients, self.time);
            Ok(())
        } else {
            Err(Rejection::DecisionConflict)
        };
        self.run(Command::Message(MessageCommand::Deliver(delivery)), expected);
    }

    fn attempt(&mut self, due: Timestamp) {
        let (Some(index), Ok(Some(next))) =
            (self.model.next(), read::next_outgoing(&self.rows, Route::Smarthost))
        else {
            return;
        };
        let mail = &mut self.model.mail[index];
        mail.attempts += 1;
        mail.due = due;
        let record = OutgoingCommand::RecordAttempt {
            number: next.number,
            attempts: mail.attempts,
            due,
            last_result: Some("450 later".to_owned()),
        };
        self.run(Command::Outgoing(record), Ok(()));
    }

    fn retry(&mut self) {
        let (Some(index), Ok(Some(next))) =
            (self.model.next(), read::next_outgoing(&self.rows, Route::Smarthost))
        else {
            return;
        };
        let mail = &mut self.model.mail[index];
        if mail.attempts > 0 {
            mail.due = mail.due.min(self.time);
        }
        self.run(Command::Outgoing(OutgoingCommand::Retry(next.number)), Ok(()));
    }

    fn settle(&mut self, settled: &[String], reports: bool) {
        let (Some(index), Ok(Some(next))) =
            (self.model.next(), read::next_outgoing(&self.rows, Route::Smarthost))
        else {
            return;
        };
        let waiting = &mut self.model.mail[index].recipients;
        let count = waiting.len();
        waiting.retain(|recipient| !settled.contains(recipient));
        let (is_new, is_over) = (waiting.len() < count, waiting.is_empty());
        if is_over {
            self.model.mail.remove(index);
        }
        let to = ["a@example.org".to_owned()];
        if is_new && reports {
            self.model.send(to.to_vec(), self.time);
        }
        let settle = OutgoingCommand::Settle {
            number: next.number,
            recipients: settled.to_vec(),
            report: reports.then(|| Box::new(mail(&to))),
            failures: Vec::new(),
        };
        // The second time is a no-op.
        for _ in 0..2 {
            self.run(Command::Outgoing(settle.clone()), Ok(()));
        }
    }
}
