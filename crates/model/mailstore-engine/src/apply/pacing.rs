//! Keeps numbers unique on a server that may have been put back from a copy, and has neither a peer nor a backup to tell it so.
//!
//! Each counter has a *bound* that rises with time at a fixed rate. Its first use after a start continues at the value that the bound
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

/// Reaches its maximum after 16 years.
const UIDS: Rate = Rate { per_second: 4, max: SIGNED_END - (1 << 26) };
/// For a mailbox whose imported UIDs no such client can store anyway.
const HIGH_UIDS: Rate = Rate { max: UNSIGNED_MAX, ..UIDS };
const MODSEQS: Rate = Rate { per_second: 1_000, max: ModSeq::MAX.0 / 4 * 3 };
/// These begin as seconds since 1970, and stay close to that.
const UID_VALIDITIES: Rate = Rate { per_second: 1, max: UNSIGNED_MAX };
const MAILBOX_IDS: Rate = Rate { per_second: 4, max: UNSIGNED_MAX };

/// How the bound of a counter rises.
#[derive(Clone, Copy)]
struct Rate {
    per_second: u64,
    max: u64,
}

impl Rate {
    /// Returns the bound at a time; `None` before the pace begins.
    fn bound(self, pace: Pace, time: Timestamp) -> Option<u64> {
        let millis = time.0.checked_sub(pace.time.0)?;
        Some(pace.number.saturating_add(millis.saturating_mul(self.per_second) / 1_000))
    }

    /// Returns the value with which a counter continues after a start.
    fn skip(self, pace: &mut Pace, value: u64, started: Timestamp) -> u64 {
        let Some(bound) = self.bound(*pace, started) else {
            return value;
        };
        // A cap would give all later starts the same value. Dropping whole periods keeps them apart.
        let period = PERIOD_SECONDS * self.per_second;
        let dropped = (bound.saturating_sub(value) / period).saturating_sub(1);
        pace.time.0 += dropped * PERIOD_SECONDS * 1_000;
        value.max((bound - dropped * period).min(self.max))
    }

    /// Raises the bound if the counter has overtaken it, or if the clock has been set back.
    fn follow(self, pace: &mut Pace, value: u64, now: Timestamp) {
        if self.bound(*pace, now).is_none_or(|bound| bound < value) {
            *pace = Pace { time: now, number: value };
        }
    }
}

/// Returns a counter's pace. One that has none yet counts from its creation, which is the same in every copy.
fn pace_of(stored: &mut Option<Pace>, created: Timestamp, value: u64) -> &mut Pace {
    stored.get_or_insert(Pace { time: created, number: value })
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
        let value = self.counters.modseq.0;
        let pace = pace_of(&mut self.counters.modseq_pace, self.profile.created, value);
        self.counters.modseq = ModSeq(MODSEQS.skip(pace, value, started));
    }

    /// Call this before the account assigns a UIDVALIDITY or a mailbox ID.
    pub(super) fn skip_lost_mailboxes(&mut self) {
        let Pacing::Skips(started) = self.pacing else { return };
        let created = self.profile.created;
        let Counters { uid_validity, uid_validity_pace, next_mailbox, mailbox_pace, .. } = &mut self.counters;
        let skip = |rate: Rate, stored: &mut Option<Pace>, value: u32| {
            let pace = pace_of(stored, created, value.into());
            u32::try_from(rate.skip(pace, value.into(), started)).unwrap_or(value)
        };
        *next_mailbox = skip(MAILBOX_IDS, mailbox_pace, *next_mailbox);
        let skipped = skip(UID_VALIDITIES, uid_validity_pace, uid_validity.get());
        *uid_validity = UidValidity::new(skipped).unwrap_or(*uid_validity);
    }

    /// Call this before a mailbox assigns a UID.
    pub(super) fn skip_lost_uids(&mut self, id: MailboxId) -> Result<(), Abort> {
        let Pacing::Skips(started) = self.pacing else { return Ok(()) };
        let account_created = self.profile.created;
        let row = self.mailbox_mut(id)?;
        let Some(unused) = unused_uid(row) else { return Ok(()) };
        let rate = if unused < SIGNED_END { UIDS } else { HIGH_UIDS };
        let pace = pace_of(&mut row.uid_pace, row.mailbox.created.max(account_created), unused);
        let skipped = u32::try_from(rate.skip(pace, unused, started)).ok().and_then(Uid::new);
        debug_assert!(skipped >= row.mailbox.uid_next);
        row.mailbox.uid_next = row.mailbox.uid_next.max(skipped);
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
        rate.follow(pace_of(stored, created, value), value, now);
    }
    for row in mailboxes {
        if let Some(unused) = unused_uid(row) {
            UIDS.follow(pace_of(&mut row.uid_pace, row.mailbox.created.max(created), unused), unused, now);
        }
    }
}
