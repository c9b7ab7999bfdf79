//! The multi-process demo cluster: one command, whose printed examples work verbatim.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster_tests::certificates::Certificates;
use cluster_tests::process::Process;
use cluster_tests::{Access, Imap, Program, Scratch, binary, mail, wait};
use rustix::process::{Pid, Signal, kill_process};

struct Demo {
    process: Process,
    data: PathBuf,
}

impl Demo {
    fn start(scratch: &Scratch, data: &Path, log: &str) -> Self {
        Self::start_with(scratch, data, log, &["--nodes", "3", "--proxies", "2"])
    }

    fn start_with(scratch: &Scratch, data: &Path, log: &str, options: &[&str]) -> Self {
        let mut command = Command::new(binary::path());
        command.args(["serve", "--demo"]).args(options);
        command.arg("--data-dir").arg(data);
        let mut process = Process::start(&mut command, &scratch.join(log));
        wait::until("the demo's output", || {
            let output = process.output();
            assert!(process.exited().is_none(), "the demo failed to start: {output}");
            output.contains("\ntry: ").then_some(())
        });
        Self { process, data: data.to_owned() }
    }

    /// Waits for an output line that contains `words`, and returns the rest of it.
    fn output_after(&self, words: &str) -> String {
        wait::until(words, || {
            let output = self.process.output();
            let rest = output.lines().find_map(|line| Some(line.split_once(words)?.1));
            rest.map(str::to_owned)
        })
    }

    fn pid(&self, name: &str) -> Pid {
        let rest = self.output_after(&format!("{name} pid: "));
        let number = rest.split(' ').next().and_then(|number| number.parse().ok());
        number.and_then(Pid::from_raw).expect("a PID")
    }

    fn pids(&self) -> Vec<Pid> {
        let names = ["node-1", "node-2", "node-3", "proxy-1", "proxy-2"];
        names.map(|name| self.pid(name)).to_vec()
    }

    /// Returns its output without PIDs and the token.
    fn lines(&self) -> Vec<String> {
        let output = self.process.output();
        let without_pid = |line: &str| match line.split_once(" pid: ") {
            Some((name, rest)) => format!("{name} {}", rest.trim_start_matches(|c: char| c.is_ascii_digit())),
            None => line.split("?token=").next().unwrap_or(line).to_owned(),
        };
        output.lines().map(without_pid).collect()
    }

    /// Logs in at a proxy, using the address that the demo printed.
    fn log_in(&self, proxy: &str) -> Imap {
        let (_, address) = self
            .output_after(&format!("{proxy} pid: "))
            .split_once("imap://")
            .map(|(pid, address)| (pid.to_owned(), address.to_owned()))
            .expect("an address");
        let access = self.access(address.parse().expect("an address"));
        let mut client = Imap::connect_plain(&access).expect("a greeting");
        client.starttls(&access);
        client.ok(format!("LOGIN {} {}", access.user, access.password));
        client
    }

    fn access(&self, imap: SocketAddr) -> Access {
        let ca = self.data.join("tls/ca.pem");
        Access {
            imap,
            imaps: imap,
            lmtp: imap,
            user: self.output_after("user: "),
            other_user: String::new(),
            password: self.output_after("password: "),
            certificates: Certificates { certificate: ca.clone(), key: ca.clone(), ca },
        }
    }

    /// Stops the demo and checks that its child processes exited.
    fn stop(&mut self) {
        let pids = self.pids();
        self.process.signal(Signal::TERM);
        let status = self.process.wait();
        assert!(status.success(), "{status}: {}", self.process.output());
        let left: Vec<_> = pids.into_iter().filter(|pid| is_running(*pid)).collect();
        assert!(left.is_empty(), "{left:?} are still running");
    }
}

/// Returns whether a process is running. A zombie is not.
fn is_running(pid: Pid) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
    // The name in parentheses may contain any character (proc_pid_stat(5)).
    status.is_ok_and(|status| !status.rsplit(')').next().unwrap_or_default().starts_with(" Z"))
}

/// Returns the bodies of all messages; flags differ by what was read.
fn bodies(client: &mut Imap) -> Vec<Vec<u8>> {
    client.dump("INBOX").into_iter().map(|stored| stored.body).collect()
}

