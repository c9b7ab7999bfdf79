//! Encrypts new messages with a per-account key, if the operator has enabled it.
//!
//! An upload for one account is encrypted at its end. Other content, such as a message for many recipients, is encrypted when a
//! command references it, and the command is rewritten to reference the ciphertext. The unreferenced plaintext is
//! garbage-collected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::AccountState;
use mailstore::body_key::{BodyKey, BodyKeyNumber};
use mailstore::command::{AccountCommand, Command, Entry, Subject};
use mailstore::ports::BlobUpload;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::random;

use crate::store::AccountStore;

/// Maximum number of bodies of one command that are stored concurrently.
const CONCURRENT_ENCRYPTIONS_MAX: usize = 32;

impl AccountStore {
    /// Starts an upload for one account of the group.
    pub fn upload_for(
        &self,
        group: GroupId,
        account: AccountId,
        size: u64,
    ) -> BoxFuture<'_, Result<Box<dyn BlobUpload>, StoreError>> {
        Box::pin(async move {
            let lifetime = match self.options().body_key_lifetime {
                Some(lifetime) if self.group_of(account) == group => lifetime,
                _ => return self.upload(group, size).await,
            };
            self.check_capacity(group, size).await?;
            match self.current_body_key(group, account, lifetime).await {
                Ok(Some(key)) => self.content_store().begin_encrypted(group, size, (account, key)),
                // The account is moving, or accepts no mail. The command deals with that.
                Ok(None) | Err(StoreError::Rejected(_) | StoreError::WrongGroup { .. }) => {
                    self.content_store().begin(group, size).await
                }
                Err(error) => Err(error),
            }
        })
    }

    /// Encrypts the content that an entry newly references, and substitutes the ciphertext in the command and its
    /// inline blobs.
    pub(crate) async fn encrypt_new_content(
        &self,
        group: GroupId,
        entry: &mut Entry,
    ) -> Result<(), StoreError> {
        let (Some(lifetime), Subject::Account(account)) = (self.options().body_key_lifetime, &entry.subject)
        else {
            return Ok(());
        };
        let mut stored: BTreeSet<BlobId> = entry.command.new_blobs().into_iter().collect();
        if stored.is_empty() {
            return Ok(());
        }
        let Some(key) = self.current_body_key(group, *account, lifetime).await? else {
            return Ok(());
        };
        let content = self.content_store();
        let owner = (*account, &key);
        let mut encrypted_ids = BTreeMap::new();
        for inline_blob in &mut entry.inline_blobs {
            let plain = inline_blob.blob;
            *inline_blob = content.encrypt_inline(inline_blob, owner)?;
            encrypted_ids.insert(plain, inline_blob.blob);
            stored.remove(&plain);
        }
        let encrypt =
            |plain| async move { Ok::<_, StoreError>((plain, content.encrypt(group, plain, owner).await?)) };
        let encrypting: Vec<_> = stored.into_iter().map(encrypt).collect();
        let encrypting = stream::iter(encrypting).buffer_unordered(CONCURRENT_ENCRYPTIONS_MAX);
        encrypted_ids.extend(encrypting.try_collect::<Vec<_>>().await?);
        for blob in entry.command.new_blobs_mut() {
            *blob = encrypted_ids.get(blob).copied().unwrap_or(*blob);
        }
        Ok(())
    }

    /// Returns the key for new mail, generating one if the newest is too old. Returns `None` if the account accepts no
    /// mail; the command itself is then rejected.
    async fn current_body_key(
        &self,
        group: GroupId,
        account: AccountId,
        lifetime: Duration,
    ) -> Result<Option<BodyKey>, StoreError> {
        let newest = || self.read_account(account, |rows| Ok(read::body_keys(rows)?.pop()));
        let known = newest().await?;
        let now = self.steady_now();
        if known.as_ref().is_some_and(|key| key.created > now.before(lifetime)) {
            return Ok(known);
        }
        let found = self.read_account(account, |rows| Ok(read::account(rows)?)).await?;
        if found.is_none_or(|found| matches!(found.state, AccountState::Removed { .. })) {
            return Ok(None);
        }
        let generated = BodyKey {
            number: BodyKeyNumber::after(known.as_ref()),
            secret: random(self.environment()),
            created: now,
        };
        let entry = Entry {
            subject: Subject::Account(account),
            request: None,
            time: now,
            command: Command::Account(AccountCommand::AddBodyKey(generated)),
            inline_blobs: Vec::new(),
            policy: None,
        };
        self.replication().propose(group, entry).await?;
        // A concurrent command may have added its key first.
        newest().await
    }
}
