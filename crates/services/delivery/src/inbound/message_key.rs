//! Recognises a message that reaches an account again.

use mail_message::entity::fields_named;
use mailstore::StoreError;
use mailstore::ports::{MessageKey, Overlap};

use crate::incoming::Incoming;

/// Size of one read of a message.
const READ_BYTES: u32 = 1024 * 1024;

/// Returns the key of a message: a hash of its sender and of all that follows the trace of LMTP. The MTA's own `Received` field,
/// with its queue ID, tells a retry from a message that was sent again. Without one, each transaction is a message of its own.
pub(super) async fn message_key(incoming: &Incoming<'_>) -> Result<MessageKey, StoreError> {
    if let Overlap::FromTeam(key) = incoming.envelope.overlap {
        return Ok(key);
    }
    let begin = incoming.bytes(0, READ_BYTES).await?;
    let mut trace = fields_named(&begin, "Received");
    let (Some(own), Some(_)) = (trace.next(), trace.next()) else {
        return Ok(MessageKey(incoming.envelope.transaction));
    };
    let own = own.raw();
    let end = begin.windows(own.len()).position(|field| field == own).map_or(0, |start| start + own.len());
    let mut hasher = blake3::Hasher::new();
    hasher.update(incoming.envelope.sender.as_bytes()).update(b"\0").update(&begin.slice(end..));
    for offset in (READ_BYTES..incoming.content.size).step_by(READ_BYTES as usize) {
        hasher.update(&incoming.bytes(offset, READ_BYTES).await?);
    }
    let mut key = [0; 16];
    hasher.finalize_xof().fill(&mut key);
    Ok(MessageKey(key))
}
