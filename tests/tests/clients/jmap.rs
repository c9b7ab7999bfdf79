//! JMAP, mostly with the library jmapc; its scripts are in `tests/scripts`.

mod nginx;

use std::net::SocketAddr;

use cluster_tests::jmap::Jmap;
use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::server::PASSWORD;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, wait, watch};
use serde_json::json;

use crate::postfix::arrived;
use crate::script;

fn serving_jmap(address: SocketAddr) -> ServerOptions {
    ServerOptions::default().set("jmap", "https", &format!("[\"{address}\"]"))
}

fn run(name: &str, server: &Server, jmap: SocketAddr) {
    script::python_script(name, server.access(), &Scratch::new())
        .variable("JMAP_PORT", jmap.port().to_string())
        .variable("OTHER_USER", &server.access().other_user)
        .succeed();
}

#[test]
fn jmapc_completes_tour() {
    let jmap = free_address();
    let server = Server::start_with(serving_jmap(jmap));
    run("jmapc_tour.py", &server, jmap);
}

#[test]
fn jmapc_files_the_mail_of_another_user() {
    let jmap = free_address();
    run("jmapc_shared.py", &Server::start_with(serving_jmap(jmap)), jmap);
}

#[test]
fn submission_passes_postfix_without_bcc() {
    let (jmap, smtp, listeners) = (free_address(), free_address(), MtaListeners::choose());
    let options = serving_jmap(jmap).set("submission", "smarthost", &format!("\"{smtp}\"")).set(
        "submission",
        "tls",
        "\"none\"",
    );
    let server = Server::start_with(listeners.enable(options));
    let access = server.access();
    // By default Postfix removes Bcc itself, which would hide a leak.
    let _postfix = Postfix::start_with(smtp, access, listeners, "message_drop_headers =\n");
    run("jmapc_sending.py", &server, jmap);
    for user in [&access.user, &access.other_user] {
        let message = arrived(access, user, "Subject: Surprise");
        assert!(message.contains("(Postfix)"), "{message}");
        assert!(message.contains("AP9naWZ0"), "no attachment: {message}");
        assert!(!message.to_lowercase().contains("\nbcc:"), "{message}");
    }
}

/// Together they need several times the memory that JMAP has, so they take turns.
#[test]
fn users_who_send_large_messages_at_once_all_succeed() {
    const USERS: usize = 8;
    let address = free_address();
    let smarthost = Smarthost::start();
    let options = smarthost
        .configure(ServerOptions::default())
        .set("jmap", "http", &format!("[\"{address}\"]"))
        .set("limits", "buffered_bytes_max", "\"16MiB\"")
        .set("server", "memory_budget_bytes", "\"1GiB\"")
        .set("limits", "append_bytes_max", "\"3MiB\"")
        .set("lmtp", "message_bytes_max", "\"3MiB\"");
    let server = Server::start_with(options);
    let attachment = "0123456789".repeat(200_000);
    let start = std::sync::Barrier::new(USERS);
    let prepared = (0..USERS).map(|number| {
        let user = format!("user-{number}@example.org");
        server.add_account(&user, PASSWORD, &[]);
        let mut client = Jmap::connect(address, &user).expect("a session");
        let draft = json!({
            "mailboxIds": { client.mailbox("drafts").expect("a mailbox"): true }, "from": [{ "email": user }],
            "to": [{ "email": "ada@example.net" }], "attachments": [{ "blobId": client.upload(&attachment).expect("a blob") }],
        });
        let identity = client.call("Identity/get", json!({})).expect("identities")["list"][0]["id"].take();
        let submission = json!({ "create": { "s": { "identityId": identity, "emailId": "#d" } } });
        (client, vec![("Email/set", json!({ "create": { "d": draft } })), ("EmailSubmission/set", submission)])
    });
    std::thread::scope(|scope| {
        for (mut client, calls) in Vec::from_iter(prepared) {
            let start = &start;
            scope.spawn(move || {
                start.wait();
                let response = client.calls(calls).expect("a response");
                assert!(response["created"]["s"].is_object(), "{response}");
            });
        }
    });
    wait::until("all messages", || (smarthost.accepted().len() == USERS).then_some(()));
}

