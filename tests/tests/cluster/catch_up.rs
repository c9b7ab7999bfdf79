//! A server that was reverted to a snapshot gets back what its backup knows.

mod disasters;
mod doubts;
mod job;
mod mailboxes;
mod model;
pub(super) mod page;
mod scheduled;

use std::io::{Read, Write};
use std::net::TcpStream;

use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::watch::metric;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, damage, lmtp, mail, wait};
use serde_json::Value;

use super::older_copies::{await_problem, restore, take_snapshot};
use super::takeover::{ROLLED_BACK, assert_refused, back_up, id_of, saving_to};

pub(super) const ALICE: &str = "alice@example.org";
const NEW: &str = "new@example.org";
const ALIAS: &str = "sales@example.org";

/// Returns the reply code of a delivery.
pub(super) fn deliver(server: &Server, to: &str, subject: &str) -> u16 {
    let replies = lmtp::deliver(server.access().lmtp, &[to.to_owned()], &mail::message(subject, "text"));
    replies.expect("a dialogue")[0][..3].parse().expect("a code")
}

pub(super) fn subjects(server: &Server, user: &str, mailbox: &str) -> Vec<String> {
    let stored = Imap::login_as(server.access(), user).dump(mailbox);
    let mut subjects =
        Vec::from_iter(stored.iter().filter_map(|message| mail::header(&message.body, "Subject")));
    subjects.sort();
    subjects
}

pub(super) fn run(server: &Server, command: &str) -> String {
    server.admin_ok(&Vec::from_iter(command.split(' ')))
}

pub(super) fn add(server: &Server, address: &str) {
    server.add_account(address, &server.access().password, &[]);
}

/// Runs the catch-up, which must exit with this code, and returns its output.
fn catch_up(server: &Server, code: i32) -> String {
    let ended = server.administer(&["backup", "catch-up", "--yes"], "");
    assert_eq!(ended.status.code(), Some(code), "{ended}");
    ended.to_string()
}

fn account(server: &Server, address: &str) -> Value {
    serde_json::from_str(&run(server, &format!("account show {address} -o json"))).expect("JSON")
}

fn with_input(server: &Server, command: &str, input: &str) {
    let ended = server.administer(&Vec::from_iter(command.split(' ')), input);
    assert!(ended.status.success(), "{ended}");
}

fn has_password(server: &Server, user: &str, password: &str) -> bool {
    let mut access = server.access().clone();
    password.clone_into(&mut access.password);
    Imap::try_login(&access, user).is_ok()
}

fn start(scratch: &Scratch) -> Server {
    let server = Server::start_with(saving_to(ServerOptions::default(), scratch));
    back_up(&server);
    server
}

/// Saves the last changes, and continues from the snapshot. Returns the output of `recover`.
fn revert(server: &mut Server, snapshot: &Scratch) -> String {
    server.stop();
    restore(server, snapshot);
    let output = run(server, "recover --yes --force");
    server.restart();
    output
}

/// Like [`revert`], and lets users act before the server reaches its backup and catches up.
fn revert_and<T>(
    server: &mut Server,
    snapshot: &Scratch,
    backups: &Scratch,
    act: impl FnOnce(&mut Server) -> T,
) -> T {
    server.stop();
    restore(server, snapshot);
    run(server, "recover --yes --force");
    without_backup(backups, || {
        server.restart();
        act(server)
    })
}

/// Gives [`NEW`] to somebody else on a reverted server that cannot know of its revert. Returns that state.
fn with_address_taken(server: &mut Server, snapshot: &Scratch, backups: &Scratch) -> Scratch {
    server.stop();
    restore(server, snapshot);
    without_backup(backups, || {
        server.restart();
        add(server, NEW);
        let taken = take_snapshot(server);
        server.stop();
        taken
    })
}

/// Acts as if the backup's share were not mounted.
fn without_backup<T>(scratch: &Scratch, act: impl FnOnce() -> T) -> T {
    std::fs::rename(scratch.join("backups"), scratch.join("aside")).expect("moved");
    let result = act();
    std::fs::rename(scratch.join("aside"), scratch.join("backups")).expect("moved");
    result
}

fn await_catch_up(server: &Server) {
    wait::until("the catch-up", || {
        server.has_logged(&["caught up with the backup of the abandoned history"]).then_some(())
    });
}

fn look_up(listeners: MtaListeners, request: &str) -> String {
    let mut stream = TcpStream::connect(listeners.lookup).expect("connected");
    stream.write_all(format!("{}:{request},", request.len()).as_bytes()).expect("sent");
    let mut response = [0; 256];
    let length = stream.read(&mut response).expect("a response");
    String::from_utf8_lossy(&response[..length]).into_owned()
}

