//! Invariants 30 and 36: notifications are timely, write latency is bounded, and a session survives as long as its
//! proxy does. Invariant 0 marks an inconclusive run: too many commands went unanswered, or too few ran.

use std::collections::BTreeMap;

use crate::check::CheckInput;
use crate::facts::{Span, Watch};
use crate::record::{Command, FaultKind, Outcome, Record};
use crate::report::{Findings, Report};

fn faults<'a>(round: &'a CheckInput<'_>) -> impl Iterator<Item = (&'a Record, FaultKind, &'a str)> + 'a {
    round.records.iter().filter_map(|record| match &record.command {
        Command::Fault { kind, target } => Some((record, *kind, target.as_str())),
        _ => None,
    })
}

/// Invariant 36: a connection is lost only with its proxy.
pub fn dropped(round: &CheckInput<'_>, findings: &mut Findings, report: &mut Report) {
    let begin = round.records.first().map_or(0, |record| record.t_invoke);
    let ends = faults(round).filter(|(_, kind, _)| !matches!(kind, FaultKind::Stop));
    let ends: Vec<(&Record, &str)> = ends.map(|(fault, _, target)| (fault, target)).collect();
    let mut used: BTreeMap<(&str, u32), u64> = BTreeMap::new();
    for (at, record) in round.records.iter().enumerate() {
        let session = (record.process.as_str(), record.session);
        if record.outcome != Outcome::Unknown {
            used.insert(session, record.t_complete);
            continue;
        }
        // Pipelined commands are lost together. A connection from an earlier round was alive when this one began.
        let since = *used.entry(session).or_insert(match record.command {
            Command::Login | Command::Deliver { .. } => record.t_invoke,
            _ => begin,
        });
        let died = ends.iter().any(|(fault, target)| {
            *target == record.via_proxy && fault.t_invoke <= record.t_complete && fault.t_complete >= since
        });
        if !died {
            report.dropped += 1;
            let why = format!("a connection to {} was lost although the proxy stayed up", record.via_proxy);
            findings.add(36, why, [at]);
        }
    }
}

/// Invariant 30: IDLE reports every new message in time.
pub fn notifications(round: &CheckInput<'_>, findings: &mut Findings) {
    for watch in &round.facts.watches {
        for creation in &round.facts.creations {
            let span = creation.span;
            let inside = creation.key.mailbox == watch.mailbox && span.invoked >= watch.span.invoked;
            let own = round.records.get(span.record).is_some_and(|record| record.process == watch.process);
            if !inside || own || span.completed > watch.span.completed {
                continue;
            }
            let deadline = deadline(round, watch, span);
            // A message that is removed in the meantime need not be reported.
            let removed = round.facts.removable(round.carry, creation.key, deadline);
            let notified = watch.notified_at.iter().any(|at| (span.invoked..=deadline).contains(at));
            if deadline <= watch.span.completed && !removed && !notified {
                let why = format!("IDLE did not report {} in time", creation.key);
                findings.add(30, why, [span.record, watch.span.record]);
            }
        }
    }
}

/// Returns the deadline for a notification.
fn deadline(round: &CheckInput<'_>, watch: &Watch, span: Span) -> u64 {
    let bounds = round.bounds;
    let plain = span.completed.saturating_add(bounds.push);
    let met = faults(round).map(|(fault, ..)| fault);
    let met = met
        .filter(|fault| fault.t_invoke <= plain && fault.t_complete >= watch.span.invoked.max(span.invoked));
    let healed = met.map(|fault| fault.t_complete.saturating_add(bounds.push_after_heal)).max();
    plain.max(healed.unwrap_or_default())
}

