//! Runs one call: asks the policy, and logs the outcome.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use audit::{Actor, Entry, Outcome, Via};
use futures::StreamExt;
use mailstore::account_lists::DomainList;
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::domain::Domain;
use mailstore::links::HeldAddress;
use mailstore::ports::backup::Backups;
use mailstore::ports::{
    AccountLists, AccountSelector, Administration, BoxStream, DownloadRecords, Export, Import,
    PasswordResets, ScriptDiagnostic, SourceLogins,
};
use mailstore::support::{self, Attribution, Inventory, Party, clipped};
use mailstore::undelete::DeletedMail;
use mailstore::{AccountId, StoreError};

use crate::calls::downloading;
use crate::issued_tokens::TokenError;
use crate::policy::{Authority, Call, Policy, Target};

/// How long a call waits for the address under which the audit log names its account.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The unguarded ports of a storage node, with the site's policy.
pub struct Ports {
    pub(crate) administration: Box<dyn Fn(Agent, Attribution) -> Arc<dyn Administration> + Send + Sync>,
    import: Arc<dyn Import>,
    pub(crate) export: Arc<dyn Export>,
    downloads: Arc<dyn DownloadRecords>,
    lists: Arc<dyn AccountLists>,
    backups: Arc<dyn Backups>,
    resets: Arc<dyn PasswordResets>,
    pub(crate) sources: Arc<dyn SourceLogins>,
    pub(crate) policy: Policy,
}

impl Ports {
    /// Wraps the ports, which `store` returns for each agent. `privileged` are the addresses of accounts that reach the mail of
    /// others, such as master users.
    pub fn new<
        S: Administration
            + AccountLists
            + DownloadRecords
            + Import
            + Export
            + PasswordResets
            + SourceLogins
            + 'static,
    >(
        store: impl Fn(Agent, Attribution) -> S + Send + Sync + 'static,
        backups: Arc<dyn Backups>,
        privileged: BTreeSet<Address>,
    ) -> Self {
        let site = Arc::new(store(Agent::Site, Attribution::default()));
        Self {
            policy: Policy { directory: Box::new(Arc::clone(&site) as Arc<dyn Administration>), privileged },
            administration: Box::new(move |agent, by| Arc::new(store(agent, by))),
            import: Arc::clone(&site) as _,
            lists: Arc::clone(&site) as _,
            resets: Arc::clone(&site) as _,
            sources: Arc::clone(&site) as _,
            downloads: Arc::clone(&site) as _,
            export: site,
            backups,
        }
    }

    /// Returns the ports as one caller may use them.
    #[must_use]
    pub fn guard(self: &Arc<Self>, actor: Actor, authority: Authority) -> Guard {
        self.guard_until_secured(actor, authority, None)
    }

    /// Like [`guard`](Self::guard). No change is made once the account has been secured after this version of its credentials.
    pub(crate) fn guard_until_secured(
        self: &Arc<Self>,
        actor: Actor,
        authority: Authority,
        credentials_version: Option<u64>,
    ) -> Guard {
        let (party, name) = match &authority {
            Authority::Owner(_) => (Party::Owner, ""),
            Authority::Admin(..) if authority.covers(None) => (Party::Site, actor.name.as_str()),
            Authority::Admin(..) => (Party::Customer, actor.name.as_str()),
        };
        let protocol = if matches!(actor.via, Via::Token | Via::Login) { "api" } else { "command" };
        let cause = support::Actor {
            party: party.into(),
            name: clipped(name),
            protocol: protocol.to_owned(),
            address: actor.address.map(|address| address.to_string()).unwrap_or_default(),
            ..support::Actor::default()
        };
        let by = Attribution { actor: Some(cause), credentials_version, ..Attribution::default() };
        Guard {
            ports: Arc::clone(self),
            administration: (self.administration)(authority.agent(), by.clone()),
            import: Arc::clone(&self.import),
            export: Arc::clone(&self.export),
            lists: Arc::clone(&self.lists),
            resets: Arc::clone(&self.resets),
            backups: Arc::clone(&self.backups),
            actor,
            authority,
            by,
        }
    }
}

