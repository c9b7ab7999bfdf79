//! Black-box tests of the POP3 role, over an in-memory pipe and against an in-memory mail store.

mod harness;
mod pipelining;
mod sessions;
mod transcripts;
