//! A session's messages, numbered as of login (RFC 1939 §5), and their pending changes.

use std::collections::HashSet;

use mailstore::import::Uidl;
use mailstore::message::EmailId;
use mailstore::query::FetchedMessage;
use mailstore::{MailboxId, Uid, UidSet};

/// The client's snapshot of a mailbox. Nothing is locked, and concurrent changes do not affect the numbering.
#[derive(Debug)]
pub(crate) struct Maildrop {
    pub(crate) mailbox: MailboxId,
    /// Whether any messages are marked as deleted, to be removed at QUIT.
    pub(crate) has_deleted: bool,
    messages: Vec<Message>,
    /// The highest number of a read message: before the session, and including it.
    read_before: u32,
    last: u32,
}

/// One message.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) uid: Uid,
    pub(crate) size: u32,
    id: EmailId,
    /// The UIDL from the server that it was imported from, or a pinned one.
    stored_uidl: Option<Box<Uidl>>,
    /// Whether `stored_uidl` was assigned in this session, because an earlier message has the usual one.
    needs_pin: bool,
    is_deleted: bool,
    is_read: bool,
}

impl From<FetchedMessage> for Message {
    fn from(fetched: FetchedMessage) -> Self {
        // A UIDL from another Facteur server has the same form as our own.
        let imported = fetched.uidl.as_ref().filter(|uidl| !uidl.is_pinned());
        let own = imported.and_then(|uidl| own_id(uidl.as_str()));
        Self {
            uid: fetched.record.uid,
            size: fetched.record.size,
            id: own.unwrap_or(fetched.record.email_id),
            stored_uidl: if own.is_some() { None } else { fetched.uidl.map(Box::new) },
            needs_pin: false,
            is_deleted: false,
            is_read: false,
        }
    }
}

impl Maildrop {
    /// Builds the maildrop of a mailbox, given the messages that are `\Seen`. Messages are numbered by UID, except that
    /// imported ones with an explicit POP3 order come first, in that order.
    pub(crate) fn new(mailbox: MailboxId, mut messages: Vec<Message>, seen: &UidSet) -> Self {
        messages.sort_by_key(|message| {
            let position = message.stored_uidl.as_ref().and_then(|uidl| uidl.position());
            (position.is_none(), position, message.uid)
        });
        make_unique(&mut messages);
        let last = messages.iter().rposition(|message| seen.contains(message.uid));
        let read = last.map_or(0, |last| last + 1);
        let read = u32::try_from(read).unwrap_or(u32::MAX);
        Self { mailbox, has_deleted: false, messages, read_before: read, last: read }
    }

    /// Returns the UIDLs that must be stored, or they would change when an earlier message is removed.
    pub(crate) fn uidls_to_pin(&self) -> Vec<(Uid, Uidl)> {
        let assigned = self.messages.iter().filter(|message| message.needs_pin);
        assigned.filter_map(|message| Some((message.uid, *message.stored_uidl.clone()?))).collect()
    }

    /// Returns the memory used by the messages.
    pub(crate) fn bytes(&self) -> usize {
        let stored_uidl = self.messages.iter().filter_map(|message| message.stored_uidl.as_ref());
        let names = stored_uidl.map(|uidl| size_of::<Uidl>() + uidl.as_str().len());
        self.messages.capacity() * size_of::<Message>() + names.sum::<usize>()
    }

    /// Returns the numbers of all messages, those that are marked as deleted included.
    pub(crate) fn numbers(&self) -> std::ops::RangeInclusive<u32> {
        1..=u32::try_from(self.messages.len()).unwrap_or(u32::MAX)
    }

    /// Returns the message with this number, unless it is marked as deleted.
    pub(crate) fn get(&self, number: u32) -> Option<&Message> {
        let message = self.messages.get(index(number)?);
        message.filter(|message| !message.is_deleted)
    }

    /// Returns the count and total size of the messages not marked as deleted.
    pub(crate) fn total(&self) -> (usize, u64) {
        let left = self.messages.iter().filter(|message| !message.is_deleted);
        left.fold((0, 0), |(count, bytes), message| (count + 1, bytes + u64::from(message.size)))
    }

