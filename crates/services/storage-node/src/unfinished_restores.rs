//! Reports accounts that a restore has created and not finished, which can neither log in nor receive mail.
//!
//! The leader learns of them as it does of queued work: from its own proposals, and from one scan when it becomes leader
//! or receives slots. A request for the status therefore reads no account.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus::CallCost;
use delivery::{AccountQueue, find_queues};
use futures::future::BoxFuture;
use mailstore::account::{Account, AccountState};
use mailstore::command::Subject;
use mailstore::{StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::is_not_here;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::node::Node;

/// Number of accounts that the report names.
const NAMED_MAX: usize = 3;
/// Interval at which reported accounts are checked again, since they may be purged or get another leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of candidates that are taken at once.
const BATCH_MAX: usize = 1_024;

impl Node {
    /// Keeps the report current until the token is cancelled, if backups are enabled.
    pub fn report_unfinished_restores<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if self.backups.stats().is_none() {
                return;
            }
            let (sender, found) = mpsc::channel(BATCH_MAX);
            let search = find_queues(&self.store, &self.queues_due.restores, sender);
            stop.run_until_cancelled(futures::future::join(search, self.report_candidates(found))).await;
        })
    }

    async fn report_candidates(&self, mut found: mpsc::Receiver<AccountQueue>) {
        let mut candidates = BTreeSet::new();
        let mut batch = Vec::new();
        loop {
            // Both branches are cancel-safe.
            tokio::select! {
                biased;
                _ = found.recv_many(&mut batch, BATCH_MAX) => candidates.extend(batch.drain(..)),
                () = tokio::time::sleep(CHECK_INTERVAL), if !candidates.is_empty() => {}
            }
            let mut names = self.first_unfinished(&mut candidates).await;
            let more = if names.len() > NAMED_MAX { " and others" } else { "" };
            names.truncate(NAMED_MAX);
            self.backups.set_restore_problem((!names.is_empty()).then(|| {
                format!(
                    "the restore of {}{more} is unfinished, so logins and mail are deferred; wait for `facteur restore`, \
                     or run it again if it was interrupted",
                    names.join(", ")
                )
            }));
        }
    }

    /// Names one more unfinished account than the report does, and drops the other candidates that precede them.
    async fn first_unfinished(&self, candidates: &mut BTreeSet<AccountQueue>) -> Vec<String> {
        let mut unfinished = Vec::new();
        while unfinished.len() <= NAMED_MAX
            && let Some(candidate) = candidates.pop_first()
        {
            unfinished.extend(self.name_if_unfinished(candidate).await.map(|name| (candidate, name)));
        }
        candidates.extend(unfinished.iter().map(|(candidate, _)| *candidate));
        unfinished.into_iter().map(|(_, name)| name).collect()
    }

    async fn name_if_unfinished(&self, AccountQueue { group, account }: AccountQueue) -> Option<String> {
        if !self.store.replication().leads(group) {
            return None;
        }
        let found = self.store.query_local(CallCost::Short, group, Subject::Account(account), |rows| {
            read::account(rows).map_err(StoreError::from)
        });
        match found.await {
            Ok(found) => found.filter(is_unfinished).map(|found| found.address.to_string()),
            Err(error) if is_not_here(&error) => None,
            Err(error) => {
                tracing::debug!(%account, %error, "failed to read an account; its restore counts as unfinished");
                Some(account.to_string())
            }
        }
    }
}

pub(crate) fn has_unfinished_restore(rows: &dyn ReadRows) -> Result<bool, TableError> {
    Ok(read::account(rows)?.as_ref().is_some_and(is_unfinished))
}

fn is_unfinished(account: &Account) -> bool {
    account.is_being_restored() && !matches!(account.state, AccountState::Removed { .. })
}
