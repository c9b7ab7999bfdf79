//! The number of storage calls that the most frequent commands make, and the logins that need no lookup.

use cluster_tests::cluster::Cluster;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Server, ServerOptions, mail, wait, watch};

fn one_group(options: ServerOptions) -> ServerOptions {
    options.set("storage", "groups", "1")
}

fn calls_of(proxy: &Server) -> u64 {
    let metrics = watch::get(proxy, "/metrics").body;
    let counts =
        metrics.lines().filter(|line| line.starts_with("facteur_storage_request_duration_seconds_count"));
    counts.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

fn sessions(node: &Server) -> usize {
    let listed = node.admin_ok(&["session", "list", "--output", "json"]);
    serde_json::from_str::<Vec<serde_json::Value>>(&listed).expect("a list").len()
}

/// Asserts the fewest calls of several attempts. A slow read or a change of leader adds some.
#[track_caller]
fn assert_calls(proxy: &Server, what: &str, expected: u64, mut act: impl FnMut()) {
    let counts = (0..8).map(|_| {
        let before = calls_of(proxy);
        act();
        calls_of(proxy) - before
    });
    assert_eq!(counts.min(), Some(expected), "{what}");
}

#[test]
fn small_reads_take_one_call_and_a_mail_check_five() {
    let cluster = Cluster::start_with(3, one_group);
    let (proxy, mut client) = (cluster.front(), Imap::login(cluster.access()));
    let mut messages =
        Vec::from_iter((0..20).map(|number| mail::message(&format!("small {number}"), "text")));
    messages.extend([100_000, 600_000].map(|bytes| mail::large_message("large", bytes)));
    client.append_all("INBOX", &messages);
    for number in 0..8 {
        client.ok(format!("CREATE Folder{number}"));
    }
    let mut folders = 0..;
    assert_calls(proxy, "the first SELECT", 1, || {
        client.ok(format!("SELECT Folder{}", folders.next().expect("a number")));
    });
    client.ok("SELECT INBOX");
    for command in [
        "SELECT INBOX",
        "NOOP",
        "FETCH 1:* FLAGS",
        "FETCH 1:20 (FLAGS ENVELOPE BODYSTRUCTURE BODY.PEEK[HEADER.FIELDS (Subject)])",
        "UID FETCH 3 BODY.PEEK[TEXT]",
        "FETCH 22 BODY.PEEK[]<500000.1000>",
    ] {
        assert_calls(proxy, command, 1, || drop(client.ok(command)));
    }
    for (numbers, calls) in [(1..=20, 1), (21..=21, 1), (22..=22, 2), (19..=22, 2)] {
        let command = format!("FETCH {}:{} BODY.PEEK[]", numbers.start(), numbers.end());
        assert_calls(proxy, &command, calls, || {
            let bodies = client.ok(&command).fetched().into_iter().map(|message| message.body);
            assert!(bodies.eq(messages[numbers.start() - 1..*numbers.end()].iter().cloned()), "{command}");
        });
    }
    client.ok("LOGOUT");
    assert_calls(proxy, "a mail check", 5, || {
        let mut client = Imap::login(cluster.access());
        for command in
            ["LIST \"\" *", "SELECT INBOX", "FETCH 1:* FLAGS", "FETCH 1:5 BODY.PEEK[HEADER]", "LOGOUT"]
        {
            client.ok(command);
        }
        wait::until("the end of the session", || (sessions(&cluster.nodes[0]) == 0).then_some(()));
    });
}

#[test]
fn returning_user_gets_the_account_that_has_the_name_now() {
    let cluster = Cluster::start_with(1, one_group);
    let (node, access, [alice, bob]) = (&cluster.nodes[0], cluster.access(), ACCOUNTS);
    Imap::login_as(access, alice).append_to_inbox(&mail::message("Alice's", "private"));
    assert_eq!(Imap::login_as(access, alice).count("INBOX"), 1);
    node.admin_ok(&["account", "rename", alice, "former@example.org"]);
    node.admin_ok(&["account", "rename", bob, alice]);
    assert_eq!(Imap::login_as(access, alice).count("INBOX"), 0);

    // The subscription that came with the login tells the session of its end.
    let mut client = Imap::login_as(access, alice);
    node.admin_ok(&["account", "suspend", alice]);
    let farewell = client.read_response(wait::LIMIT).expect("a response");
    assert!(farewell.starts_with(b"* BYE"), "{}", String::from_utf8_lossy(&farewell));
    assert!(Imap::try_login(access, alice).is_err());
    node.admin_ok(&["account", "resume", alice]);
    drop(Imap::login_as(access, alice));

    node.admin_ok(&["account", "remove", alice, "--keep", "0s", "--yes"]);
    node.add_account(alice, &format!("not {PASSWORD}"), &[]);
    assert!(Imap::try_login(access, alice).is_err());
}