    /// Marks a message as deleted, and returns whether it existed.
    pub(crate) fn delete(&mut self, number: u32) -> bool {
        let is_there = self.change(number, |message| message.is_deleted = true);
        self.has_deleted |= is_there;
        is_there
    }

    /// Marks a message as read.
    pub(crate) fn mark_read(&mut self, number: u32) {
        self.change(number, |message| message.is_read = true);
        self.last = self.last.max(number);
    }

    fn change(&mut self, number: u32, change: impl FnOnce(&mut Message)) -> bool {
        let message = index(number).and_then(|index| self.messages.get_mut(index));
        message.filter(|message| !message.is_deleted).map(change).is_some()
    }

    /// Returns the highest number of a read message.
    pub(crate) fn last(&self) -> u32 {
        self.last
    }

    /// Discards the session's pending changes.
    pub(crate) fn reset(&mut self) {
        for message in &mut self.messages {
            message.is_deleted = false;
            message.is_read = false;
        }
        self.last = self.read_before;
        self.has_deleted = false;
    }

    /// Returns the messages that are marked as deleted.
    pub(crate) fn deleted(&self) -> UidSet {
        self.uids(|message| message.is_deleted)
    }

    /// Returns the messages that were read, except those marked as deleted, which need no flag.
    pub(crate) fn read(&self) -> UidSet {
        self.uids(|message| message.is_read && !message.is_deleted)
    }

    fn uids(&self, predicate: impl Fn(&Message) -> bool) -> UidSet {
        self.messages.iter().filter(|message| predicate(message)).map(|message| message.uid).collect()
    }
}

/// Assigns another UIDL to each message whose usual one is taken: by a copy of it, or because an old server assigned it twice.
fn make_unique(messages: &mut [Message]) {
    let mut taken = HashSet::with_capacity(messages.len());
    for message in messages {
        if taken.insert(message.unique_id()) {
            continue;
        }
        let position = message.stored_uidl.take().and_then(|uidl| uidl.position());
        let plain = message.unique_id();
        let numbered = (u64::from(message.uid.get())..).map(|number| format!("{plain}-{number}"));
        let free = std::iter::once(plain.clone()).chain(numbered).find(|name| taken.insert(name.clone()));
        let uidl = free.as_deref().and_then(Uidl::parse).map(Uidl::pinned);
        message.stored_uidl = uidl.map(|uidl| Box::new(position.into_iter().fold(uidl, Uidl::at)));
        message.needs_pin = true;
    }
}

/// Message numbers are 1-based.
fn index(number: u32) -> Option<usize> {
    usize::try_from(number.checked_sub(1)?).ok()
}

impl Message {
    /// Returns the message's permanent UIDL (RFC 1939 §7). An imported message keeps its original UIDL, so that clients
    /// do not download it again. Otherwise the UIDL is derived from the EMAILID, which survives moves of the message
    /// and of its account. The first of several copies in the mailbox gets the plain id and the others append their
    /// UID.
    pub(crate) fn unique_id(&self) -> String {
        if let Some(uidl) = &self.stored_uidl {
            return uidl.to_string();
        }
        format!("M{}", hex::encode(self.id.0))
    }
}

/// Parses the id from a UIDL that [`Message::unique_id`] generated.
fn own_id(name: &str) -> Option<EmailId> {
    let digits = name.strip_prefix('M')?;
    let (digits, copy) = digits.split_once('-').unwrap_or((digits, ""));
    let id: [u8; 12] = hex::FromHex::from_hex(digits).ok()?;
    let is_own = hex::encode(id) == digits && copy.bytes().all(|c| c.is_ascii_digit());
    is_own.then_some(EmailId(id))
}

#[cfg(test)]
mod tests {
    use mailstore::BlobId;
    use mailstore::message::MessageRecord;
    use mailstore::time::{InternalDate, Timestamp};

    use super::*;

    fn message(uid: u32, id: u8) -> Message {
        imported(uid, id, None)
    }

