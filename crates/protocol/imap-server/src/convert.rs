//! Conversions between wire and model types. Both are validated on construction, so few conversions can fail.

use std::num::NonZeroU32;

use imap_wire::command::StoreAction;
use imap_wire::response::NumberRange;
use imap_wire::response::ResponseCode;
use imap_wire::types as wire;
use imap_wire::types::{DateTime, Flag, FlagRef, SequenceNumber, SequenceSet, SequenceSetBuilder};
use mailstore::flags::{FlagBits, FlagOperation, Keyword, NamedFlags, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, ThreadId};
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;
use mailstore::search::{SortCriterion, SortKey, ThreadAlgorithm};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{MailboxId, ModSeq, Rejection, Uid, UidSet, UidValidity};

use crate::completion::{Completion, Failure};
use sasl::Mechanism;

use crate::account_handle::AccountHandle;

/// Converts a mailbox name; the model normalizes more than the wire type does.
pub(crate) fn mailbox_name(name: &wire::MailboxName, style: &NameStyle) -> Result<MailboxName, Failure> {
    let Some(name) = style.parse(name.as_str()) else {
        let text = format!("The mailbox name is reserved or lacks the prefix {}", style.prefix());
        return Err(Completion::no(ResponseCode::NonExistent, text).into());
    };
    Ok(name.map_err(Rejection::Name)?)
}

pub(crate) fn number(uid: Uid) -> NonZeroU32 {
    NonZeroU32::new(uid.get()).unwrap_or(NonZeroU32::MIN)
}

pub(crate) fn wire_uid(uid: Uid) -> wire::Uid {
    wire::Uid(number(uid))
}

pub(crate) fn wire_uid_validity(validity: UidValidity) -> wire::UidValidity {
    wire::UidValidity(NonZeroU32::new(validity.get()).unwrap_or(NonZeroU32::MIN))
}

pub(crate) fn wire_modseq(modseq: ModSeq) -> wire::ModSeq {
    wire::ModSeq::new(modseq.0).unwrap_or(wire::ModSeq::MAX)
}

pub(crate) fn modseq(modseq: wire::ModSeq) -> ModSeq {
    ModSeq(modseq.get())
}

/// Returns a sequence number for a response, `None` for zero.
pub(crate) fn wire_seq(number: u32) -> Option<wire::SeqNum> {
    NonZeroU32::new(number).map(wire::SeqNum)
}

/// Lists a set's ranges for a response.
pub(crate) fn wire_ranges(uids: &UidSet) -> impl Iterator<Item = NumberRange> {
    uids.ranges().map(|(first, last)| number(first)..=number(last))
}

/// Returns the UIDs that a set names when `largest` is the largest in use.
pub(crate) fn uid_set(set: &SequenceSet, largest: Option<Uid>) -> UidSet {
    let mut uids = UidSet::new();
    for range in set.resolve(largest.map(number)) {
        if let (Some(first), Some(last)) = (Uid::new(*range.start()), Uid::new(*range.end())) {
            uids.insert_range(first, last);
        }
    }
    uids
}

/// Converts UIDs to a command's sequence set.
pub(crate) fn sequence_set(uids: &UidSet) -> SequenceSet {
    let mut set = SequenceSetBuilder::default();
    for (first, last) in uids.ranges() {
        set.push(SequenceNumber::Number(number(first)), SequenceNumber::Number(number(last)));
    }
    set.finish()
}

/// Converts a date for the wire. Dates outside the years that the grammar can express become the epoch.
pub(crate) fn wire_date(date: InternalDate) -> Option<DateTime> {
    DateTime::from_unix_seconds(date.seconds, date.zone_minutes).or_else(|| DateTime::from_unix_seconds(0, 0))
}

/// Converts a timestamp for the wire, in UTC.
pub(crate) fn wire_time(time: Timestamp) -> Option<DateTime> {
    wire_date(internal_date(None, time))
}

pub(crate) fn internal_date(date: Option<DateTime>, now: Timestamp) -> InternalDate {
    match date {
        Some(date) => InternalDate { seconds: date.unix_seconds(), zone_minutes: date.zone_minutes() },
        None => InternalDate { seconds: i64::try_from(now.seconds()).unwrap_or(i64::MAX), zone_minutes: 0 },
    }
}

