//! The calls for domains and mailbox rights.

use mailstore::DecodeError;
use mailstore::domain::Hosting;
use mailstore::links::Holder;
use mailstore::members::MemberState;
use proto_convert::{formats, messages, scalars};

use super::accounts::NewAddress;
use crate::call::{Collected, Items, admin_service};
use crate::generated::admin as proto;
use crate::wire::{OrDefault, Wire, wrappers};

mailstore::tenant_calls!(admin_service {
    via calls;

    domain_add(name, settings) = admin::DOMAIN_ADD(DomainAddRequest { name as NewDomain, settings as OrDefault });
    domain_list() as Collected = admin::DOMAIN_LIST(DomainListRequest {});
    domain_show(name) = admin::DOMAIN_SHOW(DomainRequest { name });
    domain_set(change) as Items = admin::DOMAIN_SET(change);
    domain_remove(name) = admin::DOMAIN_REMOVE(DomainRequest { name });
    domain_accounts(name, page) as Items = admin::DOMAIN_ACCOUNTS((name, page));
    domain_removed_accounts(name, page) as Items = admin::DOMAIN_REMOVED_ACCOUNTS((name, page));
    use_watch() = admin::USE_WATCH_SHOW(UseWatchRequest {});
    domain_aliases(name, after, limit) as Items = admin::DOMAIN_ALIASES(DomainAliasesRequest { name, after, limit });
    address_show(address) = admin::ADDRESS_SHOW(AddressOwnerRequest { address });
    acl_list(account) as Collected = admin::ACL_LIST(account);
    acl_set(account, change) = admin::ACL_SET((account, change));
    shared_account_add(add) = admin::SHARED_ACCOUNT_ADD(add);
    member_list(account) as Collected = admin::MEMBER_LIST(account);
    member_change(account, added, removed) = admin::MEMBER_CHANGE(MemberChangeRequest { account, added, removed });
    account_convert(account, members) = admin::ACCOUNT_CONVERT(AccountConvertRequest { account, members });
});

messages! {
    DomainSettings => DomainSettings {
        default_limits as OrDefault, accounts_max, assigned_bytes_max, is_suspended => suspended, sharing, alias_of, hosting,
    };
    Domain => Domain {
        name, settings as OrDefault, configured, accounts, teams, unlimited_accounts, assigned_bytes as Saturating, policy_version,
        is_policy_pending => policy_pending,
    };
    DomainChange => DomainSetRequest { name, settings as OrDefault, fields };
    (DomainName, AccountPage) [(name, AccountPage { after, limit })] => DomainAccountsRequest { name, after, limit };
    HeldAddress => HeldAddress { address, is_alias => alias, holder };
    Holder => Holder { id, address, is_team => team, is_removed => removed };
    SharedAccountAdd => SharedAccountAddRequest { address as NewAddress, members, limits, idempotency_key };
    UseWatch => UseWatch { since, now };
    MemberEntry => MemberEntry { account => id, address, state };
    AclEntry => AclEntry { mailbox, to => address, account, rights, denied, is_blocked => blocked };
    (AccountSelector, AclChange) [(account, AclChange { mailbox, to, rights, denied })]
        => AclSetRequest { account, mailbox, to => address, rights, denied };
}

wrappers! {
    DomainSetProgress { accounts: u64 };
}

scalars! {
    Hosting => Option<String>, |hosting| hosting.name().map(str::to_owned),
        |wire| Self::named(wire.as_deref()).ok_or(DecodeError::Unknown("hosting"));
    MemberState => String, |state| state.as_str().to_owned(), |wire| Ok(Self::named(&wire));
}

formats! {
    /// The name of a domain that is to be created.
    NewDomain: DomainName => String, |name| name.to_wire(), |text| DomainName::for_new_domain(&text).ok_or(DecodeError::Invalid("domain"));
    /// A sum that is capped at 64 bits.
    Saturating: u128 => u64, |sum| u64::try_from(*sum).unwrap_or(u64::MAX), |wire| Ok(wire.into());
}
