//! Tests of the certificates generated on first start.

use std::os::unix::fs::PermissionsExt;

use super::*;

#[test]
fn second_start_reuses_generated_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let tls_dir = directory.path().join("tls");
    let first = LocalCa::open(&tls_dir, today()).unwrap();
    let made = first.server_certificate(&names(&["host.example.org"]), today()).unwrap();
    assert!(made.renewed);
    let second = LocalCa::open(&tls_dir, today()).unwrap();
    assert_eq!(second.authority().certificate_pem(), first.authority().certificate_pem());
    let found = second.server_certificate(&names(&["host.example.org"]), today()).unwrap();
    assert_eq!(found, StoredCertificate { renewed: false, ..made });
}

#[test]
fn keys_are_readable_only_by_owner() {
    let directory = tempfile::tempdir().unwrap();
    let tls_dir = directory.path().join("tls");
    let authority = LocalCa::open(&tls_dir, today()).unwrap();
    let stored = authority.server_certificate(&[], today()).unwrap();
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&tls_dir), 0o700);
    assert_eq!(mode(&tls_dir.join("ca.key")), 0o600);
    assert_eq!(mode(&stored.files.key), 0o600);
    assert_eq!(mode(&stored.files.chain), 0o644);
}

#[test]
fn certificates_can_be_issued_to_another_directory() {
    let (beside, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let authority = LocalCa::open(beside.path(), today()).unwrap();
    let first = authority.server_certificate(&[], today()).unwrap();
    let authority = authority.issuing_to(elsewhere.path().to_owned());
    assert_eq!(authority.server_certificate(&[], today()).unwrap().files, first.files);
    let identity = "facteur://proxy/mx".parse().unwrap();
    let issued = authority.role_certificate(&identity, today()).unwrap();
    assert_eq!(issued.files.chain, elsewhere.path().join("proxy-mx.pem"));
    assert!(!authority.role_certificate(&identity, today()).unwrap().renewed);
}

#[test]
fn certificates_are_renewed_before_expiry_or_for_a_new_name() {
    let directory = tempfile::tempdir().unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    let renewed = |hosts: &[&str], days: u32| {
        authority.server_certificate(&names(hosts), today() + DAY * days).unwrap().renewed
    };
    assert!(renewed(&["a.example.org"], 0));
    assert!(!renewed(&["a.example.org"], 304));
    assert!(renewed(&["a.example.org"], 306));
    assert!(!renewed(&["a.example.org"], 306));
    assert!(renewed(&["b.example.org"], 306));
}

/// In its last year a CA issues a certificate that expires with it, and does not reissue it on every check.
#[test]
fn expiring_ca_does_not_reissue_repeatedly() {
    let directory = tempfile::tempdir().unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    let ends = authority.authority().lifetime().unwrap().ends;
    let late = ends - DAY * 20;
    let identity = "facteur://storage/node-1".parse().unwrap();
    let first = authority.role_certificate(&identity, late).unwrap();
    assert!(first.renewed);
    assert_eq!(first.files.lifetime().map(|lifetime| lifetime.ends), Some(ends));
    assert!(!authority.role_certificate(&identity, late).unwrap().renewed);
    assert!(!authority.role_certificate(&identity, ends + DAY).unwrap().renewed);
}

#[test]
fn ca_with_missing_key_is_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    LocalCa::open(directory.path(), today()).unwrap();
    std::fs::remove_file(directory.path().join("ca.key")).unwrap();
    assert!(matches!(LocalCa::open(directory.path(), today()), Err(TlsError::ReadFile { .. })));
}

#[test]
fn ca_with_missing_certificate_is_not_replaced_once_used() {
    let directory = tempfile::tempdir().unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    authority.server_certificate(&[], today()).unwrap();
    std::fs::remove_file(directory.path().join("ca.pem")).unwrap();
    assert!(matches!(LocalCa::open(directory.path(), today()), Err(TlsError::ReadFile { .. })));
}

/// Power may fail between the two files, or while either is written.
#[test]
fn interrupted_first_start_recovers() {
    let directory = tempfile::tempdir().unwrap();
    LocalCa::open(directory.path(), today()).unwrap();
    std::fs::remove_file(directory.path().join("ca.pem")).unwrap();
    std::fs::write(directory.path().join("ca.pem.new"), "").unwrap();
    std::fs::write(directory.path().join("ca.key.new"), "").unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    authority.server_certificate(&[], today()).unwrap();
    LocalCa::open(directory.path(), today()).unwrap();
}

