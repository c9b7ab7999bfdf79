//! Identifiers, names and other values that many messages hold.
//!
//! Only the canonical form of a name is accepted, because replicas must agree on the bytes of an entry.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto_convert::{Format, formats, messages, scalars};

use super::{OrDefault, Wire, proto};
use crate::account::Credentials;
use crate::address::Address;
use crate::annotation::EntryName;
use crate::backend::BackendServer;
use crate::body_key::BodyKeyNumber;
use crate::border::AccountMarks;
use crate::domain::{DomainId, DomainName};
use crate::emails::State;
use crate::error::DecodeError;
use crate::flags::{FlagBits, Keyword, NamedFlags};
use crate::ids::{AccountId, BlobId, GroupId, MailboxId, ModSeq, SessionId, Slot, Uid, UidValidity};
use crate::imapsieve_event::ImapSieveEventNumber;
use crate::import::tracked::SourceId;
use crate::login::{AppPasswordNumber, Protocols};
use crate::mailbox::SpecialUse;
use crate::message::{EmailId, ThreadId};
use crate::name::MailboxName;
use crate::offload::{PackId, PackKey};
use crate::outgoing::OutgoingNumber;
use crate::ports::MessageKey;
use crate::script::{ScriptName, TrackingKey};
use crate::slots::MoveId;
use crate::support::{Attribution, Inventory, RecipientReport, SubmissionChange, SubmissionLabel};
use crate::time::{InternalDate, Timestamp};
use crate::transfer::TransferNumber;
use crate::uid_set::UidSet;
use crate::urlauth::AccessKey;
use crate::webhook::{EventKinds, EventNumber};

const SYSTEM_FLAGS: u128 = 0xff;

/// Decodes a field that must be present.
pub fn required<T: Wire<P>, P>(wire: Option<P>, field: &'static str) -> Result<T, DecodeError> {
    T::from_wire(wire.ok_or(DecodeError::Missing(field))?)
}

/// An array of bytes, whose length is checked.
pub struct Fixed;

impl<const N: usize> Format<[u8; N], Bytes> for Fixed {
    fn encode(array: &[u8; N]) -> Bytes {
        Bytes::copy_from_slice(array)
    }

    fn decode(wire: Bytes, field: &'static str) -> Result<[u8; N], DecodeError> {
        wire[..].try_into().map_err(|_| DecodeError::Invalid(field))
    }
}

/// A message that is omitted while it has its default value.
pub struct NoneIfDefault;

impl<T: Wire<P> + Default + PartialEq, P> Format<T, Option<P>> for NoneIfDefault {
    fn encode(value: &T) -> Option<P> {
        (*value != T::default()).then(|| value.to_wire())
    }

    fn decode(wire: Option<P>, field: &'static str) -> Result<T, DecodeError> {
        <OrDefault>::decode(wire, field)
    }
}

formats! {
    /// A number from 0 to 100.
    pub Percent: u8 => u32, |percent| u32::from(*percent),
        |wire| u8::try_from(wire).ok().filter(|percent| *percent <= 100).ok_or(DecodeError::Invalid("percent"));
    pub(super) Milliseconds: Duration => u64, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX),
        |wire| Ok(Duration::from_millis(wire));
    pub(super) Seconds: Duration => u64, |time| time.as_secs(), |wire| Ok(Duration::from_secs(wire));
    /// A small number in a wider field.
    pub(super) Short: u16 => u32, |number| u32::from(*number), |wire, field| narrow(wire, field);
    ZoneMinutes: i16 => i32, |minutes| i32::from(*minutes), |wire, field| narrow(wire, field);
    /// The flags that are not keywords.
    SystemFlags: FlagBits => u32, |flags| u32::try_from(flags.0 & SYSTEM_FLAGS).unwrap_or_default(), |wire| {
        (u128::from(wire) & !SYSTEM_FLAGS == 0).ok_or(DecodeError::Unknown("system flag"))?;
        Ok(FlagBits(wire.into()))
    };
}

