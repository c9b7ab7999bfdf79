//! Mail transactions, run sequentially on one connection.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::StoreError;
use mailstore::outgoing::OutgoingRecipient;
use mailstore::ports::BoxStream;

use crate::client::Protocol;
use crate::dot_stuffing::DotStuffer;
use crate::envelope::{Envelope, rcpt};
use crate::error::SmarthostError;
use crate::port::{Connection, Message, RecipientResult, Refusal, RefusalStage};
use crate::reply::Reply;
use crate::session::SmtpSession;

/// Timeouts for DATA, for each chunk of the message, and for the final reply (RFC 5321 §4.5.3.2).
const DATA_TIMEOUT: Duration = Duration::from_secs(2 * 60);
const CHUNK_TIMEOUT: Duration = Duration::from_secs(3 * 60);
const END_OF_DATA_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Timeout for the RSET probe. Beyond that, opening a new connection is faster.
const RSET_TIMEOUT: Duration = Duration::from_secs(20);

/// A connection whose session setup is complete.
pub(crate) struct SmtpConnection {
    protocol: Protocol,
    session: SmtpSession,
    /// Whether the server is waiting for the rest of a message, and would read any command as message data.
    is_in_message: bool,
}

impl SmtpConnection {
    pub(crate) fn new(protocol: Protocol, session: SmtpSession) -> Self {
        Self { protocol, session, is_in_message: false }
    }

    /// Checks whether the server accepts a recipient.
    pub(crate) async fn check_recipient(
        mut self,
        recipient: &str,
    ) -> Result<RecipientResult, SmarthostError> {
        let recipient =
            OutgoingRecipient { address: recipient.to_owned(), reports: None, original: None, account: None };
        let command = match rcpt(self.protocol, &self.session.offers, &recipient) {
            Ok(command) => command,
            Err(refusal) => return Ok(RecipientResult::Refused(refusal)),
        };
        // Use the null sender, as a DSN would, which servers must not reject (RFC 5321 §4.5.5).
        let replies = self.session.request_all(&["MAIL FROM:<>", &command]).await?;
        self.session.quit().await;
        let [sender, reply] = replies.as_slice() else {
            return Err(SmarthostError::Malformed);
        };
        Ok(if sender.is_positive() {
            let taken = RecipientResult::Accepted { reports: false };
            RecipientResult::of(reply, RefusalStage::Envelope, &taken)
        } else {
            // A rejected sender says nothing about the recipient.
            RecipientResult::Deferred(Refusal::of(sender, RefusalStage::Envelope))
        })
    }

    /// Sends DATA and the content. Returns one result for each accepted recipient.
    async fn send_content(
        &mut self,
        mut content: BoxStream<Result<Bytes, StoreError>>,
        taken: &[RecipientResult],
    ) -> Result<Vec<RecipientResult>, SmarthostError> {
        let reply = self.session.request_with_timeout(DATA_TIMEOUT, "DATA").await?;
        let for_all = |reply: &Reply| -> Vec<RecipientResult> {
            let answers = taken.iter().map(|taken| RecipientResult::of(reply, RefusalStage::Data, taken));
            answers.collect()
        };
        if reply.is_positive() {
            // RFC 5321 §4.3.2 allows no 2xx here, and the server has not received the message. What it expects next is
            // unknown, so the connection is not reused.
            self.is_in_message = true;
            return Err(SmarthostError::Malformed);
        }
        if reply.code != 354 {
            return Ok(for_all(&reply));
        }
        self.is_in_message = true;
        let has_8bitmime = self.session.offers.has("8BITMIME");
        let mut dots = DotStuffer::new();
        let mut output = Vec::new();
        while let Some(bytes) = content.next().await {
            let bytes = bytes.map_err(SmarthostError::Content)?;
            if !has_8bitmime && !bytes.is_ascii() {
                // RFC 6152 §3. Sending it would require re-encoding, which would break its signatures.
                return Ok(vec![RecipientResult::Refused(Refusal::local("5.6.3")); taken.len()]);
            }
            output.clear();
            dots.write(&bytes, &mut output);
            self.session.write(&output, CHUNK_TIMEOUT).await?;
        }
        self.session.write(dots.end(), CHUNK_TIMEOUT).await?;
        let first = self.session.reply(END_OF_DATA_TIMEOUT).await?;
        let answers = match self.protocol {
            Protocol::Smtp => for_all(&first),
            Protocol::Lmtp => return Ok(self.read_lmtp_replies(&first, taken).await),
        };
        self.is_in_message = false;
        Ok(answers)
    }

