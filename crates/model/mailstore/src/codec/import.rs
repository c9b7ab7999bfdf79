//! Import commands and replies.

use proto_convert::{Format, messages, oneofs};

use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::flags::NamedFlags;
use crate::ids::Uid;
use crate::import::tracked::{ImportOrigin, ImportStep, TrackedImport, UidMap, UidRun};
use crate::import::{ImportCommand, ImportReply, ImportedMailbox, ImportedMessage, Uidl};
use crate::limits::IMPORT_MESSAGES_MAX;
use crate::script::Script;
use crate::undelete::SelfServicePolicy;

messages! {
    ImportedMailbox => ImportedMailbox { name, special_use, subscribed, uid_validity, uid_next, highest_modseq };
    ImportedMessage => ImportedMessage { message as Required, uid, saved, uidl, joined_thread };
    (Uid, NamedFlags) [(uid, flags)] => ImportedFlags { uid, flags as Required };
    (Uid, Uidl) [(uid, uidl)] => NamedMessage { uid, uidl as Required };
    Script => ImportedScript { name, content };
    ImportReply => Imported {
        mailbox, uid_validity, preserves_uids => keeps_numbers, uid_next, imported as Required, keywords_dropped,
    };
    TrackedImport => TrackedImport { step, origin as Required, force, undelete };
    ImportOrigin => ImportOrigin { source, mailbox, uid_validity };
    SelfServicePolicy => ImportUndelete { mailbox => shown_in, purge };
    UidRun => UidRun { source, local, count };
}

oneofs! {
    ImportCommand => import_command::Kind in ImportCommand.kind, "import" {
        Mailbox(mailbox) => Mailbox(mailbox),
        Messages => Messages(ImportedMessages { mailbox, messages }),
        Changes => Changes(ImportedChanges { mailbox, flags, gone as Required }),
        Script(script) => Script(script),
        WithheldScript(script) => WithheldScript(script),
        Tracked(import) => Tracked(import),
    };
    ImportStep<ImportedMessage> => tracked_import::Step, "import step" {
        Open(mailbox) => Open(mailbox),
        Messages => Messages(ImportedMessages { mailbox, messages }),
        Link => Link(ImportLink { mailbox, uids as UidRuns<IMPORT_MESSAGES_MAX> }),
        Changes => Changes(ImportedChanges { mailbox, flags, gone as Required }),
        Finish => Finish(ImportFinish { mailbox, uid_next, highest_modseq }),
        Unlink => Unlink(ImportUnlink { mailbox, uids as Required }),
        Retire { mailbox } => Retire(mailbox),
    };
}

/// A map of at most `MAX` UIDs, as runs.
pub struct UidRuns<const MAX: usize>;

impl<const MAX: usize> Format<UidMap, Vec<proto::UidRun>> for UidRuns<MAX> {
    fn encode(map: &UidMap) -> Vec<proto::UidRun> {
        UidRun::of(map).to_wire()
    }

    fn decode(runs: Vec<proto::UidRun>, _: &'static str) -> Result<UidMap, DecodeError> {
        UidRun::expand(Vec::<UidRun>::from_wire(runs)?, MAX)
    }
}

impl Wire<proto::Uidl> for Uidl {
    fn to_wire(&self) -> proto::Uidl {
        proto::Uidl { text: self.as_str().to_owned(), place: self.position(), pinned: self.is_pinned() }
    }

    fn from_wire(wire: proto::Uidl) -> Result<Self, DecodeError> {
        let named = Self::parse(&wire.text).ok_or(DecodeError::Invalid("UIDL"))?;
        let named = if wire.pinned { named.pinned() } else { named };
        Ok(match wire.place {
            Some(place) => named.at(place),
            None => named,
        })
    }
}
