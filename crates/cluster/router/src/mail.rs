//! Routes the ports of a session to the leader of the account's group.

use std::sync::Arc;

use futures::StreamExt;
use mailstore::StoreError;
use mailstore::emails::query::EmailQuery;
use mailstore::ids::MailboxId;
use mailstore::ports::{Caller, StorageNode};
use mailstore::query::MessageParts;

use crate::group_gate::Subscription;
use crate::hedge::PermittedRead;
use crate::pieces::{ContentPieces, MessagePieces, Origin};
use crate::router::Router;
use crate::upload::{SpooledUpload, Target};

impl Router {
    /// Drops the request for a permit if the group has a single replica, where it is useless.
    fn useful_parts(&self, caller: &Caller, parts: MessageParts) -> MessageParts {
        let permit = parts.permit && self.candidates(self.group_at(caller.owner)).len() > 1;
        MessageParts { permit, ..parts }
    }

    /// A query that reads messages gets the lane and the deadline of IMAP's SEARCH. A plain listing must not wait behind one.
    async fn for_query<T, C, F>(&self, caller: &Caller, query: &EmailQuery, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        if query.reads_messages() {
            self.for_search(caller, call).await
        } else {
            self.for_read(caller, call).await
        }
    }

    fn origin(&self, caller: &Caller, mailbox: MailboxId) -> Origin {
        Origin {
            router: self.clone(),
            caller: caller.clone(),
            mailbox,
        }
    }
}

/// Sends a call to the leader as it is. Each attempt gets its own copy of the arguments.
macro_rules! forward {
    ($router:ident, $port:ident::$name:ident($caller:ident $(, $argument:ident)*)) => {
        route!($name)($router, $caller, |node| {
            $(let $argument = Clone::clone(&$argument);)*
            async move { $port::$name(&*node, $caller $(, $argument)*).await }
        })
        .await
    };
}

/// The function that gives a forwarded call its lane and its deadline. Reads that a guest can ask for are listed.
#[rustfmt::skip]
macro_rules! route {
    (mailbox_summary) => { Router::for_light_read };
    (changes) => { Router::for_light_read };
    (search) => { Router::for_search };
    (threads) => { Router::for_search };
    (mailbox_tree) => { Router::for_read };
    (quota) => { Router::for_read };
    (annotations) => { Router::for_read };
    (access) => { Router::for_read };
    (resolve_urlauth) => { Router::for_read };
    (check_append) => { Router::for_read };
    (snapshot) => { Router::for_read };
    (object_changes) => { Router::for_read };
    (read_upload) => { Router::for_read };
    ($other:ident) => { Router::for_session };
}

mailstore::mail_calls!(
    #[others(forward)]
    impl Mail for Router {
        async fn small_read(
            &self,
            caller: &Caller,
            read: &SmallRead,
        ) -> Result<Option<SmallResponse>, StoreError> {
            let mut read = read.clone();
            read.messages.parts = self.useful_parts(caller, read.messages.parts);
            let read = &read;
            let response = self.for_read(caller, |node| async move { node.small_read(caller, read).await });
            Ok(response.await?.map(|mut response| {
                let chunks = std::mem::take(&mut response.messages.content).into_iter();
                response.messages.content = chunks
                    .map(ContentChunk::unpacked)
                    .collect::<Option<_>>()
                    .unwrap_or_default();
                response
            }))
        }

        async fn messages(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            uids: UidSet,
            parts: MessageParts,
        ) -> Result<BoxStream<Result<Vec<FetchedMessage>, StoreError>>, StoreError> {
            let parts = self.useful_parts(caller, parts);
            let request = MessagePieces::new(self.origin(caller, mailbox), uids, parts);
            self.read_ahead().read(request).await
        }

        async fn content(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            ranges: Vec<ContentRange>,
        ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
            let request = ContentPieces::new(self.origin(caller, mailbox), None, ranges);
            self.read_ahead().read(request).await
        }

        async fn content_by_permit(
            &self,
            caller: &Caller,
            mailbox: MailboxId,
            permit: ReadPermit,
            ranges: Vec<ContentRange>,
        ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
            let request = ContentPieces::new(
                self.origin(caller, mailbox),
                Some(PermittedRead::new(permit)),
                ranges,
            );
            self.read_ahead().read(request).await
        }

        async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
            let target = Target::Account(caller.clone());
            Ok(Box::new(SpooledUpload::begin(self.clone(), target, size).await?))
        }

        async fn watch(
            &self,
            caller: &Caller,
            mailbox: Option<MailboxId>,
        ) -> Result<BoxStream<Event>, StoreError> {
            let watch = |node: Arc<dyn StorageNode>| async move {
                let events = node.watch(caller, mailbox).await?;
                Ok((node, events))
            };
            let (node, events) = self.subscribe(Subscription::Watch, caller.owner, watch).await?;
            let lost = self
                .leader_checks()
                .join(self.group_at(caller.owner), &node, caller);
            Ok(events.take_until(lost).boxed())
        }
    }
);

mailstore::email_calls!(
    #[others(forward)]
    impl Emails for Router {
        async fn query_emails(
            &self,
            caller: &Caller,
            query: &EmailQuery,
            window: Window,
        ) -> Result<EmailPage, StoreError> {
            self.for_query(caller, query, |node| async move {
                node.query_emails(caller, query, window).await
            })
            .await
        }

        async fn query_changes(
            &self,
            caller: &Caller,
            query: &EmailQuery,
            since: State,
        ) -> Result<Option<QueryChanges>, StoreError> {
            self.for_query(caller, query, |node| async move {
                node.query_changes(caller, query, since).await
            })
            .await
        }
    }
);

mailstore::user_script_calls!(
    #[others(forward)]
    impl Scripts for Router {}
);
