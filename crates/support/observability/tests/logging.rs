//! Tests of log formats, redaction and log files.

use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex};

use observability::privacy::MAIL_TARGET;
use observability::{AUTH_TARGET, LogFormat, LogOptions, Observability, Options, SideLogOptions, Sink};
use tracing::Level;

/// A writer whose content the test can read.
#[derive(Clone, Default)]
struct Memory(Arc<Mutex<Vec<u8>>>);

impl Write for Memory {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("not poisoned").extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Memory {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().expect("not poisoned").clone()).expect("UTF-8")
    }
}

struct Fixture {
    log: Memory,
    auth: Memory,
    observability: Observability,
}

fn set_up(format: LogFormat, filter: Option<&str>, auth_log: bool) -> Fixture {
    let (log, auth) = (Memory::default(), Memory::default());
    let options = Options {
        log: LogOptions {
            format,
            level: Level::INFO,
            filter: filter.map(str::to_owned),
            ..LogOptions::default()
        },
        auth_log: SideLogOptions { enabled: auth_log, file: None },
        ..Options::default()
    };
    let sink = |memory: &Memory| Sink::new(memory.clone()).expect("a thread");
    let observability = Observability::with_sinks(&options, sink(&log), sink(&auth)).expect("valid");
    Fixture { log, auth, observability }
}

/// Runs `emit` with the fixture's subscriber and returns the general log.
fn logged(fixture: &Fixture, emit: impl FnOnce()) -> String {
    tracing::dispatcher::with_default(fixture.observability.dispatch(), emit);
    fixture.observability.flush();
    fixture.log.text()
}

/// Returns the last word of each line.
fn messages(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.rsplit(' ').next()).collect()
}

fn emit_attempt() {
    let address = std::net::IpAddr::from([192, 0, 2, 7]);
    tracing::info!(
        target: AUTH_TARGET,
        result = "failed",
        protocol = "imap",
        mechanism = "PLAIN",
        reason = "credentials",
        %address,
        tls = true,
        user = "alice@example.org",
    );
}

#[test]
fn line_has_time_level_target_and_message() {
    let fixture = set_up(LogFormat::Text, None, true);
    let text = logged(&fixture, || {
        let _outer = tracing::info_span!("command", name = "fetch", uid = 7).entered();
        tracing::warn!(bytes = 12, cause = "disk is full", "append refused");
    });
    let (time, rest) = text.split_once(' ').expect("a time");
    assert!(time.ends_with('Z') && time.contains('T'), "{text}");
    let expected =
        " WARN  logging: append refused bytes=12 cause=\"disk is full\" in command{name=fetch uid=7}\n";
    assert_eq!(format!(" {rest}"), expected);
}

#[test]
fn json_line_has_the_same_fields() {
    let fixture = set_up(LogFormat::Json, None, true);
    let text = logged(&fixture, || {
        let _outer = tracing::info_span!("command", uid = 7).entered();
        tracing::info!(bytes = 12, durable = true, cause = "a\nb", "append\nrefused");
    });
    assert_eq!(text.lines().count(), 1, "{text}");
    let line: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(line["level"], "info");
    assert_eq!(line["message"], "append\nrefused");
    assert_eq!(line["bytes"], 12);
    assert_eq!(line["durable"], true);
    assert_eq!(line["cause"], "a\nb");
    assert_eq!(line["spans"][0]["fields"], "uid=7");
}

#[test]
fn event_is_always_one_line() {
    let fixture = set_up(LogFormat::Text, None, true);
    let text = logged(&fixture, || tracing::info!(cause = "x\r\ny", "a\n2026 ERROR forged"));
    assert_eq!(text.matches('\n').count(), 1, "{text}");
}

#[test]
fn private_fields_are_redacted_in_events_and_spans() {
    for format in [LogFormat::Text, LogFormat::Json] {
        let fixture = set_up(format, None, true);
        let text = logged(&fixture, || {
            let _outer = tracing::info_span!("login", user = "canary-1", group = 3).entered();
            tracing::info!(password = "canary-2", body = "canary-3", mailbox = ?"canary-4", "checked");
        });
        assert!(!text.contains("canary"), "{text}");
        assert!(text.contains("[withheld]") && text.contains("group=3"), "{text}");
    }
}

