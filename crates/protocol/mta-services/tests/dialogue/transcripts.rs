//! Runs the transcripts in `transcripts/`.
//!
//! `C: ` lines come from the MTA and `S: ` lines from the server, with tabs and line ends written as `\t` and `\n`.
//! `*.sasl` files run against the authentication service, `*.lookup` files against the lookup service. `BLESS=1`
//! rewrites the server's lines.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::harness::{self, FakeMta};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/dialogue/transcripts");

/// Connects to the service that a transcript tests.
fn connect(path: &Path) -> FakeMta {
    FakeMta::connect(&if path.extension().is_some_and(|ending| ending == "sasl") {
        harness::logins(Arc::new(harness::store()))
    } else {
        harness::lookups()
    })
}

/// Returns the MTA's input in a transcript line.
fn client_input(line: &str) -> Option<String> {
    let client_input = line.strip_prefix("C: ")?;
    Some(client_input.replace("\\t", "\t").replace("\\n", "\n"))
}

/// Returns the server's output, formatted as transcript lines.
async fn server_output(agent: &mut FakeMta) -> String {
    let (server_output, is_closed) = agent.receive().await;
    let mut text = String::new();
    for line in server_output.split_inclusive('\n') {
        writeln!(text, "S: {}", line.replace('\t', "\\t").replace('\n', "\\n")).expect("memory");
    }
    if is_closed {
        text.push_str("S: <closed>\n");
    }
    text
}

/// Runs a transcript and returns the actual one. Consecutive MTA lines are pipelined.
async fn played(path: &Path, text: &str) -> String {
    let mut agent = connect(path);
    let (mut played, mut listens) = (String::new(), true);
    for line in text.lines() {
        if line.starts_with("S:") {
            if listens {
                played.push_str(&server_output(&mut agent).await);
            }
            listens = false;
            continue;
        }
        if let Some(client_input) = client_input(line) {
            agent.send(&client_input).await;
            listens = true;
        }
        writeln!(played, "{line}").expect("memory");
    }
    if listens {
        played.push_str(&server_output(&mut agent).await);
    }
    played
}

/// Returns all server output in a transcript, without the line breaks, which depend on timing.
fn answers(text: &str) -> String {
    text.lines().filter_map(|line| line.strip_prefix("S: ")).collect()
}

fn all() -> Vec<(PathBuf, String)> {
    let entries = std::fs::read_dir(FOLDER).expect("the transcripts");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("a file").path()).collect();
    paths.sort();
    assert!(!paths.is_empty());
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).expect("a transcript");
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

#[tokio::test(start_paused = true)]
async fn transcripts_match() {
    for (path, expected) in all() {
        let actual = played(&path, &expected).await;
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(&path, &actual).expect("writable");
        } else {
            assert_eq!(actual, expected, "{}", path.display());
        }
    }
}

/// An MTA may pipeline requests, and the network may split them anywhere.
#[tokio::test(start_paused = true)]
async fn responses_do_not_depend_on_input_splitting() {
    for (path, text) in all() {
        let input: String = text.lines().filter_map(client_input).collect();
        for piece in [1, 7, 64, usize::MAX] {
            let mut agent = connect(&path);
            for piece in input.as_bytes().chunks(piece) {
                agent.send(std::str::from_utf8(piece).expect("ASCII")).await;
                tokio::task::yield_now().await;
            }
            let server_output = server_output(&mut agent).await;
            assert_eq!(answers(&server_output), answers(&text), "{} in {piece}", path.display());
        }
    }
}
