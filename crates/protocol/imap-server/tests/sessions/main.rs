//! End-to-end session tests: a proxy with in-memory storage nodes and streams, on a paused clock.

#[cfg(test)]
mod binary;
#[cfg(test)]
mod conduct;
#[cfg(test)]
mod failover;
#[cfg(test)]
mod interleaving;
#[cfg(test)]
mod limits;
#[cfg(test)]
mod load;
#[cfg(test)]
mod matrix;
#[cfg(test)]
mod mechanisms;
#[cfg(test)]
mod multi_append;
#[cfg(test)]
mod multi_search;
#[cfg(test)]
mod notify;
#[cfg(test)]
mod outcomes;
#[cfg(test)]
mod overload;
#[cfg(test)]
mod passthrough;
#[cfg(test)]
mod pipelining;
#[cfg(test)]
mod races;
#[cfg(test)]
mod replicas;
#[cfg(test)]
mod resync;
#[cfg(test)]
mod security;
#[cfg(test)]
mod shared_addresses;
#[cfg(test)]
mod slow_clients;
#[cfg(test)]
mod storage;
#[cfg(test)]
mod support;
#[cfg(test)]
mod transcripts;
#[cfg(test)]
mod uid_only;
#[cfg(test)]
mod unauthenticate;
#[cfg(test)]
mod uploads;
#[cfg(test)]
mod urls;
