//! Makes the accounts fit to be served after the last changes of their groups were lost.

use std::collections::BTreeSet;

use account_store::Owner;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::border::AccountMarks;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::numbering::NumberingCommand;
use mailstore::offload::{BodyName, PackContents, PackState};
use mailstore::ports::NodeAdmin;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::{Replicas, Replication, StartError};

use crate::node::Node;

/// Number of accounts of a group, and of groups, that are changed concurrently, so that many share one log flush.
const CONCURRENT_ACCOUNTS: usize = 64;
const CONCURRENT_GROUPS: usize = 4;

impl Node {
    /// Executes the takeover that this node has committed, if any. Its replicas must not have started, and nothing may use them yet.
    ///
    /// # Errors
    /// If a replica cannot run. The next start repeats the takeover.
    pub async fn take_over(&self, replicas: &Replicas) -> Result<(), StartError> {
        let known = match replicas.known_topology() {
            Some(known) if replicas.is_taking_over() => known,
            _ => return Ok(()),
        };
        let groups = replicas.execute_takeover().await?;
        self.adopt_slots(known.slots.clone());
        // Without a recovery point, a missing body may be an old one.
        let since = known.sites.salvage_since.filter(|since| since.0 > 0);
        let keeps_caches = known.sites.reconciliation.keeps_caches;
        let renewals = stream::iter(groups).map(|group| async move {
            let renewal = async {
                Ok((
                    self.renew_group(group, since, keeps_caches).await?,
                    self.has_discards(group).await?.then_some(group),
                ))
            };
            renewal.await.map_err(|error: StoreError| StartError::Replica {
                group,
                source: consensus::Error::Failed { detail: error.to_string() },
            })
        });
        let (renewed, incomplete): (Vec<u64>, Vec<_>) =
            renewals.buffer_unordered(CONCURRENT_GROUPS).boxed().try_collect().await?;
        replicas.record_discards(&incomplete.into_iter().flatten().collect::<Vec<_>>()).await?;
        replicas.finish_takeover().await?;
        tracing::warn!(
            groups = renewed.len(),
            accounts = renewed.iter().sum::<u64>(),
            keeps_caches,
            "took over from the other site"
        );
        Ok(())
    }

    /// Renews a group's accounts, and returns their number. With a recovery point, it also discards the later messages whose bodies have
    /// not arrived.
    async fn renew_group(
        &self,
        group: GroupId,
        recovery_point: Option<Timestamp>,
        keeps_caches: bool,
    ) -> Result<u64, StoreError> {
        let commands = move |account| async move {
            let discard = match recovery_point {
                Some(since) => self.incomplete_mail(group, account, since, |_| true).await?,
                None => None,
            };
            let skip = if keeps_caches { NumberingCommand::KeepCaches } else { NumberingCommand::TakeOver };
            // The skip comes first, because it grows with the time since the account's last entry.
            let commands = [skip].into_iter().chain(discard);
            Ok(commands.map(AccountCommand::Numbering).collect())
        };
        self.change_accounts(group, commands).await
    }

    /// Asks the accounts, because an interrupted takeover may have discarded their mail already.
    async fn has_discards(&self, group: GroupId) -> Result<bool, StoreError> {
        let accounts = self.accounts(group).await?;
        accounts.try_any(|info| std::future::ready(info.account.marks.has(AccountMarks::HAS_DISCARDS))).await
    }

    /// Applies commands to each account of a group, and returns the number of accounts.
    pub(crate) async fn change_accounts<F>(
        &self,
        group: GroupId,
        commands: impl Fn(AccountId) -> F + Send + Sync,
    ) -> Result<u64, StoreError>
    where
        F: Future<Output = Result<Vec<AccountCommand>, StoreError>> + Send,
    {
        let commands = &commands;
        let changes = self.accounts(group).await?.map_ok(|info| async move {
            for command in commands(info.account.id).await? {
                let subject = Subject::Account(info.account.id);
                self.store.propose_for(subject, None, Command::Account(command)).await?;
            }
            Ok(())
        });
        let changes = changes.try_buffer_unordered(CONCURRENT_ACCOUNTS).boxed();
        changes.try_fold(0, |changed, ()| async move { Ok(changed + 1) }).await
    }

    /// Returns the command that discards the messages without a body, if an account has changed since a time and lacks any.
    pub(crate) async fn incomplete_mail(
        &self,
        group: GroupId,
        account: AccountId,
        saved_since: Timestamp,
        is_lost: impl Fn(&BlobId) -> bool,
    ) -> Result<Option<NumberingCommand>, StoreError> {
        let changed_at = self.store.read_account(account, |rows| Ok(read::changed_at(rows)?)).await?;
        if changed_at < Some(saved_since) {
            return Ok(None);
        }
        let store = self.store.clone();
        let blobs = self.store.read_messages(account, u64::MAX, move |rows| {
            let mut blobs = Vec::new();
            read::local_blobs(rows, &mut |blob| {
                if !store.content_store().has(group, blob) {
                    blobs.push(blob);
                }
            })?;
            Ok(blobs)
        });
        let mut blobs = blobs.await?;
        blobs.retain(is_lost);
        for pack in self.store.read_account(account, |rows| Ok(read::packs(rows)?)).await? {
            if let PackState::Live(contents) = pack.state
                && blobs.contains(&contents.summaries)
            {
                if let Err(error) = self.take_back(Owner { group, account }, &contents).await {
                    tracing::error!(%account, pack = %pack.id, %error, "offloaded mail lacks its summaries, and cannot be recalled");
                    blobs.retain(|blob| *blob != contents.summaries);
                } else {
                    tracing::info!(%account, pack = %pack.id, "retiring a pack whose summaries have not arrived from the other site");
                }
            }
        }
        if !blobs.is_empty() {
            tracing::warn!(%account, bodies = blobs.len(), "discarding the newest messages, whose bodies have not arrived from the other site");
            let missing: BTreeSet<_> = blobs.iter().copied().collect();
            let queue = self.store.read_messages(account, u64::MAX, move |rows| {
                Ok(read::incomplete_outgoing(rows, saved_since, &missing)?)
            });
            for queued in queue.await? {
                tracing::warn!(%account, number = queued.number.0, "discarding outgoing mail whose body has not arrived from the other site");
            }
        }
        Ok((!blobs.is_empty()).then_some(NumberingCommand::Discard { saved_since, blobs }))
    }

    /// Puts the bodies of a pack on this node, so that the pack can be retired. Mostly they have not left it yet.
    async fn take_back(&self, owner: Owner, pack: &PackContents) -> Result<(), StoreError> {
        let names: BTreeSet<_> = pack.bodies.iter().map(|body| body.name).collect();
        let bodies = self.store.read_messages(owner.account, u64::MAX, move |rows| {
            let mut bodies = BTreeSet::new();
            read::live_blobs(rows, &mut |blob| {
                if names.contains(&BodyName::of(blob)) {
                    bodies.insert(blob);
                }
            })?;
            Ok(bodies)
        });
        for blob in bodies.await? {
            self.store.store_offloaded_again(owner.group, owner.account, blob).await?;
        }
        Ok(())
    }
}
