//! Parser tests, including print/parse round trips.

use std::fmt::Write as _;

use proptest::prelude::*;

use super::*;
use crate::error::Diagnostic;

/// Writes commands as a script.
fn print(commands: &[Node], out: &mut String) {
    for command in commands {
        print_node(command, out);
        match &command.block {
            Some(block) => {
                out.push_str(" {\n");
                print(block, out);
                out.push_str("}\n");
            }
            None => out.push_str(";\n"),
        }
    }
}

fn print_node(node: &Node, out: &mut String) {
    out.push_str(&node.name);
    for argument in &node.arguments {
        out.push(' ');
        match &argument.value {
            Value::Tag(name) => write!(out, ":{name}").unwrap(),
            Value::Number(number) => write!(out, "{number}").unwrap(),
            Value::Text(text) => print_text(text, out),
            Value::List(texts) => {
                out.push('[');
                for (at, text) in texts.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { ", " });
                    print_text(text, out);
                }
                out.push(']');
            }
        }
    }
    match &node.tests {
        Tests::None => {}
        Tests::One(test) => {
            out.push(' ');
            print_node(test, out);
        }
        Tests::List(tests) => {
            out.push_str(" (");
            for (at, test) in tests.iter().enumerate() {
                out.push_str(if at == 0 { "" } else { ", " });
                print_node(test, out);
            }
            out.push(')');
        }
    }
}

fn print_text(text: &Literal, out: &mut String) {
    let text = String::from_utf8_lossy(&text.bytes);
    write!(out, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")).unwrap();
}

fn printed(script: &str) -> Result<String, Diagnostic> {
    let mut out = String::new();
    print(&parse(script.as_bytes(), 32)?, &mut out);
    Ok(out)
}

#[test]
fn scripts_are_read_as_written() {
    let script = "\u{feff}# note\r\nif anyof(not Header :IS [\"a\",\"b\\\"\"] \"c\", size :over 2K) /* x */\n{ stop ;}keep;#end";
    let expected = "if anyof (not header :is [\"a\", \"b\\\"\"] \"c\", size :over 2048) {\nstop;\n}\nkeep;\n";
    assert_eq!(printed(script).as_deref(), Ok(expected));
}

#[test]
fn multi_line_strings_are_unstuffed_and_use_crlf() {
    for line_end in ["\n", "\r\n", "\r"] {
        let script = "x text: # note\n..a\n.b\n\n.\n;".replace('\n', line_end);
        let commands = parse(script.as_bytes(), 1).unwrap();
        let Value::Text(text) = &commands[0].arguments[0].value else { panic!("expected a string") };
        assert_eq!(text.bytes, b".a\r\n.b\r\n\r\n");
    }
    assert_eq!(printed("x \"a\nb\";"), printed("x \"a\r\nb\";"));
    assert_eq!(printed("x \"\\a\\.\";").as_deref(), Ok("x \"a.\";\n"));
}

#[test]
fn comment_ends_at_the_line_end_of_its_script() {
    for script in ["# a\rkeep;", "# a\rkeep;\r\r\n", "# a\rdiscard;\nkeep;"] {
        assert_eq!(printed(script).as_deref(), Ok("keep;\n"), "{script:?}");
        assert_eq!(crate::error::position(script.as_bytes(), script.find("keep").unwrap()), (2, 1));
    }
}

#[test]
fn syntax_errors_have_offsets() {
    let check = |script: &str, at: usize, part: &str| {
        let diagnostic = parse(script.as_bytes(), 3).unwrap_err();
        assert_eq!(diagnostic.at, at, "{diagnostic:?}");
        assert!(diagnostic.message.contains(part), "{diagnostic:?}");
    };
    check("keep\n}", 4, "Missing semicolon after \"keep\"");
    check("if true { keep;", 8, "Unterminated block");
    check("keep; }", 6, "Unmatched closing brace");
    check("a \"b", 2, "double quote is missing");
    check("a /* b", 2, "\"*/\" is missing");
    check("a text:\nb", 2, "only a dot");
    check("a text: b", 8, "below \"text:\"");
    check("a [\"b\" \"c\"];", 7, "comma");
    check("a [3];", 3, "Expected a string");
    check("a -1;", 2, "negative");
    check("a 1kb;", 2, "K, M or G");
    check("a 99999999999999999999;", 2, "too large");
    check("a 17179869184G;", 2, "too large");
    check("a {a {a {a {}}}}", 11, "too deep");
    check("a 'b';", 2, "double quotes");
    check("a \"\0\";", 3, "NUL");
    check("\"a\";", 0, "Expected a command");
}

fn literal() -> impl Strategy<Value = Literal> {
    "[a-z\"\\\\ .#é]{0,6}".prop_map(|text| Literal { at: 0, end: 0, bytes: text.into_bytes() })
}

fn argument() -> impl Strategy<Value = Argument> {
    let value = prop_oneof![
        "[a-z_][a-z0-9_]{0,3}".prop_map(|name| Value::Tag(name.into())),
        any::<u64>().prop_map(Value::Number),
        literal().prop_map(Value::Text),
        prop::collection::vec(literal(), 0..3).prop_map(Value::List),
    ];
    value.prop_map(|value| Argument { at: 0, value })
}

fn node() -> impl Strategy<Value = Node> {
    let name = "[a-z_][a-z0-9_]{0,5}".prop_filter("begins a text", |name| name != "text");
    let leaf = (name, prop::collection::vec(argument(), 0..3)).prop_map(|(name, arguments)| Node {
        name: name.into(),
        span: 0..0,
        arguments,
        tests: Tests::None,
        block: None,
    });
    leaf.prop_recursive(3, 12, 3, |inner| {
        let tests = prop_oneof![
            inner.clone().prop_map(|test| Tests::One(Box::new(test))),
            prop::collection::vec(inner.clone(), 1..3).prop_map(Tests::List),
        ];
        (inner, tests).prop_map(|(node, tests)| Node { tests, ..node })
    })
}

fn command() -> impl Strategy<Value = Node> {
    node().prop_recursive(3, 12, 3, |inner| {
        (node(), prop::collection::vec(inner, 0..3))
            .prop_map(|(node, block)| Node { block: Some(block), ..node })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn printed_scripts_round_trip(commands in prop::collection::vec(command(), 0..4)) {
        let mut script = String::new();
        print(&commands, &mut script);
        prop_assert_eq!(printed(&script), Ok(script));
    }

    #[test]
    fn parser_never_panics(source in prop::collection::vec(prop_oneof![
        Just(b"if ".to_vec()), Just(b"text:\n".to_vec()), Just(b"{".to_vec()), Just(b"}".to_vec()),
        Just(b";".to_vec()), Just(b"\"".to_vec()), Just(b"[".to_vec()), Just(b"\\".to_vec()),
        prop::collection::vec(any::<u8>(), 0..4),
    ], 0..24)) {
        let source = source.concat();
        if let Err(diagnostic) = parse(&source, 8) {
            prop_assert!(diagnostic.at <= source.len());
        }
    }
}
