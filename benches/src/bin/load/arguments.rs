//! Command-line arguments.

use std::path::PathBuf;

use clap::Parser;

use crate::rows::Row;

#[derive(Debug, Clone, Parser)]
#[command(name = "load", about = "Benchmark an IMAP or LMTP server", after_help = Row::help())]
pub struct Arguments {
    /// Host name or address of the server.
    #[arg(long, default_value = "127.0.0.1")]
    pub host: String,
    /// IMAP port (implicit TLS with --tls). If repeated, connections use the ports round-robin.
    #[arg(long = "port", default_value = "143")]
    pub ports: Vec<u16>,
    /// Login name; `{}` is replaced by the account number, from 0 to --accounts minus 1.
    #[arg(long)]
    pub user: String,
    /// Password of every account.
    #[arg(long)]
    pub password: String,
    /// Number of accounts that connections are spread over.
    #[arg(long, default_value_t = 1)]
    pub accounts: usize,
    /// Use implicit TLS, with a new TLS session for each connection.
    #[arg(long)]
    pub tls: bool,
    /// PEM file of trusted CA certificates; if unset, any certificate is accepted.
    #[arg(long)]
    pub cafile: Option<PathBuf>,
    /// LMTP port for the delivery rows; may be repeated like --port.
    #[arg(long = "lmtp-port", default_value = "24")]
    pub lmtp_ports: Vec<u16>,
    /// POP3 port for the row `poll` (implicit TLS with --tls); may be repeated like --port.
    #[arg(long = "pop3-port", default_value = "110")]
    pub pop3_ports: Vec<u16>,
    /// Recipient of deliveries, with `{}` as in --user; defaults to the login name.
    #[arg(long)]
    pub recipient: Option<String>,
    /// Number of runs of each row.
    #[arg(long, default_value_t = 5)]
    pub runs: usize,
    /// Duration of each run of a throughput row, in seconds.
    #[arg(long, default_value_t = 3.0)]
    pub seconds: f64,
    /// Size of each appended or delivered message, in bytes.
    #[arg(long, default_value_t = 8192)]
    pub message_bytes: usize,
    /// Draw message sizes from those of a large provider: 1 kB to 4.5 MB, and 154 kB on average.
    #[arg(long, conflicts_with = "message_bytes")]
    pub size_mix: bool,
    /// Seed for generating messages.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// PID of a server process; memory and CPU time are reported for it and its descendants.
    #[arg(long = "pid")]
    pub pids: Vec<u32>,
    /// Before and after each run of a throughput row, wait until the server's processes are idle. Its CPU time then includes the work
    /// that follows a response, such as asynchronous replication.
    #[arg(long)]
    pub until_idle: bool,
    /// Delay before the memory of idle sessions is measured, and before each `store-paused`, in seconds.
    #[arg(long, default_value_t = 15.0)]
    pub settle_seconds: f64,
    /// Assume that an earlier invocation filled the mailboxes, so that the server does not touch them before the
    /// measurement. For `fetch-list-first`, that invocation must have run `fill`.
    #[arg(long)]
    pub prepared: bool,
    /// Shell command that clears the server's caches (a restart, for example) before each run of a `…-first` row. The
    /// run starts once the server sends its greeting again.
    #[arg(long)]
    pub before_first: Option<String>,
    /// Number of client threads; one gives the most stable timings, more are needed to saturate a fast server.
    #[arg(long, default_value_t = 1)]
    pub threads: usize,
    /// Name of the server in the report.
    #[arg(long, default_value = "server")]
    pub label: String,
    /// Also write the report to this file as JSON.
    #[arg(long)]
    pub json: Option<PathBuf>,
    /// Rows to measure, in this order, each `name` or `name:number`.
    #[arg(required = true)]
    pub rows: Vec<Row>,
}
