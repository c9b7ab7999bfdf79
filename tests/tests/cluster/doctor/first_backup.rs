//! A site that enables backups after its import.

use cluster_tests::{Imap, mail, watch};

use super::*;

fn groups(server: &Server, state: &str) -> Option<f64> {
    watch::metric(server, &format!("facteur_backup_groups{{first_backup=\"{state}\"}}"))
}

#[test]
fn groups_without_their_first_backup_are_counted() {
    let scratch = Scratch::new();
    let mut server = Server::start_with(ServerOptions::default().set("storage", "groups", "16"));
    let mail: Vec<_> =
        (0..40).map(|at| mail::incompressible_message(&format!("Imported {at}"), 200_000)).collect();
    Imap::login(server.access()).append_all("INBOX", &mail);
    assert_eq!(doctor(&server)["first_backups"], Value::Null);
    server.stop();
    // At this rate, the group with the mail takes two minutes, and those after it wait.
    server.reconfigure(|options| {
        options.set("backup", "destination", &format!("{:?}", scratch.folder("backups"))).set(
            "backup",
            "bytes_per_second_max",
            "\"64KiB\"",
        )
    });
    server.restart();
    let saved = wait::until("the same counts from the doctor and the gauge", || {
        let first = &doctor(&server)["first_backups"];
        let saved = first["complete"].as_f64()?;
        let counts = [Some(saved), Some(16.0 - saved)];
        let text = server.administer(&["doctor"], "").text();
        let agree = first["pending"].as_f64() == counts[1]
            && [groups(&server, "complete"), groups(&server, "pending")] == counts
            && text.contains(&format!("Backup: {saved} of 16 groups have their first backup.\n"));
        agree.then_some(saved)
    });
    assert!(saved < 16.0);
    assert_fix(&await_problem(&server, "backups", "cannot be restored yet"), "facteur backup", None);
    wait::until("a working destination", || {
        watch::metric(&server, "facteur_backup_healthy").filter(|healthy| *healthy == 1.0)
    });

    server.kill();
    server.reconfigure(|options| options.set("backup", "bytes_per_second_max", "\"128MiB\""));
    server.restart();
    server.admin_ok(&["backup"]);
    assert_eq!(await_health(&server)["first_backups"]["complete"], 16);
    // The next process learns it from the backup.
    server.stop();
    server.restart();
    wait::until("all groups", || groups(&server, "complete").filter(|count| *count == 16.0));
    let node = &await_health(&server)["nodes"][0];
    assert!(node["scrub"]["remaining_bytes"].as_u64() > Some(4_000_000), "{node}");
    assert!(node["garbage_bytes"].is_u64(), "{node}");
    assert!(watch::metric(&server, "facteur_scrub_remaining_bytes") > Some(4e6));
}

#[test]
fn encrypting_node_serves_and_asks_for_a_backup_key() {
    let scratch = Scratch::new();
    let keys = scratch.file("keys", Program::new(binary::path()).arguments(["encryption", "key"]).succeed());
    let backups = scratch.folder("backups");
    let options = ServerOptions::default().set("encryption", "keys_file", &format!("{keys:?}"));
    let mut server = Server::start_with(options.set("backup", "destination", &format!("{backups:?}")));
    let problem = await_problem(&server, "backups", "encrypts its disk");
    assert!(problem.to_string().contains("openssl rand -hex 32"), "{problem}");
    Imap::login(server.access()).append_to_inbox(&mail::message("Served", "text"));
    wait::until("a bounce", || {
        (crate::catch_up::deliver(&server, "nobody@example.org", "Lost") == 550).then_some(())
    });
    assert_eq!(fs::read_dir(&backups).expect("listed").count(), 0);

    server.stop();
    let key = scratch.file("backup.key", "0123456789abcdef".repeat(2));
    server.reconfigure(|options| options.set("backup", "key_file", &format!("{key:?}")));
    server.restart();
    wait::until("a backup", || server.administer(&["backup"], "").status.success().then_some(()));
}
