//! The benchmarks that start servers, on the harness of the system tests.
//!
//! [`comparison`] is behind `cargo xtask bench compare`, and [`figures`] behind `cargo xtask figures`. The programs are in `bin/`,
//! with the wide benchmark and the load generator, which can target any server.

pub mod comparison;
pub mod figures;
