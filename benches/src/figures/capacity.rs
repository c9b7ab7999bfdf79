//! The memory, disk use and start times of one standalone node, at one or several sizes.
//!
//! The data directory is on a loop-mounted ext4 image in the temporary directory, so that its power can be cut. This
//! needs root.

mod memory;
mod population;

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster_tests::cluster::timed;
use cluster_tests::disk::{Disk, FileSystem, evict};
use cluster_tests::{Scratch, Server, ServerOptions, binary, usage, wait};

use super::BenchmarkResult;
use super::cgroup::Cgroup;
use memory::MemorySampler;
use population::{Population, Size};

/// Disk space to provide, with a margin of about half.
const DISK_BYTES_PER_MESSAGE: u64 = 3_500;
const DISK_BYTES_PER_ACCOUNT: u64 = 9_000;
/// Disk space for the logs, which do not grow with the data.
const DISK_BYTES_FIXED: u64 = 4 << 30;
/// A start that takes longer counts as a hang.
const START_TIME_MAX: Duration = Duration::from_secs(1800);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures capacity", about = "Measure the memory, disk use and start times of one node")]
pub struct Options {
    /// Number of messages of 0.9 KB; with a list, the node is measured at each size.
    #[arg(long, value_delimiter = ',', default_value = "20000")]
    pub messages: Vec<u64>,
    /// Number of accounts: one number, or one for each size.
    #[arg(long, value_delimiter = ',', default_value = "1000")]
    pub accounts: Vec<u64>,
    /// Messages in each account that has mail, or more if there are too few accounts. The other accounts stay empty.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub messages_per_account: u64,
    /// Messages per APPEND command. Up to 70 are stored inline in the log.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub batch: u64,
    /// Run the server in a cgroup with this memory limit, which includes its page cache.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub memory_mib: Option<u32>,
    /// Seconds to wait before memory is read, so that work after a start or a fill is included.
    #[arg(long, default_value_t = 10)]
    pub settle_seconds: u64,
    /// Override a setting of the server, such as `storage.engine=fjall` or `encryption.keys_file=FILE`.
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub settings: Vec<String>,
}

impl Options {
    fn sizes(&self) -> Result<Vec<Size>, String> {
        if self.accounts.len() != 1 && self.accounts.len() != self.messages.len() {
            return Err("--accounts needs one number, or as many as --messages".to_owned());
        }
        if self.accounts.contains(&0) || self.messages.contains(&0) {
            return Err("--accounts and --messages must be at least 1".to_owned());
        }
        if !self.accounts.is_sorted() || !self.messages.is_sorted() {
            return Err("--accounts and --messages must be in ascending order".to_owned());
        }
        let sizes = self.accounts.iter().cycle().zip(&self.messages);
        Ok(sizes.map(|(&accounts, &messages)| Size { accounts, messages }).collect())
    }
}

/// What precedes a start.
#[derive(Clone, Copy)]
enum Outage {
    CleanStop,
    Kill,
    PowerCut,
    TablesDeleted,
}

impl Outage {
    const ALL: [Self; 4] = [Self::CleanStop, Self::Kill, Self::PowerCut, Self::TablesDeleted];

    fn name(self) -> &'static str {
        match self {
            Self::CleanStop => "a clean stop",
            Self::Kill => "a kill",
            Self::PowerCut => "a power cut",
            Self::TablesDeleted => "deleting the tables",
        }
    }
}

/// Fills a node to each size and measures it. Results are reported as they become known.
///
/// # Errors
/// If the options are inconsistent, or the machine lacks the privileges or the disk space.
///
/// # Panics
/// If the server fails, or sampled mail is missing or differs. The disk image is then kept.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let sizes = options.sizes()?;
    let image_bytes = sizes.iter().map(disk_bytes).max().unwrap_or(DISK_BYTES_FIXED);
    check_machine(image_bytes)?;
    let scratch = Scratch::new();
    let limit = options.memory_mib.map(Cgroup::with_memory).transpose()?;
    let disk = Disk::make(FileSystem::Ext4, image_bytes >> 20);
    disk.limit_read_ahead();
    let memory = MemorySampler::start(scratch.join("pid"));
    let mut server_options = ServerOptions::default()
        .data(&disk.path().join("data"))
        .program(&launcher(&scratch, limit.as_ref(), &options.settings))
        .set("server", "shutdown_timeout", "\"30s\"");
    server_options.start_time_max = Some(START_TIME_MAX);
    let mut benchmark = Benchmark {
        server: Server::try_start_process(server_options)?,
        population: Population::new(&sizes, options.messages_per_account, options.batch),
        disk: &disk,
        memory: &memory,
        settle: Duration::from_secs(options.settle_seconds),
        report,
    };
    for size in sizes {
        benchmark.grow_to(size);
        Outage::ALL.into_iter().for_each(|outage| benchmark.restart(outage));
    }
    Ok(())
}

fn disk_bytes(size: &Size) -> u64 {
    let messages = size.messages.saturating_mul(DISK_BYTES_PER_MESSAGE);
    let accounts = size.accounts.saturating_mul(DISK_BYTES_PER_ACCOUNT);
    DISK_BYTES_FIXED.saturating_add(messages).saturating_add(accounts)
}

fn check_machine(image_bytes: u64) -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("this benchmark mounts a disk image, which needs root".to_owned());
    }
    let directory = std::env::temp_dir();
    let space = rustix::fs::statvfs(&directory);
    let space = space
        .map_err(|error| format!("failed to read the free space of {}: {error}", directory.display()))?;
    let free_bytes = space.f_bavail.saturating_mul(space.f_frsize);
    if free_bytes >= image_bytes {
        Ok(())
    } else {
        Err(format!(
            "this size needs {} GiB, but {} has {} GiB free; TMPDIR selects another directory",
            image_bytes.div_ceil(1 << 30),
            directory.display(),
            free_bytes >> 30
        ))
    }
}

