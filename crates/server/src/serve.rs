//! The life of a server process: startup, signal handling and shutdown.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bulkhead::Bulkhead;
use consensus::Formats;
use data_dir::DataDirMarker;
use futures::future::LocalBoxFuture;
use host::exit::{Exit, Failure, OrExit};
use host::service_manager::{State, notify};
use host::signals::{Request, Signals};
use host::{core_dumps, file_diagnostics, output, socket_discovery};
use log_lines::with_causes;
use observability::{Metrics, Observability};
use settings::Settings;
use tls::NodeName;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

use crate::compose::ProcessContext;
use crate::compose::addresses::Addresses;
use crate::compose::checks::{CheckSettings, Launch};
use crate::compose::server::Server;
use crate::{compose, options, stopped};

/// How long blocking threads may keep running after everything else has stopped.
const BLOCKING_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// Blocking threads for what may hang: the backup and offload directories, the backup's own tasks, and single files.
const DEPENDENCY_THREADS: usize = 2 * packs::Location::THREADS_MAX + 8;
/// How long a reload waits for the log files. Signals and failures are not handled meanwhile.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// The warning of a binary that was built without optimisation.
pub const UNOPTIMISED_WARNING: &str = "this build is not optimised and runs several times slower; \
    for real use, build with `cargo build --release`";

/// The properties of the running binary.
#[derive(Clone)]
pub struct Build {
    /// The binary's version, followed by `+` and its commit if that is known.
    pub version: &'static str,
    /// The format versions in which it writes logs and snapshots.
    pub formats: Formats,
    /// Whether the binary was compiled with optimisation.
    pub is_optimised: bool,
}

/// Prepares a started server for its users and prints its addresses.
pub type Greeter<'a> = &'a dyn for<'s> Fn(&'s Server) -> LocalBoxFuture<'s, Result<(), Failure>>;

/// The inputs of [`serve`].
pub struct ServeOptions<'a> {
    /// The running binary.
    pub build: &'a Build,
    /// Loads the settings, at startup and on SIGHUP.
    pub load_settings: &'a dyn Fn() -> Result<Settings, Failure>,
    /// Checks the settings as `facteur config check` does, to find out whether a restart would work.
    pub check_settings: CheckSettings,
    /// The settings file, by which admin commands find the server.
    pub settings_file: Option<&'a Path>,
    /// The server stops when its parent process releases the lock on this file.
    pub parent_lock: Option<&'a Path>,
    /// Runs before the server reports ready. It replaces the list of addresses and [`UNOPTIMISED_WARNING`].
    pub greeter: Option<Greeter<'a>>,
}

/// Serves until a signal or a failure.
///
/// # Errors
///
/// Returns the cause of a failed startup or of an abnormal exit.
pub fn serve(inputs: &ServeOptions<'_>) -> Result<(), Failure> {
    // Linux no longer reports the path once a package upgrade has replaced the file.
    let program = std::env::current_exe();
    let settings = (inputs.load_settings)()?;
    options::check(&settings)?;
    let runtime = runtime(&settings)?;
    let outcome = runtime.block_on(Box::pin(serve_with(inputs, settings)));
    if outcome.is_ok() {
        runtime.shutdown_timeout(BLOCKING_SHUTDOWN_TIMEOUT);
    } else {
        // Nothing was stopped in order. A task on a thread of its own panics if it uses a timer of a runtime that shuts down.
        std::mem::forget(runtime);
    }
    observability::flush_log();
    outcome.map_err(|failure| if failure.restarts() { restart(program, failure) } else { failure })
}

/// Replaces this process with a new one. Returns only if that fails.
fn restart(program: std::io::Result<PathBuf>, reason: Failure) -> Failure {
    let Err(error) = program.and_then(host::restart);
    reason.advise(format!("failed to restart: {error}; start the server again"))
}

/// Builds the server's runtime.
pub fn runtime(settings: &Settings) -> Result<Runtime, Failure> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let threads = settings.server.worker_threads;
    if let Some(threads) = usize::try_from(threads).ok().filter(|threads| *threads > 0) {
        builder.worker_threads(threads);
    }
    // A hung disk occupies the two pools that store bodies and apply entries. The third share is for all other calls.
    let hashers = options::memory::MemoryBudget::of(settings).hash_threads as usize;
    builder.max_blocking_threads(
        3 * options::storage::blocking_threads(settings) + hashers + DEPENDENCY_THREADS,
    );
    builder.thread_name("facteur").enable_all();
    builder.build().or_exit(Exit::TemporaryFailure, "runtime")
}

