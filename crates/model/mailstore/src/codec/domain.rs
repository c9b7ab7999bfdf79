//! Domains and commands on them.

use proto_convert::{messages, oneofs, scalars};

use super::{Boxed, Required, Wire, proto};
use crate::account_lists::{AddressPage, NamedAccount, RankedAccounts, Survey};
use crate::domain::{
    Domain, DomainChange, DomainCommand, DomainField, DomainIndexChange, DomainIndexCheck, DomainIndexEntry,
    DomainPolicy, DomainSettings, Hosting,
};
use crate::error::DecodeError;
use crate::links::{Link, LinkChange};
use crate::sharing::SharingPolicy;

messages! {
    Domain => Domain {
        name, settings as Required, configured, accounts, teams, unlimited_accounts, assigned_bytes, policy_version,
        is_policy_pending => policy_pending,
    };
    DomainSettings => DomainSettings {
        default_limits as Required, accounts_max, assigned_bytes_max, is_suspended => suspended, sharing, alias_of, hosting,
    };
    DomainPolicy => DomainPolicy { version, is_suspended => suspended, sharing };
    DomainChange => DomainChange { name, settings as Required, fields };
    DomainIndexEntry => Member { account, is_team => team, storage_bytes, name };
    DomainIndexChange => MemberChange { name, admitted, released, check };
    LinkChange => LinkChange { added, dropped, unchanged_since };
    NamedAccount => NamedAccount { name, account };
    AddressPage => AddressPage { entries, is_complete };
    RankedAccounts => RankedAccounts { count, first };
    Survey => Survey {
        time, accounts, storage_bytes, messages, fullest as Required, dormant as Required, suspended as Required,
    };
}

scalars! {
    DomainField => String, |field| field.as_str().into(), |wire| Self::parse(&wire).ok_or(DecodeError::Unknown("domain setting"));
    SharingPolicy => String, |policy| policy.as_str().into(), |wire| Self::parse(&wire).ok_or(DecodeError::Unknown("sharing policy"));
    Hosting => Option<String>, |hosting| hosting.name().map(str::to_owned),
        |wire| Self::named(wire.as_deref()).ok_or(DecodeError::Unknown("hosting"));
}

oneofs! {
    DomainCommand => domain_command::Kind in DomainCommand.kind, "domain command" {
        Configure(change) => Configure(change),
        Create(change, attempt) => Create(DomainCreation { change as Required, attempt }),
        Remove => Remove,
        ChangeIndex(change) => ChangeMembers(change),
        MarkPolicyApplied(version) => MarkPolicyApplied(version),
        ChangeLinks(change) => ChangeLinks(change),
        RecordSurvey(survey) => RecordSurvey(survey as Boxed),
        Claim => Claim,
        Lapse => Lapse,
    };
    DomainIndexCheck => member_change::Check, "member check" {
        Limits => Limits,
        Conversion => Conversion,
        Nothing => Nothing,
        UnchangedSince(time) => UnchangedSince(time),
    };
    Link => domain_link::Kind in DomainLink.kind, "link" {
        Alias(alias) => Alias(alias),
        Removed(account) => RemovedAccount(account),
    };
}