/// The administration ports for one caller. A call that the caller may not make fails with
/// [`StoreError::Unauthorized`].
#[derive(Clone)]
pub struct Guard {
    ports: Arc<Ports>,
    pub(crate) administration: Arc<dyn Administration>,
    pub(crate) import: Arc<dyn Import>,
    pub(crate) export: Arc<dyn Export>,
    pub(crate) lists: Arc<dyn AccountLists>,
    pub(crate) resets: Arc<dyn PasswordResets>,
    pub(crate) backups: Arc<dyn Backups>,
    actor: Actor,
    authority: Authority,
    by: Attribution,
}

impl Guard {
    /// Sets how the notices are worded that the caller's changes cause.
    #[must_use]
    pub fn with_notice_style(mut self, style: support::NoticeStyle) -> Self {
        self.by.notice_style = Some(style);
        self.administration = (self.ports.administration)(self.authority.agent(), self.by.clone());
        self
    }

    pub(crate) async fn record_download(&self, account: AccountId) -> Result<(), StoreError> {
        let selector = AccountSelector::Id(account);
        let permit = self.admit("mail_download", downloading(&selector)).await?;
        permit.finish(self.ports.downloads.record_download(account, self.by.clone()).await)
    }

    pub(crate) fn is_site_admin(&self) -> bool {
        self.authority == Authority::SITE_ADMIN
    }

    pub(crate) async fn admit(&self, action: &'static str, call: Call<'_>) -> Result<Permit<'_>, StoreError> {
        let decision = self.ports.policy.check(&self.authority, &call).await;
        let is_denied = decision == Err(StoreError::Unauthorized);
        let entry = if call.is_audited || is_denied { Some(self.entry(action, call).await) } else { None };
        let Err(error) = decision else {
            return Ok(Permit { authority: &self.authority, entry });
        };
        match entry {
            Some(entry) if is_denied => entry.finish(Outcome::Denied, None),
            Some(entry) => entry.finish(Outcome::Failed, Some(&error)),
            None => {}
        }
        Err(error)
    }

    async fn entry(&self, action: &'static str, call: Call<'_>) -> Entry {
        let mut entry = Entry::new(&self.actor, action);
        entry.detail = call.detail;
        match call.target {
            Target::Site | Target::OwnDomains => {}
            Target::Domain(name) => entry.domain = Some(name.to_string()),
            Target::Account(account @ AccountSelector::Id(id)) => {
                let lookup = self.ports.policy.directory.login_address(account);
                entry.account = Some(match tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
                    Ok(Ok(address)) => address.to_string(),
                    Ok(Err(_)) | Err(_) => id.to_string(),
                });
            }
            Target::Account(account) => entry.account = Some(name_of(account)),
            Target::Held(address) | Target::New(address) => entry.account = Some(address.to_string()),
        }
        entry
    }
}

/// Logs a result. A change whose outcome is not known must not read as one that failed.
pub(crate) fn log_result<T>(entry: Entry, result: &Result<T, StoreError>) {
    match result {
        Err(error @ StoreError::OutcomeUnknown) => entry.finish(Outcome::Unknown, Some(error)),
        _ => entry.finish_with(result),
    }
}

pub(crate) fn name_of(account: &AccountSelector) -> String {
    match account {
        AccountSelector::Address(address) => address.to_string(),
        AccountSelector::Id(id) => id.to_string(),
    }
}

/// An item of the stream that a long call returns.
pub(crate) trait Progress: Send + 'static {
    /// Returns what went wrong, if this item reports that.
    fn failure(&self) -> Option<String>;
}

type Outcomes<T> = Result<BoxStream<Result<T, StoreError>>, StoreError>;

/// A call that was allowed. Its methods log the result, and remove from it what the caller may not see.
pub(crate) struct Permit<'a> {
    authority: &'a Authority,
    entry: Option<Entry>,
}

