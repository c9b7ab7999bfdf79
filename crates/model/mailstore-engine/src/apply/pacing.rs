//! Keeps numbers unique on a server that may have been put back from a copy, and has neither a peer nor a backup to tell it so.
//!
//! Each counter has a *bound* that rises with time. Its first use after a start continues at the value that the bound
//! had at that start. The copy has the same bound as the state that was lost, and starts later. It therefore continues above every
//! lost number, provided that the last lost run has assigned fewer than the bound has gained between the two starts.
//!
//! The bound depends on the time alone. A fixed skip for each start would let a lost history with more starts get ahead of the copy,
//! and would let a crash loop use up the numbers.

use mailstore::command::{AccountCommand, Command};
use mailstore::ids::{MailboxId, ModSeq, Uid, UidValidity};
use mailstore::policy::EntryPolicy;
use mailstore::time::Timestamp;

use super::Abort;
use super::workspace::Workspace;
use crate::layout::pace::Pace;
use crate::layout::row::{Counters, MailboxRow};

/// About a year. No skip covers more than two of these, so that one start with a wrong clock cannot exhaust a counter.
const PERIOD_SECONDS: u64 = 1 << 25;
/// No counter of 32 bits skips beyond this.
const UNSIGNED_MAX: u64 = (1 << 32) - (1 << 26);
/// Some clients store UIDs as signed numbers.
const SIGNED_END: u64 = 1 << 31;

/// Reaches its maximum after 15 years. The ramp adds 34 a second after an hour, and 7 after a day.
const UIDS: Rate = Rate { per_second: 4, ramp: 128, max: SIGNED_END - (1 << 26) };
/// For a mailbox whose imported UIDs no such client can store anyway.
const HIGH_UIDS: Rate = Rate { max: UNSIGNED_MAX, ..UIDS };
const MODSEQS: Rate = Rate { per_second: 1_000, ramp: 0, max: ModSeq::MAX.0 / 4 * 3 };
/// These begin as seconds since 1970, and stay close to that.
const UID_VALIDITIES: Rate = Rate { per_second: 1, ramp: 0, max: UNSIGNED_MAX };
const MAILBOX_IDS: Rate = Rate { max: UNSIGNED_MAX, ..UIDS };

/// How the bound of a counter rises.
#[derive(Clone, Copy)]
struct Rate {
    per_second: u64,
    /// The bound also has this multiple of the square root of the counter's age in milliseconds, because clients fill new accounts
    /// and mailboxes in bursts.
    ramp: u64,
    max: u64,
}

/// The bound of one counter.
struct Bound<'a> {
    rate: Rate,
    created: Timestamp,
    pace: &'a mut Pace,
    /// The counter.
    value: u64,
}

impl<'a> Bound<'a> {
    /// A counter that has no pace yet counts from its creation, which is the same in every copy.
    fn of(rate: Rate, stored: &'a mut Option<Pace>, created: Timestamp, value: u64) -> Self {
        Self { rate, created, pace: stored.get_or_insert(Pace { time: created, number: value }), value }
    }

    /// Returns `None` before the pace begins.
    fn at(&self, time: Timestamp) -> Option<u64> {
        let steady = time.0.checked_sub(self.pace.time.0)?.saturating_mul(self.rate.per_second) / 1_000;
        Some(
            self.pace
                .number
                .saturating_add(steady)
                .saturating_add(self.ramp(time) - self.ramp(self.pace.time)),
        )
    }

    fn ramp(&self, time: Timestamp) -> u64 {
        time.0.saturating_sub(self.created.0).saturating_mul(self.rate.ramp.pow(2)).isqrt()
    }

    /// Returns the value with which the counter continues after a start.
    fn skip(self, started: Timestamp) -> u64 {
        // A cap would give all later starts the same value. Dropping whole periods keeps them apart.
        let ahead = self.at(started).unwrap_or(0).saturating_sub(self.value);
        let dropped = (ahead / (PERIOD_SECONDS * self.rate.per_second)).saturating_sub(1);
        self.pace.time.0 += dropped * PERIOD_SECONDS * 1_000;
        self.value.max(self.at(started).unwrap_or(0).min(self.rate.max))
    }

    /// Like [`skip`](Self::skip), for a counter of 32 bits.
    fn skip_short(self, started: Timestamp) -> u32 {
        u32::try_from(self.skip(started)).expect("invariant: the counter and its maximum have 32 bits")
    }

