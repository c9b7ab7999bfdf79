//! The calls for accounts, mailboxes, sessions and nodes.

use proto_convert::messages;

use super::accounts::{NewAddress, NewAlias, NewAppPasswordName};
use crate::call::{Collected, Items, admin_service};
use crate::generated::admin as proto;
use crate::wire::{OrDefault, Required, Seconds, Wire, wrappers};

mailstore::administration_calls!(admin_service {
    via calls;

    account_add(account) = admin::ACCOUNT_ADD(account);
    account_list() as Items = admin::ACCOUNT_LIST(AccountListRequest {});
    account_show(account) = admin::ACCOUNT_SHOW(account);
    account_set_secret(account, secret) = admin::ACCOUNT_SET_SECRET(AccountSetSecretRequest { account, secret as Required });
    account_suspend(account, suspended) = admin::ACCOUNT_SUSPEND(AccountSuspendRequest { account, suspended });
    account_rename(account, address, keeps_links)
        = admin::ACCOUNT_RENAME(AccountRenameRequest { account, address as NewAddress, keeps_links => keep_aliases });
    alias_add(account, alias) = admin::ALIAS_ADD(AliasAddRequest { account, alias as NewAlias });
    address_owner(address) = admin::ADDRESS_OWNER(AddressOwnerRequest { address });
    alias_remove(alias) = admin::ALIAS_REMOVE(AliasRemoveRequest { alias });
    account_remove(account, retention)
        = admin::ACCOUNT_REMOVE(AccountRemoveRequest { account, retention => retention_seconds as Option<Seconds> });
    account_restore(account) = admin::ACCOUNT_RESTORE(account);
    account_purge(account) = admin::ACCOUNT_PURGE(account);
    account_change_backend(account, change)
        = admin::ACCOUNT_CHANGE_HOME(AccountChangeHomeRequest { account, change as Required });
    account_set_limits(account, change) = admin::ACCOUNT_SET_LIMITS((account, change));
    account_allow(account, change) = admin::ACCOUNT_ALLOW((account, change));
    account_switch_protocols(account, switch) = admin::ACCOUNT_SWITCH_PROTOCOLS((account, switch));
    app_password_add(account, name, protocols)
        = admin::APP_PASSWORD_ADD(AppPasswordAddRequest { account, name as NewAppPasswordName, protocols });
    app_password_remove(account, name) = admin::APP_PASSWORD_REMOVE(AppPasswordRemoveRequest { account, name });
    mailbox_list(account) as Collected = admin::MAILBOX_LIST(account);
    mailbox_create(account, name, special_use) = admin::MAILBOX_CREATE(MailboxCreateRequest { account, name, special_use });
    mailbox_delete(account, name) = admin::MAILBOX_DELETE(MailboxDeleteRequest { account, name });
    deleted_list(account, query) = admin::DELETED_LIST(DeletedRequest { account, query as OrDefault });
    deleted_restore(account, query) = admin::DELETED_RESTORE(DeletedRequest { account, query as OrDefault });
    deleted_purge(account) = admin::DELETED_PURGE(account);
    transfer_begin(account, transfer) = admin::TRANSFER_BEGIN((account, transfer));
    transfer_arrived(account, number) = admin::TRANSFER_ARRIVED(TransferArrivedRequest { account, number });
    session_list(account) as Collected = admin::SESSION_LIST(SessionListRequest { account });
    session_kick(account, session) = admin::SESSION_KICK(SessionKickRequest { account, session });
    text_index_list(group) = admin::TEXT_INDEX_LIST(TextIndexListRequest { group });
    text_index_rebuild(group, node) = admin::TEXT_INDEX_REBUILD(TextIndexRebuildRequest { group, node });
    offload(task) as Items = admin::OFFLOAD(OffloadRequest { task });
    status() = admin::STATUS(StatusRequest {});
});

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

messages! {
    // Absent limits would mean unlimited, which must be requested explicitly.
    (AccountSelector, QuotaChange) [(account, QuotaChange { limits, keeps_storage, keeps_messages, keeps_mailboxes })]
        => AccountSetLimitsRequest {
            account,
            limits as Required,
            keeps_storage => keep_storage_bytes,
            keeps_messages => keep_messages,
            keeps_mailboxes => keep_mailboxes,
        };
    // Absent rules would allow every login, which must be requested explicitly.
    (AccountSelector, RulesChange) [(account, RulesChange { rules, keeps_protocols, keeps_networks })]
        => AccountAllowRequest {
            account, rules => login_rules as Required, keeps_protocols => keep_protocols, keeps_networks => keep_networks,
        };
}
