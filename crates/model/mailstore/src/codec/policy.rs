//! The policy of an entry.

use super::field;
use super::field::{all, each, name, special_use};
use super::proto;
use super::table::messages;
use crate::annotation::EntryName;
use crate::error::DecodeError;
use crate::ids::{MailboxId, ModSeq};
use crate::policy::{ClockTrust, Condition, EntryPolicy, Guard, Origin};
use crate::threading::Lineage;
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
            has_full_history: policy.has_full_history,
            keeps_unusual_logins: policy.keeps_unusual_logins,
            events: policy.events.0,
            is_clock_doubted: policy.clock.map(|clock| clock == ClockTrust::Doubted),
            expected_modseq: policy.guard.modseq.map(|modseq| modseq.0),
            conditions: all(&policy.guard.conditions),
            lineages: all(&policy.lineages),
            history_seconds: policy.history.map(|retention| retention.as_secs()),
            attribution: policy.attribution.as_deref().cloned(),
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
            origin: policy.is_from_user.map(
                |is_from_user| {
                    if is_from_user { Origin::User } else { Origin::System }
                },
            ),
            has_wide_limits: policy.has_wide_limits,
            records_release: policy.records_release,
            has_complete_events: policy.has_complete_events,
            has_full_history: policy.has_full_history,
            keeps_unusual_logins: policy.keeps_unusual_logins,
            events: EventKinds(policy.events),
            lineages: each(policy.lineages)?,
            history: policy.history_seconds.map(std::time::Duration::from_secs),
            attribution: policy.attribution.map(Box::new),
            clock: policy
                .is_clock_doubted
                .map(|is_doubted| if is_doubted { ClockTrust::Doubted } else { ClockTrust::Trusted }),
            guard: Guard { modseq: policy.expected_modseq.map(ModSeq), conditions: each(policy.conditions)? },
        })
    }
}

messages! {
    Guard => Guard { modseq, conditions as Repeated };
}

impl From<&Condition> for proto::Condition {
    fn from(condition: &Condition) -> Self {
        use proto::condition::Kind;
        let kind = match condition {
            Condition::Named(name, mailbox) => {
                Kind::Named(proto::MailboxBinding { name: name.as_str().to_owned(), mailbox: mailbox.0 })
            }
            Condition::Childless(name) => Kind::Childless(name.as_str().to_owned()),
            Condition::Empty(mailbox) => Kind::Empty(mailbox.0),
            Condition::Annotation(entry, value) => Kind::Annotation(proto::ExpectedAnnotation {
                entry: entry.as_str().to_owned(),
                value: value.clone(),
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Condition> for Condition {
    type Error = DecodeError;

    fn try_from(condition: proto::Condition) -> Result<Self, DecodeError> {
        use proto::condition::Kind;
        Ok(match condition.kind.ok_or(DecodeError::Unknown("condition"))? {
            Kind::Named(bound) => Self::Named(name(&bound.name)?, MailboxId(bound.mailbox)),
            Kind::Childless(text) => Self::Childless(name(&text)?),
            Kind::Empty(mailbox) => Self::Empty(MailboxId(mailbox)),
            Kind::Annotation(expected) => {
                let entry = EntryName::parse(&expected.entry).ok_or(DecodeError::Invalid("entry name"))?;
                Self::Annotation(entry, expected.value)
            }
        })
    }
}

impl From<&Lineage> for proto::Lineage {
    fn from(lineage: &Lineage) -> Self {
        Self {
            email_id: field::bytes_of(&lineage.email.0),
            thread: field::bytes_of(&lineage.thread.0),
            own: lineage.own.map(|id| field::bytes_of(&id.0)),
            topic: lineage.topic.map(|id| field::bytes_of(&id.0)),
            ancestors: lineage.ancestors.iter().map(|id| field::bytes_of(&id.0)).collect(),
        }
    }
}

impl TryFrom<proto::Lineage> for Lineage {
    type Error = DecodeError;

    fn try_from(wire: proto::Lineage) -> Result<Self, DecodeError> {
        Ok(Self {
            email: field::email_id(&wire.email_id)?,
            thread: field::thread_id(&wire.thread)?,
            own: wire.own.as_deref().map(field::thread_id).transpose()?,
            topic: wire.topic.as_deref().map(field::thread_id).transpose()?,
            ancestors: wire.ancestors.iter().map(|id| field::thread_id(id)).collect::<Result<_, _>>()?,
        })
    }
}
