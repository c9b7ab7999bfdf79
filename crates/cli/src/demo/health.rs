//! Waits until the doctor is content with the demo's processes, so that the banner means ready.

use std::path::Path;
use std::time::Duration;

use host::output;
use tokio::process::Command;

const WAIT_TIME_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits for the storage nodes and the proxies, and warns if they take too long. Other checks depend on settings that
/// the user may have added.
pub async fn wait(admin_socket: Option<&Path>) {
    let (Ok(program), Some(socket)) = (std::env::current_exe(), admin_socket) else {
        return;
    };
    let mut doctor = Command::new(program);
    doctor
        .args(["doctor", "--output", "json", "--socket"])
        .arg(socket);
    doctor.kill_on_drop(true);
    let healthy = async {
        while !doctor.output().await.is_ok_and(|ended| is_ready(&ended.stdout)) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(WAIT_TIME_MAX, healthy).await.is_err() {
        output::print_error("warning: the demo is not ready yet; `facteur doctor` says why");
    }
}

fn is_ready(report: &[u8]) -> bool {
    let report: serde_json::Value = serde_json::from_slice(report).unwrap_or_default();
    ["/checks/nodes", "/checks/proxies"].iter().all(|check| {
        let state = report.pointer(check).and_then(serde_json::Value::as_str);
        matches!(state, Some("ok" | "unused"))
    })
}
