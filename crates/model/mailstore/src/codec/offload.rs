//! Packs of offloaded bodies.

use proto_convert::{messages, oneofs};

use super::{Boxed, Required, Wire, proto};
use crate::error::DecodeError;
use crate::offload::{BodyName, PackCommand, PackCommit, PackContents, PackCounters, PackedBody};

messages! {
    PackCommit => PackCommit { id, contents as Required, replaces, returned, is_rewrite };
    PackCounters => PackCountersRow { newest, version, is_purged };
}

oneofs! {
    PackCommand => pack_command::Kind in PackCommand.kind, "pack command" {
        Begin(id) => Begin(id),
        Commit(commit) => Commit(commit as Boxed),
        Abandon(id) => Abandon(id),
        Forget(id) => Forget(id),
        Return(blobs) => Return(ReturnedBodies { blobs }),
        Report => Report(PackDamage { id, is_damaged }),
    };
}

impl Wire<proto::PackContents> for PackContents {
    fn to_wire(&self) -> proto::PackContents {
        proto::PackContents {
            key: self.key.to_wire(),
            summaries: self.summaries.to_wire(),
            names: self.bodies.iter().flat_map(|body| body.name.0).collect(),
            frame_bytes: self.bodies.iter().map(|body| body.frame_bytes).collect(),
            summary_bytes: self.bodies.iter().map(|body| body.summary_bytes).collect(),
        }
    }

    fn from_wire(wire: proto::PackContents) -> Result<Self, DecodeError> {
        let (names, rest) = wire.names.as_chunks();
        if !rest.is_empty() || [wire.frame_bytes.len(), wire.summary_bytes.len()] != [names.len(); 2] {
            return Err(DecodeError::Invalid("list of packed bodies"));
        }
        let sizes = wire.frame_bytes.into_iter().zip(wire.summary_bytes);
        let bodies = names.iter().zip(sizes).map(|(name, (frame_bytes, summary_bytes))| PackedBody {
            name: BodyName(*name),
            frame_bytes,
            summary_bytes,
        });
        Ok(Self {
            key: Wire::from_wire(wire.key)?,
            summaries: Wire::from_wire(wire.summaries)?,
            bodies: bodies.collect(),
        })
    }
}
