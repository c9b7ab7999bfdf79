//! Telemetry of a running server: one trace per command across components and processes, metrics, health, and no
//! private data.

mod answers;
mod commands;
mod export;
mod mail_events;
mod metrics;
mod privacy;
mod receiver;
mod traces;
