//! Routes each request to the storage node that leads the account's group.
//!
//! [`Layout`] maps groups to the nodes that host their replicas, according to the [`topology`]; [`TopologyAccess`]
//! finds a node that serves the topology and watches it. [`Router`] fronts any number of
//! [`StorageNode`](mailstore::ports::StorageNode)s, in-process or over gRPC, and implements the ports that protocol
//! roles call: it finds the leader, follows redirects, and retries with the same request id until the deadline.
//!
//! The crate deliberately knows nothing of Raft, tables or mail protocols. Start reading at [`Router`].

mod account_turns;
mod address_discovery;
mod addresses;
mod administration;
mod aliases;
mod authentication;
mod backups;
mod borders;
mod creation;
mod delivery;
mod destination;
mod domain_index;
mod domain_links;
mod durations;
mod export;
mod forwarding_administration;
mod hedge;
mod hosting;
mod import;
mod layout;
mod leader_check;
mod logins;
mod mail;
mod mta_directory;
mod offload;
mod outgoing;
mod passthrough;
mod pieces;
mod provisioning;
mod read_ahead;
mod recipients;
mod refusal_log;
mod rename;
mod request_limiter;
mod resume;
mod retry;
mod router;
mod script_administration;
mod scripts;
mod source_keys;
mod spool;
mod spool_budget;
mod spool_file;
mod targets;
mod team_copies;
mod teams;
mod tenant_administration;
#[cfg(test)]
mod tests;
mod text_indexes;
mod topology_access;
mod topology_cache;
mod transfer;
mod upload;

pub use account_turns::{AccountTurns, Turn};
pub use address_discovery::{AddressSources, find_moved_nodes};
pub use layout::{Layout, LayoutError};
pub use provisioning::AccountToProvision;
pub use request_limiter::RequestLimits;
pub use retry::RetryPolicy;
pub use router::{AccountDefaults, Clock, Nodes, Random, Router, RouterOptions};
pub use spool::SpoolOptions;
pub use targets::{FoundTarget, Reach};
pub use topology_access::{TopologyAccess, TopologyNode, TopologyNodes, TopologyPoll};
pub use topology_cache::{TopologyCache, TopologyReceiver};
