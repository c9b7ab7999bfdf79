//! Generates a cluster's fault plan from the seed in advance, so that a run's faults can be read as a list.
//!
//! The plan stays within the guaranteed fault tolerance (docs/internals/reliability.md): at most one storage node is faulty at a
//! time, in any number of ways, along with any number of proxies; or all nodes lose power at once.

use std::time::Duration;

use crate::imap::SERVICE_TIME_MAX;
use crate::moves::{MoveKind, Moves};
use crate::network::Cut;
use crate::random::Random;

/// An event of a fault plan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A process is killed.
    Kill(String),
    /// A machine loses power.
    PowerLoss(String),
    /// A machine loses power, and nothing answers at its address.
    Vanish(String),
    /// All machines lose power.
    PowerLossOfAll,
    /// A machine loses power again during startup, after this many disk writes.
    CrashInStart(String, u64),
    /// A machine is partitioned from all others in both directions; proxies still reach it.
    Isolate(String, Cut),
    /// A machine's outbound links are cut.
    Mute(String, Cut),
    /// A machine's inbound links are cut.
    Deafen(String, Cut),
    /// Two machines are partitioned from each other.
    Partition(String, String, Cut),
    /// A machine's messages are delayed by up to this much.
    SlowLinks(String, Duration),
    /// A machine's log writes take this long.
    SlowDisk(String, Duration),
    /// A machine's log writes wait until it is healed or its process ends.
    StallDisk(String),
    /// An fsync on a machine's disk fails.
    FailSync(String, u64),
    /// A machine's wall clock is skewed by this many seconds.
    JumpClock(String, i64),
    /// A machine's process is paused.
    Pause(String),
    /// A group's leader is partitioned from the other voters while one of them restarts.
    RaceForLease(String),
    /// A machine is healed.
    Heal(String),
    /// Leaders transfer leadership.
    Transfer,
    /// An administrator requests a move.
    Order(MoveKind),
    /// The link between the sites fails.
    CutSites(Cut),
    /// It works again.
    JoinSites,
    /// An administrator switches over to the standby site.
    SwitchOver,
    /// Clients start no operations for this long.
    Rest(Duration),
    /// A proxy is killed.
    KillProxy(String),
    /// A proxy is started.
    StartProxy(String),
    /// A proxy is partitioned from a machine.
    CutProxy(String, String, Cut),
    /// A proxy's requests reach all machines, but all responses are lost.
    LoseResponses(String),
    /// A proxy's links are healed.
    HealProxy(String),
}

/// Events, each with its offset from the start.
pub(crate) type Plan = Vec<(Duration, Event)>;

/// Generates a plan with the given number of fault episodes for these machines and proxies.
pub fn plan(random: &mut Random, nodes: &[String], proxies: &[String], fault_episodes: u32) -> Plan {
    let mut plan = Plan::new();
    let mut now = Duration::ZERO;
    for _ in 0..fault_episodes {
        now += millis(random, 0, 1500);
        now = machine_episode(random, nodes, now, &mut plan);
    }
    for proxy in proxies {
        let mut at = millis(random, 0, 3000);
        while at < now {
            at = proxy_episode(random, (proxy, nodes), at, &mut plan);
            at += millis(random, 500, 6000);
        }
    }
    let mut at = millis(random, 500, 4000);
    while at < now {
        plan.push((at, Event::Transfer));
        at += millis(random, 1000, 8000);
    }
    plan.push((millis(random, 1000, 6000), Event::Rest(millis(random, 2000, 4000))));
    // The sort is stable, so simultaneous events keep their order.
    plan.sort_by_key(|(at, _)| *at);
    plan
}

/// Generates one fault that outlasts the time for a command, while slots and replicas move.
pub(crate) fn outage(random: &mut Random, nodes: &[String]) -> Plan {
    let victim = random.pick(nodes).cloned().unwrap_or_default();
    let begin = millis(random, 2000, 6000);
    let end = begin + SERVICE_TIME_MAX + millis(random, 10_000, 5000);
    let event = match random.below(10) {
        0..2 => Event::Vanish(victim.clone()),
        2 => Event::StallDisk(victim.clone()),
        _ => match fault(random, &victim, nodes) {
            // It restarts a second voter.
            Event::RaceForLease(name) => Event::Kill(name),
            event => event,
        },
    };
    let mut plan = vec![(begin, event), (end, Event::Heal(victim))];
    let mut at = millis(random, 0, 4000);
    while at < end {
        let kind = if random.chance(70) { MoveKind::Slots } else { MoveKind::Replica };
        plan.push((at, if random.chance(20) { Event::Transfer } else { Event::Order(kind) }));
        at += millis(random, 500, 6000);
    }
    plan.sort_by_key(|(at, _)| *at);
    plan
}

