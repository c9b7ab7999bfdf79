//! The calls for accounts, mailboxes, sessions and nodes.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::backend::BackendChange;
use mailstore::login::{AppPasswordName, LoginRules, Protocols};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::ports::{
    AccountAdd, AccountSelector, Administration, BoxStream, NodeStatus, SecretChange, SessionInfo,
    StartedTransfer, TextIndexStatus, TransferRequest,
};
use mailstore::query::{AccountInfo, MailboxTree};
use mailstore::reply::Restored;
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;
use mailstore::undelete::{DeletedMail, DeletedQuery};
use mailstore::{AccountId, GroupId, MailboxId, SessionId, StoreError};
use zeroize::Zeroizing;

use super::AdminClient;
use super::accounts::{NewAddress, NewAlias, NewAppPasswordName};
use crate::call::{Collected, Items, calls};
use crate::generated::admin as proto;
use crate::wire::{OrDefault, Required, Seconds, messages, wrappers};

calls! {
    impl Administration for AdminClient, served by routes from PerActor;

    fn account_add(account: AccountAdd) -> AccountId
        = admin::ACCOUNT_ADD(account) for Admin via calls;
    fn account_list() -> BoxStream<Result<AccountInfo, StoreError>> as Items
        = admin::ACCOUNT_LIST(AccountListRequest {}) for Admin via calls;
    fn account_show(account: &AccountSelector) -> AccountInfo
        = admin::ACCOUNT_SHOW(account) for Admin via calls;
    fn account_set_secret(account: &AccountSelector, secret: SecretChange) -> ()
        = admin::ACCOUNT_SET_SECRET(AccountSetSecretRequest { account, secret as Required }) for Admin via calls;
    fn account_suspend(account: &AccountSelector, suspended: bool) -> ()
        = admin::ACCOUNT_SUSPEND(AccountSuspendRequest { account, suspended }) for Admin via calls;
    fn account_rename(account: &AccountSelector, address: Address, keeps_links: bool) -> ()
        = admin::ACCOUNT_RENAME(AccountRenameRequest { account, address as NewAddress, keeps_links => keep_aliases })
        for Admin via calls;
    fn account_remove(account: &AccountSelector, retention: Option<Duration>) -> Timestamp
        = admin::ACCOUNT_REMOVE(AccountRemoveRequest { account, retention => retention_seconds as Option<Seconds> })
        for Admin via calls;
    fn account_restore(account: &AccountSelector) -> ()
        = admin::ACCOUNT_RESTORE(account) for Admin via calls;
    fn account_change_backend(account: &AccountSelector, change: BackendChange) -> ()
        = admin::ACCOUNT_CHANGE_HOME(AccountChangeHomeRequest { account, change as Required }) for Admin via calls;
    // Absent limits would mean unlimited, which must be requested explicitly.
    fn account_set_limits(account: &AccountSelector, limits: QuotaLimits) -> ()
        = admin::ACCOUNT_SET_LIMITS(AccountSetLimitsRequest { account, limits as Required }) for Admin via calls;
    // Absent rules would allow every login, which must be requested explicitly.
    fn account_allow(account: &AccountSelector, login_rules: LoginRules) -> ()
        = admin::ACCOUNT_ALLOW(AccountAllowRequest { account, login_rules as Required }) for Admin via calls;

    fn app_password_add(account: &AccountSelector, name: AppPasswordName, protocols: Protocols) -> Zeroizing<String>
        = admin::APP_PASSWORD_ADD(AppPasswordAddRequest { account, name as NewAppPasswordName, protocols }) for Admin via calls;
    fn app_password_remove(account: &AccountSelector, name: &AppPasswordName) -> ()
        = admin::APP_PASSWORD_REMOVE(AppPasswordRemoveRequest { account, name }) for Admin via calls;

    fn alias_add(account: &AccountSelector, alias: Address) -> ()
        = admin::ALIAS_ADD(AliasAddRequest { account, alias as NewAlias }) for Admin via calls;
    fn address_owner(address: &Address) -> AccountInfo
        = admin::ADDRESS_OWNER(AddressOwnerRequest { address }) for Admin via calls;
    fn alias_remove(alias: &Address) -> ()
        = admin::ALIAS_REMOVE(AliasRemoveRequest { alias }) for Admin via calls;

    fn mailbox_list(account: &AccountSelector) -> MailboxTree as Collected
        = admin::MAILBOX_LIST(account) for Admin via calls;
    fn mailbox_create(account: &AccountSelector, name: MailboxName, special_use: SpecialUse) -> MailboxId
        = admin::MAILBOX_CREATE(MailboxCreateRequest { account, name, special_use }) for Admin via calls;
    fn mailbox_delete(account: &AccountSelector, name: MailboxName) -> ()
        = admin::MAILBOX_DELETE(MailboxDeleteRequest { account, name }) for Admin via calls;

    fn deleted_list(account: &AccountSelector, query: &DeletedQuery) -> DeletedMail
        = admin::DELETED_LIST(DeletedRequest { account, query as OrDefault }) for Admin via calls;
    fn deleted_restore(account: &AccountSelector, query: &DeletedQuery) -> Restored
        = admin::DELETED_RESTORE(DeletedRequest { account, query as OrDefault }) for Admin via calls;
    fn deleted_purge(account: &AccountSelector) -> u64
        = admin::DELETED_PURGE(account) for Admin via calls;

    fn transfer_begin(account: &AccountSelector, transfer: TransferRequest) -> StartedTransfer
        = admin::TRANSFER_BEGIN((account, transfer)) for Admin via calls;
    fn transfer_arrived(account: &AccountSelector, number: TransferNumber) -> bool
        = admin::TRANSFER_ARRIVED(TransferArrivedRequest { account, number }) for Admin via calls;

    fn session_list(account: Option<&AccountSelector>) -> Vec<SessionInfo> as Collected
        = admin::SESSION_LIST(SessionListRequest { account }) for Admin via calls;
    fn session_kick(account: &AccountSelector, session: Option<SessionId>) -> u64
        = admin::SESSION_KICK(SessionKickRequest { account, session }) for Admin via calls;

    fn text_index_list(group: Option<GroupId>) -> Vec<TextIndexStatus>
        = admin::TEXT_INDEX_LIST(TextIndexListRequest { group }) for Admin via calls;
    fn text_index_rebuild(group: GroupId, node: Option<&str>) -> Vec<String>
        = admin::TEXT_INDEX_REBUILD(TextIndexRebuildRequest { group, node }) for Admin via calls;

    fn offload(task: OffloadTask) -> BoxStream<Result<OffloadProgress, StoreError>> as Items
        = admin::OFFLOAD(OffloadRequest { task }) for Admin via calls;

    fn status() -> Vec<NodeStatus>
        = admin::STATUS(StatusRequest {}) for Admin via calls;
}

messages! {
    () [()] => Done {};
}

wrappers! {
    AccountAddResponse { id: String };
    AccountRemoveResponse { purge_after: u64 };
    AppPasswordAddResponse { secret: Option<proto::Secret> };
    DeletedPurgeResponse { messages: u64 };
    MailboxCreateResponse { id: u32 };
    SessionKickResponse { ended: u64 };
    StatusResponse { nodes: Vec<proto::Node> };
    TextIndexListResponse { indexes: Vec<proto::TextIndex> };
    TextIndexRebuildResponse { nodes: Vec<String> };
    TransferArrivedResponse { arrived: bool };
}
