//! A client's view of its selected mailbox.

use std::collections::BTreeSet;

use history_checker::{Fetched, Response, Resync, index_of_uid};
use testkit::ResumeRule;

/// A message in a client's view.
#[derive(Clone, Debug, Default)]
pub struct CachedMessage {
    pub uid: u32,
    /// Its flags and the mod-sequence at which they were reported.
    pub state: Option<(BTreeSet<String>, u64)>,
}

/// A selected mailbox.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub name: String,
    pub validity: u32,
    pub messages: Vec<CachedMessage>,
    pub resume: ResumeRule,
    /// Whether all messages were fetched since it was selected, so that the client can resume from it.
    pub is_synced: bool,
}

impl View {
    pub fn apply_response(&mut self, line: &str) {
        self.resume.read_untagged(line);
        match Response::parse(line) {
            Response::Exists(count) => {
                let count = usize::try_from(count).unwrap_or_default();
                self.messages.resize(count, CachedMessage::default());
            }
            Response::Expunge(number) => {
                let index = usize::try_from(number).unwrap_or_default().wrapping_sub(1);
                if index < self.messages.len() {
                    self.messages.remove(index);
                }
            }
            Response::Vanished { earlier: false, uids } => uids.iter().for_each(|uid| self.vanish(uid)),
            Response::Fetch(fetched) => self.fetched(*fetched),
            Response::Code(name, words) if name == "UIDVALIDITY" => {
                self.validity = words.parse().unwrap_or_default();
            }
            _ => {}
        }
    }

    fn vanish(&mut self, uid: u32) {
        let highest_seen = |known: &CachedMessage| Some(known.uid).filter(|uid| *uid != 0);
        let uids: Vec<Option<u32>> = self.messages.iter().map(highest_seen).collect();
        if let Some(index) = index_of_uid(&uids, uid) {
            self.messages.remove(index);
        }
    }

    fn fetched(&mut self, fetched: Fetched) {
        let index = usize::try_from(fetched.number).unwrap_or_default().wrapping_sub(1);
        let Some(known) = self.messages.get_mut(index) else {
            return;
        };
        known.uid = fetched.uid.unwrap_or(known.uid);
        match (fetched.flags, fetched.modseq) {
            (Some(flags), Some(modseq)) => known.state = Some((flags, modseq)),
            (None, None) => {}
            // Flags without a mod-sequence, or the reverse, invalidate the cached state.
            (Some(_), None) | (None, Some(_)) => known.state = None,
        }
    }

    /// Returns the state that a later connection can resynchronise from, once the client has looked at every message.
    pub fn resync(&self) -> Option<Resync> {
        let (uid_validity, modseq) = (self.validity, self.resume.modseq());
        let is_complete = self.is_synced && self.messages.iter().all(|known| known.uid != 0);
        (is_complete && uid_validity != 0 && modseq != 0).then_some(Resync { uid_validity, modseq })
    }

    /// Returns the known UIDs.
    pub fn uids(&self) -> Vec<u32> {
        let uids = self.messages.iter().map(|known| known.uid);
        uids.filter(|uid| *uid != 0).collect()
    }

    /// Returns the sequence number of a message.
    pub fn number(&self, uid: u32) -> Option<u32> {
        let index = self.messages.iter().position(|known| known.uid == uid)?;
        u32::try_from(index + 1).ok()
    }

    pub fn known(&self, uid: u32) -> Option<&CachedMessage> {
        self.messages.iter().find(|known| known.uid == uid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfetched_message_can_vanish() {
        let mut view = View::default();
        for line in ["4 EXISTS", "2 FETCH (UID 7)", "VANISHED 8", "4 EXISTS"] {
            view.apply_response(line);
        }
        let uids: Vec<u32> = view.messages.iter().map(|known| known.uid).collect();
        assert_eq!(uids, [0, 7, 0, 0]);
    }
}
