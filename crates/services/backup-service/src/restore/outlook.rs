//! Estimates the remaining time of a restore of all accounts from the steps that it reports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mailstore::address::Address;
use mailstore::ports::backup::{RestoreOutlook, RestoreProgress, RestoreStage};
use parking_lot::Mutex;
use tokio::time::Instant;

/// An empty account takes about as long as this many messages.
const ACCOUNT_WORK: u64 = 20;

/// Follows the current stage, if there is one. Clones share it.
#[derive(Clone, Default)]
pub struct Outlook(Arc<Mutex<Option<Measured>>>);

struct Measured {
    stage: RestoreStage,
    began: Instant,
    accounts: u64,
    messages: u64,
    accounts_done: u64,
    messages_done: u64,
    /// The messages that are done in each unfinished account.
    running: BTreeMap<Address, u64>,
}

impl Outlook {
    /// Starts a stage with about this much work.
    pub fn begin(&self, stage: RestoreStage, accounts: u64, messages: u64) {
        *self.0.lock() = Some(Measured {
            stage,
            began: Instant::now(),
            accounts,
            messages,
            accounts_done: 0,
            messages_done: 0,
            running: BTreeMap::new(),
        });
    }

    /// Counts a step, and adds the outlook to it.
    pub fn add_to(&self, mut step: RestoreProgress) -> RestoreProgress {
        if let (Some(measured), Some(address)) = (&mut *self.0.lock(), &step.address) {
            measured.count(address, &step);
            step.outlook = Some(measured.outlook());
        }
        step
    }
}

impl Measured {
    fn count(&mut self, address: &Address, step: &RestoreProgress) {
        let messages = step.messages + step.present + step.skipped + step.lost + step.refused;
        let before = if step.is_done || self.stage == RestoreStage::Accounts {
            self.accounts_done += 1;
            self.running.remove(address)
        } else {
            self.running.insert(address.clone(), messages)
        };
        self.messages_done += messages.saturating_sub(before.unwrap_or(0));
    }

    fn outlook(&self) -> RestoreOutlook {
        let done = self.accounts_done * ACCOUNT_WORK + self.messages_done;
        let left = (self.accounts * ACCOUNT_WORK + self.messages).saturating_sub(done);
        let millis = (self.began.elapsed().as_millis() * u128::from(left)).checked_div(done.into());
        RestoreOutlook {
            stage: self.stage,
            done: self.accounts_done,
            total: self.accounts.max(self.accounts_done),
            remaining: millis.and_then(|millis| u64::try_from(millis / 1000).ok()).map(Duration::from_secs),
        }
    }
}
