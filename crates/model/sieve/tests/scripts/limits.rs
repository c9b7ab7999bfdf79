//! Resource limits, and what happens to the message when they are exceeded.

use std::sync::Arc;

use crate::context::TestContext;
use proptest::prelude::*;
use sieve::{
    Action, Extension, Extensions, Location, Options, Outcome, RunOptions, Script, Store, Target, evaluate,
};

fn compiled(script: &str) -> Script {
    Script::compile(script.as_bytes(), &Options::default()).unwrap()
}

fn run(script: &str, message: &str, options: &RunOptions) -> Outcome {
    evaluate(&[&compiled(script)], message.as_bytes(), &mut TestContext::usual(), options).unwrap()
}

/// Asserts that the script fails with this error and the message is kept.
fn check_aborted(script: &str, message: &str, options: &RunOptions, part: &str) {
    let outcome = run(script, message, options);
    let error = outcome.error.expect("the limit is exceeded").to_string();
    assert!(error.contains(part), "{error}");
    let kept = Action::Store(Store { target: Target::Keep, flags: Vec::new(), message: None });
    assert_eq!(outcome.actions, [kept]);
}

#[test]
fn actions_are_limited() {
    let options = RunOptions {
        stores_max: 2,
        redirects_max: 2,
        notifies_max: 2,
        duplicates_max: 2,
        edits_max: 2,
        ..RunOptions::default()
    };
    let check = |required: &str, command: &str, part: &str| {
        let times =
            |count: usize| (0..count).map(|at| command.replace('N', &at.to_string())).collect::<String>();
        let script = |count: usize| format!("require [{required}]; {}", times(count));
        assert_eq!(run(&script(2), "a: b\r\n\r\n", &options).error, None, "{command}");
        check_aborted(&script(3), "a: b\r\n\r\n", &options, part);
    };
    check("\"fileinto\"", "fileinto \"N\";", "too many mailboxes");
    check("\"copy\"", "redirect \"N@a.example\";", "too many addresses");
    check("\"enotify\"", "notify \"mailto:N@a.example\";", "too many notifications");
    check("\"duplicate\"", "if duplicate :uniqueid \"N\" { stop; }", "Too many \"duplicate\" tests");
    check("\"editheader\"", "addheader \"X-N\" \"a\";", "limit on message edits");
}

/// Regardless of what the script requests (RFC 5230 §4.1).
#[test]
fn tracking_period_is_capped() {
    let options = RunOptions { memory_seconds_max: 100, ..RunOptions::default() };
    let message = "To: user@example.org\r\n\r\n";
    let script = "require \"vacation\"; vacation :days 99999999999 \"away\";";
    let remembered = run(script, message, &options).remember;
    assert_eq!(remembered[0].until, TestContext::usual().now + 100);
}

#[test]
fn execution_time_is_bounded() {
    let message = "Subject: x\r\n\r\n".to_owned() + &"all work and no play\r\n".repeat(50_000);
    let tests = "body :raw :contains \"joy\", body :raw :matches \"*a?l*w?rk*j?y\", ".repeat(2000);
    let script = format!("require \"body\"; if anyof({tests} false) {{ discard; }}");
    check_aborted(&script, &message, &RunOptions::default(), "execution limit");
}

/// Hundreds of fields, each compared with thousands of keys.
#[test]
fn short_strings_are_charged() {
    let options = RunOptions { steps_max: 10_000, ..RunOptions::default() };
    let message = "A: b\r\n".repeat(200) + "\r\n";
    let script = format!("if header \"a\" [{}\"x\"] {{ discard; }}", "\"x\", ".repeat(2000));
    check_aborted(&script, &message, &options, "execution limit");
}

#[test]
fn variables_are_truncated() {
    let options = RunOptions { variable_bytes_max: 5, ..RunOptions::default() };
    let outcome =
        run("require [\"variables\", \"fileinto\"]; set \"a\" \"1234é\"; fileinto \"${a}\";", "", &options);
    let Action::Store(store) = &outcome.actions[0] else { panic!("it is stored") };
    std::assert_matches!(&store.target, Target::Mailbox(choice) if choice.name == "1234");
    // A value that doubles with each line ends at the limit.
    let doubling = "set \"a\" \"${a}${a}${a}${a}\";".repeat(1000);
    let script = format!("require \"variables\"; set \"a\" \"xxxxx\"; {doubling}");
    assert_eq!(run(&script, "", &RunOptions::default()).error, None);
}