pub(crate) fn named_flags(flags: &[Flag]) -> NamedFlags {
    let mut named = NamedFlags::default();
    for flag in flags {
        match system_flag(flag) {
            Ok(flag) => named.system = named.system.with(FlagBits::system(flag)),
            Err(keyword) => {
                let keyword = Keyword::new(keyword.as_str());
                let new = keyword.filter(|keyword| !named.keywords.contains(keyword));
                named.keywords.extend(new);
            }
        }
    }
    named
}

/// Returns the corresponding system flag, or the keyword as the error.
pub(crate) fn system_flag(flag: &Flag) -> Result<SystemFlag, &wire::Keyword> {
    match flag {
        Flag::Answered => Ok(SystemFlag::Answered),
        Flag::Flagged => Ok(SystemFlag::Flagged),
        Flag::Deleted => Ok(SystemFlag::Deleted),
        Flag::Seen => Ok(SystemFlag::Seen),
        Flag::Draft => Ok(SystemFlag::Draft),
        Flag::Keyword(keyword) => Err(keyword),
    }
}

pub(crate) fn wire_system_flag<'a>(flag: SystemFlag) -> FlagRef<'a> {
    match flag {
        SystemFlag::Answered => FlagRef::Answered,
        SystemFlag::Flagged => FlagRef::Flagged,
        SystemFlag::Deleted => FlagRef::Deleted,
        SystemFlag::Seen => FlagRef::Seen,
        SystemFlag::Draft => FlagRef::Draft,
    }
}

pub(crate) fn flag_operation(action: StoreAction) -> FlagOperation {
    match action {
        StoreAction::Replace => FlagOperation::Replace,
        StoreAction::Add => FlagOperation::Add,
        StoreAction::Remove => FlagOperation::Remove,
    }
}

const SPECIAL_USES: [(wire::SpecialUse, SpecialUse); 8] = [
    (wire::SpecialUse::All, SpecialUse::ALL),
    (wire::SpecialUse::Archive, SpecialUse::ARCHIVE),
    (wire::SpecialUse::Drafts, SpecialUse::DRAFTS),
    (wire::SpecialUse::Flagged, SpecialUse::FLAGGED),
    (wire::SpecialUse::Junk, SpecialUse::JUNK),
    (wire::SpecialUse::Sent, SpecialUse::SENT),
    (wire::SpecialUse::Trash, SpecialUse::TRASH),
    (wire::SpecialUse::Important, SpecialUse::IMPORTANT),
];

pub(crate) fn special_use(uses: &[wire::SpecialUse]) -> SpecialUse {
    let known = SPECIAL_USES.iter().filter(|(wire, _)| uses.contains(wire));
    known.fold(SpecialUse::NONE, |all, (_, one)| SpecialUse(all.0 | one.0))
}

pub(crate) fn wire_special_uses(uses: SpecialUse) -> impl Iterator<Item = wire::SpecialUse> {
    SPECIAL_USES.iter().filter(move |(_, one)| uses.contains(*one)).map(|(wire, _)| *wire)
}

/// Returns the MAILBOXID (RFC 8474 §4), unique among all that a client can see: mailboxes of different accounts can
/// have the same number.
pub(crate) fn mailbox_id(store: &AccountHandle, mailbox: MailboxId) -> String {
    if store.is_own() { mailbox.object_id() } else { format!("{}-{}", mailbox.object_id(), store.account()) }
}

pub(crate) fn sort_criterion(criterion: &wire::SortCriterion) -> SortCriterion {
    let key = match criterion.key {
        wire::SortKey::Arrival => SortKey::Arrival,
        wire::SortKey::Cc => SortKey::Cc,
        wire::SortKey::Date => SortKey::Date,
        wire::SortKey::DisplayFrom => SortKey::DisplayFrom,
        wire::SortKey::DisplayTo => SortKey::DisplayTo,
        wire::SortKey::From => SortKey::From,
        wire::SortKey::Relevancy => SortKey::Relevancy,
        wire::SortKey::Size => SortKey::Size,
        wire::SortKey::Subject => SortKey::Subject,
        wire::SortKey::To => SortKey::To,
    };
    SortCriterion { key, reverse: criterion.reverse }
}

pub(crate) fn thread_algorithm(algorithm: wire::ThreadAlgorithm) -> ThreadAlgorithm {
    match algorithm {
        wire::ThreadAlgorithm::OrderedSubject => ThreadAlgorithm::OrderedSubject,
        wire::ThreadAlgorithm::References => ThreadAlgorithm::References,
        wire::ThreadAlgorithm::Refs => ThreadAlgorithm::Refs,
    }
}

