//! A proxy's client for a storage node, over the simulated network.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use mailstore::StoreError;
use mailstore::ports::{BlobUpload, BoxStream, SaslExchange};
use mailstore::query::MailboxChanges;
use storage_node::Node;
use tokio_util::sync::CancellationToken;

use crate::channel::SimChannel;
use crate::mutation::Mutation;
use crate::network::Network;

/// A client from one proxy to the node that currently runs on one machine.
pub(crate) struct RemoteNode {
    channel: SimChannel,
    mutation: Option<Mutation>,
    attempts: Arc<AtomicU64>,
}

impl RemoteNode {
    /// Returns a client that stops working when `process` is cancelled.
    pub(crate) fn new(network: &Network, from: &str, to: &str, process: CancellationToken) -> Self {
        Self {
            channel: SimChannel::new(network, from, to, process),
            mutation: None,
            attempts: Arc::default(),
        }
    }

    /// Injects a defect. `attempts` counts the changes that the process has attempted on any node.
    pub(crate) fn with_mutation(mut self, mutation: Option<Mutation>, attempts: &Arc<AtomicU64>) -> Self {
        self.mutation = mutation;
        self.attempts = Arc::clone(attempts);
        self
    }

    /// Makes a call that returns a plain value. `Clone` excludes streams and handles, which must break with the connection.
    async fn call<T, C, F>(&self, call: C) -> Result<T, StoreError>
    where
        T: Clone + Send,
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<T, StoreError>> + Send,
    {
        self.channel.call(call).await.map(|(answer, _)| answer)
    }

    /// Makes a streaming call; the stream fails when the node goes down.
    async fn stream<T, C, F>(&self, call: C) -> Result<BoxStream<Result<T, StoreError>>, StoreError>
    where
        T: Send + 'static,
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<BoxStream<Result<T, StoreError>>, StoreError>> + Send,
    {
        let (items, gone) = self.channel.call(call).await?;
        Ok(self.channel.items(items, gone))
    }

    /// Makes a call that returns events; the stream ends when the node goes down.
    async fn events<T, C, F>(&self, call: C) -> Result<BoxStream<T>, StoreError>
    where
        T: Send + 'static,
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<BoxStream<T>, StoreError>> + Send,
    {
        let (events, gone) = self.channel.call(call).await?;
        Ok(self.channel.events(events, gone))
    }

    async fn begin_upload<C, F>(&self, call: C) -> Result<Box<dyn BlobUpload>, StoreError>
    where
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<Box<dyn BlobUpload>, StoreError>> + Send,
    {
        let (upload, gone) = self.channel.call(call).await?;
        Ok(self.channel.upload(upload, gone))
    }

    async fn begin_exchange<C, F>(&self, call: C) -> Result<Box<dyn SaslExchange>, StoreError>
    where
        C: FnOnce(Node) -> F + Send,
        F: Future<Output = Result<Box<dyn SaslExchange>, StoreError>> + Send,
    {
        let (exchange, gone) = self.channel.call(call).await?;
        Ok(self.channel.exchange(exchange, gone))
    }

    /// Returns the changes as a proxy with the injected defect sees them.
    fn received(&self, changes: MailboxChanges) -> MailboxChanges {
        match self.mutation {
            Some(Mutation::SwallowExpunge) => crate::mutation::without_one_expunge(changes),
            _ => changes,
        }
    }
}

/// Makes the same call on the node.
macro_rules! forward {
    ($remote:ident, $port:ident::$name:ident($($argument:ident),*)) => {
        transport!($name)($remote, |node| async move { $port::$name(&node, $($argument),*).await }).await
    };
}

/// The function that carries the result of a call over the network.
#[rustfmt::skip]
macro_rules! transport {
    (messages) => { Self::stream };
    (content) => { Self::stream };
    (content_by_permit) => { Self::stream };
    (accounts) => { Self::stream };
    (offload_groups) => { Self::stream };
    (restore_share) => { Self::stream };
    (queued_mail) => { Self::stream };
    (watch) => { Self::events };
    (notices) => { Self::events };
    (upload) => { Self::begin_upload };
    (upload_to_group) => { Self::begin_upload };
    (begin_login_at) => { Self::begin_exchange };
    (resume_login) => { Self::begin_exchange };
    ($other:ident) => { Self::call };
}

mailstore::mail_calls!(
    #[others(forward)]
    impl Mail for RemoteNode {
        async fn submit(
            &self,
            caller: &Caller,
            request: RequestId,
            command: Command,
            contents: Vec<Bytes>,
        ) -> Result<Reply, StoreError> {
            let request = match self.mutation {
                Some(Mutation::RetryUnderNewId) => RequestId {
                    sequence: request.sequence + (self.attempts.fetch_add(1, Ordering::Relaxed) << 32),
                    ..request
                },
                _ => request,
            };
            self.call(|node| async move { node.submit(caller, request, command, contents).await }).await
        }

        async fn changes(
            &self,
            caller: &Caller,
            mailbox: &MailboxRef,
            since: ModSeq,
        ) -> Result<MailboxChanges, StoreError> {
            let changes = self.call(|node| async move { node.changes(caller, mailbox, since).await }).await?;
            Ok(self.received(changes))
        }

        async fn small_read(
            &self,
            caller: &Caller,
            read: &SmallRead,
        ) -> Result<Option<SmallResponse>, StoreError> {
            let response = self.call(|node| async move { node.small_read(caller, read).await });
            Ok(response.await?.map(|response| SmallResponse {
                changes: response.changes.map(|changes| self.received(changes)),
                ..response
            }))
        }
    }
);

mailstore::email_calls!(
    #[others(forward)]
    impl Emails for RemoteNode {}
);

mailstore::user_script_calls!(
    #[others(forward)]
    impl Scripts for RemoteNode {}
);

mailstore::node_login_calls!(
    #[others(forward)]
    impl NodeLogin for RemoteNode {}
);

mailstore::node_delivery_calls!(
    #[others(forward)]
    impl NodeDelivery for RemoteNode {}
);

mailstore::node_admin_calls!(
    #[others(forward)]
    impl NodeAdmin for RemoteNode {}
);

mailstore::node_script_calls!(
    #[others(forward)]
    impl NodeScriptAdmin for RemoteNode {}
);

mailstore::node_support_calls!(
    #[others(forward)]
    impl NodeSupport for RemoteNode {}
);

mailstore::node_tenant_calls!(
    #[others(forward)]
    impl NodeTenants for RemoteNode {}
);