async fn serve_with(inputs: &ServeOptions<'_>, settings: Settings) -> Result<(), Failure> {
    let instance = compose::name_in_cluster(&settings, &compose::host_name(&settings))?;
    let otlp = options::otlp::Otlp::of(&settings);
    if !otlp.problems.is_empty() {
        return Err(Failure::of_lines(Exit::Config, otlp.problems));
    }
    let telemetry =
        options::telemetry::telemetry(&settings, otlp.options, instance.as_str(), inputs.build.version);
    let telemetry = Observability::start(&telemetry).map_err(|error| telemetry_failure(&settings, &error))?;
    telemetry.install().or_exit(Exit::TemporaryFailure, "telemetry")?;
    tracing::info!(version = inputs.build.version, "starting");
    options::memory::MemoryBudget::of(&settings).log(&settings.server.roles);
    for warning in otlp.warnings.into_iter().chain(settings::ignored_variables()) {
        tracing::warn!("{warning}");
    }
    host::raise_open_files();
    if settings.server.core_dumps
        && let Err(error) = core_dumps::allow()
    {
        tracing::warn!(%error, "failed to enable core dumps");
    }
    let mut signals = Signals::listen()?;
    if let Some(lock_file) = inputs.parent_lock {
        signals.stop_with_parent(lock_file)?;
    }
    // No replica has started yet, so a cancelled startup can simply be dropped.
    let started = tokio::select! {
        started = Box::pin(start(inputs, settings, &instance, telemetry.metrics())) => started,
        () = signals.stop() => return Ok(()),
    };
    let server = started?;
    let replicas = server.storage().map(|storage| storage.replicas.clone());
    let outcome = run_until_stopped(inputs, server, &mut signals, &telemetry).await;
    if outcome.is_err() {
        // Dropping open tables waits for their flush, which sled never finishes after a failed write.
        // The next start recovers them as after a crash.
        std::mem::forget(replicas);
    }
    tracing::info!("stopped");
    if let Err(error) = tokio::task::spawn_blocking(move || telemetry.shutdown()).await {
        tracing::warn!(%error, "failed to export the remaining telemetry");
    }
    outcome
}

/// Describes a telemetry failure; for a log file, with its setting and a hint.
fn telemetry_failure(settings: &Settings, error: &observability::Error) -> Failure {
    let observability::Error::LogFile { path, source } = error else {
        return Failure::new(Exit::Config, format!("telemetry: {}", with_causes(error)));
    };
    let setting = match Some(path) {
        path if path == settings.log.file.as_ref() => "log.file",
        path if path == settings.log.auth_log_file.as_ref() => "log.auth_log_file",
        _ => "log.audit_log_file",
    };
    let problem = format!("not writable: {source}");
    let line = file_diagnostics::line(setting, path, &problem, file_diagnostics::LOG_HINT);
    Failure::new(Exit::Config, line)
}

async fn start(
    inputs: &ServeOptions<'_>,
    settings: Settings,
    name: &NodeName,
    metrics: Option<Metrics>,
) -> Result<Server, Failure> {
    stopped::wait_while_listed(&settings).await?;
    let marker = DataDirMarker::of(&settings, name.as_str());
    if let Some(marker) = &marker {
        marker.check()?;
    }
    if settings.server.roles.contains(&settings::Role::Storage) {
        data_dir::completeness::check(&settings.server.data_dir, &[])?;
    }
    let context = ProcessContext::open(settings, inputs.build)?;
    if context.has_role(settings::Role::Storage) {
        data_dir::mounts::record(context.data.path());
    }
    let socket = compose::listeners::admin_socket(&context);
    socket_discovery::publish(inputs.settings_file, socket.as_deref());
    let launch = Launch {
        settings_file: inputs.settings_file.and_then(|file| std::path::absolute(file).ok()),
        check_settings: inputs.check_settings.clone(),
    };
    // A node with an empty volume waits in its start for a cluster, and has no replica to close.
    let listed = stopped::until_listed(context.settings.clone());
    let mut server = tokio::select! {
        started = Box::pin(Server::start(context, metrics, &launch)) => started?,
        () = listed => return Err(Failure::restart("stopping, because `storage.stopped` of the chart lists this node".to_owned())),
    };
    if let Some(marker) = &marker {
        marker.write();
    }
    if let Some(greet) = inputs.greeter {
        let started = server.started();
        tokio::select! {
            () = started.cancelled() => {}
            failure = server.failed() => return Err(failure),
        }
        greet(&server).await?;
    }
    Ok(server)
}

/// Runs until the process must exit. A stop signal shuts it down gracefully, and a second one immediately. A failure
/// also exits immediately: the failed component can acknowledge nothing more, and a restart recovers sooner.
async fn run_until_stopped(
    inputs: &ServeOptions<'_>,
    mut server: Server,
    signals: &mut Signals,
    telemetry: &Observability,
) -> Result<(), Failure> {
    let started = server.started();
    let mut is_announced = false;
    let log_files = Bulkhead::new(1);
    let mut listed = Box::pin(stopped::until_listed(server.context().settings.clone()));
    loop {
        // All branches are cancel-safe: they wait on a token or receive from queues.
        let request = tokio::select! {
            () = started.cancelled(), if !is_announced => {
                is_announced = true;
                server.mark_serving();
                announce(inputs, &server);
                notify(State::Ready);
                continue;
            }
            failure = server.failed() => {
                if failure.restarts() {
                    tracing::warn!("{}", failure.lines().join("; "));
                    Box::pin(server.close()).await;
                    return Err(failure);
                }
                tracing::error!(reason = failure.lines().join("; "), "a component failed; exiting");
                notify(State::Stopping);
                server.abort();
                return Err(failure);
            }
            request = signals.next() => request,
            () = &mut listed => Request::Stop,
        };
        match request {
            Request::Stop => break,
            Request::Reload => {
                reopen_logs(telemetry, &log_files).await;
                reload(inputs, &server, telemetry).await;
            }
        }
    }
    notify(State::Stopping);
    tracing::info!("stopping");
    // Without the data directory, nothing can be closed gracefully.
    let directory = server.presence().watch(CancellationToken::new());
    tokio::select! {
        () = Box::pin(server.stop()) => Ok(()),
        () = signals.stop() => Err(Failure::new(Exit::TemporaryFailure, "graceful shutdown aborted by a second signal")),
        gone = directory => gone,
    }
}

