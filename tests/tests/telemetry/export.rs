//! Export of the three signals by each protocol, and what happens when the collector is away.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use cluster_tests::ports::free_address;
use cluster_tests::watch::get;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, mail, wait};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use tls::pki::{CertificateAuthority, Validity};

use crate::metrics::deliver;
use crate::receiver::{Receiver, value};

const PROTOCOLS: [&str; 2] = ["grpc", "http/protobuf"];
const WARNING: &str = "failed to export telemetry";

/// Starts a receiver that requires a client certificate, and writes `ca.pem`, `client.pem` and `client.key`.
fn mutual_tls(scratch: &Scratch) -> Receiver {
    tls::init();
    let validity =
        Validity { issued: UNIX_EPOCH + Duration::from_secs(1 << 30), lasts: Duration::from_secs(1 << 31) };
    let ca = CertificateAuthority::create("collectors", validity).expect("a CA");
    let own = ca.issue_server(&["127.0.0.1".to_owned()], validity).expect("issued");
    let client = ca.issue_client("mail@example.org", validity).expect("issued");
    let _ = scratch.file("ca.pem", ca.certificate_pem());
    let _ = scratch.file("client.pem", client.chain.as_bytes());
    let _ = scratch.file("client.key", client.key.as_bytes());
    let der = |pem: &[u8]| CertificateDer::from_pem_slice(pem).expect("PEM");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(der(ca.certificate_pem().as_bytes())).expect("a root");
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).expect("a key");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("the default versions")
        .with_client_cert_verifier(
            WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().expect("a verifier"),
        )
        .with_single_cert(vec![der(own.chain.as_bytes())], key)
        .expect("a pair");
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Receiver::start_at(([127, 0, 0, 1], 0).into(), Some(Arc::new(config).into()))
}

