//! Row keys, relative to their subject.

mod import;
pub(crate) mod kind;
mod link;
mod offload;
mod request;
mod script;
mod support;
mod undelete;
mod webhook;

use std::ops::Range;

use mailstore::annotation::EntryName;
use mailstore::error::DecodeError;
use mailstore::ids::{AccountId, MailboxId, ModSeq, Slot, Uid};
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::transfer::TransferNumber;

pub(crate) use import::{
    UID_MAP_UIDS, all_imported, import_origins, imported, origin, origin_in, rows_of_origin, uid_map, uidls,
    uidls_between,
};
pub(crate) use link::{link, links_after};
pub(crate) use offload::{PACK_COUNTERS, all_but_packs, all_packs, pack, pack_in};
pub(crate) use request::{all_requests, request, request_minute_in};
pub(crate) use script::{
    all_imapsieve_events, all_outgoing, all_outgoing_due, all_tracking_expiries, imapsieve_event, outgoing,
    outgoing_due, outgoing_due_in, script, tracking, tracking_expiry, tracking_expiry_in,
};
pub(crate) use support::{
    HISTORY_RINGS, SUBMISSION_LOG, TALLIES, all_history, all_history_items, all_removals, all_submissions,
    history_item, removal, submission,
};
pub(crate) use undelete::{deleted_mailbox, deleted_mailboxes, deleted_messages, origins};
pub(crate) use webhook::{WEBHOOK_QUEUE, webhook_event, webhook_events_after};

/// A range of keys: start included, end excluded.
pub(crate) type KeyRange = Range<Vec<u8>>;

pub(crate) const COUNTERS: &[u8] = &[kind::COUNTERS];
pub(crate) const PROFILE: &[u8] = &[kind::PROFILE];
pub(crate) const ADDRESS: &[u8] = &[kind::ADDRESS];
pub(crate) const DOMAIN: &[u8] = &[kind::DOMAIN];
pub(crate) const ADDRESS_INDEX: &[u8] = &[kind::ADDRESS_INDEX];
pub(crate) const SURVEY: &[u8] = &[kind::SURVEY];
pub(crate) const ARRIVAL: &[u8] = &[kind::ARRIVAL];
pub(crate) const HEADER: &[u8] = &[kind::HEADER];
pub(crate) const SCRIPTS: &[u8] = &[kind::SCRIPTS];
pub(crate) const ALIASES: &[u8] = &[kind::ALIASES];
pub(crate) const LOGIN_RULES: &[u8] = &[kind::LOGIN_RULES];
pub(crate) const APP_PASSWORDS: &[u8] = &[kind::APP_PASSWORDS];
pub(crate) const LAST_LOGIN: &[u8] = &[kind::LAST_LOGIN];
pub(crate) const FORWARDING: &[u8] = &[kind::FORWARDING];
pub(crate) const ACCOUNT_MEMBERS: &[u8] = &[kind::ACCOUNT_MEMBERS];
pub(crate) const BODY_KEYS: &[u8] = &[kind::BODY_KEYS];

pub(crate) const EMAIL_INDEX: &[u8] = &[kind::EMAIL_INDEX];
pub(crate) const INDEXED_MAILBOXES: &[u8] = &[kind::INDEXED_MAILBOXES];
/// The digests that have changed since [`INDEXED_MAILBOXES`] was written.
pub(crate) const RECENT_INDEXED_MAILBOXES: &[u8] = &[kind::INDEXED_MAILBOXES, 1];

/// The indexed Emails whose IDs begin with this byte.
pub(crate) fn indexed_emails(first: u8) -> Vec<u8> {
    vec![kind::INDEXED_EMAILS, first]
}

pub(crate) fn all_indexed_emails() -> KeyRange {
    of_kind(kind::INDEXED_EMAILS)
}

/// The threads of the Message-IDs whose hashes begin with this byte.
pub(crate) fn thread_links(first: u8) -> Vec<u8> {
    vec![kind::THREAD_LINKS, first]
}

/// The changes of one update of the index, by the number of the last.
pub(crate) fn email_changes(last: u64) -> Vec<u8> {
    numbered(kind::EMAIL_CHANGES, last)
}

