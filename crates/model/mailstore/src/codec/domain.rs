//! Domains and commands on them.

use super::field::{account_id, address, all, bytes_of, each, fixed, required};
use super::proto;
use super::table::messages;
use crate::account_lists::{AddressPage, NamedAccount, RankedAccounts, Survey};
use crate::command::AccountCommand;
use crate::domain::{
    Domain, DomainChange, DomainCommand, DomainField, DomainId, DomainName, DomainPolicy, DomainSettings,
    Hosting, Member, MemberChange, MemberCheck,
};
use crate::error::DecodeError;
use crate::links::{Link, LinkChange};
use crate::sharing::SharingPolicy;
use crate::time::Timestamp;
use proto::domain_command::Kind;
use proto::member_change::Check;

pub(super) fn domain_name(text: &str) -> Result<DomainName, DecodeError> {
    let name = DomainName::parse(text).filter(|name| name.as_str() == text);
    name.ok_or(DecodeError::Invalid("domain"))
}

pub(super) fn domain_id(bytes: &[u8]) -> Result<DomainId, DecodeError> {
    fixed(bytes, "domain").map(DomainId)
}

fn sharing(name: Option<String>) -> Result<Option<SharingPolicy>, DecodeError> {
    name.map(|name| SharingPolicy::parse(&name).ok_or(DecodeError::Unknown("sharing policy"))).transpose()
}

impl From<&DomainSettings> for proto::DomainSettings {
    fn from(settings: &DomainSettings) -> Self {
        Self {
            default_limits: Some((&settings.default_limits).into()),
            accounts_max: settings.accounts_max,
            assigned_bytes_max: settings.assigned_bytes_max,
            suspended: settings.is_suspended,
            sharing: settings.sharing.map(|policy| policy.as_str().to_owned()),
            alias_of: settings.alias_of.as_ref().map(ToString::to_string),
            hosting: settings.hosting.name().map(str::to_owned),
        }
    }
}

impl TryFrom<proto::DomainSettings> for DomainSettings {
    type Error = DecodeError;

    fn try_from(settings: proto::DomainSettings) -> Result<Self, DecodeError> {
        Ok(Self {
            default_limits: required(settings.default_limits, "default_limits")?,
            accounts_max: settings.accounts_max,
            assigned_bytes_max: settings.assigned_bytes_max,
            is_suspended: settings.suspended,
            sharing: sharing(settings.sharing)?,
            alias_of: settings.alias_of.as_deref().map(domain_name).transpose()?,
            hosting: Hosting::named(settings.hosting.as_deref()).ok_or(DecodeError::Unknown("hosting"))?,
        })
    }
}

impl From<&Domain> for proto::Domain {
    fn from(domain: &Domain) -> Self {
        Self {
            name: domain.name.to_string(),
            settings: Some((&domain.settings).into()),
            configured: domain.configured.map(|time| time.0),
            accounts: domain.accounts,
            teams: domain.teams,
            unlimited_accounts: domain.unlimited_accounts,
            assigned_bytes: bytes_of(&domain.assigned_bytes.to_be_bytes()),
            policy_version: domain.policy_version,
            policy_pending: domain.is_policy_pending,
        }
    }
}

impl TryFrom<proto::Domain> for Domain {
    type Error = DecodeError;

    fn try_from(domain: proto::Domain) -> Result<Self, DecodeError> {
        Ok(Self {
            name: domain_name(&domain.name)?,
            settings: required(domain.settings, "settings")?,
            configured: domain.configured.map(Timestamp),
            accounts: domain.accounts,
            teams: domain.teams,
            unlimited_accounts: domain.unlimited_accounts,
            assigned_bytes: u128::from_be_bytes(fixed(&domain.assigned_bytes, "assigned_bytes")?),
            policy_version: domain.policy_version,
            is_policy_pending: domain.policy_pending,
        })
    }
}

impl From<&DomainPolicy> for proto::DomainPolicy {
    fn from(policy: &DomainPolicy) -> Self {
        Self {
            version: policy.version,
            suspended: policy.is_suspended,
            sharing: policy.sharing.map(|policy| policy.as_str().to_owned()),
        }
    }
}

impl TryFrom<proto::DomainPolicy> for DomainPolicy {
    type Error = DecodeError;

    fn try_from(policy: proto::DomainPolicy) -> Result<Self, DecodeError> {
        Ok(Self {
            version: policy.version,
            is_suspended: policy.suspended,
            sharing: sharing(policy.sharing)?,
        })
    }
}

impl TryFrom<proto::SetDomainPolicy> for AccountCommand {
    type Error = DecodeError;

    fn try_from(set: proto::SetDomainPolicy) -> Result<Self, DecodeError> {
        Ok(Self::SetDomainPolicy(domain_id(&set.domain)?, required(set.policy, "policy")?))
    }
}

