//! A user's cold reads beside a refill and a first backup, on a disk with few operations a second.
//!
//! Two nodes share that disk, so it does not matter which of them serves the user or the job. Their bodies are evicted from the kernel's
//! cache all the time, as on a node whose mail is a hundred times its memory.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io};

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::disk::{Disk, FileSystem, evict};
use cluster_tests::network::Party;
use cluster_tests::server::lift_limits;
use cluster_tests::{Imap, Scratch, Server, log, wait};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::cgroup::Cgroup;
use super::checks::Report;
use super::cold::visits::message;

const SAMPLE_TIME: Duration = Duration::from_secs(10);
const EVICTION_INTERVAL: Duration = Duration::from_millis(200);
/// The user reads this many random messages at a time, so that the disk and not the CPU limits them.
const MESSAGES_PER_FETCH: usize = 32;
/// The node that is refilled.
const THIRD: usize = 2;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures background",
    about = "Measure cold reads beside a refill and a first backup; needs root"
)]
pub struct Options {
    /// Measure this server binary first.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// The number of messages. The jobs must outlast two samples of ten seconds.
    #[arg(long, default_value_t = 16_000)]
    pub messages: u64,
    /// The disk's reads a second.
    #[arg(long, default_value_t = 600)]
    pub reads: u32,
}

/// The cluster and its slow disk. The fields are dropped in this order.
struct Site {
    cluster: Cluster,
    limit: Cgroup,
    disk: Disk,
    messages: u64,
}

/// Measures each binary.
///
/// # Errors
/// If the disk cannot be limited.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    for program in options.baseline.as_deref().into_iter().chain([cluster_tests::binary::path()]) {
        report(&format!("\n{}", program.display()));
        let backups = Scratch::new();
        let mut site = Site::fill(options, program)?;
        site.measure(&backups, Report(report)).map_err(|error| error.to_string())?;
    }
    Ok(())
}

impl Site {
    fn fill(options: &Options, program: &Path) -> Result<Self, String> {
        let disk = Disk::make(FileSystem::Ext4, 16 * 1024);
        disk.limit_read_ahead();
        let cluster = Cluster::build(Plan::default(), |party, server| {
            let server = lift_limits(server).program(program).slow_elections().set("storage", "groups", "1");
            match party {
                Party::Node(index) if index != THIRD => server.data(&disk.path().join(index.to_string())),
                Party::Node(_) | Party::Proxy(_) | Party::Clients => server,
            }
        });
        let mut client = Imap::login(cluster.access());
        let numbers = Vec::from_iter(0..options.messages);
        log::timed("adding mail", || {
            for some in numbers.chunks(100) {
                client.append_all("INBOX", &Vec::from_iter(some.iter().copied().map(message)));
            }
        });
        Ok(Self {
            cluster,
            limit: Cgroup::with_reads(&disk.device(), options.reads)?,
            disk,
            messages: options.messages,
        })
    }

    fn measure(&mut self, backups: &Scratch, report: Report<'_>) -> io::Result<()> {
        self.cluster.nodes[THIRD].stop();
        self.restart(|_| ())?;
        let (alone, _) = self.sample(true)?;
        report.figure("a FETCH of 32 cold messages", format!("{alone:.0?}"), "");
        let compare = |site: &Self, job: &str| {
            let (time, _) = site.sample(true)?;
            let ratio = format!("{:.2}", time.as_secs_f64() / alone.as_secs_f64());
            report.figure(format!("times as long beside {job}"), ratio, "at most 1.5");
            // The job notices within seconds that the user has left.
            wait::pass(Duration::from_secs(3));
            let (_, reads) = site.sample(false)?;
            report.figure(format!("reads a second of {job} without the user"), reads.to_string(), "");
            io::Result::Ok(())
        };

        // The replica keeps its rows, and so goes straight to fetching the bodies.
        let third = &mut self.cluster.nodes[THIRD];
        for entry in fs::read_dir(third.data().join("blobs"))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "blobs")
                && path.metadata()?.len() > 1 << 20
            {
                fs::File::options().write(true).open(path)?.set_len(512)?;
            }
        }
        third.restart();
        wait::until("the refill to begin", || {
            let ((), counts) = self.disk.count(|| self.cold(|| wait::pass(Duration::from_secs(1))));
            (counts.reads > 200).then_some(())
        });
        compare(self, "a refill")?;
        self.cluster.nodes[THIRD].kill();

        let destination = format!("{:?}", backups.join("backups"));
        self.restart(|node| node.reconfigure(|options| options.set("backup", "destination", &destination)))?;
        wait::until("the backup to begin", || {
            let ((), counts) = self.disk.count(|| self.cold(|| wait::pass(Duration::from_secs(1))));
            (counts.reads > 200).then_some(())
        });
        compare(self, "a first backup")
    }

    /// Restarts the two nodes, and limits their reads.
    fn restart(&mut self, change: impl Fn(&mut Server)) -> io::Result<()> {
        for node in &mut self.cluster.nodes[..THIRD] {
            node.stop();
        }
        for node in &mut self.cluster.nodes[..THIRD] {
            change(node);
            node.restart();
            fs::write(self.limit.processes(), node.pid().to_string())?;
        }
        Ok(())
    }

    /// Returns the mean time of the user's FETCH, if there is a user, and the disk's reads a second.
    fn sample(&self, has_user: bool) -> io::Result<(Duration, u64)> {
        let mut client = wait::until("a login", || {
            let access = self.cluster.access();
            Imap::try_login(access, &access.user).ok()
        });
        client.ok("SELECT INBOX");
        let mut random = StdRng::seed_from_u64(1);
        let mut fetch = || {
            let uids = (0..MESSAGES_PER_FETCH).map(|_| random.random_range(1..=self.messages).to_string());
            client.ok(format!("UID FETCH {} (BODY.PEEK[])", Vec::from_iter(uids).join(",")));
        };
        evict(self.disk.path())?;
        let (began, mut fetches) = (Instant::now(), 0);
        let ((), counts) = self.disk.count(|| {
            self.cold(|| {
                while has_user && began.elapsed() < SAMPLE_TIME {
                    fetch();
                    fetches += 1;
                }
                wait::pass(SAMPLE_TIME.saturating_sub(began.elapsed()));
            });
        });
        Ok((began.elapsed() / fetches.max(1), counts.reads / began.elapsed().as_secs()))
    }

    /// Runs `work` while the bodies are evicted again and again.
    fn cold(&self, work: impl FnOnce()) {
        let is_over = AtomicBool::new(false);
        let directories = [0, 1].map(|index| self.cluster.nodes[index].data().join("blobs"));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let end = Instant::now() + 6 * SAMPLE_TIME;
                while !is_over.load(Ordering::Relaxed) && Instant::now() < end {
                    // A file may be deleted meanwhile.
                    let _ = directories.iter().try_for_each(|directory| evict(directory));
                    wait::pass(EVICTION_INTERVAL);
                }
            });
            work();
            is_over.store(true, Ordering::Relaxed);
        });
    }
}