fn assert_defers_only_what_may_return(server: &Server, listeners: MtaListeners) {
    assert_eq!(
        [NEW, "new@example.net", "alice-b@example.org"].map(|to| deliver(server, to, "deferred") / 100),
        [4; 3]
    );
    assert_eq!(deliver(server, "alice+tag@example.org", "3 meanwhile"), 250);
    for request in ["domains example.net", "recipients new@example.net"] {
        assert!(look_up(listeners, request).contains(":TEMP"), "{request}");
    }
    await_problem(server, "facteur backup catch-up");
    assert_eq!(metric(server, "facteur_backup_catch_up_pending"), Some(1.0));
    assert!(server.administer(&["group", "add"], "").errors.contains("catch up"));
    // Postfix asks this for every message that a user sends.
    assert!(look_up(listeners, "domains example.com").contains(":NOTFOUND"));
}

#[test]
fn the_printed_remedy_defers_mail_and_brings_back_accounts_and_access() {
    let scratch = Scratch::new();
    let listeners = MtaListeners::choose();
    let mut server = Server::start_with(listeners.enable(saving_to(ServerOptions::default(), &scratch)));
    back_up(&server);
    add(&server, "thief@example.org");
    run(&server, &format!("alias add {ALICE} *@example.org"));
    assert_eq!(deliver(&server, ALICE, "1 before"), 250);
    let snapshot = take_snapshot(&mut server);
    run(&server, "domain add example.net --max-accounts 5");
    for address in [NEW, "new@example.net", "alice-b@example.org"] {
        add(&server, address);
    }
    let id = account(&server, NEW)["id"].take();
    run(&server, "account suspend thief@example.org");
    assert_eq!([ALICE, NEW].map(|to| deliver(&server, to, "2 lost")), [250; 2]);
    server.stop();
    restore(&mut server, &snapshot);
    assert_refused(std::slice::from_mut(&mut server), ROLLED_BACK);
    let doctor = server.administer(&["doctor"], "");
    assert_eq!(doctor.status.code(), Some(69), "{doctor}");
    for advice in [server.output(), doctor.errors] {
        assert!(advice.contains("run `facteur recover` on"), "{advice}");
    }
    assert_refused(std::slice::from_mut(&mut server), "copied newer data over this directory");

    assert!(run(&server, "recover --yes").contains("The backup has later changes"));
    without_backup(&scratch, || {
        server.restart();
        assert_defers_only_what_may_return(&server, listeners);
    });
    await_catch_up(&server);
    let report = run(&server, "backup catch-up");
    assert!(report.contains("new@example.org: new account") && report.contains("stored 2 "), "{report}");
    assert_eq!(account(&server, NEW)["id"], id);
    assert_eq!(account(&server, "thief@example.org")["state"], "suspended");
    assert_eq!(subjects(&server, ALICE, "INBOX"), ["1 before", "2 lost", "3 meanwhile"]);
    assert_eq!(subjects(&server, NEW, "INBOX"), ["2 lost"]);
    assert_eq!(["new@example.net", "nobody@example.net"].map(|to| deliver(&server, to, "later")), [250, 550]);
    assert!(catch_up(&server, 0).contains("Nothing is left"));
    back_up(&server);
    run(&server, "backup verify");
    server.assert_check_passes("backups");
}

#[test]
fn settings_return_as_the_abandoned_history_left_them() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let run_all = |server: &Server, commands: &str| {
        let commands = commands.replace('%', "@example.org");
        Vec::from_iter(commands.split("; ").map(|command| run(server, command)))
    };
    for name in ["old", "leaver", "back"] {
        add(&server, &format!("{name}@example.org"));
    }
    with_input(&server, &format!("sieve put {ALICE} stolen -"), "discard;");
    Imap::login(server.access()).ok("CREATE Work/Sub");
    run_all(
        &server,
        "sieve activate alice% stolen; forward set alice% old%; alias add alice% sales%; acl set alice% Work old% lr; \
        account app-password add alice% phone; account remove back% --yes; team add team% old%",
    );
    let snapshot = take_snapshot(&mut server);
    with_input(&server, &format!("sieve put {ALICE} own -"), "keep;");
    run_all(&server, "acl delete alice% Work old%; account rename old% renamed%");
    add(&server, "old@example.org");
    Imap::login(server.access()).ok("RENAME Work Job");
    with_input(&server, &format!("account passwd {ALICE} --password-stdin"), "another password");
    run_all(
        &server,
        "sieve activate alice% own; sieve delete alice% stolen; forward remove alice%; alias remove sales%; alias add old% sales%; \
        acl set alice% Job/Sub old% lrs; account app-password remove alice% phone; account restore back%; \
        account remove leaver% --yes; quota set alice% --storage 1MiB; team include team% old%; team add crew% alice%; \
        domain set example.org --max-accounts 99; group add; group move-slots 3 --account alice% --yes",
    );
    back_up(&server);
    let queries = "sieve list alice%; forward show alice%; alias list; acl list alice%; account app-password list alice%; quota show alice%; \
        team show team%; team show crew%; domain list";
    let accounts = |server: &Server| {
        ["old", "renamed", "leaver", "back"].map(|name| {
            let shown = account(server, &format!("{name}@example.org"));
            [shown["id"].clone(), shown["state"].clone()]
        })
    };
    let expected = (run_all(&server, queries), accounts(&server));
    revert(&mut server, &snapshot);
    catch_up(&server, 0);
    assert_eq!((run_all(&server, queries), accounts(&server)), expected);
    assert!(has_password(&server, ALICE, "another password"));
}

