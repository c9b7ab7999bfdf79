//! Runs Sieve scripts to decide deliveries.
//!
//! [`SieveFilter`] reads what a message's scripts may query ([`ScriptEnvironment`]), runs them (`effort.rs` decides on which
//! thread), and turns their actions into a [`Decision`] (`decide.rs`). One entry commits it together with its tracking
//! records, so that it takes effect once across leader changes.

mod authors;
mod compiled;
mod decide;
mod destination;
mod effort;
mod environment;
mod generated;
mod lists;
mod prefetch;
mod shared;
mod site;
mod spamtest;
mod stored;
mod targets;
mod tracking;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use account_store::{AccountStore, ScriptWork, tables};
use bytes::Bytes;
use consensus::CallCost;
use jiff::tz::TimeZone;
use log_lines::{LogRate, LogThrottle};
use mailstore::address::{Address, to_ascii_address};
use mailstore::fallback::ScriptLine;
use mailstore::forwarding::Forwarding;
use mailstore::name_style::NameStyle;
use mailstore::ports::ScriptDiagnostic;
use mailstore::query::AccountInfo;
use mailstore::script::{FailedScript, Script as StoredScript, ScriptName};
use mailstore::subaddress::Delimiters;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use sieve::{Envelope, Location, Options, Outcome, RunError, RunOptions, Script, Unavailable};
use tokio::sync::{Semaphore, SemaphorePermit};
use tracing::Instrument;

use crate::decision::{Decision, failure_of};
use crate::incoming::{Incoming, Owner};
use compiled::{CompileResult, CompiledScripts};
use decide::DecisionBuilder;
use effort::effort;
use prefetch::Prefetched;

pub use authors::Authors;
pub use environment::{KnownMailbox, ScriptEnvironment};
pub(crate) use shared::NO_ACCESS;
pub use shared::SharedMailboxes;
pub use site::{NamedScript, Site, SiteScripts, format_diagnostics};
pub use spamtest::ScannerHeaders;
pub use stored::ScriptTrigger;
pub(crate) use stored::{ScriptSet, flag_names};
pub use tracking::TrackingLookup;

/// Maximum total size of the messages being filtered concurrently, in KiB. A larger message is filtered alone.
const IN_FLIGHT_KIB_MAX: u32 = 256 << 10;
/// Throttles script errors, since a broken script fails for every message.
const FAULT_PACE: LogRate = LogRate::once_per(Duration::from_secs(3600));
/// Maximum number of accounts whose errors are throttled separately.
const FAULTY_ACCOUNTS_MAX: usize = 10_000;
/// Maximum number of times that scripts run again because a shared mailbox that they tested turned out to exist.
const RERUNS_MAX: usize = 4;

/// The failure of a script that did not run because of the CPU budget.
const OUT_OF_TIME: &str = "The script was skipped: it has used too much CPU time in the last hour.";
/// The failure of a script that is [withheld](mailstore::script::ScriptList::withheld).
const WITHHELD: &str = "The script was skipped: somebody else may have written it.";

/// Options and limits of Sieve scripts.
#[derive(Clone, Debug)]
pub struct SieveOptions {
    /// Compile options for users' scripts.
    pub language: Options,
    /// The memory for compiled scripts of users.
    pub cache_bytes: usize,
    /// Runtime limits for the scripts of one message.
    pub run: RunOptions,
    /// The header fields that upstream spam and virus scanners add.
    pub scanner_headers: ScannerHeaders,
    /// The time zone of users who have not set one.
    pub time_zone: TimeZone,
    /// The host name of this machine.
    pub host_name: String,
    /// The recipient delimiters, for `:user` and `:detail`.
    pub delimiters: Delimiters,
    /// The account whose mailboxes are below `Public Folders`.
    pub public_account: Option<Address>,
    /// How scripts spell mailbox names.
    pub name_style: NameStyle,
    /// Whether mailboxes that scripts create in the user's account are subscribed.
    pub subscribes_created: bool,
}

/// The delivery filter that runs the scripts of users and operators.
pub struct SieveFilter {
    options: SieveOptions,
    compiled: Arc<CompiledScripts>,
    site: Arc<SiteScripts>,
    budget: Semaphore,
    faults: LogThrottle<AccountId>,
    failed_actions: LogThrottle<AccountId>,
}

/// The result of running scripts.
struct RunResult {
    outcome: Outcome,
    context: ScriptEnvironment,
    /// The error that aborted one of them.
    fault: Option<ScriptFault>,
    /// The CPU time that they used.
    spent: Duration,
}

/// An error that aborted a script.
struct ScriptFault {
    /// A human-readable description.
    text: String,
    /// The description without the values that it quotes, which can come from the message.
    logged: String,
    /// The script, if it is the user's.
    own: Option<ScriptName>,
}

