//! Input that the parser rejects, and its limits on depth and length.

use super::*;
use crate::command::CommandKind;

#[test]
fn lines_without_a_command() {
    for line in ["", " ", "+ NOOP", "( NOOP", "\u{e9} NOOP"] {
        let error = parse(line).expect_err(line);
        assert_eq!((error.tag, error.error), (None, WireError::Tag), "{line:?}");
    }
    for arguments in ["FROB", "UID NOOP", "UID FROB 1", "NOOPS", "123"] {
        check_error(arguments, WireError::UnknownCommand);
    }
    for arguments in ["", "UID", "\"NOOP\""] {
        check_syntax(arguments, "a command");
    }
}

#[test]
fn errors_name_tag_and_command() {
    let error = parse("a7 FETCH 1").expect_err("incomplete");
    assert_eq!(error.tag, Tag::new(b"a7"));
    assert_eq!(error.kind, Some(CommandKind::Fetch));
    assert_eq!(error.to_string(), "expected an item such as FLAGS");
}

#[test]
fn unexpected_arguments() {
    for arguments in ["NOOP x", "CLOSE 1", "IDLE DONE", "STARTTLS STARTTLS"] {
        check_syntax(arguments, "the end of the line");
    }
}

#[test]
fn sets() {
    for set in ["0", "", "1,", ",1", "1:", "x", "1:2:3,", "-1", "4294967296", "1:4294967296", "**"] {
        assert!(parse(&format!("a FETCH {set} FLAGS")).is_err(), "{set}");
    }
    check_syntax("SELECT x (QRESYNC (1 1 1:*))", "numbers without *");
}

#[test]
fn fetch() {
    for arguments in [
        "FETCH 1 ()",
        "FETCH 1 (FLAGS",
        "FETCH 1 BODYX",
        "FETCH 1 BODY.PEEK",
        "FETCH 1 BODY[MIME]",
        "FETCH 1 BODY[0]",
        "FETCH 1 BODY[1.]",
        "FETCH 1 BODY[1..2]",
        "FETCH 1 BODY[1",
        "FETCH 1 BODY[HEADER.FIELDS ()]",
        "FETCH 1 BODY[HEADER.FIELDS]",
        "FETCH 1 BODY[]<0.0>",
        "FETCH 1 BODY[]<0>",
        "FETCH 1 FLAGS (CHANGEDSINCE 9223372036854775808)",
        "FETCH 1 FLAGS (CHANGEDSINCE 1 VANISHED)",
        "UID FETCH 1 FLAGS (VANISHED)",
        "FETCH 1 FLAGS (PARTIAL 1:2)",
        "UID FETCH 1 FLAGS (PARTIAL 1)",
        "FETCH 1 FLAGS UID",
    ] {
        assert!(parse(&format!("a {arguments}")).is_err(), "{arguments}");
    }
}

/// Checks that a command is rejected and that the error carries its tag and kind.
fn check_named(arguments: &str) {
    let error = parse(&format!("a {arguments}")).expect_err(arguments);
    assert!(error.tag.is_some() && error.kind.is_some(), "{arguments}");
}

#[test]
fn others() {
    for arguments in [
        "LOGIN a",
        "LOGIN a b c",
        "LOGIN \"a b",
        "LOGIN a {5}\r\nabc",
        "LOGIN a ~{1}\r\nb",
        "AUTHENTICATE",
        "AUTHENTICATE PLAIN A===",
        "ENABLE",
        "CREATE x (USE (\\Nope))",
        "CREATE x ()",
        "LIST \"\"",
        "LIST (NOPE) \"\" *",
        "LIST (RECURSIVEMATCH) \"\" *",
        "LIST (RECURSIVEMATCH REMOTE) \"\" *",
        "LIST \"\" ()",
        "LIST \"\" * RETURN (NOPE)",
        "STATUS x ()",
        "STATUS x MESSAGES",
        "STATUS x (NOPE)",
        "STORE 1 FLAGS",
        "STORE 1 FLAGS (\"a\")",
        "STORE 1 (UNCHANGEDSINCE) FLAGS ()",
        "COPY 1",
        "SETQUOTA \"\" (STORAGE)",
        "APPEND INBOX",
        "ID (\"a\")",
        "ID",
    ] {
        check_named(arguments);
    }
}