#[test]
fn the_present_wins_conflicts_and_a_repeated_command_revives_nothing() {
    let scratch = Scratch::new();
    // The mail that returns exceeds a quota, which would add a warning.
    let options = ServerOptions::default().set("quota", "warnings", "[]");
    let mut server = Server::start_with(saving_to(options, &scratch));
    back_up(&server);
    let [purged, removed, both] = ["purged@example.org", "removed@example.org", "both@example.org"];
    add(&server, removed);
    add(&server, purged);
    add(&server, both);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    assert_eq!([ALICE, ALICE, NEW, purged, removed].map(|to| deliver(&server, to, "lost")), [250; 5]);
    let passwd = format!("account passwd {both} --password-stdin");
    with_input(&server, &passwd, "abandoned password");
    let snapshot = with_address_taken(&mut server, &snapshot, &scratch);
    revert_and(&mut server, &snapshot, &scratch, |server| {
        with_input(server, &passwd, "present password");
        run(server, &format!("account remove {purged} --keep 0s --yes"));
        run(server, &format!("account remove {removed} --yes"));
        run(server, &format!("quota set {ALICE} --messages 1"));
    });

    let output = catch_up(&server, 70);
    for line in [
        "both@example.org: conflict: password",
        "removed@example.org: failed: removed here",
        "purged@example.org: conflict: purged here",
        "new@example.org: failed: another account",
    ] {
        assert!(output.contains(line), "{output}");
    }
    assert!(has_password(&server, both, "present password"));
    assert_eq!(subjects(&server, ALICE, "INBOX"), ["lost"; 2]);
    let mut client = Imap::login(server.access());
    for command in ["SELECT INBOX", "STORE 1 +FLAGS (\\Deleted)", "EXPUNGE"] {
        client.ok(command);
    }
    server.kill();
    server.restart();
    assert_eq!([purged, removed].map(|to| deliver(&server, to, "deferred") / 100), [5, 4]);
    run(&server, &format!("account rename {NEW} other@example.org"));
    run(&server, &format!("account restore {removed}"));
    catch_up(&server, 65);
    assert_eq!([ALICE, NEW, removed].map(|user| subjects(&server, user, "INBOX")), [["lost"]; 3]);
    assert_eq!(deliver(&server, purged, "refused"), 550);
}

#[test]
fn mail_that_was_accepted_while_the_backup_was_absent_is_kept() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    assert_eq!(deliver(&server, ALICE, "before"), 250);
    let snapshot = take_snapshot(&mut server);
    assert_eq!(deliver(&server, ALICE, "lost"), 250);
    server.stop();
    restore(&mut server, &snapshot);
    let rename = |from, to| std::fs::rename(scratch.join(from), scratch.join(to)).expect("moved");
    rename("backups", "aside");
    server.restart();
    // The log overtakes the backup, with other entries at the same positions.
    assert_eq!([ALICE; 4].map(|to| deliver(&server, to, "meanwhile")), [250; 4]);
    rename("aside", "backups");
    await_problem(
        &server,
        "If this cluster was reverted to a snapshot, stop all storage nodes, run `facteur recover`",
    );
    assert_eq!(deliver(&server, NEW, "deferred") / 100, 4);
    server.stop();
    rename("backups", "aside");
    assert!(run(&server, "recover --yes --force").contains("may have later changes"));
    server.restart();
    assert_eq!(deliver(&server, NEW, "deferred") / 100, 4);
    rename("aside", "backups");
    catch_up(&server, 0);
    assert_eq!(subjects(&server, ALICE, "INBOX"), [&["before", "lost"][..], &["meanwhile"; 4]].concat());
}