impl SieveFilter {
    /// Creates a filter that runs users' scripts between the site's scripts.
    #[must_use]
    pub fn new(options: SieveOptions, site: Arc<SiteScripts>) -> Self {
        Self {
            compiled: Arc::new(CompiledScripts::new(options.language.clone(), options.cache_bytes)),
            options,
            site,
            budget: Semaphore::new(IN_FLIGHT_KIB_MAX as usize),
            faults: LogThrottle::new(FAULTY_ACCOUNTS_MAX),
            failed_actions: LogThrottle::new(FAULTY_ACCOUNTS_MAX),
        }
    }

    pub(crate) fn allows_redirects(&self) -> bool {
        self.options.run.redirects_max > 0
    }

    /// Returns the compile errors of a user's script. Blocks.
    pub(crate) fn diagnostics(&self, script: &[u8]) -> Vec<ScriptDiagnostic> {
        let Err(errors) = self.compiled.check(script) else {
            return Vec::new();
        };
        let diagnostics = errors.all().iter().map(|error| ScriptDiagnostic {
            line: error.line,
            column: error.column,
            message: error.message.clone(),
        });
        diagnostics.collect()
    }

    /// Waits until a message of this size fits into the memory budget.
    async fn reserve_budget(&self, size: u32) -> Result<SemaphorePermit<'_>, StoreError> {
        let permits = self.budget.acquire_many((size / 1024).min(IN_FLIGHT_KIB_MAX)).await;
        permits.map_err(|_| StoreError::unavailable("the Sieve filter has shut down"))
    }

    /// Returns the disposition of an incoming message.
    pub(crate) async fn decide_delivery(&self, incoming: &Incoming<'_>) -> Result<Decision, StoreError> {
        let mut failed_script = None;
        let decision = self.decide_by_scripts(incoming, &mut failed_script).await?;
        Ok(Decision { failed_script, ..decision })
    }

    async fn decide_by_scripts(
        &self,
        incoming: &Incoming<'_>,
        failed: &mut Option<FailedScript>,
    ) -> Result<Decision, StoreError> {
        let Some((scripts, account)) = self.scripts(incoming, failed).await? else {
            return incoming.implicit_keep().await;
        };
        let included = self.included(incoming.owner(), &scripts, failed).await?;
        let _permit = self.reserve_budget(incoming.content.size).await?;
        let message = incoming.bytes(0, incoming.content.size).await?;
        let known = self.prefetch(incoming, &scripts, &included).await?;
        let usual = known.usual.clone();
        let mut context = self.context(incoming, message, &account, known).await?;
        context.included = included;
        let RunResult { outcome, context, fault, .. } = self.run(incoming.owner(), &scripts, context).await?;
        if let Some(ScriptFault { logged, own, .. }) = fault {
            self.log_script_error(incoming.account, &logged);
            if let Some((name, error)) = own.zip(outcome.error.as_ref()) {
                record_for_owner(incoming.owner(), failed, name, error.line, &error.message);
            }
            if incoming.is_for_team() {
                return incoming.implicit_keep().await;
            }
        }
        DecisionBuilder::new(self, incoming, &scripts, &context, usual).decide(outcome).await
    }

    /// Returns the scripts to run for a message, in order, and their account. Returns `None` if there are none.
    async fn scripts(
        &self,
        incoming: &Incoming<'_>,
        failed: &mut Option<FailedScript>,
    ) -> Result<Option<(Vec<NamedScript>, AccountInfo)>, StoreError> {
        let site = self.site.current();
        let has_others = site.has_any();
        if incoming.is_for_team() && !has_others {
            return Ok(None);
        }
        let asked = incoming.query(move |rows| {
            let own = read::active_script(rows)?;
            if own.is_none() && !has_others && read::forwarding(rows)? == Forwarding::default() {
                return Ok(None);
            }
            Ok(Some((own, tables::account_info(rows)?)))
        });
        let Some((own, mut info)) = asked.await? else {
            return Ok(None);
        };
        if incoming.passing.is_none() {
            info.forwarding.forward.targets.clear();
        }
        let generated = generated::script(&info.forwarding, incoming.store.environment().now())?;
        let own = match own {
            Some(script) if incoming.store.script_pause(incoming.account, ScriptWork::Delivery).is_some() => {
                record_for_owner(incoming.owner(), failed, script.name, 1, OUT_OF_TIME);
                None
            }
            Some(script) => self.compile_user_script(incoming.owner(), script, failed).await?,
            None => None,
        };
        let domain = environment::domain_of(info.account.address.as_str());
        let scripts = site.chain(&domain.unwrap_or_default(), generated.into_iter().chain(own));
        Ok((!scripts.is_empty()).then_some((scripts, info)))
    }

    /// Compiles a user's script. Returns `None` if it is invalid; the other scripts then run without it.
    async fn compile_user_script(
        &self,
        owner: Owner<'_>,
        script: StoredScript,
        failed: &mut Option<FailedScript>,
    ) -> Result<Option<NamedScript>, StoreError> {
        let StoredScript { name, content } = script;
        match self.compile(owner.store, content).await? {
            Ok(script) => Ok(Some(NamedScript { name: name.to_string(), script, is_own: true })),
            Err(errors) => {
                if let Some(first) = errors.all().first() {
                    self.log_script_error(owner.account, &format!("{name}: {first}"));
                    record_for_owner(owner, failed, name, first.line, &first.message);
                }
                Ok(None)
            }
        }
    }

    /// Compiles a script on the content pool, unless it is cached.
    async fn compile(&self, store: &AccountStore, content: Bytes) -> Result<CompileResult, StoreError> {
        if let Some(known) = self.compiled.find(&content) {
            return Ok(known);
        }
        let compiled = Arc::clone(&self.compiled);
        store.content_pool().run(move || compiled.check(&content)).await
    }

    /// Returns the user's scripts that these may include, transitively.
    async fn included(
        &self,
        owner: Owner<'_>,
        scripts: &[NamedScript],
        failed: &mut Option<FailedScript>,
    ) -> Result<BTreeMap<String, Arc<Script>>, StoreError> {
        let mut included = BTreeMap::new();
        if scripts.iter().all(|named| named.script.includes().is_empty()) {
            return Ok(included);
        }
        let withheld = owner.query(|rows| Ok(read::scripts(rows)?.withheld)).await?;
        let mut seen = BTreeSet::new();
        let mut open: Vec<Arc<Script>> = scripts.iter().map(|named| Arc::clone(&named.script)).collect();
        while let Some(script) = open.pop() {
            for (location, name) in script.includes() {
                let is_new = *location == Location::Personal && seen.insert(name.clone());
                if !is_new {
                    continue;
                }
                let Some(stored) = ScriptName::parse(name) else {
                    continue;
                };
                if seen.len() > self.options.run.includes_max {
                    return Ok(included);
                }
                let key = stored.clone();
                let Some(mut content) = owner.query(move |rows| Ok(read::script(rows, &key)?)).await? else {
                    continue;
                };
                if withheld.contains(&stored) {
                    record_for_owner(owner, failed, stored.clone(), 1, WITHHELD);
                    // A missing script would fail the one that includes it.
                    content.clear();
                }
                let stored = StoredScript { name: stored, content };
                if let Some(found) = self.compile_user_script(owner, stored, failed).await? {
                    included.insert(name.clone(), Arc::clone(&found.script));
                    open.push(found.script);
                }
            }
        }
        Ok(included)
    }

    async fn context(
        &self,
        incoming: &Incoming<'_>,
        message: Bytes,
        account: &AccountInfo,
        known: Prefetched,
    ) -> Result<ScriptEnvironment, StoreError> {
        let now = incoming.store.environment().now().seconds();
        let to = incoming.recipient().await?;
        let addresses = addresses(account);
        Ok(ScriptEnvironment {
            resolved_user: environment::resolved_user(&to, incoming.detail, &addresses),
            envelope: Envelope { from: incoming.envelope.sender.clone(), to, ..Envelope::default() },
            addresses,
            now: i64::try_from(now).unwrap_or(i64::MAX),
            time_zone: self.options.time_zone.clone(),
            host_name: self.options.host_name.clone(),
            mailboxes: known.mailboxes,
            annotations: known.annotations,
            tracking: TrackingLookup::of(incoming.store, incoming.account),
            included: BTreeMap::new(),
            site: known.site,
            scanner_headers: self.options.scanner_headers.clone(),
            message,
            trigger: None,
            delimiters: self.options.delimiters.clone(),
            name_style: self.options.name_style.clone(),
            shared: SharedMailboxes::new(self.options.public_account.clone()),
            authors: Authors::default(),
            site_scripts: Vec::new(),
            forwarding: if incoming.is_stored { Forwarding::default() } else { account.forwarding.clone() },
        })
    }

    /// Runs scripts, and looks up the mailboxes that they test and choose.
    async fn run(
        &self,
        owner: Owner<'_>,
        scripts: &[NamedScript],
        context: ScriptEnvironment,
    ) -> Result<RunResult, StoreError> {
        let mut result = self.run_once(owner, scripts.to_vec(), context).await?;
        for _ in 0..RERUNS_MAX {
            let has_new_mailbox = result.context.shared.look_up(owner).await?;
            let has_new_author = Box::pin(result.context.authors.look_up(owner)).await?;
            if !has_new_mailbox && !has_new_author {
                break;
            }
            let spent = result.spent;
            result = self.run_once(owner, scripts.to_vec(), result.context).await?;
            result.spent += spent;
        }
        let chosen = decide::chosen(&result.outcome, &self.options.name_style);
        result.context.add_mailboxes(owner, chosen).await?;
        Ok(result)
    }

    /// Runs scripts once, in the account's turn if they may be slow.
    async fn run_once(
        &self,
        owner: Owner<'_>,
        scripts: Vec<NamedScript>,
        mut context: ScriptEnvironment,
    ) -> Result<RunResult, StoreError> {
        let mut options = self.options.run.clone();
        generated::adapt(&mut options, &context.forwarding, owner.store.environment().now());
        let effort = effort(&scripts, &context.message);
        let cpu_time = owner.store.environment().cpu_clock();
        let work = match context.trigger {
            Some(_) => Some(ScriptWork::Stored),
            // The user has no control over the site's scripts or their incoming mail.
            None => scripts.iter().any(|script| script.is_own).then_some(ScriptWork::Delivery),
        };
        let store = owner.store.clone();
        let account = owner.account;
        let run = move || {
            let before = cpu_time();
            let outcome = context.run(&scripts, &options);
            let spent = cpu_time().saturating_sub(before);
            // Charged here, because the scripts run to their end even if the caller is cancelled.
            if let Some(work) = work {
                store.charge_scripts(account, work, spent);
            }
            let outcome = outcome?;
            let fault = outcome.error.as_ref().map(|error| ScriptFault {
                text: NamedScript::fault(&scripts, error),
                logged: NamedScript::fault(
                    &scripts,
                    &RunError { message: without_quoted(&error.message), ..error.clone() },
                ),
                own: own_script(&scripts, &context, error.script, error.included.as_ref()),
            });
            Ok::<_, Unavailable>(RunResult { outcome, context, fault, spent })
        };
        let span = tracing::debug_span!("sieve.run");
        let result = match effort {
            CallCost::Short => owner.store.content_pool().run_as(effort, run).instrument(span).await?,
            CallCost::Long => owner.store.script_pool().run(owner.account, run).instrument(span).await?,
        };
        result.map_err(|_| StoreError::unavailable("data that a script needs is unavailable"))
    }

    /// Logs a script error of an account, throttled.
    pub(crate) fn log_script_error(&self, account: AccountId, error: &str) {
        if let Some(line) = self.faults.record(account, FAULT_PACE) {
            tracing::warn!(
                %account,
                error,
                suppressed = line.suppressed,
                "Sieve script failed; keeping the message unfiltered"
            );
        }
    }
}

