//! What the clients of one overload have seen.

use std::time::{Duration, Instant};

use super::Phases;
use super::crowd::{NO_SOCKET, STRANDED, Visit};
use crate::figures::checks::Report;
use crate::figures::checks::client::TIMED_OUT;
use crate::figures::percentile;

/// Service is normal while every new check succeeds at its first attempt within this time.
pub(super) const NORMAL: Duration = Duration::from_secs(2);
/// The last phase must end with this much normal service to count as a recovery.
const NORMAL_PERIOD_MIN: Duration = Duration::from_secs(5);
const TIMELINE_STEP: Duration = Duration::from_secs(10);
/// A generator that starts a client later than this has not offered the load.
const LATENESS_MAX: Duration = Duration::from_secs(1);

/// Says so if the generator, and not the server, has limited the load.
pub(super) fn generator(visits: &[Visit], report: Report<'_>) {
    let lateness = visits.iter().map(|visit| visit.lateness).max().unwrap_or_default();
    let attempts = visits.iter().flat_map(|visit| &visit.attempts);
    let unsent = attempts
        .filter(|attempt| attempt.outcome.as_ref().is_err_and(|failure| failure == NO_SOCKET))
        .count();
    if lateness > LATENESS_MAX || unsent > 0 {
        report.text(&format!(
            "THE GENERATOR COULD NOT KEEP UP: it was up to {lateness:.1?} late, and had no socket for {unsent} attempts. \
             Lower --millicores or --seconds, or raise the limit of open files."
        ));
    }
}

pub(super) fn service(visits: &[Visit], capacity: f64, phases: Phases, report: Report<'_>) {
    let Phases { start, fall, end } = phases;
    let percent = |from: Instant, to: Instant| {
        let attempts = visits.iter().flat_map(|visit| &visit.attempts);
        let served =
            attempts.filter(|attempt| attempt.outcome.is_ok() && (from..to).contains(&attempt.ended));
        format!("{:.0}", served.count() as f64 / (to - from).as_secs_f64() / capacity * 100.0)
    };
    // In the first half, queues are still filling and few clients have retried.
    report.figure(
        "goodput in the second half of the overload, share of capacity",
        percent(start + (fall - start) / 2, fall) + " %",
        "80 % at three times, 70 % at ten",
    );
    for (name, from, to) in [("overload", start, fall), ("low load", fall, end)] {
        let steps = (0..).map(|step| from + TIMELINE_STEP * step).take_while(|time| *time < to);
        let shares: Vec<_> = steps.map(|time| percent(time, to.min(time + TIMELINE_STEP))).collect();
        report.text(&format!("  {name}, in steps of {TIMELINE_STEP:?}: {} %", shares.join(" ")));
    }
    let value = recovery(visits, phases).map_or_else(
        || format!("over {:.0?}", end - fall - NORMAL_PERIOD_MIN),
        |time| format!("{:.1} s", time.as_secs_f64()),
    );
    let name = format!("time until every new check succeeds within {NORMAL:?}");
    report.figure(name, value, "at most 10 s");
}

/// Returns the time from the fall of the load to the last arrival that was not served normally, if service recovered.
fn recovery(visits: &[Visit], phases: Phases) -> Option<Duration> {
    let is_normal = |visit: &Visit| {
        let first = visit.attempts.first();
        first.is_some_and(|first| first.outcome.is_ok() && first.ended <= visit.arrival + NORMAL)
    };
    let abnormal = visits.iter().filter(|visit| !is_normal(visit));
    let last = abnormal.map(|visit| visit.arrival).max().unwrap_or(phases.fall);
    (last + NORMAL_PERIOD_MIN <= phases.end).then(|| last.saturating_duration_since(phases.fall))
}

pub(super) fn refusals(visits: &[Visit], report: Report<'_>) {
    let attempts = || visits.iter().flat_map(|visit| &visit.attempts);
    report.failures("failed attempts", attempts().map(|attempt| &attempt.outcome), "");
    let times_of = |is_wanted: fn(&str) -> bool| {
        let failed =
            attempts().filter(|attempt| attempt.outcome.as_ref().is_err_and(|failure| is_wanted(failure)));
        let mut times: Vec<_> = failed.map(|attempt| attempt.duration).collect();
        times.sort_unstable();
        times
    };
    let rejected = times_of(|failure| failure.contains("AUTHENTICATIONFAILED")).len();
    report.figure("refusals that look like a wrong password", rejected.to_string(), "none");
    let stranded = times_of(|failure| failure == STRANDED).len();
    report.figure("stranded clients: connected, but never answered", stranded.to_string(), "none");
    let refusals = times_of(|failure| ![TIMED_OUT, STRANDED].contains(&failure));
    if !refusals.is_empty() {
        let [median, p99] = [50, 99].map(|share| percentile(&refusals, share));
        report.figure(format!("time of a refusal, p99; median {median:.1?}"), format!("{p99:.1?}"), "");
    }
}

pub(super) fn others(name: &str, results: &[(Duration, Result<(), String>)], report: Report<'_>) {
    let slowest = results.iter().map(|(time, _)| *time).max().unwrap_or_default();
    let name = format!("failed {name}; longest wait {slowest:.1?}");
    report.failures(&name, results.iter().map(|(_, outcome)| outcome), "none");
}

#[cfg(test)]
mod tests {
    use super::super::crowd::Attempt;
    use super::*;

    #[test]
    fn service_recovers_after_the_last_slow_or_refused_check() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let (fall, end) = (at(60), at(120));
        let recovery_after = |arrival, seconds, outcome| {
            let attempts = vec![Attempt {
                ended: at(arrival + seconds),
                duration: Duration::from_secs(seconds),
                outcome,
            }];
            let visit = Visit { arrival: at(arrival), lateness: Duration::ZERO, attempts };
            recovery(&[visit], Phases { start, fall, end }).map(|time| time.as_secs())
        };
        assert_eq!(recovery_after(70, 1, Ok(())), Some(0));
        assert_eq!(recovery_after(50, 30, Ok(())), Some(0));
        assert_eq!(recovery_after(70, 3, Ok(())), Some(10));
        assert_eq!(recovery_after(70, 0, Err("refused".to_owned())), Some(10));
        assert_eq!(recovery_after(118, 3, Ok(())), None);
    }
}