    /// Raises the bound if the counter has overtaken it, or if the clock has been set back.
    fn follow(self, now: Timestamp) {
        if self.at(now).is_none_or(|bound| bound < self.value) {
            *self.pace = Pace { time: now, number: self.value };
        }
    }
}

/// Returns the lowest UID that is neither assigned nor reserved for an import.
fn unused_uid(row: &MailboxRow) -> Option<u64> {
    row.mailbox.uid_next.map(|next| next.max(row.imports.end()).get().into())
}

/// How an entry treats the bounds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Pacing {
    /// Its leader would know if its data had been put back.
    #[default]
    Off,
    /// It brings numbers of its own, and only raises the bounds.
    Follows,
    /// It also skips to the bounds of this start.
    Skips(Timestamp),
}

impl Pacing {
    pub(super) fn of(work: &Workspace<'_>, command: &Command, policy: Option<&EntryPolicy>) -> Self {
        let now = work.counters.log_time;
        let Some(started) = policy.and_then(|policy| policy.started) else {
            return Self::Off;
        };
        // A machine without a hardware clock may begin each boot in 1970.
        if now < work.profile.created {
            return Self::Off;
        }
        let has_own_numbers =
            matches!(command, Command::Import(_) | Command::Account(AccountCommand::Numbering(_)));
        if has_own_numbers || work.is_being_restored() {
            Self::Follows
        } else {
            Self::Skips(started.min(now))
        }
    }
}

impl Workspace<'_> {
    /// Call this before the account assigns a modification sequence.
    pub(super) fn skip_lost_modseqs(&mut self) {
        let Pacing::Skips(started) = self.pacing else { return };
        let Counters { modseq, modseq_pace, .. } = &mut self.counters;
        modseq.0 = Bound::of(MODSEQS, modseq_pace, self.profile.created, modseq.0).skip(started);
    }

    /// Call this before the account assigns a UIDVALIDITY or a mailbox ID.
    pub(super) fn skip_lost_mailboxes(&mut self) {
        let Pacing::Skips(started) = self.pacing else { return };
        let created = self.profile.created;
        let Counters { uid_validity, uid_validity_pace, next_mailbox, mailbox_pace, .. } = &mut self.counters;
        *next_mailbox =
            Bound::of(MAILBOX_IDS, mailbox_pace, created, (*next_mailbox).into()).skip_short(started);
        let skipped = Bound::of(UID_VALIDITIES, uid_validity_pace, created, uid_validity.get().into())
            .skip_short(started);
        *uid_validity = UidValidity::new(skipped).unwrap_or(*uid_validity);
    }

    /// Call this before a mailbox assigns a UID.
    pub(super) fn skip_lost_uids(&mut self, id: MailboxId) -> Result<(), Abort> {
        let Pacing::Skips(started) = self.pacing else { return Ok(()) };
        let account_created = self.profile.created;
        let row = self.mailbox_mut(id)?;
        let Some(unused) = unused_uid(row) else { return Ok(()) };
        let rate = if unused < SIGNED_END { UIDS } else { HIGH_UIDS };
        let created = row.mailbox.created.max(account_created);
        let skipped = Uid::new(Bound::of(rate, &mut row.uid_pace, created, unused).skip_short(started));
        debug_assert!(skipped >= row.mailbox.uid_next);
        row.mailbox.uid_next = skipped;
        Ok(())
    }
}

/// Raises the bounds of an account and of its changed mailboxes to what an entry has assigned.
pub(super) fn follow<'a>(
    counters: &mut Counters,
    created: Timestamp,
    mailboxes: impl Iterator<Item = &'a mut MailboxRow>,
) {
    let now = counters.log_time;
    for (rate, stored, value) in [
        (MODSEQS, &mut counters.modseq_pace, counters.modseq.0),
        (UID_VALIDITIES, &mut counters.uid_validity_pace, counters.uid_validity.get().into()),
        (MAILBOX_IDS, &mut counters.mailbox_pace, counters.next_mailbox.into()),
    ] {
        Bound::of(rate, stored, created, value).follow(now);
    }
    for row in mailboxes {
        if let Some(unused) = unused_uid(row) {
            Bound::of(UIDS, &mut row.uid_pace, row.mailbox.created.max(created), unused).follow(now);
        }
    }
}
