//! Rows of the outgoing queue.

use bytes::Bytes;

use super::row::{read, write};
use mailstore::codec::field::required;
use mailstore::codec::{Wire, proto};
use mailstore::error::DecodeError;
use mailstore::outgoing::{Outgoing, OutgoingMail, OutgoingNumber};
use mailstore::time::Timestamp;

pub(crate) fn encode(outgoing: &Outgoing) -> Bytes {
    write(&proto::OutgoingRow {
        number: outgoing.number.0,
        mail: Some(outgoing.mail.to_wire()),
        created: outgoing.created.0,
        attempts: outgoing.attempts,
        due: outgoing.due.0,
        answer: outgoing.last_result.clone(),
    })
}

pub(crate) fn decode(bytes: &Bytes) -> Result<Outgoing, DecodeError> {
    let row: proto::OutgoingRow = read(bytes)?;
    let mail: OutgoingMail = required(row.mail, "mail")?;
    Ok(Outgoing {
        number: OutgoingNumber(row.number),
        created: Timestamp(row.created),
        lifetime_start: mail.earliest(Timestamp(row.created)),
        mail,
        attempts: row.attempts,
        due: Timestamp(row.due),
        last_result: row.answer,
    })
}