#[test]
fn a_rollback_is_noticed_after_the_log_was_purged() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    assert_eq!(deliver(&server, ALICE, "before"), 250);
    let snapshot = take_snapshot(&mut server);
    assert_eq!(deliver(&server, ALICE, "lost"), 250);
    server.stop();
    restore(&mut server, &snapshot);
    let rename = |from, to| std::fs::rename(scratch.join(from), scratch.join(to)).expect("moved");
    rename("backups", "aside");
    server.restart();
    assert_eq!(deliver(&server, ALICE, "meanwhile"), 250);
    wait::until("the heads", || server.data().join("placement/log-heads").exists().then_some(()));
    server.reconfigure(|options| options.set("storage", "snapshot_log_bytes", "\"64KiB\""));
    server.restart();
    let mut session = Imap::login(server.access());
    session.ok("SELECT INBOX");
    for sign in ["+", "-"].repeat(2_200) {
        session.ok(format!("STORE 1 {sign}FLAGS.SILENT (\\Seen)"));
    }
    drop(session);
    rename("aside", "backups");
    await_problem(&server, "run `facteur recover`");
    server.stop();
    assert!(run(&server, "recover --yes --force").contains("has later changes"));
    server.restart();
    catch_up(&server, 0);
    assert_eq!(subjects(&server, ALICE, "INBOX"), ["before", "lost", "meanwhile"]);
}

#[test]
fn a_dry_run_that_finds_late_files_defers_nothing() {
    let scratch = Scratch::new();
    let later = Scratch::new();
    let copy = |from: &Scratch, to: &Scratch| {
        drop(
            Program::new("cp")
                .arguments(["-rnT"])
                .arguments([from.join("backups"), to.join("backups")])
                .succeed(),
        )
    };
    let mut server = start(&scratch);
    server.stop();
    let snapshot = super::takeover::copy_of(&server);
    copy(&scratch, &later);
    server.reconfigure(|options| saving_to(options, &later));
    server.restart();
    add(&server, NEW);
    back_up(&server);
    restore(&mut server, &snapshot);
    server.reconfigure(|options| saving_to(options, &scratch));
    server.restart();
    server.stop();
    run(&server, "recover --yes --force");
    server.restart();
    back_up(&server);
    wait::until("the first comparison", || {
        server.output().contains("compared the last recovery").then_some(())
    });
    assert_eq!(deliver(&server, NEW, "unknown"), 550, "{}", server.output());
    copy(&later, &scratch);
    assert!(run(&server, "backup catch-up --dry-run").contains(NEW));
    assert_eq!(deliver(&server, NEW, "unknown"), 550);
    catch_up(&server, 0);
    assert_eq!(deliver(&server, NEW, "known"), 250);
}

#[test]
fn a_recovery_that_loses_nothing_needs_no_operator() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    for is_reachable in [true, false] {
        assert_eq!(deliver(&server, ALICE, "kept"), 250);
        back_up(&server);
        server.stop();
        let place = scratch.join(if is_reachable { "backups" } else { "aside" });
        std::fs::rename(scratch.join("backups"), &place).expect("moved");
        assert_eq!(run(&server, "recover --yes --force").contains("catch-up"), !is_reachable);
        server.restart();
        std::fs::rename(place, scratch.join("backups")).expect("moved");
        wait::until("a refusal", || (deliver(&server, NEW, "unknown") == 550).then_some(()));
    }
}

#[test]
fn a_recovery_that_saw_an_empty_destination_compares_again() {
    let scratch = Scratch::new();
    let unmounted = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    assert_eq!(deliver(&server, NEW, "lost"), 250);
    server.stop();
    restore(&mut server, &snapshot);
    server.reconfigure(|options| saving_to(options, &unmounted));
    server.restart();
    server.stop();
    run(&server, "recover --yes --force");
    server.reconfigure(|options| saving_to(options, &scratch));
    server.restart();
    await_catch_up(&server);
    assert_eq!(subjects(&server, NEW, "INBOX"), ["lost"]);
}

#[test]
fn a_second_recovery_from_the_snapshot_gets_both_histories_back() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    let other = server.access().other_user.clone();
    run(&server, &format!("account suspend {other}"));
    for subject in ["first", "second"] {
        assert_eq!(deliver(&server, ALICE, subject), 250);
        revert(&mut server, &snapshot);
        back_up(&server);
        catch_up(&server, 0);
        assert_eq!(account(&server, &other)["state"], "suspended");
    }
    assert_eq!(subjects(&server, ALICE, "INBOX"), ["first", "second"]);
}

