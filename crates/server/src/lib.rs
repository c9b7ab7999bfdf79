//! Assembles and runs a server process.
//!
//! It maps the settings to each component's options ([`options`]), wires the components together ([`compose`]), and
//! turns signals and failures into a graceful shutdown ([`serve()`]). It knows no command line and holds no mail logic:
//! protocol, storage and replication rules live in their own crates.
//!
//! Start reading at `serve.rs`, then `compose.rs`.

pub mod compose;
mod extractor;
mod machine;
pub mod options;
pub mod probes;
mod serve;
mod stopped;

pub use admin_http::DEMO_TOKEN;
pub use extractor::{ExtractText, run_if_extractor};
pub use machine::Machine;
pub use serve::{Build, Greeter, ServeOptions, UNOPTIMISED_WARNING, runtime, serve};
