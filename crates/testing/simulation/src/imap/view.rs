//! One session's view of its mailbox, and validation of its untagged responses (RFC 9051 §7.4.1, §7.5.1).

use super::wire::Response;

/// The mailbox as built from a session's untagged responses.
#[derive(Clone, Default, Debug)]
pub struct SessionView {
    /// UIDs by sequence number, where known.
    uids: Vec<Option<u32>>,
    pub(crate) uid_validity: Option<u32>,
}

impl SessionView {
    /// Counts the messages.
    pub(crate) fn exists(&self) -> usize {
        self.uids.len()
    }

    /// Returns the known UIDs.
    pub fn known(&self) -> Vec<u32> {
        self.uids.iter().flatten().copied().collect()
    }

    /// Counts the unknown UIDs among the first `first` messages.
    pub(crate) fn unknown_uids(&self, first: usize) -> usize {
        self.uids.iter().take(first).filter(|uid| uid.is_none()).count()
    }

    /// Applies an untagged response received during `command`, which is empty if none was in progress.
    ///
    /// # Errors
    /// Fails if the response is not allowed.
    pub fn apply_response(&mut self, response: &Response, command: &str) -> Result<(), String> {
        if let Some(validity) = response.number_after("UIDVALIDITY") {
            if command.starts_with("SELECT") {
                self.uid_validity = Some(validity);
            }
            return Ok(());
        }
        let Some((number, kind)) = response.numbered() else {
            return Ok(());
        };
        let number = number as usize;
        match kind {
            "EXISTS" => self.grow(number),
            "EXPUNGE" => self.expunge(number, command),
            "FETCH" => match response.number_after("UID") {
                Some(uid) => self.assign_uid(number, uid),
                None if number == 0 || number > self.uids.len() => {
                    Err(format!("message {number} of {} was fetched", self.uids.len()))
                }
                None => Ok(()),
            },
            _ => Ok(()),
        }
    }

    fn grow(&mut self, exists: usize) -> Result<(), String> {
        let before = self.uids.len();
        if exists < before {
            return Err(format!("EXISTS went from {before} to {exists} without EXPUNGE"));
        }
        self.uids.resize(exists, None);
        Ok(())
    }

    fn expunge(&mut self, number: usize, command: &str) -> Result<(), String> {
        let forbidden = ["", "FETCH", "STORE", "SEARCH"];
        let verb = command.split(' ').next().unwrap_or_default();
        if forbidden.contains(&verb) {
            return Err(format!("EXPUNGE {number} was sent during {command:?}"));
        }
        if number == 0 || number > self.uids.len() {
            return Err(format!("message {number} of {} was expunged", self.uids.len()));
        }
        self.uids.remove(number - 1);
        Ok(())
    }

    fn assign_uid(&mut self, number: usize, uid: u32) -> Result<(), String> {
        let count = self.uids.len();
        let entry = number.checked_sub(1).and_then(|entry| self.uids.get_mut(entry));
        let Some(entry) = entry else {
            return Err(format!("message {number} of {count} has UID {uid}"));
        };
        if entry.is_some_and(|known| known != uid) {
            return Err(format!("message {number} changed its UID from {entry:?} to {uid}"));
        }
        *entry = Some(uid);
        let known = self.known();
        if known.windows(2).all(|pair| pair.first() < pair.last()) {
            Ok(())
        } else {
            Err(format!("UIDs do not ascend with sequence numbers: {known:?}"))
        }
    }
}
