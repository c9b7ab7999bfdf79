//! Waits until the doctor is content with the demo's processes, so that the banner means ready.

use std::path::Path;
use std::time::Duration;

use host::output;
use serde_json::Value;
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
    doctor.args(["doctor", "--output", "json", "--socket"]).arg(socket);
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
    let report: Value = serde_json::from_slice(report).unwrap_or_default();
    let is_transient = |problem: &Value| {
        let field = |name| problem.get(name).and_then(Value::as_str);
        // A demo of two nodes always lacks a voter.
        matches!(field("check"), Some("nodes" | "proxies")) && field("command") != Some("facteur node add")
    };
    let problems = report.get("problems").and_then(Value::as_array);
    problems.is_some_and(|problems| !problems.iter().any(is_transient))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_problems_that_pass_by_themselves_delay_the_banner() {
        let with = |check, command| {
            let report = serde_json::json!({"problems": [{"check": check, "command": command}]});
            is_ready(report.to_string().as_bytes())
        };
        assert!(!with("nodes", "facteur group show 1") && !is_ready(b""));
        assert!(with("nodes", "facteur node add") && with("disks", "facteur status"));
    }
}
