//! A message on its way into an account, as filters and scripts see it.

mod forward;

use account_store::{AccountStore, tables};
use bytes::Bytes;
use mailstore::account::Account;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;
use mailstore::ports::content::INLINE_MESSAGE_BYTES_MAX;
use mailstore::ports::{DeliveryContent, DeliveryEnvelope, StoredBlob, store_content};
use mailstore::query::MailboxRef;
use mailstore::script::TrackingKey;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use crate::decision::{Decision, Keep, RefusalReason};
use crate::inbound::Passing;
use crate::srs::SenderRewriting;

/// A message being delivered to an account, as the delivery filter sees it.
pub struct Incoming<'a> {
    pub(crate) store: &'a AccountStore,
    /// Rewrites the envelope sender of redirects.
    pub(crate) sender_rewriting: Option<&'a SenderRewriting>,
    /// The message, if it was sent inline.
    pub(crate) bytes: Option<Bytes>,
    /// Whether the message is in a mailbox already, so that a user has caused scripts to run on it.
    pub(crate) is_stored: bool,
    /// The recipient's account.
    pub account: AccountId,
    /// The part of the address after the recipient delimiter.
    pub detail: Option<&'a str>,
    /// The names of the mailboxes that the detail may select.
    pub(crate) detail_names: Vec<MailboxName>,
    /// The blob id and size of the content.
    pub content: StoredBlob,
    /// What the message's copies in one account have in common: its transaction, or its key if it may overlap.
    pub(crate) identity: [u8; 16],
    /// Whether a team address or a forward may bring it to the account in another transaction too.
    pub(crate) may_overlap: bool,
    /// Set if the account passes it on.
    pub(crate) passing: Option<&'a Passing>,
    /// The message's envelope.
    pub envelope: &'a DeliveryEnvelope,
}

/// The account whose scripts run.
#[derive(Clone, Copy)]
pub(crate) struct Owner<'a> {
    /// The store of the node that leads the group of the account.
    pub(crate) store: &'a AccountStore,
    pub(crate) account: AccountId,
}

impl Owner<'_> {
    /// Runs a short query on a consistent view of the account's rows.
    pub(crate) async fn query<T, Q>(self, read_rows: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        self.store.read_account(self.account, read_rows).await
    }
}

impl<'a> Incoming<'a> {
    /// Wraps a message that is already in a mailbox, as if its owner had sent it.
    pub(crate) fn from_stored(
        owner: Owner<'a>,
        content: StoredBlob,
        envelope: &'a DeliveryEnvelope,
        sender_rewriting: Option<&'a SenderRewriting>,
    ) -> Self {
        Self {
            store: owner.store,
            sender_rewriting,
            bytes: None,
            is_stored: true,
            account: owner.account,
            detail: None,
            detail_names: Vec::new(),
            content,
            identity: envelope.transaction,
            may_overlap: false,
            passing: None,
            envelope,
        }
    }

    pub(crate) fn is_for_team(&self) -> bool {
        self.passing.is_some_and(|passing| passing.owner.is_team())
    }

    /// Returns the owner of the message.
    pub(crate) fn owner(&self) -> Owner<'a> {
        Owner { store: self.store, account: self.account }
    }
}

