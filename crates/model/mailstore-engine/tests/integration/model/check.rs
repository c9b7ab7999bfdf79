//! Runs steps on both models and compares all visible state.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use mailstore::account::{Credentials, NewAccount, QuotaLimits, QuotaUsage};
use mailstore::address::Address;
use mailstore::annotation::{Annotate, AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::backend::BackendChange;
use mailstore::codec::{decode_entry, encode_entry};
use mailstore::command::{
    AccountCommand, Command, DeliveredCopy, MailboxCommand, MessageCommand, NewDelivery, Subject,
};
use mailstore::flags::{FlagBits, Keyword, NamedFlags, SystemFlag};
use mailstore::ids::SessionId;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::query::{MailboxChanges, MailboxRef, MailboxTree, Quota};
use mailstore::reply::Stored;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::view::MailboxView;
use mailstore::{AccountId, BlobId, Entry, MailboxId, ModSeq, Rejection, Reply, RequestId, Uid, UidSet};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};

use testkit::model::{AccountModel, AnnotationModelKey, MailboxModel, MessageModel, Outcome};

use crate::model::steps::Step;

const ID: AccountId = AccountId([5; 16]);
/// The authors of annotations: the owner and another user.
const USERS: [AccountId; 2] = [ID, AccountId([6; 16])];
const START: Timestamp = Timestamp(1_750_000_000_000);

/// Both models, the log, and clients that sync from time to time.
pub struct Checker {
    rows: MemoryRows,
    model: AccountModel,
    suspended: bool,
    time: Timestamp,
    emails: u64,
    pub log: Vec<Entry>,
    outcomes: Vec<Outcome>,
    /// What clients knew of each mailbox, at every modification sequence so far.
    clients: Vec<(MailboxId, MailboxView)>,
    /// Every message ever seen under its mailbox and UID.
    seen: HashMap<(MailboxId, Uid), EmailId>,
    gone: BTreeSet<(u32, u32)>,
}

/// Annotations, keyed by mailbox, entry and user.
type Annotations = BTreeMap<AnnotationModelKey, bytes::Bytes>;

/// All that clients can see of an account.
pub fn visible(rows: &MemoryRows) -> (MailboxTree, Quota, Vec<MailboxChanges>, Annotations) {
    let tree = read::mailbox_tree(rows).expect("intact rows");
    let mailboxes = tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref());
    let contents = mailboxes.map(|mailbox| changes(rows, mailbox.id, ModSeq::ZERO));
    let contents = contents.collect();
    let quota = read::quota(rows).expect("intact rows").expect("an account");
    (tree, quota, contents, annotations(rows))
}

fn annotations(rows: &MemoryRows) -> Annotations {
    let scopes = [AnnotationScope::Server, AnnotationScope::Mailboxes];
    let asked = USERS.into_iter().flat_map(|user| scopes.clone().map(|scope| (user, scope)));
    let found = asked.flat_map(|(user, scope)| {
        let query = AnnotationQuery {
            scope,
            entries: ["/private", "/shared"].into_iter().filter_map(EntryName::parse).collect(),
            depth: EntryDepth::All,
        };
        let found = read::annotations(rows, user, &query).expect("intact rows");
        let found = found.expect("no mailbox is named").into_iter();
        found.map(move |found| {
            let user = found.entry.is_private().then_some(user);
            ((found.mailbox, found.entry, user), found.value)
        })
    });
    found.collect()
}

fn changes(rows: &MemoryRows, id: MailboxId, since: ModSeq) -> MailboxChanges {
    let changes = read::changes(rows, &MailboxRef::Id(id), since);
    changes.expect("intact rows").expect("the mailbox")
}

fn view(rows: &MemoryRows, id: MailboxId) -> MailboxView {
    let mut view = MailboxView::default();
    assert!(view.update(&changes(rows, id, ModSeq::ZERO)));
    view
}

impl Checker {
    pub fn new() -> Self {
        let limits = QuotaLimits { storage_bytes: Some(3000), messages: Some(120), mailboxes: None };
        let mut checker = Self {
            rows: MemoryRows::new(),
            model: AccountModel::default(),
            suspended: false,
            time: START,
            emails: 0,
            log: Vec::new(),
            outcomes: Vec::new(),
            clients: Vec::new(),
            seen: HashMap::new(),
            gone: BTreeSet::new(),
        };
        let account = NewAccount {
            address: Address::parse("a@example.org").expect("an address"),
            credentials: Credentials::default(),
            limits,
            mailboxes: vec![(MailboxName::parse("Sent").expect("a name"), SpecialUse::SENT)],
        };
        let created = checker.commit(Command::Account(AccountCommand::Create(account)));
        assert_eq!(created, Ok(Reply::Done));
        let inbox = MailboxName::inbox();
        let inbox = read::mailbox(&checker.rows, &MailboxRef::Name(inbox));
        let inbox = inbox.expect("intact rows").expect("INBOX");
        checker.model = AccountModel {
            limits,
            uid_validity: inbox.uid_validity.get() - 1,
            next_id: 1,
            ..AccountModel::default()
        };
        let sent = MailboxName::parse("Sent").expect("a name");
        for (name, special_use) in [(MailboxName::inbox(), SpecialUse::NONE), (sent, SpecialUse::SENT)] {
            checker.model.modseq = 0;
            checker.model.subscribed.insert(name.clone());
            let made = checker.model.change_mailboxes(&MailboxCommand::Create { name, special_use });
            made.expect("a new name");
        }
        checker.compare();
        checker
    }

