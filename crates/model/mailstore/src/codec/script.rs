//! Sieve scripts.

use super::field::{bytes_of, fixed, required};
use super::proto;
use crate::error::DecodeError;
use crate::script::{
    FailedScript, ScriptCommand, ScriptFailure, ScriptList, ScriptName, TrackingKey, TrackingRecord,
};
use crate::time::Timestamp;

/// Decodes the name of a script.
pub(super) fn script_name(text: &str) -> Result<ScriptName, DecodeError> {
    ScriptName::parse(text).filter(|name| name.as_str() == text).ok_or(DecodeError::Invalid("script name"))
}

impl From<&ScriptCommand> for proto::ScriptChange {
    fn from(command: &ScriptCommand) -> Self {
        use proto::script_change::Kind;
        let text = |name: &ScriptName| name.as_str().to_owned();
        Self {
            kind: Some(match command {
                ScriptCommand::Put { name, content, replace } => Kind::Put(proto::NewScript {
                    name: text(name),
                    content: content.clone(),
                    replace: *replace,
                }),
                ScriptCommand::Delete { name } => Kind::Delete(text(name)),
                ScriptCommand::Rename { from, to } => {
                    Kind::Rename(proto::ScriptRename { from: text(from), to: text(to) })
                }
                ScriptCommand::Activate(Some(name)) => Kind::Activate(text(name)),
                ScriptCommand::Activate(None) => Kind::Deactivate(proto::Unit {}),
            }),
        }
    }
}

impl TryFrom<proto::ScriptChange> for ScriptCommand {
    type Error = DecodeError;

    fn try_from(change: proto::ScriptChange) -> Result<Self, DecodeError> {
        use proto::script_change::Kind;
        Ok(match change.kind.ok_or(DecodeError::Unknown("script command"))? {
            Kind::Put(new) => {
                Self::Put { name: script_name(&new.name)?, content: new.content, replace: new.replace }
            }
            Kind::Delete(name) => Self::Delete { name: script_name(&name)? },
            Kind::Rename(rename) => {
                Self::Rename { from: script_name(&rename.from)?, to: script_name(&rename.to)? }
            }
            Kind::Activate(name) => Self::Activate(Some(script_name(&name)?)),
            Kind::Deactivate(_) => Self::Activate(None),
        })
    }
}

impl From<&TrackingRecord> for proto::Memory {
    fn from(tracking: &TrackingRecord) -> Self {
        Self { key: bytes_of(&tracking.key.0), until: tracking.until.0, was_known: tracking.was_known }
    }
}

impl TryFrom<proto::Memory> for TrackingRecord {
    type Error = DecodeError;

    fn try_from(tracking: proto::Memory) -> Result<Self, DecodeError> {
        Ok(Self {
            key: TrackingKey(fixed(&tracking.key, "memory")?),
            until: Timestamp(tracking.until),
            was_known: tracking.was_known,
        })
    }
}

impl From<&ScriptList> for proto::ScriptList {
    fn from(list: &ScriptList) -> Self {
        let scripts = list.sizes.iter().map(|(name, size)| proto::ListedScript {
            name: name.as_str().to_owned(),
            size: *size,
            failure: list.failures.get(name).map(Into::into),
            id: list.ids.get(name).copied(),
            is_withheld: list.withheld.contains(name),
        });
        Self { scripts: scripts.collect(), active: list.active.as_ref().map(|name| name.as_str().to_owned()) }
    }
}

impl TryFrom<proto::ScriptList> for ScriptList {
    type Error = DecodeError;

    fn try_from(list: proto::ScriptList) -> Result<Self, DecodeError> {
        let scripts = list.scripts.iter();
        let sizes = scripts.map(|script| Ok((script_name(&script.name)?, script.size)));
        let sizes = sizes.collect::<Result<_, DecodeError>>()?;
        let ids = list
            .scripts
            .iter()
            .filter_map(|script| Some((ScriptName::parse(&script.name)?, script.id?)))
            .collect();
        let withheld = list.scripts.iter().filter(|script| script.is_withheld);
        let withheld = withheld.map(|script| script_name(&script.name)).collect::<Result<_, _>>()?;
        let failed = list.scripts.into_iter().filter_map(|script| {
            let failure = ScriptFailure::from(script.failure?);
            Some(script_name(&script.name).map(|name| (name, failure)))
        });
        Ok(Self {
            sizes,
            ids,
            withheld,
            active: list.active.as_deref().map(script_name).transpose()?,
            failures: failed.collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl From<&ScriptFailure> for proto::ScriptFailure {
    fn from(failure: &ScriptFailure) -> Self {
        Self { time: failure.time.0, line: failure.line, cause: failure.cause.clone() }
    }
}

impl From<proto::ScriptFailure> for ScriptFailure {
    fn from(failure: proto::ScriptFailure) -> Self {
        Self { time: Timestamp(failure.time), line: failure.line, cause: failure.cause }
    }
}

impl From<&FailedScript> for proto::FailedScript {
    fn from(failed: &FailedScript) -> Self {
        Self { name: failed.name.as_str().to_owned(), failure: Some((&failed.failure).into()) }
    }
}

impl TryFrom<proto::FailedScript> for FailedScript {
    type Error = DecodeError;

    fn try_from(failed: proto::FailedScript) -> Result<Self, DecodeError> {
        Ok(Self { name: script_name(&failed.name)?, failure: required(failed.failure, "failure")? })
    }
}
