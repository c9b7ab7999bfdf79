use std::borrow::Cow;
use std::path::Path;

use proptest::prelude::*;

use super::*;

/// Refers to this module as `crate::wire`, as it does in the fuzz target.
#[path = "../../../../../fuzz/checks/managesieve.rs"]
mod session;

#[test]
fn fuzz_corpus_passes() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/corpus/managesieve");
    let mut seen = 0;
    for entry in std::fs::read_dir(corpus).unwrap() {
        session::check(&std::fs::read(entry.unwrap().path()).unwrap());
        seen += 1;
    }
    assert!(seen >= 15, "the corpus is missing");
}

/// Fragments that are significant to the grammar, and some that are not.
const PIECES: &str = "NOOP| |\"|\\|{|}|+|{3+}\r\n|{3}\n|{0+}\r\n|{999+}\r\n|\r\n|\n|7|\0|é";

proptest! {
    #[test]
    fn any_input_is_parsed_or_refused(pieces in prop::collection::vec(0_usize..16, 0..40)) {
        let all: Vec<&str> = PIECES.split('|').collect();
        let session: String = pieces.into_iter().map(|piece| all[piece]).collect();
        session::check(session.as_bytes());
    }
}

fn text(text: &str) -> Cow<'_, [u8]> {
    Cow::Borrowed(text.as_bytes())
}

/// RFC 5804 §4. Quoted data and literals are what clients send, with and without an initial response.
#[test]
fn commands_parse_case_insensitively() {
    let cases = [
        ("Capability\r\n", Ok(Command::Capability)),
        ("LOGOUT\n", Ok(Command::Logout)),
        ("listscripts \r\n", Ok(Command::ListScripts)),
        ("NOOP\r\n", Ok(Command::Noop(None))),
        ("NOOP \"\"\r\n", Ok(Command::Noop(Some(text(""))))),
        ("SETACTIVE \"\"\r\n", Ok(Command::SetActive(text("")))),
        ("AUTHENTICATE \"LOGIN\"\r\n", Ok(Command::Authenticate { mechanism: text("LOGIN"), initial: None })),
        (
            "AUTHENTICATE \"PLAIN\" {4+}\r\nAGE=\r\n",
            Ok(Command::Authenticate { mechanism: text("PLAIN"), initial: Some(text("AGE=")) }),
        ),
        (
            "PUTSCRIPT \"a \\\"b\\\" \\\\\" {7+}\r\nkeep;\r\n\r\n",
            Ok(Command::PutScript { name: text("a \"b\" \\"), script: text("keep;\r\n") }),
        ),
        ("CHECKSCRIPT \"keep;\"\r\n", Ok(Command::CheckScript(text("keep;")))),
        ("HAVESPACE {1+}\r\na 435\r\n", Ok(Command::HaveSpace { name: text("a"), size: 435 })),
        ("RENAMESCRIPT \"a\" {1}\r\nb\r\n", Ok(Command::RenameScript { from: text("a"), to: text("b") })),
        ("HAVESPACE \"a\" \"1\"\r\n", Err(SyntaxError::Arguments)),
        ("GETSCRIPT a\r\n", Err(SyntaxError::Arguments)),
        ("GETSCRIPT\r\n", Err(SyntaxError::Arguments)),
        ("STARTTLS \"now\"\r\n", Err(SyntaxError::Arguments)),
        ("SETACTIVE \"a\r\n", Err(SyntaxError::Arguments)),
        ("GET / HTTP/1.1\r\n", Err(SyntaxError::Keyword)),
        ("\r\n", Err(SyntaxError::Keyword)),
    ];
    for (line, expected) in cases {
        let mut input = line.as_bytes();
        let framed = Framer::default().take(&mut input, 100);
        assert_eq!(framed, Some(Ok(line.as_bytes().to_vec())));
        assert_eq!(Command::parse(line.as_bytes()), expected, "{line:?}");
    }
}

/// No part of an oversized script may be interpreted as a command.
#[test]
fn oversized_command_is_skipped() {
    let mut framer = Framer::default();
    let mut input = &b"PUTSCRIPT \"a\" {12+}\r\nLOGOUT\r\nNOOP\r\nCAPABILITY\r\n"[..];
    assert_eq!(framer.take(&mut input, 30), Some(Err(TooLong)));
    assert_eq!(framer.take(&mut input, 30), Some(Ok(b"CAPABILITY\r\n".to_vec())));
    assert_eq!((input, framer.take(&mut input, 30)), (&b""[..], None));
}

/// RFC 5804 §4: a quoted string has at most 1024 octets, and neither NUL nor line endings.
#[test]
fn strings_are_quoted_where_possible() {
    let written = |text: &str| {
        let mut out = Vec::new();
        write_string(text.as_bytes(), &mut out);
        String::from_utf8(out).unwrap()
    };
    assert_eq!(written("Urlaub \"1\" é \\"), "\"Urlaub \\\"1\\\" é \\\\\"");
    assert_eq!(written("a\r\nb"), "{4}\r\na\r\nb");
    let longest = "a".repeat(1024);
    assert_eq!(written(&longest), format!("\"{longest}\""));
    let quotes = "\"".repeat(513);
    assert_eq!(written(&quotes), format!("{{513}}\r\n{quotes}"));
}
