//! Adapts a fix to the workstation of a Kubernetes operator, which has `kubectl` but no admin socket.

use crate::fix::{Fix, kubectl, word};
use crate::verdict::Diagnosis;

/// The commands that need a stopped server.
const OFFLINE: [&str; 3] = ["recover", "repair", "salvage"];
const STOPPED: &str = " To stop a node, list its pod's number in the chart's `storage.stopped`; `salvage` also needs `storage.salvageClaim`. \
                       See \"Stopped nodes\" in the manual.";

pub(crate) struct Workstation {
    /// `kubectl` with the release's namespace, if the pods know it.
    kubectl: String,
    /// A storage pod that responds.
    pod: Option<String>,
}

impl Workstation {
    /// Returns `None` unless the cluster runs on Kubernetes.
    pub(crate) fn of(cluster: &Diagnosis) -> Option<Self> {
        let pods = || cluster.processes.iter().filter(|process| process.pod.is_some());
        pods().next()?;
        let topology = &cluster.state.topology;
        let is_remote =
            |name: &str| topology.node_named(name).is_some_and(|(node, _)| topology.is_remote(node));
        let storage = pods().filter(|process| process.has_role("storage"));
        let storage = storage.min_by_key(|process| is_remote(&process.name));
        let namespace = storage.into_iter().chain(pods()).find_map(|process| process.namespace.as_deref());
        Some(Self {
            kubectl: kubectl(namespace),
            pod: storage.and_then(|process| process.pod.as_deref()).map(word),
        })
    }

    /// Rewrites the command, and those that the advice quotes.
    pub(crate) fn adapt(&self, fix: &mut Fix) {
        // That command describes a new machine.
        if fix.command == "facteur node add" {
            fix.advice += " The chart adds a node when you raise `storage.replicas`; the command shows when it has joined.";
            "facteur cluster members".clone_into(&mut fix.command);
        }
        let names_offline =
            |text: &str| OFFLINE.iter().any(|command| text.contains(&format!("facteur {command}")));
        let needs_stop = names_offline(&fix.advice) || names_offline(&fix.command);
        let parts = fix.advice.split('`').enumerate();
        let parts =
            parts.map(|(index, part)| if index % 2 == 1 { self.command(part) } else { part.to_owned() });
        fix.advice = parts.into_iter().collect::<Vec<_>>().join("`") + if needs_stop { STOPPED } else { "" };
        if fix.on.is_none() || fix.command.contains("kubectl") {
            fix.command = self.command(&fix.command);
        }
    }

    fn command(&self, command: &str) -> String {
        let arguments = command.strip_prefix("facteur ");
        // The key of the CA is on the workstation.
        let is_remote =
            |arguments: &&str| !OFFLINE.iter().chain(&["pki"]).any(|local| arguments.starts_with(local));
        match (arguments.filter(is_remote), &self.pod) {
            // Some ask for confirmation.
            (Some(arguments), Some(pod)) => format!("{} exec -it {pod} -- facteur {arguments}", self.kubectl),
            _ => match command.strip_prefix("kubectl ") {
                Some(arguments) if arguments.starts_with("-n ") => command.to_owned(),
                Some(arguments) => format!("{} {arguments}", self.kubectl),
                None => command.replace("| kubectl ", &format!("| {} ", self.kubectl)),
            },
        }
    }
}
