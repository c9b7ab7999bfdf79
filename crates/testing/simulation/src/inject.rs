//! Executes the events of a fault plan.

use std::time::Duration;

use replicas::Replication;
use rpc::GroupControl;
use tokio::time::Instant;

use crate::cluster::ClusterRun;
use crate::nemesis::Event;
use crate::network::Cut;
use crate::run::AbortReason;

/// Timeout of a leadership transfer.
const TRANSFER_MAX: Duration = Duration::from_secs(5);
/// Longer than any lease.
const LEASE_END: Duration = Duration::from_millis(1400);
/// Time for in-flight writes to reach all machines.
const SETTLING: Duration = Duration::from_millis(200);

impl ClusterRun {
    pub(crate) async fn execute_event(&mut self, event: Event) -> Result<(), AbortReason> {
        let world = &mut self.fixture.world;
        match event {
            Event::Kill(name) => world.kill(&name).await,
            Event::PowerLoss(name) => world.cut_power(&name).await,
            Event::Vanish(name) => {
                world.network.silence(&name);
                world.cut_power(&name).await;
            }
            Event::PowerLossOfAll => self.lose_all_power().await?,
            Event::CrashInStart(name, steps) => self.crash_in_start(&name, steps).await?,
            Event::Isolate(name, cut) => self.cut_off(&name, (true, true), cut),
            Event::Mute(name, cut) => self.cut_off(&name, (true, false), cut),
            Event::Deafen(name, cut) => self.cut_off(&name, (false, true), cut),
            Event::Partition(one, other, cut) => {
                world.network.cut_with(&one, &other, cut);
                world.network.cut_with(&other, &one, cut);
            }
            Event::SlowLinks(name, time) => world.network.slow_down(&name, time),
            Event::SlowDisk(name, time) => world.machine(&name).slow_disk.set(time),
            Event::StallDisk(name) => world.machine(&name).slow_disk.stall(true),
            Event::FailSync(name, nth) => {
                world.machine(&name).disk.fail_sync_after(nth);
                self.faulty_disks.insert(name);
            }
            Event::JumpClock(name, seconds) => jump(&world.machine(&name).environment, seconds),
            Event::Pause(name) => world.network.hold(&name),
            Event::RaceForLease(name) => self.race_for_lease(&name).await?,
            Event::Heal(name) => self.heal_machine(&name).await?,
            Event::Transfer => self.transfer(),
            Event::Order(kind) => self.request_move(kind).await,
            Event::CutSites(cut) => world.cut_sites(cut),
            Event::JoinSites => world.join_sites(),
            Event::SwitchOver => self.switch_over(),
            Event::Rest(time) => self.pace.rest(time),
            Event::KillProxy(name) => world.proxies.kill(&name),
            Event::StartProxy(name) => world.start_proxy(&name),
            Event::CutProxy(proxy, node, cut) => {
                world.network.cut_with(&proxy, &node, cut);
                world.network.cut_with(&node, &proxy, cut);
            }
            Event::LoseResponses(proxy) => {
                for node in world.names() {
                    world.network.cut_with(node, &proxy, Cut::Refused);
                }
            }
            Event::HealProxy(name) => world.network.heal_machine(&name),
        }
        Ok(())
    }

    /// Cuts the outbound and/or inbound links between this machine and the others.
    fn cut_off(&self, name: &str, (out, back): (bool, bool), cut: Cut) {
        let world = &self.fixture.world;
        for other in world.names().iter().filter(|other| *other != name) {
            if out {
                world.network.cut_with(name, other, cut);
            }
            if back {
                world.network.cut_with(other, name, cut);
            }
        }
    }

    async fn crash_in_start(&mut self, name: &str, steps: u64) -> Result<(), AbortReason> {
        self.fixture.world.cut_power(name).await;
        self.faulty_disks.insert(name.to_owned());
        self.fixture.world.machine(name).disk.cut_power_after(steps);
        self.boot(name).await?;
        self.fixture.world.cut_power(name).await;
        self.boot(name).await
    }

