//! A cluster that may not be the real one creates, bounces and sends nothing, and its backup keeps one history.

use std::net::SocketAddr;

use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::watch::metric;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, wait};

use super::super::takeover::restored;
use super::scheduled::schedule;
use super::{
    ALICE, NEW, account, add, await_catch_up, await_problem, back_up, catch_up, deliver, id_of, page,
    restore, revert, run, saving_to, start, subjects, take_snapshot, with_address_taken, without_backup,
};

const NOBODY: &str = "nobody@example.org";

fn await_bounce(server: &Server) {
    wait::until("a bounce", || (deliver(server, NOBODY, "unknown") == 550).then_some(()));
}

#[test]
fn an_empty_server_beside_a_backup_creates_and_bounces_nothing() {
    let scratch = Scratch::new();
    let users = scratch.file("users", "");
    let options = || {
        saving_to(ServerOptions::default(), &scratch)
            .set("identity", "sources", r#"["passwd-file", "accounts"]"#)
            .set("identity", "passwd_file", &format!("{users:?}"))
    };
    let mut lost = Server::start_process(options());
    std::fs::write(&users, format!("{NEW}:{{PLAIN}}{}\n", lost.access().password)).expect("written");
    wait::until("a first login", || Imap::try_login(lost.access(), NEW).ok());
    assert_eq!([NEW, NOBODY].map(|to| deliver(&lost, to, "old")), [250, 550]);
    back_up(&lost);
    let restore = format!("restore --all --from {}", id_of(&lost));
    lost.stop();

    let mut new = Server::start_process(options());
    add(&new, "admin@example.org");
    new.restart();
    assert!(Imap::try_login(new.access(), NEW).is_err());
    assert_eq!([NEW, NOBODY].map(|to| deliver(&new, to, "early") / 100), [4; 2]);
    await_problem(&new, &restore);
    await_problem(&new, "backup catch-up --give-up");
    run(&new, &restore);
    assert_eq!(subjects(&new, NEW, "INBOX"), ["old"]);
    assert_eq!(deliver(&new, NOBODY, "unknown"), 550);

    let unrelated = Server::start_process(options());
    run(&unrelated, "backup catch-up --give-up --yes");
    assert_eq!([NEW, NOBODY].map(|to| deliver(&unrelated, to, "other")), [250, 550]);

    let without_source = Server::start_process(saving_to(ServerOptions::default(), &scratch));
    assert_eq!(deliver(&without_source, NOBODY, "early") / 100, 4);
    add(&without_source, NEW);
    await_bounce(&without_source);
}

#[test]
fn a_server_without_its_backup_defers_unknown_addresses() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    server.stop();
    without_backup(&scratch, || {
        server.restart();
        assert_eq!([ALICE, NOBODY].map(|to| deliver(&server, to, "meanwhile")), [250, 451]);
        add(&server, NEW);
    });
    await_bounce(&server);
}

/// Returns options for a server that sends through a smarthost, and the address of its JMAP.
fn sending(smarthost: &Smarthost, scratch: &Scratch) -> (ServerOptions, SocketAddr) {
    let address = free_address();
    let options = smarthost
        .configure(saving_to(ServerOptions::default(), scratch))
        .set("submission", "give_up_after", "\"1h\"")
        .set("jmap", "http", &format!("[\"{address}\"]"));
    (options, address)
}

fn await_hold(server: &Server) {
    wait::until("the hold", || run(server, "queue list").contains("held: another cluster").then_some(()));
    assert_eq!(metric(server, "facteur_outgoing_held"), Some(1.0));
}

fn await_sent(server: &Server, smarthost: &Smarthost) -> Vec<String> {
    wait::until("a message", || {
        run(server, "queue retry");
        let recipients = Vec::from_iter(smarthost.messages().into_iter().flat_map(|mail| mail.recipients));
        (!recipients.is_empty()).then_some(recipients)
    })
}

#[test]
fn a_drill_and_a_clone_leave_the_scheduled_mail_to_their_source() {
    let scratch = Scratch::new();
    let (real, shared) = (Smarthost::start(), Smarthost::start());
    real.set_down(true);
    let (options, address) = sending(&real, &scratch);
    let mut source = Server::start_with(options);
    assert_eq!(deliver(&source, ALICE, "saved"), 250);
    schedule(&mut wait::until("JMAP", || Jmap::connect(address, ALICE).ok()), "once@example.com");
    back_up(&source);
    let snapshot = take_snapshot(&mut source);

    let clone = Server::start_process(sending(&shared, &scratch).0.data(&snapshot.join("data")));
    await_hold(&clone);
    // This drill has a smarthost, against the manual's advice.
    let drill = Server::start_process(sending(&shared, &scratch).0);
    for command in page::commands("Rehearse") {
        run(&drill, &command.replace("de2766df5cfd0982103e8bff1f1fcd53", &id_of(&source)));
    }
    assert_eq!(subjects(&drill, ALICE, "INBOX").last().map(String::as_str), Some("saved"));
    await_hold(&drill);
    await_problem(&drill, "restored outgoing mail is held");
    assert!(shared.messages().is_empty());

    source.stop();
    run(&drill, "backup claim --yes");
    assert_eq!(await_sent(&drill, &shared), ["once@example.com"]);
}

