//! The cluster merges an abandoned history without an operator, and forgets none by accident.

use cluster_tests::{Imap, Scratch, Server, ServerOptions, wait};

use super::{
    ALICE, NEW, add, await_catch_up, await_problem, back_up, catch_up, deliver, has_password, id_of, restore,
    revert_and, run, saving_to, start, subjects, take_snapshot, with_input, without_backup,
};

fn run_all(server: &Server, commands: &str) -> String {
    commands.replace('%', "@example.org").split("; ").map(|command| run(server, command)).collect()
}

/// Returns the EMAILIDs, which are also the UIDLs, and the THREADIDs of an INBOX.
pub(super) fn identities(server: &Server, user: &str) -> Vec<String> {
    let mut client = Imap::login_as(server.access(), user);
    client.ok("EXAMINE INBOX");
    let fetched = client.ok("FETCH 1:* (EMAILID THREADID)").lines().join("\n");
    let identities =
        Vec::from_iter(fetched.lines().filter_map(|line| Some(line.split_once("(EMAILID (")?.1.to_owned())));
    assert!(!identities.is_empty(), "{fetched}");
    identities
}

#[test]
fn nobody_keeps_access_that_the_abandoned_history_had_ended() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let password = server.access().password.clone();
    let mut bob = Imap::login_as(server.access(), "bob@example.org");
    bob.ok("CREATE Team");
    bob.ok("CREATE Team/Private");
    drop(bob);
    add(&server, "colleague@example.org");
    let own = "forward set alice% colleague%; acl set alice% Sent colleague% lr";
    run_all(&server, &format!("acl set bob% Team colleague% lr; {own}"));
    let snapshot = take_snapshot(&mut server);
    with_input(&server, &format!("account secure {ALICE} --password-stdin"), "secured password");
    run_all(&server, own);
    let message = cluster_tests::mail::message("private", "text");
    Imap::login_as(server.access(), "bob@example.org").append_all("Team/Private", &[message]);
    let queries = "acl list alice%; acl list bob%; forward show alice%; account app-password list alice%";
    let expected = run_all(&server, queries);
    revert_and(&mut server, &snapshot, &scratch, |server| {
        Imap::login(server.access()).ok("SETACL INBOX bob@example.org lr");
        run_all(server, "account app-password add alice% thief");
        with_input(server, &format!("account passwd {ALICE} --password-stdin"), "the thief's");
        Imap::login_as(server.access(), "bob@example.org").ok("DELETE Team/Private");
    });
    assert!(catch_up(&server, 0).contains("secured again"));
    assert_eq!(run_all(&server, queries), expected);
    assert_eq!(
        ["secured password", "the thief's", &password].map(|tried| has_password(&server, ALICE, tried)),
        [true, false, false]
    );
    assert_eq!(subjects(&server, "bob@example.org", "Team/Private"), ["private"]);
}

#[test]
fn conflicts_are_kept_until_they_have_been_shown() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    run_all(&server, "account proxy mover% --to 127.0.0.1");
    with_input(&server, "account passwd mover@example.org --password-stdin", "a local password");
    let snapshot = take_snapshot(&mut server);
    run_all(&server, "quota set alice% --storage 1MiB; account cutover mover% --force");
    assert_eq!(deliver(&server, ALICE, "lost"), 250);
    let expected = identities(&server, ALICE);
    revert_and(&mut server, &snapshot, &scratch, |server| run_all(server, "quota set alice% --storage 2MiB"));
    await_catch_up(&server);
    server.kill();
    server.restart();
    assert_eq!(identities(&server, ALICE), expected);
    await_problem(&server, "conflicts that nobody has seen");
    let report = catch_up(&server, 65);
    for conflict in ["alice@example.org: conflict: quota", "repeat the `facteur import`"] {
        assert!(report.contains(conflict), "{report}");
    }
    assert!(catch_up(&server, 0).contains("Nothing is left"));
    server.assert_check_passes("backups");
}

