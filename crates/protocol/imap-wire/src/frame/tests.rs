//! Framer tests: events, rejections, and independence from read boundaries.

mod append;
mod limits;

use super::*;
use crate::command::MessageData;
use crate::parse::{self, ParseOptions};
use proptest::prelude::*;

/// An event in a form that tests can write. The body chunks of one message are joined.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Seen {
    Command(String),
    Line(String),
    Continue,
    Append(String, u64),
    Body(String),
    BodyEnd(bool),
    Another(u64),
    Url(String),
    Text(u64),
    PartsEnd,
    AppendEnd,
    Rejected(Option<String>, WireError, Recovery),
}

/// Whether the test accepts or refuses messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Messages {
    Accept,
    Refuse,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn seen(event: Event<'_>) -> Seen {
    match event {
        Event::Command(frame) => Seen::Command(text(&frame)),
        Event::Line(frame) => Seen::Line(text(&frame)),
        Event::Continue => Seen::Continue,
        Event::Append(append) => Seen::Append(append.mailbox.as_str().to_owned(), bytes_of(&append.message)),
        // Map each byte to a character, since a read may end inside a UTF-8 sequence.
        Event::Body(bytes) => Seen::Body(bytes.iter().copied().map(char::from).collect()),
        Event::BodyEnd { nul } => Seen::BodyEnd(nul),
        Event::AppendAnother(message) => Seen::Another(bytes_of(&message)),
        Event::Url(url) => Seen::Url(text(&url)),
        Event::Text(literal) => Seen::Text(literal.bytes),
        Event::PartsEnd => Seen::PartsEnd,
        Event::AppendEnd => Seen::AppendEnd,
        Event::Rejected(Rejection { tag, error, recovery, .. }) => {
            Seen::Rejected(tag.map(|tag| tag.as_str().to_owned()), error, recovery)
        }
    }
}

/// A CATENATE message has no bytes of its own.
fn bytes_of(message: &AppendMessage) -> u64 {
    match message.data {
        MessageData::Literal { literal, .. } => literal.bytes,
        MessageData::Parts => 0,
    }
}

/// Feeds `reads` in order. Expects one non-command line after AUTHENTICATE and IDLE.
fn run<'i>(limits: Limits, messages: Messages, reads: impl IntoIterator<Item = &'i [u8]>) -> Vec<Seen> {
    let mut framer = Framer::new(limits, ParseOptions::default());
    let mut all: Vec<Seen> = Vec::new();
    for read in reads {
        let mut input = read;
        while let Some(event) = framer.advance(&mut input) {
            let event = seen(event);
            match (&event, messages) {
                (Seen::Append(..) | Seen::Another(_) | Seen::Text(_), Messages::Accept) => {
                    framer.accept_message()
                }
                (Seen::Append(..) | Seen::Another(_), Messages::Refuse) => _ = framer.refuse_message(),
                (Seen::Command(line), _) if line.contains("IDLE") || line.contains("AUTH") => {
                    framer.expect_line()
                }
                _ => {}
            }
            match (all.last_mut(), event) {
                (Some(Seen::Body(joined)), Seen::Body(more)) => joined.push_str(&more),
                (_, event) => all.push(event),
            }
        }
    }
    all
}

fn check(input: &str, expected: &[Seen]) {
    assert_eq!(run(Limits::after_login(), Messages::Accept, [input.as_bytes()]), expected, "{input:?}");
    assert_eq!(
        run(Limits::after_login(), Messages::Accept, input.as_bytes().chunks(1)),
        expected,
        "{input:?}"
    );
}

fn command(text: &str) -> Seen {
    Seen::Command(text.to_owned())
}

fn rejected(tag: &str, error: WireError, recovery: Recovery) -> Seen {
    Seen::Rejected((!tag.is_empty()).then(|| tag.to_owned()), error, recovery)
}

#[test]
fn lines_and_argument_literals() {
    check("a NOOP\r\nb NOOP\r\n", &[command("a NOOP\r\n"), command("b NOOP\r\n")]);
    check(
        "a LOGIN {2}\r\nme {2+}\r\n\r\n\r\n",
        &[Seen::Continue, command("a LOGIN {2}\r\nme {2+}\r\n\r\n\r\n")],
    );
    check("a CREATE {0+}\r\n\r\n", &[command("a CREATE {0+}\r\n\r\n")]);
    check("a NOOP", &[]);
}

