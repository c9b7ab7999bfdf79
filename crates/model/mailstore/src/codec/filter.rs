//! FILTER requests and results.

use std::time::Duration;

use super::field::{all, each, optional_uid, required};
use super::proto;
use super::script::script_name;
use super::table::messages;
use crate::error::DecodeError;
use crate::filter::{FilterProgram, FilterResult, FilterSelection, FilteredMessage};
use crate::ids::{MailboxId, Uid};

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl From<&FilterProgram> for proto::FilterProgram {
    fn from(program: &FilterProgram) -> Self {
        use proto::filter_program::Filter as Kind;
        Self {
            filter: Some(match &program.filter {
                FilterSelection::Delivery => Kind::Delivery(proto::Unit {}),
                FilterSelection::Personal(name) => Kind::Personal(name.as_str().to_owned()),
                FilterSelection::Global(name) => Kind::Global(name.as_str().to_owned()),
                FilterSelection::Script(script) => Kind::Script(script.clone()),
            }),
            mailbox: program.mailbox.0,
            uids: Some((&program.uids).into()),
            spent: milliseconds(program.spent),
        }
    }
}

impl TryFrom<proto::FilterProgram> for FilterProgram {
    type Error = DecodeError;

    fn try_from(program: proto::FilterProgram) -> Result<Self, DecodeError> {
        use proto::filter_program::Filter as Kind;
        Ok(Self {
            filter: match program.filter.ok_or(DecodeError::Unknown("filter"))? {
                Kind::Delivery(_) => FilterSelection::Delivery,
                Kind::Personal(name) => FilterSelection::Personal(script_name(&name)?),
                Kind::Global(name) => FilterSelection::Global(script_name(&name)?),
                Kind::Script(script) => FilterSelection::Script(script),
            },
            mailbox: MailboxId(program.mailbox),
            uids: required(program.uids, "uids")?,
            spent: Duration::from_millis(program.spent),
        })
    }
}

impl From<&FilterResult> for proto::FilterResult {
    fn from(result: &FilterResult) -> Self {
        Self {
            flaws: result.diagnostics.clone(),
            filtered: all(&result.filtered),
            stopped_at: result.stopped_at.map(Uid::get),
            spent: milliseconds(result.spent),
        }
    }
}

impl TryFrom<proto::FilterResult> for FilterResult {
    type Error = DecodeError;

    fn try_from(result: proto::FilterResult) -> Result<Self, DecodeError> {
        Ok(Self {
            diagnostics: result.flaws,
            filtered: each(result.filtered)?,
            stopped_at: optional_uid(result.stopped_at)?,
            spent: Duration::from_millis(result.spent),
        })
    }
}

messages! {
    FilteredMessage => FilteredMessage { uid, fault };
}
