//! Routes mail imports to the leader of the account's group.

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::annotation::{Annotate, AnnotationChange};
use mailstore::command::{Command, MailboxCommand, Subject};
use mailstore::flags::NamedFlags;
use mailstore::import::tracked::{ImportOrigin, ImportStatus, ImportStep, TrackedImport};
use mailstore::import::{ImportCommand, ImportReply, ImportedMailbox, ImportedMessage};
use mailstore::limits::IMPORT_MESSAGES_MAX;
use mailstore::message::{EmailId, NewMessage, ThreadId};
use mailstore::ports::ScriptAdministration;
use mailstore::ports::content::INLINE_TOTAL_BYTES_MAX;
use mailstore::ports::{
    AccountExtras, AccountSelector, AclChange, Import, ImportedAnnotation, ImportedGrant, MessageWithContent,
    in_batches, store_content,
};
use mailstore::script::{Script, ScriptCommand};
use mailstore::{AccountId, BlobId, MailboxId, Refusal, Rejection, Reply, StoreError, Uid, UidSet};

use crate::AccountRouter;

/// Maximum batches of one call in flight, so that the next ones arrive while the storage waits for fsync.
const CONCURRENT_BATCHES_MAX: usize = 4;

/// What clients know a restored message by.
#[derive(Clone, Copy, Debug)]
pub struct MessageIdentity {
    /// The message's EMAILID, which is also its UIDL unless it has another.
    pub email_id: EmailId,
    /// See [`ImportedMessage::joined_thread`].
    pub joined_thread: Option<ThreadId>,
}

#[async_trait]
impl Import for AccountRouter {
    async fn import_mailbox(
        &self,
        account: &AccountSelector,
        mailbox: ImportedMailbox,
    ) -> Result<ImportReply, StoreError> {
        let account = self.select(account).await?;
        let command = Command::Import(ImportCommand::Mailbox(mailbox));
        imported(self.propose(Subject::Account(account), command).await?)
    }

    async fn import_messages(
        &self,
        account: &AccountSelector,
        mailbox: MailboxId,
        messages: Vec<MessageWithContent>,
    ) -> Result<ImportReply, StoreError> {
        let account = self.select(account).await?;
        self.import_batches(account, mailbox, None, messages, Vec::new()).await
    }

    async fn import_changes(
        &self,
        account: &AccountSelector,
        mailbox: MailboxId,
        flags: Vec<(Uid, NamedFlags)>,
        gone: UidSet,
    ) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        let of_flags = flags.chunks(IMPORT_MESSAGES_MAX).map(|flags| ImportCommand::Changes {
            mailbox,
            flags: flags.to_vec(),
            gone: UidSet::new(),
        });
        let removal = (!gone.is_empty()).then(|| ImportCommand::Changes { mailbox, flags: Vec::new(), gone });
        let commands: Vec<ImportCommand> = of_flags.chain(removal).collect();
        for command in commands {
            self.propose(Subject::Account(account), Command::Import(command)).await?;
        }
        Ok(())
    }

    async fn import_extras(
        &self,
        account: &AccountSelector,
        extras: AccountExtras,
    ) -> Result<(), StoreError> {
        if let Some(name) = &extras.active_script
            && self.script_list(account).await?.withheld.contains(name)
        {
            return Err(Refusal::UntrustedScript.into());
        }
        let account = self.select(account).await?;
        let AccountExtras { subscriptions, scripts, active_script, annotations, rights } = extras;
        let sets_active = active_script.is_some() || !scripts.is_empty();
        let subscribe = |name| Command::Mailbox(MailboxCommand::Subscribe { name, subscribed: true });
        let put = |(name, content)| Command::Import(ImportCommand::Script(Script { name, content }));
        let activate = sets_active.then(|| Command::Script(ScriptCommand::Activate(active_script)));
        let commands =
            subscriptions.into_iter().map(subscribe).chain(scripts.into_iter().map(put)).chain(activate);
        let annotations = annotations.into_iter().map(|annotation| annotate(account, annotation));
        let commands: Vec<Command> = commands.chain(annotations).collect();
        let mut failure = None;
        for command in commands {
            let done = self.propose(Subject::Account(account), command).await;
            failure = failure.or(done.err());
        }
        for grant in rights {
            failure = failure.or(self.grant(account, grant).await.err());
        }
        failure.map_or(Ok(()), Err)
    }

    async fn import_status(
        &self,
        account: &AccountSelector,
        mailbox: Option<MailboxId>,
    ) -> Result<ImportStatus, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.status_of_imports(account, mailbox).await }).await
    }

    async fn import_step(
        &self,
        account: &AccountSelector,
        import: TrackedImport<MessageWithContent>,
    ) -> Result<ImportReply, StoreError> {
        let account = self.select(account).await?;
        match import.without_messages() {
            Ok(import) => {
                let command = Command::Import(ImportCommand::Tracked(import));
                imported(self.propose(Subject::Account(account), command).await?)
            }
            Err((origin, mailbox, messages)) => {
                self.import_batches(account, mailbox, Some(&origin), messages, Vec::new()).await
            }
        }
    }
}

