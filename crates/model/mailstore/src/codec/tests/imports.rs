//! Random import commands and replies.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::commands::new_message;
use super::scripts::script_name;
use super::values::*;
use crate::import::tracked::{ImportOrigin, ImportStep, SourceId, TrackedImport};
use crate::import::{ImportCommand, ImportReply, ImportedMailbox, ImportedMessage, Uidl};
use crate::script::Script;
use crate::undelete::SelfServicePolicy;

pub fn uidl() -> impl Strategy<Value = Uidl> {
    ("[!-~]{1,20}", option::of(any::<u32>())).prop_map(|(text, place)| {
        let uidl = Uidl::parse(&text).expect("printable");
        match place {
            Some(place) => uidl.at(place),
            None => uidl,
        }
    })
}

pub fn import_command() -> impl Strategy<Value = ImportCommand> {
    let numbers = (option::of(uid_validity()), option::of(uid()), modseq());
    let mailbox = (name(), special_use(), any::<bool>(), numbers);
    let mailbox = mailbox.prop_map(|(name, special_use, subscribed, numbers)| {
        let (uid_validity, uid_next, highest_modseq) = numbers;
        ImportCommand::Mailbox(ImportedMailbox {
            name,
            special_use,
            subscribed,
            uid_validity,
            uid_next,
            highest_modseq,
        })
    });
    let message = (new_message(), option::of(uid()), option::of(time()), option::of(uidl()));
    let message = message.prop_map(|(message, uid, saved, uidl)| ImportedMessage {
        joined_thread: saved.map(|_| crate::message::ThreadId([7; 12])),
        message,
        uid,
        saved,
        uidl,
    });
    let flags = vec((uid(), named_flags()), 0..3);
    let untracked = prop_oneof![
        mailbox,
        (mailbox_id(), vec(message, 0..3))
            .prop_map(|(mailbox, messages)| ImportCommand::Messages { mailbox, messages }),
        (mailbox_id(), flags, uid_set()).prop_map(|(mailbox, flags, gone)| ImportCommand::Changes {
            mailbox,
            flags,
            gone
        }),
        (script_name(), bytes()).prop_map(|(name, content)| ImportCommand::Script(Script { name, content })),
        (script_name(), bytes())
            .prop_map(|(name, content)| ImportCommand::WithheldScript(Script { name, content })),
    ];
    let origin = (any::<[u8; 16]>(), name(), uid_validity()).prop_map(|(source, mailbox, uid_validity)| {
        ImportOrigin { source: SourceId(source), mailbox, uid_validity }
    });
    let undelete =
        (option::of(name()), any::<bool>()).prop_map(|(mailbox, purge)| SelfServicePolicy { mailbox, purge });
    let tracking = option::of((origin, any::<bool>(), option::of(undelete), other_step()));
    (untracked.boxed(), tracking.boxed()).prop_map(|(command, tracking)| {
        let Some((origin, force, undelete, other)) = tracking else {
            return command;
        };
        let step = match command {
            ImportCommand::Mailbox(mailbox) => ImportStep::Open(mailbox),
            ImportCommand::Messages { mailbox, messages } => ImportStep::Messages { mailbox, messages },
            ImportCommand::Changes { mailbox, flags, gone } => ImportStep::Changes { mailbox, flags, gone },
            ImportCommand::Script(_) | ImportCommand::WithheldScript(_) | ImportCommand::Tracked(_) => other,
        };
        ImportCommand::Tracked(TrackedImport { origin, step, force, undelete })
    })
}

/// The steps that only tracked imports have.
fn other_step() -> impl Strategy<Value = ImportStep<ImportedMessage>> {
    let uids = proptest::collection::btree_map(uid(), uid(), 0..4);
    prop_oneof![
        (mailbox_id(), uids).prop_map(|(mailbox, uids)| ImportStep::Link { mailbox, uids }),
        (mailbox_id(), option::of(uid()), modseq()).prop_map(|(mailbox, uid_next, highest_modseq)| {
            ImportStep::Finish { mailbox, uid_next, highest_modseq }
        }),
        (mailbox_id(), uid_set()).prop_map(|(mailbox, uids)| ImportStep::Unlink { mailbox, uids }),
        mailbox_id().prop_map(|mailbox| ImportStep::Retire { mailbox }),
    ]
}

pub fn import_reply() -> impl Strategy<Value = ImportReply> {
    let counts = (any::<bool>(), any::<u32>());
    let parts = (mailbox_id(), uid_validity(), option::of(uid()), uid_set(), counts);
    parts.prop_map(|(mailbox, uid_validity, uid_next, imported, counts)| ImportReply {
        mailbox,
        uid_validity,
        preserves_uids: counts.0,
        uid_next,
        imported,
        keywords_dropped: counts.1,
    })
}
