//! Tests of single functions and types of this crate and of the services below it.

mod backup_requests;
mod content_ranges;
mod domain_scan;
mod offload_plan;
mod offload_scrub;
mod recipient_refusals;
mod restore_outlook;
mod steady_clock;
