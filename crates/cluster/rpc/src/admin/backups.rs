//! The backup service.

use std::time::Duration;

use bytes::Bytes;
use mailstore::address::Address;
use mailstore::ports::backup::{
    BackedUpAccount, BackedUpMailbox, BackedUpMessage, BackupFault, BackupList, BackupProgress, BackupQuery,
    Backups, ClusterBackups, GroupBackups, ObservedDestination, RestoreDestination, RestoreOutlook,
    RestoreProgress, RestoreRequest, RestoreSelection, RestoreStage, SavedAccounts, VerifyStep,
};
use mailstore::ports::{AccountSelector, BoxStream};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{AccountId, ClusterId, DecodeError, GroupId, NodeId, Outage, StoreError};
use proto_convert::{decode, formats, messages, oneofs, scalars};
use tokio::time::Instant;

use super::AdminClient;
use super::accounts::NewAddress;
use super::import::TimeZone;
use crate::call::{Channel, Items, Method, Payload, PerActor, PortSource, calls};
use crate::generated::admin as proto;
use crate::transport::{Access, Services};
use crate::wire::{Seconds, Wire};

/// How long to wait for a starting node, and how often to poll it.
const STARTUP_WAIT: Duration = Duration::from_mins(1);
const STARTUP_POLL: Duration = Duration::from_millis(100);
/// Maximum size of a salvaged message.
const SALVAGED_BYTES_MAX: usize = 1024 * 1024 * 1024;

calls! {
    impl Backups for AdminClient, served by routes from PerActor;

    fn back_up(account: Option<&AccountSelector>) -> BoxStream<Result<BackupProgress, StoreError>> as Items
        = backup::BACK_UP(BackUpRequest { account }) for Admin via backups;
    fn backup_list(cluster: Option<ClusterId>, account: Option<&AccountSelector>) -> BackupList
        = backup::LIST_BACKUPS(ListBackupsRequest { cluster, account }) for Admin via inspections;
    fn saved_accounts(group: GroupId) -> SavedAccounts
        = backup::LIST_SAVED_ACCOUNTS(ListSavedAccountsRequest { group }) for Admin via inspections;
    fn observe_destination(nodes: Vec<NodeId>, groups: Vec<GroupId>) -> ObservedDestination
        = backup::OBSERVE_DESTINATION(ObserveDestinationRequest { nodes, groups }) for Admin via inspections;
    fn backup_show(query: &BackupQuery) -> BackedUpAccount
        = backup::SHOW_BACKUP(query) for Admin via inspections;
    fn backup_verify(cluster: Option<ClusterId>, groups: Option<u32>)
        -> BoxStream<Result<VerifyStep, StoreError>> as Items
        = backup::VERIFY_BACKUPS(VerifyBackupsRequest { cluster, groups }) for Admin via backups;
    fn backup_catch_up(dry_run: bool) -> BoxStream<Result<RestoreProgress, StoreError>> as Items
        = backup::CATCH_UP(CatchUpRequest { dry_run }) for Admin via backups;
    fn backup_give_up() -> () = backup::GIVE_UP(GiveUpRequest {}) for Admin via backups;
    fn backup_claim() -> () = backup::CLAIM(ClaimRequest {}) for Admin via backups;

    client {
        async fn queue_salvaged(&self, account: AccountId, envelope: Bytes, message: Bytes) -> Result<bool, StoreError> {
            let request = (account, envelope, message).to_wire();
            Ok(self.inspections.call(proto::backup::QUEUE_SALVAGED, request).await?.is_queued)
        }

        async fn restore(
            &self,
            request: RestoreRequest,
        ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
            let method = if request.is_dry_run {
                proto::backup::DRY_RUN_RESTORE
            } else {
                proto::backup::RESTORE
            };
            Ok(Items::decode(self.backups.call(method, request.to_wire()).await?))
        }
    }
}

pub(super) fn serve(services: &mut Services, backups: PerActor<dyn Backups>) {
    routes(services, backups.clone());
    backups
        .serve(services)
        .route(proto::backup::RESTORE, Access::Admin, |backups, _, request| async move {
            Ok(Items::encode(backups.restore(Wire::from_wire(request)?).await?))
        })
        .route(proto::backup::DRY_RUN_RESTORE, Access::Admin, |backups, _, request| async move {
            let request = RestoreRequest { is_dry_run: true, ..Wire::from_wire(request)? };
            Ok(Items::encode(backups.restore(request).await?))
        })
        .request_bytes_max(SALVAGED_BYTES_MAX)
        .route(proto::backup::QUEUE_SALVAGED, Access::Admin, |backups, _, request| async move {
            let (account, envelope, message) = Wire::from_wire(request)?;
            let is_queued = backups.queue_salvaged(account, envelope, message).await?;
            Ok(proto::QueueSalvagedResponse { is_queued })
        });
}

/// A channel whose calls wait for a starting node.
#[derive(Clone)]
pub(super) struct OnceStarted(pub(super) Channel);

