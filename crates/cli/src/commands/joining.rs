//! `facteur node invite` and `facteur join`, which add a machine to a cluster.

mod data_directory;
mod invitation;
mod invite;
mod join;
mod service;
mod settings_file;

use host::exit::{Exit, Failure, OrExit};
pub(super) use invite::invite;
pub(super) use join::join;

/// The settings file of the package's service.
const SERVICE_SETTINGS: &str = "/etc/facteur/facteur.toml";

/// Runs calls to a server on the calling thread.
pub(super) fn block_on<T>(calls: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .or_exit(Exit::Software, "runtime")?;
    let outcome = runtime.block_on(calls);
    // A call to a hung network share never returns.
    runtime.shutdown_background();
    Ok(outcome)
}

fn failure(error: rpc::EnrolmentError) -> Failure {
    match error {
        rpc::EnrolmentError::Refused(reason) => Failure::new(Exit::Data, reason),
        rpc::EnrolmentError::Unavailable(cause) => Failure::new(Exit::Unavailable, cause),
    }
}
