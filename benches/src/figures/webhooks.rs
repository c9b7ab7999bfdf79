//! The delay of webhooks, and how much they slow down delivery, on one server with a local receiver.
//!
//! Rounds alternate between a server with webhooks and one without, so that a change in the machine's speed affects both alike.

use std::io;
use std::time::{Duration, Instant};

use cluster_tests::lmtp::Session;
use cluster_tests::webhook::WebhookReceiver;
use cluster_tests::{Server, ServerOptions, mail, wait};

use super::BenchmarkResult;
use super::recovery::add_accounts;
use crate::comparison::variant::account;

/// Number of concurrent LMTP connections, each with its own account.
pub(super) const CONNECTIONS: usize = 16;
const MESSAGE_BYTES: usize = 8 * 1024;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures webhooks",
    about = "Measure the delay of webhooks, and their effect on the LMTP rate"
)]
pub struct Options {
    /// Number of single deliveries whose webhook is timed.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    pub samples: u32,
    /// Number of rounds on each server for the LMTP rate.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,
    /// Number of messages that each of the 16 connections delivers in a round.
    #[arg(long, default_value_t = 250, value_parser = clap::value_parser!(u32).range(1..))]
    pub messages: u32,
}

/// Measures the delay on an otherwise idle server, then the rates.
///
/// # Errors
/// Fails if a delivery does.
///
/// # Panics
/// If a server does not come up, or an event does not arrive.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let failed = |error| format!("failed to deliver a message: {error}");
    let report = |name, value, aim| report(BenchmarkResult { name, value, aim });
    let receiver = WebhookReceiver::start();
    let [without, with] =
        [ServerOptions::default(), receiver.configure(ServerOptions::default())].map(|options| {
            let server = Server::start_with(options);
            add_accounts(&server, CONNECTIONS);
            server
        });

    let delays = delays(&with, &receiver, options.samples).map_err(failed)?;
    for (name, percent, aim) in [("median", 50, "under 20 ms"), ("p99", 99, "")] {
        let delay = delays[delays.len() * percent / 100];
        report(
            format!("from the LMTP reply to the webhook, {name}"),
            format!("{:.2} ms", delay.as_secs_f64() * 1e3),
            aim,
        );
    }

    let (mut off, mut on, mut draining) = (Duration::ZERO, Duration::ZERO, Duration::ZERO);
    let per_round = CONNECTIONS * options.messages as usize;
    for round in 0..options.rounds {
        off += deliver_round(&without, round, options.messages).map_err(failed)?;
        let events = receiver.count() + per_round;
        on += deliver_round(&with, round, options.messages).map_err(failed)?;
        // A backlog must not slow down the other server.
        let ended = Instant::now();
        await_events(&receiver, events);
        let last = receiver.requests().pop().map_or(ended, |request| request.arrived);
        draining += last.saturating_duration_since(ended);
    }
    let rate = |took: Duration| per_round as f64 * f64::from(options.rounds) / took.as_secs_f64();
    let share = |took| format!("{:.0} %", off.div_duration_f64(took) * 100.0);
    report(
        format!("LMTP rate with webhooks, {:.0}/s against {:.0}/s", rate(on), rate(off)),
        share(on),
        "at least 75 %",
    );
    report("the same, until the receiver has every event".to_owned(), share(on + draining), "");
    Ok(())
}

/// Returns the sorted times from a delivery's reply to its event. An event that overtakes the reply counts as zero.
fn delays(server: &Server, receiver: &WebhookReceiver, samples: u32) -> io::Result<Vec<Duration>> {
    let mut session = Session::connect(server.access().lmtp)?;
    let mut replies = Vec::new();
    for number in 0..samples as usize {
        let message = mail::large_message(&format!("Sample {number}"), MESSAGE_BYTES);
        session.deliver(&account(number % CONNECTIONS), &message)?;
        replies.push(Instant::now());
        await_events(receiver, replies.len());
    }
    let requests = receiver.requests().into_iter().zip(replies);
    let mut delays: Vec<_> =
        requests.map(|(request, reply)| request.arrived.saturating_duration_since(reply)).collect();
    delays.sort_unstable();
    Ok(delays)
}

fn await_events(receiver: &WebhookReceiver, count: usize) {
    wait::until("the events", || (receiver.count() >= count).then_some(()));
}

/// Delivers this many messages over each connection, and returns the time until the last reply.
pub(super) fn deliver_round(server: &Server, round: u32, messages: u32) -> io::Result<Duration> {
    let (address, started) = (server.access().lmtp, Instant::now());
    let deliver = move |connection| {
        let mut session = Session::connect(address)?;
        (0..messages).try_for_each(|number| {
            let message = mail::large_message(&format!("{round} {connection} {number}"), MESSAGE_BYTES);
            session.deliver(&account(connection), &message)
        })
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..CONNECTIONS).map(|connection| scope.spawn(move || deliver(connection))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("a client"))
    })?;
    Ok(started.elapsed())
}
