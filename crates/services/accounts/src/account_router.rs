//! The site's settings for accounts, and the router that applies them.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::border::Agent;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::subaddress::Delimiters;
use mailstore::support::Attribution;
use router::Router;

/// Defaults for new accounts, and the retention of removed ones.
#[derive(Clone, Debug)]
pub struct AccountDefaults {
    /// Quota limits.
    pub limits: QuotaLimits,
    /// Mailboxes created and subscribed in addition to INBOX.
    pub mailboxes: Vec<(MailboxName, SpecialUse)>,
    /// How long a removed account can be restored.
    pub retention: Duration,
}

/// A [`Router`] that also knows the rules of accounts, domains and team addresses. Cheap to clone.
#[derive(Clone)]
pub struct AccountRouter {
    router: Router,
    rules: Arc<SiteRules>,
    /// On whose behalf the router makes administrative calls.
    pub(crate) agent: Agent,
    /// The person behind the agent, for the history.
    pub(crate) cause: Option<Arc<Attribution>>,
    pub(crate) is_restoring: bool,
    /// Whether the cluster is known not to be [empty](Self::is_empty).
    pub(crate) is_in_use: Arc<AtomicBool>,
}

#[derive(Clone)]
struct SiteRules {
    defaults: AccountDefaults,
    delimiters: Delimiters,
    master_separator: Option<char>,
    confirms_addresses: bool,
}

impl AccountRouter {
    /// Returns a router that acts for the site.
    #[must_use]
    pub fn new(router: Router, defaults: AccountDefaults) -> Self {
        let rules = SiteRules {
            defaults,
            delimiters: Delimiters::default(),
            master_separator: None,
            confirms_addresses: true,
        };
        Self {
            router,
            rules: Arc::new(rules),
            agent: Agent::default(),
            cause: None,
            is_restoring: false,
            is_in_use: Arc::default(),
        }
    }

    /// Sets the recipient delimiters.
    #[must_use]
    pub fn with_delimiters(mut self, delimiters: Delimiters) -> Self {
        Arc::make_mut(&mut self.rules).delimiters = delimiters;
        self
    }

    /// Sets the character that separates a user from a master user in a login name.
    #[must_use]
    pub fn with_master_separator(mut self, separator: Option<char>) -> Self {
        Arc::make_mut(&mut self.rules).master_separator = separator;
        self
    }

    /// Takes every address for that of its recorded account. An administrator's certificate may not ask a node's identity source.
    #[must_use]
    pub fn without_identity_source(mut self) -> Self {
        Arc::make_mut(&mut self.rules).confirms_addresses = false;
        self
    }

    /// Configures the underlying router.
    #[must_use]
    pub fn map_router(self, configure: impl FnOnce(Router) -> Router) -> Self {
        Self { router: configure(self.router), ..self }
    }

    /// Returns a router for incoming mail, which an MTA keeps in its queue while no person waits.
    pub(crate) fn for_mta(&self) -> Self {
        self.clone().map_router(Router::unattended)
    }

    /// Returns a router that makes administrative calls on behalf of this agent.
    #[must_use]
    pub fn acting_for(&self, agent: Agent) -> Self {
        Self { agent, ..self.clone() }
    }

    /// Returns a router that may assign the addresses which the cluster awaits from its backup.
    #[must_use]
    pub fn for_restores(self) -> Self {
        Self { is_restoring: true, ..self }
    }

    pub(crate) fn account_defaults(&self) -> &AccountDefaults {
        &self.rules.defaults
    }

    pub(crate) fn confirms_addresses(&self) -> bool {
        self.rules.confirms_addresses
    }

    pub(crate) fn master_separator(&self) -> Option<char> {
        self.rules.master_separator
    }

    pub(crate) fn delimiters(&self) -> &Delimiters {
        &self.rules.delimiters
    }
}

impl Deref for AccountRouter {
    type Target = Router;

    fn deref(&self) -> &Router {
        &self.router
    }
}
