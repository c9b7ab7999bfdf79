//! The CPU time that exporting traces, metrics and logs adds to an APPEND.
//!
//! Each client alternates between two servers, so that a change in the machine's speed affects both alike.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

use cluster_tests::usage::cpu_time;
use cluster_tests::watch::get;
use cluster_tests::{Imap, Server, ServerOptions, mail};

use super::BenchmarkResult;

const CLIENTS: u32 = 16;
const APPENDS_PER_CLIENT: u32 = 1_000;

/// Compares a server that has neither metrics nor a collector with one that exports everything at the default rates.
///
/// # Panics
/// If an APPEND or an export fails.
#[must_use]
pub fn measure() -> Vec<BenchmarkResult> {
    let collector = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("\"http://{}\"", collector.local_addr().expect("an address"));
    // The thread ends with the process.
    std::thread::spawn(move || {
        collector.incoming().flatten().try_for_each(|stream| discard_request(&stream))
    });
    let servers = [
        ServerOptions::default().set("telemetry", "metrics", "false"),
        ServerOptions::default().set("telemetry", "otlp_endpoint", &url).set(
            "telemetry",
            "otlp_protocol",
            "\"http/protobuf\"",
        ),
    ]
    .map(Server::start_with);
    let used = || servers.each_ref().map(|server| cpu_time(server.pid()));
    let (before, text) = (used(), "A line of a message of 8 KiB.\n".repeat(256));
    std::thread::scope(|scope| {
        for client in 0..CLIENTS {
            let (mut sessions, text) = (servers.each_ref().map(|server| Imap::login(server.access())), &text);
            scope.spawn(move || {
                for number in 0..APPENDS_PER_CLIENT {
                    let message = mail::message(&format!("{client}-{number}"), text);
                    for session in &mut sessions {
                        session.append_to_inbox(&message);
                    }
                }
            });
        }
    });
    let after = used();
    assert!(get(&servers[1], "/metrics").body.contains("facteur_telemetry_export_failures_total 0\n"));
    let [off, on] = [0, 1].map(|at| (after[at] - before[at]) / (CLIENTS * APPENDS_PER_CLIENT));
    vec![BenchmarkResult {
        name: format!("CPU time of an APPEND with telemetry, {on:.2?} against {off:.2?}"),
        value: format!("{:+.1} %", (on.div_duration_f64(off) - 1.0) * 100.0),
        aim: "under 5 %",
    }]
}

fn discard_request(mut stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let length = head.filter_map(|line| line.strip_prefix("content-length: ")?.parse::<u64>().ok()).sum();
    io::copy(&mut reader.take(length), &mut io::sink())?;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
}
