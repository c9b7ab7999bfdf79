//! A node's port for domains and mailbox rights.

use mailstore::domain::{Domain, DomainLookup, DomainName, Member};
use mailstore::ports::{AclEntry, NodeTenants};
use mailstore::{AccountId, GroupId};

use super::NodeClient;
use crate::call::{Collected, calls};
use crate::generated::node as proto;
use crate::wire::{messages, wrappers};

calls! {
    impl NodeTenants for NodeClient, served by routes;

    fn domain(name: &DomainName) -> DomainLookup
        = node_admin::DOMAIN(DomainRequest { name }) for Lookup via domain_lookups;
    fn domains(group: GroupId) -> Vec<Domain> as Collected
        = node_admin::DOMAINS(AccountsRequest { group }) for AuditedAdmin via slow;
    fn domain_members(name: &DomainName, first: AccountId, limit: u32) -> Vec<Member>
        = node_admin::DOMAIN_MEMBERS(DomainMembersRequest { name, first, limit }) for AuditedAdmin via requests;
    fn acl_entries(account: AccountId) -> Vec<AclEntry> as Collected
        = node_admin::ACL_ENTRIES(AccountRequest { account }) for AuditedAdmin via slow;
}

messages! {
    DomainLookup => DomainResponse { is_supported => supported, is_complete => complete, domain => encoded_domain };
    Member => DomainMember { account, storage_bytes };
}

wrappers! {
    DomainMembersResponse { members: Vec<proto::DomainMember> };
}