#[test]
fn included_scripts_are_counted() {
    let mut around = TestContext::usual();
    for at in 0..20 {
        let text = format!("require \"include\"; include :optional \"{}\";", at + 1);
        around.scripts.insert((Location::Personal, at.to_string()), Arc::new(compiled(&text)));
    }
    around.scripts.insert((Location::Personal, "empty".to_owned()), Arc::new(compiled("")));
    let mut check = |script: &str, part: &str| {
        let outcome = evaluate(&[&compiled(script)], b"", &mut around, &RunOptions::default()).unwrap();
        let error = outcome.error.map(|error| error.to_string()).unwrap_or_default();
        assert!(error.contains(part) && error.is_empty() == part.is_empty(), "{error}");
    };
    check("require \"include\"; include \"15\";", "");
    check("require \"include\"; include \"0\";", "too deep");
    let often = format!("require \"include\"; {}", "include \"empty\";".repeat(65));
    check(&often, "Too many scripts");
}

#[test]
fn scripts_themselves_are_bounded() {
    let options = Options {
        script_bytes_max: 1000,
        commands_max: 10,
        nesting_max: 4,
        extensions: Extensions::all().without(Extension::Regex),
        ..Options::default()
    };
    let check = |script: &str, part: &str| {
        let errors = Script::compile(script.as_bytes(), &options).unwrap_err().to_string();
        assert!(errors.contains(part), "{errors}");
    };
    check(&"#".repeat(1001), "maximum size of 1000 bytes");
    check(&"keep;".repeat(11), "too many commands");
    check("if true { if true { if true { if true { if true {}}}}}", "too deep");
    check("if not not not not not true {}", "too deep");
    check("require \"regex\";", "\"regex\" is not supported");
    check("if header :regex \"a\" \"b\" {}", "\"regex\", which is not supported");
}

#[test]
fn diagnostics_are_capped() {
    let script = format!("require [{}\"x\"];", "\"x\", ".repeat(100));
    let errors = Script::compile(script.as_bytes(), &Options::default()).unwrap_err();
    assert_eq!(errors.all().len(), 20);
}

/// Each expression alone is within the limit.
#[test]
fn regular_expressions_share_their_memory() {
    let keys = |key: &str, count: usize| vec![format!("\"{key}\""); count].join(", ");
    let test = |keys: &str| format!("if header :regex \"subject\" [{keys}] {{ discard; }}");
    let options = Options { regex_bytes_max: 1 << 20, ..Options::default() };
    let check = |count: usize| {
        let script = format!("require \"regex\"; {}", test(&keys("\\\\d+x", count)));
        Script::compile(script.as_bytes(), &options).map_err(|errors| errors.to_string())
    };
    assert!(check(2).is_ok());
    let errors = check(1000).unwrap_err();
    assert!(errors.contains("too large"), "{errors}");
    let options = RunOptions { regex_bytes_max: 1 << 20, ..RunOptions::default() };
    let script = |count: usize| {
        let test = test(&keys("${x}\\\\d+", count));
        format!("require [\"regex\", \"variables\"]; set \"x\" \"a\"; {test}")
    };
    assert_eq!(run(&script(2), "", &options).error, None);
    check_aborted(&script(1000), "", &options, "too large");
}

/// RFC 5228 §2.10.7 requires 15 levels of nested blocks and of nested test lists.
#[test]
fn ordinary_depth_is_allowed() {
    let blocks = "if true {".repeat(15) + "discard;" + &"}".repeat(15);
    let tests = format!("if {}true{} {{ discard; }}", "anyof(".repeat(15), ")".repeat(15));
    for script in [blocks, tests] {
        assert!(run(&script, "", &RunOptions::default()).is_discarded());
    }
}

