//! Updates of the index of Emails.

use super::field::{bytes_of, fixed};
use super::proto;
use crate::emails::State;
use crate::emails::index::{Change, IndexUpdate, IndexedEmail, IndexedMailbox, Stamp};
use crate::error::DecodeError;
use crate::ids::MailboxId;
use crate::message::{EmailId, ThreadId};

impl From<&IndexUpdate> for proto::IndexUpdate {
    fn from(update: &IndexUpdate) -> Self {
        let emails = update.emails.iter().map(|email| proto::IndexedEmail {
            id: bytes_of(&email.id.0),
            thread: bytes_of(&email.stamp.thread.0),
            has_attachment: email.stamp.has_attachment,
            digest: email.digest,
        });
        let mailboxes = update.mailboxes.iter().map(|mailbox| proto::IndexedMailbox {
            id: mailbox.id.0,
            digest: mailbox.digest,
            counts_digest: mailbox.counts_digest,
        });
        Self {
            version: update.version.0,
            upload_key: update.upload_key.map(|key| bytes_of(&key)),
            emails: emails.collect(),
            removed: update.removed.iter().map(|id| bytes_of(&id.0)).collect(),
            mailboxes: mailboxes.collect(),
            changes: update.changes.iter().flat_map(|change| change.to_bytes()).collect(),
        }
    }
}

impl TryFrom<proto::IndexUpdate> for IndexUpdate {
    type Error = DecodeError;

    fn try_from(wire: proto::IndexUpdate) -> Result<Self, DecodeError> {
        let emails = wire.emails.iter().map(|email| {
            let stamp = Stamp {
                thread: ThreadId(fixed(&email.thread, "thread id")?),
                has_attachment: email.has_attachment,
            };
            let id = EmailId(fixed(&email.id, "email id")?);
            let digest = email.digest;
            Ok(IndexedEmail { id, stamp, digest })
        });
        let mailboxes = wire.mailboxes.iter().map(|mailbox| IndexedMailbox {
            id: MailboxId(mailbox.id),
            digest: mailbox.digest,
            counts_digest: mailbox.counts_digest,
        });
        let removed = wire.removed.iter().map(|id| fixed(id, "email id").map(EmailId));
        let changes = wire.changes.chunks(Change::BYTES).map(Change::from_bytes);
        Ok(Self {
            version: State(wire.version),
            upload_key: wire.upload_key.map(|key| fixed(&key, "upload key")).transpose()?,
            emails: emails.collect::<Result<_, DecodeError>>()?,
            removed: removed.collect::<Result<_, _>>()?,
            mailboxes: mailboxes.collect(),
            changes: changes.collect::<Option<_>>().ok_or(DecodeError::Invalid("change"))?,
        })
    }
}
