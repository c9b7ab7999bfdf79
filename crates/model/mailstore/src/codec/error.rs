//! Errors on the wire.
//!
//! A cause travels as a code with values, and as a text. Version 0.6.0 knows only the texts: it sends nothing else, and recognises
//! some causes by them. It also has one kind, `limit`, for all errors that routers must not retry.

use super::proto::store_error::Kind;
use super::{Wire, proto};
use crate::GroupId;
use crate::error::{DecodeError, Outage, ReachedLimit, Reason, Refusal, Rejection, SourceOutage, StoreError};

/// Maximum length of a text or value from a peer, in characters.
const CAUSE_CHARS_MAX: usize = 512;
/// Version 0.6.0 expects an ambiguous address as an internal error with this prefix.
const AMBIGUOUS_ADDRESS: &str = "ambiguous address: ";
/// The codes of the outages that version 0.6.0 recognises by other texts than today's, with those texts.
const FORMER_TEXTS: &[(&str, &str)] = &[
    ("no_backups", "`backup.place` names no place for backups"),
    ("no_such_cluster", "no cluster of that id has saved there; `facteur backup list` names those that have"),
];

/// Returns the code of a rejection: its name in `reply.proto`, unless that uses a former term.
pub(crate) fn rejection_code(rejection: &Rejection) -> String {
    let name = match rejection {
        Rejection::DecisionConflict => "decision_conflict",
        Rejection::ImapSieveQueueFull => "imapsieve_queue_full",
        Rejection::MessagesInTransfer => "messages_in_transfer",
        Rejection::TransferQueueFull => "transfer_queue_full",
        _ => proto::Rejection::try_from(Wire::<i32>::to_wire(rejection)).unwrap_or_default().as_str_name(),
    };
    name.trim_prefix("REJECTION_").to_ascii_lowercase()
}

impl Wire<proto::StoreError> for StoreError {
    fn to_wire(&self) -> proto::StoreError {
        let unit = proto::Unit {};
        let kind = match self {
            StoreError::Rejected(rejection) => Kind::Rejected(rejection.to_wire()),
            StoreError::Unauthorized => Kind::Unauthorized(unit),
            StoreError::Unavailable(outage) => Kind::Unavailable(outage_text(outage)),
            StoreError::NotLeader { hint } => Kind::NotLeader(proto::NotLeader { hint: hint.clone() }),
            StoreError::WrongGroup { epoch, group } => {
                Kind::WrongGroup(proto::SlotReleased { epoch: *epoch, to: group.map(|group| group.0) })
            }
            StoreError::Overloaded => Kind::Overloaded(unit),
            StoreError::NoSpace => Kind::NoSpace(unit),
            StoreError::OutcomeUnknown => Kind::OutcomeUnknown(unit),
            StoreError::ContentUnavailable => Kind::ContentUnavailable(unit),
            StoreError::OffloadUnavailable => Kind::OffloadUnavailable(unit),
            StoreError::Refused(Refusal::AmbiguousAddress { detail }) => {
                Kind::Internal(format!("{AMBIGUOUS_ADDRESS}{detail}"))
            }
            StoreError::Refused(refusal) => Kind::Limit(refusal.to_string()),
            StoreError::Limit(limit) => Kind::Limit(limit.to_string()),
            StoreError::SourceUnavailable(outage) => Kind::Limit(outage.to_string()),
            StoreError::Internal(text) => Kind::Internal(text.clone()),
        };
        if !matches!(kind, Kind::Unavailable(_) | Kind::Limit(_)) {
            return proto::StoreError { kind: Some(kind), ..proto::StoreError::default() };
        }
        let Reason { code, values } = self.reason();
        proto::StoreError { kind: Some(kind), code, values }
    }

