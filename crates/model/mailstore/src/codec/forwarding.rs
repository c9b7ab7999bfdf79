//! Team addresses, forwards and vacation replies.

use super::field::{address, addresses, optional, required, texts};
use super::proto;
use super::proto::forwarding_command::Kind;
use crate::error::DecodeError;
use crate::forwarding::{Forward, Forwarding, ForwardingCommand, TargetChange, Vacation};
use crate::time::Timestamp;

impl From<&Forwarding> for proto::Forwarding {
    fn from(forwarding: &Forwarding) -> Self {
        Self {
            forward: Some((&forwarding.forward).into()),
            vacation: forwarding.vacation.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::Forwarding> for Forwarding {
    type Error = DecodeError;

    fn try_from(forwarding: proto::Forwarding) -> Result<Self, DecodeError> {
        Ok(Self {
            forward: required(forwarding.forward, "forward")?,
            vacation: optional(forwarding.vacation)?,
        })
    }
}

impl From<&Forward> for proto::Forward {
    fn from(forward: &Forward) -> Self {
        Self {
            targets: texts(&forward.targets),
            keeps_copy: forward.keeps_copy,
        }
    }
}

impl TryFrom<proto::Forward> for Forward {
    type Error = DecodeError;

    fn try_from(forward: proto::Forward) -> Result<Self, DecodeError> {
        Ok(Self {
            targets: addresses(&forward.targets)?,
            keeps_copy: forward.keeps_copy,
        })
    }
}

impl From<&Vacation> for proto::Vacation {
    fn from(vacation: &Vacation) -> Self {
        Self {
            subject: vacation.subject.clone(),
            text: vacation.text.clone(),
            start: vacation.start.map(|time| time.0),
            end: vacation.end.map(|time| time.0),
        }
    }
}

impl TryFrom<proto::Vacation> for Vacation {
    type Error = DecodeError;

    fn try_from(vacation: proto::Vacation) -> Result<Self, DecodeError> {
        Ok(Self {
            subject: vacation.subject,
            text: vacation.text,
            start: vacation.start.map(Timestamp),
            end: vacation.end.map(Timestamp),
        })
    }
}

impl From<&ForwardingCommand> for proto::ForwardingCommand {
    fn from(command: &ForwardingCommand) -> Self {
        let kind = match command {
            ForwardingCommand::SetForward(forward) => Kind::SetForward(forward.into()),
            ForwardingCommand::SetVacation(Some(vacation)) => Kind::SetVacation(vacation.into()),
            ForwardingCommand::SetVacation(None) => Kind::EndVacation(proto::Unit {}),
            ForwardingCommand::MakeTeam {
                creates,
                targets,
                is_from_source,
            } => Kind::MakeTeam(proto::Team {
                creates: creates.as_ref().map(ToString::to_string),
                targets: texts(targets),
                from_source: *is_from_source,
            }),
            ForwardingCommand::ChangeTargets(change) => Kind::ChangeTargets(proto::TargetChange {
                replaces: change.replaces,
                added: texts(&change.added),
                removed: texts(&change.removed),
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::ForwardingCommand> for ForwardingCommand {
    type Error = DecodeError;

    fn try_from(command: proto::ForwardingCommand) -> Result<Self, DecodeError> {
        Ok(
            match command.kind.ok_or(DecodeError::Unknown("forwarding command"))? {
                Kind::SetForward(forward) => Self::SetForward(forward.try_into()?),
                Kind::SetVacation(vacation) => Self::SetVacation(Some(vacation.try_into()?)),
                Kind::EndVacation(_) => Self::SetVacation(None),
                Kind::MakeTeam(team) => Self::MakeTeam {
                    creates: team.creates.as_deref().map(address).transpose()?,
                    targets: addresses(&team.targets)?,
                    is_from_source: team.from_source,
                },
                Kind::ChangeTargets(change) => Self::ChangeTargets(TargetChange {
                    replaces: change.replaces,
                    added: addresses(&change.added)?,
                    removed: addresses(&change.removed)?,
                }),
            },
        )
    }
}
