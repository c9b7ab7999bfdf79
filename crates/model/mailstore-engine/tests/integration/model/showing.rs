//! An account with a virtual mailbox through which some of the random commands go. They must affect exactly the
//! messages that it shows.
#![expect(clippy::panic, reason = "a failed step is a failed test")]

use std::collections::{BTreeMap, BTreeSet};

use mailstore::annotation::Annotate;
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand};
use mailstore::flags::{FlagBits, Keyword, SystemFlag};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::query::{MailboxRef, MailboxTree};
use mailstore::search::SearchKey;
use mailstore::virtual_mailbox::{RefreshKind, RefreshResult, SavedSearch, SearchChange, SearchedMailboxes};
use mailstore::{AccountId, Entry, MailboxId, ModSeq, Reply, Uid, UidSet};
use mailstore_engine::read::SourceChanges;
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};
use testkit::model::Outcome;

/// Commands for this mailbox go through the virtual one.
const REDIRECTED: MailboxId = MailboxId(2);

/// A message as a client sees it: its EMAILID and the names of its flags.
type Seen = (EmailId, BTreeSet<String>);

/// Messages by source mailbox and UID.
type Messages = BTreeMap<(MailboxId, Uid), Seen>;

/// The effect of a command on the source messages.
#[derive(PartialEq, Debug, Default)]
struct Effect {
    gone: Vec<EmailId>,
    added: Vec<EmailId>,
    /// Messages whose flags changed.
    changed: Vec<EmailId>,
}

/// The account and the log that produced it.
pub struct Showing {
    rows: MemoryRows,
    pub log: Vec<Entry>,
    /// The virtual mailbox.
    mailbox: MailboxId,
    /// Whether it shows only unread messages.
    unread: bool,
    /// A refresh result whose commit is delayed.
    late: Option<RefreshResult>,
    /// The number of commands through the virtual mailbox that had an effect.
    pub effects: u32,
}

impl Showing {
    /// Runs a log that starts with the creation of the account, refreshing the virtual mailbox at random points.
    pub fn run(log: &[Entry], unread: bool, choices: &[u8]) -> Self {
        let mut showing = Self {
            rows: MemoryRows::new(),
            log: Vec::new(),
            mailbox: MailboxId(0),
            unread,
            late: None,
            effects: 0,
        };
        assert_eq!(showing.apply(log[0].clone()), Ok(Reply::Done));
        showing.make();
        for (entry, choice) in log[1..].iter().zip(choices) {
            showing.act(entry.clone());
            let kind = [RefreshKind::Opening, RefreshKind::Polling][usize::from(choice % 2)];
            match choice / 2 % 4 {
                0 => showing.refresh(kind, true),
                1 => showing.refresh(kind, false),
                _ => {}
            }
        }
        showing.finish();
        showing
    }

    fn make(&mut self) {
        let name = MailboxName::parse("Found").expect("a name");
        let made = self.commit(Command::Mailbox(MailboxCommand::Create {
            name: name.clone(),
            special_use: SpecialUse::NONE,
        }));
        let Ok(Reply::Created { mailbox }) = made else { panic!("{made:?}") };
        self.mailbox = mailbox;
        let seen = SearchKey::Flag(SystemFlag::Seen);
        let search = SavedSearch {
            key: if self.unread { SearchKey::Not(Box::new(seen)) } else { SearchKey::All },
            mailboxes: vec![SearchedMailboxes::All],
        };
        let shown = self.commit(Command::Mailbox(MailboxCommand::Annotate(Annotate {
            mailbox: Some(name),
            user: AccountId([5; 16]),
            changes: Vec::new(),
            special_use: None,
            search: Some(SearchChange::Show(search)),
        })));
        assert_eq!(shown, Ok(Reply::Done));
    }

    /// Commits a command without a request id.
    fn commit(&mut self, command: Command) -> Outcome {
        let last = self.log.last().expect("the account was created").clone();
        self.apply(Entry { request: None, command, ..last })
    }

    fn apply(&mut self, entry: Entry) -> Outcome {
        self.log.push(entry.clone());
        let index = self.log.len() as u64;
        apply(&mut self.rows, index, &entry).expect("intact rows").reply
    }

    /// Runs a session's command.
    fn act(&mut self, mut entry: Entry) {
        let mut is_through = false;
        if let Some(mailbox) = used(&mut entry.command) {
            if *mailbox == REDIRECTED {
                *mailbox = self.mailbox;
            }
            is_through = *mailbox == self.mailbox;
        }
        let is_repeated = self.log.iter().any(|known| known.request == entry.request);
        let (before, shown) = (self.stored_messages(), self.messages_in(self.mailbox));
        let command = entry.command.clone();
        let outcome = self.apply(entry);
        let after = self.stored_messages();
        if is_through {
            let expected = match outcome {
                Ok(reply) if !is_repeated => expected(&command, &reply, &shown),
                Ok(_) | Err(_) => Effect::default(),
            };
            let effect = Effect::between(&before, &after);
            assert_eq!(effect, expected, "{command:?}");
            self.effects += u32::from(effect != Effect::default());
        }
        self.check_usage();
    }

    /// Refreshes the virtual mailbox. A slow refresh commits its result only at the next slow refresh.
    fn refresh(&mut self, kind: RefreshKind, is_slow: bool) {
        let refresh_plan = read::refresh_plan(&self.rows, self.mailbox, kind).expect("intact rows");
        let mut found = refresh_plan.and_then(|refresh_plan| {
            let matching: Vec<UidSet> = refresh_plan
                .source_changes
                .iter()
                .map(|source_changes| self.matching(source_changes))
                .collect();
            refresh_plan.finish(matching)
        });
        if is_slow {
            std::mem::swap(&mut found, &mut self.late);
        }
        if let Some(found) = found {
            let before = self.stored_messages();
            // It is rejected while the account is suspended.
            let _ = self.commit(Command::Message(MessageCommand::RefreshVirtual(found)));
            assert_eq!(self.stored_messages(), before);
            self.check_usage();
        }
    }

