//! Invariants 16, 19, 27 and 28: each flag of each message is a linearizable register, and a STORE with UNCHANGEDSINCE
//! is a compare-and-set.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::CheckInput;
use crate::facts::{Creation, Observation, Searched, Span, Store};
use crate::linearizability::{LinearizeError, Operation, linearize};
use crate::names::Key;
use crate::record::FlagChange;
use crate::report::Findings;

/// The operations on one message.
#[derive(Default)]
struct Message<'a> {
    stores: &'a [Store],
    seen: Vec<&'a Observation>,
    searched: Vec<&'a Searched>,
    /// Its initial flags, if known.
    initial: Option<&'a BTreeSet<String>>,
}

/// Invariants 16, 27 and 28: some order of the STOREs explains every FETCH and SEARCH.
pub fn registers(round: &CheckInput<'_>, findings: &mut Findings) {
    let mut messages: BTreeMap<Key, Message<'_>> = BTreeMap::new();
    for seen in round.facts.seen.iter().filter(|seen| seen.asked && seen.flags.is_some()) {
        messages.entry(seen.key).or_default().seen.push(seen);
    }
    for searched in &round.facts.searched {
        // SEARCH need not return a message that may have been removed.
        if searched.found || !round.facts.removable(round.carry, searched.key, searched.span.completed) {
            messages.entry(searched.key).or_default().searched.push(searched);
        }
    }
    let made: BTreeMap<Key, &Creation> =
        round.facts.creations.iter().map(|creation| (creation.key, creation)).collect();
    for (key, message) in &mut messages {
        message.stores = round.facts.stores.get(key).map_or(&[], Vec::as_slice);
        let carried = round.carry.live.get(key).map(|live| &live.flags);
        message.initial = carried.or_else(|| made.get(key)?.flags.as_ref());
        for flag in message.flags() {
            check(round, *key, message, &flag, findings);
        }
    }
}

impl Message<'_> {
    /// Returns every flag that was ever observed, searched for or stored.
    fn flags(&self) -> BTreeSet<String> {
        let stored = self.stores.iter().flat_map(|store| &store.flags);
        let seen = self.seen.iter().filter_map(|seen| seen.flags.as_ref()).flatten();
        let searched = self.searched.iter().map(|searched| &searched.flag);
        let initial = self.initial.into_iter().flatten();
        stored.chain(seen).chain(searched).chain(initial).cloned().collect()
    }
}

enum Effect {
    Set(bool),
    See(bool),
}

fn check(round: &CheckInput<'_>, key: Key, message: &Message<'_>, flag: &str, findings: &mut Findings) {
    let mut operations = Vec::new();
    let mut by_record: BTreeMap<usize, usize> = BTreeMap::new();
    for store in message.stores.iter().filter(|store| store.may_apply()) {
        let Some(set) = outcome(store, flag) else { continue };
        let gone = round.facts.removable(round.carry, key, store.span.completed);
        by_record.insert(store.span.record, operations.len());
        operations.push(Operation {
            required: store.certain && !gone,
            is_read: false,
            after: store.after,
            ..operation(store.span, Effect::Set(set))
        });
    }
    let seen = message.seen.iter().map(|seen| {
        let there = seen.flags.as_ref().is_some_and(|flags| flags.contains(flag));
        (seen.span, there, seen.after)
    });
    let searched = message.searched.iter().filter(|searched| searched.flag == flag);
    let searched = searched.map(|searched| (searched.span, searched.found, None));
    for (span, there, after) in seen.chain(searched) {
        by_record.entry(span.record).or_insert(operations.len());
        operations.push(Operation { after, ..operation(span, Effect::See(there)) });
    }
    // Translate the session order from record indexes to operation indexes. A write that may have failed need not come first.
    by_record.retain(|_, at| operations.get(*at).is_some_and(|earlier| earlier.required));
    for operation in &mut operations {
        operation.after = operation.after.and_then(|record| by_record.get(&record).copied());
    }
    let initial = message.initial.map(|flags| flags.contains(flag));
    let initial = initial.map_or_else(|| [false, true].into(), |there| [there].into());
    let apply = |there: &bool, effect: &Effect| match effect {
        Effect::Set(set) => Some(*set),
        Effect::See(seen) => (there == seen).then_some(*there),
    };
    match linearize(initial, &operations, apply) {
        Ok(_) => {}
        Err(LinearizeError::Undecided) => findings.undecided += 1,
        Err(LinearizeError::At(at)) => {
            let operation = operations.get(at);
            let seen = operation.map(|operation| matches!(operation.effect, Effect::See(true)));
            let pipelined = operation.is_some_and(|operation| operation.after.is_some());
            let why =
                format!("{key}: {flag} was observed as {seen:?}, which no order of the writes explains");
            let changes =
                operations.iter().filter(|operation| !operation.is_read).map(|operation| operation.record);
            let records = operation.map(|operation| operation.record).into_iter().chain(changes);
            findings.add(if pipelined { 28 } else { 16 }, why, records.take(12));
        }
    }
}

