//! The policy of an entry.

use super::field::{name, special_use};
use super::proto;
use crate::error::DecodeError;
use crate::policy::{EntryPolicy, Origin};
use crate::webhook::EventKinds;

impl From<&EntryPolicy> for proto::EntryPolicy {
    fn from(policy: &EntryPolicy) -> Self {
        let names = policy.special_names.iter().map(|(name, uses)| proto::NewMailbox {
            name: name.as_str().to_owned(),
            special_use: u32::from(uses.0),
        });
        Self {
            special_names: names.collect(),
            is_from_user: policy.origin.map(|origin| origin == Origin::User),
            has_wide_limits: policy.has_wide_limits,
            records_release: policy.records_release,
            has_complete_events: policy.has_complete_events,
            events: policy.events.0,
            expected_modseq: policy.expected_modseq.map(|modseq| modseq.0),
        }
    }
}

impl TryFrom<proto::EntryPolicy> for EntryPolicy {
    type Error = DecodeError;

    fn try_from(policy: proto::EntryPolicy) -> Result<Self, DecodeError> {
        let names = policy.special_names.iter();
        let names = names.map(|bound| Ok((name(&bound.name)?, special_use(bound.special_use)?)));
        Ok(Self {
            special_names: names.collect::<Result<_, DecodeError>>()?,
            origin: policy.is_from_user.map(|is_from_user| match is_from_user {
                true => Origin::User,
                false => Origin::System,
            }),
            has_wide_limits: policy.has_wide_limits,
            records_release: policy.records_release,
            has_complete_events: policy.has_complete_events,
            events: EventKinds(policy.events),
            expected_modseq: policy.expected_modseq.map(crate::ids::ModSeq),
        })
    }
}
