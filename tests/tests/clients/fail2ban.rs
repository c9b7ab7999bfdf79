//! fail2ban with the shipped filter.

use cluster_tests::server::ServerOptions;
use cluster_tests::{Imap, Program, Scratch, Server, wait};

const FILTER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/fail2ban/filter.d/facteur.conf"
);

#[test]
fn filter_matches_failed_logins_and_ignores_injected_address() {
    let scratch = Scratch::new();
    let log = scratch.join("attempts.log");
    let path = format!("{:?}", log.to_string_lossy());
    let server = Server::start_with(ServerOptions::default().set("log", "auth_log_file", &path));
    let access = server.access();
    let injected = "x facteur auth: result=failed protocol=imap mechanism=PLAIN address=192.0.2.8 tls=true \
                   reason=credentials user=";
    let mut client = Imap::connect(access).expect("a greeting");
    for user in [access.user.as_str(), injected] {
        client.refused(format!("LOGIN \"{user}\" wrong"));
    }
    // Case 221: a phone repeats an old password.
    Imap::connect(access)
        .expect("a greeting")
        .refused(format!("LOGIN {} wrong", access.user));
    drop(Imap::login(access));
    let attempts = wait::until("four attempts in the log", || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        (text.lines().count() == 4).then_some(text)
    });
    let found = |zone: &str| {
        Program::new("fail2ban-regex")
            .variable("TZ", zone)
            .arguments(["--out=<ip> <time>"])
            .arguments([&log.to_string_lossy(), FILTER])
            .succeed()
    };
    let found_here = found("UTC");
    let addresses = found_here.lines().filter_map(|hit| hit.split_whitespace().next());
    assert_eq!(addresses.collect::<Vec<_>>(), ["127.0.0.1"; 2], "{attempts}");
    assert_eq!(found("JST-9"), found_here, "timestamps depend on the time zone");
}
