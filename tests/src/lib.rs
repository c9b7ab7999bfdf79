//! The system test harness: server processes, mail clients, faulty disks, and a byte-level IMAP client.
//!
//! Nothing here links the server: it runs as the real binary, with its own directory and ports. Everything that a test
//! starts is stopped when its handle is dropped. Tests wait for conditions with a deadline and never sleep for a fixed
//! time ([`wait`]). A missing external program fails the test that needs it, with a pointer to `.ci/install`.
//!
//! Start reading at [`Server`] for the server, at [`Imap`] for the client, and at [`history_checker`] for what crash tests
//! check. `FACTEUR_STAND_IN=dovecot` runs the mail client tests against Debian's Dovecot instead, to distinguish a
//! client's bugs from ours.

pub mod binary;
pub mod bulk;
pub mod certificates;
pub mod chaos;
pub mod cluster;
pub mod damage;
pub mod deliveries;
pub mod disk;
pub mod dovecot;
pub mod http;
pub mod imap;
pub mod jmap;
pub mod leaders;
pub mod ledger;
pub mod lmtp;
pub mod log;
pub mod mail;
pub mod managesieve;
pub mod mbsync;
pub mod mta_listeners;
pub mod network;
pub mod outage;
pub mod placement;
pub mod ports;
pub mod postfix;
pub mod probe;
pub mod process;
pub mod program;
pub mod relay;
pub mod s3;
pub mod scratch;
pub mod server;
pub mod services;
pub mod smarthost;
pub mod stand_in;
pub mod statistics;
pub mod steady;
pub mod stream;
pub mod sync_faults;
pub mod usage;
pub mod wait;
pub mod watch;
pub mod webhook;

pub use imap::Imap;
pub use program::Program;
pub use scratch::Scratch;
pub use server::{Access, Server, ServerOptions};
