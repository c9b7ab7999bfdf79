//! A load generator for IMAP and LMTP servers. It is server-agnostic, so the same seeded load can be applied to any
//! server and the results compared.
//!
//! Each row of the report is one benchmark (`rows`), selected on the command line as `name` or `name:number`. Rows
//! verify the server's responses: a rejection, a missing message or a wrong count aborts the run, so errors are never
//! counted as throughput. Start reading at `rows.rs`.

mod arguments;
mod imap;
mod lmtp;
mod message;
mod pop3;
mod processes;
mod reader;
mod report;
mod rows;
mod statistics;
mod stream;
mod target;
mod throughput;

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;

fn main() -> ExitCode {
    match measure(arguments::Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // There is nowhere to report a failure to write to stderr.
            let _ = writeln!(std::io::stderr(), "load: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn measure(arguments: arguments::Arguments) -> anyhow::Result<()> {
    // A single thread keeps cross-thread wake-ups out of the measured latency.
    let mut builder = match arguments.threads {
        0 | 1 => tokio::runtime::Builder::new_current_thread(),
        threads => {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            builder.worker_threads(threads);
            builder
        }
    };
    let runtime = builder.enable_all().build().context("starting the runtime")?;
    let json = arguments.json.clone();
    let report = runtime.block_on(rows::run(arguments))?;
    report.print()?;
    match json {
        Some(path) => report.write(&path),
        None => Ok(()),
    }
}
