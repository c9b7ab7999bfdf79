//! Imports that record where each message came from.

use super::field::{all, each, name, optional_uid, required, uid_validity};
use super::proto;
use crate::error::DecodeError;
use crate::ids::{MailboxId, ModSeq, Uid};
use crate::import::tracked::{ImportOrigin, ImportStep, SourceId, TrackedImport, UidMap, UidRun};
use crate::limits::IMPORT_MESSAGES_MAX;
use crate::undelete::SelfServicePolicy;
use proto::tracked_import::Step;

impl From<&TrackedImport> for proto::TrackedImport {
    fn from(import: &TrackedImport) -> Self {
        let step = match &import.step {
            ImportStep::Open(mailbox) => Step::Open(mailbox.into()),
            ImportStep::Messages { mailbox, messages } => {
                Step::Messages(proto::ImportedMessages { mailbox: mailbox.0, messages: all(messages) })
            }
            ImportStep::Link { mailbox, uids } => {
                Step::Link(proto::ImportLink { mailbox: mailbox.0, uids: encode_runs(uids) })
            }
            ImportStep::Changes { mailbox, flags, gone } => Step::Changes(proto::ImportedChanges {
                mailbox: mailbox.0,
                flags: all(flags),
                gone: Some(gone.into()),
            }),
            ImportStep::Finish { mailbox, uid_next, highest_modseq } => Step::Finish(proto::ImportFinish {
                mailbox: mailbox.0,
                uid_next: uid_next.map(Uid::get),
                highest_modseq: highest_modseq.0,
            }),
            ImportStep::Unlink { mailbox, uids } => {
                Step::Unlink(proto::ImportUnlink { mailbox: mailbox.0, uids: Some(uids.into()) })
            }
            ImportStep::Retire { mailbox } => Step::Retire(mailbox.0),
        };
        Self {
            origin: Some((&import.origin).into()),
            step: Some(step),
            force: import.force,
            undelete: import.undelete.as_ref().map(|service| proto::ImportUndelete {
                shown_in: service.mailbox.as_ref().map(ToString::to_string),
                purge: service.purge,
            }),
        }
    }
}

impl TryFrom<proto::TrackedImport> for TrackedImport {
    type Error = DecodeError;

    fn try_from(import: proto::TrackedImport) -> Result<Self, DecodeError> {
        let step = match import.step.ok_or(DecodeError::Unknown("import step"))? {
            Step::Open(mailbox) => ImportStep::Open(mailbox.try_into()?),
            Step::Messages(messages) => ImportStep::Messages {
                mailbox: MailboxId(messages.mailbox),
                messages: each(messages.messages)?,
            },
            Step::Link(link) => ImportStep::Link {
                mailbox: MailboxId(link.mailbox),
                uids: decode_runs(&link.uids, IMPORT_MESSAGES_MAX)?,
            },
            Step::Changes(changes) => ImportStep::Changes {
                mailbox: MailboxId(changes.mailbox),
                flags: each(changes.flags)?,
                gone: required(changes.gone, "gone")?,
            },
            Step::Finish(finish) => ImportStep::Finish {
                mailbox: MailboxId(finish.mailbox),
                uid_next: optional_uid(finish.uid_next)?,
                highest_modseq: ModSeq(finish.highest_modseq),
            },
            Step::Unlink(unlink) => ImportStep::Unlink {
                mailbox: MailboxId(unlink.mailbox),
                uids: required(unlink.uids, "uids")?,
            },
            Step::Retire(mailbox) => ImportStep::Retire { mailbox: MailboxId(mailbox) },
        };
        let undelete = import.undelete.map(|undelete| {
            Ok::<_, DecodeError>(SelfServicePolicy {
                mailbox: undelete.shown_in.as_deref().map(name).transpose()?,
                purge: undelete.purge,
            })
        });
        Ok(Self {
            origin: required(import.origin, "origin")?,
            step,
            force: import.force,
            undelete: undelete.transpose()?,
        })
    }
}

impl From<&ImportOrigin> for proto::ImportOrigin {
    fn from(origin: &ImportOrigin) -> Self {
        Self {
            source: origin.source.0.to_vec().into(),
            mailbox: origin.mailbox.to_string(),
            uid_validity: origin.uid_validity.get(),
        }
    }
}

impl TryFrom<proto::ImportOrigin> for ImportOrigin {
    type Error = DecodeError;

    fn try_from(origin: proto::ImportOrigin) -> Result<Self, DecodeError> {
        let source = origin.source.as_ref().try_into();
        Ok(Self {
            source: SourceId(source.map_err(|_| DecodeError::Invalid("source id"))?),
            mailbox: name(&origin.mailbox)?,
            uid_validity: uid_validity(origin.uid_validity)?,
        })
    }
}

pub fn encode_runs(map: &UidMap) -> Vec<proto::UidRun> {
    let run = |UidRun { source, local, count }| proto::UidRun { source, local, count };
    UidRun::of(map).into_iter().map(run).collect()
}

pub fn decode_runs(runs: &[proto::UidRun], max: usize) -> Result<UidMap, DecodeError> {
    let run = |&proto::UidRun { source, local, count }| UidRun { source, local, count };
    UidRun::expand(runs.iter().map(run), max)
}
