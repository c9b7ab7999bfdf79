//! COMPRESS (RFC 4978).

use imap_wire::response::ResponseCode;
use imap_wire::types::Atom;

use crate::completion::{CommandResult, Completion};
use crate::connection::{Connection, Upgrade};

pub(super) fn compress(connection: &mut Connection, algorithm: &Atom) -> CommandResult {
    if !algorithm.is("DEFLATE") {
        return Ok(Completion::bad("Only DEFLATE is supported"));
    }
    if connection.session.compressed {
        return Ok(Completion::no(ResponseCode::CompressionActive, "Compressed already"));
    }
    connection.upgrade = Some(Upgrade::Deflate);
    Ok(Completion::ok("Compression begins"))
}
