//! Assigns persistent UIDs to messages in files that have none.

use std::collections::BTreeMap;
use std::fs::File;
use std::time::{SystemTime, UNIX_EPOCH};

use mailstore::{Uid, UidValidity};
use serde::{Deserialize, Serialize};

use super::{Line, State};
use crate::error::ImportError;

/// The UIDs assigned to those messages of a mailbox that have none. They must persist, because later runs identify
/// messages by them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Numbering {
    uid_validity: u32,
    /// Keyed by the digest of the message's immutable parts.
    given: BTreeMap<u64, u32>,
}

impl State {
    /// Assigns UIDs. Each message has a unique digest, and the UID from its server if there is one. `next` is the
    /// server's UIDNEXT. Returns the UIDVALIDITY and a UID for each message.
    pub(crate) fn number(
        &self,
        name: &str,
        validity: Option<UidValidity>,
        next: Option<Uid>,
        messages: &[(u64, Option<Uid>)],
    ) -> Result<(Option<UidValidity>, Vec<Uid>), ImportError> {
        let mut lines = self.0.lock();
        let uid_validity = validity.map_or_else(new_validity, UidValidity::get);
        let known = lines.numberings.get(name).cloned();
        let known =
            known.filter(|known| validity.is_none_or(|validity| validity.get() == known.uid_validity));
        let mut numbering = known.clone().unwrap_or(Numbering { uid_validity, given: BTreeMap::new() });
        let uids = numbering.number(next, messages);
        let has_changed = match &known {
            Some(known) => *known != numbering,
            None => validity.is_none() || !numbering.given.is_empty(),
        };
        if has_changed {
            let line = Line::Numbering(name.to_owned(), numbering.clone());
            lines.add(&line)?;
            // If assigned UIDs were lost in a crash, the next run would import some messages twice and skip others.
            let synced = lines.file.as_ref().map_or(Ok(()), File::sync_data);
            synced.map_err(ImportError::file(&lines.path))?;
        }
        let uid_validity = UidValidity::new(numbering.uid_validity);
        lines.numberings.insert(name.to_owned(), numbering);
        Ok((uid_validity, uids))
    }
}

impl Numbering {
    /// Returns a UID for each message, and records those that its server did not assign.
    fn number(&mut self, next: Option<Uid>, messages: &[(u64, Option<Uid>)]) -> Vec<Uid> {
        let mut taken: BTreeMap<u32, u64> = self.given.iter().map(|(digest, uid)| (*uid, *digest)).collect();
        let mut uids: Vec<Option<Uid>> = Vec::with_capacity(messages.len());
        for (digest, listed) in messages {
            let given = self.given.get(digest).copied().and_then(Uid::new);
            // The server may have assigned the same UID to another message since.
            let listed = listed.filter(|uid| taken.get(&uid.get()).is_none_or(|other| other == digest));
            let uid = given.or(listed);
            taken.extend(uid.map(|uid| (uid.get(), *digest)));
            uids.push(uid);
        }
        let last = taken.last_key_value().map_or(0, |(uid, _)| *uid);
        let next = next.map_or(0, Uid::get).max(last.saturating_add(1));
        let mut free = (next..).filter_map(Uid::new);
        let number = |(uid, (digest, _)): (Option<Uid>, &(u64, Option<Uid>))| {
            uid.unwrap_or_else(|| {
                let uid = free.next().unwrap_or(Uid::MAX);
                self.given.insert(*digest, uid.get());
                uid
            })
        };
        uids.into_iter().zip(messages).map(number).collect()
    }
}

/// Returns a UIDVALIDITY for a mailbox that has none: the current Unix time, as servers use.
#[expect(
    clippy::disallowed_methods,
    reason = "RFC 3501 §2.3.1.1 suggests the clock as the source of a unique UIDVALIDITY"
)]
fn new_validity() -> u32 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u32::try_from(since.as_secs()).unwrap_or(u32::MAX)
}
