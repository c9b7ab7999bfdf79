//! The README's demo server: one command, whose printed examples work verbatim.

use std::path::Path;
use std::process::Command;

use cluster_tests::process::Process;
use cluster_tests::{Program, Scratch, binary, wait};
use rustix::process::Signal;

struct Demo {
    process: Process,
}

impl Demo {
    fn start(scratch: &Scratch, words: &[&str], data: &Path, log: &str) -> Self {
        let mut command = Command::new(binary::path());
        command.args(words).arg("--data-dir").arg(data);
        let process = Process::start(&mut command, &scratch.join(log));
        wait::until("the demo's output", || {
            let output = process.output();
            ["password: ", "curl ", "mutt "].iter().all(|word| output.contains(word)).then_some(())
        });
        Self { process }
    }

    fn line(&self, start: &str) -> String {
        let output = self.process.output();
        let line = output.lines().map(str::trim).find(|line| line.starts_with(start));
        line.map(str::to_owned).unwrap_or_default()
    }

    /// Returns the lines that a user would copy from its output.
    fn lines(&self) -> Vec<String> {
        let starts = [
            "imap://127.0.0.1:",
            "imaps://",
            "pop3s://",
            "sieve://",
            "lmtp://",
            "jmap: https://",
            "admin://",
            "user: ",
            "password: ",
            "users' page: https://",
            "outgoing mail: ",
            "curl ",
            "mutt ",
        ];
        starts.iter().map(|start| self.line(start)).collect()
    }

    fn stop(mut self) {
        self.process.signal(Signal::TERM);
        let status = self.process.wait();
        assert!(status.success(), "{status}");
        let output = self.process.output();
        assert!(!output.contains("in time"), "{output}");
    }
}

#[test]
fn demo_examples_work_and_survive_restart() {
    let scratch = Scratch::new();
    let data = scratch.join("data");
    let demo = Demo::start(&scratch, &["demo"], &data, "first.log");
    let output = demo.process.output();
    assert!(!output.starts_with('{') && !output.contains("audit"), "{output}");
    let first = demo.lines();
    assert!(first.iter().all(|line| !line.is_empty()), "{first:#?}");
    assert!(
        demo.process.output().contains(&*data.to_string_lossy()),
        "the output does not name the data directory"
    );
    let mail = shell(&scratch, &demo.line("curl "));
    assert!(!mail.trim().is_empty(), "curl printed nothing");
    let search = demo.line("curl ").replace("INBOX;MAILINDEX=1", "Archive?BODY%20INV-20417");
    assert_eq!(shell(&scratch, &search).trim(), "* SEARCH 1", "{search}");
    let link = demo.line("console: https://");
    assert_eq!(whoami(&scratch, &data, &link), "200");
    demo.stop();
    let demo = Demo::start(&scratch, &["serve", "--demo"], &data, "second.log");
    assert_eq!(whoami(&scratch, &data, &link), "401", "each start replaces the token");
    assert_eq!(whoami(&scratch, &data, &demo.line("console: https://")), "200");
    assert_eq!(demo.lines(), first);
    assert_eq!(shell(&scratch, &demo.line("curl ")), mail);
    demo.stop();
}

/// Returns the status of a request with the token in the console's link.
fn whoami(scratch: &Scratch, data: &Path, line: &str) -> String {
    let link = line.trim_start_matches("console: ");
    let (origin, token) = link.split_once("/console#/staff?token=").expect("a link with a token");
    let options = format!("--cacert '{}/tls/ca.pem' --oauth2-bearer {token}", data.display());
    shell(scratch, &format!("curl -s -o /dev/null -w '%{{http_code}}' {options} {origin}/v1/whoami"))
}

fn shell(scratch: &Scratch, line: &str) -> String {
    Program::new("sh").home(scratch.path()).arguments(["-c", line]).succeed()
}