    /// Reads the per-recipient LMTP replies (RFC 2033 §4.2). If the connection fails, the results received so far are
    /// kept, so that those recipients do not get the message twice.
    async fn read_lmtp_replies(&mut self, first: &Reply, taken: &[RecipientResult]) -> Vec<RecipientResult> {
        let mut answers = Vec::with_capacity(taken.len());
        for each in taken {
            let next = if answers.is_empty() {
                Ok(first.clone())
            } else {
                self.session.reply(END_OF_DATA_TIMEOUT).await
            };
            let Ok(reply) = next else {
                answers.resize(taken.len(), RecipientResult::Deferred(Refusal::local("4.4.2")));
                return answers;
            };
            answers.push(RecipientResult::of(&reply, RefusalStage::Data, each));
        }
        self.is_in_message = false;
        answers
    }
}

#[async_trait]
impl Connection for SmtpConnection {
    async fn is_ready(&mut self) -> bool {
        if self.is_in_message {
            return false;
        }
        // RSET also ends a transaction in which no recipient was accepted.
        let reply = self.session.request_with_timeout(RSET_TIMEOUT, "RSET").await;
        reply.is_ok_and(|reply| reply.is_positive())
    }

    fn message_bytes_max(&self) -> Option<u64> {
        self.session.offers.size_max()
    }

    async fn send(&mut self, message: Message<'_>) -> Result<Vec<RecipientResult>, SmarthostError> {
        let envelope = match Envelope::of(self.protocol, &self.session.offers, &message) {
            Ok(envelope) => envelope,
            Err(refusal) => {
                let recipients = message.mail.recipients.iter();
                return Ok(recipients.map(|_| RecipientResult::Refused(refusal.clone())).collect());
            }
        };
        let content = message.content;
        let writable = envelope.recipients.iter().flatten().map(String::as_str);
        let commands: Vec<&str> = std::iter::once(envelope.mail.as_str()).chain(writable).collect();
        // If no recipient address is usable, MAIL alone is harmless.
        let mut replies = self.session.request_all(&commands).await?.into_iter();
        let sender = replies.next().ok_or(SmarthostError::Malformed)?;
        let taken = RecipientResult::Accepted { reports: self.session.offers.has("DSN") };
        let mut answers = Vec::with_capacity(envelope.recipients.len());
        for recipient in envelope.recipients {
            answers.push(match recipient {
                Err(refusal) => RecipientResult::Refused(refusal),
                Ok(_) => {
                    let reply = replies.next().ok_or(SmarthostError::Malformed)?;
                    // If MAIL was rejected, the RCPT replies only report the missing sender.
                    let reply = if sender.is_positive() { &reply } else { &sender };
                    RecipientResult::of(reply, RefusalStage::Envelope, &taken)
                }
            });
        }
        let waiting = answers.iter().filter(|answer| **answer == taken);
        let waiting: Vec<RecipientResult> = waiting.cloned().collect();
        if !waiting.is_empty() {
            let outcomes = self.send_content(content, &waiting).await?;
            let slots = answers.iter_mut().filter(|answer| **answer == taken);
            slots.zip(outcomes).for_each(|(slot, outcome)| *slot = outcome);
        }
        Ok(answers)
    }

    async fn quit(self: Box<Self>) {
        if !self.is_in_message {
            self.session.quit().await;
        }
    }
}