/// Other events stay redacted, because their fields may hold any address.
#[test]
fn mail_addresses_are_logged_only_if_enabled() {
    let emit = || {
        tracing::info!(target: MAIL_TARGET, recipient = "b@example.org", password = "canary", "recipient");
        tracing::info!(recipient = "canary", "something else");
    };
    let allowed = |mail_addresses| {
        let log = Memory::default();
        let options =
            Options { log: LogOptions { mail_addresses, ..LogOptions::default() }, ..Options::default() };
        let sink = || Sink::new(log.clone()).expect("a thread");
        let observability = Observability::with_sinks(&options, sink(), sink()).expect("valid");
        tracing::dispatcher::with_default(observability.dispatch(), emit);
        observability.flush();
        log.text()
    };
    for (text, shown) in [(allowed(false), false), (allowed(true), true)] {
        assert_eq!(text.contains("recipient=b@example.org"), shown, "{text}");
        assert!(!text.contains("canary"), "{text}");
    }
}

#[test]
fn level_changes_at_run_time() {
    let fixture = set_up(LogFormat::Text, Some("quiet=error"), true);
    let text = logged(&fixture, || {
        tracing::debug!("one");
        tracing::warn!(target: "quiet", "two");
        fixture.observability.level().set(Level::DEBUG, None).expect("valid");
        tracing::debug!("three");
        tracing::warn!(target: "quiet", "four");
        assert!(fixture.observability.level().set(Level::INFO, Some("a=loud")).is_err());
        tracing::debug!("five");
    });
    assert_eq!(messages(&text), ["three", "four", "five"]);
}

#[test]
fn overrides_affect_only_their_targets() {
    let fixture = set_up(LogFormat::Text, Some("quiet=error,chatty=debug"), true);
    let emit = || {
        tracing::info!("one");
        tracing::debug!("two");
        tracing::info!(target: "quiet", "three");
        tracing::debug!(target: "chatty", "four");
    };
    let text = logged(&fixture, || {
        emit();
        let level = fixture.observability.level();
        level.set(Level::WARN, Some("chatty=debug")).expect("valid");
        emit();
    });
    assert_eq!(messages(&text), ["one", "four", "four"]);
}

#[test]
fn login_attempts_go_only_to_the_auth_log() {
    let fixture = set_up(LogFormat::Text, None, true);
    let general = logged(&fixture, emit_attempt);
    assert_eq!(general, "");
    let line = fixture.auth.text();
    let (_, rest) = line.split_once(' ').expect("a time");
    // The failregex of docs/operate/logs.md matches this prefix.
    let prefix = "facteur auth: result=failed protocol=imap mechanism=PLAIN address=192.0.2.7 ";
    assert!(rest.starts_with(prefix), "{line}");
    assert!(rest.ends_with("user=\"alice@example.org\"\n"), "{line}");
}

#[test]
fn disabled_auth_log_writes_no_names() {
    let fixture = set_up(LogFormat::Text, Some("trace"), false);
    assert_eq!(logged(&fixture, emit_attempt), "");
    assert_eq!(fixture.auth.text(), "");
}

#[test]
fn files_are_appended_and_not_world_readable() {
    use std::os::unix::fs::PermissionsExt;
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("facteur.log");
    let options = Options {
        log: LogOptions { file: Some(path.clone()), ..LogOptions::default() },
        ..Options::default()
    };
    for message in ["one", "two"] {
        let observability = Observability::start(&options).expect("started");
        tracing::dispatcher::with_default(observability.dispatch(), || tracing::info!("{message}"));
        observability.flush();
    }
    let text = std::fs::read_to_string(&path).expect("readable");
    assert_eq!(text.lines().count(), 2, "{text}");
    let mode = std::fs::metadata(&path).expect("there").permissions().mode();
    assert_eq!(mode & 0o007, 0);
}

/// Returns options that write both logs to files in `folder`.
fn in_files(folder: &Path) -> Options {
    Options {
        log: LogOptions { file: Some(folder.join("facteur.log")), ..LogOptions::default() },
        auth_log: SideLogOptions { file: Some(folder.join("auth.log")), ..SideLogOptions::default() },
        ..Options::default()
    }
}

