//! A node's admin port.

use std::sync::Arc;

use bytes::Bytes;
use mailstore::account::Credentials;
use mailstore::command::{Command, Subject};
use mailstore::error::DecodeError;
use mailstore::ids::RequestId;
use mailstore::import::ImportCommand;
use mailstore::import::tracked::ImportStatus;
use mailstore::members::MemberEntry;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::backup::{BackupProgress, BackupRequest, RestoreShare, ShareStep};
use mailstore::ports::offload::{BucketAccess, OffloadProgress, OffloadTask};
use mailstore::ports::{
    AccountSelector, AclEntry, BoxStream, ExportItem, ExportQuery, ExportedMessage, NodeAdmin, NodeStatus,
    SecretChange, SecretOwner, SessionInfo, TextIndexStatus,
};
use mailstore::query::{AccountInfo, MailboxTree};
use mailstore::reply::Restored;
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::undelete::{DeletedMail, DeletedQuery};
use mailstore::{AccountId, BlobId, GroupId, MailboxId, Reply, SessionId, StoreError};
use proto_convert::{decode, encode, messages};

use super::NodeClient;
use super::chunks::Chunks;
use crate::call::{CallError, Collected, Context, Items, Service, calls};
use crate::generated::{admin, node as proto};
use crate::status::decoded;
use crate::transport::{Access, Services};
use crate::wire::{Wire, embedded, wrappers};

calls! {
    impl NodeAdmin for NodeClient, served by routes;

    fn status_of_imports(account: AccountId, mailbox: Option<MailboxId>) -> ImportStatus
        = node_admin::IMPORT_STATUS((account, mailbox)) for AuditedAdmin via imports;
    fn exported_messages(account: AccountId, query: ExportQuery) -> Vec<ExportedMessage>
        = node_admin::EXPORT_MESSAGES((account, query)) for AuditedAdmin via imports;
    fn exported_items(account: AccountId) -> Vec<ExportItem> as Collected
        = node_admin::EXPORT_ITEMS(AccountRequest { account }) for AuditedAdmin via slow;
    fn exported_queued(account: AccountId, number: OutgoingNumber, offset: u32) -> Bytes
        = node_admin::EXPORT_QUEUED(ExportQueuedRequest { account, number, offset }) for AuditedAdmin via imports;
    fn derive_credentials(owner: SecretOwner, secret: SecretChange) -> Credentials
        = node_admin::DERIVE_CREDENTIALS((owner, secret)) for AuditedAdmin via requests;
    fn account(account: AccountId) -> AccountInfo
        = node_admin::ACCOUNT(AccountRequest { account }) for AuditedAdmin via requests;
    fn account_tree(account: AccountId) -> MailboxTree as Chunks
        = node_admin::ACCOUNT_TREE(AccountRequest { account }) for AuditedAdmin via requests;
    fn deleted_mail(account: AccountId, query: &DeletedQuery) -> DeletedMail
        = node_admin::DELETED_MAIL(DeletedMailRequest { account, query => encoded_query }) for AuditedAdmin via slow;
    fn restore_deleted(account: AccountId, id: RequestId, query: &DeletedQuery) -> Restored
        = node_admin::RESTORE_DELETED(RestoreDeletedRequest {
            account, id => encoded_request_id, query => encoded_query,
        }) for AuditedAdmin via slow;
    fn transfer_state(account: AccountId, number: TransferNumber) -> Option<TransferState>
        = node_admin::TRANSFER_STATE(TransferStateRequest { account, number }) for AuditedAdmin via requests;
    fn copy_content_from_group(account: AccountId, blob: BlobId, from: GroupId) -> ()
        = node_admin::BRING_CONTENT(BringContentRequest { account, blob, from }) for AuditedAdmin via slow;
    fn accounts(group: GroupId) -> BoxStream<Result<AccountInfo, StoreError>> as Items
        = node_admin::ACCOUNTS(AccountsRequest { group }) for AuditedAdmin via listings;
    fn sessions(account: Option<AccountId>) -> Vec<SessionInfo> as Chunks
        = node_admin::SESSIONS(SessionsRequest { account }) for AuditedAdmin via requests;
    fn kick(account: AccountId, session: Option<SessionId>) -> u64
        = node_admin::KICK(KickRequest { account, session }) for AuditedAdmin via requests;
    fn searched_accounts(group: GroupId) -> Vec<AccountId>
        = node_admin::SEARCHED_ACCOUNTS(SearchedAccountsRequest { group }) for AuditedAdmin via requests;
    fn text_index_status(group: Option<GroupId>) -> Vec<TextIndexStatus>
        = node_admin::TEXT_INDEXES(TextIndexesRequest { group }) for AuditedAdmin via requests;
    fn rebuild_text_index(group: GroupId) -> bool
        = node_admin::REBUILD_TEXT_INDEX(RebuildTextIndexRequest { group }) for AuditedAdmin via requests;
    fn offload_groups(task: OffloadTask, groups: Vec<GroupId>) -> BoxStream<Result<OffloadProgress, StoreError>> as Items
        = node_admin::OFFLOAD_GROUPS(OffloadGroupsRequest { task, groups }) for AuditedAdmin via listings;
    fn bucket_access(reads_claim: bool) -> BucketAccess
        = node_admin::BUCKET_ACCESS(BucketAccessRequest { reads_claim }) for AuditedAdmin via requests;
    fn back_up_group(group: GroupId, backup: BackupRequest) -> BackupProgress
        = node_admin::SAVE_GROUP((group, backup)) for AuditedAdmin via requests;
    fn restore_share(share: RestoreShare) -> BoxStream<Result<ShareStep, StoreError>> as Items
        = node_admin::RESTORE_SHARE(share) for AuditedAdmin via listings;
    fn node_status() -> NodeStatus
        = node_admin::STATUS(Empty {}) for AuditedAdmin via requests;

    client {
        async fn propose(
            &self,
            subject: Subject,
            id: Option<RequestId>,
            command: Command,
        ) -> Result<Reply, StoreError> {
            let request = (subject, id, command, Vec::new()).to_wire();
            decoded(self.requests.call(proto::node_admin::PROPOSE, request).await?)
        }

        async fn propose_with_content(
            &self,
            subject: Subject,
            id: RequestId,
            command: ImportCommand,
            contents: Vec<Bytes>,
        ) -> Result<Reply, StoreError> {
            let request = (subject, Some(id), Command::Import(command), contents).to_wire();
            decoded(self.imports.call(proto::node_admin::PROPOSE, request).await?)
        }
    }
}

