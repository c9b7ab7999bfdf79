//! The doctor lists the addresses that disagree with the identity source, and its remedies work.

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use serde_json::Value;

use super::*;

/// Replaces a passwd-file. Each line is a local part and fields.
fn write(file: &Path, lines: &[(&str, &str)]) {
    let lines =
        lines.iter().map(|(name, fields)| format!("{name}@example.org:{{PLAIN}}{PASSWORD}::::::{fields}\n"));
    let next = file.with_extension("new");
    std::fs::write(&next, Vec::from_iter(lines).concat()).expect("written");
    std::fs::rename(next, file).expect("replaced");
}

fn code(server: &Server, name: &str) -> String {
    deliver(server, &format!("{name}@example.org")).chars().take(3).collect()
}

/// Returns the doctor's problems that contain a text.
fn problems(server: &Server, text: &str) -> Vec<Value> {
    let report = server.administer(&["doctor", "--output", "json"], "");
    let report: Value = serde_json::from_str(&report.text()).expect("JSON");
    let problems = report["problems"].as_array().into_iter().flatten();
    problems.filter(|found| found["problem"].to_string().contains(text)).cloned().collect()
}

#[test]
fn printed_remedies_end_all_conflicts() {
    let scratch = Scratch::new();
    let file = scratch.join("users");
    let crowd: Vec<_> = (0..=1_000).map(|number| format!("user{number}")).collect();
    let before = [
        ("missing", ""),
        ("reused", "stable_id=1"),
        ("left", "stable_id=2"),
        ("right", "stable_id=3"),
        ("vacated", ""),
    ];
    write(&file, &before);
    let server =
        Server::start_with(with_source("passwd-file").set("identity", "passwd_file", &quoted(&file)));
    assert_eq!(before.map(|(name, _)| code(&server, name)), ["250"; 5]);
    server.admin_ok(&["alias", "add", ACCOUNTS[0], "sales@example.org"]);
    server.admin_ok(&["account", "rename", "vacated@example.org", "renamed@example.org"]);
    let after = [
        ("reused", "stable_id=4"),
        ("left", "stable_id=3"),
        ("right", "stable_id=2 aliases=sales@example.org"),
        ("vacated", ""),
        ("renamed", ""),
        ("married", ""),
    ];
    write(&file, &after);

    let cases = [
        ("missing", "no longer finds", "451", "550"),
        ("reused", "gives to another user", "451", "250"),
        ("vacated", "former addresses", "451", "250"),
        ("sales", "an administrator has set", "250", "250"),
        ("left", "cannot take", "250", "250"),
    ];
    for (name, text, first_code, last_code) in cases {
        assert_eq!(code(&server, name), first_code, "{name}");
        let problem = wait::until(text, || problems(&server, text).pop());
        assert!(problem["problem"].to_string().contains(&format!("{name}@example.org")), "{problem}");
        let command = problem["command"]
            .as_str()
            .expect("a command")
            .replace("OTHER-ADDRESS", &format!("former.{name}@example.org"))
            .replace("NEW-ADDRESS", "married@example.org");
        let mut words: Vec<_> = command.split(' ').skip(1).collect();
        if name == "vacated" {
            words.push("--password-stdin");
        }
        let ended = server.administer(&words, "a first password\n");
        assert!(ended.status.success(), "{command}: {ended}");
        if name == "vacated" {
            server.admin_ok(&["account", "passwd", "vacated@example.org", "--from-source"]);
        }
        assert_eq!(code(&server, name), last_code, "{name}");
    }
    assert_eq!(["right", "married"].map(|name| code(&server, name)), ["250"; 2]);
    assert_eq!(messages_of(&server, "married@example.org", PASSWORD), 2);

    let share_among = |users: &[String]| {
        let lines: Vec<_> = users.iter().map(|user| (user.as_str(), "aliases=all@example.org")).collect();
        write(&file, &[&after[..], &lines[..]].concat());
    };
    share_among(&crowd);
    assert_eq!(code(&server, "all"), "451");
    let problem = wait::until("unclear users", || problems(&server, "does not name clearly").pop());
    let command: Vec<_> = problem["command"].as_str().expect("a command").split(' ').skip(1).collect();
    let tested = server.admin_ok(&command);
    assert!(tested.contains("mail is deferred"), "{tested}");
    share_among(&crowd[..2]);
    let tested = server.admin_ok(&command);
    assert!(tested.contains("team address of user0@example.org, user1@example.org"), "{tested}");
    assert_eq!(code(&server, "all"), "250");
    wait::until("the end of all conflicts", || problems(&server, "@example.org").is_empty().then_some(()));
}

#[test]
fn node_with_an_older_passwd_file_refuses_no_mail_and_is_reported() {
    let scratch = Scratch::new();
    let files = [0, 1, 2].map(|node| scratch.join(&format!("users{node}")));
    for file in &files {
        write(file, &[("anna", "")]);
    }
    let cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Node(node) => options
            .slow_elections()
            .set("storage", "groups", "3")
            .set("identity", "sources", "[\"accounts\", \"passwd-file\"]")
            .set("identity", "mail_ttl", "\"0\"")
            .set("identity", "passwd_file", &quoted(&files[node])),
        _ => options,
    });
    let (node, proxy) = (&cluster.nodes[0], &cluster.proxies[0]);
    for (changed, expected) in [(&files[..1], "451"), (&files[1..], "550")] {
        for file in changed {
            write(file, &[("anna", ""), ("ben", "")]);
        }
        wait::until(expected, || (code(proxy, "nobody") == expected).then_some(()));
        wait::until("the doctor's report", || {
            (problems(node, "identity.passwd_file").is_empty() == (expected == "550")).then_some(())
        });
    }
}
