//! The blobs that a command references for the first time.
//!
//! A blob that is missing here would not be encrypted, replicated or backed up, so the commands that can carry one are matched
//! without wildcards.

#![deny(clippy::wildcard_enum_match_arm)]

use super::{Command, MessageCommand, NewDelivery};
use crate::emails::edit::EditCommand;
use crate::fallback::Fallback;
use crate::ids::BlobId;
use crate::imapsieve_event::ImapSieveCommand;
use crate::import::ImportCommand;
use crate::import::tracked::{ImportStep, TrackedImport};
use crate::message::DeliveryContent;
use crate::message::NewMessage;
use crate::outgoing::{OutgoingCommand, OutgoingMail};
use crate::transfer::TransferCommand;

impl Command {
    /// Returns the blobs that the command adds to the account's group or queues for sending.
    #[must_use]
    pub fn new_blobs(&self) -> Vec<BlobId> {
        match self.without_context() {
            Self::Message(command) => command.new_blobs().collect(),
            Self::Emails(command) => {
                let created = command.edits.create.iter().map(|new| new.message.blob);
                created.chain(command.outgoing.iter().flat_map(OutgoingMail::blobs)).collect()
            }
            Self::Import(command) => command.new_blobs().collect(),
            Self::Outgoing(command) => command.new_blobs().collect(),
            Self::ImapSieveEvent(ImapSieveCommand::ScriptDecision(review)) => {
                review.delivery.blobs().collect()
            }
            Self::Transfer(TransferCommand::Receive { payload, .. }) => {
                payload.messages.iter().map(|message| message.blob).collect()
            }
            Self::Transfer(
                TransferCommand::Begin(_)
                | TransferCommand::Refuse { .. }
                | TransferCommand::Settle { .. }
                | TransferCommand::RecordSharing(_)
                | TransferCommand::SharingAcknowledged { .. }
                | TransferCommand::RemoveGrantee(_),
            )
            | Self::ImapSieveEvent(ImapSieveCommand::Trigger(..) | ImapSieveCommand::Settle { .. })
            | Self::Address(_)
            | Self::Domain(_)
            | Self::Account(_)
            | Self::Mailbox(_)
            | Self::Script(_)
            | Self::Undelete(_)
            | Self::Slots(_)
            | Self::Rows(_) => Vec::new(),
        }
    }

    /// Returns the blobs that must be on a quorum before the command is proposed: the [new ones](Self::new_blobs), and those of a
    /// pack, which are not mail to be encrypted or backed up.
    #[must_use]
    pub fn stored_blobs(&self) -> Vec<BlobId> {
        let mut blobs = self.new_blobs();
        blobs.extend(self.properties().pack_blobs);
        blobs
    }

