//! The commands of a help desk.

use super::field::{all, each, name, required, uid_validity};
use super::login::protocols;
use super::proto;
use super::proto::support_command::Kind;
use super::table::messages;
use crate::account::Credentials;
use crate::error::DecodeError;
use crate::ids::MailboxId;
use crate::login::ProtocolSwitch;
use crate::support::{InheritedFlags, RemoveMail, SupportCommand};
use crate::time::Timestamp;
use crate::undelete::SelfServicePolicy;

impl From<&SupportCommand> for proto::SupportCommand {
    fn from(command: &SupportCommand) -> Self {
        let kind = match command.clone() {
            SupportCommand::Secure { credentials, is_temporary } => {
                Kind::Secure(proto::Secure { credentials: credentials.map(|new| new.0), is_temporary })
            }
            SupportCommand::SetSendingLimit(Some(limit)) => Kind::SetSendingLimit(limit),
            SupportCommand::SetSendingLimit(None) => Kind::ClearSendingLimit(proto::Unit {}),
            SupportCommand::ReportSendingLimit => Kind::ReportSendingLimit(proto::Unit {}),
            SupportCommand::SwitchProtocols { switch, is_by_customer } => {
                Kind::SwitchProtocols(proto::ProtocolSwitch {
                    on: switch.on.bits().into(),
                    off: switch.off.bits().into(),
                    by_customer: is_by_customer,
                })
            }
            SupportCommand::ReleaseQueue => Kind::ReleaseQueue(proto::Unit {}),
            SupportCommand::PruneHistory => Kind::PruneHistory(proto::Unit {}),
            SupportCommand::RestoreSecured(time) => Kind::RestoreSecured(time.0),
            SupportCommand::EndSessions => Kind::EndSessions(proto::Unit {}),
            SupportCommand::RestoreAccess { credentials_version, access_changed } => {
                Kind::RestoreAccess(proto::RestoreAccess {
                    credentials_version,
                    access_changed: access_changed.map(|time| time.0),
                })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::SupportCommand> for SupportCommand {
    type Error = DecodeError;

    fn try_from(command: proto::SupportCommand) -> Result<Self, DecodeError> {
        Ok(match command.kind.ok_or(DecodeError::Unknown("support command"))? {
            Kind::Secure(secure) => Self::Secure {
                credentials: secure.credentials.map(Credentials),
                is_temporary: secure.is_temporary,
            },
            Kind::SetSendingLimit(limit) => Self::SetSendingLimit(Some(limit)),
            Kind::ClearSendingLimit(_) => Self::SetSendingLimit(None),
            Kind::ReportSendingLimit(_) => Self::ReportSendingLimit,
            Kind::SwitchProtocols(switch) => Self::SwitchProtocols {
                switch: ProtocolSwitch { on: protocols(switch.on)?, off: protocols(switch.off)? },
                is_by_customer: switch.by_customer,
            },
            Kind::ReleaseQueue(_) => Self::ReleaseQueue,
            Kind::PruneHistory(_) => Self::PruneHistory,
            Kind::RestoreSecured(time) => Self::RestoreSecured(Timestamp(time)),
            Kind::EndSessions(_) => Self::EndSessions,
            Kind::RestoreAccess(access) => Self::RestoreAccess {
                credentials_version: access.credentials_version,
                access_changed: access.access_changed.map(Timestamp),
            },
        })
    }
}

messages! {
    InheritedFlags => InheritedFlags { mailbox, uids as Required, flags as Required };
}

impl From<&RemoveMail> for proto::RemoveMail {
    fn from(remove: &RemoveMail) -> Self {
        Self {
            id: remove.id.clone(),
            rank: remove.rank,
            is_hidden: remove.is_hidden,
            mailbox: remove.mailbox.0,
            uid_validity: remove.uid_validity.get(),
            uids: Some((&remove.uids).into()),
            originals: Some((&remove.originals).into()),
            is_marked_deleted: remove.is_marked_deleted,
            may_evict: remove.may_evict,
            remembers_marks: remove.remembers_marks,
            inherited: all(&remove.inherited),
            shown_in: remove.self_service.mailbox.as_ref().map(ToString::to_string),
            purge: remove.self_service.purge,
        }
    }
}

impl TryFrom<proto::RemoveMail> for RemoveMail {
    type Error = DecodeError;

    fn try_from(wire: proto::RemoveMail) -> Result<Self, DecodeError> {
        Ok(Self {
            id: wire.id,
            rank: wire.rank,
            is_hidden: wire.is_hidden,
            mailbox: MailboxId(wire.mailbox),
            uid_validity: uid_validity(wire.uid_validity)?,
            uids: required(wire.uids, "uids")?,
            originals: required(wire.originals, "originals")?,
            is_marked_deleted: wire.is_marked_deleted,
            may_evict: wire.may_evict,
            remembers_marks: wire.remembers_marks,
            inherited: each(wire.inherited)?,
            self_service: SelfServicePolicy {
                mailbox: wire.shown_in.as_deref().map(name).transpose()?,
                purge: wire.purge,
            },
        })
    }
}
