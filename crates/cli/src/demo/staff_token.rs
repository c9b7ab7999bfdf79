//! The token in the link that opens the demo's console.

use std::path::Path;

use host::output;
use server::DEMO_TOKEN;
use tokio::process::Command;

use super::banner::Pages;

/// Replaces the token of the last start, so that a link in an old log opens nothing, and returns the new secret. Returns `None` without
/// a console, or after a warning.
pub async fn replace(admin_socket: Option<&Path>, pages: Pages) -> Option<String> {
    let (Some(socket), Some(_)) = (admin_socket, pages.console) else {
        return None;
    };
    let program = std::env::current_exe().ok()?;
    let run = async |arguments: &[&str]| {
        let mut command = Command::new(&program);
        command.arg("token").args(arguments).arg("--socket").arg(socket);
        command.kill_on_drop(true).output().await.ok()
    };
    if String::from_utf8_lossy(&run(&["list"]).await?.stdout).contains(DEMO_TOKEN) {
        // After a failure, the name is still taken.
        run(&["revoke", DEMO_TOKEN]).await;
    }
    let added = run(&["add", DEMO_TOKEN, "--role", "site-admin"]).await?;
    if !added.status.success() {
        let cause = String::from_utf8_lossy(&added.stderr);
        output::print_error(&format!("warning: the console's link has no token: {}", cause.trim()));
        return None;
    }
    Some(String::from_utf8_lossy(&added.stdout).trim().to_owned())
}
