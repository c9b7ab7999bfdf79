//! Reads the messages of pipelined RETR and TOP commands with one storage call (RFC 2449 §6.6).
//!
//! Only commands that have already arrived are served, so each gets a state that the storage had, and authorised, after it was sent.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use line_protocol::Connection;
use mailstore::small_read::{BYTES_MAX, MESSAGES_MAX};
use mailstore::{StoreError, Uid};

use crate::command::Command;
use crate::inbox::{Content, Inbox};
use crate::maildrop::{Maildrop, Message};

/// How much TOP reads ahead for a header. A longer one takes another call.
const HEADER_BYTES: u32 = 8 * 1024;
/// How much TOP reads ahead for each line of the body.
const LINE_BYTES: u32 = 80;
/// A client that has kept the session waiting for longer has its access checked again.
const CLIENT_WAIT_MAX: Duration = Duration::from_secs(1);

/// What has been read for the next RETR and TOP commands.
#[derive(Default)]
pub(crate) struct ReadAhead {
    /// The message of each command, in order, with its beginning if the storage had that at hand.
    beginnings: VecDeque<(Uid, Option<Bytes>)>,
    /// How long the connection had waited for its client when they were read.
    waited: Duration,
}

impl ReadAhead {
    /// Starts reading the message of the current command, which wants these `lines` of its body, or all.
    pub(crate) async fn read(
        &mut self,
        inbox: &Inbox,
        maildrop: &Maildrop,
        message: &Message,
        lines: Option<u32>,
        connection: &mut Connection,
    ) -> Result<Content, StoreError> {
        let waited = connection.waited().saturating_sub(self.waited);
        if waited > CLIENT_WAIT_MAX && !self.beginnings.is_empty() {
            tracing::debug!(
                ?waited,
                "the client is slow; authorising its pipelined RETR and TOP commands again"
            );
            self.beginnings.clear();
        }
        if self.beginnings.is_empty() {
            let uids = adjacent(maildrop, message, lines, connection.unread());
            // A lone TOP gains too, because it needs only the beginning.
            if uids.len() > 1 || lines.is_some() {
                let wanted = uids.iter().copied().collect();
                let found = inbox.beginnings(maildrop.mailbox, wanted, length_for(lines)).await?;
                connection.set_pending_bytes(found.values().map(Bytes::len).sum());
                self.beginnings = uids.into_iter().map(|uid| (uid, found.get(&uid).cloned())).collect();
                self.waited = connection.waited();
            }
        }
        let next = self.beginnings.pop_front();
        debug_assert!(next.as_ref().is_none_or(|(uid, _)| *uid == message.uid));
        if self.beginnings.is_empty() {
            // An idle session holds no buffer.
            self.beginnings = VecDeque::new();
        }
        match next {
            Some((uid, Some(beginning))) if uid == message.uid => {
                Ok(inbox.resume(maildrop.mailbox, message, beginning))
            }
            _ => inbox.read(maildrop.mailbox, message.uid).await,
        }
    }
}

/// Returns how much of a message a command probably needs.
fn length_for(lines: Option<u32>) -> u32 {
    lines.map_or(u32::MAX, |lines| lines.saturating_mul(LINE_BYTES).saturating_add(HEADER_BYTES))
}

/// Returns the messages of the current command and of the like ones in `input`, as far as one response holds them. DELE may come
/// between those, since it changes nothing in the storage before QUIT.
fn adjacent(maildrop: &Maildrop, current: &Message, lines: Option<u32>, mut input: &[u8]) -> Vec<Uid> {
    let bytes_of = |message: &Message| u64::from(message.size.min(length_for(lines)));
    let mut uids = vec![current.uid];
    let mut bytes = bytes_of(current);
    let mut deleted = Vec::new();
    while (uids.len().max(deleted.len()) as u64) < MESSAGES_MAX
        && let Some(line) = listener::take_line(&mut input)
    {
        let number = match Command::parse(&line) {
            Ok(Command::Dele(number)) => {
                deleted.push(number);
                continue;
            }
            Ok(Command::Retr(number)) if lines.is_none() => number,
            Ok(Command::Top { message, lines: wanted }) if lines == Some(wanted) => message,
            _ => break,
        };
        let Some(message) = maildrop.get(number) else { break };
        bytes += bytes_of(message);
        if deleted.contains(&number) || bytes > u64::from(BYTES_MAX) {
            break;
        }
        uids.push(message.uid);
    }
    uids
}
