//! The state machine of group 0, which stores the topology in one row of the group's header.

use bytes::Bytes;
use topology::{Command, CommandApplied, Rejection, Topology, codec};

use crate::LogPosition;
use crate::group::Group;
use crate::machine::{Applied, Machine, MachineError, Subject};
use crate::tables::SubjectRows;
use crate::{Error, Result};

/// Key of the row that holds the topology.
const ROW: &[u8] = b"directory";

/// Applies encoded topology commands, see [`topology::codec::encode_command`].
///
/// It publishes no events, because a lagging replica receives the topology through a snapshot rather than through
/// entries. To follow the topology, call [`Group::directory`] whenever the group has applied something.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopologyMachine;

impl Machine for TopologyMachine {
    type Reply = std::result::Result<CommandApplied, Rejection>;
    type Event = !;
    type Entry = Command;

    const IS_ESSENTIAL: bool = true;

    fn read(&self, entry: &Bytes) -> std::result::Result<(Subject, Command), MachineError> {
        let command = codec::decode_command(entry.clone());
        let command = command.map_err(|error| MachineError::UnknownEntry(Box::new(error)))?;
        Ok((Subject::header(), command))
    }

    fn apply(
        &self,
        _at: LogPosition,
        command: Command,
        rows: &mut SubjectRows<'_>,
    ) -> std::result::Result<Applied<Self::Reply, Self::Event>, MachineError> {
        let mut known = read(rows.get(ROW)?)?;
        let reply = topology::apply(&mut known, command);
        if let Some(topology) = known
            && reply.is_ok()
        {
            rows.put(ROW, codec::encode_topology(&topology));
        }
        Ok(Applied { reply, events: Vec::new() })
    }

    fn publish(&self, _events: Vec<Self::Event>) {}
}

fn read(row: Option<Bytes>) -> std::result::Result<Option<Topology>, MachineError> {
    let read = row.map(codec::decode_topology).transpose();
    read.map_err(|error| MachineError::DamagedRows(Box::new(error)))
}

impl Group<TopologyMachine> {
    /// Returns this replica's copy of the topology, or `None` if no cluster has been bootstrapped. Call
    /// [`Group::read_barrier`] first for a linearizable read.
    ///
    /// # Errors
    /// [`Error::Tables`] and [`Error::DamagedTables`].
    pub async fn directory(&self) -> Result<Option<Topology>> {
        let row = self.read(Subject::header(), |rows| rows.get(ROW)).await?;
        read(row.map_err(Error::Tables)?).map_err(|error| Error::DamagedTables { detail: error.to_string() })
    }
}
