//! Invariants 7 to 11 and 35: an acknowledged message is stored exactly once, intact, and in the right account.

use std::collections::{BTreeMap, BTreeSet};

use super::Tokens;
use crate::carry::LiveMessage;
use crate::check::CheckInput;
use crate::facts::Observation;
use crate::names::{Account, Accounts, Key};
use crate::report::Findings;

/// Returns the messages of the final dump, or `None` if there was none.
fn last_messages(round: &CheckInput<'_>) -> Option<BTreeSet<Key>> {
    let mut views = round.facts.views.iter().filter(|view| view.dump).peekable();
    views.peek()?;
    // The dump queried every proxy; the last response per mailbox wins.
    let by_mailbox: BTreeMap<_, _> = views.map(|view| (view.mailbox, &view.uids)).collect();
    let keys = by_mailbox.iter().flat_map(|(mailbox, uids)| uids.iter().map(|uid| mailbox.key(*uid)));
    Some(keys.collect())
}

/// Invariants 7 to 10: no acknowledged message is lost, and none is stored more often than it was sent.
pub fn counts(round: &CheckInput<'_>, tokens: &Tokens, findings: &mut Findings) {
    let Some(there) = last_messages(round) else { return };
    let facts = round.facts;
    let lost = |key: Key| !there.contains(&key) && facts.removals_of(round.carry, key).next().is_none();
    let mut accounted: BTreeSet<Key> = round.carry.live.keys().copied().collect();
    for creation in &facts.creations {
        accounted.insert(creation.key);
        if lost(creation.key) {
            let why = format!("{} was acknowledged and never removed, but is missing", creation.key);
            findings.add(7, why, [creation.span.record]);
        }
    }
    for key in round.carry.live.keys().filter(|key| lost(**key)) {
        findings.add(
            7,
            format!("{key} existed in the previous round and was never removed, but is missing"),
            [],
        );
    }
    let seen = facts.seen.iter().map(|seen| seen.key);
    let unnamed: BTreeSet<Key> = there.iter().copied().chain(seen).collect();
    let mut extra: BTreeMap<(Account, &str), Vec<Key>> = BTreeMap::new();
    for key in unnamed.difference(&accounted) {
        if let Some(token) = tokens.get(key) {
            extra.entry((key.mailbox.account, token)).or_default().push(*key);
        }
    }
    for ((_, token), keys) in &extra {
        for key in keys.iter().filter(|key| lost(**key)) {
            findings.add(7, format!("{token} was seen as {key} and never removed, but is missing"), []);
        }
    }
    copies(round, tokens, &extra, findings);
}

/// Compares the copies that no response reported with the attempts that may have created them.
fn copies(
    round: &CheckInput<'_>,
    tokens: &Tokens,
    extra: &BTreeMap<(Account, &str), Vec<Key>>,
    findings: &mut Findings,
) {
    let facts = round.facts;
    let mut transfers: BTreeMap<(Account, &str), usize> = BTreeMap::new();
    for source in facts.open_transfers.iter().flat_map(|open| &open.sources) {
        if let Some(token) = tokens.get(source) {
            *transfers.entry((source.mailbox.account, token)).or_default() += 1;
        }
    }
    for ((account, token), keys) in extra {
        let attempts = facts.attempts.get(&(*account, (*token).to_owned()));
        let possible =
            attempts.map_or(0, Vec::len) + transfers.get(&(*account, *token)).copied().unwrap_or(0);
        if keys.len() > possible {
            let refused = facts.refused.contains(*token)
                || facts
                    .refused_sources
                    .iter()
                    .any(|key| tokens.get(key).map(String::as_str) == Some(*token));
            let shown: Vec<String> = keys.iter().map(ToString::to_string).collect();
            let why = format!(
                "{token} has {} more copies than were sent: {}",
                keys.len() - possible,
                shown.join(", ")
            );
            let records = attempts.into_iter().flatten().map(|attempt| attempt.span.record);
            findings.add(if refused { 9 } else { 8 }, why, records);
        }
    }
    for ((account, token), attempts) in &facts.attempts {
        let promised = attempts.iter().filter(|attempt| attempt.certain);
        let found = extra.get(&(*account, token.as_str())).map_or(0, Vec::len);
        if found < promised.clone().count() {
            let why =
                format!("{token} was accepted {} times but has {found} copies", promised.clone().count());
            findings.add(7, why, promised.map(|attempt| attempt.span.record));
        }
    }
}

