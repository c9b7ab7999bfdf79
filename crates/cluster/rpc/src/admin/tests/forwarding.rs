//! Round trips of the calls for team addresses, forwards and vacation replies.

use async_trait::async_trait;
use futures::{StreamExt, stream};
use mailstore::account::AccountState;
use mailstore::border::AccountMarks;
use mailstore::forwarding::ForwardingError;
use mailstore::members::MembersError;
use mailstore::ports::forwarding::*;
use mailstore::target::{Binding, Target};
use mailstore::time::Timestamp;

use super::recorder::{Recorder, account, address, demo};
use super::{DEMO, Fixture};

pub(super) fn listed_forward() -> Forward<Target> {
    let bindings = [("anna", Binding::Unbound), ("ben", Binding::Pending), ("cleo", Binding::Orphaned)];
    let targets =
        bindings.map(|(name, binding)| Target { address: address(&format!("{name}@example.net")), binding });
    Forward { targets: targets.into(), keeps_copy: true }
}

fn forward() -> Forward {
    Forward { targets: [address("anna@example.net")].into(), keeps_copy: true }
}

pub(super) fn vacation() -> Vacation {
    Vacation {
        subject: Some("Away".to_owned()),
        text: "Until\nMonday".to_owned(),
        start: Some(Timestamp(1)),
        end: Some(Timestamp(2)),
    }
}

fn team() -> AccountInfo {
    let mut team = account(AccountState::Active);
    team.account.marks = AccountMarks::TEAM;
    team
}

#[async_trait]
impl ForwardingAdministration for Recorder {
    async fn team_add(&self, address: Address, targets: Targets) -> Result<AccountId, StoreError> {
        self.record(format!("add {address} {targets:?}")).await;
        Ok(AccountId([4; 16]))
    }

    async fn team_change(&self, team: &AccountSelector, change: TargetChange) -> Result<(), StoreError> {
        self.record(format!("change {team:?} {change:?}")).await;
        Ok(())
    }

    async fn team_remove(&self, _: &AccountSelector) -> Result<(), StoreError> {
        Err(ForwardingError::NotTeam.into())
    }

    async fn team_convert(&self, _: &AccountSelector) -> Result<(), StoreError> {
        Err(MembersError::QueuedMail.into())
    }

    async fn domain_teams(
        &self,
        _: &DomainName,
        _: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        Ok(stream::iter([Ok(team())]).boxed())
    }

    async fn forward_set(&self, account: &AccountSelector, forward: Forward) -> Result<(), StoreError> {
        self.record(format!("forward {account:?} {forward:?}")).await;
        Ok(())
    }

    async fn forward_change(
        &self,
        account: &AccountSelector,
        change: TargetChange,
        keeps_copy: Option<bool>,
    ) -> Result<(), StoreError> {
        self.record(format!("change {account:?} {change:?} {keeps_copy:?}")).await;
        Ok(())
    }

    async fn vacation_set(
        &self,
        account: &AccountSelector,
        vacation: Option<Vacation>,
    ) -> Result<(), StoreError> {
        self.record(format!("vacation {account:?} {vacation:?}")).await;
        Ok(())
    }
}

#[tokio::test]
async fn forwarding_calls_round_trip() {
    let served = Fixture::start();
    let (client, targets) = (&served.client, forward().targets);
    assert_eq!(client.team_add(address("info@example.org"), targets.clone()).await, Ok(AccountId([4; 16])));
    served.assert_called(&format!("add info@example.org {targets:?}")).await;
    let change =
        TargetChange { replaces: true, added: targets, removed: [address("ben@example.net")].into() };
    assert_eq!(client.team_change(&demo(), change.clone()).await, Ok(()));
    served.assert_called(&format!("change {DEMO} {change:?}")).await;
    assert_eq!(client.forward_change(&demo(), change.clone(), Some(false)).await, Ok(()));
    served.assert_called(&format!("change {DEMO} {change:?} Some(false)")).await;
    assert_eq!(client.team_remove(&demo()).await, Err(ForwardingError::NotTeam.into()));
    assert_eq!(client.team_convert(&demo()).await, Err(MembersError::QueuedMail.into()));
    let name = DomainName::parse("example.org").expect("a domain");
    let teams = client.domain_teams(&name, AccountPage::default()).await.expect("a list");
    assert_eq!(teams.collect::<Vec<_>>().await, [Ok(team())]);
    assert_eq!(client.forward_set(&demo(), forward()).await, Ok(()));
    served.assert_called(&format!("forward {DEMO} {:?}", forward())).await;
    for vacation in [Some(vacation()), None] {
        assert_eq!(client.vacation_set(&demo(), vacation.clone()).await, Ok(()));
        served.assert_called(&format!("vacation {DEMO} {vacation:?}")).await;
    }

    let subject = Some("Away\r\nBcc: eve@example.net".to_owned());
    assert!(client.vacation_set(&demo(), Some(Vacation { subject, ..vacation() })).await.is_err());
    assert!(client.team_add(address("info@example.org"), [address("anna")].into()).await.is_err());
    served.finish().await;
}
