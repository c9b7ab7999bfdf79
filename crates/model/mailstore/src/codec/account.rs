//! Accounts, their addresses, backends and members, and commands on them.

use proto_convert::{enums, formats, messages, oneofs};

use super::field::{Fixed, Milliseconds};
use super::{Boxed, OrDefault, Required, Wire, proto};
use crate::account::{Account, AccountState, NewAccount, QuotaChange, QuotaLimits, QuotaUsage, Restoration};
use crate::address::{Address, AddressRecord, AddressState};
use crate::backend::{BackendAssignment, BackendChange, BackendState};
use crate::body_key::BodyKey;
use crate::border::BorderCommand;
use crate::ids::AccountId;
use crate::login::ProtocolSwitch;
use crate::members::{Conversion, MembersCommand};
use crate::query::{AccountInfo, Quota};
use crate::source_key::SourceKey;

messages! {
    Account => Account {
        id, address, state as Required, credentials, credentials_version, limits as Required, usage as Required,
        created, modseq, uid_validity, backend => home, restoration, marks,
    };
    AccountInfo => AccountInfo {
        account as Required, mailboxes, aliases, login_rules as OrDefault, app_passwords,
        source_key as SourceKeyIfValid, login_names, domain_policy as OrDefault,
        is_suspended_by_domain => suspended_by_domain, unsettled_address, last_login, last_use,
        is_from_source => at_source, forwarding as OrDefault, members,
    };
    NewAccount => NewAccount { address, credentials, limits as Required, mailboxes };
    AddressRecord => AddressRecord { state, address, account };
    Restoration => Restoration { of, is_complete => complete, partial_at };
    BodyKey => BodyKey { number, secret as Fixed, created };
    Quota => Quota { limits as Required, usage as Required, mailboxes };
    QuotaChange => QuotaChange { limits as Required, keeps_storage, keeps_messages, keeps_mailboxes };
    QuotaLimits => QuotaLimits { storage_bytes, messages, mailboxes };
    QuotaUsage => QuotaUsage { storage_bytes, messages };
    BackendAssignment => Home { server, state, cut_over_at => taken_over };
    (AccountId, Address) [(account, address)] => AccountMember { account, address };
    Conversion => TeamConversion { targets, members, forward, limits as Required, mailboxes };
}

formats! {
    SourceKeyIfValid: Option<SourceKey> => Option<String>, |key| key.as_ref().map(|key| key.as_address().to_wire()),
        |wire| Ok(wire.as_deref().and_then(SourceKey::parse));
}

enums! {
    AddressState => AddressState, "address state" { Reserved, Active, Alias };
}

oneofs! {
    AccountState => account_state::Kind in AccountState.kind, "account state" {
        Active => Active,
        Suspended => Suspended,
        Removed { purge_after } => RemovedPurgeAfter(purge_after),
    };
    BackendState => home::State, "backend state" {
        Passthrough => There,
        Frozen { until } => HeldUntil(until),
        Local => Here,
    };
    BackendChange => home_change::Kind in HomeChange.kind, "backend change" {
        Proxy(server) => Forward(server),
        Freeze(time) => HoldMillis(time as Milliseconds),
        CutOver => TakeOver,
        RollBack => GiveBack,
        RecordImport { is_complete } => ImportComplete(is_complete),
    };
    BorderCommand => border_command::Kind in BorderCommand.kind, "border command" {
        SetSuspended(is_suspended) => SetSuspended(is_suspended),
        Remove { purge_after } => Remove(purge_after),
        Restore => Restore,
        SetPassword { credentials, is_temporary: false } => SetPassword(credentials),
        SetPassword { credentials, is_temporary: true } => SetTemporaryPassword(credentials),
        ReleaseDomain(domain) => ReleaseDomain(domain),
        BeginRename => BeginRename(RenameBegin { from, to }),
        FinishRename => FinishRename(RenameFinish { to, aliases }),
        Settle(address) => Settle(address),
        EndRetention => EndRetention,
        SwitchProtocols { switch: ProtocolSwitch { on, off }, is_by_customer }
            => SwitchProtocols(ProtocolSwitch { on, off, is_by_customer => by_customer }),
    };
    MembersCommand => members_command::Kind in MembersCommand.kind, "members command" {
        Change => Change(AccountMembersChange { added, removed }),
        Restore(account, address) => Restore(AccountMember { account, address }),
        Convert(conversion) => Convert(conversion as Boxed),
        Subscribe => Subscribe(MemberSubscription { account, mailbox, subscribed }),
        RecordSending => RecordSending,
    };
}