scalars! {
    bool, i32, i64, u32, u64 => Self, |value| *value, |wire| Ok(wire);
    Bytes, String => Self, |value| value.clone(), |wire| Ok(wire);
    Attribution, Inventory, RecipientReport, SubmissionChange, SubmissionLabel => Self, |value| value.clone(), |wire| Ok(wire);
    Arc<str>, Arc<String> => String, |text| text.to_string(), |wire| Ok(wire.into());
    u128 => Bytes, |number| Fixed::encode(&number.to_be_bytes()), |wire| Fixed::decode(wire, "128-bit number").map(Self::from_be_bytes);

    AccountMarks, AppPasswordNumber, BodyKeyNumber, EventKinds, GroupId, MailboxId => u32, |number| number.0, |wire| Ok(Self(wire));
    EventNumber, ImapSieveEventNumber, ModSeq, MoveId, OutgoingNumber, State, Timestamp, TransferNumber => u64,
        |number| number.0, |wire| Ok(Self(wire));
    Uid => u32, |uid| uid.get(), |wire| Self::new(wire).ok_or(DecodeError::Invalid("uid"));
    UidValidity => u32, |validity| validity.get(), |wire| Self::new(wire).ok_or(DecodeError::Invalid("uid_validity"));
    Protocols => u32, |protocols| protocols.bits().into(), |wire| narrow(wire, "protocols").map(Self::from_bits);
    Slot => u32, |slot| slot.0.into(), |wire| narrow(wire, "slot").map(Self);
    SpecialUse => u32, |uses| uses.0.into(), |wire| narrow(wire, "special_use").map(Self);

    Credentials => Bytes, |credentials| credentials.0.clone(), |wire| Ok(Self(wire));
    AccessKey => Bytes, |key| Fixed::encode(&key.0), |wire| Fixed::decode(wire, "access key").map(Self);
    AccountId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "account").map(Self);
    BlobId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "blob").map(Self);
    DomainId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "domain").map(Self);
    EmailId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "email_id").map(Self);
    MessageKey => Bytes, |key| Fixed::encode(&key.0), |wire| Fixed::decode(wire, "message key").map(Self);
    PackId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "pack id").map(Self);
    PackKey => Bytes, |key| Fixed::encode(&key.0), |wire| Fixed::decode(wire, "pack key").map(Self);
    SessionId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "session").map(Self);
    SourceId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "source id").map(Self);
    ThreadId => Bytes, |id| Fixed::encode(&id.0), |wire| Fixed::decode(wire, "thread_id").map(Self);
    TrackingKey => Bytes, |key| Fixed::encode(&key.0), |wire| Fixed::decode(wire, "tracking key").map(Self);

    Address => String, |name| name.as_str().into(), |wire| canonical(&wire, Self::parse, Self::as_str, "address");
    BackendServer => String, |name| name.as_str().into(), |wire| canonical(&wire, Self::parse, Self::as_str, "server");
    DomainName => String, |name| name.as_str().into(), |wire| canonical(&wire, Self::parse, Self::as_str, "domain");
    EntryName => String, |name| name.as_str().into(), |wire| canonical(&wire, Self::parse, Self::as_str, "entry");
    ScriptName => String, |name| name.as_str().into(), |wire| canonical(&wire, Self::parse, Self::as_str, "script name");
    MailboxName => String, |name| name.as_str().into(),
        |wire| canonical(&wire, |text| Self::parse(text).ok(), Self::as_str, "mailbox name");
    Keyword => String, |word| word.as_str().into(), |wire| Self::new(&wire).ok_or(DecodeError::Invalid("keyword"));
}

messages! {
    NamedFlags => NamedFlags { system as SystemFlags, keywords };
    InternalDate => InternalDate { seconds, zone_minutes as ZoneMinutes };
}

pub(super) fn narrow<T: TryFrom<P>, P>(number: P, field: &'static str) -> Result<T, DecodeError> {
    T::try_from(number).map_err(|_| DecodeError::Invalid(field))
}

/// Parses a name that parsing must leave unchanged.
fn canonical<T>(
    text: &str,
    parse: fn(&str) -> Option<T>,
    as_str: fn(&T) -> &str,
    field: &'static str,
) -> Result<T, DecodeError> {
    parse(text).filter(|name| as_str(name) == text).ok_or(DecodeError::Invalid(field))
}

/// Returns the low and the high half of the bits.
pub(super) fn split_flags(flags: FlagBits) -> (u64, u64) {
    let half = |bits: u128| u64::try_from(bits & u128::from(u64::MAX)).unwrap_or_default();
    (half(flags.0), half(flags.0 >> 64))
}

pub(super) fn join_flags(low: u64, high: u64) -> FlagBits {
    FlagBits(u128::from(high) << 64 | u128::from(low))
}

impl Wire<proto::UidSet> for UidSet {
    fn to_wire(&self) -> proto::UidSet {
        let mut deltas = Vec::with_capacity(2 * self.ranges().len());
        let mut end = 0;
        for (first, last) in self.ranges() {
            deltas.push(first.get() - end);
            deltas.push(last.get() - first.get());
            end = last.get();
        }
        proto::UidSet { deltas }
    }

    fn from_wire(set: proto::UidSet) -> Result<Self, DecodeError> {
        const INVALID: DecodeError = DecodeError::Invalid("uid set");
        let mut result = UidSet::new();
        let mut end = 0_u32;
        let (pairs, []) = set.deltas.as_chunks() else {
            return Err(INVALID);
        };
        for &[gap, span] in pairs {
            // A gap of 1 would be adjacent to the previous range; each set has one canonical encoding.
            if gap == 0 || (gap == 1 && end != 0) {
                return Err(INVALID);
            }
            let first = end.checked_add(gap).and_then(Uid::new).ok_or(INVALID)?;
            let last = first.get().checked_add(span).and_then(Uid::new).ok_or(INVALID)?;
            result.insert_range(first, last);
            end = last.get();
        }
        Ok(result)
    }
}