#[test]
fn searches() {
    for arguments in [
        "SEARCH",
        "SEARCH RETURN ALL",
        "SEARCH RETURN (NOPE) ALL",
        "SEARCH RETURN (ALL PARTIAL 1:2) ALL",
        "SEARCH RETURN (PARTIAL 1:2 PARTIAL 1:2) ALL",
        "SEARCH RETURN (PARTIAL 1) ALL",
        "SEARCH RETURN (PARTIAL 1:*) ALL",
        "SEARCH RETURN (PARTIAL *:1) ALL",
        "SEARCH RETURN (PARTIAL 1:-2) ALL",
        "SEARCH RETURN (PARTIAL 0:2) ALL",
        "SEARCH RETURN (PARTIAL) ALL",
        "SEARCH NOPE",
        "SEARCH ()",
        "SEARCH NOT",
        "SEARCH FUZZY",
        "SEARCH FILTER",
        "SEARCH FILTER a/b",
        "SEARCH FILTER \"a\"",
        "SEARCH OR ALL",
        "SEARCH SINCE 31-Feb-2024",
        "SEARCH SINCE 1-Foo-2024",
        "SEARCH OLDER 0",
        "SEARCH ALL)",
        "SORT",
        "SORT (DATE)",
        "SORT (DATE) UTF-8",
        "SORT () UTF-8 ALL",
        "SORT DATE UTF-8 ALL",
        "SORT (NOPE) UTF-8 ALL",
        "SORT (REVERSE) UTF-8 ALL",
        "SORT RETURN (PARTIAL 1) (DATE) UTF-8 ALL",
        "ESEARCH",
        "ESEARCH IN",
        "ESEARCH IN ALL",
        "ESEARCH IN () ALL",
        "ESEARCH IN (personal)",
        "ESEARCH IN (selected-delayed) ALL",
        "ESEARCH IN (personal (frob 1)) ALL",
        "ESEARCH IN (mailboxes) ALL",
        "ESEARCH RETURN (COUNT) IN (personal) ALL",
        "FILTER",
        "FILTER ALL",
        "FILTER SIEVE",
        "FILTER SIEVE ALL",
        "FILTER SIEVE DELIVERY",
        "FILTER SIEVE PERSONAL",
        "FILTER SIEVE PERSONAL \"\" ALL",
        "FILTER SIEVE GLOBAL spam",
        "FILTER SIEVE SCRIPT keep; ALL",
        "FILTER SIEVE DELIVERY RETURN (COUNT) ALL",
        "THREAD REFERENCES",
        "THREAD REFERENCES UTF-8",
        "THREAD NOPE UTF-8 ALL",
        "CANCELUPDATE",
        "CANCELUPDATE \"a+b\"",
        "CANCELUPDATE \"a\" b",
    ] {
        check_named(arguments);
    }
}

/// RFC 4467 §9, RFC 5524 §4
#[test]
fn urls() {
    for arguments in [
        "GENURLAUTH",
        "GENURLAUTH x",
        "GENURLAUTH x INTERNAL y",
        "RESETKEY INBOX (x)",
        "URLFETCH",
        "URLFETCH ()",
        "URLFETCH (x NOPE)",
        "URLFETCH (x BODY BINARY)",
        "URLFETCH (x BODY BODY)",
        "URLFETCH (x BODYPARTSTRUCTURE BODYPARTSTRUCTURE)",
        "URLFETCH (x BODY",
    ] {
        let error = parse(&format!("a {arguments}")).expect_err(arguments);
        assert!(error.tag.is_some() && error.kind.is_some(), "{arguments}");
    }
}