messages! {
    Member => Member { account, is_team => team, storage_bytes, name };
    NamedAccount => NamedAccount { name, account };
    AddressPage => AddressPage { entries as Repeated, is_complete };
    RankedAccounts => RankedAccounts { count, first };
    Survey => Survey {
        time, accounts, storage_bytes, messages, fullest as Required, dormant as Required, suspended as Required,
    };
}

impl From<&DomainChange> for proto::DomainChange {
    fn from(change: &DomainChange) -> Self {
        Self {
            name: change.name.to_string(),
            settings: Some((&change.settings).into()),
            fields: change.fields.iter().map(|field| field.as_str().to_owned()).collect(),
        }
    }
}

impl TryFrom<proto::DomainChange> for DomainChange {
    type Error = DecodeError;

    fn try_from(change: proto::DomainChange) -> Result<Self, DecodeError> {
        let field = |path: &String| DomainField::parse(path).ok_or(DecodeError::Unknown("domain setting"));
        Ok(Self {
            name: domain_name(&change.name)?,
            settings: required(change.settings, "settings")?,
            fields: change.fields.iter().map(field).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&DomainCommand> for proto::DomainCommand {
    fn from(command: &DomainCommand) -> Self {
        let kind = match command {
            DomainCommand::Configure(change) => Kind::Configure(change.into()),
            DomainCommand::Create(change, attempt) => {
                Kind::Create(proto::DomainCreation { change: Some(change.into()), attempt: *attempt })
            }
            DomainCommand::Remove => Kind::Remove(proto::Unit {}),
            DomainCommand::ChangeMembers(change) => Kind::ChangeMembers(proto::MemberChange {
                name: change.name.to_string(),
                admitted: all(&change.admitted),
                released: change.released.iter().map(|account| bytes_of(&account.0)).collect(),
                check: Some(match change.check {
                    MemberCheck::Limits => Check::Limits(proto::Unit {}),
                    MemberCheck::Conversion => Check::Conversion(proto::Unit {}),
                    MemberCheck::Nothing => Check::Nothing(proto::Unit {}),
                    MemberCheck::UnchangedSince(time) => Check::UnchangedSince(time.0),
                }),
            }),
            DomainCommand::MarkPolicyApplied(version) => Kind::MarkPolicyApplied(*version),
            DomainCommand::ChangeLinks(change) => Kind::ChangeLinks(proto::LinkChange {
                added: all(&change.added),
                dropped: all(&change.dropped),
                unchanged_since: change.unchanged_since.0,
            }),
            DomainCommand::RecordSurvey(survey) => Kind::RecordSurvey((&**survey).into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::DomainCommand> for DomainCommand {
    type Error = DecodeError;

    fn try_from(command: proto::DomainCommand) -> Result<Self, DecodeError> {
        Ok(match command.kind.ok_or(DecodeError::Unknown("domain command"))? {
            Kind::Configure(change) => Self::Configure(change.try_into()?),
            Kind::Create(creation) => Self::Create(required(creation.change, "change")?, creation.attempt),
            Kind::Remove(_) => Self::Remove,
            Kind::ChangeMembers(change) => Self::ChangeMembers(MemberChange {
                name: domain_name(&change.name)?,
                admitted: each(change.admitted)?,
                released: change.released.iter().map(|id| account_id(id)).collect::<Result<_, _>>()?,
                check: match change.check.ok_or(DecodeError::Unknown("member check"))? {
                    Check::Limits(_) => MemberCheck::Limits,
                    Check::Conversion(_) => MemberCheck::Conversion,
                    Check::Nothing(_) => MemberCheck::Nothing,
                    Check::UnchangedSince(time) => MemberCheck::UnchangedSince(Timestamp(time)),
                },
            }),
            Kind::MarkPolicyApplied(version) => Self::MarkPolicyApplied(version),
            Kind::ChangeLinks(change) => Self::ChangeLinks(LinkChange {
                added: each(change.added)?,
                dropped: each(change.dropped)?,
                unchanged_since: Timestamp(change.unchanged_since),
            }),
            Kind::RecordSurvey(survey) => Self::RecordSurvey(Box::new(survey.try_into()?)),
        })
    }
}

impl From<&Link> for proto::DomainLink {
    fn from(link: &Link) -> Self {
        let kind = match link {
            Link::Alias(alias) => proto::domain_link::Kind::Alias(alias.to_string()),
            Link::Removed(account) => proto::domain_link::Kind::RemovedAccount(bytes_of(&account.0)),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::DomainLink> for Link {
    type Error = DecodeError;

    fn try_from(link: proto::DomainLink) -> Result<Self, DecodeError> {
        match link.kind.ok_or(DecodeError::Unknown("link"))? {
            proto::domain_link::Kind::Alias(alias) => address(&alias).map(Self::Alias),
            proto::domain_link::Kind::RemovedAccount(account) => account_id(&account).map(Self::Removed),
        }
    }
}