/// The rows with this change and the later ones.
pub(crate) fn email_changes_from(number: u64) -> KeyRange {
    email_changes(number)..of_kind(kind::EMAIL_CHANGES).end
}

/// All rows of a subject.
pub(crate) fn everything() -> KeyRange {
    Vec::new()..vec![u8::MAX]
}

/// All rows of one kind.
fn of_kind(kind: u8) -> KeyRange {
    vec![kind]..vec![kind + 1]
}

fn with_mailbox(kind: u8, mailbox: MailboxId, capacity: usize) -> Vec<u8> {
    let mut key = Vec::with_capacity(5 + capacity);
    key.push(kind);
    key.extend(mailbox.0.to_be_bytes());
    key
}

/// All keys with this prefix. No key continues with a longer run of 0xff than the end bound.
fn starting_with(prefix: Vec<u8>) -> KeyRange {
    let mut end = prefix.clone();
    end.extend([u8::MAX; 24]);
    prefix..end
}

fn with_text(kind: u8, text: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + text.len());
    key.push(kind);
    key.extend(text.as_bytes());
    key
}

pub(crate) fn name(name: &MailboxName) -> Vec<u8> {
    with_text(kind::NAME, name.as_str())
}

pub(crate) fn names() -> KeyRange {
    of_kind(kind::NAME)
}

/// The names that start with a text, which need not be a valid name.
pub(crate) fn names_with_prefix(prefix: &str) -> KeyRange {
    starting_with(with_text(kind::NAME, prefix))
}

/// The descendants of a name.
pub(crate) fn names_below(parent: &MailboxName) -> KeyRange {
    let mut start = name(parent);
    start.push(SEPARATOR as u8);
    let mut end = start.clone();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    start..end
}

/// Decodes the name from its key.
pub(crate) fn name_in(key: &[u8]) -> Result<MailboxName, DecodeError> {
    MailboxName::parse(name_text_in(key)?).map_err(|_| DecodeError::Invalid("name key"))
}

/// Returns the text of the name in its key, unchecked.
pub(crate) fn name_text_in(key: &[u8]) -> Result<&str, DecodeError> {
    let text = key.get(1..).and_then(|text| std::str::from_utf8(text).ok());
    text.ok_or(DecodeError::Invalid("name key"))
}

pub(crate) fn mailbox(id: MailboxId) -> Vec<u8> {
    with_mailbox(kind::MAILBOX, id, 0)
}

pub(crate) fn mailboxes() -> KeyRange {
    of_kind(kind::MAILBOX)
}

fn block_key(kind: u8, mailbox: MailboxId, block: u32) -> Vec<u8> {
    let mut key = with_mailbox(kind, mailbox, 4);
    key.extend(block.to_be_bytes());
    key
}

pub(crate) fn hot(mailbox: MailboxId, block: u32) -> Vec<u8> {
    block_key(kind::HOT, mailbox, block)
}

pub(crate) fn fixed(mailbox: MailboxId, block: u32) -> Vec<u8> {
    block_key(kind::FIXED, mailbox, block)
}

/// Hot rows from block `first` to block `last`, both included.
pub(crate) fn hot_blocks(mailbox: MailboxId, first: u32, last: u32) -> KeyRange {
    hot(mailbox, first)..hot(mailbox, last.saturating_add(1))
}

/// Fixed rows from block `first` to block `last`, both included.
pub(crate) fn fixed_blocks(mailbox: MailboxId, first: u32, last: u32) -> KeyRange {
    fixed(mailbox, first)..fixed(mailbox, last.saturating_add(1))
}

pub(crate) fn all_fixed() -> KeyRange {
    of_kind(kind::FIXED)
}

