//! A server on a file system of its own, whose operations are counted.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use cluster_tests::disk::{Counts, Disk, FileSystem, evict};
use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::{Access, PASSWORD, lift_limits};
use cluster_tests::sync_faults::{Reads, SyncFaults};
use cluster_tests::{Server, ServerOptions, usage, wait, watch};
use rustix::fs::syncfs;

use super::Options;
use super::visits::Visit;
use crate::comparison::variant::{PASSWORD_HASH, account};
use crate::figures::cgroup::Cgroup;

const DISK_MIB: u64 = 16 * 1024;
/// Longer than the pauses between the checks that follow a start.
const QUIET_TIME: Duration = Duration::from_millis(1_500);
/// Longer than the delay from a start until the sweep and the fill job take their turns.
const JOB_DELAY: Duration = Duration::from_secs(70);

/// A server and its disk. The fields are dropped in this order.
pub(super) struct Site {
    server: Running,
    limit: Option<Cgroup>,
    disk: Disk,
    pub(super) jmap: SocketAddr,
}

enum Running {
    Facteur(Box<Server>, SyncFaults),
    Dovecot(Box<Dovecot>),
}

impl Site {
    pub(super) fn facteur(options: &Options, program: &Path, engine: &str) -> Self {
        Self::start(|mount, jmap| {
            let faults = SyncFaults::build();
            let mut settings = lift_limits(ServerOptions::default())
                .program(program)
                .data(&mount.join("data"))
                .set("storage", "engine", &format!("{engine:?}"))
                .set("jmap", "http", &format!("[\"{jmap}\"]"));
            if options.days > 0 {
                // A night then has the turn of every group, and purges what was deleted the day before.
                settings = settings.set("storage", "groups", "1").set("undelete", "retention", "\"0s\"");
            }
            let server = Server::start_with(faults.configure(Party::Node(0), settings));
            for number in 0..options.accounts {
                server.add_account(&account(number.into()), PASSWORD, &[]);
            }
            Running::Facteur(Box::new(server), faults)
        })
    }

    pub(super) fn dovecot(options: &Options) -> Self {
        Self::start(|mount, _| {
            fs::set_permissions(mount, fs::Permissions::from_mode(0o777)).expect("a writable mount");
            let mount = mount.display();
            Running::Dovecot(Box::new(Dovecot::start(&DovecotOptions {
                accounts: (0..options.accounts.into()).map(account).collect(),
                password: PASSWORD_HASH.to_owned(),
                settings: format!("mail_location = sdbox:{mount}/%u\nmail_fsync = always\n"),
                ..DovecotOptions::default()
            })))
        })
    }

    fn start(server: impl FnOnce(&Path, SocketAddr) -> Running) -> Self {
        let disk = make_disk();
        let jmap = free_address();
        Self { server: server(disk.path(), jmap), limit: None, disk, jmap }
    }

    pub(super) fn access(&self) -> &Access {
        match &self.server {
            Running::Facteur(server, _) => server.access(),
            Running::Dovecot(server) => server.access(),
        }
    }

    pub(super) fn offers(&self, visit: Visit) -> bool {
        visit != Visit::Jmap || matches!(self.server, Running::Facteur(..))
    }

    pub(super) fn can_delay_reads(&self) -> bool {
        matches!(self.server, Running::Facteur(..))
    }

    pub(super) fn set_reads(&self, reads: Reads) {
        if let Running::Facteur(_, faults) = &self.server {
            faults.set_reads(0, reads);
        }
    }

    /// Returns the space of the mail and what is derived from it, without Facteur's log and tables.
    pub(super) fn used_bytes(&self) -> u64 {
        match &self.server {
            Running::Facteur(server, _) => usage::disk_bytes(&server.data().join("blobs")),
            Running::Dovecot(_) => usage::disk_bytes(self.disk.path()),
        }
    }

    /// Restarts the server, and then evicts its files, since a start reads some. It may then read this often a second.
    pub(super) fn cool(&mut self, reads_max: Option<u32>) -> io::Result<()> {
        let pid = match &mut self.server {
            Running::Facteur(server, _) => {
                server.stop();
                server.restart();
                server.pid()
            }
            Running::Dovecot(server) => {
                server.restart();
                server.pid()
            }
        };
        evict_when_quiet(&self.disk)?;
        self.limit = None;
        if let Some(reads) = reads_max {
            let limit = Cgroup::with_reads(&self.disk.device(), reads).map_err(io::Error::other)?;
            fs::write(self.limit.insert(limit).processes(), pid.to_string())?;
        }
        Ok(())
    }

    /// Lets the night pass that ends this day, and returns the operations of its background work. Dovecot has none with sdbox.
    pub(super) fn pass_night(&mut self, day: u32) -> io::Result<Counts> {
        let Running::Facteur(server, _) = &mut self.server else {
            return Ok(self.count(|_| ()).1);
        };
        server.stop();
        server.set_clock_ahead(Duration::from_hours(25) * day);
        server.restart();
        evict_when_quiet(&self.disk)?;
        Ok(self.count(|site| await_night(&site.disk)).1)
    }

    /// Returns the size of Facteur's pages of summaries, as it was measured in the last night.
    pub(super) fn page_bytes(&self) -> Option<f64> {
        match &self.server {
            Running::Facteur(server, _) => watch::metric(server, "facteur_summary_pages_bytes"),
            Running::Dovecot(_) => None,
        }
    }

    /// Returns the result of `work`, and the operations that the disk has done meanwhile.
    pub(super) fn count<T>(&self, work: impl FnOnce(&Self) -> T) -> (T, Counts) {
        self.disk.count(|| work(self))
    }
}

pub(super) fn make_disk() -> Disk {
    let disk = Disk::make(FileSystem::Ext4, DISK_MIB);
    disk.limit_read_ahead();
    disk
}

pub(super) fn evict_when_quiet(disk: &Disk) -> io::Result<()> {
    syncfs(File::open(disk.path())?)?;
    evict(disk.path())?;
    // The checks after a start are not the cost of a visit.
    await_quiet(disk);
    evict(disk.path())
}

/// Waits until the servers that have just started on the disk have done the background work that is due.
pub(super) fn await_night(disk: &Disk) {
    wait::pass(JOB_DELAY);
    await_quiet(disk);
}

fn await_quiet(disk: &Disk) {
    while disk.count(|| wait::pass(QUIET_TIME)).1.reads > 0 {}
}
