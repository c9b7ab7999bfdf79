//! Invariants 21 and 22: a client that resynchronises its cache ends up with the server's state (RFC 7162 §3.2).

use crate::check::CheckInput;
use crate::names::Key;
use crate::replay::MISSING;
use crate::report::Findings;

/// Compares resynchronised caches with full fetches. An expunged message that is still cached was either never reported
/// (21), or was expunged before the server announced a HIGHESTMODSEQ that should have covered it (22).
pub fn rebuilt(round: &CheckInput<'_>, findings: &mut Findings) {
    for resynced in &round.facts.resynced {
        if resynced.why != MISSING {
            findings.add(21, format!("{}: {}", resynced.key, resynced.why), [resynced.record]);
            continue;
        }
        // It may have been expunged after the client reconnected.
        if may_end_after(round, resynced.key, resynced.began) {
            continue;
        }
        let reported = round.facts.gone.get(&resynced.key).map(|(at, _)| *at);
        let covered = reported.is_some_and(|at| at <= resynced.claimed);
        let invariant = if covered { 22 } else { 21 };
        findings.add(invariant, format!("{}: {}", resynced.key, resynced.why), [resynced.record]);
    }
}

fn may_end_after(round: &CheckInput<'_>, key: Key, time: u64) -> bool {
    let mut removals = round.facts.removals_of(round.carry, key);
    let reported = round.facts.gone.get(&key).is_some_and(|(at, _)| *at < time);
    !reported && removals.any(|removal| removal.span.completed >= time)
}

#[cfg(test)]
mod tests {
    use crate::record::{Command, FlagChange, Messages};
    use crate::samples::{NONE, Sample, known};

    const FULL: [&str; 2] = ["1 FETCH (UID 1 FLAGS () MODSEQ (3))", "2 FETCH (UID 2 FLAGS () MODSEQ (4))"];

    fn all() -> Command {
        Command::Fetch { messages: Messages::All, changed_since: None }
    }

    /// One client caches two messages and disconnects; another expunges the second meanwhile.
    fn sample() -> Sample {
        let mut sample = Sample::default();
        sample.select("INBOX", 1, 2);
        sample.lines(all(), &FULL);
        sample.client("w2").select("INBOX", 1, 2);
        sample.lines(all(), &FULL);
        sample.store(2, FlagChange::Add, "\\Deleted");
        sample.lines(Command::Expunge { uids: Some(vec![2]) }, &["2 EXPUNGE"]);
        sample.client("w1").reconnect();
        sample
    }

    fn back(sample: &mut Sample, exists: &str, reported: &[&str], full: &[&str]) {
        let select = Command::Select { name: "INBOX".to_owned(), read_only: false, resync: known(4) };
        let codes = [exists, "OK [UIDVALIDITY 1] is", "OK [HIGHESTMODSEQ 6] is"];
        sample.lines(select, &[&codes, reported].concat());
        sample.lines(all(), full);
    }

    #[test]
    fn resync_reports_expunged_messages() {
        let mut complete = sample();
        back(&mut complete, "1 EXISTS", &["VANISHED (EARLIER) 2"], &FULL[..1]);
        assert_eq!(complete.verdict(), NONE);
        let mut omitted = sample();
        back(&mut omitted, "1 EXISTS", &[], &FULL[..1]);
        assert_eq!(omitted.verdict(), [21]);
    }

    #[test]
    fn resync_reports_changed_flags() {
        let changed = "1 FETCH (UID 1 FLAGS ($Work) MODSEQ (6))";
        let come = |reported: &[&str]| {
            let mut sample = sample();
            let reported = [reported, &["VANISHED (EARLIER) 2"]].concat();
            sample.session_before().client("w2").store(1, FlagChange::Add, "$Work");
            back(sample.client("w1").reconnect(), "1 EXISTS", &reported, &[changed]);
            sample.verdict()
        };
        assert_eq!(come(&[changed]), NONE);
        assert_eq!(come(&[]), [21]);
    }

    #[test]
    fn silent_store_needs_no_resync() {
        let mut sample = sample();
        let silently = Command::Store {
            messages: Messages::Uids(vec![1]),
            change: FlagChange::Add,
            flags: vec!["\\Flagged".to_owned()],
            unchanged_since: None,
        };
        sample.session_before().lines(silently, &["1 FETCH (UID 1 MODSEQ (6))"]);
        let flagged = "1 FETCH (UID 1 FLAGS (\\Flagged) MODSEQ (6))";
        back(sample.reconnect(), "1 EXISTS", &["VANISHED (EARLIER) 2"], &[flagged]);
        assert_eq!(sample.verdict(), NONE);
    }

    #[test]
    fn full_fetch_drops_expunged_messages_from_cache() {
        let mut sample = sample();
        // Without QRESYNC parameters, the server does not report what was expunged meanwhile.
        sample.select("INBOX", 1, 1);
        sample.lines(all(), &FULL[..1]);
        sample.reconnect();
        back(&mut sample, "1 EXISTS", &[], &FULL[..1]);
        assert_eq!(sample.verdict(), NONE);
    }

    #[test]
    fn highestmodseq_does_not_cover_unreported_expunges() {
        let mut sample = sample();
        // The second message was already expunged when the server announced that the client was in sync up to 6.
        sample.session_before().lines(Command::Noop, &["OK [HIGHESTMODSEQ 6] is"]);
        sample.reconnect();
        back(&mut sample, "1 EXISTS", &[], &FULL[..1]);
        assert_eq!(sample.verdict(), [22]);
    }
}
