//! Round trips of the backup service.

use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt, stream};
use mailstore::ports::backup::{
    BackedUpAccount, BackedUpMailbox, BackedUpMessage, BackupFault, BackupList, BackupProgress, BackupQuery,
    Backups, ClusterBackups, GroupBackups, RestoreDestination, RestoreProgress, RestoreRequest,
    RestoreSelection, SavedAccounts, VerifyStep,
};
use mailstore::ports::{AccountSelector, BoxStream};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::undelete::PointInTime;
use mailstore::{ClusterId, GroupId, Outage, StoreError, Uid, UidSet};

use super::recorder::{Recorder, address, by_id, demo, name};
use super::{BY_ID, Fixture};

const LOST: ClusterId = ClusterId([7; 16]);

fn progress() -> Vec<Result<BackupProgress, StoreError>> {
    let failed = BackupProgress { failure: Some("no bucket".to_owned()), ..BackupProgress::default() };
    let saved = BackupProgress { is_done: true, accounts: 3, bytes: 1 << 40, failure: None };
    vec![Ok(failed), Ok(saved), Err(StoreError::Overloaded)]
}

fn group() -> GroupBackups {
    GroupBackups {
        group: GroupId(4),
        pitr_windows: vec![(Timestamp(1), Timestamp(2)), (Timestamp(5), Timestamp(9))],
        states: vec![Timestamp(3)],
        accounts: 7,
        messages: 8,
        bytes: 9,
    }
}

fn list() -> BackupList {
    BackupList {
        cluster: LOST,
        groups: vec![group()],
        others: vec![ClusterBackups { cluster: ClusterId([8; 16]), saved: Timestamp(11) }],
    }
}

fn saved() -> BackedUpAccount {
    BackedUpAccount {
        address: address("demo@example.org"),
        as_of: Timestamp(12),
        damage: vec!["log: missing".to_owned()],
        mailboxes: vec![BackedUpMailbox { name: name("a/b"), messages: 2, bytes: 3 }],
        messages: vec![BackedUpMessage {
            uid: Uid::MAX,
            internal_date: InternalDate { seconds: -1, zone_minutes: -90 },
            size: 5,
            sender: "ann@example.org".to_owned(),
            subject: "Ünï".to_owned(),
        }],
    }
}

fn verified() -> Vec<Result<VerifyStep, StoreError>> {
    let file =
        BackupFault::File { name: "packs/00".to_owned(), detail: "damaged".to_owned(), is_harmless: true };
    let account = |messages| BackupFault::Account {
        address: address("demo@example.org"),
        messages,
        at: messages.map(Timestamp),
    };
    let faults = [file, account(Some(1)), account(None)].map(VerifyStep::Fault);
    let steps = [VerifyStep::Read(7)].into_iter().chain(faults);
    steps.map(Ok).collect()
}

fn restore_step() -> RestoreProgress {
    RestoreProgress {
        address: Some(address("demo@example.org")),
        as_of: Timestamp(1),
        is_done: true,
        messages: 2,
        present: 3,
        lost: 4,
        waiting: 5,
        failures: vec!["no room".to_owned()],
        skipped: 6,
        refused: 7,
        changes: vec!["password".to_owned()],
        conflicts: vec!["forward".to_owned()],
        notes: vec!["new UIDVALIDITY".to_owned()],
        outlook: Some(mailstore::ports::backup::RestoreOutlook {
            stage: mailstore::ports::backup::RestoreStage::Mail,
            done: 8,
            total: 9,
            remaining: Some(std::time::Duration::from_secs(10)),
        }),
    }
}

#[async_trait]
impl Backups for Recorder {
    async fn back_up(
        &self,
        account: Option<&AccountSelector>,
    ) -> Result<BoxStream<Result<BackupProgress, StoreError>>, StoreError> {
        self.record(format!("{account:?}")).await;
        Ok(stream::iter(progress()).boxed())
    }

    async fn observe_destination(
        &self,
        _: Vec<mailstore::NodeId>,
        _: Vec<mailstore::GroupId>,
    ) -> Result<mailstore::ports::backup::ObservedDestination, StoreError> {
        Ok(Default::default())
    }

    async fn queue_salvaged(
        &self,
        _: mailstore::AccountId,
        _: bytes::Bytes,
        message: bytes::Bytes,
    ) -> Result<bool, StoreError> {
        Ok(!message.is_empty())
    }

    async fn saved_accounts(&self, group: mailstore::GroupId) -> Result<SavedAccounts, StoreError> {
        Ok(SavedAccounts { addresses: vec![saved().address], as_of: Some(Timestamp(group.0.into())) })
    }

