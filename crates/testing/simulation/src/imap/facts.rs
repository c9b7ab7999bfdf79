//! The IMAP clients' shared knowledge of one account: which messages must exist, and under which UIDs.

use std::collections::BTreeMap;

use mailstore::BlobId;

/// Identifies a message by a header field, independently of its UID.
pub type Token = String;

/// A UID with its mailbox and UIDVALIDITY.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MessageLocation {
    pub mailbox: &'static str,
    pub uid_validity: u32,
    pub uid: u32,
}

/// One message that was sent.
#[derive(Clone, Debug)]
struct Sent {
    content: BlobId,
    /// Bounds on the number of copies: those acknowledged, and those that may have been made.
    least: usize,
    most: usize,
    /// Whether a client may have expunged it.
    may_be_gone: bool,
}

/// What is known of one account.
#[derive(Default)]
pub struct MailFacts {
    sent: BTreeMap<Token, Sent>,
    named: BTreeMap<MessageLocation, Token>,
    uid_validity: BTreeMap<&'static str, u32>,
    /// The highest UID that was acknowledged in a mailbox.
    highest: BTreeMap<&'static str, u32>,
}

impl MailFacts {
    /// Records that a message is being appended and may exist from now on.
    pub fn sending(&mut self, token: &str, bytes: &[u8]) {
        let sent = Sent { content: BlobId::of(bytes), least: 0, most: 1, may_be_gone: false };
        self.sent.insert(token.to_owned(), sent);
    }

    /// Records that a message was rejected, so no copy was made.
    pub(crate) fn refused(&mut self, token: &str) {
        if let Some(sent) = self.sent.get_mut(token) {
            sent.most = sent.most.saturating_sub(1);
        }
    }

    /// Records an acknowledged copy.
    ///
    /// # Errors
    /// Fails if its UID already identified another message.
    pub fn acknowledged(&mut self, token: &str, location: MessageLocation) -> Result<(), String> {
        if let Some(sent) = self.sent.get_mut(token) {
            sent.least += 1;
        }
        let highest = self.highest.entry(location.mailbox).or_default();
        *highest = location.uid.max(*highest);
        self.observed(location, token)
    }

    /// Records that these messages may be copied from now on.
    pub fn copying(&mut self, locations: &[MessageLocation]) {
        for token in self.tokens(locations) {
            if let Some(sent) = self.sent.get_mut(&token) {
                sent.most += 1;
            }
        }
    }

    /// Records that these messages were not copied.
    pub fn not_copied(&mut self, locations: &[MessageLocation]) {
        for token in self.tokens(locations) {
            self.refused(&token);
        }
    }

    /// Records that these messages may be expunged from now on.
    pub fn may_be_removed(&mut self, locations: &[MessageLocation]) {
        for token in self.tokens(locations) {
            if let Some(sent) = self.sent.get_mut(&token) {
                sent.may_be_gone = true;
            }
        }
    }

    /// Returns the token of the message seen at a location, if any.
    pub(crate) fn token_at(&self, location: &MessageLocation) -> Option<Token> {
        self.named.get(location).cloned()
    }

    fn tokens(&self, locations: &[MessageLocation]) -> Vec<Token> {
        locations.iter().filter_map(|location| self.named.get(location).cloned()).collect()
    }

    /// Records a message that was seen.
    ///
    /// # Errors
    /// Fails if the UID already identified another message (RFC 9051 §2.3.1.1).
    pub fn observed(&mut self, location: MessageLocation, token: &str) -> Result<(), String> {
        let known = self.named.entry(location.clone()).or_insert_with(|| token.to_owned());
        if known == token {
            Ok(())
        } else {
            Err(format!("{location:?} identifies {token}, but earlier identified {known}"))
        }
    }

    /// Verifies the content of a message.
    ///
    /// # Errors
    /// Fails if it differs from what was sent.
    pub fn content(&self, token: &str, bytes: &[u8]) -> Result<(), String> {
        let Some(sent) = self.sent.get(token) else {
            return Err(format!("{token} was never sent"));
        };
        if sent.content == BlobId::of(bytes) {
            Ok(())
        } else {
            Err(format!("{token} differs from what was sent: {} bytes", bytes.len()))
        }
    }

    /// Records the UIDVALIDITY of a mailbox.
    ///
    /// # Errors
    /// Fails if it changed (docs/internals/invariants.md, 5).
    pub fn uid_validity(&mut self, mailbox: &'static str, validity: u32) -> Result<(), String> {
        let known = *self.uid_validity.entry(mailbox).or_insert(validity);
        if known == validity {
            Ok(())
        } else {
            Err(format!("UIDVALIDITY of {mailbox} changed from {known} to {validity}"))
        }
    }

    /// Returns the highest UID that was acknowledged in a mailbox, or 0.
    pub(crate) fn highest(&self, mailbox: &'static str) -> u32 {
        self.highest.get(mailbox).copied().unwrap_or_default()
    }

    /// Compares the final copy counts with the expected ones and returns the discrepancies.
    pub fn compare(&self, there: &BTreeMap<Token, usize>) -> Vec<String> {
        let wrong = self.sent.iter().filter_map(|(token, sent)| {
            let found = there.get(token).copied().unwrap_or_default();
            let least = if sent.may_be_gone { 0 } else { sent.least };
            let fits = (least..=sent.most).contains(&found);
            (!fits).then(|| format!("{found} copies of {token}, expected {least} to {}", sent.most))
        });
        let strange = there.keys().filter(|token| !self.sent.contains_key(*token));
        wrong.chain(strange.map(|token| format!("{token} was never sent"))).collect()
    }
}