    fn imported(uid: u32, id: u8, uidl: Option<Uidl>) -> Message {
        let record = MessageRecord {
            joined_thread: None,
            uid: Uid::new(uid).unwrap(),
            blob: BlobId([id; 32]),
            size: 10 * uid,
            internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
            saved: Timestamp(0),
            email_id: EmailId([id; 12]),
        };
        Message::from(FetchedMessage { record, summary: None, permit: None, uidl })
    }

    fn maildrop(messages: &[(u32, u8)]) -> Maildrop {
        let messages = messages.iter().map(|(uid, id)| message(*uid, *id)).collect();
        Maildrop::new(MailboxId(1), messages, &UidSet::from_iter(Uid::new(3)))
    }

    fn names(maildrop: &Maildrop) -> Vec<String> {
        maildrop.numbers().filter_map(|number| maildrop.get(number)).map(Message::unique_id).collect()
    }

    /// RFC 1939 §7: 1 to 70 printable characters, stable across sessions.
    #[test]
    fn uidl_is_stable_across_mailbox_changes() {
        let (one, other) = (format!("M{}", "01".repeat(12)), format!("M{}", "02".repeat(12)));
        assert_eq!(names(&maildrop(&[(2, 1), (5, 2)])), [one.clone(), other.clone()]);
        let copied = names(&maildrop(&[(2, 1), (5, 2), (6, 1), (7, 1)]));
        assert_eq!(copied, [one.clone(), other.clone(), format!("{one}-6"), format!("{one}-7")]);
        assert_eq!(names(&maildrop(&[(5, 2)])), [other]);
        let copies = [1, u32::MAX].map(|uid| Message { uid: Uid::new(uid).unwrap(), ..message(1, 255) });
        let name = &names(&Maildrop::new(MailboxId(1), copies.into(), &UidSet::new()))[1];
        assert!(name.len() <= 70 && name.bytes().all(|byte| byte.is_ascii_graphic()));
    }

    #[test]
    fn imported_messages_keep_uidl_and_order() {
        let named = |uid, id, text: &str, position: Option<u32>| {
            let uidl = Uidl::parse(text).unwrap();
            let uidl = match position {
                Some(position) => uidl.at(position),
                None => uidl,
            };
            imported(uid, id, Some(uidl))
        };
        let own = |id: &str| format!("M{}", id.repeat(12));
        let messages = vec![
            named(2, 1, "0000000200000007", Some(9)),
            named(3, 2, "UID3-7", Some(4)),
            // A duplicate on the old server.
            named(4, 3, "UID3-7", None),
            // A UIDL from another Facteur server, and a copy of the same content.
            named(5, 4, &own("0a"), None),
            named(6, 4, &format!("{}-77", own("0a")), None),
            message(7, 10),
            message(8, 5),
        ];
        let maildrop = Maildrop::new(MailboxId(1), messages, &UidSet::from_iter(Uid::new(2)));
        let expected = [
            "UID3-7".to_owned(),
            "0000000200000007".to_owned(),
            own("03"),
            own("0a"),
            format!("{}-6", own("0a")),
            format!("{}-7", own("0a")),
            own("05"),
        ];
        assert_eq!(names(&maildrop), expected);
        assert_eq!(maildrop.last(), 2);
    }

    #[test]
    fn numbering_is_stable_under_deletion() {
        let mut maildrop = maildrop(&[(2, 1), (3, 2), (5, 3)]);
        assert_eq!((maildrop.total(), maildrop.last()), ((3, 100), 2));
        assert!(maildrop.delete(2) && !maildrop.delete(2) && !maildrop.delete(4) && !maildrop.delete(0));
        assert_eq!(maildrop.total(), (2, 70));
        assert!(maildrop.get(2).is_none() && maildrop.get(3).is_some());
        maildrop.mark_read(3);
        assert_eq!(maildrop.last(), 3);
        assert_eq!(maildrop.deleted(), UidSet::from_iter(Uid::new(3)));
        assert_eq!(maildrop.read(), UidSet::from_iter(Uid::new(5)));
        maildrop.reset();
        assert_eq!((maildrop.total(), maildrop.last()), ((3, 100), 2));
        assert!(maildrop.deleted().is_empty() && maildrop.read().is_empty());
    }
}
