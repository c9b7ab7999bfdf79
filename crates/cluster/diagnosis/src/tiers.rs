//! Where the mail is: on the nodes' disks, in the bucket, or waiting for it.

use host::size::human;
use mailstore::ids::NodeId;

use crate::verdict::Diagnosis;

impl Diagnosis {
    /// Returns the bytes on a node's disk, then those in the bucket and the backlog of the groups that it leads, where known.
    #[must_use]
    pub fn tiers(&self, node: NodeId) -> [Option<u64>; 3] {
        let report = self.state.reports.get(&node).filter(|report| report.reachable);
        let on_disk =
            report.map(|report| report.replicas.iter().filter_map(|replica| replica.content_bytes).sum());
        let offload = self.report_of(node).and_then(|process| process.offload.as_ref());
        let offload = offload.filter(|offload| offload.is_complete);
        [on_disk, offload.map(|offload| offload.bytes), offload.map(|offload| offload.backlog_bytes)]
    }

    /// Returns a sentence with the totals, if a node has a bucket.
    #[must_use]
    pub fn tier_summary(&self) -> Option<String> {
        self.processes.iter().find(|process| process.offload.is_some())?;
        let total = |tier: usize| {
            let nodes = self.state.topology.nodes.keys();
            nodes.map(|node| self.tiers(*node)[tier]).sum::<Option<u64>>().map(human)
        };
        Some(match (total(0), total(1), total(2)) {
            (Some(disks), Some(bucket), Some(backlog)) => {
                format!("Mail: {disks} on all disks, {bucket} in the bucket, {backlog} waiting for it.")
            }
            _ => "Mail: not every node has counted what is offloaded yet.".to_owned(),
        })
    }

    /// Returns the names of the storage nodes that have sent no report.
    pub fn silent_nodes(&self) -> impl Iterator<Item = String> {
        let nodes = self.state.topology.nodes.iter();
        nodes.filter(|(id, _)| self.report_of(**id).is_none()).map(|(_, node)| node.name.clone())
    }
}