fn exporting(url: &str, protocol: &str) -> ServerOptions {
    ServerOptions::default()
        .variable("OTEL_EXPORTER_OTLP_ENDPOINT", url)
        .variable("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
        .variable("OTEL_TRACES_SAMPLER", "always_on")
}

fn failures(server: &Server) -> u64 {
    let metrics = get(server, "/metrics").body;
    let count =
        metrics.lines().find_map(|line| line.strip_prefix("facteur_telemetry_export_failures_total "));
    count.expect("the metric").parse().expect("a number")
}

#[test]
fn doctor_finds_a_working_collector_by_each_protocol() {
    for protocol in PROTOCOLS {
        let receiver = Receiver::start();
        let server = Server::start_with(exporting(&format!("http://{}", receiver.address), protocol));
        let report = wait::until("a healthy server", || {
            let ended = server.administer(&["doctor", "--output", "json"], "");
            ended.status.success().then(|| ended.text())
        });
        assert!(report.contains(r#""collector": "ok""#), "{report}");
    }
}

#[test]
fn three_signals_arrive_over_mutual_tls_with_headers() {
    for protocol in PROTOCOLS {
        let scratch = Scratch::new();
        let (receiver, headers) =
            (mutual_tls(&scratch), scratch.file("headers", "Authorization: Bearer file\r\n"));
        let options = exporting(&format!("https://{}", receiver.address), protocol)
            .variable("OTEL_EXPORTER_OTLP_CERTIFICATE", scratch.join("ca.pem"))
            .variable("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", scratch.join("client.pem"))
            .variable("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")
            .variable("OTEL_EXPORTER_OTLP_HEADERS", "authorization=variable,x-tenant=a%20b")
            .variable("OTEL_RESOURCE_ATTRIBUTES", "service.instance.id=pod-7")
            .set("telemetry", "otlp_key_file", &format!("{:?}", scratch.join("client.key")))
            .set("telemetry", "otlp_headers_file", &format!("{headers:?}"));
        let mut server = Server::start_with(options);
        deliver(server.access(), &mail::message("Exported", "three times"));
        assert!(get(&server, "/metrics").body.contains("facteur_commit_duration_seconds_count "));
        server.stop();
        assert!(!server.output().contains(WARNING), "{}", server.output());
        for request in receiver.requests() {
            assert_eq!(request.uri().path().ends_with("/Export"), protocol == "grpc");
            assert!(request.headers().get_all("authorization").iter().eq(["Bearer file"]));
            assert_eq!(request.headers()["x-tenant"], "a b");
        }
        let (spans, metrics, logs) = (receiver.spans().spans, receiver.metrics(), receiver.logs());
        for resource in [&metrics[0].resource, &logs[0].resource] {
            let attributes = &resource.as_ref().expect("a resource").attributes;
            assert_eq!(value(attributes, "service.instance.id").as_deref(), Some("pod-7"));
        }
        let mut metrics = metrics.iter().flat_map(|all| &all.scope_metrics).flat_map(|scope| &scope.metrics);
        assert!(metrics.any(|metric| metric.name == "facteur_commit_duration" && metric.unit == "s"));
        let delivery = spans.iter().find(|span| span.name == "lmtp data").expect("a span");
        let mut records = logs.iter().flat_map(|all| &all.scope_logs).flat_map(|scope| &scope.log_records);
        let line = records.find(|record| value(&record.attributes, "result").as_deref() == Some("delivered"));
        assert_eq!(line.expect("a log record").trace_id, delivery.trace);
    }
}

#[test]
fn untrusted_collector_gets_nothing() {
    for protocol in PROTOCOLS {
        let (receiver, other) = (mutual_tls(&Scratch::new()), Scratch::new());
        drop(mutual_tls(&other));
        let options = exporting(&format!("https://{}", receiver.address), protocol);
        let server =
            Server::start_with(options.variable("OTEL_EXPORTER_OTLP_CERTIFICATE", other.join("ca.pem")));
        let warning = wait::until("a warning", || {
            server.output().lines().find(|line| line.contains(WARNING)).map(str::to_owned)
        });
        assert!(warning.contains("certificate") && receiver.requests().is_empty(), "{warning}");
    }
}

#[test]
fn silent_collector_costs_one_warning_and_export_resumes() {
    for protocol in PROTOCOLS {
        let address = free_address();
        let silent = TcpListener::bind(address).expect("a port");
        let options = exporting(&format!("http://{address}"), protocol)
            .set("telemetry", "export_timeout", "\"300ms\"")
            .set("telemetry", "metrics_interval", "\"200ms\"");
        let server = Server::start_with(options);
        let mut client = Imap::login(server.access());
        wait::until("several failed exports", || {
            client.append_to_inbox(&mail::message("Stored", "without a collector"));
            (failures(&server) >= 5).then_some(())
        });
        let output = server.output();
        assert_eq!(output.matches(WARNING).count(), 1, "{output}");
        assert!(!output.contains("opentelemetry"), "{output}");
        drop(silent);
        let receiver = Receiver::start_at(address, None);
        wait::until("metrics", || receiver.metrics().pop());
    }
}

#[test]
fn config_check_refuses_what_serve_refuses() {
    for (setting, expected) in [
        ("telemetry.otlp_endpoint=ftp://127.0.0.1", "the collector's URL must be"),
        ("telemetry.otlp_headers_file=/nonexistent", "headers file /nonexistent"),
        ("log.filter=wal=loud", "`log.filter`"),
    ] {
        let scratch = Scratch::new();
        for command in [&["config", "check"][..], &["serve"]] {
            let refused = Program::new(binary::path())
                .arguments(command)
                .arguments(["--set", setting])
                .variable("FACTEUR_DATA_DIR", scratch.join("data"))
                .variable("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", free_address()))
                .run();
            assert_eq!(refused.status.code(), Some(78), "{command:?} {setting}");
            assert!(refused.errors.contains(expected), "{}", refused.errors);
        }
    }
}
