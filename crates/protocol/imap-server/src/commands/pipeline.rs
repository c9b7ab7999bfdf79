//! Pipelined commands that share their storage calls (RFC 9051 §5.5).
//!
//! A command looks at those that have already arrived behind it, and makes its call for the adjacent ones of its kind too. Each is
//! then executed as usual, with its own span and metrics, and finds its part of the answer here. They all use either UIDs or
//! sequence numbers, so the first one sends whatever updates any of them may send.

use imap_wire::command::{Addressing, CommandBody};
use imap_wire::frame::{Event, Frame, Framer};
use imap_wire::parse;

use super::fetch::SharedReads;
use super::store::Outcomes;
use super::{parse_and_execute, refusal};
use crate::completion::Disconnect;
use crate::connection::client::Input;
use crate::connection::{Connection, limits};

/// What the storage has answered ahead for the next commands. It lasts only while [`execute`] runs them, so nothing else comes
/// between them, and no command that arrives later gets an old answer.
#[derive(Default)]
pub(crate) struct Pipeline {
    pub(super) reads: Option<Box<SharedReads>>,
    pub(super) stores: Option<Box<Outcomes>>,
}

/// Executes a command, and those that it has shared its storage calls with.
pub(super) async fn execute(connection: &mut Connection, mut frame: Frame) -> Result<(), Disconnect> {
    loop {
        parse_and_execute(connection, frame).await?;
        // A session that is ending reads no more, but learns of all that it has committed.
        let is_ending = connection.control.disconnect().is_some();
        let pipeline = &mut connection.pipeline;
        if is_ending || !pipeline.reads.as_mut().is_some_and(|reads| reads.advance()) {
            pipeline.reads = None;
        }
        if pipeline.reads.is_none() && pipeline.stores.is_none() {
            return Ok(());
        }
        let Some(Input::Command(next)) = connection.client.next_buffered() else {
            unreachable!("invariant: the commands that share a storage call have arrived");
        };
        frame = next;
    }
}

/// Returns the complete, valid and permitted commands that follow the current one with the same addressing. Consumes no input.
pub(super) fn arrived(connection: &Connection, addressing: Addressing) -> impl Iterator<Item = CommandBody> {
    let options = connection.parse_options();
    let mut framer = Framer::new(limits(&connection.services.options, true), options);
    let mut input = connection.client.transport.unread();
    std::iter::from_fn(move || {
        let Event::Command(frame) = framer.advance(&mut input)? else {
            return None;
        };
        let body = parse::command(&frame, options).ok()?.body;
        (body.addressing() == addressing && refusal(connection, &body).is_none()).then_some(body)
    })
    .fuse()
}
