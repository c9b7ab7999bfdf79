//! Reads the [ordered lists](mailstore::account_lists) of a domain's accounts.

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, future, stream};
use mailstore::account_lists::{
    AccountList, ListOrder, ListQuery, NamedAccount, Ranking, SMALL_DOMAIN_ACCOUNTS_MAX, Survey, Surveyor,
};
use mailstore::domain::DomainName;
use mailstore::ports::{AccountLists, AccountPage, TenantAdministration};
use mailstore::query::AccountInfo;
use mailstore::{AccountId, StoreError};

use crate::AccountRouter;
use crate::domain_index::in_rounds;

#[async_trait]
impl AccountLists for AccountRouter {
    async fn account_page(
        &self,
        name: &DomainName,
        query: &ListQuery,
    ) -> Result<Option<AccountList>, StoreError> {
        match &query.order {
            ListOrder::Address(prefix) => self.page_by_address(name, prefix, query).await,
            ListOrder::Ranked(ranking) => self.page_by_rank(name, *ranking, query).await,
        }
    }

    async fn domain_summary(&self, name: &DomainName) -> Result<Option<Survey>, StoreError> {
        if self.domain_show(name).await?.accounts <= SMALL_DOMAIN_ACCOUNTS_MAX {
            let mut surveyor = Surveyor::new(self.now());
            let mut accounts = self.domain_accounts(name, AccountPage::default()).await?;
            while let Some(info) = accounts.try_next().await? {
                surveyor.add(&info);
            }
            return Ok(Some(surveyor.finish()));
        }
        // A leader of an earlier version does not have the call.
        if !self.look_up_domain(name).await?.has_lists {
            return Ok(None);
        }
        self.at_leader(
            name.id().slot(),
            |node| async move { node.domain_survey(name).await },
        )
        .await
    }
}

impl AccountRouter {
    async fn page_by_address(
        &self,
        name: &DomainName,
        prefix: &str,
        query: &ListQuery,
    ) -> Result<Option<AccountList>, StoreError> {
        // No account has this ID.
        let start = NamedAccount {
            name: prefix.to_owned(),
            account: AccountId([0; 16]),
        };
        let cursor = query.after.as_deref().map(parse_cursor).transpose()?;
        let after = &cursor.filter(|cursor| *cursor > start).unwrap_or(start);
        self.domain_show(name).await?;
        if !self.look_up_domain(name).await?.has_lists {
            return Ok(None);
        }
        let page = self.at_leader(name.id().slot(), |node| async move {
            node.domain_addresses(name, after, u32::from(query.limit) + 1)
                .await
        });
        let page = page.await?;
        if !page.is_complete {
            return Ok(None);
        }
        let mut entries = page.entries;
        entries.retain(|entry| entry.name.starts_with(prefix));
        let has_more = entries.len() > usize::from(query.limit);
        entries.truncate(query.limit.into());
        let mut accounts = self
            .current_accounts(name, entries.iter().map(|entry| entry.account).collect())
            .await?;
        // An interrupted rename leaves an account under its old name.
        accounts.retain(|info| info.account.address.local_part().starts_with(prefix));
        let last = entries.last().filter(|_| has_more);
        Ok(Some(AccountList {
            accounts,
            next: last.map(|last| format!("{}:{}", last.account, last.name)),
        }))
    }

    async fn page_by_rank(
        &self,
        name: &DomainName,
        ranking: Ranking,
        query: &ListQuery,
    ) -> Result<Option<AccountList>, StoreError> {
        let start = query.after.as_deref().map_or(Ok(0), str::parse::<usize>);
        let start = start.map_err(|_| not_a_cursor())?;
        let Some(survey) = self.domain_summary(name).await? else {
            return Ok(None);
        };
        let ranked = &survey.ranked(ranking).first;
        let page = ranked.iter().skip(start).take(query.limit.into());
        let mut accounts = self.current_accounts(name, page.copied().collect()).await?;
        accounts.retain(|info| ranking.includes(info, self.now()));
        let end = start.saturating_add(query.limit.into());
        Ok(Some(AccountList {
            accounts,
            next: (end < ranked.len()).then(|| end.to_string()),
        }))
    }

    /// Returns those of the accounts that are still in the domain, in the same order.
    async fn current_accounts(
        &self,
        name: &DomainName,
        ids: Vec<AccountId>,
    ) -> Result<Vec<AccountInfo>, StoreError> {
        let lookups = Vec::from_iter(ids.into_iter().map(|id| Ok(self.account_in(name, id))));
        let found = in_rounds(stream::iter(lookups)).boxed();
        let current = found.try_filter_map(|found| future::ok(found.map(|(info, _)| info)));
        current.try_collect().await
    }
}

fn parse_cursor(text: &str) -> Result<NamedAccount, StoreError> {
    let (account, name) = text.split_once(':').ok_or_else(not_a_cursor)?;
    Ok(NamedAccount {
        name: name.to_owned(),
        account: AccountId::from_hex(account).ok_or_else(not_a_cursor)?,
    })
}

fn not_a_cursor() -> StoreError {
    StoreError::limit("`after` is not the `next` of a page")
}
