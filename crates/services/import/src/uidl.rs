//! POP3 unique IDs (UIDLs), by which clients recognize messages that they have already fetched (RFC 1939 §7).

use std::collections::{BTreeMap, HashMap};

use async_trait::async_trait;
use mailstore::import::Uidl;
use mailstore::{Uid, UidValidity};

use crate::error::ImportError;
use crate::imap::Uidls;
use crate::report::Finding;
use crate::source::{AccountInventory, FoundMailbox, Reader, Source};

/// How a server derives UIDLs from UIDVALIDITY and UID.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UidlForm {
    /// Dovecot's default: eight hexadecimal digits of each, UID first.
    Dovecot,
    /// UW: eight hexadecimal digits of each, UIDVALIDITY first.
    Uw,
    /// Cyrus since 2.1.4, and Dovecot 0.99: UIDVALIDITY, a dot, and the UID.
    Cyrus,
    /// Cyrus up to 2.1.3: the UID alone.
    OldCyrus,
    /// Courier, for mail of newer versions: `UID7-1200000000`.
    Courier,
}

impl UidlForm {
    /// The command-line name of each format.
    pub const NAMES: [(&'static str, Self); 5] = [
        ("dovecot", Self::Dovecot),
        ("uw", Self::Uw),
        ("cyrus", Self::Cyrus),
        ("old-cyrus", Self::OldCyrus),
        ("courier", Self::Courier),
    ];

    /// Returns the UIDL of a message.
    #[must_use]
    pub fn of(self, validity: UidValidity, uid: Uid) -> Option<Uidl> {
        let validity = validity.get();
        let uid = uid.get();
        Uidl::parse(&match self {
            Self::Dovecot => format!("{uid:08x}{validity:08x}"),
            Self::Uw => format!("{validity:08x}{uid:08x}"),
            Self::Cyrus => format!("{validity}.{uid}"),
            Self::OldCyrus => uid.to_string(),
            Self::Courier => format!("UID{uid}-{validity}"),
        })
    }
}

/// A source whose readers get the options of an import.
pub(crate) struct Configured {
    pub(crate) source: Box<dyn Source>,
    /// Applies to INBOX.
    pub(crate) uidls: Uidls,
    pub(crate) message_bytes_max: Option<u64>,
}

#[async_trait]
impl Source for Configured {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        self.source.inventory().await
    }

    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        let mut reader = self.source.open(mailbox).await?;
        if let Some(bytes_max) = self.message_bytes_max {
            reader.limit_size(bytes_max);
        }
        if mailbox.name.is_inbox() {
            reader.use_uidls(&self.uidls).await?;
        }
        Ok(reader)
    }
}

/// A message as POP3 lists it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PopMessage {
    pub(crate) uidl: Uidl,
    pub(crate) size: u64,
}

/// Matches POP3 messages to IMAP UIDs by size. Messages of equal size are matched only if both lists have the same
/// number of them, because a wrong UIDL would hide a message from the user. If no size matches, the servers count sizes
/// differently, and lists of equal length are matched by position.
fn match_by_size(pop: &[PopMessage], messages: &[(Uid, u64)]) -> BTreeMap<Uid, Uidl> {
    let mut uids: HashMap<u64, Vec<Uid>> = HashMap::new();
    for (uid, size) in messages {
        uids.entry(*size).or_default().push(*uid);
    }
    let mut positions: HashMap<u64, Vec<usize>> = HashMap::new();
    for (position, message) in pop.iter().enumerate() {
        positions.entry(message.size).or_default().push(position);
    }
    let mut pairs: Vec<(Uid, usize)> = Vec::new();
    for (size, positions) in &positions {
        let same = uids.get(size).filter(|uids| uids.len() == positions.len());
        pairs.extend(same.into_iter().flatten().copied().zip(positions.iter().copied()));
    }
    if pairs.is_empty() && pop.len() == messages.len() {
        pairs = messages.iter().map(|(uid, _)| *uid).zip(0..).collect();
    }
    pairs.sort_unstable();
    let is_in_order = pairs.is_sorted_by_key(|(_, position)| *position);
    let named = pairs.into_iter().filter_map(|(uid, position)| {
        let uidl = pop.get(position)?.uidl.clone();
        let position = u32::try_from(position + 1).ok()?;
        Some((uid, if is_in_order { uidl } else { uidl.at(position) }))
    });
    named.collect()
}

/// Reports messages of INBOX that do not keep their UIDLs, if there are any.
pub(crate) fn lost(count: usize, cause: &str) -> Option<Finding> {
    let reason = format!("POP3 clients will download these messages again: {cause}");
    (count > 0).then(|| Finding::changed("INBOX", reason).with_messages(count as u64))
}

/// Like [`match_by_size`], and reports the UIDLs that are left over.
pub(crate) fn matched(pop: &[PopMessage], messages: &[(Uid, u64)]) -> (BTreeMap<Uid, Uidl>, Option<Finding>) {
    let found = match_by_size(pop, messages);
    let left = pop.len().min(messages.len()).saturating_sub(found.len());
    (found, lost(left, "their sizes do not show which UIDL belongs to which"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uid(value: u32) -> Uid {
        Uid::new(value).expect("not zero")
    }

    #[test]
    fn formats_match_those_of_the_servers() {
        let validity = UidValidity::new(0x5f3c_2d1e).expect("not zero");
        let made =
            UidlForm::NAMES.map(|(_, form)| form.of(validity, uid(0xa1b)).map(|uidl| uidl.to_string()));
        let expected =
            ["00000a1b5f3c2d1e", "5f3c2d1e00000a1b", "1597779230.2587", "2587", "UID2587-1597779230"];
        assert_eq!(made.each_ref().map(Option::as_deref), expected.map(Some));
    }

    fn check(pop: &[u64], messages: &[u64], expected: &[(u32, &str, Option<u32>)]) {
        let pop: Vec<_> = (1_u32..)
            .zip(pop)
            .map(|(number, size)| PopMessage {
                uidl: Uidl::parse(&format!("p{number}")).expect("an id"),
                size: *size,
            })
            .collect();
        let messages: Vec<_> = (1_u32..).zip(messages).map(|(number, size)| (uid(number), *size)).collect();
        let found = match_by_size(&pop, &messages);
        let found: Vec<_> =
            found.iter().map(|(uid, uidl)| (uid.get(), uidl.as_str(), uidl.position())).collect();
        assert_eq!(found, expected, "{messages:?}");
    }

    #[test]
    fn messages_are_matched_by_size() {
        check(&[10, 20, 10], &[10, 20, 10], &[(1, "p1", None), (2, "p2", None), (3, "p3", None)]);
        // A message arrived in between, so two could be the third.
        check(&[10, 20, 30], &[10, 20, 30, 30], &[(1, "p1", None), (2, "p2", None)]);
        check(&[20, 10], &[10, 20], &[(1, "p2", Some(2)), (2, "p1", Some(1))]);
        // This server counts a line ending as one byte.
        check(&[9, 19], &[10, 20], &[(1, "p1", None), (2, "p2", None)]);
        check(&[9], &[10, 20], &[]);
    }
}
