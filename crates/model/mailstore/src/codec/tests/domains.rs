//! Generators of commands on domains.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::values::{account_id, address, limits, time};
use crate::border::BorderCommand;
use crate::command::{AccountCommand, Command};
use crate::domain::{
    DomainChange, DomainCommand, DomainField, DomainIndexChange, DomainIndexCheck, DomainIndexEntry,
    DomainName, DomainPolicy, DomainSettings, Hosting,
};
use crate::forwarding::{Forward, ForwardingCommand, TargetChange, Vacation, VacationState, VacationSwap};
use crate::links::{Link, LinkChange};
use crate::login::{ProtocolSwitch, Protocols};
use crate::members::{Conversion, MembersCommand};
use crate::sharing::SharingPolicy;
use crate::target::{Binding, Target};
use crate::webhook::{EventNumber, WebhookCommand};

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
        select(&[Hosting::On, Hosting::Off, Hosting::Unclaimed][..]),
    );
    parts.prop_map(
        |(default_limits, [accounts_max, assigned_bytes_max], is_suspended, sharing, alias_of, hosting)| {
            DomainSettings {
                default_limits,
                accounts_max,
                assigned_bytes_max,
                is_suspended,
                sharing,
                alias_of,
                hosting,
            }
        },
    )
}

fn survey() -> impl Strategy<Value = crate::account_lists::Survey> {
    (time(), any::<u64>(), vec(account_id(), 0..3)).prop_map(|(time, count, first)| {
        crate::account_lists::Survey {
            time,
            dormant: crate::account_lists::RankedAccounts { count, first },
            ..Default::default()
        }
    })
}

pub fn domain_command() -> impl Strategy<Value = Command> {
    let member = (account_id(), address(), any::<Option<u64>>(), any::<bool>()).prop_map(
        |(account, address, bytes, is_team)| DomainIndexEntry::new(account, &address, bytes, is_team),
    );
    let check = prop_oneof![
        Just(DomainIndexCheck::Limits),
        Just(DomainIndexCheck::Conversion),
        Just(DomainIndexCheck::Nothing),
        time().prop_map(DomainIndexCheck::UnchangedSince)
    ];
    let members = (domain_name(), vec(member, 0..3), vec(account_id(), 0..3), check);
    let change = (domain_name(), settings(), subsequence(&DomainField::ALL[..], 0..8));
    let of_domain =
        prop_oneof![
            change.prop_map(|(name, settings, fields)| DomainCommand::Configure(DomainChange {
                name,
                settings,
                fields
            })),
            members.prop_map(|(name, admitted, released, check)| DomainCommand::ChangeIndex(
                DomainIndexChange { name, admitted, released, check }
            )),
            any::<u64>().prop_map(DomainCommand::MarkPolicyApplied),
            select(vec![DomainCommand::Remove, DomainCommand::Claim, DomainCommand::Lapse]),
            survey().prop_map(|survey| DomainCommand::RecordSurvey(Box::new(survey))),
            (address(), account_id(), time()).prop_map(|(alias, account, unchanged_since)| {
                DomainCommand::ChangeLinks(LinkChange {
                    added: vec![Link::Alias(alias)],
                    dropped: vec![Link::Removed(account)],
                    unchanged_since,
                })
            }),
            (domain_name(), settings(), any::<u64>()).prop_map(|(name, settings, attempt)| {
                DomainCommand::Create(DomainChange::of_all(name, settings), attempt)
            }),
        ];
    let policy = (domain_name(), any::<u64>(), settings()).prop_map(|(name, version, settings)| {
        let (is_suspended, sharing) = (settings.is_suspended, settings.sharing);
        AccountCommand::SetDomainPolicy(name.id(), DomainPolicy { version, is_suspended, sharing })
    });
    prop_oneof![
        border_command().prop_map(|command| Command::Account(AccountCommand::Border(command))),
        forwarding_command().prop_map(|command| Command::Account(AccountCommand::Forwarding(command))),
        prop_oneof![
            any::<u64>().prop_map(|number| WebhookCommand::Acknowledge(EventNumber(number))),
            time().prop_map(WebhookCommand::Expire),
            Just(WebhookCommand::ReportRefusal)
        ]
        .prop_map(|command| Command::Account(AccountCommand::Webhook(command))),
        members_command().prop_map(|command| Command::Account(AccountCommand::Members(command))),
        of_domain.prop_map(Command::Domain),
        policy.prop_map(Command::Account),
        account_id().prop_map(|user| Command::Account(AccountCommand::DropShares(user))),
    ]
}

