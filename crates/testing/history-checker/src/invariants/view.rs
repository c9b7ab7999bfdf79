//! Invariants 3, 12, 25 to 27, 29 and 31: a session's view of a mailbox. (Invariants 23 and 24, and duplicate
//! announcements, are checked while a session's responses are replayed.)

use std::collections::{BTreeMap, BTreeSet};

use crate::check::CheckInput;
use crate::facts::{Counters, View};
use crate::names::{Key, Mailbox};
use crate::report::Findings;

/// The known bounds on a message's lifetime.
#[derive(Clone, Copy)]
struct Lifetime {
    /// The earliest time at which it may have been created.
    may_begin: u64,
    /// The time by which it definitely existed.
    begun: u64,
    /// The start of the first command that may have removed it.
    may_end: u64,
    /// The time by which it was definitely removed, and the record that shows it.
    ended: Option<(u64, usize)>,
    /// Whether a MOVE removed it.
    moved: bool,
}

type Lifetimes = BTreeMap<Mailbox, BTreeMap<u32, Lifetime>>;

fn lifetimes(round: &CheckInput<'_>) -> Lifetimes {
    let mut lifetimes = Lifetimes::new();
    let carried = round.carry.live.keys().map(|key| (*key, 0, 0));
    let made = round.facts.creations.iter();
    let made = made.map(|creation| (creation.key, creation.span.invoked, creation.span.completed));
    for (key, may_begin, begun) in carried.chain(made) {
        let removals: Vec<_> = round.facts.removals_of(round.carry, key).collect();
        let certain = removals.iter().filter(|removal| removal.certain);
        let moved = certain.map(|removal| (removal.span.completed, removal.span.record)).min();
        let reported_gone = round.facts.gone.get(&key).copied();
        let life = Lifetime {
            may_begin,
            begun,
            may_end: removals.iter().map(|removal| removal.span.invoked).min().unwrap_or(u64::MAX),
            ended: [moved, reported_gone].into_iter().flatten().min(),
            moved: moved.is_some(),
        };
        lifetimes.entry(key.mailbox).or_default().insert(key.uid, life);
    }
    lifetimes
}

/// Invariants 25 and 27: a read sees every earlier acknowledged message, and none that was reported as expunged.
pub fn fresh(round: &CheckInput<'_>, findings: &mut Findings) {
    let lifetimes = lifetimes(round);
    let empty = BTreeMap::new();
    for view in &round.facts.views {
        let lifetimes = lifetimes.get(&view.mailbox).unwrap_or(&empty);
        let there: BTreeSet<u32> = view.uids.iter().copied().collect();
        for (uid, life) in lifetimes {
            let key = view.mailbox.key(*uid);
            let record = view.span.record;
            if there.contains(uid) {
                if let Some((_, said)) = life.ended.filter(|(at, _)| *at < view.span.invoked) {
                    let invariant = if life.moved { 12 } else { 25 };
                    findings.add(
                        invariant,
                        format!("{key} is visible after it was reported as expunged"),
                        [said, record],
                    );
                }
            } else if life.begun < view.span.invoked && life.may_end > view.span.completed {
                findings.add(27, format!("{key} was acknowledged earlier but is not visible"), [record]);
            }
        }
        resurrected(round, view, lifetimes, findings);
    }
    proxies_agree(round, findings);
}

/// Invariant 3: a message that was absent from the last dump does not reappear.
fn resurrected(
    round: &CheckInput<'_>,
    view: &View,
    lifetimes: &BTreeMap<u32, Lifetime>,
    findings: &mut Findings,
) {
    let marks = round.carry.marks.get(&view.mailbox);
    let next = marks.map_or(0, |marks| marks.uid_next);
    let mut old = view.uids.iter().filter(|uid| u64::from(**uid) < next && !lifetimes.contains_key(uid));
    if let Some(uid) = old.next() {
        let key = view.mailbox.key(*uid);
        findings.add(3, format!("{key} was removed and has reappeared"), [view.span.record]);
    }
}

/// Invariant 27: all proxies agree when no write is in progress.
fn proxies_agree(round: &CheckInput<'_>, findings: &mut Findings) {
    let mut shown: BTreeMap<Mailbox, &View> = BTreeMap::new();
    for view in round.facts.views.iter().filter(|view| view.dump) {
        let first = *shown.entry(view.mailbox).or_insert(view);
        if first.uids != view.uids {
            let why = "two proxies disagree about a mailbox with no write in progress";
            findings.add(27, why, [first.span.record, view.span.record]);
        }
    }
}

