//! The calls of a help desk.

use async_trait::async_trait;
use futures::{StreamExt, stream};
use mailstore::domain::DomainName;
use mailstore::ports::AccountPage;
use mailstore::ports::support::*;

use super::recorder::Recorder;
use super::{Fixture, demo};

type Steps = BoxStream<Result<RemovalStep, StoreError>>;

#[async_trait]
impl SupportAdministration for Recorder {
    async fn account_inventory(&self, _: &AccountSelector) -> Result<Inventory, StoreError> {
        Ok(Inventory { omitted: 3, ..Inventory::default() })
    }

    async fn account_secure(
        &self,
        _: &AccountSelector,
        secret: Option<SecretChange>,
    ) -> Result<Inventory, StoreError> {
        Ok(Inventory { has_external_password: secret.is_none(), ..Inventory::default() })
    }

    async fn account_set_sending_limit(
        &self,
        _: &AccountSelector,
        limit: Option<u32>,
    ) -> Result<(), StoreError> {
        self.record(format!("limit {limit:?}")).await;
        Ok(())
    }

    async fn account_history(
        &self,
        _: &AccountSelector,
        query: &HistoryQuery,
    ) -> Result<History, StoreError> {
        Ok(History { next: query.after.clone(), ..History::default() })
    }

    async fn mail_remove(&self, scope: &AccountScope, removal: RemovalRequest) -> Result<Steps, StoreError> {
        self.mail_undo(scope, removal.id).await
    }

    async fn mail_undo(&self, scope: &AccountScope, id: String) -> Result<Steps, StoreError> {
        self.record(format!("{id} {scope:?}")).await;
        Ok(stream::iter([Ok(RemovalStep::default()), Err(StoreError::NoSpace)]).boxed())
    }
}

#[tokio::test]
async fn support_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    assert_eq!(client.account_inventory(&demo()).await.map(|found| found.omitted), Ok(3));
    assert_eq!(client.account_secure(&demo(), None).await.map(|found| found.has_external_password), Ok(true));
    assert_eq!(client.account_set_sending_limit(&demo(), Some(0)).await, Ok(()));
    served.assert_called("limit Some(0)").await;
    let domain = AccountScope::Domain(
        DomainName::parse("example.org").expect("a domain"),
        AccountPage { after: None, limit: Some(5) },
    );
    let page =
        AccountScope::SitePage(AccountPage { after: Some(mailstore::AccountId([7; 16])), limit: Some(5) });
    for scope in [AccountScope::Site, page, domain, AccountScope::Account(demo())] {
        let steps = client.mail_undo(&scope, "r1".to_owned()).await.expect("steps");
        assert_eq!(steps.collect::<Vec<_>>().await, [Ok(RemovalStep::default()), Err(StoreError::NoSpace)]);
        served.assert_called(&format!("r1 {scope:?}")).await;
    }
}
