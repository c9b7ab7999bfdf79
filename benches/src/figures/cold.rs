//! The disk operations of accounts that are not in memory, beside Dovecot.
//!
//! Each server has a file system of its own, and is restarted and evicted from the kernel's cache before each row.

mod living;
mod new_leader;
mod site;
pub(super) mod visits;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use cluster_tests::cluster::timed;
use cluster_tests::sync_faults::Reads;
use cluster_tests::{Imap, log, wait};

use super::checks::{self, Report};
use crate::comparison::variant::account;
use site::Site;
use visits::Visit;

const SENDERS: usize = 4;
/// The read operations a second of a cloud volume, and of a RAID of hard disks.
const VOLUME_READS: u32 = 3_000;
const RAID_READS: u32 = 600;
/// Twenty sessions of a day. This is an estimate, since no provider publishes its mix: clients check twice for each delivery, and
/// under half of the mail is opened.
const MIX: [(Visit, usize); 5] =
    [(Visit::Check, 10), (Visit::Delivery, 5), (Visit::Read, 2), (Visit::FirstPage, 2), (Visit::Search, 1)];
const MIX_ROUNDS: usize = 4;
/// Each has an account of its own. The next is that of the slow SORT, and all others form the crowd.
const ROWS: [Visit; 6] =
    [Visit::Check, Visit::FirstPage, Visit::Search, Visit::Read, Visit::Download, Visit::Jmap];

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures cold", about = "Count the disk operations of cold accounts; needs root")]
pub struct Options {
    /// Measure this server binary first, with the first engine.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// The table engines, and `dovecot`.
    #[arg(long, value_delimiter = ',', default_value = "sled,fjall,dovecot")]
    pub servers: Vec<String>,
    /// The number of accounts. With fewer than 25, the crowd and the mix are left out.
    #[arg(long, default_value_t = 25, value_parser = clap::value_parser!(u16).range(7..))]
    pub accounts: u16,
    /// The number of messages in each.
    #[arg(long, default_value_t = 1_000)]
    pub messages: usize,
    /// Measure folders that live for this many days instead, in six accounts.
    #[arg(long, default_value_t = 0)]
    pub days: u32,
}

