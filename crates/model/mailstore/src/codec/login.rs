//! Login rules and app passwords.

use super::proto;
use crate::account::Credentials;
use crate::error::DecodeError;
use crate::login::{
    AppPassword, AppPasswordName, AppPasswordNumber, LoginChange, LoginRules, NewAppPassword, Protocols,
    RulesChange,
};
use crate::time::Timestamp;

impl From<&LoginRules> for proto::LoginRules {
    fn from(rules: &LoginRules) -> Self {
        Self {
            protocols: u32::from(rules.protocols.bits()),
            networks: rules.networks.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<proto::LoginRules> for LoginRules {
    type Error = DecodeError;

    fn try_from(rules: proto::LoginRules) -> Result<Self, DecodeError> {
        let networks = rules.networks.iter();
        let networks = networks.map(|network| network.parse().map_err(|_| DecodeError::Invalid("network")));
        Ok(Self { protocols: protocols(rules.protocols)?, networks: networks.collect::<Result<_, _>>()? })
    }
}

pub(super) fn protocols(bits: u32) -> Result<Protocols, DecodeError> {
    u8::try_from(bits).map(Protocols::from_bits).map_err(|_| DecodeError::Invalid("protocols"))
}

fn app_password_name(text: &str) -> Result<AppPasswordName, DecodeError> {
    AppPasswordName::parse(text).ok_or(DecodeError::Invalid("app password name"))
}

impl From<&AppPassword> for proto::AppPassword {
    fn from(password: &AppPassword) -> Self {
        Self {
            number: password.number.0,
            name: password.name.as_str().to_owned(),
            protocols: u32::from(password.protocols.bits()),
            credentials: password.credentials.0.clone(),
            created: password.created.0,
            used: password.used.map(|time| time.0),
        }
    }
}

impl TryFrom<proto::AppPassword> for AppPassword {
    type Error = DecodeError;

    fn try_from(password: proto::AppPassword) -> Result<Self, DecodeError> {
        Ok(Self {
            number: AppPasswordNumber(password.number),
            name: app_password_name(&password.name)?,
            protocols: protocols(password.protocols)?,
            credentials: Credentials(password.credentials),
            created: Timestamp(password.created),
            used: password.used.map(Timestamp),
        })
    }
}

impl From<&LoginChange> for proto::LoginChange {
    fn from(change: &LoginChange) -> Self {
        use proto::login_change::Kind;
        let kind = match change {
            LoginChange::SetRules(rules) => Kind::SetRules(rules.into()),
            LoginChange::ChangeRules(change) => Kind::ChangeRules(proto::RulesChange {
                rules: Some((&change.rules).into()),
                keeps_protocols: change.keeps_protocols,
                keeps_networks: change.keeps_networks,
            }),
            LoginChange::AddAppPassword(new) => Kind::AddAppPassword(proto::NewAppPassword {
                name: new.name.as_str().to_owned(),
                protocols: u32::from(new.protocols.bits()),
                credentials: new.credentials.0.clone(),
            }),
            LoginChange::RecordAppPasswordUse(number) => Kind::NoteAppPassword(number.0),
            LoginChange::RemoveAppPassword(number) => Kind::RemoveAppPassword(number.0),
            LoginChange::RecordLogin(time) => Kind::RecordLogin(time.0),
            LoginChange::RecordUse(time) => Kind::RecordUse(time.0),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::LoginChange> for LoginChange {
    type Error = DecodeError;

    fn try_from(change: proto::LoginChange) -> Result<Self, DecodeError> {
        use proto::login_change::Kind;
        Ok(match change.kind.ok_or(DecodeError::Unknown("login change"))? {
            Kind::SetRules(rules) => Self::SetRules(rules.try_into()?),
            Kind::ChangeRules(change) => Self::ChangeRules(RulesChange {
                rules: change.rules.ok_or(DecodeError::Missing("rules"))?.try_into()?,
                keeps_protocols: change.keeps_protocols,
                keeps_networks: change.keeps_networks,
            }),
            Kind::AddAppPassword(new) => Self::AddAppPassword(NewAppPassword {
                name: app_password_name(&new.name)?,
                protocols: protocols(new.protocols)?,
                credentials: Credentials(new.credentials),
            }),
            Kind::NoteAppPassword(number) => Self::RecordAppPasswordUse(AppPasswordNumber(number)),
            Kind::RemoveAppPassword(number) => Self::RemoveAppPassword(AppPasswordNumber(number)),
            Kind::RecordLogin(time) => Self::RecordLogin(Timestamp(time)),
            Kind::RecordUse(time) => Self::RecordUse(Timestamp(time)),
        })
    }
}