/// Writes the script that becomes the server. It joins the cgroup first, so that the server sees its limit when it
/// starts, and publishes its PID, so that memory is sampled during the start.
fn launcher(scratch: &Scratch, limit: Option<&Cgroup>, settings: &[String]) -> PathBuf {
    let quote = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let path = |path: &Path| quote(&path.to_string_lossy());
    let mut lines = vec!["#!/bin/sh -e".to_owned()];
    let pid_files = limit.map(Cgroup::processes).into_iter().chain([scratch.join("pid")]);
    lines.extend(pid_files.map(|file| format!("echo $$ > {}", path(&file))));
    let settings: Vec<_> = settings.iter().map(|setting| format!("--set {}", quote(setting))).collect();
    lines.push(format!("exec {} \"$@\" {}\n", path(binary::path()), settings.join(" ")));
    let script = scratch.file("serve", lines.join("\n"));
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("an executable script");
    script
}

struct Benchmark<'a> {
    server: Server,
    population: Population,
    disk: &'a Disk,
    memory: &'a MemorySampler,
    settle: Duration,
    report: &'a dyn Fn(BenchmarkResult),
}

impl Benchmark<'_> {
    fn grow_to(&mut self, size: Size) {
        let before = self.population.size();
        self.say(&format!("== {} accounts, {} messages", size.accounts, size.messages), "");
        self.memory.reset_peak();
        let ((), took) = timed(|| self.population.add_accounts(&self.server, size.accounts));
        self.say_rate("accounts added", size.accounts - before.accounts, took);
        let (retries, took) = timed(|| self.population.add_messages(self.server.access(), size.messages));
        self.say_rate("messages appended", size.messages - before.messages, took);
        if retries > 0 {
            self.say("  sessions that failed and were retried", &retries.to_string());
        }
        self.population.verify(self.server.access());
        self.say_memory();
        let descriptors = fs::read_dir(format!("/proc/{}/fd", self.server.pid()));
        self.say("  open descriptors", &descriptors.expect("a running server").count().to_string());
        let entries = fs::read_dir(self.server.data()).expect("the data directory").flatten();
        let mut directories: Vec<_> =
            entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
        directories.sort();
        for directory in directories {
            let (name, bytes) = (directory.file_name().unwrap_or_default(), allocated_bytes(&directory));
            if bytes >= 1 << 20 {
                self.say(&format!("  disk use of {}", name.display()), &mebibytes(bytes));
            }
        }
    }

    fn restart(&mut self, outage: Outage) {
        // The start must recover recent writes, which have only been synced to the log.
        self.population.add_recent_mail(self.server.access());
        match outage {
            Outage::CleanStop => self.stop(),
            Outage::Kill => self.server.kill(),
            Outage::PowerCut => {
                self.disk.cut_power();
                self.server.kill();
                self.disk.power_up();
                cluster_tests::damage::change_boot_id(&self.server.data());
                self.disk.evict_image();
            }
            Outage::TablesDeleted => {
                self.server.kill();
                if let Err(error) = fs::remove_dir_all(self.server.data().join("tables")) {
                    assert_eq!(error.kind(), ErrorKind::NotFound, "failed to delete the tables");
                    self.say("this engine has no tables to delete", "");
                }
            }
        }
        // Whatever the start needs then comes from the disk, as on a node whose data is much larger than its memory.
        let data = fs::File::open(self.server.data()).expect("the data directory");
        rustix::fs::syncfs(data).expect("a synced file system");
        evict(&self.server.data()).expect("evicted files");
        self.memory.reset_peak();
        let started = Instant::now();
        self.server.restart();
        let served = self.population.await_service(self.server.access());
        let name = format!("after {}, LOGIN and FETCH work in", outage.name());
        let since_start = |at: Option<&Instant>| seconds(*at.expect("a sampled account") - started);
        self.say(&name, &since_start(served.iter().min()));
        let name = format!("  for all {} sampled accounts", served.len());
        self.say(&name, &since_start(served.iter().max()));
        let read = usage::read_bytes(self.server.pid());
        self.say("  read from the disk until then", &mebibytes(read));
        self.population.verify(self.server.access());
        self.say_memory();
    }

    fn stop(&mut self) {
        let (status, took) = timed(|| self.server.stop());
        assert!(status.is_some_and(|status| status.success()), "the server stopped with {status:?}");
        self.say("a clean stop takes", &seconds(took));
    }

    fn say_memory(&self) {
        wait::pass(self.settle);
        let serving = self.memory.sample().expect("a running server");
        self.say("  anonymous memory while serving", &mebibytes(serving));
        self.say("  anonymous memory at its peak", &mebibytes(self.memory.peak()));
    }

    fn say_rate(&self, name: &str, count: u64, took: Duration) {
        if count > 0 {
            let rate = count as f64 / took.as_secs_f64();
            self.say(&format!("{count} {name} in {}", seconds(took)), &format!("{rate:.0} /s"));
        }
    }

    fn say(&self, name: &str, value: &str) {
        (self.report)(BenchmarkResult { name: name.to_owned(), value: value.to_owned(), aim: "" });
    }
}

/// Returns the disk space of a file or a tree. Files that the server removes meanwhile count as empty.
fn allocated_bytes(path: &Path) -> u64 {
    let own = fs::symlink_metadata(path).map_or(0, |metadata| metadata.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries.map(|entry| allocated_bytes(&entry.path())).sum::<u64>()
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}
