//! Walks accounts to remove selected mail, or to undo that. It keeps no state: each account's call is idempotent.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::{BoxFuture, ready};
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::border::Agent;
use mailstore::plural::counted;
use mailstore::ports::{AccountScope, Administration, BoxStream, TenantAdministration};
use mailstore::query::AccountInfo;
use mailstore::support::{RemovalRequest, RemovalStep, check_removal_id};
use mailstore::{AccountId, Reason, Refusal, Rejection, StoreError};

use crate::AccountRouter;

const CONCURRENT_ACCOUNTS: usize = 16;

pub(crate) type Steps = BoxStream<Result<RemovalStep, StoreError>>;
type Visit = Arc<dyn Fn(AccountId) -> BoxFuture<'static, Result<RemovalStep, StoreError>> + Send + Sync>;

/// One removal in progress.
struct Removal {
    router: AccountRouter,
    request: RemovalRequest,
    /// The messages that the first walk has counted, and those that the second may still remove.
    counted: AtomicU64,
    allowed: AtomicU64,
}

impl AccountRouter {
    pub(crate) async fn remove_mail_in(
        &self,
        scope: &AccountScope,
        mut request: RemovalRequest,
    ) -> Result<Steps, StoreError> {
        request.check(!matches!(scope, AccountScope::Account(_)))?;
        let selection = request.selection.get_or_insert_default();
        // Trash is emptied folder by folder, and a folder that has left it since the count is no error.
        if let AccountScope::Account(account) = scope
            && selection.mailbox.is_some()
            && !selection.is_in_trash
        {
            let tree = self.mailbox_list(account).await?;
            if !tree
                .entries
                .iter()
                .filter_map(|entry| entry.mailbox.as_ref())
                .any(|mailbox| selection.covers(mailbox))
            {
                return Err(Rejection::NoSuchMailbox.into());
            }
        }
        // Mail that arrives during the walks must not use up what the first one has counted.
        let end = self.now().0.max(selection.since.unwrap_or(0)).saturating_add(1);
        let before = Some(*selection.before.get_or_insert(end));
        let expected = request.expected;
        let removal = Arc::new(Removal {
            router: self.clone(),
            request,
            counted: AtomicU64::new(0),
            allowed: AtomicU64::new(expected.unwrap_or(0)),
        });
        let counting = Arc::clone(&removal);
        let counts =
            self.walk(scope, Arc::new(move |account| Box::pin(Arc::clone(&counting).count(account)))).await?;
        let counts = counts.map_ok(move |step| RemovalStep { is_count: true, before, ..step });
        let Some(expected) = expected else {
            return Ok(counts.boxed());
        };
        let router = self.clone();
        let scope = scope.clone();
        let removals = async move {
            let found = removal.counted.load(Ordering::Relaxed);
            if found > expected {
                let found = counted(found, "message").to_string().into();
                return Err(Refusal::RemovalExceeded { found, expected: expected.to_string().into() }.into());
            }
            router.walk(&scope, Arc::new(move |account| Box::pin(Arc::clone(&removal).remove(account)))).await
        };
        Ok(counts.chain(stream::once(removals).try_flatten()).boxed())
    }

    pub(crate) async fn undo_removal_in(
        &self,
        scope: &AccountScope,
        id: String,
    ) -> Result<Steps, StoreError> {
        check_removal_id(&id)?;
        let router = self.clone();
        self.walk(scope, Arc::new(move |account| Box::pin(router.clone().undo(account, id.clone())))).await
    }

    async fn undo(self, account: AccountId, removal: String) -> Result<RemovalStep, StoreError> {
        let id = self.new_request();
        let removal = &removal;
        let by = &self.attribution();
        self.at_leader(
            account,
            |node| async move { node.undo_removal(account, id, removal.clone(), by).await },
        )
        .await
    }

    /// Visits each account. A failure concerns only its account, unless the request itself is refused.
    async fn walk(&self, scope: &AccountScope, visit: Visit) -> Result<Steps, StoreError> {
        let accounts = match scope {
            AccountScope::Account(account) => stream::iter([Ok(self.stored_account(account).await?)]).boxed(),
            AccountScope::Domain(name, page) => self.domain_accounts(name, *page).await?,
            AccountScope::Site => {
                self.accounts_and_teams().try_filter(|info| ready(!info.account.is_team())).boxed()
            }
            AccountScope::SitePage(page) => stream::iter(Box::pin(self.site_page(*page)).await).boxed(),
        };
        Ok(accounts
            .map(move |listed| step_of(listed, Arc::clone(&visit)))
            .buffered(CONCURRENT_ACCOUNTS)
            .boxed())
    }
}

fn failed(error: &StoreError) -> RemovalStep {
    let Reason { code, values } = error.reason();
    RemovalStep {
        failure: Some(error.to_string()),
        failure_code: Some(code),
        failure_values: values,
        ..RemovalStep::default()
    }
}

async fn step_of(listed: Result<AccountInfo, StoreError>, visit: Visit) -> Result<RemovalStep, StoreError> {
    let account = match listed {
        Ok(info) => info.account,
        Err(error) => return Ok(failed(&error)),
    };
    let step = match visit(account.id).await {
        Err(refusal @ StoreError::Refused(_)) => return Err(refusal),
        // It was purged after it was listed.
        Err(StoreError::Rejected(Rejection::NoSuchAccount)) => RemovalStep::default(),
        visited => visited.unwrap_or_else(|error| failed(&error)),
    };
    Ok(RemovalStep { account: account.id.to_string(), address: account.address.to_string(), ..step })
}

impl Removal {
    async fn call(&self, account: AccountId, expected: Option<u64>) -> Result<RemovalStep, StoreError> {
        let request = &RemovalRequest { expected, ..self.request.clone() };
        let by = &self.router.attribution();
        self.router
            .at_leader(account, |node| async move { node.remove_selected(account, request, by).await })
            .await
    }

    async fn count(self: Arc<Self>, account: AccountId) -> Result<RemovalStep, StoreError> {
        let mut step = self.call(account, None).await?;
        if self.router.agent != Agent::Site {
            step.senders.clear();
            for found in &mut step.matches {
                found.sender.clear();
                found.subject.clear();
            }
        }
        self.counted.fetch_add(step.messages, Ordering::Relaxed);
        Ok(step)
    }

    /// Counts again, so that the walk needs no memory of each account, and reserves that many of the expected messages.
    async fn remove(self: Arc<Self>, account: AccountId) -> Result<RemovalStep, StoreError> {
        let found = self.call(account, None).await?;
        if found.messages == 0 && found.withheld == 0 {
            return Ok(RemovalStep { is_count: false, ..found });
        }
        let reserved = self
            .allowed
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(found.messages));
        let step = self.call(account, Some(reserved.map_or(0, |_| found.messages))).await?;
        Ok(RemovalStep {
            messages: step.messages.min(found.messages),
            withheld: step.withheld.min(found.withheld),
            ..step
        })
    }
}