/// Invariants 2 and 11: every fetch of a message returns the same, complete content.
pub fn contents(round: &CheckInput<'_>, findings: &mut Findings) {
    let mut dates: BTreeMap<Key, &str> = BTreeMap::new();
    for seen in &round.facts.seen {
        if let Some(date) = &seen.date {
            let known = *dates.entry(seen.key).or_insert(date);
            let carried = round.carry.live.get(&seen.key).and_then(|live| live.date.as_deref());
            if known != date || carried.is_some_and(|carried| carried != date) {
                findings.add(2, format!("INTERNALDATE of {} changed", seen.key), [seen.span.record]);
            }
        }
        if let Some(why) = wrong_body(round, seen) {
            findings.add(11, format!("{}: {why}", seen.key), [seen.span.record]);
        }
    }
}

fn wrong_body(round: &CheckInput<'_>, seen: &Observation) -> Option<String> {
    let body = seen.body.as_ref()?;
    if body.token.is_empty() {
        return Some("the body is empty, NIL or has no token".to_owned());
    }
    if seen.size.is_some_and(|size| size != body.size) {
        return Some(format!("RFC822.SIZE differs from the body's {} bytes", body.size));
    }
    let sent = round.facts.contents.get(&body.token);
    let carried = round.carry.live.get(&seen.key).map(|live| (live.size, live.hash.clone()));
    let (size, hash) = sent.cloned().or(carried)?;
    // Delivery prepends trace fields, so the sender does not know the stored size.
    let expected = (size == 0 || size == body.size) && hash == body.hash;
    (!expected)
        .then(|| format!("{} bytes instead of {size}, hash {} instead of {hash}", body.size, body.hash))
}

/// Invariant 35: a message is visible only to the accounts that it was sent to.
pub fn owners(round: &CheckInput<'_>, accounts: &mut Accounts, findings: &mut Findings) {
    let mut carried: BTreeSet<(Account, &str)> = BTreeSet::new();
    carried.extend(round.carry.live.iter().map(|(key, live)| (key.mailbox.account, live.token.as_str())));
    for seen in &round.facts.seen {
        let body = seen.body.as_ref().map(|body| body.token.as_str()).filter(|token| !token.is_empty());
        let Some(token) = body.or(seen.token.as_deref()) else {
            continue;
        };
        let record = round.records.get(seen.span.record);
        let Some(account) = record.map(|record| accounts.of(&record.account)) else {
            continue;
        };
        let sent = round.facts.owners.get(token).is_some_and(|owners| owners.contains(&account));
        if !sent && !carried.contains(&(account, token)) {
            findings.add(
                35,
                format!("{token} was fetched by an account that it was not sent to"),
                [seen.span.record],
            );
        }
    }
}

/// Returns the existing messages, for the next round.
pub fn live(round: &CheckInput<'_>, tokens: &Tokens) -> BTreeMap<Key, LiveMessage> {
    let there = last_messages(round).unwrap_or_default();
    let mut live: BTreeMap<Key, LiveMessage> = BTreeMap::new();
    for seen in round.facts.seen.iter().filter(|seen| seen.dump && there.contains(&seen.key)) {
        let one = live.entry(seen.key).or_default();
        if let Some(body) = &seen.body {
            (one.size, one.hash) = (body.size, body.hash.clone());
        }
        one.token = tokens.get(&seen.key).cloned().unwrap_or_default();
        one.flags = seen.flags.clone().unwrap_or_default();
        one.modseq = seen.modseq.unwrap_or_default();
        one.date = seen.date.clone().or(one.date.take());
        one.email_id = seen.email_id.clone().or(one.email_id.take());
    }
    live
}

#[cfg(test)]
mod tests {
    use crate::record::{Command, FlagChange, Outcome};
    use crate::samples::{NONE, Sample};

