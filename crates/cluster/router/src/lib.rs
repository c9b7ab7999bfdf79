//! Routes each request to the storage node that leads the account's group.
//!
//! [`Layout`] maps groups to the nodes that host their replicas, according to the [`topology`]; [`TopologyAccess`]
//! finds a node that serves the topology and watches it. [`Router`] fronts any number of
//! [`StorageNode`](mailstore::ports::StorageNode)s, in-process or over gRPC, and implements the ports that sessions
//! call: it finds the leader, follows redirects, and retries with the same request id until the deadline.
//!
//! The crate deliberately knows nothing of Raft, tables or mail protocols, and leaves the rules of accounts, domains and team
//! addresses to `accounts`. Start reading at [`Router`].

mod account_turns;
mod address_discovery;
mod all_nodes;
mod authentication;
mod backups;
mod deferral;
mod delivery;
mod destination;
mod durations;
mod emails;
mod group_gate;
mod hedge;
mod lanes;
mod layout;
mod leader_check;
mod listing;
mod lookups;
mod mail;
mod offload;
mod outgoing;
mod passthrough;
mod pieces;
mod read_ahead;
mod refusal_log;
mod request_limiter;
mod resume;
mod retry;
mod returning_users;
mod router;
mod scripts;
mod spool;
mod spool_budget;
mod spool_file;
#[cfg(test)]
mod tests;
mod text_indexes;
mod topology_access;
mod topology_cache;
mod transfer;
mod upload;

pub use account_turns::{AccountTurns, Turn};
pub use address_discovery::{AddressSources, find_moved_nodes};
pub use all_nodes::Kicked;
pub use deferral::Deferral;
pub use delivery::log_outage;
pub use destination::Destination;
pub use layout::{Layout, LayoutError};
pub use listing::Listing;
pub use lookups::AWAITS_INITIAL_NODE;
pub use passthrough::Backends;
pub use request_limiter::RequestLimits;
pub use retry::{Attempts, RetryPolicy};
pub use router::{Clock, Nodes, Random, Router, RouterOptions};
pub use spool::SpoolOptions;
pub use topology_access::{TopologyAccess, TopologyNode, TopologyNodes, TopologyPoll};
pub use topology_cache::{TopologyCache, TopologyReceiver};