/// RFC 5465 §5, §5.2, §6.1: these are answered BAD.
#[test]
fn notify() {
    const TOGETHER: &str = "MessageNew and MessageExpunge together";
    for events in ["MessageNew", "MessageExpunge", "FlagChange", "MailboxName AnnotationChange"] {
        check_syntax(&format!("NOTIFY SET (personal ({events}))"), TOGETHER);
    }
    check_syntax(
        "NOTIFY SET (selected (MessageNew MessageExpunge MailboxName))",
        "events of messages for the selected mailbox",
    );
    check_syntax(
        "NOTIFY SET (inboxes (MessageNew (UID) MessageExpunge))",
        "items of new messages for the selected mailbox alone",
    );
    check_syntax("NOTIFY SET (selected NONE) (selected-delayed NONE)", "the selected mailbox once");
    for arguments in [
        "",
        " FROB",
        " SET",
        " SET STATUS",
        " SET ()",
        " SET (personal)",
        " SET (personal ())",
        " SET (frob NONE)",
        " SET (mailboxes NONE)",
    ] {
        assert!(parse(&format!("a NOTIFY{arguments}")).is_err(), "{arguments}");
    }
    let groups = |count| format!("NOTIFY SET{}", " (personal NONE)".repeat(count));
    assert!(parse(&format!("a {}", groups(64))).is_ok());
    check_error(&groups(65), WireError::TooManyElements);
}

#[test]
fn uid_batches() {
    for arguments in ["", " 0", " x", " 500 1", " 500 0:1", " 500 1:*", " 500 1:2,4"] {
        assert!(parse(&format!("a UIDBATCHES{arguments}")).is_err(), "{arguments}");
    }
}

/// Invalid commands and their error messages, which webmail clients display to users.
const SENTENCES: &[(&str, &str)] = &[
    ("", "Expected a command, found the end of the line"),
    ("FROB 1", "There is no command \"FROB\""),
    ("UID FROB 1", "There is no command \"UID FROB\""),
    ("NOOP now", "Expected the end of the line, found \"now\""),
    ("SELECT", "Expected a mailbox name, found the end of the line"),
    ("SELECT (x)", "Expected a mailbox name, found \"(x\""),
    ("FETCH 1 (FOO)", "Expected a known item such as FLAGS, found \"FOO\""),
    ("FETCH x FLAGS", "Expected message numbers such as 1:5, found \"x\""),
    ("FETCH 1", "Expected an item such as FLAGS, found the end of the line"),
    ("FETCH 1 BODY[FOO]", "Expected a known section as in BODY[TEXT], found \"FOO\""),
    ("FETCH 1 BODY[1", "Expected a section as in BODY[TEXT], found the end of the line"),
    ("FETCH 1 (FLAGS", "Expected another argument or a closing parenthesis, found the end of the line"),
    ("STORE 1 FLAG x", "Expected FLAGS, +FLAGS or -FLAGS, found \"FLAG\""),
    ("SEARCH", "Expected a search key such as UNSEEN, found the end of the line"),
    ("SEARCH FOO", "Expected a known search key such as UNSEEN, found \"FOO\""),
    ("SEARCH SINCE", "Expected a date such as 1-Feb-2024, found the end of the line"),
    ("SEARCH SINCE 31-Feb-2024", "Expected a valid date, found \"31-Feb-2024\""),
    ("LIST \"\"", "Expected a mailbox pattern, found the end of the line"),
    ("STATUS x (FOO)", "Expected a known item such as MESSAGES, found \"FOO\""),
    ("APPEND x hello", "Expected a message as a literal, found \"hello\""),
    ("ENABLE", "Expected a capability, found the end of the line"),
    ("ID x", "Expected NIL or fields such as (\"name\" \"mutt\"), found \"x\""),
    // No part of a password is echoed.
    ("LOGIN me", "Expected a password, found the end of the line"),
    ("LOGIN me my secret", "Expected the end of the line"),
    ("AUTHENTICATE PLAIN secret secret", "The response is not valid base64"),
];

#[test]
fn error_messages_include_the_offending_input() {
    for (arguments, sentence) in SENTENCES {
        let CommandError { error, found, .. } = parse(&format!("a {arguments}")).expect_err(arguments);
        assert_eq!(found.explain(error), *sentence, "{arguments}");
    }
}

#[test]
fn mailbox_names() {
    check_error("DELETE a&b", WireError::ModifiedUtf7(crate::mutf7::ModifiedUtf7Error::Unterminated));
    check_error("DELETE ../x", WireError::MailboxName(MailboxNameError::Reserved));
    check_error("DELETE \"\"", WireError::MailboxName(MailboxNameError::EmptyLevel));
    check_error(
        "CREATE {3}\r\na\r\n",
        WireError::ModifiedUtf7(crate::mutf7::ModifiedUtf7Error::NotPrintable),
    );
    check_error("CREATE &AA0ACg-", WireError::MailboxName(MailboxNameError::Control));
}

