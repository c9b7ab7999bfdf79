//! Idle sessions through an outage of all storage nodes, and the wave of subscriptions after it.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cluster_tests::cluster::Cluster;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Server, binary, lmtp, mail, usage, wait};

use super::checks::client::TIMEOUT;
use super::checks::{self, Report};
use crate::comparison::variant::account;

/// The sessions of one account, over all proxies.
const SESSIONS_PER_ACCOUNT: usize = 4;
/// One account in this many gets a message after the outage.
const RECIPIENT_STEP: usize = 20;
const LOGIN_THREADS: usize = 4;
const OUTAGE: Duration = Duration::from_secs(20);
/// The mail checks after the outage: their rate per second, and their duration.
const CHECK_RATE: f64 = 5.0;
const CHECK_TIME: Duration = Duration::from_secs(15);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures wave",
    about = "Measure idle sessions during and after an outage of all storage nodes"
)]
pub struct Options {
    /// Number of sessions on each proxy.
    #[arg(long, default_value_t = 4000)]
    pub sessions: usize,
    /// Number of proxies.
    #[arg(long, default_value_t = 1)]
    pub proxies: usize,
    /// Hold the sessions of this proxy. Each has a process of its own, because of the limit on open files.
    #[arg(long, hide = true)]
    pub hold: Option<SocketAddr>,
}

impl Options {
    fn accounts(&self) -> usize {
        (self.sessions * self.proxies).div_ceil(SESSIONS_PER_ACCOUNT).min(self.sessions)
    }
}

/// A process with the sessions of one proxy. It prints a line when they are idle, and another when they have been notified.
struct Holder(Child);

impl Holder {
    fn start(options: &Options, proxy: &Server) -> Self {
        let arguments = format!(
            "wave --sessions {} --proxies {} --hold {}",
            options.sessions,
            options.proxies,
            proxy.access().imap
        );
        let mut command = Command::new(std::env::current_exe().expect("the path of this program"));
        Self(
            command
                .args(arguments.split(' '))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .expect("a process"),
        )
    }

    fn await_line(&mut self) -> Result<(), String> {
        let line = self.0.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next()?.ok());
        line.map(drop).ok_or_else(|| "a session has failed".to_owned())
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

/// Measures a new cluster.
///
/// # Errors
/// If a session or a delivery fails.
///
/// # Panics
/// If the cluster does not start.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    let report = Report(report);
    if let Some(proxy) = options.hold {
        return hold(options, proxy, report).map_err(|error| error.to_string());
    }
    let mut cluster = checks::start_proxies(
        binary::path(),
        options.accounts(),
        options.proxies,
        Duration::ZERO,
        |options| options.set("auth", "argon2_memory", "\"1MiB\"").set("auth", "argon2_passes", "1"),
    );
    let mut holders = Vec::from_iter(cluster.proxies.iter().map(|proxy| Holder::start(options, proxy)));
    holders.iter_mut().try_for_each(Holder::await_line)?;
    let before = cores(&cluster, OUTAGE / 2);
    cluster.nodes.iter_mut().for_each(Server::kill);
    let added = cores(&cluster, OUTAGE) - before;
    report.figure("cores that the outage adds to a proxy", format!("{added:.3}"), "under 0.1");

    cluster.nodes.iter_mut().for_each(Server::restart_without_waiting);
    let access = cluster.access();
    let message = mail::message("Back", "Hello");
    let deliver =
        |number| lmtp::Session::connect(access.lmtp)?.deliver(&account(checks::ACCOUNTS + number), &message);
    // The first delivery waits for its leader.
    deliver(0).map_err(|error| error.to_string())?;
    let back = Instant::now();
    std::thread::scope(|scope| {
        let arrivals = checks::arrivals(CHECK_RATE, back, back + CHECK_TIME);
        let visits = scope.spawn(move || {
            checks::open_loop(&arrivals, |number, at| checks::check(access, number, at + TIMEOUT))
        });
        let recipients = options.accounts().div_ceil(RECIPIENT_STEP) - 1;
        let delivered = checks::open_loop(&vec![back; recipients.min(50)], |first, _| {
            (first..recipients).step_by(50).try_for_each(|index| deliver((index + 1) * RECIPIENT_STEP))
        });
        delivered.into_iter().collect::<Result<(), _>>().map_err(|error| error.to_string())?;
        holders.iter_mut().try_for_each(Holder::await_line)?;
        report.figure(
            "time from the first leader until all changes have arrived",
            format!("{:.1?}", back.elapsed()),
            "under 5 s",
        );
        report.failures("failed checks", visits.join().expect("the checks").iter(), "none");
        Ok(())
    })
}

/// Returns the cores that the first proxy uses during this time.
fn cores(cluster: &Cluster, time: Duration) -> f64 {
    let pid = cluster.proxies[0].pid();
    let before = usage::cpu_time(pid);
    wait::pass(time);
    (usage::cpu_time(pid) - before).div_duration_f64(time)
}

fn hold(options: &Options, proxy: SocketAddr, report: Report<'_>) -> std::io::Result<()> {
    checks::raise_file_limit();
    let open = |session: usize| -> std::io::Result<_> {
        let number = session % options.accounts();
        let mut stream = TcpStream::connect(proxy)?;
        stream.set_read_timeout(Some(wait::LIMIT * 5))?;
        let user = account(checks::ACCOUNTS + number);
        stream.write_all(
            format!("a LOGIN {user} \"{PASSWORD}\"\r\nb EXAMINE INBOX\r\nc IDLE\r\n").as_bytes(),
        )?;
        let mut reader = BufReader::with_capacity(512, stream);
        read_until(&mut reader, "+")?;
        Ok((number, reader))
    };
    let sessions = checks::open_loop(&[Instant::now(); LOGIN_THREADS], |first, _| {
        Vec::from_iter((first..options.sessions).step_by(LOGIN_THREADS).map(open))
    });
    let mut sessions: Vec<_> = sessions.into_iter().flatten().collect::<Result<_, _>>()?;
    report.text("idle");
    for (_, reader) in sessions.iter_mut().filter(|(number, _)| number % RECIPIENT_STEP == 0) {
        read_until(reader, "* 1 EXISTS")?;
    }
    report.text("notified");
    // The sessions stay until the benchmark ends.
    std::io::stdin().read_line(&mut String::new()).map(drop)
}

fn read_until(reader: &mut impl BufRead, start: &str) -> std::io::Result<()> {
    let mut last = String::new();
    for line in reader.lines() {
        last = line?;
        if last.starts_with(start) {
            return Ok(());
        }
    }
    Err(std::io::Error::other(format!("a session ended with: {last}")))
}
