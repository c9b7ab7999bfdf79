//! The Trash allowance: an account over quota can still delete by COPY to Trash, which takes space before it frees any.
//!
//! What the allowance admits beyond the quota is recorded as the account's overdraft, and only removing messages repays it.
//! A bound on the size of Trash would not hold, because MOVE and RENAME empty Trash without freeing anything. A bound of
//! quota plus allowance would lock out an account that an import or a lowered limit left far over its quota.

use super::workspace::Workspace;
use mailstore::account::QuotaUsage;
use mailstore::error::Rejection;

/// Adds copies in Trash, or a short draft, to the account's usage, drawing on the allowance for whatever exceeds the quota.
pub(super) fn charge(
    work: &mut Workspace<'_>,
    added: QuotaUsage,
    allowance: QuotaUsage,
) -> Result<(), Rejection> {
    let limits = work.limits();
    let usage = work.counters.usage;
    let overdraft = work.counters.overdraft;
    let bytes = Resource { used: usage.storage_bytes, overdraft: overdraft.storage_bytes };
    let messages = Resource { used: usage.messages, overdraft: overdraft.messages };
    let bytes = bytes.add(added.storage_bytes, limits.storage_bytes, allowance.storage_bytes)?;
    let messages = messages.add(added.messages, limits.messages, allowance.messages);
    let messages = messages.map_err(|_| work.too_many_messages())?;
    work.counters.usage = QuotaUsage { storage_bytes: bytes.used, messages: messages.used };
    work.counters.overdraft = QuotaUsage { storage_bytes: bytes.overdraft, messages: messages.overdraft };
    Ok(())
}

/// Bytes or messages of an account.
#[derive(Clone, Copy)]
struct Resource {
    used: u64,
    overdraft: u64,
}

impl Resource {
    fn add(self, added: u64, limit: Option<u64>, allowance: u64) -> Result<Self, Rejection> {
        let used = self.used.saturating_add(added);
        let excess = limit.map_or(0, |limit| used.saturating_sub(limit).min(added));
        let overdraft = self.overdraft.saturating_add(excess);
        // One copy of everything is enough to delete everything, so a small account gets no more.
        let overdraft_max = allowance.min(self.used.saturating_sub(self.overdraft));
        if excess > 0 && overdraft > overdraft_max {
            Err(Rejection::OverQuota)
        } else {
            Ok(Self { used, overdraft })
        }
    }
}
