//! POP3 sessions on offloaded mail.

use std::net::Ipv4Addr;
use std::sync::Arc;

use line_protocol::{Service, ServiceParts};
use listener::{Peer, Security};
use pop3::Pop3Options;
use simulation::BucketState;
use testkit::FixedEnvironment;
use testkit::dialogue::Client;
use tokio::io::DuplexStream;

use super::{Site, empty_caches};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD};

fn role(site: &Site) -> Service {
    let mut options = Pop3Options::default();
    options.service.logins.plaintext_on_loopback = true;
    let router = Arc::new(router::Router::clone(&site.session.router));
    let parts = ServiceParts {
        authentication: router.clone(),
        environment: Arc::new(FixedEnvironment::default()),
        overload: Arc::new(|| false),
        meter: opentelemetry::global::meter("pop3"),
    };
    pop3::service(options, router, parts)
}

/// Sends a command, and returns its response once that is an error or has this ending.
async fn ask(client: &mut Client<DuplexStream>, command: &str, ending: &str) -> String {
    let mut response = client.ask(command).await;
    while !response.starts_with("-ERR") && !response.ends_with(ending) {
        let (more, is_closed) = client.receive().await;
        assert!(!is_closed, "{command}: {response}{more}");
        response += &more;
    }
    response
}

async fn logged_in(role: &Service) -> Client<DuplexStream> {
    let (mut client, stream) = Client::connect();
    role.spawn(stream, Peer::Network(Ipv4Addr::LOCALHOST.into()), Security::Plain);
    client.ask(&format!("USER {DEMO}")).await;
    let response = ask(&mut client, &format!("PASS {PASSWORD}"), "\r\n").await;
    assert!(response.starts_with("+OK"), "{response}");
    client
}

async fn download(role: &Service) -> Vec<String> {
    let (mut client, mut responses) = (logged_in(role).await, Vec::new());
    for command in ["LIST", "UIDL", "TOP 3 2", "RETR 1", "RETR 3", "RETR 5"] {
        let response = ask(&mut client, command, "\r\n.\r\n").await;
        assert!(response.starts_with("+OK"), "{command}: {response}");
        responses.push(response);
    }
    responses
}

#[tokio::test(start_paused = true)]
async fn pop3_gives_the_same_results_or_a_temporary_error() {
    let site = Site::new(3).await;
    let role = role(&site);
    let before = download(&role).await;
    let site = site.offloaded().await;
    assert!(download(&role).await == before);

    empty_caches(&site.world);
    site.bucket.set_state(BucketState::Down);
    let mut client = logged_in(&role).await;
    assert_eq!(ask(&mut client, "LIST", "\r\n.\r\n").await, before[0]);
    let refusal = ask(&mut client, "RETR 1", "\r\n.\r\n").await;
    assert!(refusal.starts_with("-ERR [SYS/TEMP]"), "{refusal}");

    site.bucket.set_state(BucketState::Healthy);
    let read = until("the bucket answers again", async || {
        let response = ask(&mut logged_in(&role).await, "RETR 1", "\r\n.\r\n").await;
        response.starts_with("+OK").then_some(response)
    });
    assert_eq!(read.await, before[3]);
}