/// Invariant 36: write latency is bounded. Also checks that the run is conclusive.
pub fn writable(round: &CheckInput<'_>, report: &Report, findings: &mut Findings) {
    for (at, record) in round.records.iter().enumerate() {
        let took = record.t_complete.saturating_sub(record.t_invoke);
        let over = record.command.is_write() && record.outcome == Outcome::Ok && took > round.bounds.stall;
        let excused = || {
            faults(round).any(|(fault, kind, target)| {
                let overlaps = fault.t_invoke <= record.t_complete && fault.t_complete >= record.t_invoke;
                // A paused or stopped proxy responds only once it is back.
                overlaps
                    && (target == record.via_proxy
                        || (kind == FaultKind::Stall && took <= round.bounds.hung_disk))
            })
        };
        if over && !excused() {
            findings.add(36, format!("a write took {} ms", took / 1000), [at]);
        }
    }
    let unknown = report.ended(Outcome::Unknown);
    if unknown * 100 > report.operations * round.bounds.unknown_percent_max {
        let why = format!("{unknown} of {} commands were not answered", report.operations);
        findings.add(0, why, []);
    }
    let least = report.fault_commands_min;
    if least.is_some_and(|least| least < round.bounds.fault_commands_min) {
        let why = format!("one fault overlapped only {least:?} acknowledged commands");
        findings.add(0, why, []);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::UntaggedResponse;
    use crate::samples::{NONE, Sample};

    #[test]
    fn connection_is_lost_only_with_its_proxy() {
        let lost = |target: &str| {
            let mut sample = Sample::default();
            sample.fault(FaultKind::Kill, target, 100);
            sample.run(Command::Noop).outcome = Outcome::Unknown;
            sample.verdict()
        };
        assert_eq!(lost("proxy-1"), NONE);
        assert_eq!(lost("proxy-2"), [36]);
        assert_eq!(lost("storage-1"), [36]);
    }

    #[test]
    fn loss_of_unused_connection_may_be_detected_late() {
        let lost = |used: bool, command: Command| {
            let mut sample = Sample::default();
            if used {
                sample.run(Command::Noop);
            }
            sample.fault(FaultKind::Kill, "proxy-1", 10);
            if used {
                sample.wait(100).run(Command::Noop);
            }
            sample.wait(100).run(command).outcome = Outcome::Unknown;
            sample.run(Command::Noop).outcome = Outcome::Unknown;
            sample.verdict()
        };
        assert_eq!(lost(false, Command::Noop), NONE);
        assert_eq!(lost(true, Command::Noop), [36]);
        assert_eq!(lost(false, Command::Login), [36]);
    }

    #[test]
    fn idle_notifies_in_time() {
        let notified = |at: Option<u64>| {
            let mut sample = Sample::default();
            sample.client("w2").select("INBOX", 1, 0);
            sample.run(Command::Idle).t_complete = 1_000;
            let notified = at.map(|at| UntaggedResponse { at, line: "1 EXISTS".to_owned() });
            sample.records.last_mut().unwrap().untagged.extend(notified);
            sample.client("w1").append("INBOX", "a-1", 1, 1);
            sample.verdict()
        };
        assert_eq!(notified(Some(60)), NONE);
        assert_eq!(notified(Some(900)), [30]);
        assert_eq!(notified(None), [30]);
    }

    #[test]
    fn write_latency_is_bounded() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1).t_complete = 900;
        assert_eq!(sample.verdict(), NONE);
        sample.append("INBOX", "a-2", 1, 2).t_complete = 9_000;
        assert_eq!(sample.verdict(), [36]);
        sample.fault(FaultKind::Stop, "proxy-1", 100);
        assert_eq!(sample.verdict(), NONE);
    }

    #[test]
    fn hung_disk_has_its_own_bound() {
        let verdict = |kind, completed| {
            let mut sample = Sample::default();
            sample.append("INBOX", "a-1", 1, 1).t_complete = completed;
            sample.fault(kind, "storage-1", 100);
            sample.verdict()
        };
        assert_eq!(verdict(FaultKind::Stall, 2_900), NONE);
        assert_eq!(verdict(FaultKind::Stall, 3_500), [36]);
        assert_eq!(verdict(FaultKind::Kill, 2_900), [36]);
    }

    #[test]
    fn inconclusive_run_fails() {
        let mut sample = Sample::default();
        sample.fault(FaultKind::Kill, "storage-1", 10);
        let mut checker = crate::Checker::default();
        let found = checker.round(&sample.records).violations;
        assert!(found.iter().any(|violation| violation.invariant == 0), "{found:?}");
    }
}
