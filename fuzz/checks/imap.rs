//! Invariants for arbitrary input to `imap-wire`. The fuzz targets and the crate's corpus test include this file, so
//! every finding becomes a regression test.
#![allow(dead_code, reason = "each target uses one of the checks")]

use imap_wire::WireError;
use imap_wire::command::{AppendMessage, MessageData};
use imap_wire::frame::{Event, Framer, Limits, Recovery};
use imap_wire::list_match::Pattern;
use imap_wire::mutf7;
use imap_wire::parse::{self, ParseOptions};
use imap_wire::types::{MailboxName, NameEncoding, Tag};

/// Checks that a parsed command round-trips through the encoder. The first byte selects the session's options; the rest
/// is the command.
pub fn command(data: &[u8]) {
    let Some((choice, bytes)) = data.split_first() else {
        return;
    };
    let names = if choice & 1 == 0 { NameEncoding::ModifiedUtf7 } else { NameEncoding::Utf8 };
    let options = ParseOptions { names, rev2: choice & 4 != 0, strict: choice & 2 != 0 };
    let Ok(parsed) = parse::command(bytes, options) else {
        return;
    };
    let mut encoded = Vec::new();
    parsed.encode(&mut encoded, names);
    let again = parse::command(&encoded, options).expect("an encoded command parses");
    assert_eq!((again.tag, again.body), (parsed.tag, parsed.body));
}

/// An owned event; the chunks of one message are joined.
#[derive(Debug, PartialEq)]
enum OwnedEvent {
    Command(Vec<u8>),
    Line(Vec<u8>),
    Continue,
    Append(String, u64),
    Body(Vec<u8>),
    BodyEnd(bool),
    Another(u64),
    Url(Vec<u8>),
    Text(u64),
    PartsEnd,
    AppendEnd,
    Rejected(Option<Tag>, WireError, Recovery),
}

/// Checks that the events do not depend on how the stream is split. The first byte selects the read size and whether
/// messages are accepted.
pub fn framing(data: &[u8]) {
    let Some((choice, stream)) = data.split_first() else {
        return;
    };
    let accept = choice & 1 == 0;
    let read_bytes = usize::from(choice >> 2) + 1;
    let cut = run(stream.chunks(read_bytes), accept);
    assert_eq!(cut, run([stream], accept));
}

fn run<'a>(reads: impl IntoIterator<Item = &'a [u8]>, accept: bool) -> Vec<OwnedEvent> {
    // Small enough that a short input reaches every limit.
    let limits = Limits {
        line_bytes_max: 128,
        literal_bytes_max: 64,
        command_bytes_max: 256,
        non_synchronising_bytes_max: 1024,
        skip_bytes_max: 128,
    };
    let mut framer = Framer::new(limits, ParseOptions::default());
    let mut all = Vec::new();
    for mut input in reads {
        while let Some(event) = framer.advance(&mut input) {
            if matches!(event, Event::Append(_) | Event::AppendAnother(_) | Event::Text(_)) {
                if accept {
                    framer.accept_message();
                } else {
                    framer.refuse_message();
                }
            }
            if let Event::Command(frame) = &event {
                assert!(frame.len() <= limits.command_bytes_max);
                if frame.ends_with(b" IDLE\r\n") {
                    framer.expect_line();
                }
            }
            push(&mut all, event);
        }
    }
    all
}

fn bytes_of(message: &AppendMessage) -> u64 {
    match message.data {
        MessageData::Literal { literal, .. } => literal.bytes,
        MessageData::Parts => 0,
    }
}

fn push(all: &mut Vec<OwnedEvent>, event: Event<'_>) {
    let seen = match event {
        Event::Command(frame) => OwnedEvent::Command(frame.to_vec()),
        Event::Line(frame) => OwnedEvent::Line(frame.to_vec()),
        Event::Continue => OwnedEvent::Continue,
        Event::Append(append) => OwnedEvent::Append(append.mailbox.to_string(), bytes_of(&append.message)),
        Event::Body(bytes) => match all.last_mut() {
            Some(OwnedEvent::Body(joined)) => return joined.extend_from_slice(bytes),
            _ => OwnedEvent::Body(bytes.to_vec()),
        },
        Event::BodyEnd { nul } => OwnedEvent::BodyEnd(nul),
        Event::AppendAnother(message) => OwnedEvent::Another(bytes_of(&message)),
        Event::Url(url) => OwnedEvent::Url(url),
        Event::Text(literal) => OwnedEvent::Text(literal.bytes),
        Event::PartsEnd => OwnedEvent::PartsEnd,
        Event::AppendEnd => OwnedEvent::AppendEnd,
        Event::Rejected(rejection) => {
            OwnedEvent::Rejected(rejection.tag, rejection.error, rejection.recovery)
        }
    };
    all.push(seen);
}

/// Checks that each name has exactly one encoding and, used as a pattern, matches itself. Pattern matching must not be
/// slow.
pub fn mutf7(data: &[u8]) {
    if let Ok(text) = mutf7::decode(data) {
        assert_eq!(mutf7::encode(&text).as_bytes(), data);
    }
    let text = String::from_utf8_lossy(data);
    assert_eq!(mutf7::decode(mutf7::encode(&text).as_bytes()).as_deref(), Ok(text.as_ref()));
    if let Ok(name) = MailboxName::new(&text) {
        // Wildcards in a name match themselves, but the name may have more of them than a pattern allows.
        if let Ok(pattern) = Pattern::new(name.as_str()) {
            assert!(pattern.matches(name.as_str()));
        }
        assert_eq!(MailboxName::new(name.as_str()), Ok(name));
    }
    if let Ok(pattern) = Pattern::new(&text) {
        _ = pattern.matches(&text);
        _ = pattern.may_match_below(&text);
    }
}
