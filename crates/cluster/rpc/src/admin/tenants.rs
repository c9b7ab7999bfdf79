//! The calls for domains and mailbox rights.

use mailstore::domain::{Domain, DomainChange, DomainName, DomainSettings};
use mailstore::ports::{AccountPage, AccountSelector, AclChange, AclEntry, BoxStream, TenantAdministration};
use mailstore::query::AccountInfo;
use mailstore::{DecodeError, StoreError};

use super::AdminClient;
use crate::call::{Collected, Items, calls};
use crate::generated::admin as proto;
use crate::wire::{Format, OrDefault, Wire, messages, wrappers};

calls! {
    impl TenantAdministration for AdminClient, served by routes from PerActor;

    fn domain_add(name: &DomainName, settings: DomainSettings) -> ()
        = admin::DOMAIN_ADD(DomainAddRequest { name as NewDomain, settings as OrDefault }) for Admin via calls;
    fn domain_list() -> Vec<Domain> as Collected
        = admin::DOMAIN_LIST(DomainListRequest {}) for Admin via calls;
    fn domain_show(name: &DomainName) -> Domain
        = admin::DOMAIN_SHOW(DomainRequest { name }) for Admin via calls;
    fn domain_set(change: DomainChange) -> BoxStream<Result<u64, StoreError>> as Items
        = admin::DOMAIN_SET(change) for Admin via calls;
    fn domain_remove(name: &DomainName) -> ()
        = admin::DOMAIN_REMOVE(DomainRequest { name }) for Admin via calls;
    fn domain_accounts(name: &DomainName, page: AccountPage) -> BoxStream<Result<AccountInfo, StoreError>> as Items
        = admin::DOMAIN_ACCOUNTS((name, page)) for Admin via calls;

    fn acl_list(account: &AccountSelector) -> Vec<AclEntry> as Collected
        = admin::ACL_LIST(account) for Admin via calls;
    fn acl_set(account: &AccountSelector, change: AclChange) -> ()
        = admin::ACL_SET((account, change)) for Admin via calls;
}

messages! {
    DomainSettings => DomainSettings {
        default_limits as OrDefault, accounts_max, assigned_bytes_max, is_suspended => suspended, sharing, alias_of,
    };
    Domain => Domain {
        name, settings as OrDefault, configured, accounts, unlimited_accounts, assigned_bytes as Saturating, policy_version,
        is_policy_pending => policy_pending,
    };
    DomainChange => DomainSetRequest { name, settings as OrDefault, fields };
    (DomainName, AccountPage) [(name, AccountPage { after, limit })] => DomainAccountsRequest { name, after, limit };
    AclEntry => AclEntry { mailbox, to => address, rights, denied, is_blocked => blocked };
    (AccountSelector, AclChange) [(account, AclChange { mailbox, to, rights, denied })]
        => AclSetRequest { account, mailbox, to => address, rights, denied };
}

wrappers! {
    DomainSetProgress { accounts: u64 };
}

/// The name of a domain that is to be created.
struct NewDomain;

impl Format<DomainName, String> for NewDomain {
    fn encode(name: DomainName) -> String {
        name.into_wire()
    }

    fn decode(text: String, _: &'static str) -> Result<DomainName, DecodeError> {
        DomainName::for_new_domain(&text).ok_or(DecodeError::Invalid("domain"))
    }
}

/// A sum that is capped at 64 bits.
struct Saturating;

impl Format<u128, u64> for Saturating {
    fn encode(sum: u128) -> u64 {
        u64::try_from(sum).unwrap_or(u64::MAX)
    }

    fn decode(sum: u64, _: &'static str) -> Result<u128, DecodeError> {
        Ok(sum.into())
    }
}