#[test]
fn nul_is_refused_everywhere() {
    check_error("LOGIN a {1}\r\n\0", WireError::Nul);
    assert!(parse("a LOGIN a \"\0\"").is_err());
    assert!(parse("a LOGIN a \"\\\0\"").is_err());
    assert!(parse("a LOGIN a \0").is_err());
}

#[test]
fn charset_after_utf8_accept() {
    let options = ParseOptions { names: NameEncoding::Utf8, ..ParseOptions::default() };
    let line = b"a SEARCH CHARSET UTF-8 ALL\r\n";
    let error = command(line, options).expect_err("RFC 9755 §3");
    assert_eq!(error.error, WireError::CharsetForbidden);
    let rev2 = ParseOptions { rev2: true, ..options };
    assert!(command(line, rev2).is_ok(), "RFC 9051 §6.4.4");
}

#[test]
fn nesting_is_bounded() {
    let parentheses = |depth: usize| format!("SEARCH {}ALL{}", "(".repeat(depth), ")".repeat(depth));
    assert!(parse(&format!("a {}", parentheses(32))).is_ok());
    check_error(&parentheses(33), WireError::TooDeep);
    let nots = |depth: usize| format!("SEARCH {}ALL", "NOT ".repeat(depth));
    assert!(parse(&format!("a {}", nots(SEARCH_DEPTH_MAX))).is_ok());
    check_error(&nots(SEARCH_DEPTH_MAX + 1), WireError::TooDeep);
    check_error(&format!("SEARCH {}", "OR ".repeat(20_000)), WireError::TooDeep);
    check_error(&format!("FETCH 1 BODY[{}]", vec!["1"; 101].join(".")), WireError::TooDeep);
}

/// Every position in the grammar that allows a parenthesis, filled with only parentheses.
#[test]
fn parenthesis_bombs() {
    let heads = [
        "FETCH 1 ",
        "SEARCH ",
        "SEARCH RETURN ",
        "SEARCH NOT ",
        "ESEARCH ",
        "ESEARCH IN ",
        "ESEARCH IN (subtree ",
        "SORT ",
        "SORT RETURN ",
        "FILTER SIEVE DELIVERY ",
        "THREAD REFERENCES UTF-8 ",
        "LIST ",
        "LIST \"\" ",
        "LIST \"\" * RETURN ",
        "STATUS x ",
        "STORE 1 ",
        "STORE 1 FLAGS ",
        "SELECT x ",
        "CREATE x ",
        "ID ",
        "SETQUOTA x ",
        "NOTIFY SET ",
        "NOTIFY SET (mailboxes ",
        "NOTIFY SET (selected ",
        "LOGIN ",
        "FETCH 1 BODY[HEADER.FIELDS ",
        "",
        "UID ",
        "ENABLE ",
        "AUTHENTICATE ",
    ];
    for head in heads {
        for bomb in ["(".repeat(60_000), ")".repeat(60_000), "()".repeat(30_000), "( ".repeat(30_000)] {
            assert!(parse(&format!("a {head}{bomb}")).is_err(), "{head}");
        }
    }
}

#[test]
fn lists_are_bounded() {
    check_error(&format!("ID ({})", vec!["\"a\" \"b\""; 31].join(" ")), WireError::TooManyElements);
    check_error(&format!("LIST \"\" ({})", vec!["a"; 65].join(" ")), WireError::TooManyElements);
    check_error(&format!("FETCH 1 ({})", vec!["UID"; 257].join(" ")), WireError::TooManyElements);
    check_error(&format!("SORT ({}) UTF-8 ALL", vec!["DATE"; 21].join(" ")), WireError::TooManyElements);
    check_error(&format!("ESEARCH IN ({}) ALL", vec!["personal"; 65].join(" ")), WireError::TooManyElements);
    check_error(&format!("URLFETCH {}", vec!["X"; 101].join(" ")), WireError::TooManyElements);
    check_error(&format!("ENABLE {}", vec!["X"; 65].join(" ")), WireError::TooManyElements);
}
