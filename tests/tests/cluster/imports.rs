//! `facteur import` and `facteur export` as an operator's script sees them: the balance, the exit code and dry runs.

mod guards;
mod memory;

use std::fs;

use cluster_tests::server::ACCOUNTS;
use cluster_tests::{Imap, Scratch, Server, mail};
use serde_json::{Value, json};

/// Runs a command, and returns its exit code and its JSON.
fn run(server: &Server, arguments: &[&str]) -> (Option<i32>, Value) {
    let ended = server.administer(&[arguments, &["--output", "json"]].concat(), "");
    let output = serde_json::from_str(&ended.text());
    assert!(output.is_ok(), "{ended}");
    (ended.status.code(), output.unwrap_or_default())
}

fn balance(output: &Value) -> Value {
    let keys = ["found", "stored", "already_present", "skipped", "failed", "removed"];
    keys.iter().map(|key| output[key].clone()).collect()
}

/// Writes two messages to INBOX and one to Junk.
fn write_maildir(scratch: &Scratch, account: &str) {
    for (folder, subject) in [("cur", "One"), ("cur", "Two"), (".Junk/cur", "Three")] {
        let folder = scratch.join("old").join(account).join(folder);
        fs::create_dir_all(&folder).expect("created");
        fs::write(folder.join(format!("{subject}:2,S")), mail::message(subject, "text")).expect("written");
    }
}

#[test]
fn balance_and_exit_code_account_for_everything() {
    let (server, scratch, [alice, _]) = (Server::start(), Scratch::new(), ACCOUNTS);
    write_maildir(&scratch, alice);
    let list = scratch.file("list", format!("unknown@example.org\nx @\n{alice}\n"));
    let (list, state) = (list.to_string_lossy(), scratch.join("state"));
    let (from, state_text) =
        (format!("maildir:{}/%u", scratch.join("old").display()), state.to_string_lossy());
    let import = ["import", "--from", &from, "--state", &state_text, "--exclude", "Junk"];

    let (code, dry) = run(&server, &[&import[..], &["--accounts", &list, "--dry-run"]].concat());
    assert_eq!((code, balance(&dry)), (Some(65), json!([3, 2, 0, 1, 0, 0])), "{dry}");
    assert!(!state.exists());
    assert_eq!(Imap::login(server.access()).count("INBOX"), 0);

    let (code, real) = run(&server, &[&import[..], &["--accounts", &list]].concat());
    assert_eq!((code, balance(&real)), (Some(65), balance(&dry)), "{real}");
    assert_eq!(real["findings"][0]["subject"], format!("{list}:2"));
    let accounts = real["accounts"].as_array().expect("accounts");
    assert_eq!(accounts.len(), 2);
    assert!(accounts.iter().all(|one| one["complete"] == (one["account"] == alice)), "{real}");

    let text = server.admin_ok(&[&import[..], &[alice]].concat());
    assert!(
        text.contains("found 3 = stored 0 + already present 2 + skipped 1 + failed 0; removed 0"),
        "{text}"
    );

    Imap::login(server.access()).ok(r#"SETMETADATA INBOX (/private/comment "mine")"#);
    let to = format!("maildir:{}/%u", scratch.join("out").display());
    let export = ["export", "--all", "--to", &to, "--state", &state_text];
    let (code, dry) = run(&server, &[&export[..], &["--dry-run"]].concat());
    assert_eq!((code, balance(&dry)), (Some(65), json!([2, 2, 0, 0, 0, 0])), "{dry}");
    assert!(
        dry.to_string().contains("INBOX: annotation /private/comment") && !scratch.join("out").exists(),
        "{dry}"
    );
    let (code, real) = run(&server, &[&export[..], &["--skip", "annotations"]].concat());
    assert_eq!((code, balance(&real)), (Some(0), balance(&dry)), "{real}");
    assert!(ACCOUNTS.iter().all(|account| scratch.join("out").join(account).join("cur").is_dir()));
}

#[test]
fn next_holder_of_an_address_shares_no_mail_with_the_former() {
    let (mut server, scratch, [alice, bob]) = (Server::start(), Scratch::new(), ACCOUNTS);
    write_maildir(&scratch, alice);
    let [state, salvaged] = ["state", "salvaged"].map(|name| scratch.join(name).display().to_string());
    let [old, out] = ["old", "out"].map(|name| format!("maildir:{}/%u", scratch.join(name).display()));
    let import = ["import", alice, "--state", &state, "--from", &old];
    let export = ["export", alice, "--state", &state, "--to", &out];
    server.admin_ok(&import);
    server.admin_ok(&export);
    server.stop();
    server.admin_ok(&["salvage", "--to", &salvaged]);
    server.restart();

    let id = |address| {
        let (_, account) = run(&server, &["account", "show", address]);
        account["id"].as_str().expect("an ID").to_owned()
    };
    let (former, removed) = (id(alice), id(bob));
    server.admin_ok(&["account", "remove", alice, "--keep", "0s", "--yes"]);
    server.admin_ok(&["account", "add", alice, "--hash", "{PLAIN}long and unguessed"]);
    let next = id(alice);
    for command in [import, export, ["import", alice, "--state", &state, "--from", &out]] {
        let (code, output) = run(&server, &command);
        assert_eq!((code, balance(&output)), (Some(65), json!([0, 0, 0, 0, 0, 0])), "{output}");
        assert!([&former, &next].iter().all(|id| output.to_string().contains(*id)), "{output}");
    }
    let explicit = out.replace("%u", alice);
    let (code, output) = run(&server, &["import", alice, "--state", &state, "--from", &explicit]);
    assert_eq!((code, &output["stored"]), (Some(0), &json!(3)), "{output}");

    server.admin_ok(&["account", "remove", bob, "--yes"]);
    let taken = server.administer(&["alias", "add", alice, bob], "");
    assert!(taken.errors.contains("a removed account keeps it"), "{taken}");
    server.stop();
    let (code, output) = run(&server, &["salvage", "--to", &salvaged]);
    assert_eq!((code, &output["stored"]), (Some(65), &json!(3)), "{output}");
    for name in [format!("{alice}~{next}"), format!("{bob}~{removed}")] {
        assert!(scratch.join("salvaged").join(name).is_dir(), "{output}");
    }
}
