//! A postmaster who removes the mail of the team's members, undoes that, and secures their accounts. None of it may change what
//! they have in the end.

use accounts::AccountRouter;
use futures::{StreamExt, TryStreamExt};
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::ports::{AccountScope, AccountSelector, SecretChange, SupportAdministration};
use mailstore::support::{HistoryQuery, MailSelection, RemovalRequest};
use topology::Topology;

use crate::pace::Pace;
use crate::random::Random;
use crate::world::World;

const REMOVAL: &str = "ticket";
const CALLS: usize = 20;

/// The password of all accounts, which must go on working. Securing would refuse it as plain text.
const PASSWORD_HASH: &str = "{SSHA256}n+NyCAC8BTzorAU7AQEsEfh4qDAh0HpRtPLX0dsQdApzYWx0";

/// Returns a router that knows the feature level, as that of a storage node does.
pub(super) fn router(world: &World) -> AccountRouter {
    let router = world.router();
    if let Some((access, topology)) = router.topology().zip(world.topology()) {
        access.known().learn(Topology::clone(&topology));
    }
    router
}

/// Makes random calls, each of which may fail.
pub(super) async fn work(router: AccountRouter, members: Vec<Address>, mut random: Random, pace: Pace) {
    for member in members.into_iter().cycle().take(CALLS) {
        pace.pause(&mut random).await;
        let account = AccountSelector::Address(member);
        let _ = match random.below(8) {
            0..4 => remove(&router, account).await,
            4 | 5 => undo(&router, &AccountScope::Account(account)).await,
            6 => router
                .account_secure(&account, Some(SecretChange::Hash(PASSWORD_HASH.to_owned())))
                .await
                .map(drop),
            _ => router.account_history(&account, &HistoryQuery::default()).await.map(drop),
        };
    }
}

async fn remove(router: &AccountRouter, account: AccountSelector) -> Result<(), StoreError> {
    let selection = MailSelection { subject: Some("1".to_owned()), ..MailSelection::default() };
    let request = RemovalRequest {
        may_evict: false,
        selection: Some(selection),
        expected: Some(u64::MAX),
        id: REMOVAL.to_owned(),
    };
    router.mail_remove(&AccountScope::Account(account), request).await?.count().await;
    Ok(())
}

pub(super) async fn undo(router: &AccountRouter, scope: &AccountScope) -> Result<(), StoreError> {
    let mut steps = router.mail_undo(scope, REMOVAL.to_owned()).await?;
    while let Some(step) = steps.try_next().await? {
        if step.failure.is_some() || step.gone > 0 {
            return Err(StoreError::Internal(format!("{step:?}")));
        }
    }
    Ok(())
}
