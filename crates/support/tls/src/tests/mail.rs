//! Tests of mail listeners.

use std::sync::Arc;

use tempfile::TempDir;

use super::*;

/// A mail server with certificates for the given sets of names, and a client that trusts it.
struct Mail {
    directory: TempDir,
    authority: CertificateAuthority,
    server: MailServer,
    client: MailClient,
}

impl Mail {
    fn new(hosts: &[&[&str]]) -> Self {
        Self::with(hosts, |_| {})
    }

    fn with(hosts: &[&[&str]], adjust: impl Fn(&mut MailServerOptions)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = authority();
        let issue = |(index, list): (usize, &&[&str])| {
            let pem = authority.issue_server(&names(list), validity()).unwrap();
            write(directory.path(), &format!("server{index}"), &pem)
        };
        let certificates = hosts.iter().enumerate().map(issue).collect();
        let mut options =
            MailServerOptions { clock: Clock::fixed(today()), ..MailServerOptions::new(certificates) };
        adjust(&mut options);
        let server = MailServer::load(options).unwrap();
        let client = client(&authority, OfferedVersions::All, today());
        Self { directory, authority, server, client }
    }

    async fn handshake(&self, client: &MailClient, host: &str) -> Ends {
        let (near, far) = tokio::io::duplex(64 * 1024);
        let connect = client.connect(near, host, DEADLINE);
        tokio::join!(connect, self.server.accept(far, DEADLINE))
    }
}

#[tokio::test]
async fn both_ends_agree_on_the_bindings_of_tls_13() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let (client, server) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    assert_eq!(server.version(), "TLSv1.3");
    assert_eq!(server.server_name(), Some("mail.example.org"));
    assert_eq!(server.peer_identity(), None);
    assert!(server.channel_binding().exporter.is_some());
    assert_eq!(server.channel_binding().server_end_point.as_ref().map(|hash| hash.len()), Some(32));
    assert_eq!(client.channel_binding(), server.channel_binding());
}

#[tokio::test]
async fn tls_12_can_be_refused() {
    let mail = Mail::with(&[&["mail.example.org"]], |options| {
        options.oldest_version = OldestVersion::Tls13;
    });
    let (_, server) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    assert_eq!(server.version(), "TLSv1.3");
    let old = client(&mail.authority, OfferedVersions::Tls12, today());
    let (refused, refusing) = mail.handshake(&old, "mail.example.org").await;
    assert!(matches!(refused, Err(TlsError::Handshake(_))));
    assert!(matches!(refusing, Err(TlsError::Handshake(_))));
}

#[tokio::test]
async fn tls_12_is_served_without_the_exporter_binding() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let old = client(&mail.authority, OfferedVersions::Tls12, today());
    let (client, server) = greet(mail.handshake(&old, "mail.example.org").await).await;
    assert_eq!(server.version(), "TLSv1.2");
    assert_eq!(server.channel_binding().exporter, None);
    assert_eq!(client.channel_binding(), server.channel_binding());
}

#[tokio::test]
async fn two_connections_differ_in_the_exporter_binding() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let (_, one) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    let (_, two) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    assert_ne!(one.channel_binding().exporter, two.channel_binding().exporter);
}

/// Legacy servers have certificates that no trusted CA issued, and for other names.
#[tokio::test]
async fn pinned_certificate_is_accepted() {
    let mail = Mail::new(&[&["localhost"]]);
    let other = Mail::new(&[&["localhost"]]);
    let pinning = |mail: &Mail| {
        let file = mail.directory.path().join("server0.pem");
        MailClient::pinning_file(&file, Clock::fixed(today())).unwrap()
    };
    greet(mail.handshake(&pinning(&mail), "mail.example.org").await).await;
    let (refused, _) = mail.handshake(&pinning(&other), "localhost").await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Peer);
}

#[tokio::test]
async fn untrusted_ca_is_refused() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let stranger = client(&authority(), OfferedVersions::All, today());
    let (client, server) = mail.handshake(&stranger, "mail.example.org").await;
    assert_eq!(client.unwrap_err().kind(), ErrorKind::Peer);
    assert!(server.is_err());
}

