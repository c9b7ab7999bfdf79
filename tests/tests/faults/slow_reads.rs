//! Users who wait for a slow disk.

use std::thread;
use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::server::PASSWORD;
use cluster_tests::sync_faults::{Reads, SyncFaults};
use cluster_tests::{Access, Imap, Scratch, Server, ServerOptions, mail, wait, watch};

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

    let mut waiting = Vec::from_iter(readers.iter().map(|reader| Imap::login_as(server.access(), reader)));
    for client in &mut waiting {
        client.ok("SELECT INBOX");
    }
    faults.set_reads(0, Reads::Stalled);
    let tags =
        Vec::from_iter(waiting.iter_mut().map(|client| client.begin("SORT (DATE) UTF-8 ALL").expect("sent")));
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

fn disk_waits(server: &Server) -> usize {
    let metrics = watch::get(server, "/metrics").body;
    let lines = metrics.lines().filter(|line| line.contains("resource=\"disk\""));
    let counts = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
    counts.sum()
}

#[test]
fn every_kind_of_read_counts_as_a_wait_for_the_disk() {
    /// Their bodies take over five seconds at 5 ms each, two at a time.
    const SEARCHED: usize = 2_200;
    let faults = SyncFaults::build();
    let options = ServerOptions::default().set("storage", "full_text_index", "false");
    let mut server = Server::start_with(faults.configure(Party::Node(0), options));
    let small = (0..SEARCHED).map(|number| mail::message(&format!("Number {number}"), "Text"));
    let messages = Vec::from_iter([mail::large_message("Large", 600_000)].into_iter().chain(small));
    let mut client = Imap::login(server.access());
    for some in messages.chunks(100) {
        client.append_all("INBOX", some);
    }
    server.stop();
    server.restart();
    let mut client = Imap::login(server.access());
    client.ok("SELECT INBOX");
    client.ok("SORT (DATE) UTF-8 ALL");
    // Short reads run on the runtime's threads until they are slow. One of three seconds ends that for minutes, and is no wait yet.
    faults.set_reads(0, Reads::Stalled);
    let tag = client.begin("FETCH 2 (BODY.PEEK[])").expect("sent");
    thread::sleep(Duration::from_secs(3));
    faults.set_reads(0, Reads::Normal);
    client.end(&tag).expect("a response");
    server.assert_check_passes("disks");

    faults.set_reads(0, Reads::Slow);
    assert_eq!(client.ok("SEARCH BODY absent").found(), [0; 0]);
    assert_eq!(disk_waits(&server), 1, "no single read was long");
    let report = server.administer(&["doctor", "--output", "json"], "").text();
    assert!(report.contains("wait for its disk"), "{report}");

    for command in ["SEARCH 2 BODY absent", "FETCH 2:4 (BODY.PEEK[])", "FETCH 1 (BODY.PEEK[])"] {
        let before = disk_waits(&server);
        faults.set_reads(0, Reads::Stalled);
        let tag = client.begin(command).expect("sent");
        wait::until(command, || (disk_waits(&server) > before).then_some(()));
        faults.set_reads(0, Reads::Normal);
        client.end(&tag).expect("a response");
    }
}

/// Runs `work` while a client keeps reading from a node whose disk is slow, and returns for how many seconds a job has paused.
fn pause_beside_reader(server: &Server, access: &Access, job: &str, work: impl FnOnce() + Send) -> f64 {
    let mut client = Imap::login(access);
    client.ok("SELECT INBOX");
    client.ok("FETCH 1 (BODY.PEEK[])");
    std::thread::scope(|scope| {
        let working = scope.spawn(work);
        while !working.is_finished() {
            client.ok("FETCH 1 (BODY.PEEK[])");
        }
    });
    let name = format!("facteur_disk_yield_time_seconds_total{{work=\"{job}\"}}");
    watch::metric(server, &name).expect("a metric")
}

fn add_large_messages(access: &Access) {
    let mut client = Imap::login(access);
    for number in 0..MESSAGES {
        client.append_to_inbox(&mail::incompressible_message(&format!("Number {number}"), 100_000));
    }
}

#[test]
fn backup_yields_to_a_reader_and_still_ends() {
    let (faults, scratch) = (SyncFaults::build(), Scratch::new());
    let mut server = Server::start_with(faults.configure(Party::Node(0), ServerOptions::default()));
    add_large_messages(server.access());
    server.stop();
    server.reconfigure(|options| {
        options.set("backup", "destination", &format!("{:?}", scratch.join("backups")))
    });
    faults.set_reads(0, Reads::Slow);
    server.restart();
    assert!(
        pause_beside_reader(&server, server.access(), "backup", || drop(server.admin_ok(&["backup"]))) > 0.0
    );
    server.admin_ok(&["backup", "verify"]);
}

#[test]
fn refill_yields_to_a_reader_and_still_ends() {
    let faults = SyncFaults::build();
    let mut cluster = Cluster::build(Plan::default(), |party, options| {
        faults.configure(party, options).slow_elections().set("storage", "groups", "1")
    });
    cluster.settle();
    cluster.nodes[2].stop();
    // The third node fills its replica of the first group from the second node.
    wait::until("the second node to lead", || {
        let transfer = cluster.nodes[0].administer(&["group", "transfer-leader", "1", "--to", "node-2"], "");
        transfer.status.success().then_some(())
    });
    add_large_messages(cluster.access());
    faults.set_reads(1, Reads::Slow);
    let [_, source, target] = &mut cluster.nodes[..] else {
        panic!("three nodes");
    };
    let stored = |node: &Server| watch::metric(node, "facteur_blob_size_bytes").expect("a metric");
    let wanted = stored(source);
    let refill = || {
        target.restart();
        wait::until("all bodies", || (stored(target) > 0.99 * wanted).then_some(()));
    };
    assert!(pause_beside_reader(source, cluster.proxies[0].access(), "refill", refill) > 0.0);
}
