//! Rules for tests: none may be ignored, and those in `crates/` may not sleep, read the clock or use the network.

use std::collections::BTreeSet;

use super::Finding;
use super::source::Source;
use crate::repo::{File, Repo};

/// Banned in the tests of `crates/`. Unix sockets and in-memory pipes are allowed, since they need no network or port.
const BANNED: &[(&str, &str)] = &[
    ("thread::sleep", "tests do not sleep; wait for the condition"),
    ("thread::park_timeout", "tests do not sleep; wait for the condition"),
    ("SystemTime::now", "tests do not read the clock"),
    ("Instant::now", "tests do not read the clock"),
    ("TcpListener::bind", "tests in crates/ do not use the network; use an in-memory pipe"),
    ("TcpStream::connect", "tests in crates/ do not use the network; use an in-memory pipe"),
    ("TcpSocket::new_v4", "tests in crates/ do not use the network; use an in-memory pipe"),
    ("TcpSocket::new_v6", "tests in crates/ do not use the network; use an in-memory pipe"),
    ("UdpSocket::bind", "tests in crates/ do not use the network; use an in-memory pipe"),
];

/// Allowed only with simulated time: with `start_paused`, tokio's clock advances when every task is idle.
const NEEDS_PAUSED_TIME: &[&str] =
    &["time::sleep", "time::sleep_until", "time::interval", "time::Instant::now"];

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in &repo.files {
        let Some(source) = &file.source else { continue };
        check_ignored(file, source, &mut findings);
    }
    check_harnesses(repo, &mut findings);
    let simulating = packages_that_simulate_time(repo);
    for (file, source, package) in repo.product_sources() {
        // The simulator tests whole clusters on simulated time and network, and benchmarks are not tests.
        if package.name == "simulation" || file.path.contains("/benches/") {
            continue;
        }
        let paused = simulates_time(source) || (!holds_tests(source) && simulating.contains(&package.name));
        check_determinism(file, source, paused, &mut findings);
    }
    findings
}

fn simulates_time(source: &Source) -> bool {
    source.tokens.iter().any(|token| token.text == "start_paused" || token.text == "turmoil")
}

/// Returns whether a file has its own tests, as opposed to only helpers for other files.
fn holds_tests(source: &Source) -> bool {
    source.tokens.iter().enumerate().any(|(at, token)| {
        let behind = source.text(at + 1);
        token.text == "test" && (behind == "]" || behind == "(") && source.is(at.wrapping_sub(1), ":")
    })
}

fn packages_that_simulate_time(repo: &Repo) -> BTreeSet<&String> {
    repo.product_sources()
        .filter(|(_, source, _)| simulates_time(source))
        .map(|(_, _, package)| &package.name)
        .collect()
}

/// A target with `test = false` saves a link step, but would skip its tests silently.
fn check_harnesses(repo: &Repo, findings: &mut Vec<Finding>) {
    for manifest in &repo.files {
        let Some(folder) = manifest.path.strip_suffix("Cargo.toml") else {
            continue;
        };
        let table: toml::Table = manifest.text.parse().unwrap_or_default();
        let binaries = table.get("bin").and_then(toml::Value::as_array).into_iter().flatten();
        let is_off = |target: &&toml::Value| target.get("test").and_then(toml::Value::as_bool) == Some(false);
        for target in binaries.chain(table.get("lib")).filter(is_off) {
            let path = target.get("path").and_then(toml::Value::as_str).unwrap_or("src/");
            let prefix = format!("{folder}{path}");
            let sources = repo.files.iter().filter(|file| file.path.starts_with(&prefix));
            for file in
                sources.filter(|file| file.text.contains("#[test]") || file.text.contains("#[tokio::test"))
            {
                let text = "these tests do not run: remove `test = false` from the manifest";
                findings.push(Finding::new(&file.path, 1, text));
            }
        }
    }
}

fn check_ignored(file: &File, source: &Source, findings: &mut Vec<Finding>) {
    for (at, token) in source.tokens.iter().enumerate() {
        let inside_attribute = source.is(at.wrapping_sub(1), "[") && source.is(at.wrapping_sub(2), "#");
        if token.text == "ignore" && inside_attribute {
            findings.push(Finding::new(&file.path, token.line, "`#[ignore]`: run the test or delete it"));
        }
    }
}