    async fn heal_machine(&mut self, name: &str) -> Result<(), AbortReason> {
        let world = &self.fixture.world;
        world.network.heal_machine(name);
        world.machine(name).slow_disk.set(Duration::ZERO);
        world.machine(name).slow_disk.stall(false);
        world.machine(name).environment.set_clock_right();
        world.machine(name).disk.fail_sync_after(u64::MAX);
        if world.running(name).is_none() {
            self.boot(name).await?;
        }
        self.faulty_disks.remove(name);
        self.fixture.history.lock().log(format!("{name} is healed"));
        Ok(())
    }

    /// Asks the leader of each group to transfer leadership to another replica.
    fn transfer(&mut self) {
        let names = self.fixture.world.names().to_vec();
        for name in names {
            let Some(running) = self.fixture.world.running(&name) else {
                continue;
            };
            let led = running.replicas.groups();
            let led: Vec<_> = led.into_iter().filter(|group| running.replicas.leads(*group)).collect();
            for group in led {
                let (replicas, draw) = (running.replicas.clone(), self.fixture.random.draw());
                let history = self.fixture.history.clone();
                self.jobs.spawn(async move {
                    let Ok(view) = replicas.group_status(group).await else {
                        return;
                    };
                    let others = view.members.iter().filter(|member| member.votes);
                    let others: Vec<u64> = others
                        .map(|member| member.replica)
                        .filter(|replica| *replica != view.replica)
                        .collect();
                    let index = usize::try_from(draw % others.len().max(1) as u64).unwrap_or(0);
                    let Some(to) = others.get(index) else { return };
                    let asked = replicas.transfer_leader(group, *to);
                    let result = tokio::time::timeout(TRANSFER_MAX, asked).await;
                    let text = format!("leadership transfer of {group:?} to {to}: {result:?}");
                    history.lock().log(text);
                });
            }
        }
    }

    /// Lets one voter's lease expire, restarts the other voter, and partitions the leader from both. If the restarted
    /// voter forgets the lease that it granted, there are two leaders for a while.
    async fn race_for_lease(&mut self, name: &str) -> Result<(), AbortReason> {
        let world = &self.fixture.world;
        let Some(running) = world.running(name) else {
            return Ok(());
        };
        let led = running.replicas.groups().into_iter();
        let Some(group) = led.into_iter().find(|group| running.replicas.leads(*group)) else {
            return Ok(());
        };
        let replicas = world.layout().replicas(group).to_vec();
        let others: Vec<String> = replicas.into_iter().filter(|other| other != name).collect();
        let [forgotten, promised] = others.as_slice() else {
            return Ok(());
        };
        // Pause writes: a voter that lacks an entry could not be elected.
        self.pace.rest(SETTLING + LEASE_END);
        self.advance_to(Instant::now() + SETTLING).await?;
        for (from, to) in [(name, forgotten.as_str()), (forgotten.as_str(), name)] {
            self.fixture.world.network.cut_with(from, to, Cut::Refused);
        }
        self.advance_to(Instant::now() + LEASE_END).await?;
        self.cut_off(name, (true, true), Cut::Refused);
        // One proxy still reaches the old leader; the other cannot, and soon looks for a new one.
        self.fixture.world.network.cut_with("proxy-2", name, Cut::Refused);
        self.fixture.world.kill(promised).await;
        self.boot(promised).await?;
        self.advance_to(Instant::now() + LEASE_END).await?;
        self.fixture.world.network.heal_machine("proxy-2");
        Ok(())
    }
}

fn jump(clock: &crate::SimEnvironment, seconds: i64) {
    let by = Duration::from_secs(seconds.unsigned_abs());
    if seconds < 0 {
        clock.set_clock_back(by);
    } else {
        clock.set_clock_forward(by);
    }
}