#[test]
fn a_failed_account_holds_back_only_its_own_scheduled_mail() {
    let scratch = Scratch::new();
    let smarthost = Smarthost::start();
    smarthost.set_down(true);
    let (options, address) = sending(&smarthost, &scratch);
    let mut server = Server::start_with(options);
    back_up(&server);
    schedule(&mut wait::until("JMAP", || Jmap::connect(address, ALICE).ok()), "due@example.com");
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    let snapshot = with_address_taken(&mut server, &snapshot, &scratch);
    revert(&mut server, &snapshot);
    catch_up(&server, 70);
    await_problem(&server, "the scheduled mail, expiry and purge of the failed accounts wait");
    smarthost.set_down(false);
    assert_eq!(await_sent(&server, &smarthost), ["due@example.com"]);
}

#[test]
fn a_group_of_the_abandoned_history_does_not_win_a_later_restore() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    run(&server, "group add");
    run(&server, &format!("group move-slots 3 --account {ALICE} --yes"));
    assert_eq!(deliver(&server, ALICE, "1 moved"), 250);
    back_up(&server);
    server.stop();
    restore(&mut server, &snapshot);
    without_backup(&scratch, || run(&server, "recover --yes --force"));
    server.restart();
    catch_up(&server, 0);
    assert_eq!(deliver(&server, ALICE, "2 later"), 250);
    back_up(&server);
    run(&server, "backup verify");
    assert_eq!(subjects(&restored(&id_of(&server), &scratch).0, ALICE, "INBOX"), ["1 moved", "2 later"]);
}

#[test]
fn a_discarded_history_stays_discarded_in_a_second_recovery() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    assert_eq!(deliver(&server, ALICE, "mistake"), 250);
    server.stop();
    restore(&mut server, &snapshot);
    run(&server, "recover --yes --force --no-catch-up");
    server.restart();
    assert_eq!(deliver(&server, ALICE, "wanted"), 250);
    back_up(&server);
    catch_up(&server, 0);
    revert(&mut server, &snapshot);
    await_catch_up(&server);
    assert_eq!(subjects(&server, ALICE, "INBOX"), ["wanted"]);
    assert_eq!(deliver(&server, NEW, "unknown"), 550);
}

#[test]
fn removals_that_are_undone_are_reported_and_can_be_read_again() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let purged = "purged@example.org";
    add(&server, purged);
    assert_eq!([ALICE, purged].map(|to| deliver(&server, to, "phishing")), [250; 2]);
    let snapshot = take_snapshot(&mut server);
    run(&server, &format!("mail remove --account {ALICE} --subject phishing --expect 1 --id ticket"));
    run(&server, &format!("account remove {purged} --keep 0s --yes"));
    back_up(&server);
    revert(&mut server, &snapshot);
    let [first, again] = [catch_up(&server, 65), run(&server, "backup catch-up --dry-run")];
    for conflict in ["1 message: removed by an administrator in the backup", "purged in the backup"] {
        assert!(first.contains(conflict) && again.contains(conflict), "{first}{again}");
    }
    assert_eq!(deliver(&server, purged, "refused"), 550);
    run(&server, &format!("account restore {purged}"));
    assert_eq!(account(&server, purged)["state"], "active");
    assert_eq!(subjects(&server, purged, "INBOX"), ["phishing"]);
}

#[test]
fn a_second_recovery_during_the_catch_up_ends() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    // Enough for the stop to come while the account is being restored.
    let messages =
        Vec::from_iter((0..500).map(|number| cluster_tests::mail::message(&number.to_string(), "text")));
    Imap::login_as(server.access(), NEW).append_all("INBOX", &messages);
    revert(&mut server, &snapshot);
    wait::until("the new account", || {
        server.administer(&["account", "show", NEW], "").status.success().then_some(())
    });
    revert(&mut server, &snapshot);
    catch_up(&server, 0);
    assert_eq!(subjects(&server, NEW, "INBOX").len(), messages.len());
}
