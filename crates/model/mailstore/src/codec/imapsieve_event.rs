//! IMAPSIEVE commands.

use super::field::{required, uid};
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::ids::{MailboxId, ModSeq};
use crate::imapsieve_event::{
    ImapSieveCommand, ImapSieveContext, ImapSieveEventNumber, MessageDisposition, ScriptDecision,
};
use proto::command::Kind;

/// Encodes a command. An event context becomes a field next to the inner command.
pub(super) fn imapsieve_command(command: &ImapSieveCommand) -> proto::Command {
    use proto::occasion_change::Kind as Change;
    let change = match command {
        ImapSieveCommand::Trigger(context, command) => {
            return proto::Command { witness: Some(context.into()), ..(&**command).into() };
        }
        ImapSieveCommand::Settle { number, uids } => {
            Change::Settle(proto::SettleOccasion { number: number.0, uids: Some(uids.into()) })
        }
        ImapSieveCommand::ScriptDecision(review) => Change::Review((&**review).into()),
    };
    proto::Command {
        kind: Some(Kind::ChangeOccasion(proto::OccasionChange { kind: Some(change) })),
        witness: None,
    }
}

impl TryFrom<proto::OccasionChange> for ImapSieveCommand {
    type Error = DecodeError;

    fn try_from(change: proto::OccasionChange) -> Result<Self, DecodeError> {
        use proto::occasion_change::Kind as Change;
        Ok(match change.kind.ok_or(DecodeError::Unknown("IMAPSIEVE command"))? {
            Change::Settle(settle) => Self::Settle {
                number: ImapSieveEventNumber(settle.number),
                uids: required(settle.uids, "uids")?,
            },
            Change::Review(review) => Self::ScriptDecision(Box::new(review.try_into()?)),
        })
    }
}

messages! {
    ImapSieveContext => Witness { user, has_site_script };
}

impl From<&ScriptDecision> for proto::Review {
    fn from(review: &ScriptDecision) -> Self {
        use proto::review::Fate as Kind;
        Self {
            occasion: review.imapsieve_event.map(|number| number.0),
            mailbox: review.mailbox.0,
            uid: review.uid.get(),
            fate: Some(match &review.disposition {
                MessageDisposition::Kept => Kind::Kept(proto::Unit {}),
                MessageDisposition::Flagged(flags, since) => {
                    Kind::Flagged(proto::NewFlags { flags: Some(flags.into()), unchanged_since: since.0 })
                }
                MessageDisposition::Deleted => Kind::Deleted(proto::Unit {}),
            }),
            delivery: Some((&review.delivery).into()),
            witness: Some((&review.context).into()),
        }
    }
}

impl TryFrom<proto::Review> for ScriptDecision {
    type Error = DecodeError;

    fn try_from(review: proto::Review) -> Result<Self, DecodeError> {
        use proto::review::Fate as Kind;
        Ok(Self {
            imapsieve_event: review.occasion.map(ImapSieveEventNumber),
            mailbox: MailboxId(review.mailbox),
            uid: uid(review.uid)?,
            disposition: match review.fate.ok_or(DecodeError::Unknown("fate"))? {
                Kind::Kept(_) => MessageDisposition::Kept,
                Kind::Flagged(new) => {
                    MessageDisposition::Flagged(required(new.flags, "flags")?, ModSeq(new.unchanged_since))
                }
                Kind::Deleted(_) => MessageDisposition::Deleted,
            },
            delivery: required(review.delivery, "delivery")?,
            context: required(review.witness, "witness")?,
        })
    }
}