    /// Runs one step on both models.
    pub fn run(&mut self, step: &Step) {
        match step {
            Step::Wait(seconds) => self.time.0 += seconds * 1000,
            Step::Retry(back) => self.retry(*back),
            Step::Suspend(suspended) => {
                self.suspended = *suspended;
                // The record of an import changes nothing that a session can see.
                let record =
                    AccountCommand::ChangeBackend(BackendChange::RecordImport { is_complete: *suspended });
                assert_eq!(self.commit(Command::Account(record)), Ok(Reply::Done));
                let command = AccountCommand::SetSuspended(*suspended);
                assert_eq!(self.commit(Command::Account(command)), Ok(Reply::Done));
            }
            Step::Limits(limits) => {
                self.model.limits = *limits;
                let command = AccountCommand::SetLimits(*limits);
                assert_eq!(self.commit(Command::Account(command)), Ok(Reply::Done));
            }
            command => {
                let command = self.command(command);
                let expected = self.expected(&command);
                let outcome = self.commit(command.clone());
                self.compare_outcome(&command, outcome, expected);
            }
        }
        self.compare();
    }

    fn commit(&mut self, command: Command) -> Outcome {
        let entry = Entry {
            subject: Subject::Account(ID),
            request: Some(RequestId {
                session: SessionId([7; 16]),
                sequence: self.log.len() as u64 + 1,
                created: self.time,
            }),
            time: self.time,
            command,
            inline_blobs: Vec::new(),
            policy: None,
        };
        self.apply(entry)
    }

    fn apply(&mut self, entry: Entry) -> Outcome {
        assert_eq!(decode_entry(encode_entry(&entry)).as_ref(), Ok(&entry));
        self.log.push(entry.clone());
        let index = self.log.len() as u64;
        let applied = apply(&mut self.rows, index, &entry).expect("intact rows");
        self.outcomes.push(applied.reply.clone());
        applied.reply
    }

    /// Resends an earlier request, which must get the same reply, or an unknown outcome if it is too old.
    fn retry(&mut self, back: usize) {
        let Some(position) = self.log.len().checked_sub(back + 1) else {
            return;
        };
        let Some(mut entry) = self.log.get(position).cloned() else {
            return;
        };
        entry.time = self.time;
        let before = visible(&self.rows);
        let expected = without_states(self.outcomes[position].clone());
        let outcome = without_states(self.apply(entry));
        assert!(outcome == expected || outcome == Err(Rejection::OutcomeUnknown));
        assert_eq!(visible(&self.rows), before);
    }

