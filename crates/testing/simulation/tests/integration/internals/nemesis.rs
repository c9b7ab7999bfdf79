use simulation::Random;
use simulation::internals::{Event, plan};

fn names(prefix: &str, count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("{prefix}-{number}")).collect()
}

/// Every fault is healed, and only one machine is faulty at a time.
#[test]
fn plan_stays_within_fault_budget() {
    for seed in 0..200 {
        let (nodes, proxies) = (names("node", 3), names("proxy", 2));
        let plan = plan(&mut Random::new(seed), &nodes, &proxies, 6);
        let mut faulty: Option<String> = None;
        for (_, event) in &plan {
            match event {
                Event::Kill(name)
                | Event::PowerLoss(name)
                | Event::Vanish(name)
                | Event::CrashInStart(name, _)
                | Event::Isolate(name, _)
                | Event::Mute(name, _)
                | Event::Deafen(name, _)
                | Event::Partition(name, _, _)
                | Event::SlowLinks(name, _)
                | Event::SlowDisk(name, _)
                | Event::StallDisk(name)
                | Event::FailSync(name, _)
                | Event::JumpClock(name, _)
                | Event::Pause(name)
                | Event::RaceForLease(name) => {
                    assert!(faulty.as_ref().is_none_or(|other| other == name), "{plan:?}");
                    faulty = Some(name.clone());
                }
                Event::Heal(name) => {
                    assert_eq!(faulty.take().as_ref(), Some(name), "{plan:?}");
                }
                Event::PowerLossOfAll => assert_eq!(faulty, None, "{plan:?}"),
                Event::Transfer
                | Event::Order(_)
                | Event::CutSites(_)
                | Event::JoinSites
                | Event::SwitchOver
                | Event::Rest(_)
                | Event::KillProxy(_)
                | Event::StartProxy(_)
                | Event::CutProxy(..)
                | Event::LoseResponses(_)
                | Event::HealProxy(_) => {}
            }
        }
        assert_eq!(faulty, None);
    }
}