#[test]
fn an_address_that_has_changed_hands_waits_for_its_new_holder() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    run_all(&server, "alias add alice% sales%; alias add alice% kept%");
    let snapshot = take_snapshot(&mut server);
    run_all(&server, "alias remove sales%; alias add bob% sales%");
    back_up(&server);
    // The job cannot begin while it cannot write its reports.
    let reports = scratch.file(&format!("backups/clusters/{}/reports", id_of(&server)), "");
    revert_and(&mut server, &snapshot, &scratch, |_| ());
    back_up(&server);
    let recipients = ["sales@example.org", "sales+tag@example.org", "kept@example.org"];
    assert_eq!(recipients.map(|to| deliver(&server, to, "early") / 100), [4, 4, 2]);
    std::fs::remove_file(reports).expect("removed");
    catch_up(&server, 0);
    assert_eq!(deliver(&server, recipients[0], "late"), 250);
    assert_eq!(
        [ALICE, "bob@example.org"].map(|user| subjects(&server, user, "INBOX")),
        [["early"], ["late"]]
    );
}

#[test]
fn a_restore_merges_the_history_that_the_lost_cluster_had_left_open() {
    let scratch = Scratch::new();
    let mut lost = start(&scratch);
    let id = id_of(&lost);
    assert_eq!(deliver(&lost, ALICE, "1 before"), 250);
    let snapshot = take_snapshot(&mut lost);
    add(&lost, NEW);
    assert_eq!([ALICE, NEW].map(|to| deliver(&lost, to, "2 abandoned")), [250; 2]);
    run_all(&lost, "acl set alice% INBOX bob% lr");
    let expected = ([ALICE, NEW].map(|user| identities(&lost, user)), run_all(&lost, "acl list alice%"));
    // The job cannot begin while it cannot write its reports.
    let reports = scratch.file(&format!("backups/clusters/{id}/reports"), "");
    revert_and(&mut lost, &snapshot, &scratch, |_| ());
    back_up(&lost);
    assert_eq!(subjects(&lost, ALICE, "INBOX"), ["1 before"]);
    lost.kill();
    std::fs::remove_file(reports).expect("removed");

    let server = Server::start_process(saving_to(ServerOptions::default(), &scratch));
    for _ in 0..2 {
        run(&server, &format!("restore --all --from {id}"));
        assert_eq!(
            ([ALICE, NEW].map(|user| identities(&server, user)), run_all(&server, "acl list alice%")),
            expected
        );
    }
    assert_eq!([NEW, "nobody@example.org"].map(|to| deliver(&server, to, "later")), [250, 550]);
}

#[test]
fn a_backup_that_returns_after_it_was_given_up_is_merged() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    assert_eq!([ALICE, NEW].map(|to| deliver(&server, to, "lost")), [250; 2]);
    server.stop();
    restore(&mut server, &snapshot);
    without_backup(&scratch, || {
        run(&server, "recover --yes --force");
        server.restart();
        run_all(&server, "backup catch-up --give-up --yes; backup catch-up --give-up --yes");
        // These entries differ from the backup's, and must not make it look like that of a copy.
        wait::until("the heads", || server.data().join("placement/log-heads").exists().then_some(()));
        wait::until("a refusal", || (deliver(&server, NEW, "refused") == 550).then_some(()));
    });
    await_catch_up(&server);
    assert_eq!([ALICE, NEW].map(|user| subjects(&server, user, "INBOX")), [["lost"]; 2]);
}

#[test]
fn a_backup_that_fails_just_after_the_recovery_is_not_given_up_either() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    revert_and(&mut server, &snapshot, &scratch, |server| run(server, "backup catch-up --give-up --yes"));
    await_catch_up(&server);
    assert_eq!(deliver(&server, NEW, "known"), 250);
}

#[test]
fn a_deliberate_rollback_discards_the_later_changes() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    server.stop();
    restore(&mut server, &snapshot);
    run(&server, "recover --yes --force --no-catch-up");
    server.restart();
    assert!(catch_up(&server, 0).contains("Nothing is left"));
    assert_eq!(deliver(&server, NEW, "refused"), 550);
}
