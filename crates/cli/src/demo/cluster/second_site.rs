//! Adds the demo's second site, with the command that an operator would use.

use std::path::Path;
use std::time::Duration;

use host::exit::{Exit, Failure, OrExit};
use tokio::process::Command;
use tokio::time::Instant;

use super::member::SECOND_SITE;

/// The command is refused until the nodes have joined.
const JOIN_TIME_MAX: Duration = Duration::from_secs(120);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Adds the site, and waits until it is filled.
///
/// # Errors
///
/// Returns the command's last error.
pub async fn add(admin_socket: Option<&Path>) -> Result<(), Failure> {
    let socket = admin_socket
        .ok_or_else(|| Failure::new(Exit::Config, "`--second-site` needs `listen.admin_socket`"))?;
    let mut command =
        Command::new(std::env::current_exe().or_exit(Exit::Software, "path of the executable")?);
    command.args(["site", "add", SECOND_SITE, "--socket"]).arg(socket).kill_on_drop(true);
    let deadline = Instant::now() + JOIN_TIME_MAX;
    loop {
        let ended = command.output().await.or_exit(Exit::Software, "site add")?;
        if ended.status.success() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let errors = String::from_utf8_lossy(&ended.stderr);
            let cause = errors.lines().next_back().unwrap_or_default().trim_start_matches("facteur: ");
            return Err(Failure::new(Exit::Unavailable, format!("failed to add the second site: {cause}")));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
