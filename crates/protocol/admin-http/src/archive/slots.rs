//! Bounds a node's downloads and their memory. Nobody waits for a slot, because a slow client can hold one for hours.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::StatusCode;
use mailstore::AccountId;
use parking_lot::Mutex;

use crate::problem::Problem;

const DOWNLOADS_MAX: usize = 8;

/// The memory of each account's download, in bytes.
type Running = BTreeMap<AccountId, u64>;

/// The downloads that run on this node.
pub(crate) struct DownloadSlots {
    bytes_max: u64,
    running: Arc<Mutex<Running>>,
}

/// The place of one download, until it is dropped.
pub(crate) struct DownloadSlot {
    account: AccountId,
    running: Arc<Mutex<Running>>,
}

impl DownloadSlots {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, running: Arc::default() }
    }

    /// Fails unless a download could start now.
    pub(crate) fn check(&self, account: AccountId, bytes: u64) -> Result<(), Problem> {
        self.admit(&self.running.lock(), account, bytes)
    }

    pub(crate) fn take(&self, account: AccountId, bytes: u64) -> Result<DownloadSlot, Problem> {
        let mut running = self.running.lock();
        self.admit(&running, account, bytes)?;
        running.insert(account, bytes);
        Ok(DownloadSlot { account, running: Arc::clone(&self.running) })
    }

    fn admit(&self, running: &Running, account: AccountId, bytes: u64) -> Result<(), Problem> {
        if running.contains_key(&account) {
            return Err(
                Problem::throttled("a download of this account is running").because("download_running")
            );
        }
        if bytes > self.bytes_max {
            tracing::warn!(%account, bytes, bytes_max = self.bytes_max, "refused a download that exceeds its share of `server.memory_budget_bytes`; use `facteur export --to zip:FILE`");
            let detail = "this account has too many messages for a download";
            return Err(
                Problem::new(StatusCode::CONFLICT, "limit_reached", detail).because("download_too_large")
            );
        }
        if running.len() >= DOWNLOADS_MAX || running.values().sum::<u64>() + bytes > self.bytes_max {
            tracing::info!(%account, running = running.len(), "refused a download until others have ended");
            return Err(Problem::throttled("too many downloads are running").because("too_many_downloads"));
        }
        Ok(())
    }
}

impl Drop for DownloadSlot {
    fn drop(&mut self) {
        self.running.lock().remove(&self.account);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(slots: &DownloadSlots, account: u8, bytes: u64) -> Option<String> {
        let problem = slots.take(AccountId([account; 16]), bytes).err()?;
        Some(serde_json::to_value(problem).expect("JSON")["reason"].as_str()?.to_owned())
    }

    #[test]
    fn one_runs_for_each_account_and_eight_within_the_memory() {
        let slots = DownloadSlots::new(100);
        let mut held: Vec<_> =
            (0..8).map(|account| slots.take(AccountId([account; 16]), 10).expect("free")).collect();
        assert_eq!(reason(&slots, 0, 1).as_deref(), Some("download_running"));
        assert_eq!(reason(&slots, 8, 1).as_deref(), Some("too_many_downloads"));
        drop(held.pop());
        assert_eq!(reason(&slots, 7, 30), None);
        assert_eq!(reason(&slots, 7, 31).as_deref(), Some("too_many_downloads"));
        drop(held);
        assert_eq!(reason(&slots, 0, 100), None);
        assert_eq!(reason(&slots, 0, 101).as_deref(), Some("download_too_large"));
    }
}