    fn from_wire(error: proto::StoreError) -> Result<Self, DecodeError> {
        let sent =
            Reason { code: error.code, values: error.values.iter().map(|value| printable(value)).collect() };
        Ok(match error.kind.ok_or(DecodeError::Unknown("error"))? {
            Kind::Rejected(number) => StoreError::Rejected(Wire::from_wire(number)?),
            Kind::Unauthorized(_) => StoreError::Unauthorized,
            Kind::Unavailable(text) => {
                let text = printable(&text);
                let reason = reason_of(sent, &text, &[FORMER_TEXTS, Outage::TEXTS]);
                // A stall that a peer has met says nothing about this process's own upload.
                let outage = Outage::from_reason(&reason).filter(|outage| *outage != Outage::Stalled);
                StoreError::Unavailable(outage.unwrap_or_else(|| text.into()))
            }
            Kind::NotLeader(answer) => StoreError::NotLeader { hint: answer.hint },
            Kind::WrongGroup(answer) => {
                StoreError::WrongGroup { epoch: answer.epoch, group: answer.to.map(GroupId) }
            }
            Kind::Overloaded(_) => StoreError::Overloaded,
            Kind::NoSpace(_) => StoreError::NoSpace,
            Kind::OutcomeUnknown(_) => StoreError::OutcomeUnknown,
            Kind::ContentUnavailable(_) => StoreError::ContentUnavailable,
            Kind::OffloadUnavailable(_) => StoreError::OffloadUnavailable,
            Kind::Limit(text) => {
                let text = printable(&text);
                let reason =
                    reason_of(sent, &text, &[Refusal::TEXTS, ReachedLimit::TEXTS, SourceOutage::TEXTS]);
                Refusal::from_reason(&reason)
                    .map(StoreError::Refused)
                    .or_else(|| ReachedLimit::from_reason(&reason).map(StoreError::Limit))
                    .or_else(|| SourceOutage::from_reason(&reason).map(StoreError::SourceUnavailable))
                    .unwrap_or_else(|| ReachedLimit::Unknown { text: text.into() }.into())
            }
            Kind::Internal(text) => match text.strip_prefix(AMBIGUOUS_ADDRESS) {
                Some(detail) => Refusal::AmbiguousAddress { detail: detail.into() }.into(),
                None => StoreError::Internal(text),
            },
        })
    }
}

fn outage_text(outage: &Outage) -> String {
    let code = outage.reason().code;
    let former = FORMER_TEXTS.iter().find(|(former, _)| *former == code);
    former.map_or_else(|| outage.to_string(), |(_, text)| (*text).to_owned())
}

/// Makes another process's text safe for a log line, a terminal or a protocol response.
fn printable(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(CAUSE_CHARS_MAX).collect()
}

/// Returns the reason that a peer has sent. If that has no code, the text is looked up in these tables of codes and templates.
fn reason_of(sent: Reason, text: &str, tables: &[&[(&str, &str)]]) -> Reason {
    if !sent.code.is_empty() {
        return sent;
    }
    let found = tables.iter().copied().flatten().find_map(|(code, template)| {
        Some(Reason { code: (*code).to_owned(), values: values_in(template, text)? })
    });
    found.unwrap_or(sent)
}

