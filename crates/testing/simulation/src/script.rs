//! Scripted fault scenarios, for defects that random plans rarely expose.

use std::time::Duration;

use crate::nemesis::{Event, Plan, millis, stall_episode};
use crate::random::Random;

/// Duration of a lease race, including its aftermath.
const RACE: Duration = Duration::from_millis(4000);

/// A fault that hits a three-machine cluster repeatedly. Only its timing depends on the seed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Script {
    /// Responses to proxies are lost while changes are in flight. A retry must return the outcome of the first attempt.
    LostAnswers,
    /// Leaders are partitioned from their peers, but not from a proxy that reads from them, while a voter that just
    /// granted them a lease restarts. No other node may lead before that lease expires.
    BrokenLeases,
    /// The machines' wall clocks are skewed, one at a time.
    WrongClocks,
    /// Each machine's disk stalls in turn, and most stalls end in a kill or a power loss.
    StalledDisks,
}

impl Script {
    /// All scripts.
    pub const ALL: [Self; 4] = [Self::LostAnswers, Self::BrokenLeases, Self::WrongClocks, Self::StalledDisks];

    /// Returns the fault plan for these machines and proxies.
    pub(crate) fn plan(self, random: &mut Random, nodes: &[String], proxies: &[String]) -> Plan {
        match self {
            Self::LostAnswers => lost_answers(random, proxies),
            Self::BrokenLeases => broken_leases(random, nodes),
            Self::WrongClocks => wrong_clocks(random, nodes),
            Self::StalledDisks => stalled_disks(random, nodes),
        }
    }
}

fn lost_answers(random: &mut Random, proxies: &[String]) -> Plan {
    let mut plan = Plan::new();
    let mut at = Duration::ZERO;
    for proxy in proxies.iter().cycle().take(30) {
        at += millis(random, 50, 300);
        plan.push((at, Event::LoseResponses(proxy.clone())));
        at += millis(random, 20, 100);
        plan.push((at, Event::HealProxy(proxy.clone())));
    }
    plan
}

fn broken_leases(random: &mut Random, nodes: &[String]) -> Plan {
    let mut plan = Plan::new();
    let mut at = Duration::ZERO;
    // The event has no effect on a machine that leads no group.
    for node in nodes {
        at += millis(random, 500, 1000);
        plan.push((at, Event::RaceForLease(node.clone())));
        plan.push((at, Event::Heal(node.clone())));
        at += RACE;
    }
    plan
}

fn wrong_clocks(random: &mut Random, nodes: &[String]) -> Plan {
    let mut plan = Plan::new();
    let mut at = Duration::ZERO;
    for node in nodes.iter().cycle().take(2 * nodes.len()) {
        at += millis(random, 100, 500);
        let seconds = i64::try_from(100 + random.below(3000)).unwrap_or(0);
        plan.push((at, Event::JumpClock(node.clone(), -seconds)));
        at += millis(random, 500, 1000);
        plan.push((at, Event::Heal(node.clone())));
    }
    plan
}

fn stalled_disks(random: &mut Random, nodes: &[String]) -> Plan {
    let mut plan = Plan::new();
    let mut at = Duration::ZERO;
    for node in nodes {
        at += millis(random, 1000, 1500);
        at = stall_episode(random, node, at, &mut plan);
    }
    plan
}
