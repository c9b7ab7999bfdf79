//! Many clients behind one address that is not in a trusted network.

use std::thread;

use cluster_tests::{Imap, Server, ServerOptions, wait};

fn options() -> ServerOptions {
    ServerOptions::default().set("limits", "trusted_networks", "[]")
}

#[test]
fn sixty_clients_behind_one_address_are_served() {
    let server = Server::start_with(options());
    let access = server.access();
    let served: Vec<Imap> = thread::scope(|scope| {
        let clients: Vec<_> = (0..60)
            .map(|number| {
                let users = [&access.user, &access.other_user];
                scope.spawn(move || Imap::login_as(access, users[number % 2]))
            })
            .collect();
        let served = clients.into_iter().map(|handle| handle.join());
        served.map(|client| client.expect("a login")).collect()
    });
    assert_eq!(served.len(), 60);
}

#[test]
fn rejected_client_gets_reason_and_log_names_setting() {
    let server = Server::start_with(options().set("limits", "preauth_connections_per_ip_max", "1"));
    let access = server.access();
    let _waiting = Imap::connect(access).expect("a greeting");
    for (protocol, refused) in [("imap", Imap::connect_plain(access)), ("imaps", Imap::connect(access))] {
        let error = refused.expect_err("the limit is one connection").to_string();
        assert!(error.contains("Too many connections from your address"), "{error}");
        let line = format!(
            "result=refused protocol={protocol} mechanism=- address=127.0.0.1 tls=false reason=limit \
             limit=limits.preauth_connections_per_ip_max"
        );
        wait::until("the limit in the log", || server.output().contains(&line).then_some(()));
    }
}
