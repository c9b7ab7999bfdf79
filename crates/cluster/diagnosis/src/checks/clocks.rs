//! Machines whose clock differs from the cluster's time.

use std::time::Duration;

use crate::fix::Process;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::span;

const OFFSET_MAX: Duration = Duration::from_mins(1);
const ADVICE: &str = "Synchronise the clock of its machine. If that is right, the cluster's time approaches it by an hour a day.";

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let problems = cluster.running().filter_map(|process| {
        let offset = Duration::from_secs(process.clock_offset_seconds.unsigned_abs());
        let direction = if process.clock_offset_seconds > 0 { "ahead of" } else { "behind" };
        let text =
            format!("the clock of {} is {} {direction} the cluster's time", process.name, span(offset));
        let process = Process::from(process);
        let check = if process.is_storage { Check::Nodes } else { Check::Proxies };
        let fix = process.locally(ADVICE, "timedatectl".to_owned());
        (offset > OFFSET_MAX).then(|| Problem::new(check, &text, fix))
    });
    problems.collect()
}
