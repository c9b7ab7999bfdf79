//! The JMAP library jmapc; the scripts are in `tests/scripts`.

use std::net::SocketAddr;

use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::{Scratch, Server, ServerOptions};

use crate::postfix::arrived;
use crate::script;

fn serving_jmap(address: SocketAddr) -> ServerOptions {
    ServerOptions::default().set("jmap", "https", &format!("[\"{address}\"]"))
}

fn run(name: &str, server: &Server, jmap: SocketAddr) {
    script::python_script(name, server.access(), &Scratch::new())
        .variable("JMAP_PORT", jmap.port().to_string())
        .succeed();
}

#[test]
fn jmapc_completes_tour() {
    let jmap = free_address();
    let server = Server::start_with(serving_jmap(jmap));
    run("jmapc_tour.py", &server, jmap);
}

#[test]
fn submission_passes_postfix_without_bcc() {
    let (jmap, smtp, listeners) = (free_address(), free_address(), MtaListeners::choose());
    let options = serving_jmap(jmap)
        .set("submission", "smarthost", &format!("\"{smtp}\""))
        .set("submission", "tls", "\"none\"");
    let server = Server::start_with(listeners.enable(options));
    let access = server.access();
    // By default Postfix removes Bcc itself, which would hide a leak.
    let _postfix = Postfix::start_with(smtp, access, listeners, "message_drop_headers =\n");
    run("jmapc_sending.py", &server, jmap);
    for user in [&access.user, &access.other_user] {
        let message = arrived(access, user, "Subject: Surprise");
        assert!(message.contains("(Postfix)"), "{message}");
        assert!(message.contains("AP9naWZ0"), "no attachment: {message}");
        assert!(!message.to_lowercase().contains("\nbcc:"), "{message}");
    }
}