#[tokio::test]
async fn generated_certificate_serves_mail() {
    let directory = tempfile::tempdir().unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    let stored = authority.server_certificate(&names(&["host.example.org"]), today()).unwrap();
    let clock = Clock::fixed(today());
    let options = MailServerOptions { clock: clock.clone(), ..MailServerOptions::new(vec![stored.files]) };
    let server = MailServer::load(options).unwrap();
    let trusted = files::read(&authority.certificate_path()).unwrap();
    let client = MailClient::trusting(&trusted, OfferedVersions::All, clock).unwrap();
    for host in ["localhost", "127.0.0.1", "::1", "host.example.org"] {
        let (near, far) = tokio::io::duplex(64 * 1024);
        greet(tokio::join!(client.connect(near, host, DEADLINE), server.accept(far, DEADLINE))).await;
    }
}

#[test]
fn concurrent_starts_share_one_ca_and_each_host_gets_a_matching_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let hosts = ["mx-1", "mx-1", "mx-1", "mx-2", "mx-2", "mx-3"];
    let barrier = std::sync::Barrier::new(hosts.len());
    let start = |host: &str| {
        barrier.wait();
        let authority = LocalCa::open(directory.path(), today()).unwrap();
        let stored = authority.host_certificate(host, today()).unwrap();
        let pem = crate::local_ca::read_pem(&stored.files).unwrap();
        let served =
            crate::certificate::ServedCertificate::from_pem(pem.chain.as_bytes(), pem.key.as_bytes());
        assert!(served.unwrap().covers(host));
        (authority.authority().certificate_pem().to_owned(), stored.renewed)
    };
    let started = std::thread::scope(|scope| {
        let threads = hosts.map(|host| scope.spawn(|| start(host)));
        threads.map(|thread| thread.join().unwrap())
    });
    assert!(started.iter().all(|(ca, _)| *ca == started[0].0));
    assert_eq!(started.iter().filter(|(_, issued)| *issued).count(), 3);
}

#[test]
fn host_uses_the_shared_server_certificate_only_if_it_is_named_there() {
    let directory = tempfile::tempdir().unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    let shared = || authority.server_certificate(&names(&["mx-1"]), today()).unwrap();
    let files = shared().files;
    assert_eq!(authority.host_certificate("MX-1", today()).unwrap().files, files);
    let own = authority.host_certificate("mx-2", today()).unwrap();
    assert_eq!(own.files.chain, directory.path().join("server-mx-2.pem"));
    assert!(!shared().renewed, "it was not replaced");
}

#[test]
fn renewal_takes_only_our_own_due_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let authority = LocalCa::open(directory.path(), today()).unwrap();
    authority.server_certificate(&[], today()).unwrap();
    let validity = Validity { issued: today(), lasts: std::time::Duration::from_hours(24) };
    // Another installation's CA has the same name.
    let public = CertificateAuthority::create(crate::local_ca::CA_NAME, validity).unwrap();
    let foreign = public.issue_server(&names(&["mail.example.org"]), validity).unwrap();
    let key = directory.path().join("server-public.key");
    std::fs::write(&key, foreign.key.as_bytes()).unwrap();
    std::fs::write(key.with_extension("pem"), &foreign.chain).unwrap();
    for (days, is_due) in [(300, false), (310, true)] {
        let outcomes = authority.renew_all(today() + days * validity.lasts).unwrap();
        assert_eq!(outcomes["server"].as_ref().unwrap().renewed, is_due);
        assert!(matches!(outcomes["server-public"], Err(TlsError::ForeignCertificate)));
    }
    assert_eq!(std::fs::read(key).unwrap(), foreign.key.as_bytes());
    LocalCa::prepare_successor(directory.path(), today()).unwrap();
    LocalCa::activate_successor(directory.path()).unwrap();
    let outcomes = LocalCa::load(directory.path()).unwrap().renew_all(today()).unwrap();
    assert!(outcomes["server"].as_ref().unwrap().renewed);
}

#[test]
fn retiring_a_ca_reissues_the_certificates_that_it_has_left() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let old = LocalCa::open(directory, today()).unwrap();
    old.server_certificate(&[], today()).unwrap();
    std::fs::write(directory.join("server-notes.pem"), "no certificate").unwrap();
    LocalCa::prepare_successor(directory, today()).unwrap();
    LocalCa::activate_successor(directory).unwrap();
    assert_eq!(LocalCa::retire_predecessors(directory, today()).unwrap(), ["server"]);
    let new = LocalCa::load(directory).unwrap();
    assert!(!new.server_certificate(&[], today()).unwrap().renewed);
}