impl Permit<'_> {
    pub(crate) fn finish<T>(self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Some(entry) = self.entry {
            log_result(entry, &result);
        }
        result
    }

    /// Logs the start now, and the outcome when the stream ends.
    pub(crate) fn follow<T: Progress>(mut self, result: Outcomes<T>) -> Outcomes<T> {
        if result.is_err() {
            return self.finish(result);
        }
        let Some(entry) = self.entry.take() else {
            return self.finish(result);
        };
        entry.log_start();
        let followed = futures::stream::unfold((result?, Some(entry), None), async |state| {
            let (mut items, mut entry, mut failure): (_, Option<Entry>, Option<String>) = state;
            let item = items.next().await;
            failure = failure.or_else(|| match item.as_ref()? {
                Ok(progress) => progress.failure(),
                Err(error) => Some(error.to_string()),
            });
            // A transport stops reading at an error.
            if !matches!(item, Some(Ok(_)))
                && let Some(entry) = entry.take()
            {
                entry.finish_with(&failure.as_ref().map_or(Ok(()), Err));
            }
            Some((item?, (items, entry, failure)))
        });
        Ok(followed.boxed())
    }

    /// A script with errors is not stored.
    pub(crate) fn finish_script(
        mut self,
        result: Result<Vec<ScriptDiagnostic>, StoreError>,
    ) -> Result<Vec<ScriptDiagnostic>, StoreError> {
        if result.as_ref().is_ok_and(|errors| !errors.is_empty())
            && let Some(entry) = self.entry.take()
        {
            entry.finish(Outcome::Failed, Some(&"the script has errors"));
        }
        self.finish(result)
    }

    pub(crate) fn finish_token(
        mut self,
        result: Result<Result<(), topology::Rejection>, StoreError>,
    ) -> Result<(), TokenError> {
        if let Ok(Err(rejection)) = &result
            && let Some(entry) = self.entry.take()
        {
            entry.finish(Outcome::Failed, Some(rejection));
        }
        self.finish(result)?.map_err(TokenError::Refused)
    }

    pub(crate) fn keep_own_reachable(
        self,
        result: Result<DomainList, StoreError>,
    ) -> Result<DomainList, StoreError> {
        let is_partial = result.as_ref().is_ok_and(|list| list.is_partial);
        let domains = self.keep_own_domains(result.map(|list| list.domains))?;
        Ok(DomainList { domains, is_partial })
    }

    pub(crate) fn keep_own_domains(
        self,
        mut result: Result<Vec<Domain>, StoreError>,
    ) -> Result<Vec<Domain>, StoreError> {
        if let Ok(domains) = &mut result {
            domains.retain(|domain| self.authority.covers(Some(&domain.name)));
        }
        self.finish(result)
    }

    pub(crate) fn hide_foreign_holder(
        self,
        result: Result<HeldAddress, StoreError>,
    ) -> Result<HeldAddress, StoreError> {
        let authority = self.authority;
        self.finish(result.map(|held| authority.view_of(held)))
    }

    pub(crate) fn hide_foreign_holders(self, result: Outcomes<HeldAddress>) -> Outcomes<HeldAddress> {
        let authority = self.authority.clone();
        self.finish(result.map(|all| all.map(move |held| held.map(|held| authority.view_of(held))).boxed()))
    }

    /// Adds what securing has disabled to the audit log.
    pub(crate) fn log_disabled(
        mut self,
        result: Result<Inventory, StoreError>,
    ) -> Result<Inventory, StoreError> {
        let disabled: Vec<_> = result.iter().flat_map(Inventory::descriptions).collect();
        if let Some(entry) = &mut self.entry
            && !disabled.is_empty()
        {
            entry.detail = Some(format!("disabled {}", disabled.join(", ")));
        }
        self.finish(result)
    }

    /// Senders and subjects are mail, which only its owner and site administrators may read.
    pub(crate) fn hide_headers(
        self,
        mut result: Result<DeletedMail, StoreError>,
    ) -> Result<DeletedMail, StoreError> {
        if let Ok(mail) = &mut result
            && *self.authority != Authority::SITE_ADMIN
            && !matches!(self.authority, Authority::Owner(_))
        {
            mail.hide_headers();
        }
        self.finish(result)
    }
}