#[test]
fn trace_records_tests_and_commands() {
    let options = RunOptions { trace: true, ..RunOptions::default() };
    let script = "require \"fileinto\";\nif allof(size :under 1K,\n  header :contains \"subject\" \"cat\") {\n  fileinto \"Cats\";\n}";
    let trace = run(script, "Subject: my cat\r\n\r\n", &options).trace;
    let rendered: Vec<String> = trace
        .iter()
        .map(|step| format!("{} {} {:?} {:?}", step.line, step.text, step.result, step.value.as_deref()))
        .collect();
    let expected = [
        "2 allof(size :under 1K, header :contains \"subject\" \"cat\") Some(true) None",
        "2 size :under 1K Some(true) None",
        "3 header :contains \"subject\" \"cat\" Some(true) Some(\"my cat\")",
        "4 fileinto \"Cats\" None Some(\"Cats\")",
    ];
    assert_eq!(rendered, expected);
    assert_eq!(run(script, "", &RunOptions::default()).trace, []);
}

/// Callers cache compiled scripts across threads.
#[test]
fn scripts_are_send_and_sync() {
    fn check<T: Send + Sync>(_shared: T) {}
    check(compiled("keep;"));
}

/// Pieces of scripts, so that many of them compile.
fn script() -> impl Strategy<Value = String> {
    let test = prop_oneof![
        Just("header :matches \"*\" \"*?*\""),
        Just("header :mime :anychild :param \"name\" :contains \"content-type\" \"a\""),
        Just("body :content \"\" :matches \"*a*b*\""),
        Just("body :contains \"${1}\""),
        Just("address :regex :all [\"from\", \"to\"] \"(.*)@(.*)\""),
        Just("date :value \"gt\" \"date\" \"iso8601\" \"2000\""),
        Just("exists :mime \"a\""),
        Just("size :over 10"),
    ];
    let command = prop_oneof![
        Just("set \"a\" \"${0}${1}${a}\";"),
        Just("replace \"${a}\";"),
        Just("enclose \"${a}\";"),
        Just("addheader \"X-A\" \"${a}\";"),
        Just("deleteheader :index 1 :last \"${1}x\";"),
        Just("fileinto \"a${1}\";"),
        Just("vacation :mime \"${a}\";"),
        Just("foreverypart { extracttext \"a\"; replace :mime \"${a}\"; }"),
        Just("redirect \"a@b.example\";"),
        Just("notify \"mailto:a@b.example?subject=${a}\";"),
        Just("break;"),
    ];
    let rule = (test, prop::collection::vec(command, 0..4))
        .prop_map(|(test, commands)| format!("if {test} {{ {} }} ", commands.concat()));
    prop::collection::vec(rule, 0..6).prop_map(|rules| {
        let required: Vec<String> =
            Extensions::all().iter().map(|known| format!("\"{}\"", known.name())).collect();
        format!("require [{}]; foreverypart {{ {} }}", required.join(","), rules.concat())
    })
}

fn message() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        Just(b"Content-Type: multipart/mixed; boundary=a\r\n".to_vec()),
        Just(b"Content-Type: message/rfc822\r\n".to_vec()),
        Just(b"From: A <a@b>, c\r\n".to_vec()),
        Just(b"To: user@example.org\r\n".to_vec()),
        Just(b"Date: Fri, 29 Jun 2007 23:30:00 -0700\r\n".to_vec()),
        Just(b"\r\n".to_vec()),
        Just(b"--a\r\n".to_vec()),
        Just(b"--a--\r\n".to_vec()),
        prop::collection::vec(any::<u8>(), 0..6),
    ];
    prop::collection::vec(piece, 0..16).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    /// Any script on any message terminates, is deterministic, and loses no mail on error.
    #[test]
    fn every_run_ends(script in script(), message in message()) {
        let script = compiled(&script);
        let options = RunOptions { trace: true, ..RunOptions::default() };
        let outcome = evaluate(&[&script], &message, &mut TestContext::usual(), &options).unwrap();
        prop_assert_eq!(evaluate(&[&script], &message, &mut TestContext::usual(), &options).unwrap(), outcome.clone());
        prop_assert!(outcome.error.is_none() || !outcome.is_discarded());
        for action in &outcome.actions {
            if let Action::Store(Store { message: Some(edited), .. }) = action {
                prop_assert_eq!(edited.to_vec(&message).len(), edited.len());
            }
        }
    }
}
