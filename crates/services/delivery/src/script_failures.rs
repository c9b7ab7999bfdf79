//! Notifies users of failing scripts, with at most one message in INBOX per script and day.
//!
//! The cause of a failure is recorded in the account by the delivery's entry, and so is the fact that the owner was
//! notified ([`OwnerNotifier::notify_owner`]). If a leader fails before it has sent the notice, the next failure triggers it.

use std::sync::OnceLock;
use std::time::Duration;

use account_store::{AccountStore, tables};
use futures::future::BoxFuture;
use mailstore::script::{ScriptFailure, ScriptList, ScriptName, TrackingKey};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use opentelemetry::metrics::{Counter, Meter};
use tokio_util::sync::CancellationToken;

use crate::owner_notices::{OwnerNotice, OwnerNotifier};
use crate::work_queue::WorkQueue;

/// Maximum number of failures waiting to be reported. One that does not fit is reported when the script fails again.
const FAILED_MAX: usize = 4_096;

/// Minimum interval between notices about the same script.
const NOTICE_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Counts the failures of users' scripts, and notifies their owners.
pub struct ScriptFailures {
    store: AccountStore,
    notifier: OwnerNotifier,
    /// The failures to report, if notices are enabled.
    failed: Option<WorkQueue<(AccountId, ScriptName)>>,
    counter: OnceLock<Counter<u64>>,
}

impl ScriptFailures {
    pub(crate) fn new(store: AccountStore, notifier: OwnerNotifier, notifies: bool) -> Self {
        Self {
            store,
            notifier,
            failed: notifies.then(|| WorkQueue::new(FAILED_MAX)),
            counter: OnceLock::new(),
        }
    }

    /// Registers the metric. Only the first call has an effect.
    pub(crate) fn measure(&self, meter: &Meter) {
        let counter = || meter.u64_counter("facteur_script_failures").build();
        // Exported from the start, so that the first increase is visible.
        self.counter.get_or_init(counter).add(0, &[]);
    }

    /// Counts a script failure and queues its notice.
    pub(crate) fn record(&self, account: AccountId, script: ScriptName) {
        if let Some(counter) = self.counter.get() {
            counter.add(1, &[]);
        }
        if let Some(failed) = &self.failed {
            failed.try_push((account, script));
        }
    }

    /// Sends notices about failing scripts until the token is cancelled, if they are enabled.
    pub fn run<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(mut failed) = self.failed.as_ref().and_then(WorkQueue::take_receiver) else {
                return;
            };
            while let Some(Some((account, script))) = stop.run_until_cancelled(failed.recv()).await {
                if let Err(error) = self.notify_script_failure(account, &script).await {
                    tracing::debug!(
                        %account, %error,
                        "failed to notify the user of a script failure; will retry at the next failure"
                    );
                }
            }
        })
    }

    async fn notify_script_failure(&self, account: AccountId, script: &ScriptName) -> Result<(), StoreError> {
        let about = TrackingKey::of(&[b"script failure", script.as_str().as_bytes()]);
        let name = script.clone();
        let now = self.store.steady_now();
        let unreported = self.store.read_account(account, move |rows| {
            if read::is_tracked(rows, about, now)? {
                return Ok(None);
            }
            // The script may have been replaced in the meantime.
            text(&name, &read::scripts(rows)?)
                .map(|text| Ok((text, tables::account(rows)?.address)))
                .transpose()
        });
        let Some((text, address)) = unreported.await? else {
            return Ok(());
        };
        let subject = format!("Your mail filter \"{script}\" failed");
        let notice = OwnerNotice {
            bytes: self.notifier.compose_notice(&address, &subject, &text),
            about,
            pause: NOTICE_INTERVAL,
        };
        self.notifier.notify_owner(account, notice).await.map(drop)
    }
}

/// Returns the body of the notice, if the script has failed.
fn text(script: &ScriptName, scripts: &ScriptList) -> Option<String> {
    let ScriptFailure { line, cause, .. } = scripts.failures.get(script)?;
    if scripts.withheld.contains(script) {
        return Some(format!(
            "The mail filter \"{script}\" is switched off, because somebody else may have written or changed it. Your other \
             filters still run.\n\nDelete it if it is not yours. Otherwise, check where it sends your mail, and save it again to \
             switch it on. This notice is sent at most once a day."
        ));
    }
    Some(format!(
        "The mail filter \"{script}\" failed at line {line}:\n\n{cause}\n\nThe unfiltered message is in \
         your INBOX. Further messages will go there too until the filter is fixed. This notice is sent at \
         most once a day."
    ))
}

#[cfg(test)]
mod tests {
    use mailstore::time::Timestamp;

    use super::*;

    #[test]
    fn notice_tells_a_withheld_script_from_a_faulty_one() {
        let name = ScriptName::parse("rules").expect("a name");
        let mut scripts = ScriptList::default();
        assert_eq!(text(&name, &scripts), None);
        let failure = ScriptFailure { time: Timestamp(0), line: 3, cause: "Any cause.".to_owned() };
        scripts.failures.insert(name.clone(), failure);
        assert!(text(&name, &scripts).expect("a notice").contains("failed at line 3:\n\nAny cause."));
        scripts.withheld.insert(name.clone());
        assert!(text(&name, &scripts).expect("a notice").contains("is switched off"));
    }
}
