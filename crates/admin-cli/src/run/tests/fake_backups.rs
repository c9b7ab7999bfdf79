//! Fake backups of two groups.

use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt, stream};
use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::ports::backup::{
    BackedUpAccount, BackedUpMailbox, BackedUpMessage, BackupFault, BackupList, BackupProgress, BackupQuery,
    Backups, ClusterBackups, GroupBackups, RestoreProgress, RestoreRequest, RestoreSelection, VerifyStep,
};
use mailstore::ports::{AccountSelector, BoxStream};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{ClusterId, GroupId, Refusal, Rejection, StoreError, Uid};

/// The time of the first backup.
const CREATED: Timestamp = Timestamp(1_700_000_000_000);

const HOUR: Duration = Duration::from_hours(1);

fn address(text: &str) -> Address {
    Address::parse(text).expect("an address")
}

/// Resolves an account to its address. Addresses starting with `nobody` are in no backup.
fn known(account: &AccountSelector) -> Result<Address, StoreError> {
    match account {
        AccountSelector::Address(address) if address.as_str().starts_with("nobody") => {
            Err(Rejection::NoSuchAccount.into())
        }
        AccountSelector::Address(address) if address.as_str().starts_with("reused") => {
            Err(Refusal::AmbiguousAddress { detail: "two accounts".into() }.into())
        }
        AccountSelector::Address(address) if address.as_str().starts_with("empty") => {
            Err(Rejection::NoSuchMailbox.into())
        }
        AccountSelector::Address(address) => Ok(address.clone()),
        AccountSelector::Id(_) => Ok(address("demo@example.org")),
    }
}

/// The second group has a one-hour gap in its point-in-time window.
fn groups() -> Vec<GroupBackups> {
    let until = CREATED.after(HOUR * 24);
    let late = Timestamp(CREATED.after(HOUR).0 + 500);
    let whole = GroupBackups {
        group: GroupId(1),
        pitr_windows: vec![(CREATED, until)],
        states: vec![CREATED.before(HOUR * 24)],
        accounts: 1,
        messages: 2,
        bytes: 5 << 20,
    };
    let broken = GroupBackups {
        group: GroupId(2),
        pitr_windows: vec![(CREATED, CREATED), (late, until)],
        states: Vec::new(),
        accounts: 0,
        messages: 0,
        bytes: 0,
    };
    vec![whole, broken]
}

fn restored(address: Address, messages: u64) -> RestoreProgress {
    RestoreProgress {
        address: Some(address),
        as_of: CREATED,
        is_done: true,
        messages,
        present: 1,
        ..RestoreProgress::default()
    }
}

pub(super) struct FakeBackups;

