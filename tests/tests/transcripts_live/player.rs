//! Plays transcripts, each with its own account.

use std::path::{Path, PathBuf};

use cluster_tests::{Server, binary, wait};
use testkit::transcript::{Credentials, ReplayOutcome, Transcript, play};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::connector::ServerConnector;

/// The account that login transcripts spell out.
const WRITTEN_ACCOUNT: &str = "demo@example.org";
/// Another account that transcripts refer to.
const OTHER_ACCOUNT: &str = "user@example.org";
const PASSWORD: &str = "secret";

/// Transcripts that need a configuration which the server does not offer: a listener without STARTTLS.
const UNSUPPORTED: [&str; 1] = ["login_disabled"];

/// The process that clients connect to, and the one on which accounts are created.
pub struct Processes<'a> {
    pub front: &'a Server,
    pub administered: &'a Server,
}

impl<'a> Processes<'a> {
    /// Uses one process for both.
    pub fn one(server: &'a Server) -> Self {
        Self { front: server, administered: server }
    }
}

/// Returns the transcripts that a server with default settings can serve. Quotas are set per transcript.
pub fn transcripts() -> Vec<Transcript> {
    let folder = binary::repository().join("tests/transcripts");
    let entries = std::fs::read_dir(folder).expect("the folder of transcripts");
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|end| end == "imap"));
    paths.sort();
    let transcripts = paths.iter().map(|path| Transcript::load(path).expect("a transcript"));
    transcripts
        .filter(|transcript| {
            let mut settings = transcript.settings.iter();
            settings.all(|(name, _)| name.starts_with("quota-"))
                && !UNSUPPORTED.contains(&stem(&transcript.path).as_str())
        })
        .collect()
}

/// Plays transcripts and returns their mismatches.
pub fn failures(processes: &Processes<'_>, transcripts: &[Transcript]) -> Vec<String> {
    assert!(!transcripts.is_empty(), "there are no transcripts");
    for account in [WRITTEN_ACCOUNT, OTHER_ACCOUNT] {
        processes.administered.add_account(account, PASSWORD, &[]);
    }
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let played = transcripts.iter().map(|transcript| failure(&runtime, processes, transcript));
    played.flatten().collect()
}

fn failure(runtime: &Runtime, processes: &Processes<'_>, transcript: &Transcript) -> Option<String> {
    let connector = ServerConnector { access: processes.front.access(), secured: true };
    let credentials = Credentials { user: account(processes, transcript), password: PASSWORD.to_owned() };
    let playing = async { timeout(wait::LIMIT, play(transcript, &connector, &credentials, false)).await };
    match runtime.block_on(playing) {
        Ok(Ok(ReplayOutcome::Passed | ReplayOutcome::Rewritten(_))) => None,
        Ok(Ok(ReplayOutcome::Skipped)) => {
            Some(format!("{}: a capability is missing", transcript.path.display()))
        }
        Ok(Err(failure)) => Some(failure.to_string()),
        Err(_) => Some(format!("{}: timed out", transcript.path.display())),
    }
}

/// Creates the account for a transcript.
fn account(processes: &Processes<'_>, transcript: &Transcript) -> String {
    if transcript.text.contains(WRITTEN_ACCOUNT) {
        return WRITTEN_ACCOUNT.to_owned();
    }
    let name = format!("{}@example.org", stem(&transcript.path));
    let limits: Vec<&str> = transcript
        .settings
        .iter()
        .filter_map(|(name, value)| {
            let option = match name.strip_prefix("quota-")? {
                "storage" => "--storage",
                "messages" => "--messages",
                _ => "--mailboxes",
            };
            Some([option, value.as_str()])
        })
        .flatten()
        .collect();
    processes.administered.add_account(&name, PASSWORD, &limits);
    name
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