#[test]
fn demo_with_a_second_site_switches_over_as_printed() {
    let scratch = Scratch::new();
    let mut demo = Demo::start_with(&scratch, &scratch.join("data"), "demo.log", &["--second-site"]);
    let run = |command: &str| Program::new("sh").arguments(["-c", command]).succeed();
    let (status, mut client) = (demo.output_after("sites: "), demo.log_in("proxy-1"));
    let expected = bodies(&mut client);
    assert!(run(&status).starts_with("A loss of site main would lose the changes"));
    let switchover = status.replace("site status", "site switchover second");
    assert!(demo.process.output().contains(&switchover));
    run(&format!("{switchover} --yes"));
    assert!(run(&status).starts_with("A loss of site second would lose the changes"));
    assert!(bodies(&mut client) == expected, "the mail changed");
    demo.stop();
}

#[test]
fn demo_survives_node_loss_and_restart() {
    let scratch = Scratch::new();
    let data = scratch.join("data");
    let mut demo = Demo::start(&scratch, &data, "first.log");
    let lines = demo.lines();
    let doctor = demo.output_after("status: ").replace("cluster status", "doctor");
    Program::new("sh").arguments(["-c", &doctor]).succeed();
    let status = Program::new("sh").arguments(["-c", &demo.output_after("status: ")]).run();
    assert!(status.text().contains("target voters 3"), "{status}");
    assert!(demo.output_after("console on node-2: ").starts_with("https://127.0.0.12:"));
    let mut watcher = demo.log_in("proxy-1");
    let mut writer = demo.log_in("proxy-2");
    let mut expected = bodies(&mut writer);
    assert!(expected.len() > 10, "{} samples", expected.len());
    watcher.ok("SELECT INBOX");
    let mut idle = watcher.idle();
    let mut restarted = Vec::new();
    // One of the three leads the account's group.
    for node in ["node-1", "node-2", "node-3"] {
        kill_process(demo.pid(node), Signal::KILL).expect("killed");
        let line = demo.output_after(&format!("{node} exited (signal: 9 (SIGKILL)); restart it with: "));
        let message = mail::message(&format!("Without {node}"), "with two of three");
        writer.append_to_inbox(&message);
        expected.push(message);
        idle.wait_for(&format!(" {} EXISTS", expected.len()));
        let mut shell = Command::new("sh");
        shell.args(["-c", &line]);
        let process = Process::start(&mut shell, &scratch.join(&format!("{node}.log")));
        wait::until("the restarted node", || process.output().contains("admin://").then_some(()));
        restarted.push(process);
    }
    idle.done();
    assert!(bodies(&mut watcher) == expected, "the mail differs from what was sent");
    demo.stop();
    for mut process in restarted {
        assert!(process.wait().success(), "{}", process.output());
    }
    let mut demo = Demo::start(&scratch, &data, "second.log");
    assert_eq!(demo.lines(), lines);
    assert!(bodies(&mut demo.log_in("proxy-1")) == expected, "the mail changed across the restart");
    demo.stop();
}

#[test]
fn no_process_outlives_killed_demo() {
    let scratch = Scratch::new();
    let mut demo = Demo::start(&scratch, &scratch.join("data"), "demo.log");
    let pids = demo.pids();
    let distinct: BTreeSet<i32> = pids.iter().map(|pid| pid.as_raw_nonzero().get()).collect();
    assert_eq!(distinct.len(), 5);
    assert!(pids.iter().all(|pid| is_running(*pid)));
    demo.process.kill();
    wait::until("all processes to exit", || (!pids.iter().any(|pid| is_running(*pid))).then_some(()));
}

#[test]
fn invalid_demo_options_are_rejected_in_one_line() {
    let scratch = Scratch::new();
    let refused = |arguments: &[&str], words: &str| {
        let ended = Program::new(binary::path())
            .arguments(["serve", "--data-dir"])
            .arguments([scratch.join("data")])
            .arguments(arguments)
            .run();
        assert_eq!(ended.status.code(), Some(64), "{ended}");
        assert_eq!(ended.errors.lines().count(), 1, "{ended}");
        assert!(ended.errors.contains(words), "{ended}");
    };
    refused(&["--nodes", "3"], "add `--demo`");
    refused(&["--demo", "--nodes", "0"], "1 to 9");
    refused(&["--demo", "--nodes", "10", "--proxies", "2"], "1 to 9");
    assert!(!scratch.join("data").exists(), "the data directory was created anyway");
}