fn operation(span: Span, effect: Effect) -> Operation<Effect> {
    Operation {
        invoked: span.invoked,
        completed: span.completed,
        required: true,
        is_read: true,
        effect,
        record: span.record,
        after: None,
    }
}

/// Returns the value that a STORE gives a flag, or `None` if it leaves the flag unchanged.
fn outcome(store: &Store, flag: &str) -> Option<bool> {
    let named = store.flags.contains(flag);
    match store.change {
        FlagChange::Add => named.then_some(true),
        FlagChange::Remove => named.then_some(false),
        FlagChange::Replace => Some(named),
    }
}

/// Invariant 19: of several STOREs with the same UNCHANGEDSINCE, only one succeeds, and MODIFIED is never spurious.
///
/// Clients only send STOREs that would change something.
pub fn compare_and_set(round: &CheckInput<'_>, findings: &mut Findings) {
    let mut modseqs: BTreeMap<Key, Vec<(u64, u64)>> = BTreeMap::new();
    for seen in &round.facts.seen {
        if let Some(modseq) = seen.modseq {
            modseqs.entry(seen.key).or_default().push((modseq, seen.span.completed));
        }
    }
    for (key, stores) in &round.facts.stores {
        let mut winners: BTreeMap<u64, usize> = BTreeMap::new();
        let known = modseqs.get(key).map_or(&[][..], Vec::as_slice);
        for store in stores {
            let Some(since) = store.since else { continue };
            let record = store.span.record;
            let later = |time: u64| known.iter().any(|(modseq, at)| *modseq > since && *at < time);
            if store.modified {
                let changed = stores.iter().any(|other| {
                    other.may_apply()
                        && other.span.record != record
                        && other.span.invoked < store.span.completed
                });
                if !changed && !later(u64::MAX) {
                    findings.add(19, format!("{key} is reported as MODIFIED but was not changed"), [record]);
                }
                continue;
            }
            let gone = round.facts.removable(round.carry, *key, store.span.completed);
            if !store.certain || gone {
                continue;
            }
            if let Some(other) = winners.insert(since, record) {
                let why = format!("two STOREs of {key} with UNCHANGEDSINCE {since} succeeded");
                findings.add(19, why, [other, record]);
            } else if later(store.span.invoked) {
                let why =
                    format!("{key} had changed after {since}, but a STORE with UNCHANGEDSINCE succeeded");
                findings.add(19, why, [record]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Command, Messages, Outcome};
    use crate::samples::{NONE, Sample, flags};

    fn sample() -> Sample {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.select("INBOX", 1, 1);
        sample.fetch_all(&[(1, "")]);
        sample
    }

    #[test]
    fn acknowledged_flag_is_visible_to_all_sessions() {
        let seen = |by_other: &str| {
            let mut sample = sample();
            sample.store(1, FlagChange::Add, "\\Seen");
            sample.client("w2").select("INBOX", 1, 1);
            sample.fetch_all(&[(1, by_other)]);
            sample.verdict()
        };
        assert_eq!(seen("\\Seen"), NONE);
        assert_eq!(seen(""), [16]);
    }

    #[test]
    fn concurrent_flag_updates_are_not_lost() {
        let both = |after: &str| {
            let mut sample = sample();
            sample.store(1, FlagChange::Add, "\\Seen");
            let end = sample.records.last().unwrap().t_complete + 20;
            sample.records.last_mut().unwrap().t_complete = end;
            sample.client("w2").select("INBOX", 1, 1);
            sample.fetch_all(&[(1, "")]);
            sample.store(1, FlagChange::Add, "$Work");
            sample.fetch_all(&[(1, after)]);
            sample.verdict()
        };
        assert_eq!(both("\\Seen $Work"), NONE);
        assert_eq!(both("$Work"), [16]);
        assert_eq!(both("\\Seen"), [16]);
    }

    #[test]
    fn rejected_store_has_no_effect_but_unanswered_store_may() {
        for (outcome, expected) in [(Outcome::No, vec![16]), (Outcome::Unknown, vec![])] {
            let mut sample = sample();
            sample.store(1, FlagChange::Add, "\\Seen").outcome = outcome;
            sample.client("w2").select("INBOX", 1, 1);
            sample.fetch_all(&[(1, "\\Seen")]);
            let verdict = sample.verdict().into_iter().filter(|number| *number != 36);
            assert_eq!(verdict.collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn pipelined_commands_apply_in_order() {
        let pipelined = |seen: &str| {
            let mut sample = sample();
            sample.store(1, FlagChange::Add, "\\Seen");
            sample.store(1, FlagChange::Remove, "\\Seen");
            sample.fetch_all(&[(1, seen)]);
            let first = sample.records.len() - 3;
            for record in sample.records.iter_mut().skip(first) {
                (record.t_invoke, record.t_complete) = (200, 300);
                record.untagged.iter_mut().for_each(|response| response.at = 290);
            }
            sample.verdict()
        };
        assert_eq!(pipelined(""), NONE);
        assert_eq!(pipelined("\\Seen"), [28]);
    }

    #[test]
    fn pipelined_write_with_unknown_outcome_need_not_apply() {
        let mut sample = sample();
        sample.store(1, FlagChange::Add, "\\Seen");
        sample.fetch_all(&[(1, "")]);
        let first = sample.records.len() - 2;
        for record in sample.records.iter_mut().skip(first) {
            (record.t_invoke, record.t_complete) = (200, 300);
            record.untagged.iter_mut().for_each(|response| response.at = 290);
        }
        let refused = &mut sample.records[first];
        (refused.outcome, refused.resp_code) = (crate::Outcome::No, Some("UNAVAILABLE".to_owned()));
        refused.untagged.clear();
        assert_eq!(sample.verdict(), NONE);
    }

    #[test]
    fn write_pipelined_behind_a_lost_response_may_apply() {
        let mut sample = sample();
        sample.store(1, FlagChange::Add, "$Later");
        for change in [FlagChange::Add, FlagChange::Remove] {
            let record = sample.store(1, change, "$Later");
            (record.t_invoke, record.t_complete, record.outcome) = (200, 300, Outcome::Unknown);
        }
        sample.wait(300).reconnect().select("INBOX", 1, 1);
        sample.fetch_all(&[(1, "")]);
        assert!(!sample.verdict().contains(&16));
    }

    #[test]
    fn one_compare_and_set_wins() {
        let two = |second_is_modified: bool| {
            let mut sample = sample();
            for client in ["w1", "w2"] {
                sample.client(client).select("INBOX", 1, 1);
                sample.fetch_all(&[(1, "")]);
            }
            for (client, flag) in [("w1", "$A"), ("w2", "$B")] {
                let record = sample.client(client).run(Command::Store {
                    messages: Messages::Uids(vec![1]),
                    change: FlagChange::Add,
                    flags: flags(flag),
                    unchanged_since: Some(4),
                });
                if client == "w2" && second_is_modified {
                    record.resp_code = Some("MODIFIED 1".to_owned());
                }
            }
            sample.verdict()
        };
        assert_eq!(two(true), NONE);
        assert_eq!(two(false), [19]);
    }

    #[test]
    fn spurious_modified_is_a_violation() {
        let mut sample = sample();
        let record = sample.run(Command::Store {
            messages: Messages::Uids(vec![1]),
            change: FlagChange::Add,
            flags: flags("$A"),
            unchanged_since: Some(4),
        });
        record.resp_code = Some("MODIFIED 1".to_owned());
        assert_eq!(sample.verdict(), [19]);
    }

    #[test]
    fn search_agrees_with_fetch() {
        let found = |line: &str| {
            let mut sample = sample();
            sample.store(1, FlagChange::Add, "\\Flagged");
            let flag = "\\Flagged".to_owned();
            sample.lines(Command::Search { flag }, &[line]);
            sample.verdict()
        };
        assert_eq!(found("SEARCH 1"), NONE);
        assert_eq!(found("SEARCH"), [16]);
    }
}
