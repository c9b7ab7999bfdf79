//! Tests of whole groups: one node, several nodes, restarts, crashes and corruption.

mod cluster;
mod crashes;
mod damaged_snapshots;
mod divergence;
mod failover;
mod force_single_voter;
mod hung_disk;
mod leader_view;
mod leadership;
mod lease;
mod log_bound;
mod log_store;
mod mail;
mod membership;
mod nemesis;
mod purging;
mod quiescence;
mod recovery;
mod single;
mod snapshots;
mod stale_commit;
mod storage_suite;
mod tasks;
