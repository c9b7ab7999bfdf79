//! Assembles the layers into one subscriber.

use std::sync::Arc;

use opentelemetry::logs::LoggerProvider as _;
use opentelemetry_sdk::logs::SdkLoggerProvider;
use opentelemetry_sdk::trace::{BatchSpanProcessor, SpanProcessor as _};
use tracing::Dispatch;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::Registry;

use crate::error::Error;
use crate::layers::{GlobalFilter, LogLayer};
use crate::log::audit::AuditLog;
use crate::log::auth::AuthLog;
use crate::log::export::LogExport;
use crate::log::level::LevelControl;
use crate::log::line::LineFormat;
use crate::log::sink::{self, Sink};
use crate::log::{LogOptions, SideLogOptions};
use crate::metrics::{Metrics, SpanDurations};
use crate::otlp::{Failures, OtlpOptions};
use crate::traces::{Answers, Budget, TraceLayer};

/// The telemetry options, filled in by `server`.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The general log.
    pub log: LogOptions,
    /// The authentication log.
    pub auth_log: SideLogOptions,
    /// The audit log.
    pub audit_log: SideLogOptions,
    /// Whether metrics are collected.
    pub metrics: bool,
    /// Export over OTLP.
    pub otlp: OtlpOptions,
}

/// The logs, traces and metrics of one process.
pub struct Observability {
    dispatch: Dispatch,
    level: LevelControl,
    spans: Option<Arc<BatchSpanProcessor>>,
    logs: Option<SdkLoggerProvider>,
    metrics: Option<Metrics>,
    sinks: Vec<Sink>,
}

impl Observability {
    /// Sets up telemetry. Must be called within a tokio runtime if any is exported.
    pub fn start(options: &Options) -> Result<Self, Error> {
        let log = match &options.log.file {
            Some(path) => Sink::file(path)?,
            None => Sink::stderr()?,
        };
        let auth = match &options.auth_log.file {
            Some(path) => Sink::file(path)?,
            None => log.clone(),
        };
        Self::with_sinks(options, log, auth)
    }

    /// As [`start`](Self::start), with existing sinks.
    pub fn with_sinks(options: &Options, log: Sink, auth: Sink) -> Result<Self, Error> {
        let audit = match &options.audit_log.file {
            Some(path) => Sink::file(path)?,
            None => log.clone(),
        };
        let mut sinks = vec![log.clone(), auth.clone()];
        if options.audit_log.file.is_some() {
            sinks.push(audit.clone());
        }
        let level = LevelControl::new(options.log.level, options.log.filter.as_deref())?;
        let durations = SpanDurations::default();
        let failures = Arc::<Failures>::default();
        let spans = options.otlp.span_processor(&failures)?.map(Arc::new);
        let logs = options.otlp.logger_provider(&failures)?;
        let metrics =
            options.metrics.then(|| Metrics::with_provider(options.otlp.meter_provider(&failures)?));
        let metrics = metrics.transpose()?;
        let answers = Arc::<Answers>::default();
        if let Some(metrics) = &metrics {
            durations.record_into(&metrics.meter("spans"));
            Arc::clone(&answers).observe(&metrics.meter("spans"));
            failures.observe(&metrics.meter("process"));
            options.otlp.observe_interval(&metrics.meter("process"));
            audit.observe_losses(&metrics.meter("process"), "facteur_audit_lost_lines");
        }
        let auth_log = options.auth_log.enabled;
        let mail_addresses = options.log.mail_addresses;
        let lines = LineFormat { format: options.log.format, mail_addresses };
        let subscriber = Registry::default()
            .with(GlobalFilter {
                log: level.clone(),
                auth_log,
                audit_log: options.audit_log.enabled,
                traces: spans.is_some(),
            })
            .with(LogLayer::new(level.clone(), lines, log))
            .with(auth_log.then(|| AuthLog::new(auth, options.log.format)))
            .with(options.audit_log.enabled.then_some(AuditLog(audit)))
            .with(logs.as_ref().map(|logs| LogExport {
                logger: logs.logger("facteur"),
                level: level.clone(),
                mail_addresses,
            }))
            .with(durations)
            .with(TraceLayer {
                processor: spans.clone(),
                ratio: options.otlp.trace_ratio,
                slow_command: options.log.slow_command,
                budget: Budget::default(),
                answers,
                mail_addresses,
            });
        Ok(Self { dispatch: Dispatch::new(subscriber), level, spans, logs, metrics, sinks })
    }

    /// Returns the metrics, if they are collected.
    pub fn metrics(&self) -> Option<Metrics> {
        self.metrics.clone()
    }

    /// Installs the global subscriber.
    ///
    /// # Errors
    ///
    /// Fails if a subscriber is already installed.
    pub fn install(&self) -> Result<(), Error> {
        let installed = tracing::dispatcher::set_global_default(self.dispatch.clone());
        installed.map_err(|_| Error::InstalledTwice)?;
        sink::install(self.sinks.clone());
        Ok(())
    }

    /// Waits, with a short timeout, until the logged lines are written.
    pub fn flush(&self) {
        self.sinks.iter().for_each(Sink::flush);
    }

    /// Returns a closure that reopens the log files after rotation. It blocks, and returns an error for each file that
    /// cannot be opened or created; the old file then stays in use.
    pub fn reopening(&self) -> impl FnOnce() -> Vec<Error> + Send + 'static {
        let sinks = self.sinks.clone();
        move || sinks.iter().filter_map(|sink| sink.reopen().err()).collect()
    }

    /// Returns the subscriber, for a test that installs it for one thread.
    pub fn dispatch(&self) -> &Dispatch {
        &self.dispatch
    }

    /// Returns the handle that changes the log level.
    pub fn level(&self) -> &LevelControl {
        &self.level
    }

    /// Exports what is queued and stops the exporters, which report their own failures. Blocks for up to five seconds.
    pub fn shutdown(&self) {
        std::thread::scope(|scope| {
            scope.spawn(|| self.spans.as_ref().map(|spans| spans.shutdown()));
            scope.spawn(|| self.logs.as_ref().map(SdkLoggerProvider::shutdown));
            scope.spawn(|| self.metrics.as_ref().map(|metrics| metrics.provider.shutdown()));
        });
    }
}
