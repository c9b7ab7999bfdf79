//! The reference model of one account: the semantics of each command on plain maps, without rows, encoding or log.

mod mailboxes;
mod messages;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use mailstore::account::{QuotaLimits, QuotaUsage};
use mailstore::annotation::EntryName;
use mailstore::flags::{FlagBits, Keyword, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::{AccountId, BlobId, MailboxId, Rejection, Reply, Uid, UidSet, UidValidity};

/// The result of a command.
pub type Outcome = Result<Reply, Rejection>;

/// A message.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MessageModel {
    /// The message's content.
    pub blob: BlobId,
    /// The message's size.
    pub size: u32,
    /// Identifies the message's content within the account.
    pub email_id: EmailId,
    /// The message's system flags.
    pub flags: FlagBits,
    /// The message's keywords, in lower case.
    pub keywords: BTreeSet<String>,
    /// The MODSEQ of the message's last change.
    pub modseq: u64,
}

/// A mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MailboxModel {
    /// The mailbox's id.
    pub id: MailboxId,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: u32,
    /// The UID that the next message gets.
    pub uid_next: u32,
    /// The first UID that no session has claimed as recent.
    pub first_recent: u32,
    /// The mailbox's HIGHESTMODSEQ.
    pub highest: u64,
    /// The mailbox's special-use attributes.
    pub special_use: SpecialUse,
    /// Every keyword ever used in the mailbox, in its first spelling.
    pub keywords: Vec<Keyword>,
    /// The mailbox's messages, by UID.
    pub messages: BTreeMap<u32, MessageModel>,
    /// Expunged UIDs, with the MODSEQ of the expunge.
    pub expunged: BTreeMap<u32, u64>,
}

impl Hash for MailboxModel {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // The rest follows from these in most states.
        (self.id, self.uid_validity, self.uid_next, self.highest).hash(state);
        (&self.messages, &self.expunged).hash(state);
    }
}

/// An account.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AccountModel {
    /// The account's mailboxes, by name.
    pub mailboxes: BTreeMap<MailboxName, Arc<MailboxModel>>,
    /// Subscribed names.
    pub subscribed: BTreeSet<MailboxName>,
    /// The limthe account's of its quota.
    pub limits: QuotaLimits,
    /// The last assigned MODSEQ.
    pub modseq: u64,
    /// The last assigned UIDVALIDITY.
    pub uid_validity: u32,
    /// Whether the next deleted message creates the hidden mailbox of undelete, which takes a UIDVALIDITY.
    pub awaits_deleted_mail: bool,
    /// The id that the next mailbox gets.
    pub next_id: u32,
    /// Annotations of mailboxes and of the server.
    pub annotations: BTreeMap<AnnotationModelKey, Bytes>,
}

/// An annotation's key: the mailbox (`None` for the server), the entry, and the owner of a private entry.
pub type AnnotationModelKey = (Option<MailboxId>, EntryName, Option<AccountId>);

impl Hash for AccountModel {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // Limits and annotations rarely change.
        (&self.mailboxes, &self.subscribed).hash(state);
        (self.modseq, self.uid_validity, self.next_id).hash(state);
    }
}

/// Returns a set of these UIDs.
pub fn uid_set(uids: impl IntoIterator<Item = u32>) -> UidSet {
    uids.into_iter().filter_map(Uid::new).collect()
}

fn lower_case(keywords: &[Keyword]) -> BTreeSet<String> {
    keywords.iter().map(|keyword| keyword.as_str().to_lowercase()).collect()
}

impl MailboxModel {
    /// Counts the messages that no session has claimed as recent.
    #[must_use]
    pub fn recent(&self) -> usize {
        self.messages.range(self.first_recent..).count()
    }

    /// Counts the messages with a flag.
    #[must_use]
    pub fn count(&self, flag: SystemFlag) -> usize {
        self.messages.values().filter(|message| message.flags.has(flag)).count()
    }

    fn named(&self, uids: &UidSet) -> Vec<u32> {
        let named = |uid: &u32| Uid::new(*uid).is_some_and(|uid| uids.contains(uid));
        self.messages.keys().copied().filter(named).collect()
    }