#[test]
fn rotation_loses_no_lines() {
    const LINES: usize = 20_000;
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = |name: &str| folder.path().join(name);
    let observability = Observability::start(&in_files(folder.path())).expect("started");
    let emit = || {
        for number in 0..LINES {
            tracing::info!(number, "a line");
        }
        emit_attempt();
    };
    tracing::dispatcher::with_default(observability.dispatch(), emit);
    observability.flush();
    std::thread::scope(|scope| {
        scope.spawn(|| tracing::dispatcher::with_default(observability.dispatch(), emit));
        for name in ["facteur.log", "auth.log"] {
            std::fs::rename(path(name), path(&format!("{name}.1"))).expect("moved");
        }
        assert!(observability.reopening()().is_empty());
    });
    tracing::dispatcher::with_default(observability.dispatch(), emit);
    observability.flush();
    let lines = |name: &str| std::fs::read_to_string(path(name)).expect("readable").lines().count();
    assert!(lines("facteur.log") >= LINES, "the new file is written to");
    assert_eq!(lines("facteur.log") + lines("facteur.log.1"), 3 * LINES);
    assert!(lines("auth.log") >= 1, "the new file is written to");
    assert_eq!(lines("auth.log") + lines("auth.log.1"), 3);
}

#[test]
fn failed_reopen_is_reported_and_keeps_the_old_file() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("facteur.log");
    let observability = Observability::start(&in_files(folder.path())).expect("started");
    std::fs::rename(&path, folder.path().join("facteur.log.1")).expect("moved");
    std::fs::create_dir(&path).expect("in its place");
    let errors = observability.reopening()();
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(errors[0].to_string().contains("facteur.log"), "{errors:?}");
    tracing::dispatcher::with_default(observability.dispatch(), || tracing::info!("on"));
    observability.flush();
    let old = std::fs::read_to_string(folder.path().join("facteur.log.1")).expect("readable");
    assert_eq!(old.lines().count(), 1, "{old}");
}

#[test]
fn unopenable_file_is_named_in_the_error() {
    let options = Options {
        log: LogOptions { file: Some("/nonexistent/facteur.log".into()), ..LogOptions::default() },
        ..Options::default()
    };
    let error = Observability::start(&options).err().expect("refused");
    assert!(error.to_string().contains("/nonexistent/facteur.log"), "{error}");
    assert!(error.is_retryable());
}

/// A writer that stalls while the test holds the gate.
struct Gated(Arc<Mutex<()>>, Memory);

impl Write for Gated {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let _open = self.0.lock().expect("not poisoned");
        self.1.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn stalled_reader_blocks_no_caller_and_drops_are_counted() {
    const LINES: usize = 100_000;
    let (gate, log) = (Arc::new(Mutex::new(())), Memory::default());
    let sink = Sink::new(Gated(Arc::clone(&gate), log.clone())).expect("a thread");
    let observability = Observability::with_sinks(&Options::default(), sink.clone(), sink).expect("valid");
    // The writer thread logs the warning itself, so the subscriber must be global.
    observability.install().expect("the only one of this process");
    let closed = gate.lock().expect("not poisoned");
    for number in 0..LINES {
        tracing::info!(number, "a line that somebody should read");
    }
    assert!(observability::is_stderr_stalled());
    drop(closed);
    observability::flush_log();
    assert!(!observability::is_stderr_stalled());
    let text = log.text();
    let missing = text.lines().find(|line| line.contains("dropped log lines"));
    let missing = missing.and_then(|line| line.rsplit_once("lines=")?.1.parse().ok());
    assert_eq!(missing.map(|missing: usize| missing + text.lines().count()), Some(LINES + 1));
}

#[test]
fn right_to_left_override_is_escaped_in_every_log() {
    let mut options = Options::default();
    options.audit_log.enabled = true;
    let log = Memory::default();
    let sink = || Sink::new(log.clone()).expect("a thread");
    let observability = Observability::with_sinks(&options, sink(), sink()).expect("valid");
    tracing::dispatcher::with_default(observability.dispatch(), || {
        tracing::info!(target: audit::TARGET, detail = "a\u{202e}b");
        tracing::warn!(cause = "a\u{202e}b", "refused");
    });
    observability.flush();
    let text = log.text();
    assert_eq!(text.matches(r"a\u202eb").count(), 2, "{text}");
    let entry = text.lines().find(|line| line.starts_with('{')).expect("an entry");
    let entry: serde_json::Value = serde_json::from_str(entry).expect("JSON");
    assert_eq!(entry["detail"], "a\u{202e}b");
}