#[test]
fn non_command_lines() {
    check(
        "a IDLE\r\nDONE\r\nb NOOP\r\n", // Apple Mail since iOS 18 sends them in one packet.
        &[command("a IDLE\r\n"), Seen::Line("DONE".into()), command("b NOOP\r\n")],
    );
    check(
        "a AUTHENTICATE PLAIN\r\nAGEAYg==\r\n",
        &[command("a AUTHENTICATE PLAIN\r\n"), Seen::Line("AGEAYg==".into())],
    );
    check(
        "a AUTHENTICATE PLAIN\r\n{5+}\r\nb NOOP\r\n",
        &[command("a AUTHENTICATE PLAIN\r\n"), Seen::Line("{5+}".into()), command("b NOOP\r\n")],
    );
}

#[test]
fn bad_sasl_line_is_never_used_as_a_tag() {
    check(
        "a AUTH X\r\nsecret\0\r\n",
        &[command("a AUTH X\r\n"), rejected("", WireError::Nul, Recovery::Resume)],
    );
}

#[test]
fn nul_and_bare_cr_or_lf_are_rejected() {
    check(
        "a NO\0OP\r\nb NOOP\r\n",
        &[rejected("a", WireError::Nul, Recovery::Resume), command("b NOOP\r\n")],
    );
    check(
        "a NOOP\nb NOOP\r\n",
        &[rejected("a", WireError::BareLineFeed, Recovery::Resume), command("b NOOP\r\n")],
    );
    check("a \rNOOP\r\n", &[rejected("a", WireError::BareCarriageReturn, Recovery::Resume)]);
    check(
        "a X \0 {9+}\r\nb LOGOUT\n\r\nc NOOP\r\n",
        &[rejected("a", WireError::Nul, Recovery::Resume), command("c NOOP\r\n")],
    );
}

#[test]
fn nothing_is_kept_between_commands() {
    let mut framer = Framer::new(Limits::before_login(), ParseOptions::default());
    let mut input: &[u8] = b"a NOOP\r\nb";
    assert!(matches!(framer.advance(&mut input), Some(Event::Command(_))));
    assert_eq!(input, b"b", "bytes after a command are not consumed");
}

proptest! {
    #[test]
    fn any_split_gives_the_same_events(
        pieces in prop::collection::vec(piece(), 0..12),
        cuts in prop::collection::vec(1_usize..40, 1..20),
        refuse in any::<bool>(),
    ) {
        let stream: Vec<u8> = pieces.concat();
        let messages = if refuse { Messages::Refuse } else { Messages::Accept };
        let limits = Limits { line_bytes_max: 64, command_bytes_max: 100, literal_bytes_max: 20, ..Limits::after_login() };
        let mut reads = Vec::new();
        let mut rest = stream.as_slice();
        for cut in cuts.iter().cycle() {
            if rest.is_empty() {
                break;
            }
            let (read, tail) = rest.split_at((*cut).min(rest.len()));
            reads.push(read);
            rest = tail;
        }
        prop_assert_eq!(run(limits, messages, reads), run(limits, messages, [stream.as_slice()]));
    }
}

/// Generates fragments that combine into streams with every kind of event.
fn piece() -> impl Strategy<Value = Vec<u8>> {
    let known = prop::sample::select(vec![
        "a NOOP\r\n",
        "a LOGIN {3}\r\nabc x\r\n",
        "a IDLE\r\n",
        "DONE\r\n",
        "a APPEND x {4+}\r\nbody\r\n",
        "a APPEND x {4}\r\n",
        "abcd",
        "\r\n",
        "{2+}\r\n",
        "~{3}\r\n",
        "a X {50+}\r\n",
        "\n",
        "\r",
        "\0",
        " (\\Seen) {1+}\r\n",
        "a APPEND {1+}\r\nx UTF8 (~{2+}\r\n",
        ")\r\n",
        "a APPEND x CATENATE (URL y TEXT {4+}\r\n",
        "a APPEND x CATENATE (URL {2+}\r\n",
        " URL {1+}\r\nx TEXT {1+}\r\n",
    ]);
    prop_oneof![
        4 => known.prop_map(|text: &str| text.as_bytes().to_vec()),
        1 => prop::collection::vec(any::<u8>(), 0..8),
    ]
}