    fn add_keywords(&mut self, keywords: &[Keyword]) {
        for keyword in keywords {
            if !self.keywords.contains(keyword) {
                self.keywords.push(keyword.clone());
            }
        }
    }

    fn receive(&mut self, message: MessageModel) -> u32 {
        let uid = self.uid_next;
        self.uid_next += 1;
        self.highest = message.modseq;
        self.messages.insert(uid, message);
        uid
    }

    fn remove_messages(&mut self, uids: &[u32], modseq: u64) {
        for uid in uids {
            self.messages.remove(uid);
            self.expunged.insert(*uid, modseq);
        }
        if !uids.is_empty() {
            self.highest = modseq;
        }
    }

    fn validity(&self) -> UidValidity {
        UidValidity::new(self.uid_validity).unwrap_or(UidValidity::MIN)
    }
}

impl AccountModel {
    /// Returns the total bytes and the message count.
    #[must_use]
    pub fn usage(&self) -> (u64, u64) {
        let all = self.mailboxes.values().flat_map(|mailbox| mailbox.messages.values());
        all.fold((0, 0), |(bytes, count), message| (bytes + u64::from(message.size), count + 1))
    }

    fn fits_quota(&self, sizes: impl Iterator<Item = u32>) -> bool {
        let (bytes, count) =
            sizes.fold(self.usage(), |(bytes, count), size| (bytes + u64::from(size), count + 1));
        self.limits.storage_bytes.is_none_or(|limit| bytes <= limit)
            && self.limits.messages.is_none_or(|limit| count <= limit)
    }

    /// Returns whether the quota is reached.
    fn has_reached_quota(&self) -> bool {
        let (storage_bytes, messages) = self.usage();
        self.limits.are_reached(&QuotaUsage { storage_bytes, messages })
    }

    /// Fails if `more` additional mailboxes would exceed the quota.
    fn check_mailboxes(&self, more: usize) -> Result<(), Rejection> {
        let count = (self.mailboxes.len() + more) as u64;
        if more > 0 && self.limits.mailboxes.is_some_and(|limit| count > limit) {
            Err(Rejection::OverQuota)
        } else {
            Ok(())
        }
    }

    /// Counts the missing ancestors of a name, up to the first that exists.
    fn missing_parents(&self, name: &MailboxName) -> usize {
        let parents = std::iter::successors(name.parent(), MailboxName::parent);
        parents.take_while(|parent| !self.mailboxes.contains_key(parent)).count()
    }

    fn by_id(&mut self, id: MailboxId) -> Result<&mut MailboxModel, Rejection> {
        let mut mailboxes = self.mailboxes.values_mut();
        mailboxes.find(|mailbox| mailbox.id == id).map(Arc::make_mut).ok_or(Rejection::NoSuchMailbox)
    }

    fn by_name(&mut self, name: &MailboxName) -> Result<&mut MailboxModel, Rejection> {
        self.mailboxes.get_mut(name).map(Arc::make_mut).ok_or(Rejection::NoSuchMailbox)
    }

    fn step(&mut self) -> u64 {
        self.modseq += 1;
        self.modseq
    }

    fn make(&mut self, name: &MailboxName, special_use: SpecialUse) -> MailboxId {
        self.make_parent(name);
        let id = MailboxId(self.next_id);
        self.next_id += 1;
        self.uid_validity += 1;
        let mailbox = MailboxModel {
            id,
            uid_validity: self.uid_validity,
            uid_next: 1,
            first_recent: 1,
            highest: self.modseq,
            special_use,
            keywords: Vec::new(),
            messages: BTreeMap::new(),
            expunged: BTreeMap::new(),
        };
        self.mailboxes.insert(name.clone(), Arc::new(mailbox));
        id
    }

    fn make_parent(&mut self, name: &MailboxName) {
        if let Some(parent) = name.parent().filter(|parent| !self.mailboxes.contains_key(parent)) {
            self.make(&parent, SpecialUse::NONE);
        }
    }
}