impl Incoming<'_> {
    /// Runs a short query on a consistent view of the account's rows.
    pub(crate) async fn query<T, Q>(&self, query: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        self.store.read_account(self.account, query).await
    }

    /// Returns the account.
    pub async fn account(&self) -> Result<Account, StoreError> {
        self.query(tables::account).await
    }

    /// Returns the recipient address.
    pub async fn recipient(&self) -> Result<String, StoreError> {
        match self.envelope.recipient.as_str() {
            // A caller that names only the account leaves it empty.
            "" => Ok(self.account().await?.address.as_str().to_owned()),
            recipient => Ok(recipient.to_owned()),
        }
    }

    /// Returns whether the account has an unexpired tracking record with this key.
    pub async fn is_remembered(&self, memory: TrackingKey) -> Result<bool, StoreError> {
        let now = self.store.steady_now();
        self.query(move |rows| read::is_tracked(rows, memory, now).map_err(StoreError::from)).await
    }

    /// Turns bytes into the content of outgoing mail. Large content is stored first.
    pub async fn own_content(&self, bytes: Bytes) -> Result<DeliveryContent, StoreError> {
        let size = bytes.len() as u64;
        if size <= INLINE_MESSAGE_BYTES_MAX {
            return Ok(DeliveryContent::Inline(bytes));
        }
        self.charge_content(size).await?;
        let upload = self.store.upload(self.store.group_of(self.account), size).await?;
        store_content(upload, bytes).await.map(DeliveryContent::Stored)
    }

    /// Takes content that scripts have generated from the upload budget, if a user has caused that.
    pub(crate) async fn charge_content(&self, bytes: u64) -> Result<(), StoreError> {
        if self.is_stored {
            self.store.upload_budget(self.account, self.account).await?.take(bytes).await
        } else {
            Ok(())
        }
    }

    /// Returns a byte range of the message, truncated at its end.
    pub async fn bytes(&self, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        let Some(bytes) = &self.bytes else {
            let group = self.store.group_of(self.account);
            let blob = self.content.blob;
            if !self.is_stored {
                Box::pin(self.store.fetch_uploaded(group, self.account, blob)).await?;
            }
            return self
                .store
                .read_bytes(account_store::Owner { group, account: self.account }, blob, offset, length)
                .await;
        };
        let begin = usize::try_from(offset).map_or(bytes.len(), |offset| offset.min(bytes.len()));
        let end = usize::try_from(length)
            .map_or(bytes.len(), |length| begin.saturating_add(length).min(bytes.len()));
        Ok(bytes.slice(begin..end))
    }

    /// Returns the decision without scripts: INBOX, or the mailbox that the address detail names. A team address passes the message on.
    pub(crate) async fn implicit_keep(&self) -> Result<Decision, StoreError> {
        if self.is_for_team() {
            let passed_on = self.passed_on().await?;
            return Ok(Decision {
                refusal: passed_on.is_none().then_some(RefusalReason::Loop),
                passed_on,
                ..Decision::default()
            });
        }
        let mailbox = match self.detail_names.as_slice() {
            [] => MailboxName::inbox(),
            names => {
                let names = names.to_vec();
                self.query(move |rows| detail_mailbox(rows, &names)).await?
            }
        };
        let keep = Keep { mailbox, ..Keep::inbox() };
        Ok(Decision { keeps: vec![keep], ..Decision::default() })
    }
}

/// Returns the mailbox names that a detail may stand for: as it is stored, and as clients spell it below the site's prefix.
pub(crate) fn detail_names(detail: Option<&str>, style: Option<&NameStyle>) -> Vec<MailboxName> {
    let Some((detail, style)) = detail.zip(style) else {
        return Vec::new();
    };
    let shown = style.parse(&[style.prefix(), detail].concat());
    [Some(MailboxName::parse(detail)), shown].into_iter().flatten().flatten().collect()
}

/// Returns the mailbox that a detail with these names selects. It scans the account's names only if none is spelt exactly so.
pub(crate) fn detail_mailbox(rows: &dyn ReadRows, names: &[MailboxName]) -> Result<MailboxName, StoreError> {
    if names.is_empty() {
        return Ok(MailboxName::inbox());
    }
    let exact = mailbox_of(names, &with_ancestors(rows, names.to_vec())?);
    if !exact.is_inbox() && names.contains(&exact) {
        return Ok(exact);
    }
    let lowercase: Vec<_> = names.iter().map(|name| name.as_str().to_lowercase()).collect();
    let similar = read::names_where(rows, &|known| lowercase.contains(&known.to_lowercase()))?;
    Ok(mailbox_of(names, &with_ancestors(rows, similar)?))
}

/// Reads the mailboxes with these names, and those above them, of which one may be Trash.
fn with_ancestors(rows: &dyn ReadRows, names: Vec<MailboxName>) -> Result<Vec<Mailbox>, StoreError> {
    let mut mailboxes = Vec::new();
    for name in names.into_iter().flat_map(|name| std::iter::successors(Some(name), MailboxName::parent)) {
        mailboxes.extend(read::mailbox(rows, &MailboxRef::Name(name))?);
    }
    Ok(mailboxes)
}

/// Returns the first of these mailboxes that a sender may choose, failing that one that differs only in case, or else INBOX.
fn mailbox_of(names: &[MailboxName], mailboxes: &[Mailbox]) -> MailboxName {
    let all = || mailboxes.iter();
    let trashes: Vec<_> = all().filter(|mailbox| mailbox.is_trash()).collect();
    let existing = all().filter(|mailbox| is_open_to_senders(mailbox, &trashes)).map(|mailbox| &mailbox.name);
    let exact = names.iter().find(|name| existing.clone().any(|known| known == *name));
    let similar = || {
        let names: Vec<_> = names.iter().map(|name| name.as_str().to_lowercase()).collect();
        existing.clone().find(|known| names.contains(&known.as_str().to_lowercase()))
    };
    exact.or_else(similar).cloned().unwrap_or_else(MailboxName::inbox)
}