/// Replaces everything from the first to the last quotation mark, since a quoted value can itself contain one.
fn without_quoted(message: &str) -> String {
    match (message.split_once('"'), message.rsplit_once('"')) {
        (Some((before, _)), Some((_, after))) => format!("{before}\"...\"{after}"),
        _ => message.to_owned(),
    }
}

/// Returns the name of the script at this index, or of the one that it included, if it is the user's.
fn own_script(
    scripts: &[NamedScript],
    context: &ScriptEnvironment,
    index: usize,
    included: Option<&String>,
) -> Option<ScriptName> {
    let name = match included {
        Some(included) => Some(included).filter(|name| context.included.contains_key(*name)),
        None => {
            let script = scripts.get(index).filter(|script| script.is_own);
            script.map(|script| &script.name)
        }
    };
    ScriptName::parse(name?)
}

/// Records a failure for the script's owner. Only the first counts, since later ones may result from it.
fn record_for_owner(
    owner: Owner<'_>,
    failed: &mut Option<FailedScript>,
    name: ScriptName,
    line: u32,
    cause: &str,
) {
    failed.get_or_insert_with(|| {
        failure_of(ScriptLine { script: name, line }, cause, owner.store.steady_now())
    });
}

/// Returns the addresses of an account in all their spellings, the primary address first.
fn addresses(info: &AccountInfo) -> Vec<String> {
    let all = std::iter::once(&info.account.address).chain(&info.aliases);
    let spelled = all.flat_map(|address| std::iter::once(address.clone()).chain(address.other_spellings()));
    let mut spelled: Vec<_> = spelled.map(|address| address.to_string()).collect();
    // Replies come from the first, and not every server takes a domain in Unicode.
    let ascii = to_ascii_address(info.account.address.as_str());
    if let Some(at) = spelled.iter().position(|address| Some(address) == ascii.as_ref()) {
        spelled.swap(0, at);
    }
    spelled
}

#[cfg(test)]
mod tests {
    use super::without_quoted;

    #[test]
    fn logged_error_has_no_text_of_the_message() {
        let error = r#""Your "secret" plan" is not a valid email address."#;
        assert_eq!(without_quoted(error), r#""..." is not a valid email address."#);
        assert_eq!(without_quoted("Too many redirects."), "Too many redirects.");
    }
}
