//! A node's port for the tools of a help desk.

use std::net::IpAddr;

use mailstore::address::Address;
use mailstore::command::Command;
use mailstore::ports::NodeSupport;
use mailstore::reply::Restored;
use mailstore::standing::SourceLogin;
use mailstore::support::{
    Attribution, History, HistoryItem, HistoryQuery, Inventory, RemovalRequest, RemovalStep, SendingVerdict,
};
use mailstore::undelete::DeletedQuery;
use mailstore::{AccountId, Reply, RequestId};
use proto_convert::messages;

use super::NodeClient;
use crate::call::calls;
use crate::generated::node as proto;
use crate::wire::{Required, Wire, wrappers};

calls! {
    impl NodeSupport for NodeClient, served by routes;

    fn propose_as(account: AccountId, id: RequestId, command: Command, by: &Attribution) -> Reply
        = support::PROPOSE_AS(ProposeAsRequest { account, id => encoded_request_id, command => encoded_command, by as Required })
            for AuditedAdmin via requests;
    fn restore_deleted_as(account: AccountId, id: RequestId, query: &DeletedQuery, by: &Attribution) -> Restored
        = support::RESTORE_DELETED_AS(RestoreDeletedAsRequest { account, id => encoded_request_id, query => encoded_query, by as Required })
            for AuditedAdmin via slow;
    fn inventory(account: AccountId) -> Inventory
        = support::INVENTORY(AccountRequest { account }) for AuditedAdmin via slow;
    fn history(account: AccountId, query: &HistoryQuery) -> History
        = support::HISTORY(HistoryRequest { account, query as Required }) for AuditedAdmin via requests;
    fn remove_selected(account: AccountId, removal: &RemovalRequest, by: &Attribution) -> RemovalStep
        = support::REMOVE_SELECTED(RemoveSelectedRequest { account, removal as Required, by as Required }) for AuditedAdmin via slow;
    fn undo_removal(account: AccountId, id: RequestId, removal: String, by: &Attribution) -> RemovalStep
        = support::UNDO_REMOVAL(UndoRemovalRequest { account, id => encoded_request_id, removal, by as Required })
            for AuditedAdmin via slow;
    fn admit_sending(account: AccountId, client: IpAddr, recipients: u32, is_dry_run: bool) -> SendingVerdict
        = support::ADMIT_SENDING(AdmitSendingRequest { account, client, recipients, is_dry_run }) for Delivery via requests;
    fn record_refusal(account: AccountId, sender: String, reason: String) -> ()
        = support::RECORD_REFUSAL(RecordRefusalRequest { account, sender, reason }) for Delivery via requests;
    fn record_failed_login(account: AccountId, item: HistoryItem) -> ()
        = support::RECORD_FAILED_LOGIN(RecordFailedLoginRequest { account, item as Required }) for AuditedAdmin via requests;
    fn source_login(account: AccountId, client: IpAddr, login_name: Option<Address>) -> SourceLogin
        = support::SOURCE_LOGIN(SourceLoginRequest { account, client, login_name }) for AuditedAdmin via slow;
}

messages! {
    () [()] => RecordRefusalResponse {};
    SourceLogin => SourceLoginResponse { is_known, is_refused, is_locked, hash_digest };
}

wrappers! {
    AdmitSendingResponse { verdict: i32 };
}
