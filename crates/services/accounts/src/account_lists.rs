//! Reads the [ordered lists](mailstore::account_lists) of a domain's accounts.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};
use mailstore::account_lists::{
    AccountList, DomainList, ListOrder, ListQuery, NamedAccount, Ranking, SMALL_DOMAIN_ACCOUNTS_MAX, Survey,
    Surveyor, search_key,
};
use mailstore::domain::DomainName;
use mailstore::ports::{AccountLists, AccountPage, TenantAdministration};
use mailstore::{AccountId, ErrorKind, Refusal, StoreError};

use crate::AccountRouter;
use crate::domain_index::CONCURRENT_CALLS_MAX;

/// How many entries of the index a search for parts of an address scans for one page.
const SCANNED_MAX: u16 = 4_000;
/// How long a partial list waits for a group. An election takes less.
const PATIENCE: Duration = Duration::from_secs(3);

#[async_trait]
impl AccountLists for AccountRouter {
    async fn account_page(
        &self,
        name: &DomainName,
        query: &ListQuery,
    ) -> Result<Option<AccountList>, StoreError> {
        match &query.order {
            ListOrder::Address(prefix) => self.page_by_address(name, prefix, &[], query).await,
            ListOrder::Containing(parts) => self.page_by_address(name, "", parts, query).await,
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
        self.at_leader(name.id().slot(), |node| async move { node.domain_survey(name).await }).await
    }

    async fn reachable_domains(&self) -> Result<DomainList, StoreError> {
        let router = self.impatient();
        let index = async {
            // Any name shows whether the index is complete.
            let any = DomainName::parse("invalid")?;
            router.look_up_domain(&any).await.ok()
        };
        let (index, listed) = futures::join!(index, router.domains_of_groups().collect::<Vec<_>>());
        if index.is_some_and(|index| !index.is_complete) {
            let domains = self.domain_list().await?;
            return Ok(DomainList { domains, is_partial: false });
        }
        let mut list = DomainList::default();
        for domain in listed {
            match domain {
                Err(error) if error.kind() == ErrorKind::Transient => list.is_partial = true,
                domain => list.domains.push(domain?),
            }
        }
        Ok(list)
    }
}

impl AccountRouter {
    fn impatient(&self) -> Self {
        self.clone().map_router(|router| router.with_patience(PATIENCE))
    }

    async fn page_by_address(
        &self,
        name: &DomainName,
        prefix: &str,
        parts: &[String],
        query: &ListQuery,
    ) -> Result<Option<AccountList>, StoreError> {
        // No account has this ID.
        let start = NamedAccount { name: prefix.to_owned(), account: AccountId([0; 16]) };
        let cursor = query.after.as_deref().map(parse_cursor).transpose()?;
        let after = &cursor.filter(|cursor| *cursor > start).unwrap_or(start);
        self.domain_show(name).await?;
        let scanned = if parts.is_empty() { query.limit } else { SCANNED_MAX };
        let page = self
            .at_leader(name.id().slot(), |node| async move {
                node.domain_addresses(name, after, u32::from(scanned) + 1).await
            })
            .await?;
        if !page.is_complete {
            return Ok(None);
        }
        let parts: Vec<_> = parts.iter().map(String::as_str).map(search_key).collect();
        let is_wanted = |local: &str| {
            let key = search_key(local);
            local.starts_with(prefix) && parts.iter().all(|part| key.contains(part.as_str()))
        };
        let mut entries = page.entries;
        entries.retain(|entry| entry.name.starts_with(prefix));
        let mut end = cut(&mut entries, scanned);
        entries.retain(|entry| is_wanted(&entry.name));
        end = cut(&mut entries, query.limit).or(end);
        let ids: Vec<_> = entries.iter().map(|entry| entry.account).collect();
        let mut list = self.current_accounts(name, &ids, query).await?;
        // An interrupted rename leaves an account under its old name.
        list.accounts.retain(|info| is_wanted(info.account.address.local_part()));
        list.next = end;
        Ok(Some(list))
    }

    async fn page_by_rank(
        &self,
        name: &DomainName,
        ranking: Ranking,
        query: &ListQuery,
    ) -> Result<Option<AccountList>, StoreError> {
        let start = query.after.as_deref().map_or(Ok(0), str::parse::<usize>).map_err(|_| not_a_cursor())?;
        let Some(survey) = self.domain_summary(name).await? else {
            return Ok(None);
        };
        let ranked = &survey.ranked(ranking).first;
        let page = ranked.iter().skip(start).take(query.limit.into());
        let mut list = self.current_accounts(name, &page.copied().collect::<Vec<_>>(), query).await?;
        list.accounts.retain(|info| ranking.includes(info, self.now()));
        let end = start.saturating_add(query.limit.into());
        list.next = (end < ranked.len()).then(|| end.to_string());
        Ok(Some(list))
    }

    /// Returns the accounts that are still in the domain, in the order of `ids`.
    async fn current_accounts(
        &self,
        name: &DomainName,
        ids: &[AccountId],
        query: &ListQuery,
    ) -> Result<AccountList, StoreError> {
        let router = &if query.may_be_partial { self.impatient() } else { self.clone() };
        let mut list = AccountList::default();
        let mut unavailable = BTreeSet::new();
        for round in ids.chunks(CONCURRENT_CALLS_MAX) {
            let round: Vec<_> =
                round.iter().filter(|id| !unavailable.contains(&self.group_at(**id))).collect();
            let found = join_all(round.iter().map(|id| router.account_in(name, **id))).await;
            for (id, found) in round.into_iter().zip(found) {
                match found {
                    Err(error) if query.may_be_partial && error.kind() == ErrorKind::Transient => {
                        unavailable.insert(self.group_at(*id));
                    }
                    found => list.accounts.extend(found?.map(|(info, _)| info)),
                }
            }
        }
        list.is_partial = !unavailable.is_empty();
        Ok(list)
    }
}

/// Keeps the first entries. If there were more, returns the cursor from which they follow.
fn cut(entries: &mut Vec<NamedAccount>, count: u16) -> Option<String> {
    if entries.len() <= usize::from(count) {
        return None;
    }
    entries.truncate(count.into());
    let last = entries.last()?;
    Some(format!("{}:{}", last.account, last.name))
}

fn parse_cursor(text: &str) -> Result<NamedAccount, StoreError> {
    let (account, name) = text.split_once(':').ok_or_else(not_a_cursor)?;
    Ok(NamedAccount {
        name: name.to_owned(),
        account: AccountId::from_hex(account).ok_or_else(not_a_cursor)?,
    })
}

fn not_a_cursor() -> StoreError {
    Refusal::InvalidCursor.into()
}
