//! Replays the untagged responses of a record.

use super::Step;
use super::changes::copied_uids;
use super::session::{Client, Selected, ViewSnapshot};
use crate::facts::{Facts, Observation, Searched, Span};
use crate::numbers::{Numbers, index_of_uid};
use crate::record::{Command, Messages, UntaggedResponse};
use crate::report::Findings;
use crate::response::{Fetched, Response};

impl Client {
    /// Applies all untagged responses in order.
    pub(super) fn apply_responses(
        &mut self,
        step: Step<'_>,
        before: &ViewSnapshot,
        facts: &mut Facts,
        findings: &mut Findings,
    ) {
        let select = matches!(step.record.command, Command::Select { .. });
        // Responses before CLOSED belong to the previously selected mailbox.
        let closed = |untagged_line: &UntaggedResponse| untagged_line.line.starts_with("OK [CLOSED]");
        let left = step.record.untagged.iter().position(closed).filter(|_| select);
        let moves = matches!(step.record.command, Command::Move { .. });
        let moved = copied_uids(step).filter(|_| moves).map(|(_, from, _)| from);
        let mut copied = false;
        for untagged_line in step.record.untagged.iter().skip(left.map_or(0, |at| at + 1)) {
            let response = Response::parse(&untagged_line.line);
            if matches!(&response, Response::Code(name, _) if name == "COPYUID") {
                copied = true;
            }
            let Some(selected) = &mut self.selected else {
                continue;
            };
            check_expunge_timing(step, &response, findings);
            if !copied && removes(selected, &response, moved.as_ref()) {
                findings.add(13, "MOVE announces a removal before COPYUID", [step.at]);
            }
            match response {
                Response::Exists(count) => exists(selected, count, step, findings),
                Response::Expunge(number) => {
                    expunge(selected, number, (step, untagged_line.at), facts, findings)
                }
                // VANISHED (EARLIER) messages were never in this session's numbering.
                Response::Vanished { earlier: false, uids } => {
                    for uid in uids.iter().take(100_000) {
                        vanish(selected, uid, (step, untagged_line.at), facts, findings);
                    }
                }
                Response::Fetch(fetched) => {
                    if let Some(seen) = number(selected, &fetched, step, findings) {
                        record_fetch(selected, (&fetched, seen), (step, untagged_line.at), before, facts);
                    }
                }
                Response::Code(name, words) => code(selected, &name, &words),
                Response::Search(found) => searched(&found, step, before, facts),
                _ => {}
            }
            self.update_cache(untagged_line);
        }
    }
}

/// Checks whether an expunge may be announced now (RFC 9051 §7.5.1).
fn check_expunge_timing(step: Step<'_>, response: &Response, findings: &mut Findings) {
    if !matches!(response, Response::Expunge(_) | Response::Vanished { earlier: false, .. }) {
        return;
    }
    let by_number = |messages: &Messages| matches!(messages, Messages::Numbers(_));
    let forbidden = match &step.record.command {
        Command::Fetch { messages, .. } | Command::Store { messages, .. } => by_number(messages),
        Command::Silence => true,
        _ => false,
    };
    if forbidden {
        let why = "EXPUNGE or VANISHED during FETCH or STORE by sequence number, or while no command is in \
             progress";
        findings.add(24, why, [step.at]);
    }
}

/// Returns whether a response expunges one of these messages (RFC 6851 §4.3).
fn removes(selected: &Selected, response: &Response, messages: Option<&Numbers>) -> bool {
    let Some(messages) = messages else { return false };
    match response {
        Response::Expunge(number) => {
            let index = usize::try_from(*number).unwrap_or_default().wrapping_sub(1);
            let uid = selected.uids.get(index).copied().flatten();
            uid.is_some_and(|uid| messages.contains(uid))
        }
        Response::Vanished { uids, .. } => uids.iter().take(100_000).any(|uid| messages.contains(uid)),
        _ => false,
    }
}

fn exists(selected: &mut Selected, count: u32, step: Step<'_>, findings: &mut Findings) {
    let count = usize::try_from(count).unwrap_or(usize::MAX).min(1_000_000);
    if count < selected.uids.len() {
        let why = format!("EXISTS decreased from {} to {count}", selected.uids.len());
        findings.add(23, why, [step.at]);
    }
    selected.uids.resize(count, None);
}

