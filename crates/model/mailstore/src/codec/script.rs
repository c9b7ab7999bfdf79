//! Sieve scripts, and their runs for FILTER and IMAPSIEVE.

use proto_convert::{messages, oneofs};

use super::field::Milliseconds;
use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::filter::{FilterProgram, FilterResult, FilterSelection, FilteredMessage};
use crate::flags::FlagBits;
use crate::imapsieve_event::{
    ImapSieveCause, ImapSieveContext, ImapSieveEvent, MessageDisposition, ScriptDecision,
};
use crate::script::{FailedScript, ScriptCommand, ScriptFailure, ScriptList, ScriptName, TrackingRecord};

messages! {
    TrackingRecord => Memory { key, until, was_known };
    ScriptFailure => ScriptFailure { time, line, cause };
    FailedScript => FailedScript { name, failure as Required };
    FilterProgram => FilterProgram { filter, mailbox, uids as Required, spent as Milliseconds };
    FilterResult => FilterResult { diagnostics => flaws, filtered, stopped_at, spent as Milliseconds };
    FilteredMessage => FilteredMessage { uid, fault };
    ImapSieveContext => Witness { user, has_site_script };
    ImapSieveEvent => OccasionRow { number, mailbox, uids as Required, user, cause };
    ScriptDecision => Review {
        imapsieve_event => occasion, mailbox, uid, disposition => fate, delivery as Required, context => witness as Required,
    };
}

oneofs! {
    ScriptCommand => script_change::Kind in ScriptChange.kind, "script command" {
        Put => Put(NewScript { name, content, replace }),
        Delete { name } => Delete(name),
        Rename => Rename(ScriptRename { from, to }),
        Activate(Some(name)) => Activate(name),
        Activate(None) => Deactivate,
    };
    FilterSelection => filter_program::Filter, "filter" {
        Delivery => Delivery,
        Personal(name) => Personal(name),
        Global(name) => Global(name),
        Script(script) => Script(script),
    };
    ImapSieveCause => occasion_row::Cause, "cause" {
        Append => Append,
        Copy => Copy,
        Flags(FlagBits(bits)) => Flags(bits),
    };
    MessageDisposition => review::Fate, "fate" {
        Kept => Kept,
        Flagged(flags, unchanged_since) => Flagged(NewFlags { flags as Required, unchanged_since }),
        Deleted => Deleted,
    };
}

impl Wire<proto::ScriptList> for ScriptList {
    fn to_wire(&self) -> proto::ScriptList {
        let scripts = self.sizes.iter().map(|(name, size)| proto::ListedScript {
            name: name.to_wire(),
            size: *size,
            failure: self.failures.get(name).map(Wire::to_wire),
            id: self.ids.get(name).copied(),
            is_withheld: self.withheld.contains(name),
        });
        proto::ScriptList { scripts: scripts.collect(), active: self.active.to_wire() }
    }

    fn from_wire(wire: proto::ScriptList) -> Result<Self, DecodeError> {
        let mut list = Self { active: Wire::from_wire(wire.active)?, ..Self::default() };
        for script in wire.scripts {
            let name = ScriptName::from_wire(script.name)?;
            if let Some(id) = script.id {
                list.ids.insert(name.clone(), id);
            }
            if let Some(failure) = script.failure {
                list.failures.insert(name.clone(), Wire::from_wire(failure)?);
            }
            if script.is_withheld {
                list.withheld.insert(name.clone());
            }
            list.sizes.insert(name, script.size);
        }
        Ok(list)
    }
}
