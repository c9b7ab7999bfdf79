//! Users who wait for a slow disk.

use cluster_tests::network::Party;
use cluster_tests::server::PASSWORD;
use cluster_tests::sync_faults::{Reads, SyncFaults};
use cluster_tests::{Imap, Server, ServerOptions, mail, wait};

/// Together they could take all threads that read or search.
const READERS: usize = 10;
const MESSAGES: usize = 70;

#[test]
fn readers_of_cold_folders_hold_up_nobody_else_and_the_doctor_sees_them() {
    let faults = SyncFaults::build();
    let options = ServerOptions::default().set("server", "blocking_threads", "16");
    let mut server = Server::start_with(faults.configure(Party::Node(0), options));
    let readers = Vec::from_iter((0..READERS).map(|number| format!("reader{number}@example.org")));
    let messages =
        Vec::from_iter((0..MESSAGES).map(|number| mail::message(&format!("Number {number}"), "Text")));
    for reader in &readers {
        server.add_account(reader, PASSWORD, &[]);
        Imap::login_as(server.access(), reader).append_all("INBOX", &messages[..]);
    }
    Imap::login(server.access()).append_all("INBOX", &messages[..]);
    server.stop();
    server.restart();
    server.assert_check_passes("disks");

    let mut waiting = Vec::from_iter(
        readers
            .iter()
            .map(|reader| Imap::login_as(server.access(), reader)),
    );
    for client in &mut waiting {
        client.ok("SELECT INBOX");
    }
    faults.set_reads(0, Reads::Stalled);
    let tags = Vec::from_iter(
        waiting
            .iter_mut()
            .map(|client| client.begin("SORT (DATE) UTF-8 ALL").expect("sent")),
    );
    wait::until("the doctor's finding", || {
        let report = server.administer(&["doctor", "--output", "json"], "").text();
        (report.contains("\"disks\": \"problem\"") && report.contains("wait for its disk")).then_some(())
    });
    let mut bystander = Imap::login(server.access());
    bystander.ok("SELECT INBOX");
    let sorted = bystander.ok("SORT (ARRIVAL) UTF-8 ALL").lines();
    assert_eq!(bystander.ok("FETCH 1:* (FLAGS)").fetched().len(), MESSAGES);

    faults.set_reads(0, Reads::Normal);
    for (client, tag) in waiting.iter_mut().zip(tags) {
        assert_eq!(client.end(&tag).expect("a response").lines(), sorted);
    }
}