#[test]
fn the_abandoned_history_is_kept_until_it_is_given_up() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let snapshot = take_snapshot(&mut server);
    add(&server, NEW);
    run(&server, &format!("alias add {NEW} {ALIAS}"));
    run(&server, &format!("team add team@example.org {NEW}"));
    back_up(&server);
    back_up(&server);
    let runs = || {
        Vec::from_iter(
            damage::files(&scratch.join("backups"))
                .into_iter()
                .filter(|file| format!("{file:?}").contains("/runs/")),
        )
    };
    server.stop();
    let before = runs();
    // The taken address keeps the catch-up open.
    let snapshot = with_address_taken(&mut server, &snapshot, &scratch);
    revert(&mut server, &snapshot);
    catch_up(&server, 70);
    std::thread::scope(|scope| {
        for command in [
            "account add % --password-stdin",
            "alias add bob@example.org %",
            "account rename bob@example.org %",
            "team add % bob@example.org",
            "account proxy % --to 127.0.0.1",
        ] {
            let server = &server;
            scope.spawn(move || {
                let ended = server
                    .administer(&Vec::from_iter(command.replace('%', ALIAS).split(' ')), "a new password");
                assert!(ended.errors.contains("may have an owner"), "{ended}");
            });
        }
    });
    add(&server, "unrelated@example.org");
    assert!(deliver(&server, "team@example.org", "early") < 500, "its member has yet to return");
    assert_eq!([ALIAS, "nobody@example.org"].map(|to| deliver(&server, to, "early") / 100), [4, 5]);
    back_up(&server);
    back_up(&server);
    assert!(before.iter().all(|run| runs().contains(run)));
    run(&server, "backup catch-up --give-up --yes");
    assert_eq!(deliver(&server, ALIAS, "refused"), 550);
    back_up(&server);
    wait::until("the pruning", || before.iter().any(|run| !runs().contains(run)).then_some(()));
}

#[test]
fn mail_is_deferred_until_a_restore_has_all_accounts() {
    let scratch = Scratch::new();
    let mut lost = start(&scratch);
    let id = id_of(&lost);
    lost.stop();
    let group = scratch.join(&format!("backups/clusters/{id}/groups/2"));
    std::fs::rename(&group, scratch.join("aside")).expect("moved");
    let server = Server::start_process(saving_to(ServerOptions::default(), &scratch));
    let restore = format!("restore --all --from {id}");
    let incomplete = server.administer(&Vec::from_iter(restore.split(' ')), "");
    assert!(incomplete.errors.contains("stays deferred"), "{incomplete}");
    assert_eq!(deliver(&server, NEW, "deferred") / 100, 4);
    await_problem(&server, &restore);
    std::fs::rename(scratch.join("aside"), group).expect("moved");
    run(&server, &restore);
    assert_eq!([ALICE, NEW].map(|to| deliver(&server, to, "later")), [250, 550]);
}

#[test]
fn a_thief_does_not_return_to_an_account_that_was_secured_meanwhile() {
    let scratch = Scratch::new();
    // Nothing listens there, so mail stays queued.
    let options = ServerOptions::default()
        .set("submission", "smarthost", &format!("\"{}\"", free_address()))
        .set("submission", "tls", "\"none\"");
    let mut server = Server::start_with(saving_to(options, &scratch));
    back_up(&server);
    let snapshot = take_snapshot(&mut server);
    with_input(&server, &format!("sieve put {ALICE} stolen -"), "discard;");
    for command in [
        "sieve activate alice% stolen",
        "forward set alice% eve@example.net",
        "acl set alice% INBOX bob% lr",
        "account app-password add alice% phone",
    ] {
        run(&server, &command.replace('%', "@example.org"));
    }
    assert_eq!(deliver(&server, ALICE, "diverted"), 250);
    back_up(&server);
    let inventory = |server: &Server| run(server, &format!("account inventory {ALICE} -o json"));
    let expected = revert_and(&mut server, &snapshot, &scratch, |server| {
        with_input(server, &format!("account passwd {ALICE} --password-stdin"), "the stolen password");
        with_input(server, &format!("account secure {ALICE} --password-stdin"), &server.access().password);
        inventory(server)
    });
    assert!(catch_up(&server, 65).contains("the account was secured later"));
    assert_eq!(inventory(&server), expected);
    assert_eq!(subjects(&server, ALICE, "INBOX"), ["diverted"]);
}