    fn matching(&self, source_changes: &SourceChanges) -> UidSet {
        let messages = self.messages_in(source_changes.mailbox);
        let matches = |uid: &Uid| messages.get(uid).is_some_and(|message| self.is_found(message));
        source_changes.messages.iter().filter(matches).collect()
    }

    fn is_found(&self, (_, flags): &Seen) -> bool {
        !self.unread || !flags.contains("Seen")
    }

    /// Checks that opening the mailbox shows exactly the messages that match now.
    fn finish(&mut self) {
        let active = self.commit(Command::Account(AccountCommand::SetSuspended(false)));
        assert_eq!(active, Ok(Reply::Done));
        self.refresh(RefreshKind::Opening, false);
        let stored_messages = self.stored_messages().into_values();
        let mut stored_messages: Vec<Seen> =
            stored_messages.filter(|message| self.is_found(message)).collect();
        let mut shown: Vec<Seen> = self.messages_in(self.mailbox).into_values().collect();
        stored_messages.sort_unstable();
        shown.sort_unstable();
        assert_eq!(shown, stored_messages);
    }

    fn tree(&self) -> MailboxTree {
        read::mailbox_tree(&self.rows).expect("intact rows")
    }

    /// Returns all messages in real mailboxes.
    fn stored_messages(&self) -> Messages {
        let mut stored_messages = Messages::new();
        for mailbox in own(&self.tree()) {
            let messages = self.messages_in(mailbox.id).into_iter();
            stored_messages.extend(messages.map(|(uid, message)| ((mailbox.id, uid), message)));
        }
        stored_messages
    }

    fn messages_in(&self, id: MailboxId) -> BTreeMap<Uid, Seen> {
        let changes = read::changes(&self.rows, &MailboxRef::Id(id), ModSeq::ZERO);
        let changes = changes.expect("intact rows").expect("a mailbox");
        let uids: UidSet = changes.changed.iter().map(|state| state.uid).collect();
        let records = read::messages(&self.rows, id, &uids, usize::MAX).expect("intact rows");
        let keywords = &changes.mailbox.keywords;
        let messages = changes.changed.iter().zip(&records);
        messages.map(|(state, record)| (state.uid, (record.email_id, names(state.flags, keywords)))).collect()
    }

    /// Checks that messages count towards the quota only in their source mailbox.
    fn check_usage(&self) {
        let tree = self.tree();
        let messages: u64 = own(&tree).map(|mailbox| u64::from(mailbox.messages)).sum();
        let bytes: u64 = own(&tree).map(|mailbox| mailbox.size_bytes).sum();
        let quota = read::quota(&self.rows).expect("intact rows").expect("an account");
        assert_eq!((quota.usage.messages, quota.usage.storage_bytes), (messages, bytes));
    }
}

impl Effect {
    fn between(before: &Messages, after: &Messages) -> Self {
        let mut effect = Self::default();
        for (location, (id, flags)) in before {
            match after.get(location) {
                None => effect.gone.push(*id),
                Some((_, now)) if now != flags => effect.changed.push(*id),
                Some(_) => {}
            }
        }
        let added = after.iter().filter(|(location, _)| !before.contains_key(*location));
        effect.added.extend(added.map(|(_, (id, _))| *id));
        for ids in [&mut effect.gone, &mut effect.added, &mut effect.changed] {
            ids.sort_unstable();
        }
        effect
    }
}

/// Returns the effect that a command with this reply should have, given the messages that were shown.
fn expected(command: &Command, reply: &Reply, shown: &BTreeMap<Uid, Seen>) -> Effect {
    let named = |uids: &UidSet| {
        let mut ids: Vec<EmailId> = uids.iter().map(|uid| shown[&uid].0).collect();
        ids.sort_unstable();
        ids
    };
    let mut effect = Effect::default();
    match (command, reply) {
        (_, Reply::Stored(stored)) => effect.changed = named(&stored.changed),
        (_, Reply::Expunged(expunged)) => effect.gone = named(&expunged.uids),
        (Command::Message(MessageCommand::Replace { uid, message, .. }), _) => {
            effect.gone = named(&UidSet::range(*uid, *uid));
            effect.added = vec![message.email_id];
        }
        (command, Reply::Copied(copied)) => {
            effect.added = named(&copied.source);
            if matches!(command, Command::Message(MessageCommand::Move { .. })) {
                effect.gone = named(&copied.source);
            }
        }
        other => panic!("{other:?}"),
    }
    effect
}

/// Returns the mailbox whose messages a command addresses.
fn used(command: &mut Command) -> Option<&mut MailboxId> {
    match command {
        Command::Message(
            MessageCommand::Store { mailbox, .. }
            | MessageCommand::Replace { mailbox, .. }
            | MessageCommand::Copy { mailbox, .. }
            | MessageCommand::Move { mailbox, .. }
            | MessageCommand::Expunge { mailbox, .. },
        ) => Some(mailbox),
        _ => None,
    }
}

/// Returns the real mailboxes.
fn own(tree: &MailboxTree) -> impl Iterator<Item = &Mailbox> {
    let mailboxes = tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref());
    mailboxes.filter(|mailbox| !mailbox.is_virtual)
}

fn names(flags: FlagBits, keywords: &[Keyword]) -> BTreeSet<String> {
    let system = flags.system_flags().map(|flag| format!("{flag:?}"));
    let keywords = flags.keyword_indexes().map(|index| keywords[index].as_str().to_owned());
    system.chain(keywords).collect()
}