#[tokio::test]
async fn expired_certificate_is_refused() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let later = client(&mail.authority, OfferedVersions::All, today() + DAY * 366);
    let (client, _) = mail.handshake(&later, "mail.example.org").await;
    assert_eq!(client.unwrap_err().kind(), ErrorKind::Peer);
    assert_eq!(mail.server.lifetime().map(|lifetime| lifetime.ends), Some(today() + DAY * 365));
}

/// RFC 6066 §3 forbids a trailing dot, but Outlook sends one.
#[test]
fn certificate_is_chosen_by_sni() {
    let mail = Mail::new(&[&["one.example.org"], &["two.example.org", "*.three.example.org"]]);
    let first = mail.server.end_point_for(Some("one.example.org"));
    let second = mail.server.end_point_for(Some("two.example.org"));
    assert_ne!(first, second);
    let check = |name, expected: &Option<Arc<[u8]>>| assert_eq!(&mail.server.end_point_for(name), expected);
    check(Some("two.example.org."), &second);
    check(Some("TWO.example.org"), &second);
    check(Some("imap.three.example.org"), &second);
    check(Some("elsewhere.example.org"), &first);
    check(None, &first);
}

#[tokio::test]
async fn ip_address_needs_no_sni() {
    let mail = Mail::new(&[&["localhost", "127.0.0.1", "::1"]]);
    for host in ["127.0.0.1", "::1"] {
        let (_, server) = greet(mail.handshake(&mail.client, host).await).await;
        assert_eq!(server.server_name(), None);
    }
}

#[tokio::test]
async fn ticket_resumes_session() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    for versions in [OfferedVersions::All, OfferedVersions::Tls12] {
        let client = client(&mail.authority, versions, today());
        let (_, first) = greet(mail.handshake(&client, "mail.example.org").await).await;
        assert!(!first.is_resumed());
        let (_, second) = greet(mail.handshake(&client, "mail.example.org").await).await;
        assert!(second.is_resumed());
        assert_eq!(first.channel_binding().server_end_point, second.channel_binding().server_end_point);
    }
}

#[tokio::test]
async fn reload_serves_new_certificate_and_invalidates_tickets() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let (_, before) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Unchanged);

    let longer = Validity { issued: today(), lasts: DAY * 500 };
    let renewed = mail.authority.issue_server(&names(&["mail.example.org"]), longer).unwrap();
    write(mail.directory.path(), "server0", &renewed);
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Replaced);
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Unchanged);

    let (client, after) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    assert!(!after.is_resumed());
    assert_ne!(before.channel_binding().server_end_point, after.channel_binding().server_end_point);
    assert_eq!(client.channel_binding(), after.channel_binding());
    assert_eq!(mail.server.lifetime().map(|lifetime| lifetime.ends), Some(today() + DAY * 500));
}

#[tokio::test]
async fn bad_replacement_keeps_old_certificate() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let chain = mail.directory.path().join("server0.pem");
    let other = mail.authority.issue_server(&names(&["mail.example.org"]), validity()).unwrap();
    files::replace(&chain, format!("{}\n", other.chain).as_bytes(), Visibility::World).unwrap();
    // The chain is new and the key still old: refused now, retried on the next reload.
    assert!(matches!(mail.server.reload_if_changed(), Err(TlsError::Policy(_))));
    greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    let key = mail.directory.path().join("server0.key");
    files::replace(&key, other.key.as_bytes(), Visibility::Owner).unwrap();
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Replaced);
}

#[test]
fn ocsp_response_is_stapled() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    assert_eq!(mail.server.stapled(), None);
    let response = mail.directory.path().join("server0.ocsp");
    files::replace(&response, b"response", Visibility::World).unwrap();
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Replaced);
    assert_eq!(mail.server.stapled().as_deref(), Some(&b"response"[..]));
    std::fs::remove_file(&response).unwrap();
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Replaced);
    assert_eq!(mail.server.stapled(), None);
}

#[test]
fn touched_file_with_same_content_is_unchanged() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let chain = mail.directory.path().join("server0.pem");
    let longer = format!("{}\n", std::fs::read_to_string(&chain).unwrap());
    files::replace(&chain, longer.as_bytes(), Visibility::World).unwrap();
    assert_eq!(mail.server.reload_if_changed().unwrap(), Reload::Unchanged);
}