/// Invariant 26: FETCH omits only expunged messages. An expunge from an earlier round may still be reported in this
/// one.
pub fn omitted(round: &CheckInput<'_>, findings: &mut Findings) {
    let made: BTreeSet<Key> = round.facts.creations.iter().map(|made| made.key).collect();
    for (key, span) in &round.facts.unanswered {
        let is_known = round.carry.live.contains_key(key) || made.contains(key);
        if is_known && !round.facts.removable(round.carry, *key, span.completed) {
            findings.add(26, format!("{key} exists and was requested, but FETCH omitted it"), [span.record]);
        }
    }
}

/// Invariant 29: a message is recent in at most one session (RFC 3501 §2.3.2).
pub fn recent(round: &CheckInput<'_>, findings: &mut Findings) {
    for (key, sessions) in recent_now(round) {
        if sessions.len() > 1 && round.facts.recent.contains_key(&key) {
            findings.add(29, format!("{key} is recent in {sessions:?}"), []);
        }
    }
}

/// Returns the sessions that have seen each message as recent so far.
pub fn recent_now(round: &CheckInput<'_>) -> BTreeMap<Key, BTreeSet<(String, u32)>> {
    let mut all = round.carry.recent.clone();
    all.retain(|key, _| round.carry.live.contains_key(key));
    for (key, sessions) in &round.facts.recent {
        all.entry(*key).or_default().extend(sessions.iter().cloned());
    }
    all
}

/// Invariant 31: STATUS reports a state that existed, and a HIGHESTMODSEQ identifies one state.
pub fn status(round: &CheckInput<'_>, findings: &mut Findings) {
    let lifetimes = lifetimes(round);
    let empty = BTreeMap::new();
    let mut states: BTreeMap<(Mailbox, u64), &Counters> = BTreeMap::new();
    for counters in &round.facts.counters {
        let (Some(messages), Some(unseen)) = (counters.messages, counters.unseen) else {
            continue;
        };
        let record = counters.span.record;
        if unseen > messages {
            findings.add(31, format!("{unseen} unseen of {messages} messages"), [record]);
        }
        let (least, most) = bounds(round, counters, lifetimes.get(&counters.mailbox).unwrap_or(&empty));
        if !(least..=most).contains(&messages) {
            let why = format!("STATUS reports {messages} messages, expected {least} to {most}");
            findings.add(31, why, [record]);
        }
        let Some(highest) = counters.highest else { continue };
        let first = *states.entry((counters.mailbox, highest)).or_insert(counters);
        let state = |one: &Counters| (one.messages, one.unseen, one.uid_next);
        if state(first) != state(counters) {
            let why = format!(
                "at HIGHESTMODSEQ {highest} messages, unseen and UIDNEXT are {:?} and {:?}",
                state(first),
                state(counters)
            );
            findings.add(31, why, [first.span.record, record]);
        }
    }
}

/// Returns the lower and upper bounds on the message count.
fn bounds(round: &CheckInput<'_>, counters: &Counters, lifetimes: &BTreeMap<u32, Lifetime>) -> (u64, u64) {
    let span = counters.span;
    // The contents are unknown until the first dump.
    if !round.carry.marks.contains_key(&counters.mailbox) {
        return (0, u64::MAX);
    }
    let certain =
        lifetimes.values().filter(|life| life.begun < span.invoked && life.may_end > span.completed);
    let ended = |life: &Lifetime| life.ended.is_some_and(|(at, _)| at < span.invoked);
    let possible = lifetimes.values().filter(|life| life.may_begin < span.completed && !ended(life));
    let unnamed =
        round.facts.attempts.iter().filter(|((account, _), _)| *account == counters.mailbox.account);
    let unnamed: usize = unnamed.map(|(_, attempts)| attempts.len()).sum();
    let open: usize = round.facts.open_transfers.iter().map(|open| open.sources.len()).sum();
    let count = |number: usize| u64::try_from(number).unwrap_or(u64::MAX);
    (count(certain.count()), count(possible.count() + unnamed + open))
}

