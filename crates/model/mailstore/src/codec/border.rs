//! Commands that depend on who makes them.

use super::domain::domain_id;
use super::field::{account_id, address, addresses, bytes_of, texts};
use super::login::protocols;
use super::proto;
use crate::account::Credentials;
use crate::border::BorderCommand;
use crate::command::AddressCommand;
use crate::error::DecodeError;
use crate::login::ProtocolSwitch;
use crate::time::Timestamp;
use proto::border_command::Kind;

impl From<&BorderCommand> for proto::BorderCommand {
    fn from(command: &BorderCommand) -> Self {
        let kind = match command {
            BorderCommand::SetSuspended(is_suspended) => Kind::SetSuspended(*is_suspended),
            BorderCommand::Remove { purge_after } => Kind::Remove(purge_after.0),
            BorderCommand::Restore => Kind::Restore(proto::Unit {}),
            BorderCommand::SetPassword { credentials, is_temporary } => {
                if *is_temporary {
                    Kind::SetTemporaryPassword(credentials.0.clone())
                } else {
                    Kind::SetPassword(credentials.0.clone())
                }
            }
            BorderCommand::ReleaseDomain(domain) => Kind::ReleaseDomain(bytes_of(&domain.0)),
            BorderCommand::BeginRename { from, to } => {
                Kind::BeginRename(proto::RenameBegin { from: from.to_string(), to: to.to_string() })
            }
            BorderCommand::FinishRename { to, aliases } => {
                Kind::FinishRename(proto::RenameFinish { to: to.to_string(), aliases: texts(aliases) })
            }
            BorderCommand::Settle(address) => Kind::Settle(address.to_string()),
            BorderCommand::EndRetention => Kind::EndRetention(proto::Unit {}),
            BorderCommand::SwitchProtocols { switch, is_by_customer } => {
                Kind::SwitchProtocols(proto::ProtocolSwitch {
                    on: switch.on.bits().into(),
                    off: switch.off.bits().into(),
                    by_customer: *is_by_customer,
                })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::BorderCommand> for BorderCommand {
    type Error = DecodeError;

    fn try_from(command: proto::BorderCommand) -> Result<Self, DecodeError> {
        let password =
            |bytes, is_temporary| Self::SetPassword { credentials: Credentials(bytes), is_temporary };
        Ok(match command.kind.ok_or(DecodeError::Unknown("border command"))? {
            Kind::SetSuspended(is_suspended) => Self::SetSuspended(is_suspended),
            Kind::Remove(time) => Self::Remove { purge_after: Timestamp(time) },
            Kind::Restore(_) => Self::Restore,
            Kind::SetPassword(bytes) => password(bytes, false),
            Kind::SetTemporaryPassword(bytes) => password(bytes, true),
            Kind::ReleaseDomain(id) => Self::ReleaseDomain(domain_id(&id)?),
            Kind::BeginRename(begin) => {
                Self::BeginRename { from: address(&begin.from)?, to: address(&begin.to)? }
            }
            Kind::FinishRename(finish) => {
                Self::FinishRename { to: address(&finish.to)?, aliases: addresses(&finish.aliases)? }
            }
            Kind::Settle(text) => Self::Settle(address(&text)?),
            Kind::EndRetention(_) => Self::EndRetention,
            Kind::SwitchProtocols(switch) => Self::SwitchProtocols {
                switch: ProtocolSwitch { on: protocols(switch.on)?, off: protocols(switch.off)? },
                is_by_customer: switch.by_customer,
            },
        })
    }
}

impl TryFrom<proto::AddressTakeOver> for AddressCommand {
    type Error = DecodeError;

    fn try_from(command: proto::AddressTakeOver) -> Result<Self, DecodeError> {
        Ok(Self::TakeOver { from: account_id(&command.from)?, account: account_id(&command.account)? })
    }
}