impl AccountRouter {
    /// Like [`Import::import_messages`], for messages that may keep their identities.
    pub fn restore_messages<'a>(
        &'a self,
        account: &'a AccountSelector,
        mailbox: MailboxId,
        messages: Vec<(MessageWithContent, Option<MessageIdentity>)>,
    ) -> BoxFuture<'a, Result<ImportReply, StoreError>> {
        Box::pin(async move {
            let account = self.select(account).await?;
            let (messages, identities) = messages.into_iter().unzip();
            self.import_batches(account, mailbox, None, messages, identities).await
        })
    }

    /// Imports any number of messages. A tracked import has an origin. A message without an identity at its index gets a new one.
    async fn import_batches(
        &self,
        account: AccountId,
        mailbox: MailboxId,
        origin: Option<&ImportOrigin>,
        messages: Vec<MessageWithContent>,
        identities: Vec<Option<MessageIdentity>>,
    ) -> Result<ImportReply, StoreError> {
        // Before any batch, so that the caller can repeat the call.
        Box::pin(self.await_room(self.group_at(account))).await?;
        let concurrency = if origin.is_none() && messages.iter().all(|message| message.uid.is_some()) {
            CONCURRENT_BATCHES_MAX
        } else {
            // Arrival order determines their order in the mailbox.
            1
        };
        let mut identities = identities.into_iter();
        let identified = |batch: Vec<MessageWithContent>| {
            batch.into_iter().map(|message| (message, identities.next().flatten())).collect::<Vec<_>>()
        };
        let batches = in_batches(messages).into_iter().map(identified);
        let added: Vec<_> = batches.map(|batch| self.import_batch(account, mailbox, origin, batch)).collect();
        let replies: Vec<ImportReply> = stream::iter(added).buffered(concurrency).try_collect().await?;
        let whole = replies.into_iter().reduce(|whole, reply| whole.and(&reply));
        whole.ok_or_else(|| StoreError::Internal("import produced no batch".to_owned()))
    }

    /// Imports messages with a single command.
    async fn import_batch(
        &self,
        account: AccountId,
        mailbox: MailboxId,
        origin: Option<&ImportOrigin>,
        batch: Vec<(MessageWithContent, Option<MessageIdentity>)>,
    ) -> Result<ImportReply, StoreError> {
        let mut messages = Vec::with_capacity(batch.len());
        let mut contents = Vec::with_capacity(batch.len());
        for (message, identity) in batch {
            messages.push(ImportedMessage {
                message: NewMessage {
                    blob: BlobId::of(&message.content),
                    size: u32::try_from(message.content.len()).map_err(|_| Rejection::MessageTooLarge)?,
                    flags: message.flags,
                    internal_date: message.internal_date,
                    email_id: identity.map_or_else(|| EmailId(self.random()), |identity| identity.email_id),
                },
                uid: message.uid,
                saved: message.saved,
                uidl: message.uidl,
                joined_thread: identity.and_then(|identity| identity.joined_thread),
            });
            contents.push(message.content);
        }
        let command = match origin.cloned() {
            Some(origin) => {
                ImportCommand::Tracked(TrackedImport::new(origin, ImportStep::Messages { mailbox, messages }))
            }
            None => ImportCommand::Messages { mailbox, messages },
        };
        if let [content] = contents.as_slice()
            && content.len() as u64 > INLINE_TOTAL_BYTES_MAX
        {
            self.store(account, content).await?;
            contents.clear();
        }
        if contents.is_empty() {
            let proposed = self.propose(Subject::Account(account), Command::Import(command));
            return imported(proposed.await?);
        }
        let request = self.new_request();
        let subject = &Subject::Account(account);
        let command = &command;
        let contents = &contents;
        let added = self.at_leader(account, |node| async move {
            let subject = subject.clone();
            let command = command.clone();
            node.propose_with_content(subject, request, command, contents.clone()).await
        });
        imported(added.await?)
    }

    /// Uploads a message that is too large to send inline.
    async fn store(&self, account: AccountId, octets: &Bytes) -> Result<(), StoreError> {
        let stored = self.at_leader(account, |node| async move {
            let group = self.group_at(account);
            let upload = node.upload_to_group(group, octets.len() as u64, None).await?;
            store_content(upload, octets.clone()).await
        });
        stored.await.map(drop)
    }

    /// Sets a grantee's rights to exactly the imported ones.
    async fn grant(&self, account: AccountId, grant: ImportedGrant) -> Result<(), StoreError> {
        let to = self.grantee(grant.to.as_ref()).await?.ok_or(Rejection::NoSuchAccount)?;
        if to.account() == Some(account) {
            // The owner has all rights and is not listed.
            return Ok(());
        }
        let change = AclChange {
            mailbox: grant.mailbox,
            to: grant.to,
            rights: Some(grant.rights),
            denied: Some(grant.denied),
        };
        self.replace_rights(account, to, change).await
    }
}

fn annotate(account: AccountId, annotation: ImportedAnnotation) -> Command {
    let change = AnnotationChange { entry: annotation.entry, value: Some(annotation.value) };
    Command::Mailbox(MailboxCommand::Annotate(Annotate {
        mailbox: annotation.mailbox,
        user: account,
        changes: vec![change],
        special_use: None,
        search: None,
    }))
}

fn imported(reply: Reply) -> Result<ImportReply, StoreError> {
    match reply {
        Reply::Imported(reply) => Ok(reply),
        other => Err(StoreError::Internal(format!("unexpected reply to an import: {other:?}"))),
    }
}