/// Logs one field for each enabled listener; `tracing` omits a field whose value is `None`.
fn log_listeners(addresses: &Addresses) {
    let tcp = |bound: &[SocketAddr]| {
        let bound: Vec<String> = bound.iter().map(ToString::to_string).collect();
        (!bound.is_empty()).then(|| bound.join(","))
    };
    let unix = |path: Option<&Path>| path.map(|path| path.display().to_string());
    tracing::info!(
        imap = tcp(&addresses.imap),
        imaps = tcp(&addresses.imaps),
        pop3 = tcp(&addresses.pop3),
        pop3s = tcp(&addresses.pop3s),
        managesieve = tcp(&addresses.managesieve),
        http = tcp(&addresses.http),
        https = tcp(&addresses.https),
        api = tcp(&addresses.api),
        lmtp = tcp(&addresses.lmtp),
        lmtp_socket = unix(addresses.lmtp_socket.as_deref()),
        lookup = tcp(&addresses.lookup),
        lookup_socket = unix(addresses.lookup_socket.as_deref()),
        sasl = tcp(&addresses.sasl),
        sasl_socket = unix(addresses.sasl_socket.as_deref()),
        metrics = tcp(&addresses.metrics),
        admin_socket = unix(addresses.admin_socket.as_deref()),
        "listening"
    );
}

/// Logs the bound addresses and prints them to stdout. A greeter has already printed them.
fn announce(inputs: &ServeOptions<'_>, server: &Server) {
    let addresses = server.addresses();
    log_listeners(addresses);
    if inputs.greeter.is_some() {
        return;
    }
    if !inputs.build.is_optimised {
        tracing::warn!("{UNOPTIMISED_WARNING}");
    }
    if observability::is_stderr_stalled() {
        return;
    }
    if let Err(failure) = output::print(&addresses.lines()) {
        tracing::warn!(reason = failure.lines().join("; "), "failed to print the listener addresses");
    }
}

/// Reloads the certificates and the log level. Other settings need a restart.
async fn reload(inputs: &ServeOptions<'_>, server: &Server, telemetry: &Observability) {
    let check = server.certificate_check();
    match tokio::task::spawn_blocking(move || check.reload()).await {
        Ok(outcome) => tracing::info!(?outcome, "checked certificates for changes"),
        Err(error) => tracing::error!(%error, "certificate check failed"),
    }
    let settings = match (inputs.load_settings)() {
        Ok(settings) => settings,
        Err(failure) => {
            tracing::warn!(
                problems = failure.lines().join("; "),
                "failed to reload settings; keeping the current log level"
            );
            return;
        }
    };
    let level = options::telemetry::level(settings.log.level);
    let exceptions = options::telemetry::filter(&settings);
    match telemetry.level().set(level, Some(&exceptions)) {
        Ok(()) => tracing::info!(%level, "log level set"),
        Err(error) => tracing::warn!(error = with_causes(&error), "failed to set the log level"),
    }
}

/// Reopens the log files, even if the rest of the reload fails, because log rotation has moved them.
async fn reopen_logs(telemetry: &Observability, bulkhead: &Bulkhead) {
    match tokio::time::timeout(REOPEN_TIMEOUT, bulkhead.run_blocking(telemetry.reopening())).await {
        Ok(Ok(errors)) => {
            for error in errors {
                tracing::error!(%error, "failed to reopen a log file; still writing to the old one");
            }
        }
        Ok(Err(error)) => tracing::error!(%error, "failed to reopen the log files"),
        Err(_) => tracing::error!("timed out reopening the log files; still writing to the old ones"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unwritable_log_file_is_reported_with_its_setting() {
        let mut settings = Settings::default();
        settings.log.auth_log_file = Some("/nonexistent/auth.log".into());
        let telemetry = options::telemetry::telemetry(&settings, Default::default(), "node-1", "1.0.0");
        let error = Observability::start(&telemetry).err().expect("refused");
        let failure = telemetry_failure(&settings, &error);
        let line = &failure.lines()[0];
        let expected = "settings: `log.auth_log_file` (/nonexistent/auth.log): not writable: No such file";
        assert!(line.starts_with(expected) && line.ends_with(file_diagnostics::LOG_HINT), "{line}");
    }
}