#[cfg(test)]
mod tests {
    use crate::record::{Command, FlagChange, Messages};
    use crate::samples::{NONE, Sample};

    fn sample() -> Sample {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.append("INBOX", "a-2", 1, 2);
        sample.select("INBOX", 1, 2);
        sample.fetch_all(&[(1, ""), (2, "")]);
        sample
    }

    fn expunge(sample: &mut Sample) {
        sample.store(1, FlagChange::Add, "\\Deleted");
        sample.lines(Command::Expunge { uids: Some(vec![1]) }, &["1 EXPUNGE"]);
    }

    #[test]
    fn read_sees_acknowledged_messages() {
        let mut sample = sample();
        sample.client("w2").select("INBOX", 1, 2);
        sample.fetch_all(&[(1, ""), (2, "")]);
        assert_eq!(sample.verdict(), NONE);
        sample.client("w3").select("INBOX", 1, 1);
        sample.fetch_all(&[(1, "")]);
        assert_eq!(sample.verdict(), [27]);
    }

    #[test]
    fn expunged_message_stays_invisible() {
        let mut sample = sample();
        expunge(&mut sample);
        sample.client("w2").select("INBOX", 1, 1);
        sample.fetch_all(&[(2, "")]);
        assert_eq!(sample.verdict(), NONE);
        sample.client("w3").select("INBOX", 1, 2);
        sample.fetch_all(&[(1, "\\Deleted"), (2, "")]);
        assert_eq!(sample.verdict(), [25]);
    }

    #[test]
    fn expunge_is_announced_once_by_next_noop() {
        let mut notified = sample();
        notified.client("w2").select("INBOX", 1, 2);
        notified.fetch_all(&[(1, ""), (2, "")]);
        expunge(notified.client("w1"));
        let mut silent = Sample::default();
        silent.records.clone_from(&notified.records);
        notified.client("w2").lines(Command::Noop, &["1 EXPUNGE"]);
        assert_eq!(notified.verdict(), NONE);
        notified.lines(Command::Noop, &["VANISHED 1"]);
        assert_eq!(notified.verdict(), [25]);
        silent.wait(500).client("w2").run(Command::Noop);
        assert_eq!(silent.verdict(), [25]);
    }

    #[test]
    fn vanished_message_with_unknown_uid_keeps_numbering_consistent() {
        let mut sample = sample();
        sample.append("INBOX", "a-3", 1, 3);
        sample.append("INBOX", "a-4", 1, 4);
        sample.append("INBOX", "a-5", 1, 5);
        sample.client("w2").select("INBOX", 1, 5);
        sample.client("w1").select("INBOX", 1, 5);
        sample.store(4, FlagChange::Add, "\\Seen");
        // The flag update reveals the UID of the fourth message.
        sample.client("w2").lines(Command::Noop, &["4 FETCH (UID 4 FLAGS (\\Seen))"]);
        sample.client("w1");
        sample.store(5, FlagChange::Add, "\\Deleted");
        sample.lines(Command::Expunge { uids: Some(vec![5]) }, &["5 EXPUNGE"]);
        sample.client("w2").lines(Command::Noop, &["VANISHED 5"]);
        sample.fetch_all(&[(1, ""), (2, ""), (3, ""), (4, "\\Seen")]);
        assert_eq!(sample.verdict(), NONE);
    }

    #[test]
    fn sequence_numbers_change_only_by_exists_and_expunge() {
        let mut sample = sample();
        sample.lines(Command::Noop, &["1 EXISTS"]);
        assert!(sample.verdict().contains(&23));
        let mut sample = self::sample();
        sample.lines(Command::Noop, &["1 FETCH (UID 2 FLAGS ())"]);
        assert!(sample.verdict().contains(&23));
        let mut sample = self::sample();
        sample.lines(Command::Noop, &["3 EXPUNGE"]);
        assert!(sample.verdict().contains(&23));
    }