    fn command(&mut self, step: &Step) -> Command {
        let (tree, message) = (Command::Mailbox, Command::Message);
        match step.clone() {
            Step::Create(name, special_use) => tree(MailboxCommand::Create { name, special_use }),
            Step::Delete(name) => tree(MailboxCommand::Delete { name }),
            Step::Rename(from, to) => tree(MailboxCommand::Rename { from, to }),
            Step::MoveInbox(to) => tree(MailboxCommand::MoveInbox { to }),
            Step::Subscribe(name, subscribed) => tree(MailboxCommand::Subscribe { name, subscribed }),
            Step::Annotate(mailbox, user, changes, special_use) => {
                Command::Mailbox(MailboxCommand::Annotate(Annotate {
                    mailbox,
                    user: USERS[user],
                    changes,
                    special_use,
                    search: None,
                }))
            }
            Step::Append(mailbox, messages, create) => message(MessageCommand::Append {
                mailbox,
                messages: messages.into_iter().map(|new| self.next_message(new)).collect(),
                create,
            }),
            Step::Deliver(size, copies) => {
                self.emails += 1;
                let copies = copies.into_iter().map(|(mailbox, flags, create)| DeliveredCopy {
                    mailbox,
                    message: new_message(self.emails, size, flags),
                    create,
                });
                message(MessageCommand::Deliver(NewDelivery {
                    copies: copies.collect(),
                    ..NewDelivery::default()
                }))
            }
            Step::Store(id, uids, operation, flags, back) => message(MessageCommand::Store {
                mailbox: MailboxId(id),
                uids,
                operation,
                flags,
                unchanged_since: self.since(back).map(ModSeq),
            }),
            Step::StoreBatch(id, stores) => {
                message(MessageCommand::StoreBatch { mailbox: MailboxId(id), stores })
            }
            Step::Replace(id, uid, target, new) => message(MessageCommand::Replace {
                mailbox: MailboxId(id),
                uid,
                target,
                message: self.next_message(new),
            }),
            Step::Copy(id, uids, target) => message(MessageCommand::Copy {
                mailbox: MailboxId(id),
                uids,
                target,
                trash_allowance: QuotaUsage::default(),
                requires_all: false,
            }),
            Step::Move(id, uids, target) => {
                message(MessageCommand::Move { mailbox: MailboxId(id), uids, target })
            }
            Step::Expunge(id, uids) => message(MessageCommand::Expunge { mailbox: MailboxId(id), uids }),
            Step::ClaimRecent(id, below) => {
                message(MessageCommand::ClaimRecent { mailbox: MailboxId(id), below })
            }
            Step::Suspend(_) | Step::Limits(..) | Step::Retry(_) | Step::Wait(_) => {
                unreachable!("not a command of a session")
            }
        }
    }

    fn next_message(&mut self, (size, flags): (u32, NamedFlags)) -> NewMessage {
        self.emails += 1;
        new_message(self.emails, size, flags)
    }

    fn since(&self, back: Option<u64>) -> Option<u64> {
        back.map(|back| self.model.modseq.saturating_sub(back))
    }

    fn expected(&mut self, command: &Command) -> Outcome {
        match command {
            Command::Mailbox(command) => self.model.change_mailboxes(command),
            Command::Message(command @ (MessageCommand::Append { .. } | MessageCommand::Deliver(_))) => {
                self.model.change_messages(command)
            }
            Command::Message(_) if self.suspended => Err(Rejection::AccountNotActive),
            Command::Message(command) => self.model.change_messages(command),
            other => unreachable!("not a command of a session: {other:?}"),
        }
    }

    fn compare_outcome(&self, command: &Command, outcome: Outcome, expected: Outcome) {
        if let (Ok(Reply::Stored(stored)), Command::Message(MessageCommand::Store { mailbox, uids, .. })) =
            (&outcome, command)
        {
            let now = view(&self.rows, *mailbox);
            let named = now.messages().iter().filter(|state| uids.contains(state.uid));
            assert!(named.eq(&stored.states), "states after STORE");
        }
        assert_eq!(without_states(outcome), expected, "{command:?}");
    }

    /// Compares all that clients can see.
    fn compare(&mut self) {
        let (tree, quota, contents, annotations) = visible(&self.rows);
        assert_eq!(annotations, self.model.annotations);
        let names: BTreeSet<_> = tree.entries.iter().map(|entry| entry.name.clone()).collect();
        let expected: BTreeSet<_> =
            self.model.mailboxes.keys().chain(&self.model.subscribed).cloned().collect();
        assert_eq!(names, expected);
        assert_eq!((quota.usage.storage_bytes, quota.usage.messages), self.model.usage());
        assert_eq!(quota.mailboxes as usize, self.model.mailboxes.len());
        for entry in &tree.entries {
            assert_eq!(entry.subscribed, self.model.subscribed.contains(&entry.name));
            let model = self.model.mailboxes.get(&entry.name);
            assert_eq!(entry.mailbox.is_some(), model.is_some());
            if let (Some(mailbox), Some(model)) = (&entry.mailbox, model) {
                assert_eq!(mailbox.name, entry.name);
                compare_mailbox(mailbox, model);
            }
        }
        for content in &contents {
            self.compare_messages(content);
        }
        for content in contents {
            self.clients.push((content.mailbox.id, view(&self.rows, content.mailbox.id)));
        }
    }

