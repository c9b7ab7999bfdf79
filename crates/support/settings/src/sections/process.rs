//! The process, its log and its telemetry.

use std::path::PathBuf;
use std::time::Duration;

use crate::auto::Auto;
use crate::choices::{LogFormat, LogLevel, OtlpProtocol, OtlpSignal, Role};
use crate::named::NamedValue;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// The process's data directory, roles, memory, threads and shutdown.
    Server = "server" {
        /// Data directory, which holds the log, blobs, tables, keys and certificates. Only one process can use it at a
        /// time. Also set by FACTEUR_DATA_DIR.
        data_dir: PathBuf = "facteur-data";
        /// Roles of this process. The default runs all of them in one process, which needs no other service.
        roles: Vec<Role> = "proxy, storage, lmtp";
        /// Host name for greetings, `Received:` headers and certificates; the machine's host name if empty.
        host_name: Option<String> = "";
        /// Memory that this process plans to use, from which it sizes the caches and buffers that are set to "auto".
        /// "auto" is the cgroup's memory limit or, without one, half of the machine's memory, but at least 1GiB of it.
        /// A budget that is too small for the roles is refused. `docs/install/sizing.md` lists the shares.
        memory_budget_bytes: Auto<ByteSize> = "auto" in "1MiB" to "16TiB";
        /// Number of threads that serve connections; 0 for one per CPU.
        worker_threads: u32 = "0" in "0" to "1024";
        /// Maximum number of threads for each of three kinds of blocking call: storing bodies, applying entries,
        /// and all others, such as reads. Password hashing, backup and offload directories and user files have
        /// threads of their own.
        blocking_threads: u32 = "32" in "4" to "1024";
        /// Whether to allow core dumps, and debuggers run by the same user. Both expose passwords and mail. Under
        /// systemd, core dumps also need `LimitCORE=infinity`.
        core_dumps: bool = "false";
        /// Delay between SIGTERM and closing the listeners, during which the process reports not ready. Set it to the
        /// time that your load balancer needs to notice.
        shutdown_delay: Duration = "0" in "0" to "10m";
        /// Time that sessions and in-flight commands then have to finish. Idle sessions are closed gradually, so that
        /// their clients do not all reconnect at once.
        shutdown_timeout: Duration = "30s" in "0" to "1h";
    }
}

section! {
    /// Logging. Passwords and message content are never logged.
    Log = "log" {
        /// Log format: text, or one JSON object per line.
        format: LogFormat = "text";
        /// Minimum level to log. Reloaded on SIGHUP.
        level: LogLevel = "info";
        /// Per-target levels that override `level`, such as "imap_server=debug,wal=trace". A target is a
        /// crate or module.
        filter: Option<String> = "";
        /// Log file; standard error if empty.
        file: Option<PathBuf> = "";
        /// Whether to log logins with user name and client address, in the fail2ban format of
        /// `docs/operate/logs.md`. Outside it and the audit log, names and addresses appear only if
        /// `mail_addresses` is set.
        auth_log: bool = "true";
        /// File for the authentication log; the general log if empty.
        auth_log_file: Option<PathBuf> = "";
        /// Whether to log administrative changes, exports, restores and master logins as JSON lines, with the names of
        /// the accounts (`docs/operate/logs.md`).
        audit_log: bool = "true";
        /// File for the audit log; the general log if empty.
        audit_log_file: Option<PathBuf> = "";
        /// Whether the mail event log includes mail addresses, client addresses, mailbox names and Message-IDs, and
        /// whether spans name the user and the client address. If false, the log shows `[withheld]`; find a message by
        /// its transaction or account instead.
        mail_addresses: bool = "false";
        /// Duration from which a command is logged as slow, with its trace ID and where its time went.
        slow_command: Duration = "5s" in "0" to "1d";
    }
}

section! {
    /// Metrics, and export over OTLP. The standard `OTEL_*` variables apply where a setting is not given; see
    /// `docs/operate/monitoring.md`.
    Telemetry = "telemetry" {
        /// URL of an OTLP collector, such as "http://collector:4317"; "https://" selects TLS. Empty disables the export.
        otlp_endpoint: Option<String> = "";
        /// Protocol of the collector. HTTP appends a path such as `/v1/traces` to the URL.
        otlp_protocol: OtlpProtocol = "grpc";
        /// Signals to export.
        otlp_signals: Vec<OtlpSignal> = "traces, metrics, logs";
        /// File with headers to send to the collector, one `name: value` on each line.
        otlp_headers_file: Option<PathBuf> = "";
        /// CA certificates that verify the collector, in PEM format.
        otlp_ca_file: PathBuf = "/etc/ssl/certs/ca-certificates.crt";
        /// Client certificate to present to the collector, in PEM format.
        otlp_cert_file: Option<PathBuf> = "";
        /// Private key of that certificate, in PEM format.
        otlp_key_file: Option<PathBuf> = "";
        /// Fraction of commands whose traces are exported.
        trace_ratio: f64 = "0.01" in "0.0" to "1.0";
        /// Maximum number of spans queued for export; further spans are dropped.
        trace_queue_max: u32 = "2048" in "1" to "1048576";
        /// Timeout of one export.
        export_timeout: Duration = "10s" in "100ms" to "5m";
        /// Whether to collect metrics, which are served at `/metrics` on `listen.metrics`.
        metrics: bool = "true";
        /// Interval between exports of the metrics to the collector.
        metrics_interval: Duration = "15s" in "100ms" to "1h";
        /// Service name in exported telemetry.
        service_name: String = "facteur";
        /// Further attributes that describe this process, such as "deployment.environment.name=production".
        resource_attributes: Vec<NamedValue> = "";
    }
}
