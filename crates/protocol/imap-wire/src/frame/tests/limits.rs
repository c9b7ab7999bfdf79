//! Limits on lines and literals, and recovery from exceeding them.

use super::*;

#[test]
fn oversize_literals() {
    let run = |input: &str| run(Limits::before_login(), Messages::Accept, [input.as_bytes()]);
    assert_eq!(
        run("a LOGIN {8193}\r\nb NOOP\r\n"),
        [rejected("a", WireError::LiteralTooLarge, Recovery::Resume), command("b NOOP\r\n")]
    );
    assert_eq!(
        run("a LOGIN {8193+}\r\nb NOOP\r\n"),
        [rejected("a", WireError::LiteralTooLarge, Recovery::Close)]
    );
    assert_eq!(
        run("a LOGIN {99999999999999999999+}\r\nb NOOP\r\n"),
        [rejected("a", WireError::LiteralTooLarge, Recovery::Close)]
    );
    check(
        "a CREATE ~{1+}\r\n\0\r\nb NOOP\r\n",
        &[rejected("a", WireError::LiteralForbidden, Recovery::Resume), command("b NOOP\r\n")],
    );
}

#[test]
fn skipping_is_bounded() {
    let run = |input: String| run(Limits::after_login(), Messages::Accept, [input.as_bytes()]);
    let nul = rejected("a", WireError::Nul, Recovery::Resume);
    assert_eq!(
        run(format!("a \0 {{1+}}\r\n{}", "x".repeat(270_000))),
        [nul.clone(), rejected("", WireError::LineTooLong, Recovery::Close)]
    );
    assert_eq!(
        run(format!("a \0 {{200000+}}\r\n{} {{270000+}}\r\n", "x".repeat(200_000))),
        [nul, rejected("", WireError::LiteralTooLarge, Recovery::Close)]
    );
}

#[test]
fn many_small_literals_are_bounded_together() {
    let input = format!("a X {}", "{1+}\r\nx ".repeat(100_000));
    let last = run(Limits::after_login(), Messages::Accept, [input.as_bytes()]).pop();
    assert!(matches!(last, Some(Seen::Rejected(_, _, Recovery::Close))), "{last:?}");
}

#[test]
fn lines_are_bounded() {
    let longest = format!("a {}\r\n", "x".repeat(262_140));
    let run = |bytes: &[u8]| run(Limits::after_login(), Messages::Accept, [bytes]);
    assert!(run(longest.as_bytes()) == [command(&longest)]);
    let too_long = rejected("a", WireError::LineTooLong, Recovery::Resume);
    let longer = format!("a {}\r\nb NOOP\r\n", "x".repeat(262_141));
    assert_eq!(run(longer.as_bytes()), [too_long, command("b NOOP\r\n")]);
    let endless = vec![b'x'; 530_000];
    assert_eq!(
        run(&endless),
        [
            rejected("", WireError::LineTooLong, Recovery::Resume),
            rejected("", WireError::LineTooLong, Recovery::Close)
        ]
    );
}

/// The tail of an overlong line may look like commands, and so may the literals that it announces.
#[test]
fn overlong_line_is_never_parsed_as_commands() {
    let limits = Limits { line_bytes_max: 32, ..Limits::after_login() };
    let rejected = rejected("a", WireError::LineTooLong, Recovery::Resume);
    let (set, next) = ("1,".repeat(10), "c NOOP\r\n");
    for rest in [
        format!("{set}1 b LOGOUT\r\n"),
        format!("{set}1 {{12+}}\r\nb LOGOUT\r\n\r\n b DELETE x\r\n"),
        format!("{set}1 {{12}}\r\n"),
        "1 FLAGS BODY[HEADER] {12+}\r\nb LOGOUT\r\n\r\n\r\n".to_owned(),
    ] {
        let input = format!("a FETCH {rest}{next}");
        for read_bytes in [1, 3, 33, 1000] {
            let seen = run(limits, Messages::Accept, input.as_bytes().chunks(read_bytes));
            assert_eq!(seen, [rejected.clone(), command(next)], "{input}");
        }
    }
    let behind = "a APPEND x {1+}\r\nzb LOGOUT b LOGOUT b LOGOUT b LOGOUT\r\nc NOOP\r\n";
    let seen = run(limits, Messages::Accept, [behind.as_bytes()]);
    assert_eq!(seen[3..], [rejected, command(next)]);
}

/// RFC 2971 §3.3: 30 fields of 30 bytes with values of 1024.
#[test]
fn id_may_be_long_before_login() {
    let fields = |field: &str| format!("a ID ({})\r\n", vec![field; 30].join(" "));
    let (name, value) = ("n".repeat(30), "v".repeat(1024));
    let quoted = fields(&format!("\"{name}\" \"{value}\""));
    let literals = fields(&format!("{{30+}}\r\n{name} {{1024+}}\r\n{value}"));
    for input in [&quoted, &literals] {
        for read_bytes in [1, 1000, 100_000] {
            let reads = input.as_bytes().chunks(read_bytes);
            let seen = run(Limits::before_login(), Messages::Accept, reads);
            assert!(seen == [command(input)], "{} bytes", input.len());
        }
        assert!(parse::command(input.as_bytes(), ParseOptions::default()).is_ok());
    }
    for other in [
        quoted.replace("a ID", "a XY"),
        quoted.replace("a ID (", "a ID("),
        literals.replace("a ID", "a LOGIN"),
        quoted.replace("v\"", "vvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvv\""),
    ] {
        let last = run(Limits::before_login(), Messages::Accept, [other.as_bytes()]).pop();
        assert!(matches!(last, Some(Seen::Rejected(_, _, Recovery::Close))));
    }
}

#[test]
fn literal_minus() {
    let limits = Limits { non_synchronising_bytes_max: 4096, ..Limits::after_login() };
    let run = |input: &str| run(limits, Messages::Accept, [input.as_bytes()]);
    assert_eq!(run("a APPEND x {4097}\r\n"), [Seen::Append("x".into(), 4097)]);
    let refused = rejected("a", WireError::LiteralTooLarge, Recovery::Resume);
    assert_eq!(run("a APPEND x {4097+}\r\n"), std::slice::from_ref(&refused)); // RFC 7888 §5
    assert_eq!(run("a CREATE {4097+}\r\n"), [refused]);
}
