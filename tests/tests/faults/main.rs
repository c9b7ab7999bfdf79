//! Fault injection: crashes, power loss, corruption and full disks under load, verified against every acknowledged
//! change.

mod checker;
mod cluster;
mod crash;
mod damage;
mod distortions;
mod engines;
mod environment;
mod full_disk;
mod gone_clients;
mod missing_files;
mod power;
mod progress;
mod salvage;
mod slow_clients;
mod slow_reads;
mod snapshots;
mod start_memory;
