//! Administration of the groups that this node leads.

use account_store::{Owner, Proposal, tables};
use async_trait::async_trait;
use backup_service::BackupService;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::try_unfold;
use mailstore::account::Credentials;
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::forwarding::{Forward, ForwardingCommand};
use mailstore::ids::RequestId;
use mailstore::import::ImportCommand;
use mailstore::import::tracked::ImportStatus;
use mailstore::login::LoginChange;
use mailstore::members::MembersCommand;
use mailstore::outgoing::{OutgoingCommand, OutgoingNumber};
use mailstore::ports::NodeSupport;
use mailstore::ports::backup::{BackupProgress, BackupRequest, RestoreShare, ShareStep};
use mailstore::ports::offload::{BucketAccess, OffloadProgress, OffloadTask};
use mailstore::ports::{
    BoxStream, ExportItem, ExportQuery, ExportedMessage, NodeAdmin, NodeStatus, SecretChange, SecretOwner,
    SessionInfo, TextIndexStatus,
};
use mailstore::query::{AccountInfo, MailboxTree};
use mailstore::reply::Restored;
use mailstore::script::ScriptCommand;
use mailstore::support::Attribution;
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::undelete::{DeletedMail, DeletedQuery};
use mailstore::{AccountId, BlobId, GroupId, Reply, SessionId, StoreError};
use mailstore_engine::read;
use offload::Offloader;

use crate::node::Node;

