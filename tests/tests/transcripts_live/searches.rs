//! Searches that are too large or too many for a transcript.

use cluster_tests::cluster::Cluster;
use cluster_tests::server::Access;
use cluster_tests::{Imap, Server, ServerOptions, mail};

fn in_inbox(access: &Access) -> Imap {
    let mut client = Imap::login(access);
    client.ok("SELECT INBOX");
    client
}

fn any_of(key: &str, count: usize) -> String {
    let keys: Vec<_> = (0..count).map(|number| format!("OR {key} w{number}w")).collect();
    format!("SEARCH {} NOT ALL", keys.join(" "))
}

#[test]
fn many_sessions_get_results_for_a_thousand_alternatives() {
    let cluster = Cluster::start(1);
    let messages = ["w0w", "w1000w", "w999w"].map(|subject| mail::message(subject, "text"));
    Imap::login(cluster.access()).append_all("INBOX", &messages);
    let mut clients = [(); 20].map(|()| in_inbox(cluster.access()));
    let tags = clients.each_mut().map(|client| client.begin(any_of("SUBJECT", 1000)).expect("sent"));
    for (client, tag) in clients.iter_mut().zip(tags) {
        let lines = client.end(&tag).expect("a response").lines();
        assert!(lines.contains(&"SEARCH 1 3".to_owned()), "{lines:?}");
    }
}

#[test]
fn search_ends_at_the_cpu_limit() {
    let server = Server::start_with(ServerOptions::default().set("limits", "command_cpu_max", "\"100ms\""));
    let message = mail::message("Long", &"A line without the words.\n".repeat(1000));
    Imap::login(server.access()).append_all("INBOX", &vec![message; 200]);
    // This would scan 10 GB.
    let refusal = in_inbox(server.access()).refused(any_of("BODY", 2000));
    assert!(refusal.text.starts_with("[LIMIT]"), "{}", refusal.text);
}
