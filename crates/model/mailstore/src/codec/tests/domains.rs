//! Generators of commands on domains.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::values::{account_id, address, limits, time};
use crate::border::BorderCommand;
use crate::command::{AccountCommand, Command};
use crate::domain::{
    DomainChange, DomainCommand, DomainField, DomainName, DomainPolicy, DomainSettings, Member, MemberChange,
    MemberCheck,
};
use crate::sharing::SharingPolicy;

/// The domain of any stored address, which need not be a host name.
pub fn domain_name() -> impl Strategy<Value = DomainName> {
    let odd = "\\PC{1,12}".prop_map(|domain| crate::address::Address::parse(&format!("a@{domain}")));
    prop_oneof![address().prop_map(Some), odd].prop_map(|address| {
        let name = address.and_then(|address| DomainName::of(&address));
        name.or(DomainName::parse("example.org")).expect("a domain")
    })
}

fn settings() -> impl Strategy<Value = DomainSettings> {
    let sharing = select(&[SharingPolicy::Off, SharingPolicy::Domain, SharingPolicy::Anywhere][..]);
    let parts = (
        limits(),
        any::<[Option<u64>; 2]>(),
        any::<bool>(),
        option::of(sharing),
        option::of(domain_name()),
    );
    parts.prop_map(
        |(default_limits, [accounts_max, assigned_bytes_max], is_suspended, sharing, alias_of)| {
            DomainSettings {
                default_limits,
                accounts_max,
                assigned_bytes_max,
                is_suspended,
                sharing,
                alias_of,
            }
        },
    )
}

pub fn domain_command() -> impl Strategy<Value = Command> {
    let member = (account_id(), any::<Option<u64>>()).prop_map(|(account, storage_bytes)| Member {
        account,
        storage_bytes,
    });
    let check = prop_oneof![
        Just(MemberCheck::Limits),
        Just(MemberCheck::Nothing),
        time().prop_map(MemberCheck::UnchangedSince)
    ];
    let members = (domain_name(), vec(member, 0..3), vec(account_id(), 0..3), check);
    let change = (
        domain_name(),
        settings(),
        subsequence(&DomainField::ALL[..], 0..8),
    );
    let of_domain = prop_oneof![
        change.prop_map(|(name, settings, fields)| DomainCommand::Configure(DomainChange {
            name,
            settings,
            fields
        })),
        members.prop_map(
            |(name, admitted, released, check)| DomainCommand::ChangeMembers(MemberChange {
                name,
                admitted,
                released,
                check
            })
        ),
        any::<u64>().prop_map(DomainCommand::MarkPolicyApplied),
        Just(DomainCommand::Remove),
        (domain_name(), settings(), any::<u64>()).prop_map(
            |(name, settings, attempt)| DomainCommand::Create(DomainChange::of_all(name, settings), attempt)
        ),
    ];
    let policy = (domain_name(), any::<u64>(), settings()).prop_map(|(name, version, settings)| {
        let (is_suspended, sharing) = (settings.is_suspended, settings.sharing);
        AccountCommand::SetDomainPolicy(
            name.id(),
            DomainPolicy {
                version,
                is_suspended,
                sharing,
            },
        )
    });
    let border = prop_oneof![
        any::<bool>().prop_map(BorderCommand::SetSuspended),
        any::<u64>().prop_map(|time| BorderCommand::Remove {
            purge_after: crate::time::Timestamp(time)
        }),
        Just(BorderCommand::Restore),
        (address(), address()).prop_map(|(from, to)| BorderCommand::BeginRename { from, to }),
        (address(), address()).prop_map(|(to, alias)| BorderCommand::FinishRename {
            to,
            aliases: [alias].into()
        }),
        address().prop_map(BorderCommand::Settle),
        any::<(Vec<u8>, bool)>().prop_map(|(bytes, is_temporary)| BorderCommand::SetPassword {
            credentials: crate::account::Credentials(bytes.into()),
            is_temporary
        }),
        domain_name().prop_map(|name| BorderCommand::ReleaseDomain(name.id())),
    ];
    prop_oneof![
        border.prop_map(|command| Command::Account(AccountCommand::Border(command))),
        of_domain.prop_map(Command::Domain),
        policy.prop_map(Command::Account),
        account_id().prop_map(|user| Command::Account(AccountCommand::DropShares(user))),
    ]
}