/// Returns the values that make a template into this text. A template without words of its own matches nothing.
fn values_in(template: &str, text: &str) -> Option<Vec<String>> {
    if !template.contains(' ') {
        return None;
    }
    let mut literals =
        template.split('{').map(|part| part.split_once('}').map_or(part, |(_, literal)| literal));
    let mut rest = text.strip_prefix(literals.next()?)?;
    let mut values = Vec::new();
    for literal in literals {
        let (value, after) = if literal.is_empty() { (rest, "") } else { rest.split_once(literal)? };
        values.push(value.to_owned());
        rest = after;
    }
    rest.is_empty().then_some(values)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns each cause that a peer can report, with made-up values.
    fn causes() -> Vec<StoreError> {
        fn all<T: Into<StoreError>>(
            texts: &[(&str, &str)],
            from: fn(&Reason) -> Option<T>,
        ) -> Vec<StoreError> {
            let reasons = texts.iter().map(|(code, template)| Reason {
                code: (*code).to_owned(),
                values: (0..template.matches('{').count()).map(|index| format!("value {index}")).collect(),
            });
            reasons.map(|reason| from(&reason).expect("a known reason").into()).collect()
        }
        [
            all(Refusal::TEXTS, Refusal::from_reason),
            all(ReachedLimit::TEXTS, ReachedLimit::from_reason),
            all(Outage::TEXTS, Outage::from_reason),
            all(SourceOutage::TEXTS, SourceOutage::from_reason),
        ]
        .into_iter()
        .flatten()
        .filter(|error| *error != StoreError::Unavailable(Outage::Stalled))
        .collect()
    }

    fn encode(error: &StoreError) -> proto::StoreError {
        error.to_wire()
    }

    fn decode(error: proto::StoreError) -> Result<StoreError, DecodeError> {
        StoreError::from_wire(error)
    }

    fn without_code(kind: Option<Kind>) -> proto::StoreError {
        proto::StoreError { kind, ..proto::StoreError::default() }
    }

    #[test]
    fn each_cause_has_its_own_code_and_round_trips() {
        let mut codes = BTreeSet::new();
        for error in causes() {
            assert!(codes.insert(error.reason().code), "{error}");
            assert_eq!(decode(encode(&error)), Ok(error));
        }
    }

    #[test]
    fn text_without_a_code_names_its_cause() {
        for error in causes() {
            let expected = match &error {
                StoreError::Limit(
                    ReachedLimit::Spool { setting: text } | ReachedLimit::UnsafeChange { cause: text },
                ) => ReachedLimit::Unknown { text: text.clone() }.into(),
                _ => error.clone(),
            };
            assert_eq!(decode(without_code(encode(&error).kind)), Ok(expected));
        }
    }

    #[test]
    fn stall_of_a_peer_arrives_as_a_plain_outage() {
        assert_eq!(
            decode(encode(&Outage::Stalled.into())),
            Ok(StoreError::unavailable("the storage node stalled"))
        );
    }

    #[test]
    fn unknown_code_keeps_its_text() {
        let sent =
            |kind| proto::StoreError { kind: Some(kind), code: "newer".to_owned(), values: Vec::new() };
        assert_eq!(decode(sent(Kind::Unavailable("away".to_owned()))), Ok(StoreError::unavailable("away")));
        assert_eq!(
            decode(sent(Kind::Limit("full".to_owned()))),
            Ok(ReachedLimit::Unknown { text: "full".into() }.into())
        );
    }

    #[test]
    fn rejection_has_a_code_and_the_values_of_its_text() {
        assert_eq!(Rejection::NoSuchAccount.reason(), Reason::fixed("no_such_account"));
        let too_many = Rejection::Members(crate::members::MembersError::TooMany).reason();
        assert_eq!((too_many.code.as_str(), too_many.values), ("too_many_members", vec!["100".to_owned()]));
    }

    #[test]
    fn errors_that_the_last_release_recognises_by_text_keep_that_text() {
        let limit = |text: &str| Kind::Limit(text.to_owned());
        let outage = |text: &str| Kind::Unavailable(text.to_owned());
        let cases: [(StoreError, Kind); _] = [
            (Outage::ReplicaBehind.into(), outage("the replica is catching up")),
            (Outage::NewVoterBehind.into(), outage("the new voter has not caught up yet")),
            (Outage::QuorumBehind.into(), outage("no quorum of the voters has caught up yet")),
            (Outage::Unreachable.into(), outage("the storage node cannot be reached")),
            (Outage::AccountMoving.into(), outage("the account is being moved")),
            (
                Outage::AccountsAwaited.into(),
                outage("accounts have yet to return from the backup; see `facteur doctor`"),
            ),
            (Outage::NoBackups.into(), outage("`backup.place` names no place for backups")),
            (
                Outage::NoSuchCluster.into(),
                outage("no cluster of that id has saved there; `facteur backup list` names those that have"),
            ),
            (
                ReachedLimit::UploadBudget.into(),
                limit("the account has uploaded too much (`quota.upload_factor`)"),
            ),
            (
                ReachedLimit::ScriptBudget.into(),
                limit("the account's scripts have used too much CPU time (`sieve.cpu_per_hour_max`)"),
            ),
            (ReachedLimit::Offloading.into(), limit("waiting for offloading to free disk space")),
            (SourceOutage::Timeout.into(), limit("identity source timed out")),
            (
                SourceOutage::SharedAddress.into(),
                limit("several users of the identity source share the address"),
            ),
            (
                SourceOutage::IncompleteAlias.into(),
                limit("the identity source does not return all users of the alias"),
            ),
            (
                SourceOutage::OtherOwner.into(),
                limit("the account belongs to another user of the identity source"),
            ),
            (
                Refusal::AmbiguousAddress { detail: "two".into() }.into(),
                Kind::Internal("ambiguous address: two".to_owned()),
            ),
        ];
        for (error, kind) in cases {
            assert_eq!(encode(&error).kind.as_ref(), Some(&kind));
            assert_eq!(decode(without_code(Some(kind))), Ok(error));
        }
    }
}
