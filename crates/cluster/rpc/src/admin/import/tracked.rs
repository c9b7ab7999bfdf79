//! Protobuf conversions for tracked imports and their status.

use mailstore::import::tracked::{
    ImportOrigin, ImportStatus, ImportStep, OriginRecord, TrackedImport, UidMap, UidRun,
};
use mailstore::limits::IMPORT_MESSAGES_MAX;
use mailstore::ports::AccountSelector;
use mailstore::{DecodeError, MailboxId, UidValidity};
use proto_convert::{Format, decode, encode, messages};

use crate::generated::admin as proto;
use crate::generated::admin::import_step_request::Step;
use crate::wire::{Required, Wire, required};

/// Maximum number of UIDs in one UID map of a status. Bounds the memory that decoding a response can allocate.
const STATUS_UIDS_MAX: usize = 1 << 26;

messages! {
    ImportOrigin => ImportOrigin { source, mailbox, uid_validity };
    // Importers of 0.6.0 read `tracking`.
    ImportStatus => ImportStatusResponse {
        has_undelete => undelete, message_bytes_max, is_in_use => in_use, origins, untracked, rights, annotations; tracking: true,
    };
    OriginRecord => OriginRecord { mailbox, origin as Required, uids as Runs<STATUS_UIDS_MAX> };
    (UidValidity, UidMap) [(uid_validity, uids)] => UntrackedImport { uid_validity, uids as Runs<STATUS_UIDS_MAX> };
}

/// A map of at most `UIDS_MAX` UIDs, sent as runs of consecutive ones.
struct Runs<const UIDS_MAX: usize>;

impl<const UIDS_MAX: usize> Format<UidMap, Vec<proto::UidRun>> for Runs<UIDS_MAX> {
    fn encode(map: &UidMap) -> Vec<proto::UidRun> {
        let run = |UidRun { source, local, count }| proto::UidRun { source, local, count };
        UidRun::of(map).into_iter().map(run).collect()
    }

    fn decode(runs: Vec<proto::UidRun>, _: &'static str) -> Result<UidMap, DecodeError> {
        let run = |proto::UidRun { source, local, count }| UidRun { source, local, count };
        UidRun::expand(runs.into_iter().map(run), UIDS_MAX)
    }
}

/// Messages are streamed instead, so their request has no step.
impl<M> Wire<proto::ImportStepRequest> for (AccountSelector, TrackedImport<M>) {
    fn to_wire(&self) -> proto::ImportStepRequest {
        let (account, import) = self;
        let step = match &import.step {
            ImportStep::Messages { .. } => None,
            ImportStep::Open(mailbox) => Some(Step::Open((account.clone(), mailbox.clone()).to_wire())),
            ImportStep::Link { mailbox, uids } => {
                Some(Step::Link(encode!(ImportLink { mailbox, uids as Runs<IMPORT_MESSAGES_MAX> })))
            }
            ImportStep::Changes { mailbox, flags, gone } => {
                Some(Step::Changes(encode!(ImportChangesRequest { account, mailbox, flags, gone })))
            }
            ImportStep::Finish { mailbox, uid_next, highest_modseq } => {
                Some(Step::Finish(encode!(ImportFinish { mailbox, uid_next, highest_modseq })))
            }
            ImportStep::Unlink { mailbox, uids } => {
                Some(Step::Unlink(encode!(ImportUnlink { mailbox, uids })))
            }
            ImportStep::Retire { mailbox } => Some(Step::Retire(mailbox.0)),
        };
        proto::ImportStepRequest {
            account: account.to_wire(),
            origin: Some(import.origin.to_wire()),
            force: import.force,
            step,
        }
    }

    fn from_wire(wire: proto::ImportStepRequest) -> Result<Self, DecodeError> {
        let account = AccountSelector::from_wire(wire.account)?;
        let step = match wire.step.ok_or(DecodeError::Missing("step"))? {
            Step::Open(mut open) => {
                // The request names the account, so the step need not repeat it.
                open.account = account.to_wire();
                let (_, mailbox): (AccountSelector, _) = Wire::from_wire(open)?;
                ImportStep::Open(mailbox)
            }
            Step::Link(link) => {
                decode!(link => ImportLink { mailbox, uids as Runs<IMPORT_MESSAGES_MAX> });
                ImportStep::Link { mailbox, uids }
            }
            Step::Changes(changes) => ImportStep::Changes {
                mailbox: MailboxId(changes.mailbox),
                flags: Wire::from_wire(changes.flags)?,
                gone: Wire::from_wire(changes.gone)?,
            },
            Step::Finish(finish) => {
                decode!(finish => ImportFinish { mailbox, uid_next, highest_modseq });
                ImportStep::Finish { mailbox, uid_next, highest_modseq }
            }
            Step::Unlink(unlink) => {
                decode!(unlink => ImportUnlink { mailbox, uids });
                ImportStep::Unlink { mailbox, uids }
            }
            Step::Retire(mailbox) => ImportStep::Retire { mailbox: MailboxId(mailbox) },
        };
        let import =
            TrackedImport { force: wire.force, ..TrackedImport::new(required(wire.origin, "origin")?, step) };
        Ok((account, import))
    }
}