    #[test]
    fn acknowledged_message_is_not_lost() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        let mut lost = sample.records.len();
        sample.dump("INBOX", 1, &[(1, "", "a-1")]);
        assert_eq!(sample.verdict(), NONE);
        sample.records.truncate(std::mem::take(&mut lost));
        sample.dump("INBOX", 1, &[]);
        assert!(sample.verdict().contains(&7));
    }

    #[test]
    fn removed_message_may_be_missing() {
        let removed = |flag: &str| {
            let mut sample = Sample::default();
            sample.append("INBOX", "a-1", 1, 1);
            sample.select("INBOX", 1, 1);
            sample.fetch_all(&[(1, "")]);
            sample.store(1, FlagChange::Add, flag);
            sample.lines(Command::Expunge { uids: Some(vec![1]) }, &["1 EXPUNGE"]);
            sample.dump("INBOX", 1, &[]);
            sample.verdict()
        };
        assert_eq!(removed("\\Deleted"), NONE);
        assert!(removed("\\Seen").contains(&7), "it was not flagged as deleted");
    }

    #[test]
    fn unanswered_append_is_stored_at_most_once() {
        let copies = |messages: &[(u32, &str, &str)]| {
            let mut sample = Sample::default();
            let record = sample.append("INBOX", "a-1", 1, 1);
            (record.outcome, record.resp_code) = (Outcome::Unknown, None);
            sample.dump("INBOX", 1, messages);
            sample.verdict().into_iter().filter(|number| *number != 36).collect::<Vec<_>>()
        };
        assert_eq!(copies(&[]), NONE);
        assert_eq!(copies(&[(1, "", "a-1")]), NONE);
        assert_eq!(copies(&[(1, "", "a-1"), (2, "", "a-1")]), [8]);
    }

    #[test]
    fn rejected_append_stores_nothing() {
        let mut sample = Sample::default();
        let record = sample.append("INBOX", "a-1", 1, 1);
        (record.outcome, record.resp_code) = (Outcome::No, Some("OVERQUOTA".to_owned()));
        sample.dump("INBOX", 1, &[]);
        assert_eq!(sample.verdict(), NONE);
        sample.dump("INBOX", 1, &[(1, "", "a-1")]);
        assert!(sample.verdict().contains(&9));
    }

    #[test]
    fn each_recipient_gets_its_accepted_delivery() {
        let delivered = |to_b: &[(u32, &str, &str)]| {
            let mut sample = Sample::default();
            for account in ["a", "b"] {
                sample.account(account).run(Command::Deliver {
                    token: "m-1".to_owned(),
                    hash: "h".to_owned(),
                    size: 9,
                });
            }
            sample.account("a").dump("INBOX", 1, &[(1, "", "m-1")]);
            sample.account("b").dump("INBOX", 1, to_b);
            sample.verdict()
        };
        assert_eq!(delivered(&[(1, "", "m-1")]), NONE);
        assert_eq!(delivered(&[]), [7]);
        assert!(delivered(&[(1, "", "m-1"), (2, "", "m-1")]).contains(&8));
    }

    #[test]
    fn bodies_are_intact() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.select("INBOX", 1, 1);
        let fetch = |body: &str| format!("1 FETCH (UID 1 RFC822.SIZE 9 BODY[] {body})");
        let all = || Command::Fetch { messages: crate::Messages::All, changed_since: None };
        sample.lines(all(), &[&fetch("\"#a-1/9/h\"")]);
        assert_eq!(sample.verdict(), NONE);
        for body in ["NIL", "\"\"", "\"#a-1/9/x\"", "\"#a-1/8/h\""] {
            let mut broken = Sample::default();
            broken.records.clone_from(&sample.records);
            broken.wait(100).lines(all(), &[&fetch(body)]);
            assert_eq!(broken.verdict(), [11], "{body}");
        }
    }

    #[test]
    fn accounts_cannot_read_each_others_mail() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.dump("INBOX", 1, &[(1, "", "a-1")]);
        assert_eq!(sample.verdict(), NONE);
        sample.account("b").dump("INBOX", 2, &[(1, "", "a-1")]);
        assert!(sample.verdict().contains(&35));
    }
}
