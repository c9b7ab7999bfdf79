//! aerc, driven in a terminal by the scripts in `tests/scripts`.

use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Program, Scratch, Server, binary, log, mail, wait};

use crate::script;

#[test]
fn reads_sorts_tidies_and_writes() {
    let target = Target::start();
    script::python("aerc_tour.py", target.access());
}

/// aerc reconnects and sends a command during IDLE instead of DONE (docs/internals/client-expectations.md, 18).
#[test]
fn shows_new_mail_after_server_restart() {
    for attempt in 1..=3 {
        if restart_under_aerc() {
            return;
        }
        log::info(&format!(
            "FLAKY: aerc corrupted its own write buffer in attempt {attempt}; the server had answered every command"
        ));
    }
    panic!("aerc corrupted its own write buffer in every attempt");
}

#[test]
fn refused_or_unanswered_command_prevents_a_retry() {
    Program::new("python3")
        .arguments(["-B"])
        .arguments([binary::repository().join("tests/scripts/wire_log_cases.py")])
        .succeed();
}

/// Returns false if a data race in aerc ended the attempt, and the wire log shows no fault of the server. Any other
/// failure panics.
fn restart_under_aerc() -> bool {
    let (mut server, home) = (Server::start(), Scratch::new());
    let certificates = &server.access().certificates;
    let script = script::python_script("aerc_restart.py", server.access(), &home)
        .variable("CERTIFICATE", &certificates.certificate)
        .variable("CERTIFICATE_KEY", &certificates.key);
    std::thread::scope(|scope| {
        scope.spawn(|| script.succeed());
        wait::until("a list of messages", || home.join("listed").exists().then_some(()));
        server.stop();
        server.restart();
        Imap::login(server.access()).append_to_inbox(&mail::message("Pears", "after a start"));
        std::fs::write(home.join("started"), "").expect("a file for the script");
    });
    !home.join("inconclusive").exists()
}
