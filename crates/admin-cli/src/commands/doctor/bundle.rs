//! The archive of `facteur doctor --bundle`. It holds only what is listed here, so that no new field can leak into it.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use diagnosis::{Check, Diagnosis};
use flate2::Compression;
use flate2::write::GzEncoder;
use rpc::ProcessReport;
use serde_json::{Value, json};

use crate::error::CliError;

const README: &str = "\
Written by `facteur doctor --bundle`. It has no secrets, mail addresses, network addresses or mail.
It has the names of nodes and zones, and the host names of proxies.

verdict.json    The checks and problems, without the replies of other servers
topology.json   Nodes, groups and replicas
processes.json  The version of each process, and the settings that differ from the defaults
metrics/        The metrics of each storage node; a process that is only a proxy has its own at /metrics
";

/// Writes the archive to a new file. A part of one is removed again.
pub(super) fn save(cluster: &Diagnosis, path: &Path) -> Result<(), CliError> {
    let saved = File::create_new(path)
        .and_then(|file| write(cluster, file).inspect_err(|_| drop(std::fs::remove_file(path))));
    saved.map_err(|source| CliError::Bundle { path: path.to_owned(), source })
}

pub(super) fn write(cluster: &Diagnosis, output: impl Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(output, Compression::default()));
    let mut add = |name: &str, content: &str| {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(host::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |time| time.as_secs()));
        archive.append_data(&mut header, format!("facteur-bundle/{name}"), content.as_bytes())
    };
    add("README.txt", README)?;
    let processes: Value = cluster.processes.iter().map(process).collect();
    for (name, value) in
        [("verdict", verdict(cluster)), ("topology", topology(cluster)), ("processes", processes)]
    {
        add(&format!("{name}.json"), &format!("{value:#}\n"))?;
    }
    for process in &cluster.processes {
        if let Some(metrics) = &process.metrics {
            add(&format!("metrics/{}.txt", process.name.replace('/', "_")), metrics)?;
        }
    }
    archive.into_inner()?.finish()?.flush()
}

fn verdict(cluster: &Diagnosis) -> Value {
    let checks = Check::ALL.map(|check| (check.as_str(), cluster.check_state(check).as_str()));
    let problems = cluster.problems.iter();
    let problems =
        problems.map(|problem| json!({ "check": problem.check.as_str(), "problem": problem.public_text }));
    json!({
        "verdict": cluster.verdict(),
        "checks": checks.into_iter().collect::<Value>(),
        "problems": problems.into_iter().collect::<Value>(),
        "unchecked": [],
    })
}

fn topology(cluster: &Diagnosis) -> Value {
    let state = &cluster.state;
    let topology = &cluster.state.topology;
    let nodes = topology.nodes.iter().map(|(id, node)| {
        let report = state.reports.get(id);
        let replicas = report.iter().flat_map(|report| &report.replicas).map(|replica| {
            json!({
                "group": replica.group.0,
                "replica": replica.replica.0,
                "leads": replica.leads,
                "votes": replica.votes,
                "term": replica.term,
                "last_index": replica.last_index,
                "committed_index": replica.committed_index,
                "applied_index": replica.applied_index,
                "missing_blobs": replica.missing_blobs,
                "content_bytes": replica.content_bytes,
            })
        });
        json!({
            "node": node.name,
            "id": id.0,
            "zone": node.zone,
            "state": node.state.as_str(),
            "version": node.version,
            "reachable": state.is_reachable(*id),
            "spare_bytes": report.and_then(|report| report.spare_bytes),
            "replicas": replicas.into_iter().collect::<Value>(),
        })
    });
    let groups = topology.groups.iter().map(|(id, group)| {
        let replicas =
            group.replicas.iter().map(|(replica, node)| json!({ "replica": replica.0, "node": node.0 }));
        json!({
            "group": id.0,
            "slots": topology.slots.count(*id),
            "replicas": replicas.into_iter().collect::<Value>(),
            "change": group.change.map(|change| change.reason.as_str()),
        })
    });
    json!({
        "epoch": topology.epoch.0,
        "feature_level": topology.feature_level.0,
        "voters": topology.voters,
        "slot_moves": topology.moves.len(),
        "nodes": nodes.into_iter().collect::<Value>(),
        "groups": groups.into_iter().collect::<Value>(),
    })
}

fn process(process: &ProcessReport) -> Value {
    json!({
        "name": process.name,
        "roles": process.roles,
        "version": process.version,
        "on_kubernetes": process.pod.is_some(),
        "silent_seconds": process.silent.as_secs(),
        "settings": process.settings,
    })
}
