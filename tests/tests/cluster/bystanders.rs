//! Nobody's slowness stops anybody else.
//!
//! Each row of the table stalls one party, often enough to exhaust whatever it holds. While the stall lasts, another user must be
//! served. Rows lower the limits and lengthen the timeouts, so that a stall is cheap and outlasts the test. They assert completion,
//! never speed.

mod clients;
mod dependencies;
mod links;
mod peer;
mod site;

use cluster_tests::{Imap, lmtp, mail};

use site::Site;

macro_rules! rows {
    ($($test:ident: $stall:path,)*) => {$(
        #[test]
        fn $test() {
            assert_bystander_is_served(&$stall());
        }
    )*};
}

rows! {
    offload_directory_hangs: dependencies::offload_directory,
    bucket_hangs: dependencies::bucket,
    backup_directory_hangs: dependencies::backup_directory,
    passwd_file_hangs: dependencies::passwd_file,
    ldap_server_hangs: dependencies::ldap_server,
    token_issuer_hangs: dependencies::token_issuer,
    smarthost_hangs: dependencies::smarthost,
    rspamd_hangs: dependencies::rspamd,
    passthrough_backend_hangs: dependencies::passthrough_backend,
    webhook_receiver_hangs: dependencies::webhook_receiver,
    collector_hangs: dependencies::collector,
    log_reader_hangs: dependencies::log_reader,
    second_site_hangs: dependencies::second_site,
    downloads_stall: clients::downloads,
    listings_stall: clients::listings,
    pop3_downloads_stall: clients::pop3_downloads,
    jmap_transfers_stall: clients::jmap_transfers,
    archives_stall: clients::archives,
    appends_stall: clients::appends,
    deliveries_stall: clients::deliveries,
    notified_clients_stall: clients::notified_clients,
    export_stalls: clients::export,
    import_stalls: clients::import,
    removals_stall: clients::removals,
    mta_has_a_backlog: clients::backlog,
    link_is_long: links::delayed,
    link_is_cut: links::cut,
}

/// The second account logs in, lists, appends, receives mail and fetches. Its messages are too large for the log and for the
/// spool's memory, so they need every shared resource.
fn assert_bystander_is_served(site: &Site) {
    let access = site.cluster.access();
    let mut client = Imap::login_as(access, &access.other_user);
    let mailboxes = client.ok("LIST \"\" *").lines();
    assert!(mailboxes.iter().any(|line| line.contains("INBOX")));

    let [appended, delivered] =
        ["Appended", "Delivered"].map(|subject| mail::incompressible_message(subject, 300_000));
    client.append_to_inbox(&appended);
    let replies = lmtp::deliver(access.lmtp, std::slice::from_ref(&access.other_user), &delivered);
    let reply = replies.expect("a reply").concat();
    assert!(reply.starts_with("250"), "{reply}");

    let found = client.dump("INBOX");
    assert!(found.len() == 2 && found[0].body == appended && found[1].body.ends_with(&delivered));
    assert_eq!(client.ok("FETCH 1:* (ENVELOPE)").lines().len(), 2);
}
