//! A node's port for domains and mailbox rights.

use mailstore::account_lists::{AddressPage, NamedAccount, Survey};
use mailstore::address::Address;
use mailstore::border::SourceValues;
use mailstore::domain::{Domain, DomainIndexEntry, DomainLookup, DomainName};
use mailstore::links::{Link, LinkKey, LinkKind};
use mailstore::members::MemberEntry;
use mailstore::ports::{AclEntry, NodeTenants};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};
use proto_convert::messages;

use super::NodeClient;
use crate::call::{Collected, calls};
use crate::generated::node as proto;
use crate::wire::{Wire, wrappers};

calls! {
    impl NodeTenants for NodeClient, served by routes;

    fn domain(name: &DomainName) -> DomainLookup
        = node_admin::DOMAIN(DomainRequest { name }) for Lookup via requests;
    fn domains(group: GroupId) -> Vec<Domain> as Collected
        = node_admin::DOMAINS(AccountsRequest { group }) for AuditedAdmin via slow;
    fn domain_members(name: &DomainName, first: AccountId, limit: u32) -> Vec<DomainIndexEntry>
        = node_admin::DOMAIN_MEMBERS(DomainMembersRequest { name, first, limit }) for AuditedAdmin via requests;
    fn domain_links(name: &DomainName, kind: LinkKind, after: Option<LinkKey>, limit: u32) -> Vec<Link>
        = node_admin::DOMAIN_LINKS(DomainLinksRequest { name, kind => aliases, after, limit }) for AuditedAdmin via requests;
    fn domain_addresses(name: &DomainName, after: &NamedAccount, limit: u32) -> AddressPage
        = node_admin::DOMAIN_ADDRESSES(DomainAddressesRequest { name, after => encoded_after, limit }) for AuditedAdmin via requests;
    fn domain_survey(name: &DomainName) -> Option<Survey>
        = node_admin::DOMAIN_SURVEY(DomainRequest { name }) for AuditedAdmin via requests;
    fn acl_entries(account: AccountId) -> Vec<AclEntry> as Collected
        = node_admin::ACL_ENTRIES(AccountRequest { account }) for AuditedAdmin via slow;
    fn accounts_naming(group: GroupId, name: &DomainName) -> Vec<AccountId>
        = node_admin::ACCOUNTS_NAMING(AccountsNamingRequest { group, name }) for AuditedAdmin via slow;
    fn source_values(account: AccountId) -> SourceValues
        = node_admin::SOURCE_VALUES(AccountRequest { account }) for AuditedAdmin via slow;
    fn member_entries(account: AccountId) -> Vec<MemberEntry> as Collected
        = node_admin::MEMBER_ENTRIES(AccountRequest { account }) for AuditedAdmin via slow;
    fn address_changed_at(address: &Address) -> Option<Timestamp>
        = node_admin::ADDRESS_CHANGED_AT(AddressChangedAtRequest { address }) for AuditedAdmin via requests;
    fn note_staff_forward(account: AccountId) -> ()
        = node_admin::NOTE_STAFF_FORWARD(NoteStaffForwardRequest { account }) for AuditedAdmin via slow;
    fn source_keeps_address(account: AccountId, address: &Address) -> bool
        = node_admin::SOURCE_KEEPS_ADDRESS(SourceKeepsAddressRequest { account, address }) for AuditedAdmin via slow;
}

messages! {
    // Peers of 0.6.0 read the flags that are always set.
    DomainLookup => DomainResponse {
        is_complete => complete, has_links => links_complete, is_unconfirmed, lacks_identity_source,
        domain => encoded_domain;
        supported: true, keeps_borders: true, has_identities: true, has_lists: true,
    };
    () [()] => NoteStaffForwardResponse {};
    SourceValues => SourceValuesResponse { has_user, address, quota_bytes, could_refill_address };
    DomainIndexEntry => DomainMember { account, storage_bytes, is_team => team, name };
}

wrappers! {
    AddressChangedAtResponse { time: Option<u64> };
    SourceKeepsAddressResponse { keeps: bool };
    AccountsNamingResponse { accounts: Vec<bytes::Bytes> };
    DomainAddressesResponse { encoded_page: bytes::Bytes };
    DomainSurveyResponse { encoded_survey: Option<bytes::Bytes> };
    DomainLinksResponse { encoded_links: Vec<bytes::Bytes> };
    DomainMembersResponse { members: Vec<proto::DomainMember> };
}
