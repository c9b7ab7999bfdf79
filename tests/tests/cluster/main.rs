//! End-to-end tests of multi-process clusters.

mod administration;
mod backup_destination;
mod backups;
mod bootstrap;
mod chaos;
mod demo;
mod disaster;
mod doctor;
mod domains;
mod encryption;
mod imports;
mod manual_bootstrap;
mod offload;
mod older_copies;
mod readiness;
mod relocation;
mod resizing;
mod security;
mod sending;
mod sessions;
mod slots;
mod text_index;
mod three_nodes;
mod transfers;
mod two_processes;
mod upgrade;
