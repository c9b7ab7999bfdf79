//! The steps of `facteur recover`, on a simulated machine.

use mailstore::Takeover;
use replicas::Environment;
use storage_node::Recovery;

use super::World;

impl World {
    /// Makes a cluster of one machine, from the data that it has. All machines must be off, and this one is off afterwards.
    ///
    /// # Panics
    /// If a step fails.
    pub async fn recover(&mut self, name: &str) {
        assert!(self.running.is_empty(), "a recovery needs a stopped cluster");
        let machine = self.machine(name);
        machine.environment.begin_process(&[]);
        let known = replicas::persisted_topology(&machine.disk.mount()).expect("a readable disk");
        let known = known.expect("the machine knows its cluster");
        let repository = match &machine.backup {
            Some(backup) => backup.destination.open(known.cluster).await.ok(),
            None => None,
        };
        let mut highest = known.takeover.0.max(known.epoch.0);
        let mut last_group = None;
        if let Some(repository) = &repository {
            last_group = repository.groups().await.expect("a listing").pop();
            highest = highest.max(repository.takeovers().await.expect("a listing").highest().0);
        }
        let takeover = Takeover::after(highest, machine.environment.now());
        let started = machine.start(&self.layout, &self.nodes, &self.network, Some(takeover));
        let running = Box::pin(started).await.expect("the replicas start alone");
        let replicas = &running.replicas;
        running.node.adopt_slots(known.slots.clone());
        let recovery = Recovery {
            takeover,
            last_group,
            is_forced: false,
            catches_up: true,
            reaches_backup: repository.is_some(),
        };
        let recovered = running.node.recover(replicas, recovery).await.expect("a recovery");
        assert_eq!(recovered.comparison_failure, None);
        if let Some(repository) = repository {
            repository.record_takeover(takeover, true).await.expect("a published recovery");
        }
        replicas.shutdown().await.expect("a clean stop");
        self.cut_power(name).await;
    }
}
