//! A stolen or inherited account passes no mail on (docs/operate/support.md).

use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::server::ACCOUNTS;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Scratch, Server, ServerOptions, binary};

use crate::script;

/// The sending limit applies to each recipient of a submission, also with the master.cf of an earlier version.
#[test]
fn postfix_asks_before_each_recipient() {
    let listeners = MtaListeners::choose();
    let server = Server::start_with(listeners.enable(ServerOptions::default()));
    let mut postfix = Postfix::start_with(free_address(), server.access(), listeners, "");
    let submit = |postfix: &Postfix| {
        server.admin_ok(&["account", "sending-limit", ACCOUNTS[0], "5"]);
        script::python_script("stolen_submission.py", server.access(), &Scratch::new())
            .arguments([postfix.submission.to_string()])
            .arguments([binary::path()])
            .arguments(["--config".into(), server.config_path()])
            .succeed()
            .replace('\n', " ")
    };
    assert_eq!(submit(&postfix), "250 450 550 250 450 250 550 250 421 250 ");
    // A policy that runs only at RCPT charges the refused message.
    postfix.stop();
    postfix.set_for_submission(
        "smtpd_relay_restrictions=$facteur_sending_policy,permit_sasl_authenticated,reject",
    );
    postfix.set_for_submission("smtpd_end_of_data_restrictions=");
    postfix.restart();
    assert_eq!(submit(&postfix), "250 450 450 450 450 250 550 250 421 250 ");
}

/// An import of a leaver's mail must not make the heir's account run the leaver's redirect.
#[test]
fn import_activates_the_script_of_another_user_only_on_request() {
    let server = Server::start_with(Smarthost::start().configure(ServerOptions::default()));
    let (scratch, leaver, heir) = (Scratch::new(), ACCOUNTS[0], ACCOUNTS[1]);
    let script = scratch.file("away.sieve", "redirect \"private@example.net\";");
    server.admin_ok(&["sieve", "put", leaver, "away", &script.to_string_lossy(), "--yes"]);
    server.admin_ok(&["sieve", "activate", leaver, "away"]);
    let location = format!("maildir:{}", scratch.join("mail").display());
    let state = |number: usize| format!("--state={}", scratch.join(&number.to_string()).display());
    server.admin_ok(&["export", leaver, "--to", &location, &state(0)]);
    for (number, options) in (1..).zip([&["--into", "Leaver"][..], &[], &["--same-user"]]) {
        server.admin_ok(&[&["import", heir, "--from", &location, &state(number)], options].concat());
        let inventory = server.admin_ok(&["account", "inventory", heir]);
        assert_eq!(
            inventory.contains("private@example.net"),
            options == ["--same-user"],
            "{options:?}: {inventory}"
        );
    }
}
