//! A node's ports for Sieve scripts and the outgoing mail queue.

use std::sync::Arc;

use bytes::Bytes;
use mailstore::command::Command;
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{
    BoxStream, Caller, Mail, NodeScriptAdmin, QueueScope, ScriptDiagnostic, Scripts, StorageNode,
};
use mailstore::script::{ScriptCommand, ScriptList, ScriptName};
use mailstore::{AccountId, RequestId, StoreError};
use proto_convert::{messages, oneofs};

use super::NodeClient;
use crate::call::{Items, calls};
use crate::generated::node as proto;
use crate::transport::Services;
use crate::wire::{Required, Wire, wrappers};

calls! {
    impl Scripts for NodeClient, served by session_routes;

    fn scripts(caller: &Caller) -> ScriptList
        = mail::SCRIPTS(caller) for Session via requests;
    fn script(caller: &Caller, name: &ScriptName) -> Bytes
        = mail::SCRIPT(ScriptRequest { caller, name }) for Session via bulk;

    client {
        async fn change_scripts(
            &self,
            caller: &Caller,
            id: RequestId,
            command: ScriptCommand,
        ) -> Result<(), StoreError> {
            let command = Command::Script(command);
            self.submit(caller, id, command, Vec::new()).await.map(drop)
        }
    }
}

calls! {
    impl NodeScriptAdmin for NodeClient, served by admin_routes;

    fn scripts_of(account: AccountId) -> ScriptList
        = node_admin::SCRIPTS_OF(AccountRequest { account }) for AuditedAdmin via requests;
    fn script_of(account: AccountId, name: &ScriptName) -> Bytes
        = node_admin::SCRIPT_OF(ScriptOfRequest { account, name }) for AuditedAdmin via requests;
    fn script_diagnostics(content: Bytes) -> Vec<ScriptDiagnostic>
        = node_admin::SCRIPT_FLAWS(ScriptFlawsRequest { content }) for AuditedAdmin via requests;
    fn queued_mail(scope: QueueScope, filter: QueueFilter) -> BoxStream<Result<QueuedMail, StoreError>> as Items
        = node_admin::QUEUED_MAIL((scope, filter)) for AuditedAdmin via listings;
    fn remove_mail(account: AccountId, number: OutgoingNumber, removal: QueueRemoval) -> ()
        = node_admin::REMOVE_MAIL((account, number, removal)) for AuditedAdmin via requests;
    fn may_file_into(owner: AccountId, user: AccountId, mailbox: &MailboxName) -> bool
        = node_admin::MAY_FILE_INTO(MayFileIntoRequest { owner, user, mailbox }) for AuditedAdmin via requests;
}

pub(super) fn serve(services: &mut Services, node: &Arc<dyn StorageNode>) {
    session_routes(services, Arc::clone(node) as _);
    admin_routes(services, Arc::clone(node) as _);
}

messages! {
    ScriptDiagnostic => ScriptFlaw { line, column, message };
    (QueueScope, QueueFilter) [(place, QueueFilter { number, domain })]
        => QueuedMailRequest { place as Required, number, domain };
    (AccountId, OutgoingNumber, QueueRemoval) [(account, number, QueueRemoval { report, discard })]
        => RemoveMailRequest { account, number, report => reports, discard };
}

wrappers! {
    MayFileIntoResponse { allowed: bool };
    ScriptFlawsResponse { flaws: Vec<proto::ScriptFlaw> };
    ScriptResponse { content: Bytes };
}

oneofs! {
    QueueScope => queued_mail_request::Place, "queue scope" { Group(group) => Group(group), Account(account) => Account(account) };
}