#[tokio::test]
async fn application_protocols_are_optional_for_the_client() {
    let mail = Mail::with(&[&["mail.example.org"]], |options| {
        options.application_protocols = names(&["imap"]);
    });
    let (_, server) = greet(mail.handshake(&mail.client, "mail.example.org").await).await;
    assert_eq!(server.application_protocol(), None);
}

#[tokio::test(start_paused = true)]
async fn silent_client_times_out() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let (_near, far) = tokio::io::duplex(1024);
    let error = mail.server.accept(far, DEADLINE).await.unwrap_err();
    assert!(matches!(error, TlsError::HandshakeTimeout(DEADLINE)));
    assert!(error.is_retryable());
}

#[tokio::test]
async fn non_tls_input_is_refused() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let (mut near, far) = tokio::io::duplex(1024);
    near.write_all(b"a1 LOGIN user password\r\n").await.unwrap();
    let error = mail.server.accept(far, DEADLINE).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Peer);
}

#[test]
fn unusable_files_yield_specific_errors() {
    let mail = Mail::new(&[&["mail.example.org"]]);
    let path = |name: &str| mail.directory.path().join(name);
    files::replace(&path("empty"), b"", Visibility::World).unwrap();
    let load = |chain: &str, key: &str| {
        let pair = CertificateFiles { chain: path(chain), key: path(key) };
        MailServer::load(MailServerOptions::new(vec![pair])).unwrap_err()
    };
    assert!(matches!(load("absent", "server0.key"), TlsError::ReadFile { .. }));
    assert!(matches!(load("empty", "server0.key"), TlsError::NoCertificate));
    assert!(matches!(load("server0.pem", "empty"), TlsError::NoPrivateKey));
    assert!(matches!(MailServer::load(MailServerOptions::new(vec![])), Err(TlsError::NoCertificate)));
}

/// RFC 8446 §4.1.4. This client sends the key share of a post-quantum group, or else of its first group.
#[tokio::test]
async fn first_key_share_is_accepted_or_else_a_fast_one_requested() {
    use rustls::HandshakeKind::{Full, FullWithHelloRetryRequest};
    use rustls::crypto::aws_lc_rs::kx_group::{MLKEM768, SECP256R1, SECP384R1, X25519, X25519MLKEM768};
    use rustls::crypto::{CryptoProvider, aws_lc_rs};
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    let mail = Mail::new(&[&["mail.example.org"]]);
    let root = [CertificateDer::from_pem_slice(mail.authority.certificate_pem().as_bytes()).unwrap()];
    for (kx_groups, chosen) in [
        (vec![X25519, SECP256R1, SECP384R1], X25519),
        (vec![SECP256R1, SECP384R1, X25519], SECP256R1),
        (vec![SECP384R1, SECP256R1], SECP384R1),
        (vec![SECP384R1], SECP384R1),
        (vec![X25519MLKEM768, X25519, SECP384R1], X25519MLKEM768),
        (vec![X25519, SECP384R1, X25519MLKEM768], X25519MLKEM768),
        // The server lacks the first group of these, as it lacks X448.
        (vec![MLKEM768, SECP384R1, X25519], X25519),
        (vec![MLKEM768, SECP384R1, SECP256R1], SECP256R1),
    ] {
        let retries = kx_groups[0].name() == MLKEM768.name();
        let kind = if retries { FullWithHelloRetryRequest } else { Full };
        let provider = CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() };
        let config =
            rustls::ClientConfig::builder_with_details(Arc::new(provider), Arc::new(Clock::fixed(today())))
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(crate::certificate::roots(&root).unwrap())
                .with_no_client_auth();
        let (near, far) = tokio::io::duplex(64 * 1024);
        let connect = tokio_rustls::TlsConnector::from(Arc::new(config))
            .connect("mail.example.org".try_into().unwrap(), near);
        let (client, server) = tokio::join!(connect, mail.server.accept(far, DEADLINE));
        server.unwrap();
        let (_, connection) = client.unwrap().into_inner();
        assert_eq!(connection.negotiated_key_exchange_group().unwrap().name(), chosen.name());
        assert_eq!(connection.handshake_kind(), Some(kind), "{chosen:?}");
    }
}
