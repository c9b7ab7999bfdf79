//! A node's mail port.

use std::sync::Arc;

use bytes::Bytes;
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::command::Command;
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::ids::{MailboxId, ModSeq, RequestId};
use mailstore::name::MailboxName;
use mailstore::ports::{BlobUpload, BoxStream, Caller, Mail};
use mailstore::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, PermittedMessage, Quota, ReadPermit,
};
use mailstore::rights::AccountAccess;
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::small_read::{FoundMessages, SmallRead, SmallResponse, WantedMessages};
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::urlauth::{UrlAuth, UrlAuthMessage};
use mailstore::{DecodeError, Reply, StoreError, UidSet};
use proto_convert::{decode, encode, messages};
use tonic::Status;

use super::chunks::Chunks;
use super::subscriptions::Overflow;
use super::{Claim, NodeClient, upload};
use crate::call::{Items, ResponseFormat, Service, calls, request};
use crate::generated::node as proto;
use crate::generated::node::subscribe_request::Step;
use crate::generated::node::upload_start::Target;
use crate::status::decoded;
use crate::transport::{Access, Services};
use crate::wire::{OrDefault, Wire, wrappers};

calls! {
    impl Mail for NodeClient, served by routes;

    fn mailbox_tree(caller: &Caller, prefix: Option<&str>) -> Arc<MailboxTree> as Chunks
        = mail::MAILBOX_TREE(CallerRequest { caller, prefix => name_prefix }) for Session via bulk_calls;
    fn quota(caller: &Caller) -> Quota
        = mail::QUOTA(caller) for Session via checks;
    fn mailbox_summary(caller: &Caller, mailbox: &MailboxRef) -> Option<MailboxSummary>
        = mail::GLANCE(GlanceRequest { caller, mailbox => encoded_mailbox }) for Session via checks;
    fn annotations(caller: &Caller, query: &AnnotationQuery) -> Vec<Annotation> as Chunks
        = mail::ANNOTATIONS(AnnotationsRequest { caller, query => encoded_query }) for Session via requests;
    fn access(caller: &Caller, mailbox: Option<&MailboxName>) -> AccountAccess as Chunks
        = mail::ACCESS(AccessRequest { caller, mailbox }) for Session via requests;
    fn acl(caller: &Caller, mailbox: &MailboxName) -> AccountAccess as Chunks
        = mail::ACL(AclRequest { caller, mailbox }) for Session via requests;
    fn transferred(caller: &Caller, mailbox: MailboxId, number: TransferNumber) -> Option<TransferState>
        = mail::TRANSFERRED(TransferredRequest { caller, mailbox, number }) for Session via requests;
    fn messages(caller: &Caller, mailbox: MailboxId, uids: UidSet, parts: MessageParts)
        -> BoxStream<Result<Vec<FetchedMessage>, StoreError>> as Items
        = mail::MESSAGES(MessagesRequest { caller, mailbox, uids => encoded_uids, parts => encoded_parts })
        for Session via bulk;
    fn content(caller: &Caller, mailbox: MailboxId, ranges: Vec<ContentRange>)
        -> BoxStream<Result<ContentChunk, StoreError>> as Items
        = mail::CONTENT(ContentRequest { caller, mailbox, ranges => encoded_ranges }) for Session via bulk;
    fn content_by_permit(caller: &Caller, mailbox: MailboxId, permit: ReadPermit, ranges: Vec<ContentRange>)
        -> BoxStream<Result<ContentChunk, StoreError>> as Items
        = mail::CONTENT_BY_TICKET((caller, mailbox, permit, ranges)) for Session via bulk;
    fn sign_urlauth(caller: &Caller, url: &UrlAuth) -> Bytes
        = mail::SIGN_LINK(SignLinkRequest { caller, url => encoded_link }) for Session via requests;
    // The summary of a message may be large.
    fn resolve_urlauth(caller: &Caller, url: &UrlAuth, token: &Bytes) -> Option<UrlAuthMessage>
        = mail::OPEN_LINK(OpenLinkRequest { caller, url => encoded_link, token }) for Session via bulk;
    fn search(caller: &Caller, mailbox: MailboxId, program: SearchProgram) -> SearchResult
        = mail::SEARCH(SearchRequest { caller, mailbox, program => encoded_program }) for Session via untimed;
    fn threads(caller: &Caller, mailbox: MailboxId, program: ThreadProgram) -> Vec<ThreadMember> as Chunks
        = mail::THREADS(ThreadsRequest { caller, mailbox, program => encoded_program }) for Session via untimed;
    fn filter(caller: &Caller, id: RequestId, program: FilterProgram) -> FilterResult
        = mail::FILTER(FilterRequest { caller, id => encoded_request_id, program => encoded_program })
        for Session via untimed;
    fn check_append(caller: &Caller, mailbox: &MailboxName, size: u64, charged_bytes: Option<u64>) -> ()
        = mail::CHECK_APPEND(CheckAppendRequest { caller, mailbox, size, charged_bytes }) for Session via checks;

    client {
        async fn submit(
            &self,
            caller: &Caller,
            id: RequestId,
            command: Command,
            contents: Vec<Bytes>,
        ) -> Result<Reply, StoreError> {
            self.send_change(caller, id, command, contents).await
        }

        async fn changes(&self, caller: &Caller, mailbox: &MailboxRef, since: ModSeq) -> Result<MailboxChanges, StoreError> {
            let request = (Claim::of(caller), mailbox.clone(), since).to_wire();
            let chunks = if since == ModSeq::ZERO {
                self.requests.call(proto::mail::CHANGES, request).await?
            } else {
                self.checks.call(proto::mail::CHANGES, request).await?
            };
            Chunks::receive(chunks).await
        }

        async fn small_read(&self, caller: &Caller, read: &SmallRead) -> Result<Option<SmallResponse>, StoreError> {
            let request = (Claim::of(caller), read.clone()).to_wire();
            decoded(self.bulk_calls.call(proto::mail::SMALL_READ, request).await?).map(Some)
        }

        async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
            let target = Target::Caller(Claim::of(caller).to_wire());
            Ok(upload::begin(&self.bulk, target, size, None))
        }

        async fn watch(&self, caller: &Caller, mailbox: Option<MailboxId>) -> Result<BoxStream<Event>, StoreError> {
            let overflow = match mailbox {
                Some(_) => Overflow::Dropped,
                // Each hint may concern a different mailbox.
                None => Overflow::Replaced(Event::TreeChanged { account: caller.owner }.to_wire()),
            };
            let caller = Claim::of(caller);
            self.subscribe(Step::Watch(request!(WatchRequest { caller, mailbox })), overflow).await
        }
    }
}

