//! Deterministic simulation of whole storage nodes, with simulated time, disks and networks driven by one seed.
//!
//! A [`World`] is a cluster of machines on one thread: real storage nodes on [`sim_disk::SimDisk`]s, with a clock
//! that advances only when all tasks are idle, and seeded randomness. [`run`](fn@run) runs a client workload under
//! fault injection and passes the clients' observations to the [`checker`]s. [`run_cluster`] does the same with several
//! machines that fail one at a time. The same seed produces the same trace, line by line.
//!
//! Most clients call the ports of `mailstore`, as roles do; those in `imap/` and `jmap/` speak to proxies. Start reading at
//! `run.rs`, then `world.rs`.

mod agreement;
mod backups;
mod bucket;
mod channel;
pub mod checker;
mod client;
mod cluster;
mod environment;
mod fault;
mod fixture;
mod history;
mod holders;
mod imap;
mod inject;
mod jmap;
mod machine;
mod moves;
mod mutation;
mod nemesis;
mod network;
mod node_log;
mod offload;
mod operator;
mod pace;
mod peer_links;
mod plug;
mod proxies;
mod queues;
mod random;
mod remote;
mod reports;
mod run;
mod script;
mod session;
mod sieve_options;
mod sites;
mod slow_disk;
mod topology;
mod world;

pub use ::jmap::method_names as jmap_methods;
pub use agreement::unfinished;
pub use backups::backup_in_memory;
pub use bucket::{BucketState, SimBucket};
pub use client::{Client, Identity, Views};
pub use cluster::{ClusterOptions, run_cluster};
pub use environment::SimEnvironment;
pub use fault::Fault;
pub use history::{AccountNumber, Call, Check, Counts, History, Violation};
pub use holders::BlobHolders;
pub use imap::{CachingClient, CachingOptions, Deafness};
pub use jmap::{HttpResponse, JmapCache, JmapClient, race_an_upload};
pub use machine::{BootError, Machine, MachineOptions, RunningNode};
pub use moves::Moves;
pub use mutation::Mutation;
pub use network::{Cut, Network};
pub use node_log::NodeLog;
pub use pace::Pace;
pub use plug::Plug;
pub use proxies::Proxies;
pub use random::Random;
pub use reports::three_nodes;
pub use run::{Outcome, RunOptions, run};
pub use script::Script;
pub use session::{PROXY, Session, add_account, log_in, login_request};
pub use sieve_options::{sieve_filter, sieve_options};
pub use sites::SECOND_SITE;
pub use slow_disk::SlowDisk;
pub use world::{World, WorldOptions};

/// For the tests in `tests/integration/internals`. With tests of its own, this crate would be compiled twice.
#[doc(hidden)]
pub mod internals {
    pub use crate::checker::model::apply;
    pub use crate::imap::facts::{MailFacts, MessageLocation, Token};
    pub use crate::imap::view::SessionView;
    pub use crate::imap::wire::{Response, take};
    pub use crate::nemesis::{Event, plan};
}
