//! Channels must be bounded and tasks must have owners. Clippy's `disallowed-methods` bans the same by type; this rule
//! also sees code behind `cfg` and inside macros.

use super::Finding;
use crate::repo::Repo;

const BANNED: &[(&str, &str)] = &[
    ("unbounded_channel", "an unbounded channel"),
    ("UnboundedSender", "an unbounded channel"),
    ("UnboundedReceiver", "an unbounded channel"),
    ("mpsc::unbounded", "an unbounded channel"),
    ("mpsc::channel_unbounded", "an unbounded channel"),
    ("std::sync::mpsc::channel", "an unbounded channel"),
    ("tokio::spawn", "a task without an owner: use a JoinSet or a TaskTracker"),
    ("task::spawn", "a task without an owner: use a JoinSet or a TaskTracker"),
    ("tokio::task::spawn_local", "a task without an owner: use a JoinSet or a TaskTracker"),
];

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (file, source, _) in repo.product_sources() {
        for path in source.paths() {
            let banned = BANNED.iter().find(|(banned, _)| path.ends_with(banned));
            if let Some((_, reason)) = banned.filter(|_| !file.is_test_line(path.line)) {
                findings.push(Finding::new(&file.path, path.line, format!("`{path}`: {reason}")));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::{expect, manifest};
    use super::*;

    fn case(text: &str, expected: &[&str]) {
        let manifest = manifest("imap-server", &[], &[]);
        expect(
            check,
            &[
                ("crates/protocol/imap-server/Cargo.toml", &manifest),
                ("crates/protocol/imap-server/src/a.rs", text),
            ],
            expected,
        );
    }

    #[test]
    fn unbounded_channels_and_unowned_tasks_are_rejected() {
        case("use tokio::sync::mpsc::{channel, unbounded_channel};", &["unbounded_channel"]);
        case("let (a, b) = std::sync::mpsc::channel();", &["std::sync::mpsc::channel"]);
        case("tokio::spawn(f());", &["without an owner"]);
        case("use tokio::task; task::spawn(f());", &["without an owner"]);
    }

    #[test]
    fn bounded_channels_and_owned_tasks_pass() {
        case("tokio::sync::mpsc::channel(8); set.spawn(f()); std::sync::mpsc::sync_channel(1);", &[]);
        case("#[cfg(test)]\nmod tests { fn f() { tokio::spawn(g()); } }", &[]);
    }
}