pub(super) fn serve(services: &mut Services, node: Arc<dyn NodeAdmin>) {
    routes(services, Arc::clone(&node));
    Service::new(services, node).route(proto::node_admin::PROPOSE, Access::AuditedAdmin, propose);
}

async fn propose(
    node: Arc<dyn NodeAdmin>,
    _: Context,
    request: proto::ProposeRequest,
) -> Result<proto::SubmitResponse, CallError> {
    let (subject, id, command, contents) = Proposal::from_wire(request)?;
    let reply = match (command, id) {
        (Command::Import(import), Some(id)) if !contents.is_empty() => {
            node.propose_with_content(subject, id, import, contents).await?
        }
        (command, id) => node.propose(subject, id, command).await?,
    };
    Ok(reply.to_wire())
}

type Proposal = (Subject, Option<RequestId>, Command, Vec<Bytes>);

messages! {
    Proposal [(subject, id, command, contents)] => ProposeRequest {
        subject => encoded_subject, id => encoded_request_id, command => encoded_command, contents,
    };
    (GroupId, BackupRequest) [(group, BackupRequest { since, account })] => SaveGroupRequest { group, since, account };
    BackupProgress => SaveGroupResponse { is_done => done, accounts, bytes, failure };
    BucketAccess => BucketAccessResponse { is_configured, problem, epoch, has_room, stalled_by };
    TextIndexStatus => TextIndex {
        node, group, is_enabled => kept, is_complete => whole, messages, waiting, bytes, written, damaged,
    };
}

wrappers! {
    KickResponse { ended: u64 };
    RebuildTextIndexResponse { begun: bool };
    SearchedAccountsResponse { accounts: Vec<Bytes> };
    TextIndexesResponse { indexes: Vec<proto::TextIndex> };
    TransferStateResponse { encoded_state: Option<Bytes> };
}

impl Wire<proto::EncodedRequest> for (SecretOwner, SecretChange) {
    fn to_wire(&self) -> proto::EncodedRequest {
        let (owner, secret) = self;
        let (account, app_password, resets, secures) = &match *owner {
            SecretOwner::NewAccount => (None, false, false, false),
            SecretOwner::Account(account) => (Some(account), false, false, false),
            SecretOwner::AppPassword(account) => (Some(account), true, false, false),
            SecretOwner::Reset(account) => (Some(account), false, true, false),
            SecretOwner::Secured(account) => (Some(account), false, false, true),
        };
        encode!(EncodedRequest { account, app_password, resets, secures, secret => encoded })
    }

    fn from_wire(wire: proto::EncodedRequest) -> Result<Self, DecodeError> {
        decode!(wire => EncodedRequest { account, app_password, resets, secures, secret => encoded });
        let owner = match (account, app_password, resets, secures) {
            (None, ..) => SecretOwner::NewAccount,
            (Some(account), true, _, _) => SecretOwner::AppPassword(account),
            (Some(account), false, true, _) => SecretOwner::Reset(account),
            (Some(account), false, false, true) => SecretOwner::Secured(account),
            (Some(account), false, false, false) => SecretOwner::Account(account),
        };
        Ok((owner, secret))
    }
}

impl Wire<Bytes> for Restored {
    fn to_wire(&self) -> Bytes {
        Reply::Restored(self.clone()).to_wire()
    }

    fn from_wire(wire: Bytes) -> Result<Self, DecodeError> {
        match Reply::from_wire(wire)? {
            Reply::Restored(restored) => Ok(restored),
            _ => Err(DecodeError::Invalid("reply")),
        }
    }
}

embedded! {
    (AccountSelector, ExportQuery) => admin::ExportMessagesRequest;
    (AccountSelector, Option<MailboxId>) => admin::ImportStatusRequest;
    AclEntry => admin::AclEntry;
    DeletedMail => admin::DeletedMail;
    DeletedQuery => admin::DeletedQuery;
    ExportItem => admin::ExportItem;
    ImportStatus => admin::ImportStatusResponse;
    MemberEntry => admin::MemberEntry;
    OffloadProgress => admin::OffloadStep;
    Vec<ExportedMessage> => admin::ExportMessagesResponse;
}

/// A request of the admin API whose account the router has resolved to an ID.
impl<T: Clone> Wire<proto::EncodedRequest> for (AccountId, T)
where
    (AccountSelector, T): Wire<Bytes>,
{
    fn to_wire(&self) -> proto::EncodedRequest {
        proto::EncodedRequest {
            encoded: (AccountSelector::Id(self.0), self.1.clone()).to_wire(),
            ..proto::EncodedRequest::default()
        }
    }

    fn from_wire(wire: proto::EncodedRequest) -> Result<Self, DecodeError> {
        match <(AccountSelector, T)>::from_wire(wire.encoded)? {
            (AccountSelector::Id(account), rest) => Ok((account, rest)),
            (AccountSelector::Address(_), _) => Err(DecodeError::Invalid("account id")),
        }
    }
}
