//! Random histories with several takeovers: no name, UIDVALIDITY and UID names two messages (RFC 9051 §2.3.1.1), and clients with QRESYNC
//! converge (RFC 7162 §3.2).

use std::collections::BTreeMap;

use mailstore::ids::UidValidity;
use mailstore::import::tracked::{ImportOrigin, ImportStep, SourceId, TrackedImport};
use mailstore::import::{ImportCommand, ImportedMailbox, ImportedMessage};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageRecord;
use mailstore::query::MailboxChanges;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

const NAMES: [&str; 4] = ["INBOX", "Sent", "A", "B"];
const CLIENTS: usize = 3;

/// A command that is rejected is a step too.
#[derive(Clone, Copy, Debug)]
enum Step {
    Deliver(&'static str),
    Copy(&'static str, &'static str),
    Move(&'static str, &'static str),
    Flag(&'static str, FlagOperation),
    Expunge(&'static str),
    Create(&'static str),
    Rename(&'static str, &'static str),
    Delete(&'static str),
    /// One entry of what a login proposes.
    LogIn,
    Synchronize(usize),
    /// Imports the mailboxes that the last takeover has lost.
    Salvage,
}

#[derive(Clone, Debug)]
struct Round {
    kept: Vec<Step>,
    lost: Vec<Step>,
    takeover: NumberingCommand,
}

/// What a client has stored of a mailbox.
struct Cache {
    uid_validity: UidValidity,
    modseq: ModSeq,
    flags: BTreeMap<Uid, FlagBits>,
}

struct History {
    fixture: Fixture,
    delivered: u32,
    /// Every message that a client could have seen.
    named: BTreeMap<(&'static str, UidValidity, Uid), BlobId>,
    caches: BTreeMap<(usize, &'static str), Cache>,
    /// The last state of the lost site.
    lost: MemoryRows,
}

fn changes(rows: &MemoryRows, mailbox: &str, since: ModSeq) -> Option<MailboxChanges> {
    read::changes(rows, &MailboxRef::Name(name(mailbox)), since).expect("intact rows")
}

fn contents(rows: &MemoryRows, mailbox: &str) -> Option<(Mailbox, Vec<MessageRecord>)> {
    let found = read::mailbox(rows, &MailboxRef::Name(name(mailbox))).expect("intact rows")?;
    let records = read::messages(rows, found.id, &UidSet::range(Uid::MIN, Uid::MAX), usize::MAX);
    Some((found, records.expect("intact rows")))
}

fn flags_of(changes: &MailboxChanges) -> BTreeMap<Uid, FlagBits> {
    let states = changes.changed.iter();
    states.map(|state| (state.uid, state.flags)).collect()
}

fn with_blob(blob: BlobId) -> NewMessage {
    NewMessage { blob, ..message(10, flags(&[], &[])) }
}

impl History {
    fn take(&mut self, step: Step) -> Result<(), String> {
        let fixture = &mut self.fixture;
        match step {
            Step::Deliver(mailbox) => {
                self.delivered += 1;
                let message = with_blob(BlobId::of(&self.delivered.to_be_bytes()));
                drop(fixture.append(mailbox, vec![message]));
            }
            Step::Copy(from, to) => {
                if let Some(uid) = self.first_uid(from) {
                    drop(self.fixture.copy(from, &[uid], to));
                }
            }
            Step::Move(from, to) => {
                if let Some(uid) =
                    self.first_uid(from).filter(|_| from != to && self.fixture.find(to).is_some())
                {
                    self.fixture.r#move(from, &[uid], to);
                }
            }
            Step::Flag(mailbox, operation) => self.store(mailbox, operation, SystemFlag::Seen),
            Step::Expunge(mailbox) => {
                self.store(mailbox, FlagOperation::Add, SystemFlag::Deleted);
                if self.fixture.find(mailbox).is_some() {
                    self.fixture.expunge(mailbox);
                }
            }
            Step::Create(mailbox) => drop(fixture.create(mailbox)),
            Step::Rename(from, to) => drop(fixture.rename(from, to)),
            Step::Delete(mailbox) => drop(fixture.delete(mailbox)),
            Step::LogIn => self.log_in(),
            Step::Synchronize(client) => self.synchronize(client)?,
            Step::Salvage => self.salvage()?,
        }
        self.check_names()
    }

    fn first_uid(&self, mailbox: &str) -> Option<u32> {
        let (_, records) = contents(&self.fixture.rows, mailbox)?;
        Some(records.first()?.uid.get())
    }

    fn store(&mut self, mailbox: &str, operation: FlagOperation, flag: SystemFlag) {
        if let Some(uid) = self.first_uid(mailbox) {
            self.fixture.store(mailbox, &[uid], operation, flags(&[flag], &[]));
        }
    }

    fn log_in(&mut self) {
        self.fixture.number(NumberingCommand::Renumber);
        self.fixture.number(NumberingCommand::RaiseModSeqs { messages_max: 3 });
    }

    /// Asks only for the changes. Once all messages have their new MODSEQ, the result must be the server's state.
    fn synchronize(&mut self, client: usize) -> Result<(), String> {
        let rows = &self.fixture.rows;
        for mailbox in NAMES {
            // The cache of an absent mailbox stays, as with a client that did not list the mailboxes at that moment.
            let Some(all) = changes(rows, mailbox, ModSeq::ZERO) else {
                continue;
            };
            let uid_validity = all.mailbox.uid_validity;
            let known = self.caches.remove(&(client, mailbox));
            let mut cache = known.filter(|known| known.uid_validity == uid_validity).unwrap_or(Cache {
                uid_validity,
                modseq: ModSeq::ZERO,
                flags: BTreeMap::new(),
            });
            let news = changes(rows, mailbox, cache.modseq).expect("a mailbox");
            cache.flags.retain(|uid, _| match &news.vanished {
                Vanished::Exactly(gone) => !gone.contains(*uid),
                Vanished::AllBut { present } => present.contains(*uid),
            });
            cache.flags.extend(flags_of(&news));
            cache.modseq = news.mailbox.highest_modseq;
            if cache.flags != flags_of(&all) && !self.fixture.has_mark(AccountMarks::NEEDS_NEW_MODSEQS) {
                return Err(format!("client {client} has {:?} of {all:?}", cache.flags));
            }
            self.caches.insert((client, mailbox), cache);
        }
        Ok(())
    }

    fn salvage(&mut self) -> Result<(), String> {
        if !self.fixture.has_mark(AccountMarks::KEPT_CACHES) {
            return Ok(());
        }
        for (lost, records) in NAMES.iter().filter_map(|mailbox| contents(&self.lost, mailbox)) {
            let origin = ImportOrigin {
                source: SourceId([1; 16]),
                mailbox: lost.name.clone(),
                uid_validity: lost.uid_validity,
            };
            let before = self.fixture.find(lost.name.as_str());
            let mut import = |step: ImportStep<ImportedMessage>| {
                let command = ImportCommand::Tracked(TrackedImport::new(origin.clone(), step));
                match self.fixture.run(Command::Import(command)) {
                    Ok(Reply::Imported(reply)) => reply,
                    other => panic!("{other:?}"),
                }
            };
            let open = ImportStep::Open(ImportedMailbox {
                name: lost.name.clone(),
                special_use: SpecialUse::NONE,
                subscribed: true,
                uid_validity: Some(lost.uid_validity),
                uid_next: lost.uid_next,
                highest_modseq: ModSeq::ZERO,
            });
            let mailbox = import(open).mailbox;
            let messages = records.iter().map(|record| ImportedMessage {
                message: with_blob(record.blob),
                uid: Some(record.uid),
                saved: None,
                uidl: None,
                joined_thread: None,
            });
            let messages = messages.collect();
            let after = import(ImportStep::Messages { mailbox, messages }).uid_validity;
            if before.is_some_and(|before| before.uid_validity != after) {
                return Err(format!("the salvage has renewed {}", lost.name));
            }
        }
        Ok(())
    }

    fn check_names(&mut self) -> Result<(), String> {
        for mailbox in NAMES {
            let Some((found, records)) = contents(&self.fixture.rows, mailbox) else {
                continue;
            };
            for record in records {
                let key = (mailbox, found.uid_validity, record.uid);
                if *self.named.entry(key).or_insert(record.blob) != record.blob {
                    return Err(format!("{key:?} names two messages"));
                }
            }
        }
        Ok(())
    }
}

fn play(rounds: &[Round], last: &[Step]) -> Result<(), String> {
    let mut fixture = Fixture::new();
    fixture.limit_mailboxes(None);
    let mut history = History {
        fixture,
        delivered: 0,
        named: BTreeMap::new(),
        caches: BTreeMap::new(),
        lost: MemoryRows::new(),
    };
    for round in rounds {
        round.kept.iter().try_for_each(|step| history.take(*step))?;
        let standby = history.fixture.rows.clone();
        round.lost.iter().try_for_each(|step| history.take(*step))?;
        history.lost = std::mem::replace(&mut history.fixture.rows, standby);
        history.fixture.number(round.takeover.clone());
    }
    last.iter().try_for_each(|step| history.take(*step))?;
    while history.fixture.has_mark(AccountMarks::NEEDS_NEW_MODSEQS) {
        history.log_in();
    }
    (0..CLIENTS).try_for_each(|client| history.take(Step::Synchronize(client)))
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let mailbox = || select(NAMES.to_vec());
    let operation = select(vec![FlagOperation::Add, FlagOperation::Remove]);
    let step = prop_oneof![
        6 => mailbox().prop_map(Step::Deliver),
        2 => (mailbox(), mailbox()).prop_map(|(from, to)| Step::Copy(from, to)),
        2 => (mailbox(), mailbox()).prop_map(|(from, to)| Step::Move(from, to)),
        2 => (mailbox(), operation).prop_map(|(mailbox, operation)| Step::Flag(mailbox, operation)),
        2 => mailbox().prop_map(Step::Expunge),
        2 => mailbox().prop_map(Step::Create),
        3 => (mailbox(), mailbox()).prop_map(|(from, to)| Step::Rename(from, to)),
        2 => mailbox().prop_map(Step::Delete),
        5 => (0..CLIENTS).prop_map(Step::Synchronize),
        3 => select(vec![Step::LogIn, Step::LogIn, Step::Salvage]),
    ];
    vec(step, 0..25)
}

fn round() -> impl Strategy<Value = Round> {
    let takeover =
        select(vec![NumberingCommand::KeepCaches, NumberingCommand::KeepCaches, NumberingCommand::TakeOver]);
    (steps(), steps(), takeover).prop_map(|(kept, lost, takeover)| Round { kept, lost, takeover })
}

proptest! {
    #[test]
    fn no_uid_names_two_messages_and_clients_converge(rounds in vec(round(), 1..4), last in steps()) {
        prop_assert_eq!(play(&rounds, &last), Ok(()));
    }
}

#[test]
fn the_model_notices_a_takeover_that_does_too_little() {
    let round = |lost, takeover| Round {
        kept: vec![Step::Deliver("INBOX")],
        lost: vec![lost, Step::Synchronize(0)],
        takeover,
    };
    // Renumbering does nothing in an account that is not marked for it.
    for (lost, takeover, sign) in [
        (Step::Deliver("INBOX"), NumberingCommand::Renumber, "names two messages"),
        (Step::Deliver("INBOX"), NumberingCommand::SkipAhead, "client 0 has"),
        (Step::Expunge("INBOX"), NumberingCommand::SkipAhead, "client 0 has"),
    ] {
        let last = [Step::Deliver("INBOX")];
        let failure = play(&[round(lost, takeover)], &last).expect_err(sign);
        assert!(failure.contains(sign), "{failure}");
        assert_eq!(play(&[round(lost, NumberingCommand::KeepCaches)], &last), Ok(()));
    }
}
