//! Streaming of the messages of APPEND and REPLACE.

use super::*;

#[test]
fn append_is_streamed() {
    check(
        "a APPEND INBOX (\\Seen) {5}\r\nhello\r\nb NOOP\r\n",
        &[
            Seen::Append("INBOX".into(), 5),
            Seen::Body("hello".into()),
            Seen::BodyEnd(false),
            Seen::AppendEnd,
            command("b NOOP\r\n"),
        ],
    );
    check(
        "a append {3+}\r\nfoo {1+}\r\n\0\r\n",
        &[Seen::Append("foo".into(), 1), Seen::Body("\0".into()), Seen::BodyEnd(true), Seen::AppendEnd],
    );
    check(
        "a APPEND x UTF8 (~{2+}\r\n\0\0)\r\n",
        &[Seen::Append("x".into(), 2), Seen::Body("\0\0".into()), Seen::BodyEnd(true), Seen::AppendEnd],
    );
    // RFC 3516 §4.4
    check(
        "a APPEND x (\\Seen) ~{3}\r\na\0b\r\n",
        &[Seen::Append("x".into(), 3), Seen::Body("a\0b".into()), Seen::BodyEnd(true), Seen::AppendEnd],
    );
}

#[test]
fn append_of_several_messages() {
    check(
        "a APPEND x {1+}\r\na (\\Draft) {2+}\r\nbc {0+}\r\n\r\n",
        &[
            Seen::Append("x".into(), 1),
            Seen::Body("a".into()),
            Seen::BodyEnd(false),
            Seen::Another(2),
            Seen::Body("bc".into()),
            Seen::BodyEnd(false),
            Seen::Another(0),
            Seen::BodyEnd(false),
            Seen::AppendEnd,
        ],
    );
}

/// RFC 4469 §3, §5
#[test]
fn append_with_catenate() {
    check(
        "a APPEND x CATENATE (URL \"/y/;UID=1\")\r\nb NOOP\r\n",
        &[
            Seen::Append("x".into(), 0),
            Seen::Url("/y/;UID=1".into()),
            Seen::PartsEnd,
            Seen::AppendEnd,
            command("b NOOP\r\n"),
        ],
    );
    check(
        "a APPEND x (\\Seen) CATENATE (TEXT {3+}\r\nabc URL {2+}\r\n/y TEXT ~{1+}\r\n)) {1+}\r\nz\r\nb NOOP\r\n",
        &[
            Seen::Append("x".into(), 0),
            Seen::Text(3),
            Seen::Body("abc".into()),
            Seen::BodyEnd(false),
            Seen::Url("/y".into()),
            Seen::Text(1),
            Seen::Body(")".into()),
            Seen::BodyEnd(false),
            Seen::PartsEnd,
            Seen::Another(1),
            Seen::Body("z".into()),
            Seen::BodyEnd(false),
            Seen::AppendEnd,
            command("b NOOP\r\n"),
        ],
    );
    // RFC 6855 §4
    check(
        "a APPEND x CATENATE (UTF8 (~{3+}\r\nabc) URL /y UTF8 (~{1+}\r\nz))\r\nb NOOP\r\n",
        &[
            Seen::Append("x".into(), 0),
            Seen::Text(3),
            Seen::Body("abc".into()),
            Seen::BodyEnd(false),
            Seen::Url("/y".into()),
            Seen::Text(1),
            Seen::Body("z".into()),
            Seen::BodyEnd(false),
            Seen::PartsEnd,
            Seen::AppendEnd,
            command("b NOOP\r\n"),
        ],
    );
    check(
        "a APPEND x CATENATE (UTF8 (~{1+}\r\nz TEXT {1+}\r\ny)\r\nb NOOP\r\n",
        &[
            Seen::Append("x".into(), 0),
            Seen::Text(1),
            Seen::Body("z".into()),
            Seen::BodyEnd(false),
            rejected("a", WireError::syntax("a closing parenthesis"), Recovery::Resume),
            command("b NOOP\r\n"),
        ],
    );
    let missing = rejected("a", WireError::syntax("TEXT or URL"), Recovery::Resume);
    check(
        "a APPEND x CATENATE () {1+}\r\nz\r\nb NOOP\r\n",
        &[Seen::Append("x".into(), 0), missing, command("b NOOP\r\n")],
    );
}

/// RFC 8508 §5
#[test]
fn replace_is_streamed() {
    let whole = |name: &str| {
        [Seen::Append(name.into(), 1), Seen::Body("z".into()), Seen::BodyEnd(false), Seen::AppendEnd]
    };
    check("a REPLACE 4 Drafts (\\Draft) {1+}\r\nz\r\n", &whole("Drafts"));
    check("a uid replace * {1+}\r\ny {1+}\r\nz\r\n", &whole("y"));
}

#[test]
fn refused_message_is_skipped_only_if_non_synchronising() {
    let refused = |input: &str| run(Limits::after_login(), Messages::Refuse, [input.as_bytes()]);
    assert_eq!(refused("a APPEND x {5}\r\nb NOOP\r\n"), [Seen::Append("x".into(), 5), command("b NOOP\r\n")]);
    assert_eq!(
        refused("a APPEND x {7+}\r\nb NOOP\r (\\Seen) {3+}\r\nabc\r\nc NOOP\r\n"),
        [Seen::Append("x".into(), 7), command("c NOOP\r\n")]
    );
    for parts in ["URL y)", "URL y TEXT {7+}\r\nb NOOP\r URL {3+}\r\nabc)", "TEXT {7}"] {
        assert_eq!(
            refused(&format!("a APPEND x CATENATE ({parts}\r\nc NOOP\r\n")),
            [Seen::Append("x".into(), 0), command("c NOOP\r\n")],
            "{parts}"
        );
    }
}

#[test]
fn a_bad_append_is_refused_before_its_message() {
    let expected = rejected("a", WireError::syntax("a flag"), Recovery::Resume);
    check("a APPEND x (\"Nope\") {5}\r\nb NOOP\r\n", &[expected.clone(), command("b NOOP\r\n")]);
    check("a APPEND x (\"Nope\") {5+}\r\nhello\r\nb NOOP\r\n", &[expected, command("b NOOP\r\n")]);
    check(
        "a APPEND x {1}\r\nz junk\r\nb NOOP\r\n",
        &[
            Seen::Append("x".into(), 1),
            Seen::Body("z".into()),
            Seen::BodyEnd(false),
            rejected("a", WireError::syntax("another message or the end of the line"), Recovery::Resume),
            command("b NOOP\r\n"),
        ],
    );
}
