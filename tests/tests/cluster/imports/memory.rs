//! Commands refuse an oversized input without holding it.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use cluster_tests::server::PASSWORD;
use cluster_tests::{Program, ServerOptions, binary};

use super::*;

const INPUT_BYTES: u64 = 400 << 20;

/// Runs a command with less memory than its input takes, and checks that it names a limit.
fn assert_refused(config: &Path, arguments: &[&str], limit: &str) {
    let ended = Program::new("sh")
        .arguments(["-c", "ulimit -d 200000 && exec \"$@\"", "sh"])
        .arguments([binary::path(), Path::new("--config"), config])
        .arguments(arguments)
        // Each thread's stack counts.
        .variable("TOKIO_WORKER_THREADS", "2")
        .run();
    assert!(matches!(ended.status.code(), Some(65 | 78)) && ended.errors.contains(limit), "{ended}");
}

/// Writes a sparse file that begins with a text.
fn write_large(path: &str, beginning: &str) {
    let mut file = File::create(path).expect("created");
    file.write_all(beginning.as_bytes()).and_then(|()| file.set_len(INPUT_BYTES)).expect("written");
}

fn start() -> Server {
    let options = ServerOptions::default().set("limits", "append_bytes_max", "\"1MiB\"");
    Server::start_with(options.set("lmtp", "message_bytes_max", "\"512KiB\""))
}

#[test]
fn oversized_file_is_refused_by_each_command() {
    let (server, scratch, [alice, _]) = (start(), Scratch::new(), ACCOUNTS);
    let large = scratch.join("large").display().to_string();
    write_large(&large, "");
    let script = scratch.file("script", "keep;").display().to_string();
    let from = format!("imap://{}", server.access().imap);
    let commands: [&[&str]; 11] = [
        &["sieve", "put", alice, "main", &large],
        &["sieve", "put", alice, "main", "/dev/zero"],
        &["sieve", "check", &large],
        &["sieve", "test", &script, &large],
        &["vacation", "set", alice, "--file", &large],
        &["account", "add", "--file", &large],
        &["account", "cutover", "--file", &large],
        &["team", "add", "team@example.org", "--file", &large],
        &["import", "--accounts", &large, "--from", "maildir:none"],
        &["import", alice, "--from", &from, "--password-file", &large],
        &["import", alice, "--from", &from, "--password-file", &script, "--trust", &large],
    ];
    for command in commands {
        assert_refused(&server.config_path(), command, "larger than the limit of");
    }
    assert_refused(Path::new(&large), &["config", "check"], "larger than the limit of");
}

#[test]
fn oversized_file_of_a_setting_or_of_the_state_is_refused() {
    let (server, scratch, [alice, _]) = (start(), Scratch::new(), ACCOUNTS);
    let path = |name: &str| scratch.join(name).display().to_string();
    for directory in ["sieve/before", "old/cur"] {
        fs::create_dir_all(path(directory)).expect("created");
    }
    for name in ["large", "sieve/before/large.sieve"] {
        write_large(&path(name), "");
    }
    let large = path("large");
    let webhook =
        [format!("webhook.url=http://{}/", server.access().imap), format!("webhook.secret_file={large}")];
    let site_scripts = [format!("sieve.scripts_dir={}", path("sieve"))];
    for settings in [&webhook[..], &site_scripts] {
        let options = settings.iter().flat_map(|setting| ["--set", setting.as_str()]);
        let check: Vec<_> = ["config", "check"].into_iter().chain(options).collect();
        assert_refused(&server.config_path(), &check, "larger than the limit of");
    }

    let (from, state) = (format!("maildir:{}", path("old")), path("state"));
    let import = ["import", alice, "--from", &from, "--state", &state];
    server.admin_ok(&import);
    for file in cluster_tests::damage::files(&scratch.join("state")) {
        write_large(&file.to_string_lossy(), "");
    }
    assert_refused(&server.config_path(), &import, "larger than the limit of");
}

#[test]
fn oversized_message_is_refused_from_each_source() {
    let (server, scratch, [alice, _]) = (start(), Scratch::new(), ACCOUNTS);
    let path = |name: &str| scratch.join(name).display().to_string();
    for name in ["plain/cur", "packed/cur", "mbox"] {
        fs::create_dir_all(path(name)).expect("created");
    }
    write_large(&path("plain/cur/1:2,"), "Subject: large\n\n");
    write_large(&path("mbox/INBOX"), "From a@example.org Mon Mar  2 11:00:00 2026\nSubject: large\n\n");
    let member = Program::new("gzip").input(vec![b'x'; 1 << 20]).run().output;
    fs::write(path("packed/cur/1:2,"), member.repeat(1100)).expect("written");
    let (state, limit) = (path("state"), "maximum message size of 1048576 bytes");
    for (format, name) in [("maildir", "plain"), ("maildir", "packed"), ("mbox", "mbox")] {
        let from = format!("{format}:{}", path(name));
        assert_refused(&server.config_path(), &["import", alice, "--from", &from, "--state", &state], limit);
    }

    let old = Server::start();
    let messages = [mail::incompressible_message("Large", 2 << 20), mail::message("Small", "text")];
    Imap::login(old.access()).append_all("INBOX", &messages);
    let from = format!("imaps://localhost:{}", old.access().imaps.port());
    let password = scratch.file("password", PASSWORD).display().to_string();
    let trust = old.certificates().ca.display().to_string();
    let import = [
        "import",
        alice,
        "--from",
        &from,
        "--password-file",
        &password,
        "--trust",
        &trust,
        "--state",
        &state,
    ];
    let (code, output) = run(&server, &import);
    assert_eq!((code, balance(&output)), (Some(65), json!([2, 1, 0, 0, 1, 0])), "{output}");
    assert!(output.to_string().contains(limit) && output.to_string().contains("--sieve"), "{output}");
}