#[async_trait]
impl Backups for FakeBackups {
    async fn back_up(
        &self,
        account: Option<&AccountSelector>,
    ) -> Result<BoxStream<Result<BackupProgress, StoreError>>, StoreError> {
        let begun = BackupProgress::default();
        let ended = match account.map(known).transpose()? {
            Some(address) if address.as_str().starts_with("away") => {
                BackupProgress { failure: Some("no bucket".to_owned()), ..BackupProgress::default() }
            }
            account => BackupProgress {
                is_done: true,
                accounts: if account.is_some() { 1 } else { 2 },
                bytes: 5 << 20,
                failure: None,
            },
        };
        Ok(stream::iter([Ok(begun), Ok(ended)]).boxed())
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

    async fn saved_accounts(
        &self,
        _: GroupId,
    ) -> Result<mailstore::ports::backup::SavedAccounts, StoreError> {
        Ok(Default::default())
    }

    async fn backup_list(
        &self,
        from: Option<ClusterId>,
        account: Option<&AccountSelector>,
    ) -> Result<BackupList, StoreError> {
        let mut groups = groups();
        if account.map(known).transpose()?.is_some() {
            groups.truncate(1);
        }
        // This cluster has had no change since its only backup run.
        if from == Some(ClusterId([0x20; 16])) {
            groups.truncate(1);
            (groups[0].pitr_windows, groups[0].states) = (Vec::new(), vec![Timestamp(CREATED.0 + 500)]);
        }
        // The first group of this cluster is idle, and the second has saved mail since.
        if from == Some(ClusterId([0x30; 16])) {
            groups[0].pitr_windows = vec![(CREATED, CREATED)];
            groups[1].pitr_windows = vec![(CREATED, Timestamp(CREATED.after(HOUR).0 + 500))];
        }
        let lost = ClusterBackups { cluster: ClusterId([0x10; 16]), saved: CREATED };
        Ok(BackupList {
            cluster: from.unwrap_or(ClusterId([0xab; 16])),
            groups,
            others: from.is_none().then_some(lost).into_iter().collect(),
        })
    }

    async fn backup_show(&self, query: &BackupQuery) -> Result<BackedUpAccount, StoreError> {
        let message = BackedUpMessage {
            uid: Uid::new(9).expect("not zero"),
            internal_date: InternalDate { seconds: 1_700_000_000, zone_minutes: 60 },
            size: 2048,
            sender: "Jörg <joerg@example.org>".to_owned(),
            subject: "Rechnung".to_owned(),
        };
        Ok(BackedUpAccount {
            address: known(&query.account)?,
            as_of: CREATED,
            mailboxes: vec![BackedUpMailbox { name: MailboxName::inbox(), messages: 2, bytes: 4096 }],
            messages: query.mailbox.iter().map(|_| message.clone()).collect(),
            damage: Vec::new(),
        })
    }

    async fn backup_verify(
        &self,
        _: Option<ClusterId>,
        _: Option<u32>,
    ) -> Result<BoxStream<Result<VerifyStep, StoreError>>, StoreError> {
        let file = BackupFault::File {
            name: "groups/1/packs/00/7".to_owned(),
            detail: "it is cut off".to_owned(),
            is_harmless: false,
        };
        let harmless = BackupFault::File {
            name: "groups/1/condemned".to_owned(),
            detail: "damaged (content) (no restore needs this file)".to_owned(),
            is_harmless: true,
        };
        let earlier = BackupFault::Account {
            address: address("anna@example.org"),
            messages: Some(0),
            at: Some(CREATED),
        };
        let account =
            BackupFault::Account { address: address("demo@example.org"), messages: Some(2), at: None };
        let faults = [file, account, earlier, harmless].map(VerifyStep::Fault);
        let steps = [VerifyStep::Read(5 << 20)].into_iter().chain(faults);
        Ok(stream::iter(steps.map(Ok)).boxed())
    }

    async fn backup_catch_up(
        &self,
        _: bool,
    ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
        Ok(stream::empty().boxed())
    }

    async fn backup_give_up(&self) -> Result<(), StoreError> {
        Ok(())
    }

    async fn backup_claim(&self) -> Result<(), StoreError> {
        Ok(())
    }

    async fn restore(
        &self,
        order: RestoreRequest,
    ) -> Result<BoxStream<Result<RestoreProgress, StoreError>>, StoreError> {
        let steps = match order.accounts {
            RestoreSelection::One(account, to) => {
                let address = known(&account)?;
                if address.as_str().starts_with("elsewhere") {
                    return Err(Rejection::NoSuchAccount.into());
                }
                if address.as_str().starts_with("killed") {
                    return Ok(stream::iter([
                        Ok(RestoreProgress::default()),
                        Err(StoreError::OutcomeUnknown),
                    ])
                    .boxed());
                }
                let messages = if order.uids.is_empty() { 2 } else { order.uids.len() };
                vec![restored(to.unwrap_or(address), messages)]
            }
            RestoreSelection::Missing => {
                let mut broken = restored(address("anna@example.org"), 0);
                broken.failures.push("the filter `all` cannot come back".to_owned());
                (broken.skipped, broken.lost, broken.refused) = (2, 3, 4);
                broken.notes.push("5 deleted messages are left out".to_owned());
                let group = RestoreProgress {
                    is_done: true,
                    failures: vec!["groups/3/: group 3 is missing".to_owned()],
                    ..RestoreProgress::default()
                };
                vec![restored(address("demo@example.org"), 2), broken, group]
            }
        };
        Ok(stream::iter(steps.into_iter().map(Ok)).boxed())
    }
}