/// Decodes the block number from the key of a hot or fixed row.
pub(crate) fn block_in(key: &[u8]) -> Result<u32, DecodeError> {
    key.get(5..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(u32::from_be_bytes)
        .ok_or(DecodeError::Invalid("block key"))
}

pub(crate) fn expunge_log(mailbox: MailboxId, modseq: ModSeq) -> Vec<u8> {
    let mut key = with_mailbox(kind::EXPUNGE_LOG, mailbox, 8);
    key.extend(modseq.0.to_be_bytes());
    key
}

/// Rows of the expunge log after a modification sequence.
pub(crate) fn expunge_log_after(mailbox: MailboxId, since: ModSeq) -> KeyRange {
    expunge_log(mailbox, ModSeq(since.0.saturating_add(1)))..expunge_log(mailbox, ModSeq(u64::MAX))
}

/// Decodes the modification sequence from the key of an expunge log row.
pub(crate) fn expunge_log_modseq_in(key: &[u8]) -> Result<ModSeq, DecodeError> {
    key.get(5..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(|bytes| ModSeq(u64::from_be_bytes(bytes)))
        .ok_or(DecodeError::Invalid("expunge log key"))
}

pub(crate) fn expunged(mailbox: MailboxId, modseq: ModSeq, first: Uid) -> Vec<u8> {
    let mut key = with_mailbox(kind::EXPUNGED, mailbox, 12);
    key.extend(modseq.0.to_be_bytes());
    key.extend(first.get().to_be_bytes());
    key
}

/// Records of messages that one command removed.
pub(crate) fn expunged_by(mailbox: MailboxId, modseq: ModSeq) -> KeyRange {
    let mut key = with_mailbox(kind::EXPUNGED, mailbox, 8);
    key.extend(modseq.0.to_be_bytes());
    starting_with(key)
}

/// Records of messages removed from a mailbox.
pub(crate) fn expunged_from(mailbox: MailboxId) -> KeyRange {
    starting_with(with_mailbox(kind::EXPUNGED, mailbox, 0))
}

pub(crate) fn all_expunged() -> KeyRange {
    of_kind(kind::EXPUNGED)
}

pub(crate) fn expiry(modseq: ModSeq, mailbox: MailboxId) -> Vec<u8> {
    let mut key = Vec::with_capacity(13);
    key.push(kind::EXPIRY);
    key.extend(modseq.0.to_be_bytes());
    key.extend(mailbox.0.to_be_bytes());
    key
}

pub(crate) fn all_expiries() -> KeyRange {
    of_kind(kind::EXPIRY)
}

/// Decodes an expiry key.
pub(crate) fn expiry_in(key: &[u8]) -> Result<(ModSeq, MailboxId), DecodeError> {
    let modseq = key.get(1..9).and_then(|bytes| bytes.try_into().ok());
    let mailbox = key.get(9..).and_then(|bytes| bytes.try_into().ok());
    modseq
        .map(u64::from_be_bytes)
        .zip(mailbox.map(u32::from_be_bytes))
        .map(|(modseq, mailbox)| (ModSeq(modseq), MailboxId(mailbox)))
        .ok_or(DecodeError::Invalid("expiry key"))
}

/// The row of one transfer in the transfer queue.
pub(crate) fn transfer(number: TransferNumber) -> Vec<u8> {
    numbered(kind::TRANSFER, number.0)
}

pub(crate) fn all_transfers() -> KeyRange {
    of_kind(kind::TRANSFER)
}

/// The outcome of a transfer.
pub(crate) fn outcome(number: TransferNumber) -> Vec<u8> {
    numbered(kind::OUTCOME, number.0)
}

pub(crate) fn all_outcomes() -> KeyRange {
    of_kind(kind::OUTCOME)
}

pub(crate) fn all_receipts() -> KeyRange {
    of_kind(kind::RECEIPT)
}

/// The outcome of the newest transfer from an account.
pub(crate) fn receipt(from: AccountId) -> Vec<u8> {
    with_account(kind::RECEIPT, from)
}

fn with_account(kind: u8, account: AccountId) -> Vec<u8> {
    let mut key = Vec::with_capacity(17);
    key.push(kind);
    key.extend(account.0);
    key
}

/// Decodes the account from the key of a per-account row.
pub(crate) fn account_in(key: &[u8]) -> Result<AccountId, DecodeError> {
    key.get(1..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(AccountId)
        .ok_or(DecodeError::Invalid("account key"))
}

fn numbered(kind: u8, number: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(9);
    key.push(kind);
    key.extend(number.to_be_bytes());
    key
}

/// The pseudo mailbox id for server annotations; no mailbox has it.
const SERVER: MailboxId = MailboxId(0);
/// The pseudo account id for shared entries.
const SHARED_USER: AccountId = AccountId([0; 16]);

/// The row of one annotation. `user` is ignored for a shared entry, and a `mailbox` of `None` means the server.
pub(crate) fn annotation(mailbox: Option<MailboxId>, user: AccountId, entry: &EntryName) -> Vec<u8> {
    let user = if entry.is_private() { user } else { SHARED_USER };
    let mut key = with_mailbox(kind::ANNOTATION, mailbox.unwrap_or(SERVER), 16 + entry.as_str().len());
    key.extend(user.0);
    key.extend(entry.as_str().as_bytes());
    key
}

/// The annotations of a mailbox or of the server, by all authors.
pub(crate) fn annotations_of(mailbox: Option<MailboxId>) -> KeyRange {
    starting_with(with_mailbox(kind::ANNOTATION, mailbox.unwrap_or(SERVER), 0))
}

/// The keys of the annotations that are private to one author; the shared ones for `None`.
pub(crate) fn annotations_by(mailbox: Option<MailboxId>, author: Option<AccountId>) -> KeyRange {
    let mut prefix = with_mailbox(kind::ANNOTATION, mailbox.unwrap_or(SERVER), 16);
    prefix.extend(author.unwrap_or(SHARED_USER).0);
    starting_with(prefix)
}

/// The annotations of all mailboxes.
pub(crate) fn annotations_of_mailboxes() -> KeyRange {
    with_mailbox(kind::ANNOTATION, MailboxId(SERVER.0 + 1), 0)..vec![kind::ANNOTATION + 1]
}

/// A decoded annotation key.
pub(crate) struct AnnotationKey {
    pub(crate) mailbox: Option<MailboxId>,
    pub(crate) user: AccountId,
    pub(crate) entry: EntryName,
}

impl AnnotationKey {
    pub(crate) fn read(key: &[u8]) -> Result<Self, DecodeError> {
        const INVALID: DecodeError = DecodeError::Invalid("annotation key");
        let mailbox = key.get(1..5).and_then(|bytes| bytes.try_into().ok());
        let mailbox = MailboxId(u32::from_be_bytes(mailbox.ok_or(INVALID)?));
        let user = key.get(5..21).and_then(|bytes| bytes.try_into().ok());
        let entry = key.get(21..).and_then(|bytes| std::str::from_utf8(bytes).ok());
        Ok(Self {
            mailbox: (mailbox != SERVER).then_some(mailbox),
            user: AccountId(user.ok_or(INVALID)?),
            entry: entry.and_then(EntryName::parse).ok_or(INVALID)?,
        })
    }

    /// Returns whether this user sees the annotation.
    pub(crate) fn is_for(&self, user: AccountId) -> bool {
        [user, SHARED_USER].contains(&self.user)
    }

    /// Returns the key of the same annotation on another mailbox.
    pub(crate) fn at(&self, mailbox: MailboxId) -> Vec<u8> {
        annotation(Some(mailbox), self.user, &self.entry)
    }
}

/// The ACL of a mailbox.
pub(crate) fn grants(mailbox: MailboxId) -> Vec<u8> {
    with_mailbox(kind::GRANTS, mailbox, 0)
}

pub(crate) fn all_grants() -> KeyRange {
    of_kind(kind::GRANTS)
}

/// Decodes the mailbox id from the key of any row that belongs to a mailbox.
pub(crate) fn owner_in(key: &[u8]) -> Result<MailboxId, DecodeError> {
    mailbox_in(key.get(..5).unwrap_or_default())
}

/// Decodes the mailbox id from the key of a per-mailbox row.
pub(crate) fn mailbox_in(key: &[u8]) -> Result<MailboxId, DecodeError> {
    key.get(1..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(|bytes| MailboxId(u32::from_be_bytes(bytes)))
        .ok_or(DecodeError::Invalid("mailbox key"))
}

/// The last sharing notice to an account.
pub(crate) fn sharing(with: AccountId) -> Vec<u8> {
    with_account(kind::SHARING, with)
}

pub(crate) fn all_sharing() -> KeyRange {
    of_kind(kind::SHARING)
}

/// An account that shares mailboxes with this one.
pub(crate) fn sharer(account: AccountId) -> Vec<u8> {
    with_account(kind::SHARER, account)
}

pub(crate) fn all_sharers() -> KeyRange {
    of_kind(kind::SHARER)
}

/// The URLAUTH access key of a mailbox.
pub(crate) fn access_key(mailbox: MailboxId) -> Vec<u8> {
    with_mailbox(kind::ACCESS_KEY, mailbox, 0)
}

pub(crate) fn access_keys() -> KeyRange {
    of_kind(kind::ACCESS_KEY)
}

/// The saved search of a virtual mailbox.
pub(crate) fn virtual_mailbox(mailbox: MailboxId) -> Vec<u8> {
    with_mailbox(kind::VIRTUAL, mailbox, 0)
}

pub(crate) fn virtual_mailboxes() -> KeyRange {
    of_kind(kind::VIRTUAL)
}

/// The source locations of a block of a virtual mailbox's messages.
pub(crate) fn source_refs(mailbox: MailboxId, block: u32) -> Vec<u8> {
    block_key(kind::SOURCE_REFS, mailbox, block)
}

/// A virtual mailbox's UIDs for a block of a source mailbox's messages.
pub(crate) fn back_refs(mailbox: MailboxId, source: MailboxId, block: u32) -> Vec<u8> {
    let mut key = with_mailbox(kind::BACK_REFS, mailbox, 8);
    key.extend(source.0.to_be_bytes());
    key.extend(block.to_be_bytes());
    key
}

/// The keys of the back references from block `first` to block `last`, both included.
pub(crate) fn back_ref_blocks(mailbox: MailboxId, source: MailboxId, first: u32, last: u32) -> KeyRange {
    back_refs(mailbox, source, first)..back_refs(mailbox, source, last.saturating_add(1))
}

/// Decodes the block number from such a key.
pub(crate) fn back_ref_block_in(key: &[u8]) -> Result<u32, DecodeError> {
    key.get(9..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(u32::from_be_bytes)
        .ok_or(DecodeError::Invalid("back reference key"))
}

/// An account in the index of a domain.
pub(crate) fn member(account: AccountId) -> Vec<u8> {
    [&[kind::MEMBER][..], &account.0].concat()
}

/// The index of a domain, from this account on.
pub(crate) fn members_from(first: AccountId) -> KeyRange {
    member(first)..of_kind(kind::MEMBER).end
}

/// A node of a domain's index of addresses.
pub(crate) fn address_node(number: u64) -> Vec<u8> {
    numbered(kind::ADDRESS_NODE, number)
}

/// The row of one slot in the header.
pub(crate) fn slot(slot: Slot) -> Vec<u8> {
    let [high, low] = slot.0.to_be_bytes();
    vec![kind::SLOT, high, low]
}

pub(crate) fn all_slots() -> KeyRange {
    of_kind(kind::SLOT)
}

/// Decodes the slot from its key.
pub(crate) fn slot_in(key: &[u8]) -> Result<Slot, DecodeError> {
    key.get(1..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(|bytes| Slot(u16::from_be_bytes(bytes)))
        .ok_or(DecodeError::Invalid("slot key"))
}

/// Returns the offset of the user-supplied name that forms the rest of the key, if there is one.
pub(crate) fn text_in(key: &[u8]) -> Option<usize> {
    match *key.first()? {
        kind::NAME | kind::SCRIPT => Some(1),
        // After the mailbox and the author.
        kind::ANNOTATION => Some(21),
        _ => None,
    }
}

/// Returns whether a row with this key is part of the subject's state, and is therefore copied in a slot move.
pub(crate) fn is_copied(key: &[u8]) -> bool {
    !key.is_empty() && key < everything().end.as_slice() && key != ARRIVAL
}

/// All rows that belong to one mailbox.
pub(crate) fn of_mailbox(id: MailboxId) -> [KeyRange; 14] {
    let kinds = [
        kind::MAILBOX,
        kind::HOT,
        kind::FIXED,
        kind::EXPUNGE_LOG,
        kind::EXPUNGED,
        kind::ANNOTATION,
        kind::GRANTS,
        kind::ACCESS_KEY,
        kind::VIRTUAL,
        kind::SOURCE_REFS,
        kind::BACK_REFS,
        kind::IMPORTED,
        kind::UIDLS,
        kind::IMPORT_ORIGIN,
    ];
    kinds.map(|kind| starting_with(with_mailbox(kind, id, 0)))
}