pub(crate) fn sasl_mechanism(mechanism: Mechanism) -> wire::SaslMechanism {
    match mechanism {
        Mechanism::Plain => wire::SaslMechanism::Plain,
        Mechanism::Login => wire::SaslMechanism::Login,
        Mechanism::ScramSha256 => wire::SaslMechanism::ScramSha256,
        Mechanism::ScramSha256Plus => wire::SaslMechanism::ScramSha256Plus,
        Mechanism::OAuthBearer => wire::SaslMechanism::OAuthBearer,
        Mechanism::XOAuth2 => wire::SaslMechanism::XOAuth2,
        Mechanism::External => wire::SaslMechanism::External,
    }
}

/// Returns EMAILID (RFC 8474 §5.1).
pub(crate) fn email_id(id: EmailId) -> String {
    object_id('M', id.0)
}

/// Returns THREADID (RFC 8474 §5.2).
pub(crate) fn thread_id(id: ThreadId) -> String {
    object_id('T', id.0)
}

/// Formats an object id, with a prefix letter that identifies its kind (RFC 8474 §5.2).
fn object_id(kind: char, id: [u8; 12]) -> String {
    let mut text = String::with_capacity(25);
    text.push(kind);
    for byte in id {
        for nibble in [byte >> 4, byte & 15] {
            text.extend(char::from_digit(u32::from(nibble), 16));
        }
    }
    text
}

/// Parses an EMAILID written by [`email_id`].
pub(crate) fn parse_email_id(text: &str) -> Option<EmailId> {
    parse_object_id('M', text).map(EmailId)
}

/// Parses a THREADID written by [`thread_id`].
pub(crate) fn parse_thread_id(text: &str) -> Option<ThreadId> {
    parse_object_id('T', text).map(ThreadId)
}

fn parse_object_id(kind: char, text: &str) -> Option<[u8; 12]> {
    hex::FromHex::from_hex(text.strip_prefix(kind)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 8474 §7: `objectid = 1*255(ALPHA / DIGIT / "_" / "-")`
    #[test]
    fn object_ids_round_trip() {
        let id = EmailId([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0xab, 0xff]);
        assert_eq!(email_id(id), "M00010203040506070809abff");
        assert_eq!(parse_email_id(&email_id(id)), Some(id));
        assert_eq!(parse_thread_id(&thread_id(ThreadId(id.0))), Some(ThreadId(id.0)));
        assert_eq!(parse_thread_id(&email_id(id)), None);
        assert_eq!(parse_email_id("M00"), None);
        assert_eq!(parse_email_id("Mé0010203040506070809abf"), None);
    }

    /// A name that only the parser or only the model accepts could be listed but not selected.
    #[test]
    fn wire_and_model_accept_same_names() {
        let separators = ["a\u{2028}b", "a\u{2029}b", "a\u{85}b", "a\u{7f}b", "a\tb"];
        let refused = ["", "/", "a//b", "/a", "~a", "a/./b", "..", &"x".repeat(1001)];
        for text in separators.into_iter().chain(refused) {
            assert!(wire::MailboxName::new(text).is_err(), "{text:?}");
            assert!(MailboxName::parse(text).is_err(), "{text:?}");
        }
        let directions = ["\u{200e}", "\u{200f}", "\u{200b}", "\u{202e}", "\u{2066}", "\u{feff}", "\u{fffb}"];
        for text in ["%", "*", "50% off", "a~", "...", "a&b", "\"\\"].into_iter().chain(directions) {
            let name = wire::MailboxName::new(text).unwrap();
            assert_eq!(mailbox_name(&name, &NameStyle::default()).ok().unwrap().as_str(), text);
        }
    }

    #[test]
    fn special_uses_round_trip() {
        let all: Vec<_> = wire_special_uses(SpecialUse(255)).collect();
        assert_eq!(all.len(), 8);
        assert_eq!(special_use(&all), SpecialUse(255));
    }

    #[test]
    fn keywords_are_deduplicated_ignoring_case() {
        let keyword = |text: &[u8]| Flag::Keyword(wire::Keyword::new(text).unwrap());
        let named = named_flags(&[keyword(b"a"), Flag::Seen, keyword(b"A")]);
        assert_eq!(named.keywords.len(), 1);
        assert!(named.system.has(SystemFlag::Seen));
    }
}
