//! The fault that ends or disturbs one process lifetime in a single-machine run.

use std::time::Duration;

use crate::random::Random;

/// A fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The node is shut down gracefully.
    Stop,
    /// The process is killed; its writes survive, fsynced or not.
    Kill {
        /// Time since the process started.
        after: Duration,
    },
    /// Power is lost between two disk operations.
    PowerLoss {
        /// Time since the process started.
        after: Duration,
    },
    /// Power is lost in the middle of a disk operation.
    PowerCut {
        /// When the fault is armed.
        after: Duration,
        /// The disk operation that fails, counted from then.
        steps: u64,
    },
    /// An fsync fails.
    SyncFailure {
        /// When the fault is armed.
        after: Duration,
        /// The fsync that fails, counted from then.
        syncs: u64,
        /// Whether the machine also loses power before the node restarts.
        with_power: bool,
    },
    /// The disk is full for a while.
    FullDisk {
        /// Time since the process started.
        after: Duration,
        /// How long it stays full.
        lasting: Duration,
        /// Bytes that remain free.
        free_bytes: u64,
    },
    /// The wall clocks are skewed.
    ClockJump {
        /// Time since the process started.
        after: Duration,
        /// The skew in seconds, positive or negative.
        seconds: i64,
    },
    /// A table engine loses a shard.
    LostTables {
        /// Time since the process started.
        after: Duration,
    },
}

impl Fault {
    /// Chooses a random fault.
    pub fn choose(random: &mut Random) -> Self {
        let after = Duration::from_millis(random.below(700));
        match random.below(100) {
            0..10 => Self::Stop,
            10..20 => Self::Kill { after },
            20..35 => Self::PowerLoss { after },
            35..60 => Self::PowerCut { after, steps: 1 + random.below(120) },
            60..75 => Self::SyncFailure {
                after,
                syncs: 1 + random.below(40),
                // Without a power loss, the restarted process reads data from the page cache that never reached the
                // disk, and must make it durable before trusting it.
                with_power: random.chance(50),
            },
            75..87 => Self::FullDisk {
                after,
                lasting: Duration::from_millis(200 + random.below(2000)),
                free_bytes: random.below(4 * 1024 * 1024),
            },
            87..92 => Self::ClockJump { after, seconds: i64::try_from(random.below(480)).unwrap_or(0) - 240 },
            _ => Self::LostTables { after },
        }
    }
}
