//! Tests that only metrics in the catalog are exported.

use observability::catalog::{METRICS, NODES_MAX, Values};
use observability::{Metrics, Observability, Options, Sink};
use opentelemetry::KeyValue;

fn lines(metrics: &Metrics, name: &str) -> Vec<String> {
    let text = metrics.text().expect("written");
    text.lines().filter(|line| line.starts_with(name)).map(str::to_owned).collect()
}

#[test]
fn exported_names_have_unit_and_type_suffixes() {
    let metrics = Metrics::new().expect("made");
    let meter = metrics.meter("proxy");
    meter.u64_counter("facteur_imap_leniencies").build().add(3, &[]);
    let labels = [KeyValue::new("command", "fetch")];
    meter.f64_histogram("facteur_imap_command_duration").build().record(0.002, &labels);
    assert_eq!(lines(&metrics, "facteur_imap_leniencies"), ["facteur_imap_leniencies_total 3"]);
    let buckets = lines(&metrics, "facteur_imap_command_duration_seconds_bucket");
    let bucket = "facteur_imap_command_duration_seconds_bucket{command=\"fetch\",le=\"0.0025\"} 1";
    assert!(buckets.iter().any(|line| line == bucket), "{buckets:?}");
    assert_eq!(metrics.violations(), []);
}

#[test]
fn unknown_metric_is_dropped_and_reported() {
    let metrics = Metrics::new().expect("made");
    metrics.meter("proxy").u64_counter("facteur_invented").build().add(1, &[]);
    assert!(lines(&metrics, "facteur_invented").is_empty());
    let shown: Vec<String> = metrics.violations().iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["facteur_invented: the metric is not in the catalog"]);
}

#[test]
fn unknown_label_is_stripped() {
    let metrics = Metrics::new().expect("made");
    let counter = metrics.meter("proxy").u64_counter("facteur_limits_reached").build();
    counter.add(1, &[KeyValue::new("limit", "preauth-timeout"), KeyValue::new("user", "alice")]);
    assert_eq!(
        lines(&metrics, "facteur_limits_reached"),
        ["facteur_limits_reached_total{limit=\"preauth-timeout\"} 1"]
    );
}

#[test]
fn unlisted_label_value_is_not_exported() {
    let metrics = Metrics::new().expect("made");
    let counter = metrics.meter("proxy").u64_counter("facteur_limits_reached").build();
    counter.add(1, &[KeyValue::new("limit", "preauth-timeout")]);
    counter.add(1, &[KeyValue::new("limit", "alice@example.org")]);
    let text = metrics.text().expect("written");
    assert!(text.contains("facteur_limits_reached_total{limit=\"preauth-timeout\"} 1"), "{text}");
    assert!(!text.contains("alice"), "{text}");
    let violations = metrics.violations();
    assert_eq!(violations.len(), 1);
    assert!(!violations[0].to_string().contains("alice"));
}

#[test]
fn node_label_accepts_only_node_names() {
    let metrics = Metrics::new().expect("made");
    let lag = metrics.meter("server").u64_gauge("facteur_replication_lag").build();
    for peer in ["node-3", "alice@example.org", "alice", "node-3.example.org"] {
        lag.record(7, &[KeyValue::new("peer", peer)]);
    }
    let lines = lines(&metrics, "facteur_replication_lag");
    assert_eq!(lines, ["facteur_replication_lag{peer=\"node-3\"} 7"]);
    let shown: Vec<String> = metrics.violations().iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["facteur_replication_lag: a value of the label peer is not in the catalog"]);
}

#[test]
fn timestamps_are_exported_in_seconds() {
    let metrics = Metrics::new().expect("made");
    let expiry = metrics.meter("server").u64_gauge("facteur_certificate_expiry").build();
    expiry.record(1_900_000_000, &[KeyValue::new("use", "mail")]);
    assert_eq!(
        lines(&metrics, "facteur_certificate_expiry"),
        ["facteur_certificate_expiry_seconds{use=\"mail\"} 1900000000"]
    );
}

#[test]
fn span_durations_are_recorded() {
    let sink = || Sink::new(std::io::sink()).expect("a thread");
    let options = Options { metrics: true, ..Options::default() };
    let observability = Observability::with_sinks(&options, sink(), sink()).expect("valid");
    let metrics = observability.metrics().expect("enabled");
    let work = || {
        let _propose = tracing::info_span!("consensus.propose").entered();
        drop(tracing::info_span!("wal.sync").entered());
        for path in ["/facteur.node.v1.Mail/Fetch", "/facteur.made.up/Path"] {
            drop(tracing::debug_span!("rpc.serve", method = path).entered());
        }
        drop(tracing::info_span!("something.else").entered());
    };
    tracing::dispatcher::with_default(observability.dispatch(), work);
    let counted = [
        "facteur_commit_duration_seconds_count 1",
        "facteur_wal_sync_duration_seconds_count 1",
        "facteur_rpc_serve_duration_seconds_count{service=\"mail\"} 1",
    ];
    let text = metrics.text().expect("written");
    for line in counted {
        assert!(text.lines().any(|served| served == line), "{line} in {text}");
    }
    assert!(metrics.violations().is_empty());
}

fn value(metrics: &Metrics, name: &str) -> f64 {
    let lines = lines(metrics, &format!("{name} "));
    let value = lines[0].rsplit(' ').next().and_then(|value| value.parse().ok());
    value.expect("a number")
}

#[test]
fn cpu_and_memory_gauges_are_exported() {
    let metrics = Metrics::new().expect("made");
    for name in [
        "facteur_process_resident_bytes",
        "facteur_process_anonymous_bytes",
        "facteur_process_open_files",
        "facteur_process_start_seconds",
    ] {
        assert!(value(&metrics, name) > 0.0, "{name}");
    }
}

#[test]
fn cpu_time_grows_with_work() {
    let metrics = Metrics::new().expect("made");
    let cpu_seconds = || value(&metrics, "facteur_process_cpu_seconds_total");
    // The kernel counts in ticks of 10 ms, so a new process can report zero. The scrapes are the work.
    let before = cpu_seconds();
    assert!((0..100_000).any(|_| cpu_seconds() > before));
}

#[test]
fn catalog_is_well_formed() {
    for (at, metric) in METRICS.iter().enumerate() {
        assert!(METRICS.iter().skip(at + 1).all(|other| other.name != metric.name), "{} twice", metric.name);
        assert!(metric.name.starts_with("facteur_") && !metric.name.ends_with("_total"), "{}", metric.name);
        assert!(metric.help.ends_with('.'), "{}", metric.name);
        let values = metric.labels.iter().map(|label| match label.values {
            Values::Listed(values) => values.len(),
            Values::StorageNodes => NODES_MAX,
            Values::ProcessName | Values::Version => 1,
        });
        let series: usize = values.product();
        assert!(series <= 1700, "{} may have {series} series", metric.name);
    }
}
