//! The progress of the job that catches up with abandoned histories, and the mail that has to wait for it.

use std::collections::BTreeSet;

use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::{AccountId, Takeover};

/// The passes of each takeover are numbered from that many times its number. Their reports thus follow those of an abandoned history,
/// although the topology has been rolled back.
const PASSES_PER_TAKEOVER: u64 = 1 << 20;

/// The state of the job. It runs in numbered passes, each of which leaves reports in the backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CatchUpJob {
    /// The last pass that has begun. Zero if the forks are from before this job, and are left to the operator.
    pub begun: u64,
    /// The last pass that has ended.
    pub ended: u64,
    /// The pass that an operator waits for.
    pub requested: u64,
    /// The last pass whose reports an operator has received.
    pub seen: u64,
    /// Whether the last pass has left something to repeat.
    pub has_failed: bool,
    /// The number of reports of conflicts that nobody has seen.
    pub conflicts: u64,
}

/// What is known about the recipients that have yet to return from a backup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Awaited {
    /// The addresses and aliases; `None` if any may.
    pub addresses: Option<BTreeSet<Address>>,
    /// The domains. More than [`DOMAINS_MAX`](Self::DOMAINS_MAX) stand for all.
    pub domains: BTreeSet<DomainName>,
    /// The addresses that an abandoned history has taken from their holders, who must get no more of their mail. More than
    /// [`RELEASED_MAX`](Self::RELEASED_MAX) stand for all.
    pub released: BTreeSet<Address>,
    /// The accounts whose catch-up has failed; `None` if any may have changes to merge.
    pub accounts: Option<BTreeSet<AccountId>>,
}

/// A change of the [`CatchUpJob`], or of what is [`Awaited`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CatchUpStep {
    /// Lets the job catch up after the current takeover.
    Enable,
    /// Asks for this pass.
    Request(u64),
    /// Begins this pass.
    Begin(u64),
    /// Ends a pass.
    End {
        /// The number of the pass.
        pass: u64,
        /// See [`CatchUpJob::has_failed`].
        has_failed: bool,
        /// See [`CatchUpJob::conflicts`].
        conflicts: u64,
    },
    /// Records that the reports up to this pass have been shown.
    See(u64),
    /// Adds to the awaited domains and released addresses.
    Await(Awaited),
    /// Replaces what is awaited.
    Narrow(Awaited),
}

impl Awaited {
    /// The maximum number of addresses, which bounds the size of the topology.
    pub const ADDRESSES_MAX: usize = 1_000;
    /// The maximum number of domains, which bounds the size of the topology.
    pub const DOMAINS_MAX: usize = 10_000;
    /// The maximum number of released addresses, which bounds the size of the topology.
    pub const RELEASED_MAX: usize = 10_000;

    /// Returns that nothing is awaited.
    #[must_use]
    pub fn nothing() -> Self {
        Self { addresses: Some(BTreeSet::new()), ..Self::default() }
    }

    /// Returns that any address may return, with as many of these domains and released addresses as have to be recorded.
    #[must_use]
    pub fn bounded(domains: BTreeSet<DomainName>, released: BTreeSet<Address>) -> Self {
        Self {
            addresses: None,
            accounts: None,
            domains: domains.into_iter().take(Self::DOMAINS_MAX + 1).collect(),
            released: released.into_iter().take(Self::RELEASED_MAX + 1).collect(),
        }
    }
}

impl CatchUpJob {
    /// Returns whether the cluster catches up by itself.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.begun > 0
    }

    pub(crate) fn step(&mut self, step: CatchUpStep, awaited: &mut Awaited, current: Takeover) {
        match step {
            CatchUpStep::Enable => {
                let has_seen_all = self.conflicts == 0 && self.ended == self.begun;
                self.begun = self.begun.max(current.0.saturating_mul(PASSES_PER_TAKEOVER));
                self.has_failed = false;
                if has_seen_all {
                    self.ended = self.begun;
                    self.seen = self.begun;
                }
            }
            CatchUpStep::Request(pass) => self.requested = self.requested.max(pass),
            CatchUpStep::Begin(pass) => self.begun = self.begun.max(pass),
            CatchUpStep::End { pass, has_failed, conflicts } if pass == self.begun && pass > self.ended => {
                *self = Self { ended: pass, has_failed, conflicts, ..*self };
            }
            CatchUpStep::End { .. } => {}
            CatchUpStep::See(pass) => {
                self.seen = self.seen.max(pass);
                if pass >= self.ended {
                    self.conflicts = 0;
                }
            }
            CatchUpStep::Await(more) => {
                *awaited = Awaited {
                    addresses: awaited.addresses.take(),
                    accounts: awaited.accounts.take(),
                    ..Awaited::bounded(&awaited.domains | &more.domains, &awaited.released | &more.released)
                };
            }
            CatchUpStep::Narrow(narrowed) => *awaited = narrowed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conflicts_outlive_a_takeover_and_a_late_step_until_they_are_seen() {
        let mut job = CatchUpJob::default();
        let mut step = |step, takeover| {
            job.step(step, &mut Awaited::default(), Takeover(takeover));
            job
        };
        let end = |pass, conflicts| CatchUpStep::End { pass, has_failed: false, conflicts };
        let first = step(CatchUpStep::Enable, 7).begun + 1;
        step(CatchUpStep::Begin(first), 7);
        step(CatchUpStep::Begin(first + 1), 7);
        assert_eq!(step(end(first + 1, 3), 7).conflicts, 3);
        assert_eq!(step(end(first, 0), 7).conflicts, 3);
        assert_eq!(step(CatchUpStep::See(first), 7).conflicts, 3);
        let later = step(CatchUpStep::Enable, 8);
        assert_eq!((later.conflicts, later.seen), (3, first));
        assert_eq!(step(CatchUpStep::See(later.begun), 8).conflicts, 0);
    }
}
