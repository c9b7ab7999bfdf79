//! Invariants 1 to 6: UIDs and UIDVALIDITY.

use std::collections::{BTreeMap, BTreeSet};

use super::Tokens;
use crate::carry::HighWaterMarks;
use crate::check::CheckInput;
use crate::facts::{Origin, Timeline};
use crate::names::{Account, Accounts, Key, Mailbox};
use crate::record::{Command, Outcome};
use crate::report::Findings;
use crate::response::Response;

/// Invariants 2, 3 and 6: a UID permanently identifies one message. Returns the token of each UID.
pub fn identities(round: &CheckInput<'_>, findings: &mut Findings) -> Tokens {
    let mut tokens: Tokens = round.carry.live.iter().map(|(key, live)| (*key, live.token.clone())).collect();
    let mut named: BTreeMap<Key, usize> = BTreeMap::new();
    let mut creations: Vec<_> = round.facts.creations.iter().collect();
    creations.sort_by_key(|creation| creation.span.completed);
    for creation in &creations {
        let record = creation.span.record;
        let marks = round.carry.marks.get(&creation.key.mailbox);
        let used = marks.is_some_and(|marks| u64::from(creation.key.uid) < marks.uid_next);
        if let Some(before) = named.insert(creation.key, record) {
            findings.add(3, format!("{} was assigned twice", creation.key), [before, record]);
        } else if used {
            findings.add(3, format!("{} was reused", creation.key), [record]);
        }
        if let Some(token) = &creation.token {
            tokens.insert(creation.key, token.clone());
        }
    }
    // An observation of a source may be recorded after its copy.
    let mut seen = Tokens::new();
    for one in &round.facts.seen {
        let body = one.body.as_ref().map(|body| &body.token).filter(|token| !token.is_empty());
        let Some(token) = body.or(one.token.as_ref()) else {
            continue;
        };
        match seen.insert(one.key, token.clone()) {
            Some(other) if other != *token => {
                findings.add(2, format!("{} is both {other} and {token}", one.key), [one.span.record]);
            }
            _ => {}
        }
    }
    for creation in &creations {
        let promised = match creation.origin {
            Origin::Append => creation.token.clone(),
            Origin::Copy(source) | Origin::Move(source) => tokens.get(&source).or(seen.get(&source)).cloned(),
        };
        let Some(promised) = promised else { continue };
        if let Some(other) = seen.get(&creation.key).filter(|other| **other != promised) {
            let why = format!("{} should be {promised} but is {other}", creation.key);
            findings.add(6, why, [creation.span.record]);
        }
        tokens.insert(creation.key, promised);
    }
    for (key, token) in seen {
        if let Some(known) = round.carry.live.get(&key).filter(|known| known.token != token) {
            findings.add(2, format!("{key} was {} and is now {token}", known.token), []);
        }
        tokens.entry(key).or_insert(token);
    }
    tokens
}

/// Invariant 1: UIDs ascend in commit order.
pub fn order(round: &CheckInput<'_>, findings: &mut Findings) {
    let mut timelines: BTreeMap<Mailbox, Timeline> = BTreeMap::new();
    for creation in &round.facts.creations {
        let timeline = timelines.entry(creation.key.mailbox).or_default();
        let span = creation.span;
        timeline.add(span.completed, u64::from(creation.key.uid), span.record);
    }
    timelines.values_mut().for_each(Timeline::settle);
    for creation in &round.facts.creations {
        let timeline = timelines.get(&creation.key.mailbox);
        let known = timeline.and_then(|timeline| timeline.before(creation.span.invoked));
        if let Some((uid, record)) = known.filter(|(uid, _)| *uid >= u64::from(creation.key.uid)) {
            let why = format!("{} was assigned after UID {uid}", creation.key);
            findings.add(1, why, [record, creation.span.record]);
        }
    }
}

/// Invariant 4: UIDNEXT exceeds all UIDs, never decreases, and increases only when a message is added.
pub fn next(round: &CheckInput<'_>, findings: &mut Findings) {
    let mut above: BTreeMap<Mailbox, Timeline> = BTreeMap::new();
    let facts = round.facts;
    let given = facts.creations.iter().map(|creation| (creation.key, creation.span));
    let seen = facts.seen.iter().map(|seen| (seen.key, seen.span));
    for (key, span) in given.chain(seen) {
        let next = u64::from(key.uid) + 1;
        above.entry(key.mailbox).or_default().add(span.completed, next, span.record);
    }
    for counters in &facts.counters {
        if let Some(next) = counters.uid_next {
            let timeline = above.entry(counters.mailbox).or_default();
            timeline.add(counters.span.completed, next, counters.span.record);
        }
    }
    above.values_mut().for_each(Timeline::settle);
    for counters in &facts.counters {
        let Some(next) = counters.uid_next else { continue };
        let before = above.get(&counters.mailbox).and_then(|timeline| timeline.before(counters.span.invoked));
        if let Some((known, record)) = before.filter(|(known, _)| *known > next) {
            let why = format!("UIDNEXT is {next}, but was known to be at least {known}");
            findings.add(4, why, [record, counters.span.record]);
        }
        let carried = round.carry.marks.get(&counters.mailbox).map_or(0, |marks| marks.uid_next);
        if next < carried {
            let why = format!("UIDNEXT decreased from {carried} to {next}");
            findings.add(4, why, [counters.span.record]);
        }
        if counters.dump {
            bounded(round, counters.mailbox, (next, counters.span.record), findings);
        }
    }
}

