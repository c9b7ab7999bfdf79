//! The encoding of the topology, and its planners in a model of a cluster.

mod codec;
mod decade;
mod leaders;
mod model;
mod shares;
mod splits;