    fn compare_messages(&mut self, content: &MailboxChanges) {
        let id = content.mailbox.id;
        let model = &self.model.mailboxes[&content.mailbox.name];
        let found: BTreeMap<u32, _> = content
            .changed
            .iter()
            .map(|state| {
                (state.uid.get(), (names_of(state.flags, &content.mailbox.keywords), state.modseq.0))
            })
            .collect();
        let expected: BTreeMap<u32, _> =
            model.messages.iter().map(|(uid, message)| (*uid, (flags_of(message), message.modseq))).collect();
        assert_eq!(found, expected);
        let mailbox_summary = read::mailbox_summary(&self.rows, &MailboxRef::Id(id)).expect("intact rows");
        let mailbox_summary = mailbox_summary.expect("a small mailbox");
        let first_unseen = model.messages.values().position(|message| !message.flags.has(SystemFlag::Seen));
        assert_eq!(mailbox_summary.mailbox, content.mailbox);
        assert_eq!(
            mailbox_summary.first_unseen.map(|number| number as usize),
            first_unseen.map(|index| index + 1)
        );
        let uids: UidSet = content.changed.iter().map(|state| state.uid).collect();
        let records = read::messages(&self.rows, id, &uids, usize::MAX).expect("intact rows");
        assert_eq!(records.len(), model.messages.len());
        for record in records {
            let message = &model.messages[&record.uid.get()];
            assert_eq!((record.size, record.email_id), (message.size, message.email_id));
            // RFC 9051 §2.3.1.1: a UID always identifies the same message, and none once that is expunged.
            let first = *self.seen.entry((id, record.uid)).or_insert(record.email_id);
            assert_eq!(record.email_id, first);
            assert!(!self.gone.contains(&(id.0, record.uid.get())));
        }
        let gone = self.seen.keys().filter(|(mailbox, uid)| *mailbox == id && !uids.contains(*uid));
        self.gone.extend(gone.map(|(mailbox, uid)| (mailbox.0, uid.get())));
    }

    /// Checks that a client that synced at any earlier time reaches the current state from the changes since then.
    pub fn finish(self) {
        for (id, mut client) in self.clients {
            let reference = MailboxRef::Id(id);
            let since = client.modseq();
            let Some(changes) = read::changes(&self.rows, &reference, since).expect("intact rows") else {
                continue;
            };
            assert!(client.update(&changes));
            assert_eq!(client, view(&self.rows, id));
            let reported: usize = changes.changed.len();
            let newer = client.messages().iter().filter(|state| state.modseq > since).count();
            assert_eq!(reported, newer, "only changed messages are reported");
        }
    }
}

fn compare_mailbox(mailbox: &Mailbox, model: &MailboxModel) {
    let sizes = model.messages.values().map(|message| u64::from(message.size));
    assert_eq!(mailbox.id, model.id);
    assert_eq!(mailbox.uid_validity.get(), model.uid_validity);
    assert_eq!(mailbox.uid_next, Uid::new(model.uid_next));
    assert_eq!(mailbox.first_recent_uid, Uid::new(model.first_recent));
    assert_eq!(mailbox.highest_modseq.0, model.highest);
    assert_eq!(mailbox.special_use, model.special_use);
    assert_eq!(mailbox.keywords, model.keywords);
    assert_eq!(mailbox.messages as usize, model.messages.len());
    assert_eq!(mailbox.recent as usize, model.recent());
    assert_eq!(mailbox.unseen as usize, model.messages.len() - model.count(SystemFlag::Seen));
    assert_eq!(mailbox.deleted as usize, model.count(SystemFlag::Deleted));
    assert_eq!(mailbox.size_bytes, sizes.sum::<u64>());
}

/// The flags of a message of the model, and the names of its keywords.
fn flags_of(message: &MessageModel) -> (FlagBits, BTreeSet<String>) {
    (message.flags, message.keywords.clone())
}

/// The same for a message as clients see it, whose keywords are indexes into a table.
fn names_of(bits: FlagBits, table: &[Keyword]) -> (FlagBits, BTreeSet<String>) {
    let keywords = bits.keyword_indexes().filter_map(|index| table.get(index));
    let names = keywords.map(|word| word.as_str().to_lowercase());
    let system = bits.system_flags().map(FlagBits::system);
    (system.fold(FlagBits::EMPTY, FlagBits::with), names.collect())
}

fn without_states(outcome: Outcome) -> Outcome {
    let bare = |stored: Stored| Stored { states: Vec::new(), previous: ModSeq::ZERO, ..stored };
    match outcome {
        Ok(Reply::Stored(stored)) => Ok(Reply::Stored(bare(stored))),
        Ok(Reply::StoredBatch(results)) => Ok(Reply::StoredBatch(results.into_iter().map(bare).collect())),
        other => other,
    }
}

fn email(number: u64) -> EmailId {
    let mut id = [0; 12];
    id[..8].copy_from_slice(&number.to_be_bytes());
    EmailId(id)
}

fn new_message(number: u64, size: u32, flags: NamedFlags) -> NewMessage {
    let mut blob = [0; 32];
    blob[..8].copy_from_slice(&number.to_be_bytes());
    NewMessage {
        blob: BlobId(blob),
        size,
        flags,
        internal_date: InternalDate {
            seconds: 1_000_000 - i64::try_from(number).expect("few messages"),
            zone_minutes: -90,
        },
        email_id: email(number),
    }
}