    #[test]
    fn no_expunge_during_fetch_by_sequence_number() {
        let fetch = |messages: Messages| Command::Fetch { messages, changed_since: None };
        let verdict_during = |command: Command| {
            let mut sample = sample();
            sample.client("w2").select("INBOX", 1, 2);
            sample.fetch_all(&[(1, ""), (2, "")]);
            expunge(sample.client("w1"));
            sample.client("w2").lines(command, &["2 FETCH (UID 2 FLAGS ())", "1 EXPUNGE"]);
            sample.verdict()
        };
        assert_eq!(verdict_during(fetch(Messages::Uids(vec![2]))), NONE);
        assert_eq!(verdict_during(fetch(Messages::Numbers(vec![2]))), [24]);
        assert_eq!(verdict_during(Command::Silence), [24]);
    }

    #[test]
    fn fetch_omits_nothing() {
        let mut sample = sample();
        let messages = Messages::Numbers(vec![1, 2]);
        let fetch = Command::Fetch { messages, changed_since: None };
        sample.lines(fetch, &["1 FETCH (FLAGS ())"]);
        assert_eq!(sample.verdict(), [26]);
    }

    #[test]
    fn message_is_recent_in_one_session() {
        let mut sample = sample();
        sample.client("w2").select("INBOX", 1, 2);
        sample.fetch_all(&[(1, "\\Recent"), (2, "")]);
        assert_eq!(sample.verdict(), NONE);
        sample.client("w3").select("INBOX", 1, 2);
        sample.fetch_all(&[(1, "\\Recent"), (2, "")]);
        assert_eq!(sample.verdict(), [29]);
    }

    #[test]
    fn status_is_a_consistent_snapshot() {
        let status = |items: &str| {
            let mut sample = sample();
            let name = || "INBOX".to_owned();
            let line = |items: &str| format!("STATUS INBOX (UIDVALIDITY 1 {items})");
            let state = "MESSAGES 2 UNSEEN 2 UIDNEXT 3 HIGHESTMODSEQ 2";
            sample.lines(Command::Status { name: name() }, &[&line(state)]);
            sample.lines(Command::Status { name: name() }, &[&line(items)]);
            sample.verdict()
        };
        assert_eq!(status("MESSAGES 2 UNSEEN 2 UIDNEXT 3 HIGHESTMODSEQ 2"), NONE);
        assert_eq!(status("MESSAGES 2 UNSEEN 1 UIDNEXT 3 HIGHESTMODSEQ 2"), [31]);
        assert_eq!(status("MESSAGES 1 UNSEEN 2 UIDNEXT 3 HIGHESTMODSEQ 3"), [31]);
    }

    #[test]
    fn fetch_may_omit_messages_expunged_in_previous_round() {
        for (is_gone, expected) in [(true, 0), (false, 1)] {
            let mut checker = crate::Checker::default();
            let mut first = sample();
            first.client("w2").select("INBOX", 1, 2);
            first.fetch_all(&[(1, ""), (2, "")]);
            let both = [(1, "", "a-1"), (2, "", "a-2")];
            if is_gone {
                expunge(first.client("w1"));
            }
            first.dump("INBOX", 1, &both[usize::from(is_gone)..]);
            let found = checker.round(&first.records).violations;
            assert!(found.is_empty(), "{found:?}");
            let mut second = Sample::default();
            let all = Command::Fetch { messages: Messages::All, changed_since: None };
            let lines = ["1 EXPUNGE", "1 FETCH (UID 2 FLAGS ())"];
            second.wait(1_000_000).client("w2").lines(all, &lines);
            let found = checker.round(&second.records).violations;
            let omitted = found.iter().filter(|violation| violation.invariant == 26);
            assert_eq!(omitted.count(), expected, "{found:?}");
        }
    }

    #[test]
    fn state_carries_over_to_next_round() {
        let mut checker = crate::Checker::default();
        let mut first = sample();
        first.dump("INBOX", 1, &[(1, "", "a-1"), (2, "", "a-2")]);
        let found = checker.round(&first.records).violations;
        assert!(found.is_empty(), "{found:?}");
        let mut second = Sample::default();
        second.wait(1_000_000).dump("INBOX", 1, &[(2, "", "a-2")]);
        let found = checker.round(&second.records).violations;
        assert!(found.iter().any(|violation| violation.invariant == 7), "{found:?}");
        second.records.clear();
        second.wait(1_000_000).dump("INBOX", 1, &[(1, "", "a-1"), (2, "", "a-2")]);
        let found = checker.round(&second.records).violations;
        assert!(found.iter().any(|violation| violation.invariant == 8), "{found:?}");
    }
}