fn check_determinism(file: &File, source: &Source, paused: bool, findings: &mut Vec<Finding>) {
    for path in source.paths().iter().filter(|path| file.is_test_line(path.line)) {
        let tokio_time = NEEDS_PAUSED_TIME.iter().any(|item| path.ends_with(item));
        if tokio_time && paused {
            continue;
        }
        let banned = BANNED.iter().find(|(banned, _)| path.ends_with(banned)).map(|(_, reason)| *reason);
        let reason =
            banned.or_else(|| tokio_time.then_some("real time in a test; use `start_paused = true`"));
        if let Some(reason) = reason {
            findings.push(Finding::new(&file.path, path.line, format!("`{path}`: {reason}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{expect, manifest};
    use super::*;

    fn case(path: &str, text: &str, expected: &[&str]) {
        let proxy = manifest("imap-server", &[], &[]);
        let cluster_tests = manifest("cluster-tests", &[], &[]);
        let manifests = [
            ("crates/protocol/imap-server/Cargo.toml", proxy.as_str()),
            ("tests/Cargo.toml", &cluster_tests),
        ];
        expect(check, &[manifests[0], manifests[1], (path, text)], expected);
    }

    #[test]
    fn target_without_a_harness_may_not_have_tests() {
        let manifest = manifest("audit", &[], &[]) + "[lib]\ntest = false\n";
        let files = |text| [("crates/audit/Cargo.toml", manifest.as_str()), ("crates/audit/src/a.rs", text)];
        expect(check, &files("#[test]\nfn f() {}"), &["do not run"]);
        expect(check, &files("fn f() {}"), &[]);
    }

    #[test]
    fn ignored_tests_are_rejected_everywhere() {
        let text = format!("#[test]\n#[{}]\nfn f() {{}}", "ignore");
        case("crates/protocol/imap-server/src/a.rs", &text, &["a.rs:2: `#[ignore]`"]);
        case("tests/src/a.rs", &text.replace("ignore", "ignore = \"slow\""), &["a.rs:2: `#[ignore]`"]);
        case("crates/protocol/imap-server/src/a.rs", "let ignore = [ignore];", &[]);
    }

    #[test]
    fn crate_tests_may_not_sleep_or_use_clock_or_network() {
        let in_test = |body: &str| format!("#[test]\nfn f() {{ {body} }}");
        case("crates/protocol/imap-server/src/a.rs", &in_test("std::thread::sleep(d)"), &["do not sleep"]);
        case("crates/protocol/imap-server/src/a.rs", &in_test("Instant::now()"), &["do not read the clock"]);
        case(
            "crates/protocol/imap-server/tests/a.rs",
            "fn f() { TcpListener::bind(a) }",
            &["do not use the network"],
        );
        case("crates/protocol/imap-server/src/a.rs", "fn f() { Instant::now(); TcpListener::bind(a) }", &[]);
        case("tests/src/a.rs", "fn f() { std::thread::sleep(d); TcpListener::bind(a) }", &[]);
    }

    #[test]
    fn simulated_time_is_allowed() {
        case(
            "crates/protocol/imap-server/tests/a.rs",
            "fn f() { tokio::time::sleep(d) }",
            &["use `start_paused = true`"],
        );
        let paused = "#[tokio::test(start_paused = true)]\nasync fn f() { tokio::time::sleep(d); std::thread::sleep(d) }";
        case("crates/protocol/imap-server/tests/a.rs", paused, &["do not sleep"]);
    }

    #[test]
    fn helpers_of_paused_time_tests_may_sleep() {
        let proxy = manifest("imap-server", &[], &[]);
        let manifest = ("crates/protocol/imap-server/Cargo.toml", proxy.as_str());
        let test = (
            "crates/protocol/imap-server/tests/a.rs",
            "#[tokio::test(start_paused = true)]\nasync fn f() {}",
        );
        let helper = (
            "crates/protocol/imap-server/tests/support.rs",
            "async fn wait() { tokio::time::sleep(d).await }",
        );
        expect(check, &[manifest, test, helper], &[]);
        expect(check, &[manifest, helper], &["use `start_paused = true`"]);
        let own = (
            "crates/protocol/imap-server/tests/b.rs",
            "#[tokio::test]\nasync fn f() { tokio::time::sleep(d).await }",
        );
        expect(check, &[manifest, test, own], &["use `start_paused = true`"]);
    }

    #[test]
    fn benchmarks_measure_time() {
        case("crates/protocol/imap-server/benches/a.rs", "fn f() { Instant::now() }", &[]);
    }
}
