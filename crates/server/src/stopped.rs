//! Keeps a storage node's container running without its server, so that `recover`, `repair` and `salvage` can use its volume.
//!
//! A StatefulSet cannot stop a single pod. The chart therefore mounts a file with the numbers in `storage.stopped`.

use std::io::ErrorKind;
use std::time::Duration;

use futures::future::join_all;
use host::exit::Failure;
use host::listener_status::ListenerStatus;
use host::tcp_socket::bind_all;
use observability::{Health, State};
use settings::{Role, Settings};
use tokio_util::sync::CancellationToken;

/// Names that file.
const VARIABLE: &str = "FACTEUR_STOPPED_NODES_FILE";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns once the file does not list this node. Until then the process is live, but not ready.
pub(crate) async fn wait_while_listed(settings: &Settings) -> Result<(), Failure> {
    if is_listed(settings) != Some(true) {
        return Ok(());
    }
    let reason = "stopped, because `storage.stopped` of the chart lists this node";
    tracing::warn!("{reason}");
    let health = Health::new(|| State::Good, || State::Bad(reason.to_owned()), Vec::new);
    let router = &observability::router(None, health);
    let stop = &CancellationToken::new();
    let sockets =
        bind_all("metrics", &settings.listen.metrics, settings.listen.backlog, &ListenerStatus::default())?;
    let probes = sockets.into_iter().map(|socket| async move {
        observability::serve(socket.listener(stop).await?, router.clone(), stop.clone()).await.ok()
    });
    let wait = async {
        until(settings, false).await;
        stop.cancel();
    };
    tokio::join!(join_all(probes), wait);
    Ok(())
}

/// Returns once the file lists this node.
pub(crate) async fn until_listed(settings: Settings) {
    if std::env::var_os(VARIABLE).is_none() {
        return std::future::pending().await;
    }
    until(&settings, true).await;
    tracing::warn!("`storage.stopped` of the chart now lists this node");
}

async fn until(settings: &Settings, expected: bool) {
    while is_listed(settings) != Some(expected) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns `None` without the variable, and if the file cannot be read.
fn is_listed(settings: &Settings) -> Option<bool> {
    let text = match std::fs::read_to_string(std::env::var_os(VARIABLE)?) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        text => text.ok()?,
    };
    let mut ids = text.split(|character: char| character == ',' || character.is_whitespace());
    Some(
        settings.server.roles.contains(&Role::Storage)
            && ids.any(|id| id.parse() == Ok(settings.cluster.node_id)),
    )
}