fn members_command() -> impl Strategy<Value = MembersCommand> {
    let members = || proptest::collection::btree_map(account_id(), address(), 0..3);
    let targets = || proptest::collection::btree_set(target(), 0..3);
    let conversion = (targets(), members(), targets(), any::<Option<u64>>());
    prop_oneof![
        (members(), members()).prop_map(|(added, removed)| MembersCommand::Change { added, removed }),
        (account_id(), 1..9_u32, any::<bool>()).prop_map(|(account, mailbox, subscribed)| {
            MembersCommand::Subscribe { account, mailbox: crate::ids::MailboxId(mailbox), subscribed }
        }),
        proptest::strategy::Just(MembersCommand::RecordSending),
        (account_id(), address()).prop_map(|(account, address)| MembersCommand::Restore(account, address)),
        conversion.prop_map(|(targets, members, forward, storage_bytes)| {
            MembersCommand::Convert(Box::new(Conversion {
                targets,
                members,
                forward,
                limits: crate::account::QuotaLimits { storage_bytes, ..Default::default() },
                mailboxes: vec![(crate::name::MailboxName::inbox(), crate::mailbox::SpecialUse::SENT)],
            }))
        }),
    ]
}

fn border_command() -> impl Strategy<Value = BorderCommand> {
    prop_oneof![
        any::<bool>().prop_map(BorderCommand::SetSuspended),
        any::<u64>().prop_map(|time| BorderCommand::Remove { purge_after: crate::time::Timestamp(time) }),
        Just(BorderCommand::Restore),
        (address(), address()).prop_map(|(from, to)| BorderCommand::BeginRename { from, to }),
        (address(), address())
            .prop_map(|(to, alias)| BorderCommand::FinishRename { to, aliases: [alias].into() }),
        address().prop_map(BorderCommand::Settle),
        Just(BorderCommand::EndRetention),
        any::<(u8, u8, bool)>().prop_map(|(on, off, is_by_customer)| BorderCommand::SwitchProtocols {
            switch: ProtocolSwitch { on: Protocols::from_bits(on), off: Protocols::from_bits(off) },
            is_by_customer
        }),
        any::<(Vec<u8>, bool)>().prop_map(|(bytes, is_temporary)| BorderCommand::SetPassword {
            credentials: crate::account::Credentials(bytes.into()),
            is_temporary
        }),
        domain_name().prop_map(|name| BorderCommand::ReleaseDomain(name.id())),
    ]
}

fn forwarding_command() -> impl Strategy<Value = ForwardingCommand> {
    let targets = || proptest::collection::btree_set(target(), 0..4);
    let vacation = (
        any::<Option<String>>(),
        any::<String>(),
        proptest::option::of(time()),
        proptest::option::of(time()),
    )
        .prop_map(|(subject, text, start, end)| Vacation { subject, text, start, end })
        .boxed();
    let state = (proptest::option::of(vacation.clone()), any::<Option<Vec<u8>>>())
        .prop_map(|(enabled, saved)| VacationState { enabled, saved: saved.map(Into::into) })
        .boxed();
    prop_oneof![
        (targets(), any::<bool>())
            .prop_map(|(targets, keeps_copy)| ForwardingCommand::SetForward(Forward { targets, keeps_copy })),
        proptest::option::of(vacation).prop_map(ForwardingCommand::SetVacation),
        (state.clone(), state).prop_map(|(expected, new)| ForwardingCommand::SwapVacation(Box::new(
            VacationSwap { expected, new }
        ))),
        proptest::collection::vec((target(), target()), 0..3).prop_map(ForwardingCommand::Rebind),
        Just(ForwardingCommand::MarkAsTarget),
        (proptest::option::of(address()), targets(), any::<bool>()).prop_map(
            |(creates, targets, is_from_source)| ForwardingCommand::MakeTeam {
                creates,
                targets,
                is_from_source
            }
        ),
        (any::<Option<bool>>(), targets(), targets()).prop_map(|(keeps_copy, added, removed)| {
            let change = TargetChange { replaces: false, added, removed };
            ForwardingCommand::ChangeForward { change, keeps_copy }
        }),
        (any::<bool>(), targets(), targets()).prop_map(|(replaces, added, removed)| {
            ForwardingCommand::ChangeTargets(TargetChange { replaces, added, removed })
        }),
    ]
}

fn target() -> impl Strategy<Value = Target> {
    let binding = prop_oneof![
        select(vec![
            Binding::Unbound,
            Binding::Elsewhere,
            Binding::Pending,
            Binding::Orphaned,
            Binding::Lapsed
        ]),
        (account_id(), any::<Option<String>>()).prop_map(|(id, detail)| Binding::Account { id, detail }),
    ];
    (address(), binding).prop_map(|(address, binding)| Target { address, binding })
}