fn expunge(
    selected: &mut Selected,
    number: u32,
    (step, at): (Step<'_>, u64),
    facts: &mut Facts,
    findings: &mut Findings,
) {
    let index = usize::try_from(number).ok().and_then(|number| number.checked_sub(1));
    let Some(index) = index.filter(|index| *index < selected.uids.len()) else {
        let why = format!("{number} EXPUNGE while there are {} messages", selected.uids.len());
        findings.add(23, why, [step.at]);
        return;
    };
    if let Some(key) = selected.uids.remove(index).and_then(|uid| selected.key(uid)) {
        facts.gone_at(key, at, step.at);
    }
}

fn vanish(
    selected: &mut Selected,
    uid: u32,
    (step, at): (Step<'_>, u64),
    facts: &mut Facts,
    findings: &mut Findings,
) {
    match index_of_uid(&selected.uids, uid) {
        Some(index) => {
            selected.uids.remove(index);
        }
        None => {
            let why = format!("VANISHED for UID {uid}, which is not in the session's view");
            findings.add(25, why, [step.at]);
        }
    }
    if let Some(key) = selected.key(uid) {
        facts.gone_at(key, at, step.at);
    }
}

/// Resolves the UID of a FETCH response and checks its sequence number.
fn number(
    selected: &mut Selected,
    fetched: &Fetched,
    step: Step<'_>,
    findings: &mut Findings,
) -> Option<u32> {
    let index = usize::try_from(fetched.number).ok()?.checked_sub(1)?;
    let Some(known) = selected.uids.get(index).copied() else {
        let why = format!("FETCH of {} while there are {} messages", fetched.number, selected.uids.len());
        findings.add(23, why, [step.at]);
        return None;
    };
    let Some(uid) = fetched.uid else { return known };
    if let Some(known) = known.filter(|known| *known != uid) {
        let why = format!("sequence number {} was UID {known} and is now UID {uid}", fetched.number);
        findings.add(23, why, [step.at]);
        return None;
    }
    let below = selected.uids.iter().take(index).rev().flatten().next();
    let above = selected.uids.iter().skip(index + 1).flatten().next();
    if below.is_some_and(|below| *below >= uid) || above.is_some_and(|above| *above <= uid) {
        let why =
            format!("sequence number {} has UID {uid}, between {below:?} and {above:?}", fetched.number);
        findings.add(1, why, [step.at]);
    }
    if let Some(slot) = selected.uids.get_mut(index) {
        *slot = Some(uid);
    }
    Some(uid)
}

/// Records the attributes in a FETCH response.
fn record_fetch(
    selected: &Selected,
    (fetched, uid): (&Fetched, u32),
    (step, at): (Step<'_>, u64),
    before: &ViewSnapshot,
    facts: &mut Facts,
) {
    let Some(key) = selected.key(uid) else { return };
    let asked = match &step.record.command {
        Command::Fetch { messages, .. } => {
            matches!(messages, Messages::All) || before.keys(messages).contains(&key)
        }
        _ => false,
    };
    if fetched.recent && selected.read_write {
        let session = (step.record.process.clone(), step.record.session);
        facts.recent.entry(key).or_default().insert(session);
    }
    facts.seen.push(Observation {
        key,
        flags: fetched.flags.clone(),
        modseq: fetched.modseq,
        date: fetched.date.clone(),
        email_id: fetched.email_id.clone(),
        size: fetched.size,
        body: fetched.body.clone(),
        token: fetched.token.clone(),
        asked,
        dump: step.record.is_dump(),
        after: step.after,
        span: Span { completed: at, ..step.answered() },
    });
}

fn code(selected: &mut Selected, name: &str, words: &str) {
    match name {
        "UIDVALIDITY" => selected.validity = words.parse().ok(),
        "HIGHESTMODSEQ" => selected.highest = words.parse().ok(),
        _ => {}
    }
}

fn searched(
    found: &std::collections::BTreeSet<u32>,
    step: Step<'_>,
    before: &ViewSnapshot,
    facts: &mut Facts,
) {
    let Command::Search { flag } = &step.record.command else {
        return;
    };
    for key in before.keys(&Messages::All) {
        facts.searched.push(Searched {
            key,
            flag: flag.clone(),
            found: found.contains(&key.uid),
            span: step.answered(),
        });
    }
}
