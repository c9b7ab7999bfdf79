//! Packs of offloaded bodies.

use super::field::{bytes_of, fixed, required};
use super::proto;
use crate::error::DecodeError;
use crate::ids::BlobId;
use crate::offload::{BodyName, PackCommand, PackCommit, PackContents, PackId, PackKey, PackedBody};
use proto::pack_command::Kind;

impl From<&PackCommand> for proto::PackCommand {
    fn from(command: &PackCommand) -> Self {
        let kind = match command {
            PackCommand::Begin(id) => Kind::Begin(bytes_of(&id.0)),
            PackCommand::Commit(commit) => Kind::Commit(proto::PackCommit {
                id: bytes_of(&commit.id.0),
                contents: Some((&commit.contents).into()),
                replaces: commit.replaces.iter().map(|id| bytes_of(&id.0)).collect(),
                returned: commit.returned.iter().map(|blob| bytes_of(&blob.0)).collect(),
                is_rewrite: commit.is_rewrite,
            }),
            PackCommand::Abandon(id) => Kind::Abandon(bytes_of(&id.0)),
            PackCommand::Forget(id) => Kind::Forget(bytes_of(&id.0)),
            PackCommand::Return(blobs) => Kind::Return(proto::ReturnedBodies {
                blobs: blobs.iter().map(|blob| bytes_of(&blob.0)).collect(),
            }),
            PackCommand::Report { id, is_damaged } => {
                Kind::Report(proto::PackDamage { id: bytes_of(&id.0), is_damaged: *is_damaged })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::PackCommand> for PackCommand {
    type Error = DecodeError;

    fn try_from(command: proto::PackCommand) -> Result<Self, DecodeError> {
        let pack = |id: &bytes::Bytes| fixed(id, "pack id").map(PackId);
        let blob = |blob: &bytes::Bytes| fixed(blob, "blob id").map(BlobId);
        Ok(match command.kind.ok_or(DecodeError::Unknown("pack command"))? {
            Kind::Begin(id) => Self::Begin(pack(&id)?),
            Kind::Commit(commit) => Self::Commit(Box::new(PackCommit {
                id: pack(&commit.id)?,
                contents: required(commit.contents, "pack contents")?,
                replaces: commit.replaces.iter().map(pack).collect::<Result<_, _>>()?,
                returned: commit.returned.iter().map(blob).collect::<Result<_, _>>()?,
                is_rewrite: commit.is_rewrite,
            })),
            Kind::Abandon(id) => Self::Abandon(pack(&id)?),
            Kind::Forget(id) => Self::Forget(pack(&id)?),
            Kind::Return(returned) => {
                Self::Return(returned.blobs.iter().map(blob).collect::<Result<_, _>>()?)
            }
            Kind::Report(damage) => Self::Report { id: pack(&damage.id)?, is_damaged: damage.is_damaged },
        })
    }
}

impl From<&PackContents> for proto::PackContents {
    fn from(contents: &PackContents) -> Self {
        let bodies = || contents.bodies.iter();
        Self {
            key: bytes_of(&contents.key.0),
            summaries: bytes_of(&contents.summaries.0),
            names: bodies().flat_map(|body| body.name.0).collect(),
            frame_bytes: bodies().map(|body| body.frame_bytes).collect(),
            summary_bytes: bodies().map(|body| body.summary_bytes).collect(),
        }
    }
}

impl TryFrom<proto::PackContents> for PackContents {
    type Error = DecodeError;

    fn try_from(contents: proto::PackContents) -> Result<Self, DecodeError> {
        let (names, rest) = contents.names.as_chunks();
        if !rest.is_empty() || [contents.frame_bytes.len(), contents.summary_bytes.len()] != [names.len(); 2]
        {
            return Err(DecodeError::Invalid("list of packed bodies"));
        }
        let sizes = contents.frame_bytes.into_iter().zip(contents.summary_bytes);
        let bodies = names.iter().zip(sizes).map(|(name, (frame_bytes, summary_bytes))| PackedBody {
            name: BodyName(*name),
            frame_bytes,
            summary_bytes,
        });
        Ok(Self {
            key: PackKey(fixed(&contents.key, "pack key")?),
            summaries: BlobId(fixed(&contents.summaries, "blob id")?),
            bodies: bodies.collect(),
        })
    }
}