#[async_trait]
impl NodeAdmin for Node {
    async fn propose(
        &self,
        subject: Subject,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, StoreError> {
        self.propose_admin(subject, request, command, Attribution::default()).await
    }

    async fn propose_with_content(
        &self,
        subject: Subject,
        request: RequestId,
        command: ImportCommand,
        contents: Vec<Bytes>,
    ) -> Result<Reply, StoreError> {
        let group = self.store.group_of_subject(&subject);
        let inline_blobs = self.store.stage_contents(group, contents).await?;
        let proposal = Proposal {
            request: Some(request),
            inline_blobs,
            ..Proposal::new(subject, Command::Import(command))
        };
        self.store.propose(proposal).await
    }

    async fn status_of_imports(
        &self,
        account: AccountId,
        mailbox: Option<mailstore::MailboxId>,
    ) -> Result<ImportStatus, StoreError> {
        self.import_status(account, mailbox).await
    }

    async fn exported_messages(
        &self,
        account: AccountId,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        self.export(account, query).await
    }

    async fn exported_items(&self, account: AccountId) -> Result<Vec<ExportItem>, StoreError> {
        self.export_items(account).await
    }

    async fn exported_queued(
        &self,
        account: AccountId,
        number: OutgoingNumber,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        self.export_queued(account, number, offset).await
    }

    async fn derive_credentials(
        &self,
        owner: SecretOwner,
        secret: SecretChange,
    ) -> Result<Credentials, StoreError> {
        self.authenticator.derive_credentials(owner, secret).await
    }

    async fn account(&self, account: AccountId) -> Result<AccountInfo, StoreError> {
        self.store.read_account(account, tables::account_info).await
    }

    async fn account_tree(&self, account: AccountId) -> Result<MailboxTree, StoreError> {
        self.store
            .read_account(account, |rows| {
                tables::account(rows)?;
                read::mailbox_tree(rows).map_err(StoreError::from)
            })
            .await
    }

    async fn deleted_mail(
        &self,
        account: AccountId,
        query: &DeletedQuery,
    ) -> Result<DeletedMail, StoreError> {
        self.search.list_deleted(account, query).await
    }

    async fn restore_deleted(
        &self,
        account: AccountId,
        request: RequestId,
        query: &DeletedQuery,
    ) -> Result<Restored, StoreError> {
        self.restore_deleted_as(account, request, query, &Attribution::default()).await
    }

    async fn transfer_state(
        &self,
        account: AccountId,
        number: TransferNumber,
    ) -> Result<Option<TransferState>, StoreError> {
        self.store
            .read_account(account, move |rows| read::transfer_state(rows, number).map_err(StoreError::from))
            .await
    }

    async fn copy_content_from_group(
        &self,
        account: AccountId,
        blob: BlobId,
        from: GroupId,
    ) -> Result<(), StoreError> {
        let group = self.store.group_of(account);
        if group == from {
            return Ok(());
        }
        self.store.check_free_space(group).await?;
        self.store.content_store().adopt(group, blob, from).await
    }

    async fn accounts(
        &self,
        group: GroupId,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.store.replication().read_barrier(group).await?;
        // Each query confirms the leadership itself.
        let walk = self.store.walk(group, None).on_any_replica();
        let infos = try_unfold((self.store.clone(), walk), |(store, mut walk)| async move {
            let read = |owner: Owner| {
                store.query_group(owner.group, Subject::Account(owner.account), tables::account_info)
            };
            let info = walk.try_next(read).await?;
            Ok::<_, StoreError>(info.map(|info| (info, (store, walk))))
        });
        Ok(infos.boxed())
    }

    async fn sessions(&self, account: Option<AccountId>) -> Result<Vec<SessionInfo>, StoreError> {
        Ok(self.store.sessions().list(account))
    }

    async fn kick(&self, account: AccountId, session: Option<SessionId>) -> Result<u64, StoreError> {
        let sessions = self.store.sessions();
        sessions.remember_kick(account, session, self.store.steady_now());
        Ok(sessions.kick(account, session, "ended by the administrator"))
    }

    async fn searched_accounts(&self, group: GroupId) -> Result<Vec<AccountId>, StoreError> {
        self.search.searched_accounts(group).await
    }

    async fn text_index_status(&self, group: Option<GroupId>) -> Result<Vec<TextIndexStatus>, StoreError> {
        self.search.index_status(&self.options.name, group).await
    }

    async fn rebuild_text_index(&self, group: GroupId) -> Result<bool, StoreError> {
        let is_rebuilding = self.search.rebuild_index(group).await?;
        if is_rebuilding {
            tracing::info!(group = group.0, "rebuilding the full-text index on request");
        }
        Ok(is_rebuilding)
    }

    async fn offload_groups(
        &self,
        task: OffloadTask,
        groups: Vec<GroupId>,
    ) -> Result<BoxStream<Result<OffloadProgress, StoreError>>, StoreError> {
        let offloader = self.offloader.clone();
        Ok(offloader.ok_or(StoreError::unavailable("`offload.destination` is not set"))?.start(task, groups))
    }

    async fn bucket_access(&self, reads_claim: bool) -> Result<BucketAccess, StoreError> {
        let space = self.store.content_store().space();
        let known = self.store.replication().known_topology();
        let problem = match self.offloader() {
            Some(offloader) if reads_claim => offloader.check_claim().await.err(),
            _ => None,
        };
        Ok(BucketAccess {
            is_configured: self.offloader.is_some(),
            problem: problem.map(|error| error.to_string()),
            epoch: known.map_or(0, |known| known.epoch.0),
            has_room: space.has_room(),
            stalled_by: self.offloader().and_then(Offloader::stalled_by),
        })
    }

    async fn back_up_group(
        &self,
        group: GroupId,
        request: BackupRequest,
    ) -> Result<BackupProgress, StoreError> {
        self.backups.submit(group, request).await
    }

    async fn restore_share(
        &self,
        share: RestoreShare,
    ) -> Result<BoxStream<Result<ShareStep, StoreError>>, StoreError> {
        Ok(BackupService::new(self, self.store.router()?).restore_share(share))
    }

    async fn node_status(&self) -> Result<NodeStatus, StoreError> {
        let content = self.store.content_store();
        Ok(NodeStatus {
            node: self.options.name.clone(),
            version: self.options.version.clone(),
            started: self.started,
            groups: self.store.replication().status(),
            blob_bytes: content.stored_bytes(),
            disk_free_bytes: content.space().free_bytes,
            sessions: self.store.sessions().count(),
        })
    }
}

impl Node {
    /// Commits the command of an administrator or of another node.
    pub(crate) async fn propose_admin(
        &self,
        subject: Subject,
        request: Option<RequestId>,
        command: Command,
        by: Attribution,
    ) -> Result<Reply, StoreError> {
        if command.properties().is_local_only {
            return Err(StoreError::Unauthorized);
        }
        if let Command::Account(AccountCommand::Forwarding(change)) = &command {
            self.delivery.inbound.check_forwarding(change).await?;
        }
        if let (Subject::Account(account), Command::Script(ScriptCommand::Activate(Some(name)))) =
            (&subject, &command)
            && by.checks_script
        {
            Box::pin(self.delivery.inbound.check_activation(*account, name)).await?;
        }
        if let (Subject::Account(account), Command::Account(AccountCommand::Members(change))) =
            (&subject, &command)
        {
            Box::pin(self.check_members(*account, change)).await?;
        }
        if let (Subject::Account(account), Command::Outgoing(OutgoingCommand::Retry(number))) =
            (&subject, &command)
        {
            self.delivery.outbox.end_lost_attempt(*account, *number).await?;
        }
        if let (
            Subject::Account(account),
            Command::Account(AccountCommand::Restore | AccountCommand::Border(BorderCommand::Restore)),
        ) = (&subject, &command)
        {
            Box::pin(self.store.record_restore(*account)).await?;
        }
        let mut command = self.store.authorise_arrival(&subject, command).await?;
        if let Subject::Account(account) = subject {
            // The command itself names the sender of the messages.
            command = self.delivery.imapsieve.with_event_context(account, account, command).await?;
        }
        let closed = match (&subject, &command) {
            (Subject::Account(account), Command::Account(AccountCommand::ChangeLogin(change))) => {
                matches!(change, LoginChange::RemoveAppPassword(_)).then_some(*account)
            }
            _ => None,
        };
        let restored = match (&subject, &command) {
            (
                Subject::Account(account),
                Command::Account(
                    AccountCommand::SetRestoration(_)
                    | AccountCommand::FinishRestoration(..)
                    | AccountCommand::Restore
                    | AccountCommand::Border(BorderCommand::Restore),
                ),
            ) => Some(*account),
            _ => None,
        };
        let retargeted = match (&subject, &command) {
            (Subject::Account(account), Command::Account(AccountCommand::Forwarding(_))) => Some(*account),
            _ => restored,
        };
        let purged = match (&subject, &command) {
            (
                Subject::Account(account),
                Command::Account(AccountCommand::Border(BorderCommand::EndRetention)),
            ) => Some(*account),
            _ => None,
        };
        let may_send = match (&subject, &command) {
            (Subject::Account(account), Command::Script(_) | Command::Import(ImportCommand::Script(_))) => {
                Some(*account)
            }
            (Subject::Account(account), _)
                if crate::stranded_mail::chosen_imapsieve_script(&command).is_some() =>
            {
                Some(*account)
            }
            _ => retargeted,
        };
        let reply = self.propose_logged(subject, request, command, by).await?;
        if let Some(account) = purged {
            Box::pin(self.delivery.outbox.discard_own(account)).await?;
        }
        if let Some(account) = may_send {
            self.queues_due.senders.account(account);
        }
        if let Some(account) = restored {
            self.queues_due.restores.account(account);
            self.queues_due.kept_mail.account(account);
        }
        if let Some(account) = retargeted {
            self.queues_due.targets.account(account);
        }
        if let Some(account) = closed {
            let standing = self.store.read_account(account, tables::standing).await?;
            self.store.sessions().follow_standing(account, &standing);
        }
        Ok(reply)
    }

    /// Checks a change of members against the settings of the site.
    async fn check_members(&self, account: AccountId, command: &MembersCommand) -> Result<(), StoreError> {
        match command {
            MembersCommand::Change { added, .. } if added.is_empty() => Ok(()),
            MembersCommand::Restore(..)
            | MembersCommand::Subscribe { .. }
            | MembersCommand::RecordSending => Ok(()),
            MembersCommand::Change { .. } => self.store.check_admits_members(account).await,
            MembersCommand::Convert(conversion) => {
                self.store.check_admits_members(account).await?;
                let forward = ForwardingCommand::SetForward(Forward {
                    targets: conversion.forward.clone(),
                    keeps_copy: true,
                });
                self.delivery.inbound.check_forwarding(&forward).await
            }
        }
    }
}
