//! The time that a portal and the console need for a page on a small and a large site, and what logins add to the log.
//!
//! Pages alternate between the two servers, so that a change in the machine's speed affects both alike.

use std::io::{self, BufReader, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cluster_tests::http::HttpMessage;
use cluster_tests::ports::free_address;
use cluster_tests::server::{PASSWORD, lift_limits};
use cluster_tests::stream::Stream;
use cluster_tests::{Imap, Server, ServerOptions, log, wait};
use serde_json::Value;

use super::BenchmarkResult;
use super::recovery::add_accounts;

const DOMAIN: &str = "acme.example";
/// Number of accounts in the domain, each with one alias.
const ACCOUNTS: usize = 20;
/// Number of removed accounts in the domain.
const REMOVED: usize = 2;
/// The paths of a page's requests, and the length of the list that each returns.
pub(super) type Page = [(&'static str, Option<usize>)];
const PORTAL_PAGE: &Page = &[
    ("domains/acme.example", None),
    ("domains/acme.example/accounts", Some(ACCOUNTS)),
    ("domains/acme.example/aliases", Some(ACCOUNTS)),
    ("domains/acme.example/removed-accounts", Some(REMOVED)),
    ("domains/acme.example/usage", None),
];
/// The home page, the domain of all other accounts, and a search in it.
const CONSOLE_PAGE: &Page = &[
    ("site", None),
    ("domains/example.org", None),
    ("domains/example.org/accounts?order=address&limit=10", Some(10)),
    ("domains/example.org/accounts?order=address&prefix=load9&limit=1", Some(1)),
];

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures portal",
    about = "Measure a domain's page on a small and a large site, and the log entries of logins"
)]
pub struct Options {
    /// Number of other accounts on the small site.
    #[arg(long, default_value_t = 10_000)]
    pub small: usize,
    /// Number of other accounts on the large site.
    #[arg(long, default_value_t = 100_000)]
    pub large: usize,
    /// Number of times that the page is read from each site.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    pub pages: u32,
    /// Number of logins of one account.
    #[arg(long, default_value_t = 1000)]
    pub logins: u32,
}

/// Measures the page on both sites, then the logins on the small one.
///
/// # Errors
/// Fails if a request does, or a list is incomplete.
///
/// # Panics
/// If a server does not come up, or rejects a command.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let report = |name, value, aim| report(BenchmarkResult { name, value, aim });
    let sizes = [options.small, options.large];
    let sites = sizes.map(|accounts| log::timed("adding accounts", || Site::start(accounts)));
    for (name, page) in
        [("a portal's small domain", PORTAL_PAGE), ("the console's large domain", CONSOLE_PAGE)]
    {
        let medians = median_page_times(&sites, page, options.pages)
            .map_err(|error| format!("failed to read the page: {error}"))?;
        for (accounts, median) in sizes.into_iter().zip(medians) {
            let name = format!("{name}, with {accounts} accounts, median");
            report(name, format!("{:.2} ms", median.as_secs_f64() * 1e3), "");
        }
        let ratio = medians[1].div_duration_f64(medians[0]);
        report("the large site against the small one".to_owned(), format!("{ratio:.2} times"), "about 1");
    }

    let server = &sites[0].server;
    let before = log_entries(server);
    for _ in 0..options.logins {
        Imap::login(server.access()).ok("LOGOUT");
    }
    let added = log_entries(server) - before;
    report(
        format!("log entries added by {} logins of one account", options.logins),
        added.to_string(),
        "at most 1",
    );
    Ok(())
}

/// A server with the domain, and the API's address and token.
struct Site {
    server: Server,
    api: SocketAddr,
    token: String,
}

impl Site {
    fn start(other_accounts: usize) -> Self {
        let api = free_address();
        let server = Server::start_with(
            lift_limits(ServerOptions::default()).set("listen", "api", &format!("[\"{api}\"]")).set(
                "limits",
                "api_requests_per_second_max",
                "10000",
            ),
        );
        add_accounts(&server, other_accounts);
        for number in 0..ACCOUNTS + REMOVED {
            let address = format!("user{number}@{DOMAIN}");
            server.add_account(&address, PASSWORD, &[]);
            if number < ACCOUNTS {
                server.admin_ok(&["alias", "add", &address, &format!("alias{number}@{DOMAIN}")]);
            } else {
                server.admin_ok(&["account", "remove", &address, "--yes"]);
            };
        }
        let token = server.admin_ok(&["token", "add", "portal", "--role", "read-only"]);
        Self { server, api, token: token.trim().to_owned() }
    }
}

/// Returns the time of a page's requests, one after the other, without that of the TLS handshake.
pub(super) fn time_page(server: &Server, api: SocketAddr, token: &str, page: &Page) -> io::Result<Duration> {
    let stream = Stream::connect(api, wait::LIMIT)?.secure(&server.certificates().client())?;
    let (mut connection, started) = (BufReader::new(stream), Instant::now());
    for &(path, length) in page {
        let request =
            format!("GET /v1/{path} HTTP/1.1\r\nHost: {api}\r\nAuthorization: Bearer {token}\r\n\r\n");
        connection.get_mut().write_all(request.as_bytes())?;
        connection.get_mut().flush()?;
        let response = HttpMessage::read(&mut connection)?;
        let body: Value = serde_json::from_str(&response.body)?;
        if !response.start.contains(" 200") || body["items"].as_array().map(Vec::len) != length {
            return Err(io::Error::other(format!("{path}: {}: {body}", response.start)));
        }
    }
    Ok(started.elapsed())
}

fn median_page_times(sites: &[Site; 2], page: &Page, pages: u32) -> io::Result<[Duration; 2]> {
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..pages {
        for (site, times) in sites.iter().zip(&mut times) {
            times.push(time_page(&site.server, site.api, &site.token, page)?);
        }
    }
    Ok(times.map(|mut times| {
        times.sort_unstable();
        times[times.len() / 2]
    }))
}

/// Returns the number of entries that all groups of a server have applied.
fn log_entries(server: &Server) -> u64 {
    let status: Value =
        serde_json::from_str(&server.admin_ok(&["status", "--output", "json"])).expect("JSON");
    let groups = status[0]["groups"].as_array().expect("the groups of the node");
    groups.iter().map(|group| group["applied_index"].as_u64().expect("an index")).sum()
}