    async fn backup_list(
        &self,
        from: Option<ClusterId>,
        account: Option<&AccountSelector>,
    ) -> Result<BackupList, StoreError> {
        self.record(format!("{from:?} {account:?}")).await;
        Ok(list())
    }

    async fn backup_show(&self, query: &BackupQuery) -> Result<BackedUpAccount, StoreError> {
        self.record(format!("{query:?}")).await;
        Ok(saved())
    }

    async fn backup_verify(
        &self,
        from: Option<ClusterId>,
        groups: Option<u32>,
    ) -> Result<BoxStream<Result<VerifyStep, StoreError>>, StoreError> {
        self.record(format!("{from:?} {groups:?}")).await;
        Ok(stream::iter(verified()).boxed())
    }

    async fn backup_catch_up(
        &self,
        is_dry_run: bool,
    ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
        Ok(stream::iter(is_dry_run.then(restore_step).map(Ok)).boxed())
    }

    async fn backup_give_up(&self) -> Result<(), StoreError> {
        Ok(())
    }

    async fn backup_claim(&self) -> Result<(), StoreError> {
        Err(StoreError::Unavailable(Outage::NoBackups))
    }

    async fn restore(
        &self,
        order: RestoreRequest,
    ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
        self.record(format!("{order:?}")).await;
        match order.accounts {
            RestoreSelection::One(..) => {
                Ok(stream::iter([Ok(restore_step()), Ok(RestoreProgress::default())]).boxed())
            }
            RestoreSelection::Missing => Err(StoreError::Unavailable(Outage::NoBackups)),
        }
    }
}

#[tokio::test]
async fn backup_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let steps = client.back_up(Some(&by_id())).await.expect("a stream");
    assert_eq!(steps.collect::<Vec<_>>().await, progress());
    served.assert_called(&format!("Some({BY_ID})")).await;
    assert_eq!(client.backup_list(Some(LOST), None).await, Ok(list()));
    served.assert_called(&format!("Some({LOST:?}) None")).await;
    let query = BackupQuery {
        from: Some(LOST),
        account: demo(),
        at: Some(PointInTime::At(Timestamp(5))),
        mailbox: Some(name("a/b")),
    };
    let large =
        client.queue_salvaged(mailstore::AccountId([1; 16]), Default::default(), vec![0; 5 << 20].into());
    assert_eq!(large.await, Ok(true));
    let group = mailstore::GroupId(3);
    let listed = client.saved_accounts(group).await.expect("a list");
    assert_eq!((listed.addresses, listed.as_of), (vec![saved().address], Some(Timestamp(3))));
    assert_eq!(client.backup_show(&query).await, Ok(saved()));
    served.assert_called(&format!("{query:?}")).await;
    let steps = client.backup_verify(None, Some(4)).await.expect("a stream");
    assert_eq!(steps.collect::<Vec<_>>().await, verified());
    served.assert_called("None Some(4)").await;
    served.finish().await;
}

#[tokio::test]
async fn restore_calls_round_trip() {
    let served = Fixture::start();
    let one = RestoreRequest {
        from: Some(LOST),
        groups: Some(4),
        accounts: RestoreSelection::One(demo(), Some(address("ann@example.org"))),
        at: Some(PointInTime::Ago(Duration::from_mins(2))),
        mailbox: Some(name("a/b")),
        uids: UidSet::range(Uid::MIN, Uid::MAX),
        destination: RestoreDestination::Original,
        is_dry_run: true,
    };
    let steps = served.client.restore(one.clone()).await.expect("a stream");
    assert_eq!(steps.collect::<Vec<_>>().await, [Ok(restore_step()), Ok(RestoreProgress::default())]);
    served.assert_called(&format!("{one:?}")).await;
    let all = RestoreRequest {
        from: None,
        groups: None,
        accounts: RestoreSelection::Missing,
        at: None,
        mailbox: None,
        uids: UidSet::new(),
        destination: RestoreDestination::Separate,
        is_dry_run: false,
    };
    let refused = served.client.restore(all.clone()).await.err();
    assert_eq!(refused, Some(StoreError::Unavailable(Outage::NoBackups)));
    served.assert_called(&format!("{all:?}")).await;
    served.finish().await;
}

#[tokio::test]
async fn catch_up_calls_round_trip() {
    let served = Fixture::start();
    for (is_dry_run, expected) in [(true, vec![Ok(restore_step())]), (false, Vec::new())] {
        let steps = served.client.backup_catch_up(is_dry_run).await.expect("a stream");
        assert_eq!(steps.collect::<Vec<_>>().await, expected);
    }
    assert_eq!(served.client.backup_give_up().await, Ok(()));
    assert_eq!(served.client.backup_claim().await, Err(StoreError::Unavailable(Outage::NoBackups)));
}