/// Checks that enough messages can have been added to explain UIDNEXT.
fn bounded(round: &CheckInput<'_>, mailbox: Mailbox, (next, record): (u64, usize), findings: &mut Findings) {
    let facts = round.facts;
    let begin = round.carry.marks.get(&mailbox).map_or(1, |marks| marks.uid_next);
    let given: BTreeSet<Key> =
        facts.creations.iter().map(|creation| creation.key).filter(|key| key.mailbox == mailbox).collect();
    let unnamed = facts.attempts.iter().filter(|((account, _), _)| *account == mailbox.account);
    let unnamed: usize = unnamed.map(|(_, attempts)| attempts.len()).sum();
    let open = facts
        .open_transfers
        .iter()
        .filter(|open| open.sources.iter().any(|source| source.mailbox.account == mailbox.account));
    let open: usize = open.map(|open| open.sources.len()).sum();
    let mut explained = begin + given.len() as u64;
    if round.may_skip_uids {
        // The server skips only up to a message that it adds.
        let known = given.iter().copied().chain(facts.seen.iter().map(|seen| seen.key));
        let highest = known.filter(|key| key.mailbox == mailbox).map(|key| u64::from(key.uid)).max();
        explained = explained.max(highest.map_or(0, |uid| uid + 1));
    }
    let most = explained + (unnamed + open) as u64;
    if next > most {
        findings.add(
            4,
            format!("UIDNEXT is {next}, but started at {begin} and can be at most {most}"),
            [record],
        );
    }
}

/// Returns the counters of the final dump.
pub fn marks(round: &CheckInput<'_>) -> BTreeMap<Mailbox, HighWaterMarks> {
    let mut marks: BTreeMap<Mailbox, HighWaterMarks> = BTreeMap::new();
    for counters in round.facts.counters.iter().filter(|counters| counters.dump) {
        let marks = marks.entry(counters.mailbox).or_default();
        marks.uid_next = marks.uid_next.max(counters.uid_next.unwrap_or_default());
        marks.highest = marks.highest.max(counters.highest.unwrap_or_default());
    }
    marks
}

type Known = BTreeMap<(String, Account, String), u32>;
type Ever = BTreeMap<(Account, String), BTreeSet<u32>>;

/// Invariants 3, 5 and 15: a mailbox keeps its UIDVALIDITY, even across RENAME, and a name never reuses one.
pub fn validities(round: &CheckInput<'_>, accounts: &mut Accounts, findings: &mut Findings) -> (Known, Ever) {
    let mut known = round.carry.known_names.clone();
    let mut ever = round.carry.validities.clone();
    let mut new: BTreeSet<(String, Account, String)> = BTreeSet::new();
    for (at, record) in round.records.iter().enumerate().filter(|(_, record)| !record.is_dump()) {
        let account = accounts.of(&record.account);
        let name_key = |name: &str| (record.process.clone(), account, name.to_owned());
        match &record.command {
            Command::Create { name } if record.may_have_effect() => {
                if record.outcome == Outcome::Ok {
                    new.insert(name_key(name));
                }
                known.remove(&name_key(name));
            }
            Command::Delete { name } if record.may_have_effect() => {
                known.remove(&name_key(name));
            }
            Command::Rename { from, to } if record.may_have_effect() => {
                let below = |(process, owner, name): &(String, Account, String)| {
                    *process == record.process && *owner == account && is_in(name, from)
                };
                let moved: Vec<_> = known.keys().filter(|key| below(key)).cloned().collect();
                for key in moved {
                    let validity = known.remove(&key).unwrap_or_default();
                    let name = format!("{to}{}", key.2.get(from.len()..).unwrap_or_default());
                    if record.outcome == Outcome::Ok {
                        known.insert(name_key(&name), validity);
                    }
                }
            }
            Command::Select { name, .. } | Command::Status { name } => {
                let Some(validity) = reported_validity(record) else {
                    continue;
                };
                let name_key = name_key(name);
                let past = ever.entry((account, name.clone())).or_default();
                match known.get(&name_key) {
                    Some(before) if *before != validity => {
                        let why = format!("UIDVALIDITY of {name} changed from {before} to {validity}");
                        findings.add(5, why, [at]);
                    }
                    None if new.remove(&name_key) && past.contains(&validity) => {
                        let why = format!("{name} was recreated with its old UIDVALIDITY {validity}");
                        findings.add(3, why, [at]);
                    }
                    _ => {}
                }
                past.insert(validity);
                known.insert(name_key, validity);
            }
            _ => {}
        }
    }
    (known, ever)
}

