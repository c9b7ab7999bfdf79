//! Makes the accounts fit to be served after the last changes of their groups were lost.

use futures::{StreamExt, TryStreamExt, stream};
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::numbering::NumberingCommand;
use mailstore::ports::NodeAdmin;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use replicas::{Replicas, Replication, StartError};
use topology::FeatureLevel;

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
        let Some(known) = replicas.known_topology().filter(|_| replicas.is_taking_over()) else {
            return Ok(());
        };
        let groups = replicas.execute_takeover().await?;
        self.adopt_slots(known.slots.clone());
        // Without a recovery point, a missing body may be an old one.
        let since = known.sites.salvage_since.filter(|since| since.0 > 0);
        let renewals = stream::iter(groups).map(|group| async move {
            self.renew_group(group, since)
                .await
                .map_err(|error| StartError::Replica {
                    group,
                    source: consensus::Error::Failed {
                        detail: error.to_string(),
                    },
                })
        });
        let renewed: Vec<u64> = renewals
            .buffer_unordered(CONCURRENT_GROUPS)
            .boxed()
            .try_collect()
            .await?;
        replicas.finish_takeover().await?;
        tracing::warn!(
            groups = renewed.len(),
            accounts = renewed.iter().sum::<u64>(),
            "took over from the other site"
        );
        Ok(())
    }

    /// Skips the counters of a group's accounts and renews their UIDVALIDITY, and returns their number. With a recovery point, it also
    /// discards the later messages whose bodies have not arrived.
    pub(crate) async fn renew_group(
        &self,
        group: GroupId,
        recovery_point: Option<Timestamp>,
    ) -> Result<u64, StoreError> {
        let renewals = self.accounts(group).await?.map_ok(|info| async move {
            let account = info.account.id;
            let propose = |command| {
                self.store
                    .propose_for(Subject::Account(account), None, Command::Account(command))
            };
            let discard = match recovery_point {
                Some(since) => self.incomplete_mail(group, account, since).await?,
                None => None,
            };
            // The skip comes first, because it grows with the time since the account's last entry.
            if self.store.feature_level() >= FeatureLevel::IDENTITIES {
                propose(AccountCommand::Numbering(NumberingCommand::SkipAhead)).await?;
            }
            if let Some(discard) = discard {
                propose(AccountCommand::Numbering(discard)).await?;
            }
            propose(AccountCommand::RenewUidValidity).await
        });
        let renewals = renewals.try_buffer_unordered(CONCURRENT_ACCOUNTS).boxed();
        renewals
            .try_fold(0, |renewed, _| async move { Ok(renewed + 1) })
            .await
    }

    /// Returns the command that discards the messages without a body, if an account has changed since a time and lacks any.
    async fn incomplete_mail(
        &self,
        group: GroupId,
        account: AccountId,
        saved_since: Timestamp,
    ) -> Result<Option<NumberingCommand>, StoreError> {
        let changed_at = self
            .store
            .read_account(account, |rows| Ok(read::changed_at(rows)?))
            .await?;
        if changed_at < Some(saved_since) {
            return Ok(None);
        }
        let store = self.store.clone();
        let blobs = self.store.read_messages(account, u64::MAX, move |rows| {
            let mut blobs = Vec::new();
            read::local_blobs(rows, &mut |blob| {
                blobs.extend((!store.content_store().has(group, blob)).then_some(blob))
            })?;
            Ok(blobs)
        });
        let blobs = blobs.await?;
        if !blobs.is_empty() {
            tracing::warn!(%account, bodies = blobs.len(), "discarding the newest messages, whose bodies have not arrived from the other site");
        }
        Ok((!blobs.is_empty()).then_some(NumberingCommand::Discard { saved_since, blobs }))
    }
}
