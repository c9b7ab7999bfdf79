//! A slow start or stop logs its progress and extends systemd's timeout; one that hangs does not.
//!
//! sled's fingerprint reads every file of a shard, so a pipe among them is a disk whose speed the test decides.

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

use cluster_tests::ports::free_address;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, mail, wait, watch};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::Signal;

/// A server with sled, and the socket at which systemd would listen.
struct Service {
    server: Server,
    manager: UnixDatagram,
    probes: SocketAddr,
    _scratch: Scratch,
}

impl Service {
    fn start() -> Self {
        let scratch = Scratch::new();
        let manager = UnixDatagram::bind(scratch.join("notify")).expect("a socket");
        manager.set_nonblocking(true).expect("a socket");
        let probes = free_address();
        let options = ServerOptions::default()
            .set("listen", "metrics", &format!("[\"{probes}\"]"))
            .set("storage", "engine", "\"sled\"")
            .set("storage", "groups", "2")
            .variable("NOTIFY_SOCKET", scratch.join("notify"));
        let server = Server::start_with(options);
        Imap::login(server.access()).append_to_inbox(&mail::message("Kept", "through it all"));
        Self { server, manager, probes, _scratch: scratch }
    }

    /// Returns the notifications since the last call.
    fn heard(&self) -> String {
        let mut buffer = [0; 64];
        let mut heard = String::new();
        while let Ok(length) = self.manager.recv(&mut buffer) {
            heard += &String::from_utf8_lossy(&buffer[..length]);
        }
        heard
    }

    /// Creates a pipe among the tables' files. It is opened for reading too, so that opening does not wait for the server.
    fn slow_file(&self) -> (PathBuf, File) {
        let path = self.server.data().join("tables/shelf-00/generation-1/slow");
        mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0).expect("a pipe");
        let pipe = File::options().read(true).write(true).open(&path);
        (path, pipe.expect("an open pipe"))
    }

    /// Lets a step hang and then progress, and checks what the server reports.
    fn check_step(&self, pipe: &mut File, line: [&str; 2], extension: &str) {
        let [activity, step] = line;
        let is_idle = || self.server.has_logged(&[activity, step, "idle_seconds"]);
        let with_progress = || {
            let output = self.server.output();
            let reports = output.lines().filter(|logged| logged.contains(activity));
            reports.filter(|logged| !logged.contains("idle_seconds")).count()
        };
        wait::until("a report without progress", || is_idle().then_some(()));
        let before = with_progress();
        assert_eq!(self.heard().matches(extension).count(), before, "a hang must time out");
        let status = |path| watch::get_from(self.probes, path).expect("a response").status;
        assert_eq!([status("/livez"), status("/readyz")], [200, 503]);
        pipe.write_all(b"a few more rows").expect("written");
        wait::until("a report with progress", || (with_progress() > before).then_some(()));
        assert_eq!(self.heard(), extension);
    }
}

#[test]
fn start_extends_its_timeout_only_while_it_progresses() {
    let mut service = Service::start();
    service.server.stop();
    let (path, mut pipe) = service.slow_file();
    service.heard();
    service.server.restart_without_waiting();
    let line = ["still starting", "opening the log, the blob store and the tables"];
    service.check_step(&mut pipe, line, "EXTEND_TIMEOUT_USEC=300000000\n");
    fs::remove_file(path).expect("removed");
    drop(pipe);
    wait::until("the end of the start", || service.heard().contains("READY=1").then_some(()));
    assert_eq!(Imap::login(service.server.access()).count("INBOX"), 1);
}

#[test]
fn stop_extends_its_timeout_only_while_it_progresses() {
    let mut service = Service::start();
    let (_, mut pipe) = service.slow_file();
    service.server.signal(Signal::TERM);
    let line = ["still stopping", "closing the storage"];
    service.check_step(&mut pipe, line, "EXTEND_TIMEOUT_USEC=90000000\n");
    drop(pipe);
    assert!(service.server.ended().is_some_and(|status| status.success()));
}