#[test]
fn search_finds_what_a_reader_sees_with_and_without_the_index() {
    let address = free_address();
    let server =
        Server::start_with(ServerOptions::default().set("jmap", "http", &format!("[\"{address}\"]")));
    let long = format!("Subject: Long\r\n\r\n{}needle and\r\n thread\r\n", "x".repeat(50));
    let html = "Subject: Invoices\r\nX-Mailer: table\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<style>table {}</style><table>Cher J&eacute;rôme</table>\r\n";
    let mut imap = Imap::login(server.access());
    imap.append_all("INBOX", &[long.into_bytes(), html.into()]);
    let mut client = Jmap::connect(address, &server.access().user).expect("a session");
    let indexed_searches =
        || watch::metric(&server, "facteur_text_search_duration_seconds_count{index=\"used\"}");
    for round in 0..2 {
        for (text, total) in [
            ("invoice*", 1),
            ("table", 0),
            ("jerome", 1),
            ("érom", 1),
            ("\"cher* jerome\"*", 1),
            ("\"jerome cher\"", 0),
            ("needle", 1),
            ("\"and thread\"", 1),
        ] {
            let found =
                client.call("Email/query", json!({ "filter": { "text": text }, "calculateTotal": true }));
            assert_eq!(found.expect("a result")["total"], total, "{text}");
        }
        // Only larger accounts are searched with the index, however their mail is filed.
        for mailbox in ["INBOX", "Sent"] {
            imap.append_all(mailbox, &vec![b"Subject: Other\r\n\r\nMore\r\n".to_vec(); 250]);
        }
        imap.ok("SELECT INBOX");
        wait::until("the index", || {
            imap.ok("SEARCH BODY needle");
            (indexed_searches()? > 0.0 && watch::metric(&server, "facteur_text_index_waiting")? < 1.0)
                .then_some(())
        });
        // Both commands use it in both mailboxes, although the size excludes some messages of INBOX from the query.
        let before = indexed_searches().expect("a count");
        imap.ok(format!("ESEARCH IN (personal) BODY absent{round}"));
        let filter = json!({ "text": format!("missing{round}"), "maxSize": 50 });
        client.call("Email/query", json!({ "filter": filter })).expect("a result");
        assert_eq!(indexed_searches(), Some(before + 4.0));
    }
    assert!(imap.ok("SEARCH BODY table").lines().concat().contains("SEARCH 2"));
}

#[test]
fn word_search_uses_the_index_only_after_several_small_mailboxes() {
    let server = Server::start_with(ServerOptions::default());
    let mut imap = Imap::login(server.access());
    imap.append_all("INBOX", &vec![b"Subject: Other\r\n\r\nMore\r\n".to_vec(); 640]);
    let mailboxes = ["One", "Two", "Three", "Four"];
    for mailbox in mailboxes {
        imap.ok(format!("CREATE {mailbox}"));
        imap.append_all(
            mailbox,
            &["hay", "needle"].map(|text| format!("Subject: Few\r\n\r\n{text}\r\n").into_bytes()),
        );
    }
    let indexed_searches =
        || watch::metric(&server, "facteur_text_search_duration_seconds_count{index=\"used\"}");
    imap.ok("SELECT INBOX");
    wait::until("the index", || {
        imap.ok("SEARCH BODY absent");
        (indexed_searches()? > 0.0 && watch::metric(&server, "facteur_text_index_waiting")? < 1.0)
            .then_some(())
    });
    let before = indexed_searches().expect("a count");
    // In this account, a query of the index costs as much as scanning five messages.
    for (mailbox, with_index) in mailboxes.into_iter().zip([0.0, 0.0, 1.0, 2.0]) {
        imap.ok(format!("SELECT {mailbox}"));
        assert!(imap.ok("SEARCH FUZZY BODY needle").lines().concat().contains("SEARCH 2"), "{mailbox}");
        assert_eq!(indexed_searches(), Some(before + with_index), "{mailbox}");
    }
}
