//! External services that processes cannot use.

use std::collections::BTreeMap;

use rpc::ProcessReport;

use crate::fix::Process;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Returns one problem for each distinct cause, with the processes that have it.
pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let mut affected: BTreeMap<(Check, &str), Vec<Process>> = BTreeMap::new();
    for process in cluster.running() {
        for service in &process.services {
            let Some(cause) = &service.problem else { continue };
            // A later version may check more.
            let check = Check::ALL.into_iter().find(|check| check.as_str() == service.check);
            let check = check.unwrap_or(Check::Nodes);
            if check != Check::Backups || !reports_backup_failure(cluster, process) {
                affected.entry((check, cause)).or_default().push(process.into());
            }
        }
    }
    let problems = affected.into_iter().filter_map(|((check, cause), processes)| {
        let names: Vec<&str> = processes.iter().map(|process| process.name.as_str()).collect();
        let names = names.join(", ");
        let first = processes.first()?;
        let (text, detail, fix) = match check {
            Check::Restart => {
                let text = format!("{names} would not work after a restart");
                (text.clone(), text, first.run(advice(check), "config check"))
            }
            Check::Webhook => (
                format!("{names} cannot deliver all webhook events"),
                names,
                first.run(advice(check), "webhook test"),
            ),
            _ => (
                format!("{names} cannot use {}", subject(check)),
                names,
                first.run(advice(check), "config check --connect"),
            ),
        };
        Some(Problem::new(check, &text, fix).in_detail(&format!("{detail}: {cause}")))
    });
    problems.collect()
}

/// Returns whether the backup check already has a finding about this node.
fn reports_backup_failure(cluster: &Diagnosis, process: &ProcessReport) -> bool {
    let node = cluster.state.topology.node_named(&process.name);
    let backup = node.and_then(|(id, _)| cluster.state.reports.get(&id)?.backup.as_ref());
    backup.is_some_and(|backup| backup.problem.is_some() && !backup.is_restoring)
}

fn subject(check: Check) -> &'static str {
    match check {
        Check::Backups => "the backup destination",
        Check::Offload => "the bucket of old mail",
        Check::UserSources => "a user source",
        Check::Smarthost => "the smarthost",
        Check::TokenIssuer => "a token issuer",
        Check::Rspamd => "rspamd",
        Check::Webhook => "the webhook's receiver",
        Check::Backends => "a backend",
        Check::Collector => "the collector",
        Check::Nodes
        | Check::Proxies
        | Check::Load
        | Check::Zones
        | Check::Site
        | Check::Certificates
        | Check::Disks
        | Check::Restart => "a service",
    }
}

pub(super) fn advice(check: Check) -> &'static str {
    match check {
        Check::Backups => {
            "Mount the share or repair the bucket, or correct `[backup]` and restart the node. Test it, then run \
             `facteur backup`."
        }
        Check::Offload => {
            "Repair the bucket, or correct `[offload]` and restart the node. Then test it. New mail is not affected."
        }
        Check::UserSources => {
            "Repair the source, or correct its settings and restart the node. Then test it."
        }
        Check::Smarthost => {
            "Repair the smarthost, or correct `[submission]` and restart the node. Then test it; outgoing mail stays \
             queued meanwhile."
        }
        Check::Restart => {
            "Correct the settings or put the right files back, and do not restart it before. Then check them, and ask the doctor \
             again: only it compares the CA with the one in use. If the process itself runs with the wrong CA, restart it."
        }
        Check::TokenIssuer => "Repair the issuer, or correct `[oauth]` and restart the node. Then test it.",
        Check::Rspamd => {
            "Repair rspamd, or correct `[rspamd]` and restart the node. Then test it. Mail is not affected."
        }
        Check::Webhook => {
            "Repair the receiver, or correct `[webhook]` and restart the node. Then test it. Mail is not affected, and events stay \
             queued for three days."
        }
        Check::Backends => {
            "Repair the backend, or correct `[passthrough]` and restart the process. Remove a backend that has no accounts left. \
             Then test it."
        }
        Check::Collector => {
            "Repair the collector, or correct `[telemetry]` and restart the process. Then test it."
        }
        Check::Nodes
        | Check::Proxies
        | Check::Load
        | Check::Zones
        | Check::Site
        | Check::Certificates
        | Check::Disks => "Repair the service, then test it.",
    }
}
