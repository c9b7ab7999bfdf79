//! What a multi-machine run consists of.

use crate::moves::Moves;
use crate::mutation::Mutation;
use crate::script::Script;
use crate::sites::SITE_MACHINES;

/// Options of a multi-machine run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterOptions {
    /// The seed that determines the run.
    pub seed: u64,
    /// Number of machines.
    pub machines: usize,
    /// Maximum number of them that bootstrap the cluster.
    pub founders: usize,
    /// Number of proxies.
    pub proxies: usize,
    /// Number of sequential fault episodes on machines.
    pub fault_episodes: u32,
    /// Whether a stalled disk precedes them.
    pub has_stall: bool,
    /// Number of operations per client.
    pub operations: u32,
    /// What is moved during the run.
    pub moves: Moves,
    /// Whether all mail is offloaded to a bucket, which is flaky during the faults.
    pub has_bucket: bool,
    /// Whether events go to a faulty webhook receiver, and MTAs deliver to a team address.
    pub has_queues: bool,
    /// Whether JMAP clients race with an IMAP client for a further account.
    pub has_jmap: bool,
    /// Whether half of the machines form a second site, whose link fails and to which the operator switches over.
    pub has_sites: bool,
    /// Whether the cluster balances itself, and splits groups at a tiny limit.
    pub has_splits: bool,
    /// Whether the cluster is backed up, and accounts are restored.
    pub has_backups: bool,
    /// Whether one long fault replaces the short ones, and further users must be served throughout.
    pub checks_service: bool,
    /// A scripted fault scenario that replaces the random one.
    pub script: Option<Script>,
    /// A defect to inject, which the checkers should find.
    pub mutation: Option<Mutation>,
}

impl ClusterOptions {
    /// Returns the options of a seed's standard run, as used in CI.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        Self {
            seed,
            machines: [3, 3, 4, 5][usize::try_from(seed % 4).unwrap_or(0)],
            founders: usize::MAX,
            proxies: 2,
            fault_episodes: 6,
            has_stall: seed % 5 == 1 || seed % 5 == 4,
            operations: 60,
            moves: Moves::Nothing,
            has_bucket: false,
            has_queues: false,
            has_jmap: false,
            has_sites: false,
            has_splits: false,
            has_backups: false,
            checks_service: false,
            script: None,
            mutation: None,
        }
    }

    /// Returns the options of a run that moves replicas or slots between four or five machines.
    #[must_use]
    pub fn of_moves(moves: Moves, seed: u64) -> Self {
        let (machines, founders) = match moves {
            Moves::Everything => (5, [3, 1, 4][usize::try_from(seed % 3).unwrap_or(0)]),
            _ => ([4, 5][usize::try_from(seed % 2).unwrap_or(0)], usize::MAX),
        };
        Self { machines, founders, moves, ..Self::of_seed(seed) }
    }

    /// Returns the options of a run with two sites and an operator.
    #[must_use]
    pub fn of_sites(seed: u64) -> Self {
        Self {
            machines: 2 * SITE_MACHINES,
            founders: 3,
            has_sites: true,
            ..Self::of_moves(Moves::Everything, seed)
        }
    }

    /// Returns the options of a run with 6 to 12 machines, most of which share no group.
    #[must_use]
    pub fn of_service(seed: u64) -> Self {
        Self {
            machines: 6 + usize::try_from(seed % 7).unwrap_or(0),
            moves: Moves::ReplicasAndSlots,
            checks_service: true,
            has_stall: false,
            operations: 30,
            ..Self::of_seed(seed)
        }
    }

    /// Returns the options of a run that applies this script to three machines.
    #[must_use]
    pub fn of_script(script: Script, seed: u64) -> Self {
        Self { machines: 3, script: Some(script), has_stall: false, ..Self::of_seed(seed) }
    }
}
