//! The credentials of a process: its certificates and the storage nodes' shared secret, with their renewal and rotation.
//!
//! It decides which files in `tls.ca_dir` a process uses, issues what is missing if the CA key is there, and explains
//! what is wrong with the rest. TLS and X.509 themselves are in `tls`, and users' credentials in `sasl`.
//!
//! Start reading at [`Certificates`], then [`cluster_keys`].

#![deny(missing_docs)]

mod ca_files;
mod certificates;
pub mod cluster_keys;
pub mod diagnostics;

pub use ca_files::CaFiles;
pub use certificates::{Certificates, load_cluster_certificate};