fn is_in(name: &str, tree: &str) -> bool {
    let rest = name.strip_prefix(tree);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns the UIDVALIDITY reported in a record's responses.
fn reported_validity(record: &crate::Record) -> Option<u32> {
    if record.outcome != Outcome::Ok {
        return None;
    }
    let lines = record.untagged.iter().rev().map(|response| Response::parse(&response.line));
    let mut words = lines.filter_map(|line| match line {
        Response::Code(name, words) if name == "UIDVALIDITY" => words.parse().ok(),
        Response::Status { items, .. } => {
            items.get("UIDVALIDITY").and_then(|value| u32::try_from(*value).ok())
        }
        _ => None,
    });
    words.next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{NONE, Sample};

    fn create(sample: &mut Sample, name: &str) {
        sample.run(Command::Create { name: name.to_owned() });
    }

    fn status(sample: &mut Sample, name: &str, items: &str) {
        let line = format!("STATUS {name} ({items})");
        sample.lines(Command::Status { name: name.to_owned() }, &[&line]);
    }

    #[test]
    fn uids_ascend() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 4);
        sample.append("INBOX", "a-2", 1, 5);
        assert_eq!(sample.verdict(), NONE);
        sample.append("INBOX", "a-3", 1, 3);
        assert_eq!(sample.verdict(), [1]);
    }

    #[test]
    fn uid_identifies_one_message() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 4);
        sample.dump("INBOX", 1, &[(4, "", "a-1")]);
        assert_eq!(sample.verdict(), NONE);
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.append("INBOX", "a-2", 1, 2);
        sample.dump("INBOX", 1, &[(1, "", "a-2"), (2, "", "a-1")]);
        assert_eq!(sample.verdict(), [6]);
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.append("INBOX", "a-2", 1, 1);
        assert!(sample.verdict().contains(&3));
    }

    #[test]
    fn uid_never_changes_its_message() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 4);
        sample.select("INBOX", 1, 1);
        let fetch = |token: &str| format!("1 FETCH (UID 4 BODY[HEADER.FIELDS (X-CHK)] \"#{token}/9/h\")");
        let all = || Command::Fetch { messages: crate::Messages::All, changed_since: None };
        sample.lines(all(), &[&fetch("a-1")]);
        assert_eq!(sample.verdict(), NONE);
        sample.lines(all(), &[&fetch("a-2")]);
        assert!(sample.verdict().contains(&2));
    }

    #[test]
    fn uidnext_exceeds_all_uids_and_never_decreases() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 4);
        status(&mut sample, "INBOX", "UIDVALIDITY 1 UIDNEXT 5");
        assert_eq!(sample.verdict(), NONE);
        status(&mut sample, "INBOX", "UIDVALIDITY 1 UIDNEXT 4");
        assert_eq!(sample.verdict(), [4]);
    }

    #[test]
    fn uidnext_does_not_increase_without_messages() {
        let mut sample = Sample::default();
        sample.client(crate::record::DUMP);
        status(&mut sample, "INBOX", "UIDVALIDITY 1 UIDNEXT 1");
        assert_eq!(sample.verdict(), NONE);
        status(&mut sample, "INBOX", "UIDVALIDITY 1 UIDNEXT 2");
        assert_eq!(sample.verdict(), [4]);
    }

    #[test]
    fn only_a_standalone_server_skips_uids_and_only_up_to_a_message() {
        for (next, of_standalone) in [(501, &[][..]), (502, &[4])] {
            let mut sample = Sample::default();
            sample.append("INBOX", "a-1", 1, 500);
            sample.dump("INBOX", 1, &[(500, "", "a-1")]);
            sample.client(crate::record::DUMP);
            status(&mut sample, "INBOX", &format!("UIDVALIDITY 1 UIDNEXT {next}"));
            assert_eq!(sample.verdict(), [4]);
            sample.is_standalone = true;
            assert_eq!(sample.verdict(), of_standalone);
        }
    }

    #[test]
    fn uidvalidity_survives_rename() {
        let mut sample = Sample::default();
        status(&mut sample, "Box", "UIDVALIDITY 1");
        sample.run(Command::Rename { from: "Box".to_owned(), to: "Other".to_owned() });
        status(&mut sample, "Other", "UIDVALIDITY 1");
        assert_eq!(sample.verdict(), NONE);
        status(&mut sample, "Other", "UIDVALIDITY 2");
        assert_eq!(sample.verdict(), [5]);
    }

    #[test]
    fn recreated_mailbox_has_new_uidvalidity() {
        let recreated = |validity: u32| {
            let mut sample = Sample::default();
            create(&mut sample, "Box");
            status(&mut sample, "Box", "UIDVALIDITY 7");
            sample.run(Command::Delete { name: "Box".to_owned() });
            create(&mut sample, "Box");
            status(&mut sample, "Box", &format!("UIDVALIDITY {validity}"));
            sample.verdict()
        };
        assert_eq!(recreated(8), NONE);
        assert_eq!(recreated(7), [3]);
    }
}