/// Puts a stalled disk before the plan.
pub(crate) fn with_stall(random: &mut Random, plan: Plan, nodes: &[String]) -> Plan {
    let (mut stall, victim) = (Plan::new(), random.pick(nodes).cloned().unwrap_or_default());
    let begin = millis(random, 500, 3000);
    let end = stall_episode(random, &victim, begin, &mut stall);
    stall.extend(plan.into_iter().map(|(at, event)| (end + at, event)));
    stall
}

/// Stalls a machine's disk for seconds, and returns the end of the episode. A kill during the stall leaves the tables
/// ahead of the log, and a later power loss takes the tables away.
pub(crate) fn stall_episode(random: &mut Random, victim: &str, begin: Duration, plan: &mut Plan) -> Duration {
    plan.push((begin, Event::StallDisk(victim.to_owned())));
    let millis_min = if random.chance(25) { 9000 } else { 500 };
    let mut at = begin + millis(random, millis_min, 4000);
    for fault in [Event::Kill, Event::PowerLoss] {
        if random.chance(70) {
            plan.push((at, fault(victim.to_owned())));
        }
        plan.push((at, Event::Heal(victim.to_owned())));
        at += millis(random, 0, 1000);
    }
    at
}

/// Adds move requests throughout the plan.
pub(crate) fn with_moves(random: &mut Random, mut plan: Plan, moves: Moves) -> Plan {
    if moves == Moves::Nothing {
        return plan;
    }
    let end = plan.last().map_or(Duration::ZERO, |(at, _)| *at);
    let mut at = millis(random, 300, 1000);
    while at < end {
        let order = match moves {
            Moves::ReplicasAndSlots if random.chance(40) => MoveKind::Slots,
            Moves::Everything => MoveKind::Any,
            _ => MoveKind::Replica,
        };
        plan.push((at, Event::Order(order)));
        at += match order {
            MoveKind::Any => millis(random, 0, 1200),
            MoveKind::Replica | MoveKind::Slots => millis(random, 300, 2500),
        };
    }
    plan.sort_by_key(|(at, _)| *at);
    plan
}

pub(crate) fn millis(random: &mut Random, least: u64, spread: u64) -> Duration {
    Duration::from_millis(least + random.below(spread))
}

/// Generates one fault episode for one machine and returns its end time.
fn machine_episode(random: &mut Random, nodes: &[String], begin: Duration, plan: &mut Plan) -> Duration {
    if random.chance(6) {
        plan.push((begin, Event::PowerLossOfAll));
        return begin;
    }
    let victim = random.pick(nodes).cloned().unwrap_or_default();
    let mut end = begin + millis(random, 100, 4000);
    let mut at = begin;
    loop {
        plan.push((at, fault(random, &victim, nodes)));
        if !random.chance(45) {
            break;
        }
        at += millis(random, 0, 1500);
        end = end.max(at + millis(random, 0, 1500));
    }
    plan.push((end, Event::Heal(victim)));
    end
}

fn fault(random: &mut Random, victim: &str, nodes: &[String]) -> Event {
    let name = victim.to_owned();
    let cut = if random.chance(50) { Cut::Refused } else { Cut::Silent };
    match random.below(100) {
        0..16 => Event::Kill(name),
        16..28 => Event::PowerLoss(name),
        28..42 => Event::Isolate(name, cut),
        42..51 => Event::Mute(name, cut),
        51..56 => Event::Deafen(name, cut),
        56..64 => {
            let others: Vec<String> = nodes.iter().filter(|other| *other != victim).cloned().collect();
            let other = random.pick(&others).cloned().unwrap_or_default();
            Event::Partition(name, other, cut)
        }
        64..70 => Event::SlowLinks(name, millis(random, 20, 400)),
        70..76 => Event::SlowDisk(name, millis(random, 10, 400)),
        76..82 => Event::FailSync(name, 1 + random.below(20)),
        82..87 => {
            let seconds = i64::try_from(random.below(12 * 3600)).unwrap_or(0) - 6 * 3600;
            Event::JumpClock(name, seconds)
        }
        87..92 => Event::Pause(name),
        92..96 => Event::CrashInStart(name, 1 + random.below(60)),
        _ => Event::RaceForLease(name),
    }
}

/// Generates one fault episode for a proxy and returns its end time.
fn proxy_episode(
    random: &mut Random,
    (proxy, nodes): (&str, &[String]),
    begin: Duration,
    plan: &mut Plan,
) -> Duration {
    let end = begin + millis(random, 100, 3000);
    if random.chance(40) {
        plan.push((begin, Event::KillProxy(proxy.to_owned())));
        plan.push((end, Event::StartProxy(proxy.to_owned())));
        return end;
    }
    let cut = if random.chance(50) { Cut::Refused } else { Cut::Silent };
    for _ in 0..=random.below(2) {
        let node = random.pick(nodes).cloned().unwrap_or_default();
        plan.push((begin, Event::CutProxy(proxy.to_owned(), node, cut)));
    }
    plan.push((end, Event::HealProxy(proxy.to_owned())));
    end
}