impl OnceStarted {
    async fn call<Q: Payload + Clone, A: Payload>(
        &self,
        method: Method<Q, A>,
        request: Q,
    ) -> Result<A, StoreError> {
        once_started(move || self.0.call(method, request.clone())).await
    }
}

/// Retries a call while the node is unavailable, as it is between opening its admin socket and opening its storage. A
/// call that fails this way has had no effect.
async fn once_started<T, F>(call: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let deadline = Instant::now() + STARTUP_WAIT;
    loop {
        match call().await {
            Err(StoreError::Unavailable(reason))
                if !matches!(reason, Outage::NoBackups | Outage::NoSuchCluster) =>
            {
                if Instant::now() >= deadline {
                    return Err(StoreError::unavailable(
                        "the node is still starting, or its cluster has no quorum",
                    ));
                }
                tokio::time::sleep(STARTUP_POLL).await;
            }
            outcome => return outcome,
        }
    }
}

messages! {
    BackupProgress => BackUpStep { is_done => done, accounts, bytes, failure };
    BackupList => ListBackupsResponse { cluster, others, groups };
    SavedAccounts => ListSavedAccountsResponse { addresses, as_of };
    ObservedDestination => ObserveDestinationResponse { is_in_use, ends };
    (GroupId, u64) [(group, index)] => SavedLogEnd { group, index };
    (AccountId, Bytes, Bytes) [(account, envelope, message)] => QueueSalvagedRequest { account, envelope, message };
    ClusterBackups => SavedCluster { cluster, saved };
    GroupBackups => SavedGroup { group, pitr_windows => moments, states, accounts, messages, bytes };
    (Timestamp, Timestamp) [(since, upto)] => TimeSpan { since, upto };
    BackupQuery => ShowBackupRequest { from => cluster, account, at, mailbox };
    BackedUpAccount => SavedAccount { address, as_of, mailboxes, messages, damage };
    BackedUpMailbox => SavedMailbox { name, messages, bytes };
    BackedUpMessage [Self { uid, internal_date: InternalDate { seconds, zone_minutes }, size, sender, subject }]
        => SavedMessage { uid, seconds => date, zone_minutes as TimeZone, size => size_bytes, sender, subject };
    RestoreProgress => RestoreStep {
        address as EmptyIfNone, as_of, is_done => done, messages, present, lost, waiting, failures, skipped,
        refused, notes, outlook, changes, conflicts,
    };
    RestoreOutlook => RestoreOutlook { stage => restores_mail, done, total, remaining => remaining_seconds as Option<Seconds> };
}

oneofs! {
    VerifyStep => verify_backups_step::Step in VerifyBackupsStep.step, "step" {
        Read(bytes) => ReadBytes(bytes),
        Fault(BackupFault::File { name, detail, is_harmless }) => File(DamagedFile { name, detail, is_harmless => harmless }),
        Fault(BackupFault::Account { address, messages, at }) => Account(DamagedAccount { address, messages, at }),
    };
}

scalars! {
    RestoreStage => bool, |stage| *stage == Self::Mail, |restores_mail| Ok(if restores_mail { Self::Mail } else { Self::Accounts });
}

formats! {
    /// An optional address in a field that is not optional.
    EmptyIfNone: Option<Address> => String, |address| address.as_ref().map(Wire::to_wire).unwrap_or_default(),
        |text| if text.is_empty() { Ok(None) } else { Address::from_wire(text).map(Some) };
}

/// A dry run is a separate method, so that a version that does not know it cannot restore by mistake.
impl Wire<proto::RestoreRequest> for RestoreRequest {
    fn to_wire(&self) -> proto::RestoreRequest {
        let (account, to) = match &self.accounts {
            RestoreSelection::One(account, to) => (Some(account.to_wire()), to.to_wire()),
            RestoreSelection::Missing => (None, None),
        };
        proto::RestoreRequest {
            account,
            cluster: self.from.to_wire(),
            groups: self.groups,
            to,
            at: self.at.to_wire(),
            mailbox: self.mailbox.to_wire(),
            uids: self.uids.to_wire(),
            original: self.destination == RestoreDestination::Original,
        }
    }

    fn from_wire(wire: proto::RestoreRequest) -> Result<Self, DecodeError> {
        decode!(wire => RestoreRequest { to as Option<NewAddress>, from => cluster, account, at, mailbox, uids, original, groups });
        Ok(Self {
            from,
            groups,
            accounts: match account {
                Some(account) => RestoreSelection::One(account, to),
                None => RestoreSelection::Missing,
            },
            at,
            mailbox,
            uids,
            destination: if original { RestoreDestination::Original } else { RestoreDestination::Separate },
            is_dry_run: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_for_starting_node_is_bounded() {
        let starting = || StoreError::unavailable("the process is starting");
        let calls = Cell::new(0);
        let third_call = || ready((calls.replace(calls.get() + 1) == 2).ok_or_else(starting));
        assert_eq!(once_started(third_call).await, Ok(()));
        let never = once_started(|| ready(Err::<(), _>(starting()))).await;
        assert!(
            matches!(never, Err(StoreError::Unavailable(reason)) if reason.to_string().contains("still starting"))
        );
    }
}