/// Returns whether a detail may select a mailbox. Mail in Sent or Drafts passes for the owner's, and mail in Trash or Archive is never
/// seen. A sender who chooses Junk harms only their own message, and spam filters use that.
fn is_open_to_senders(mailbox: &Mailbox, trashes: &[&Mailbox]) -> bool {
    let is_in_trash = trashes.iter().any(|trash| {
        let rest = mailbox.name.as_str().strip_prefix(trash.name.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    });
    !mailbox.is_virtual && !is_in_trash && SpecialUse::JUNK.contains(mailbox.special_use)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use mailstore::account::NewAccount;
    use mailstore::address::Address;
    use mailstore::command::{AccountCommand, Command, Entry, Subject};
    use mailstore::ids::{MailboxId, ModSeq, UidValidity};
    use mailstore::time::Timestamp;
    use mailstore_engine::rows::{MemoryRows, RowsError};

    use super::*;

    fn tree(names: &[&str]) -> Vec<Mailbox> {
        let entries = names.iter().map(|name| {
            let name = MailboxName::parse(name).expect("a name");
            Mailbox {
                id: MailboxId(1),
                name: name.clone(),
                uid_validity: UidValidity::new(1).expect("not zero"),
                uid_next: None,
                recent: 0,
                highest_modseq: ModSeq(1),
                expunge_floor: ModSeq(0),
                first_recent_uid: None,
                messages: 0,
                unseen: 0,
                deleted: 0,
                size_bytes: 0,
                special_use: SpecialUse::named(&format!("\\{name}")).unwrap_or_default(),
                keywords: Vec::new(),
                created: Timestamp(0),
                is_virtual: name.as_str() == "All",
            }
        });
        entries.collect()
    }

    fn check(detail: &str, expected: &str) {
        let mailboxes = tree(&[
            "All",
            "INBOX",
            "Lists",
            "a/b",
            "A/B",
            "Ärger",
            "Sent",
            "Drafts",
            "Archive",
            "Archive/2026",
            "Junk",
            "Trash",
            "Trash/Old",
            "Trashy",
            "Deleted Items",
        ]);
        let expected = MailboxName::parse(expected).expect("a name");
        let courier = NameStyle::new("INBOX.", ".", false).expect("a style");
        let names = detail_names(Some(detail), Some(&courier));
        assert_eq!(mailbox_of(&names, &mailboxes), expected, "{detail}");
    }

    /// Counts scans.
    struct ScannedRows(MemoryRows, Cell<u32>);

    impl ReadRows for ScannedRows {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
            self.0.get(key)
        }

        fn scan(
            &self,
            start: &[u8],
            end: &[u8],
            visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
        ) -> Result<(), RowsError> {
            self.1.set(self.1.get() + 1);
            self.0.scan(start, end, visit)
        }
    }

    #[test]
    fn detail_that_is_spelt_exactly_needs_no_scan() {
        let name = |text: &str| MailboxName::parse(text).expect("a name");
        let account = NewAccount {
            address: Address::parse("demo@example.org").expect("an address"),
            credentials: Default::default(),
            limits: Default::default(),
            mailboxes: vec![
                (name("Bin"), SpecialUse::TRASH),
                (name("Bin/Old"), SpecialUse::NONE),
                (name("Lists/Rust"), SpecialUse::NONE),
            ],
        };
        let entry = Entry {
            subject: Subject::Account(AccountId([1; 16])),
            request: None,
            time: Timestamp(1_000),
            command: Command::Account(AccountCommand::Create(account)),
            inline_blobs: Vec::new(),
            policy: None,
        };
        let mut rows = ScannedRows(MemoryRows::new(), Cell::new(0));
        mailstore_engine::apply(&mut rows.0, 1, &entry).expect("intact rows").reply.expect("an account");
        for (detail, expected, scans) in [
            ("Lists/Rust", "Lists/Rust", 0),
            ("lists/rust", "Lists/Rust", 1),
            ("Lists/Go", "INBOX", 1),
            ("Bin/Old", "INBOX", 1),
            ("bin/old", "INBOX", 1),
        ] {
            assert_eq!(detail_mailbox(&rows, &[name(detail)]), Ok(name(expected)), "{detail}");
            assert_eq!(rows.1.take(), scans, "{detail}");
        }
    }

    #[test]
    fn detail_selects_existing_mailbox() {
        check("lists", "Lists");
        check("a/b", "a/b");
        check("A.B", "A/B");
        check("ärger", "Ärger");
        check("", "INBOX");
        check("spam", "INBOX");
        check("../x", "INBOX");
        // A virtual mailbox.
        check("All", "INBOX");
    }

    #[test]
    fn detail_selects_no_special_use_except_junk() {
        for detail in ["sent", "Sent", "drafts", "archive", "trash", "Trash/Old", "deleted items"] {
            check(detail, "INBOX");
        }
        check("junk", "Junk");
        check("archive.2026", "Archive/2026");
        check("trashy", "Trashy");
    }
}