/// Fills and measures each server.
///
/// # Errors
/// If a request fails, or the disk cannot be limited.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    let engine = options.servers.iter().find(|name| *name != "dovecot");
    let baseline = options.baseline.as_deref().zip(engine);
    let servers = options.servers.iter().map(|name| (cluster_tests::binary::path(), name));
    for (program, name) in baseline.into_iter().chain(servers) {
        let mut site = if name == "dovecot" {
            report("\nDovecot");
            Site::dovecot(options)
        } else {
            report(&format!("\n{} with {name}", program.display()));
            Site::facteur(options, program, name)
        };
        let measured = if options.days > 0 {
            living::measure(&mut site, options, Report(report))
        } else {
            measure_site(&mut site, options, Report(report))
        };
        measured.map_err(|error| error.to_string())?;
        drop(site);
        if options.days > 0 && name != "dovecot" {
            new_leader::measure(program, name, options.messages, Report(report))
                .map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}

fn measure_site(site: &mut Site, options: &Options, report: Report<'_>) -> io::Result<()> {
    let accounts = usize::from(options.accounts);
    let (filled, counts) = site.count(|site| log::timed("delivering", || fill(site, options)));
    filled?;
    let each = |count: u64| count as f64 / (accounts * options.messages) as f64;
    let cost = format!("{:.1}, {:.1}", each(counts.writes), each(counts.flushes));
    report.figure("a delivery beside three others: writes, flushes", cost, "");
    for (number, visit) in ROWS.into_iter().enumerate() {
        if site.offers(visit) {
            measure_row(site, visit, number, report)?;
        }
    }
    if site.can_delay_reads() {
        site.cool(None)?;
        let mut client = visits::in_inbox(site, ROWS.len())?;
        site.set_reads(Reads::Slow);
        let (_, time) = timed(|| client.ok(visits::SORT));
        site.set_reads(Reads::Normal);
        report.figure("first SORT with 5 ms more for each read", format!("{time:.2?}"), "1.5 s for 1,000");
    }
    if accounts >= 25 {
        measure_crowd(site, ROWS.len() + 1..accounts, report)?;
        measure_mix(site, accounts, report)?;
    }
    Ok(())
}

/// Delivers to all accounts in turn, so that no two messages of an account are neighbours.
fn fill(site: &Site, options: &Options) -> io::Result<()> {
    let (accounts, address) = (usize::from(options.accounts), site.access().lmtp);
    let sent = checks::open_loop(&[Instant::now(); SENDERS], |sender, _| {
        let mut session = cluster_tests::lmtp::Session::connect(address)?;
        let mut numbers = (sender..accounts * options.messages).step_by(SENDERS);
        numbers.try_for_each(|number| {
            session.deliver(&account(number % accounts), &visits::message(number as u64))
        })
    });
    sent.into_iter().collect()
}

fn measure_row(site: &mut Site, visit: Visit, account: usize, report: Report<'_>) -> io::Result<()> {
    for which in ["first", "second"] {
        site.cool(None)?;
        let (done, counts) = site.count(|site| visit.run(site, account));
        done?;
        let cost = format!("{} ({:.1} MB)", counts.reads, counts.read_bytes as f64 / 1e6);
        report.figure(format!("{}: reads of the {which} visit", visit.name()), cost, "");
    }
    let mut fastest = Duration::MAX;
    for _ in 0..25 {
        let (done, time) = timed(|| visit.run(site, account));
        fastest = done.map(|()| fastest.min(time))?;
    }
    report.figure(format!("{}: warm, the best of 25", visit.name()), format!("{fastest:.1?}"), "");
    Ok(())
}

/// Times the work of bystanders while a crowd sorts and lists its folders for the first time on hard disks.
fn measure_crowd(site: &mut Site, crowd: std::ops::Range<usize>, report: Report<'_>) -> io::Result<()> {
    site.cool(Some(RAID_READS))?;
    let stored = site.used_bytes();
    let mut waiting = Vec::new();
    for number in crowd.clone() {
        for command in [visits::SORT, "UID FETCH 1:* (ENVELOPE)"] {
            waiting.push((visits::in_inbox(site, number)?, command));
        }
    }
    let mut sorter = visits::in_inbox(site, 0)?;
    let messages = sorter.count("INBOX") * crowd.len() as u64;
    let times = std::thread::scope(|scope| {
        for (client, command) in &mut waiting {
            scope.spawn(move || open_folder(client, command));
        }
        wait::pass(Duration::from_secs(2));
        let (read, reading) = timed(|| Visit::Read.run(site, 3));
        read.map(|()| [reading, timed(|| sorter.ok("UID SORT (ARRIVAL) UTF-8 ALL")).1])
    })?;
    for (name, time) in ["a login and a small read", "SORT by arrival"].into_iter().zip(times) {
        report.figure(
            format!("{name} beside {} first visits", crowd.len()),
            format!("{time:.2?}"),
            "under 1 s",
        );
    }
    drop((waiting, sorter));
    site.cool(None)?;
    let growth = site.used_bytes().saturating_sub(stored) / messages;
    report.figure("disk space that those visits add for each message", format!("{growth} B"), "");
    Ok(())
}

fn open_folder(client: &mut Imap, command: &str) {
    let tag = client.begin(command).expect("a connection");
    // The crowd may take longer than a client of the tests waits.
    while !client.read_response(Duration::from_mins(10)).expect("a response").starts_with(tag.as_bytes()) {}
}

/// Runs the mix, with another cold account for each session, after every account has been used.
fn measure_mix(site: &mut Site, accounts: usize, report: Report<'_>) -> io::Result<()> {
    for account in 0..accounts {
        [Visit::FirstPage, Visit::Search].into_iter().try_for_each(|visit| visit.run(site, account))?;
    }
    let mix = Vec::from_iter(MIX.into_iter().flat_map(|(visit, count)| vec![visit; count]));
    let (mut time, mut reads) = (Duration::ZERO, 0);
    for round in 0..MIX_ROUNDS {
        site.cool(Some(VOLUME_READS))?;
        let ((done, taken), counts) = site.count(|site| {
            let session = |number: usize, _| mix[number].run(site, (number + 7 * round) % accounts);
            timed(|| checks::open_loop(&vec![Instant::now(); mix.len()], session))
        });
        done.into_iter().collect::<io::Result<()>>()?;
        (time, reads) = (time + taken, reads + counts.reads);
    }
    let sessions = (mix.len() * MIX_ROUNDS) as f64;
    report.figure("the mix: reads for each session", format!("{:.1}", reads as f64 / sessions), "");
    let rate = format!("{:.0}", sessions / time.as_secs_f64());
    report.figure("the mix: sessions a second at 3,000 reads a second", rate, "twice Dovecot's");
    Ok(())
}
