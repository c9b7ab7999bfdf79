//! Rows of pending IMAPSIEVE events.

use bytes::Bytes;

use super::row::{read, write};
use mailstore::codec::{self, proto, required};
use mailstore::error::DecodeError;
use mailstore::flags::FlagBits;
use mailstore::ids::MailboxId;
use mailstore::imapsieve_event::{ImapSieveCause, ImapSieveEvent, ImapSieveEventNumber};

pub(crate) fn encode(imapsieve_event: &ImapSieveEvent) -> Bytes {
    use proto::occasion_row::Cause as Kind;
    write(&proto::OccasionRow {
        number: imapsieve_event.number.0,
        mailbox: imapsieve_event.mailbox.0,
        uids: Some((&imapsieve_event.uids).into()),
        user: imapsieve_event.user.map(|user| codec::field::bytes_of(&user.0)),
        cause: Some(match imapsieve_event.cause {
            ImapSieveCause::Append => Kind::Append(proto::Unit {}),
            ImapSieveCause::Copy => Kind::Copy(proto::Unit {}),
            ImapSieveCause::Flags(flags) => Kind::Flags(codec::field::bytes_of(&flags.0.to_be_bytes())),
        }),
    })
}

pub(crate) fn decode(bytes: &Bytes) -> Result<ImapSieveEvent, DecodeError> {
    use proto::occasion_row::Cause as Kind;
    let row: proto::OccasionRow = read(bytes)?;
    Ok(ImapSieveEvent {
        number: ImapSieveEventNumber(row.number),
        mailbox: MailboxId(row.mailbox),
        uids: required(row.uids, "uids")?,
        user: row.user.as_deref().map(codec::field::account_id).transpose()?,
        cause: match row.cause.ok_or(DecodeError::Unknown("cause"))? {
            Kind::Append(_) => ImapSieveCause::Append,
            Kind::Copy(_) => ImapSieveCause::Copy,
            Kind::Flags(bits) => {
                ImapSieveCause::Flags(FlagBits(u128::from_be_bytes(codec::field::fixed(&bits, "flags")?)))
            }
        },
    })
}
