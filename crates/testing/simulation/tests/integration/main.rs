//! Integration tests of `simulation`, linked as one binary.

mod campaign;
mod cluster;
mod internals;
mod mutations;
mod seeds;
mod smoke;
mod support;