pub(super) fn serve(services: &mut Services, node: Arc<dyn Mail>) {
    routes(services, Arc::clone(&node));
    Service::new(services, node)
        .route(proto::mail::CHANGES, Access::Session, |node, context, request| async move {
            let (caller, mailbox, since) = Wire::from_wire(request)?;
            Ok(Chunks::respond(node.changes(&context.caller(caller), &mailbox, since).await?))
        })
        .route(proto::mail::SMALL_READ, Access::Session, |node, context, request| async move {
            let (caller, read): (Claim, SmallRead) = Wire::from_wire(request)?;
            let response = node.small_read(&context.caller(caller), &read).await?;
            Ok(response.ok_or_else(|| Status::unimplemented(""))?.to_wire())
        });
}

messages! {
    (Claim, MailboxRef, ModSeq) [(caller, mailbox, since)] => ChangesRequest { caller, mailbox => encoded_mailbox, since };
    PermittedMessage => TicketMessage { uid, blob, size };
    (Claim, SmallRead) [(caller, SmallRead { mailbox, since, messages })]
        => SmallReadRequest { caller, mailbox => encoded_mailbox, since, messages as OrDefault };
    WantedMessages => WantedMessages { uids => encoded_uids, parts => encoded_parts, offset, length, content_bytes_max };
    SmallResponse => SmallReadResponse { changes => encoded_changes, summary => encoded_glance, messages as OrDefault };
    FoundMessages => FoundMessages { answered => encoded_uids, batch => encoded_batch, content => encoded_chunks };
}

wrappers! {
    GlanceResponse { encoded_glance: Option<Bytes> };
    OpenLinkResponse { encoded_message: Option<Bytes> };
    TransferredResponse { encoded_state: Option<Bytes> };
}

/// The mailbox is not sent, because a permit identifies content regardless of it.
impl Wire<proto::TicketContentRequest> for (Claim, MailboxId, ReadPermit, Vec<ContentRange>) {
    fn to_wire(&self) -> proto::TicketContentRequest {
        let (caller, _, ReadPermit { signed, messages, accepts_packed, reads_bucket }, ranges) = self;
        encode!(TicketContentRequest { caller, signed => ticket, messages, ranges => encoded_ranges, accepts_packed, reads_bucket })
    }

    fn from_wire(wire: proto::TicketContentRequest) -> Result<Self, DecodeError> {
        decode!(wire => TicketContentRequest { caller, signed => ticket, messages, ranges => encoded_ranges, accepts_packed, reads_bucket });
        Ok((caller, MailboxId(0), ReadPermit { signed, messages, accepts_packed, reads_bucket }, ranges))
    }
}