    /// Returns mutable references to the ids of [`new_blobs`](Self::new_blobs), for callers that store the content in
    /// another form.
    pub fn new_blobs_mut(&mut self) -> Vec<&mut BlobId> {
        match self {
            Self::Message(MessageCommand::Append { messages, .. }) => {
                messages.iter_mut().map(|message| &mut message.blob).collect()
            }
            Self::Message(MessageCommand::Replace { message, .. }) => vec![&mut message.blob],
            Self::Message(MessageCommand::Deliver(delivery)) => of_delivery(delivery),
            Self::Import(
                ImportCommand::Messages { messages, .. }
                | ImportCommand::Tracked(TrackedImport { step: ImportStep::Messages { messages, .. }, .. }),
            ) => messages.iter_mut().map(|imported| &mut imported.message.blob).collect(),
            Self::Emails(command) => of_edits(command),
            Self::Outgoing(command) => of_outgoing(command),
            Self::ImapSieveEvent(ImapSieveCommand::ScriptDecision(review)) => {
                of_delivery(&mut review.delivery)
            }
            Self::ImapSieveEvent(ImapSieveCommand::Trigger(_, command)) => command.new_blobs_mut(),
            Self::Transfer(TransferCommand::Receive { payload, .. }) => {
                payload.messages.iter_mut().map(|sent| &mut sent.blob).collect()
            }
            Self::Message(
                MessageCommand::Store { .. }
                | MessageCommand::StoreBatch { .. }
                | MessageCommand::Copy { .. }
                | MessageCommand::Move { .. }
                | MessageCommand::Expunge { .. }
                | MessageCommand::Expire(_)
                | MessageCommand::ClaimRecent { .. }
                | MessageCommand::PinUidls { .. }
                | MessageCommand::RefreshVirtual(_),
            )
            | Self::Import(
                ImportCommand::Mailbox(_)
                | ImportCommand::Changes { .. }
                | ImportCommand::Script(_)
                | ImportCommand::WithheldScript(_)
                | ImportCommand::Tracked(TrackedImport {
                    step:
                        ImportStep::Open(_)
                        | ImportStep::Link { .. }
                        | ImportStep::Unlink { .. }
                        | ImportStep::Changes { .. }
                        | ImportStep::Finish { .. }
                        | ImportStep::Retire { .. },
                    ..
                }),
            )
            | Self::ImapSieveEvent(ImapSieveCommand::Settle { .. })
            | Self::Transfer(
                TransferCommand::Begin(_)
                | TransferCommand::Refuse { .. }
                | TransferCommand::Settle { .. }
                | TransferCommand::RecordSharing(_)
                | TransferCommand::SharingAcknowledged { .. }
                | TransferCommand::RemoveGrantee(_),
            )
            | Self::Address(_)
            | Self::Domain(_)
            | Self::Account(_)
            | Self::Mailbox(_)
            | Self::Script(_)
            | Self::Undelete(_)
            | Self::Slots(_)
            | Self::Rows(_) => Vec::new(),
        }
    }
}

fn of_delivery(delivery: &mut NewDelivery) -> Vec<&mut BlobId> {
    let copies = delivery.copies.iter_mut().map(|copy| &mut copy.message.blob);
    let shared = delivery.shared_copies.iter_mut();
    let shared = shared.flat_map(|shared| [Some(&mut shared.copy.message.blob), shared.fallback.blob_mut()]);
    copies.chain(delivery.outgoing.iter_mut().flat_map(of_mail)).chain(shared.flatten()).collect()
}

fn of_edits(command: &mut EditCommand) -> Vec<&mut BlobId> {
    let created = command.edits.create.iter_mut().map(|new| &mut new.message.blob);
    created.chain(command.outgoing.iter_mut().flat_map(of_mail)).collect()
}

fn of_outgoing(command: &mut OutgoingCommand) -> Vec<&mut BlobId> {
    match command {
        OutgoingCommand::Requeue { mail, .. } | OutgoingCommand::Salvage { mail, .. } => {
            of_mail(mail).collect()
        }
        OutgoingCommand::Settle { report, .. } => report.iter_mut().flat_map(|mail| of_mail(mail)).collect(),
        OutgoingCommand::RecordAttempt { .. }
        | OutgoingCommand::Retry(_)
        | OutgoingCommand::Submission(_) => Vec::new(),
    }
}

fn of_mail(mail: &mut OutgoingMail) -> impl Iterator<Item = &mut BlobId> {
    let content = match &mut mail.content {
        DeliveryContent::Stored(stored) => Some(&mut stored.blob),
        DeliveryContent::Inline(_) => None,
    };
    let original = mail.fallback.as_deref_mut().and_then(Fallback::blob_mut);
    content.into_iter().chain(original)
}

impl MessageCommand {
    /// Returns the blobs of the messages that the command adds or queues for sending.
    pub fn new_blobs(&self) -> impl Iterator<Item = BlobId> {
        let (messages, delivery): (&[NewMessage], Option<&NewDelivery>) = match self {
            Self::Append { messages, .. } => (messages, None),
            Self::Deliver(delivery) => (&[], Some(delivery)),
            Self::Replace { message, .. } => (std::slice::from_ref(message), None),
            Self::Store { .. }
            | Self::StoreBatch { .. }
            | Self::Copy { .. }
            | Self::Move { .. }
            | Self::Expunge { .. }
            | Self::Expire(_)
            | Self::ClaimRecent { .. }
            | Self::PinUidls { .. }
            | Self::RefreshVirtual(_) => (&[], None),
        };
        let messages = messages.iter().map(|message| message.blob);
        messages.chain(delivery.into_iter().flat_map(|delivery| delivery.blobs()))
    }
}
