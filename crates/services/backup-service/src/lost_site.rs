//! What a takeover asks of the backup destination, and the outgoing mail that is salvaged from the lost site.

use std::time::Duration;

use backup::Repository;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::command::{Command, Subject};
use mailstore::outgoing::OutgoingCommand;
use mailstore::ports::DeliveryContent;
use mailstore::ports::backup::{Bytes, ObservedDestination};
use mailstore::{AccountId, GroupId, NodeId, Rejection, StoreError, codec};
use tokio::time::timeout;

use crate::error::store_error;
use crate::service::BackupService;

const OBSERVATION_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a node has to answer. The rest of the time is for reading the manifests again.
const PATIENCE: Duration = Duration::from_millis(8500);
const CONCURRENT_READS: usize = 64;

impl BackupService {
    pub(crate) async fn observe(
        &self,
        nodes: &[NodeId],
        groups: &[GroupId],
    ) -> Result<ObservedDestination, StoreError> {
        let agent = self.backups.agent()?;
        let mut observed = ObservedDestination::default();
        let observe = async {
            let repository = agent.repository().await?;
            let answers = try_join_all(nodes.iter().map(|node| repository.is_node_alive(*node, PATIENCE)));
            let (answers, before) = tokio::try_join!(answers, ends(&repository, groups))?;
            observed.is_in_use = answers.contains(&true);
            observed.ends = ends(&repository, groups).await?;
            observed.is_in_use |= observed.ends != before;
            backup::Result::Ok(())
        };
        match timeout(OBSERVATION_TIME_MAX, observe).await {
            _ if observed.is_in_use => Ok(observed),
            Ok(outcome) => outcome.map(|()| observed).map_err(store_error),
            Err(_) => Err(StoreError::unavailable("the backup destination does not respond")),
        }
    }

    pub(crate) async fn requeue(
        &self,
        account: AccountId,
        envelope: Bytes,
        message: Bytes,
    ) -> Result<bool, StoreError> {
        let known = self.backups.store.replication().known_topology();
        let Some((known, kept)) =
            known.as_ref().and_then(|known| Some((known, known.sites.reconciliation.kept.as_ref()?)))
        else {
            return Err(StoreError::unavailable(
                "no takeover or recovery has recorded which mail the cluster has had; send the files by hand",
            ));
        };
        if !known.backup.forks.is_empty() {
            return Err(StoreError::unavailable(
                "the backup may have later passwords and suspensions; run `facteur backup catch-up` first",
            ));
        }
        let damaged =
            || StoreError::Internal("the files are damaged, or not from `facteur salvage`".to_owned());
        let Ok(Command::Outgoing(OutgoingCommand::Salvage { mut origin, mut mail })) =
            codec::decode_command(envelope)
        else {
            return Err(damaged());
        };
        if known.sites.reconciliation.earlier_salvage_since.is_some()
            && Some(origin.created) < known.sites.salvage_since
        {
            return Err(StoreError::unavailable(
                "the message predates a second takeover, so it is unknown whether the cluster has had it; send the file by hand",
            ));
        }
        let content = message.slice_ref(message.strip_prefix(&mail.head[..]).ok_or_else(damaged)?);
        if let DeliveryContent::Stored(stored) = mail.content {
            if content.len() != stored.size as usize {
                return Err(damaged());
            }
            mail.content = DeliveryContent::Stored(self.router.restore_content(account, content).await?);
        }
        origin.has_survived = kept.contains(account.slot());
        // If it fails, the account is searched for the message, and keeps it unless it is there.
        mail.fallback = None;
        match self
            .router
            .propose(Subject::Account(account), Command::Outgoing(OutgoingCommand::Salvage { origin, mail }))
            .await
        {
            Err(StoreError::Rejected(Rejection::DecisionConflict)) => Ok(false),
            reply => reply.map(|_| true),
        }
    }
}

async fn ends(repository: &Repository, groups: &[GroupId]) -> backup::Result<Vec<(GroupId, u64)>> {
    let takeovers = &repository.takeovers().await?;
    let ends = stream::iter(groups.to_vec()).map(|group| async move {
        let end = repository.group(group).end(takeovers).await?;
        Ok((group, end.map_or(0, |end| end.index)))
    });
    ends.buffered(CONCURRENT_READS).boxed().try_collect().await
}
