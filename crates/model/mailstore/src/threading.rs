//! Joins a new message to the thread of the one that it answers.
//!
//! A thread is named after the first message in References, but many programs send only the last ones. An
//! account that uses JMAP therefore remembers the threads of its recent Message-IDs. Existing messages never change threads.
//!
//! The account also remembers the first subject of each thread. A message with another one begins a new thread
//! (RFC 8621 §3).

use crate::command::{Command, MessageCommand};
use crate::imapsieve_event::ImapSieveCommand;
use crate::message::{EmailId, NewMessage, ThreadId};

/// Maximum ancestors of a message that are looked up.
pub const ANCESTORS_MAX: usize = 8;

/// What the header of a new message says. Each Message-ID is given as the thread that it would name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lineage {
    /// The message.
    pub email: EmailId,
    /// The thread that the message's header alone gives.
    pub thread: ThreadId,
    /// The message's own Message-ID.
    pub own: Option<ThreadId>,
    /// The message's ancestors, the nearest first.
    pub ancestors: Vec<ThreadId>,
    /// The hash of the message's subject without prefixes, unless that is empty.
    pub topic: Option<ThreadId>,
}

impl ThreadId {
    /// Derives an ID from this one and a topic. No Message-ID names it.
    #[must_use]
    pub fn about(self, topic: &[u8]) -> Self {
        let mut id = [0; 12];
        blake3::Hasher::new().update(b"topic ").update(&self.0).update(topic).finalize_xof().fill(&mut id);
        Self(id)
    }
}

impl Command {
    /// Returns the messages that a client or a delivery adds by this command.
    #[must_use]
    pub fn arrivals(&self) -> Vec<&NewMessage> {
        let delivery = match self.without_context() {
            Self::Message(MessageCommand::Append { messages, .. }) => return messages.iter().collect(),
            Self::Message(MessageCommand::Replace { message, .. }) => return vec![message],
            Self::Emails(command) => return command.edits.create.iter().map(|new| &new.message).collect(),
            Self::Message(MessageCommand::Deliver(delivery)) => delivery,
            Self::ImapSieveEvent(ImapSieveCommand::ScriptDecision(decision)) => &decision.delivery,
            _ => return Vec::new(),
        };
        delivery.copies.iter().map(|copy| &copy.message).collect()
    }
}
