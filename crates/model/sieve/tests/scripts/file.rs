//! Parses and runs case files.

use std::fmt::Write as _;
use std::path::Path;

use sieve::{Options, RunOptions, Script, evaluate};

use crate::context::TestContext;
use crate::render::rendered;

/// The state accumulated while reading a case file.
struct Reader {
    around: TestContext,
    message: String,
    before: Vec<Script>,
    after: Vec<Script>,
    failures: String,
    cases: usize,
}

/// Runs all cases of a file, adds those that fail to `failures`, and returns how many there are.
pub fn check_file(path: &Path, failures: &mut String) -> usize {
    let text = std::fs::read_to_string(path).unwrap();
    let mut reader = Reader {
        around: TestContext::usual(),
        message: String::new(),
        before: Vec::new(),
        after: Vec::new(),
        failures: String::new(),
        cases: 0,
    };
    for section in text.split("\n>>> ").skip(1) {
        let (title, body) = section.split_once('\n').unwrap_or((section, ""));
        reader.section(title, body);
    }
    if !reader.failures.is_empty() {
        let name = path.file_name().unwrap_or_default().display();
        write!(failures, "\n=== {name}{}", reader.failures).unwrap();
    }
    reader.cases
}

impl Reader {
    fn section(&mut self, title: &str, body: &str) {
        let (kind, rest) = title.split_once(' ').unwrap_or((title, ""));
        match kind {
            "around" => lines(body).for_each(|line| self.around.apply(line)),
            "message" => self.message = body.trim_end_matches('\n').replace('\n', "\r\n") + "\r\n",
            "header" => self.message = body.trim_end_matches('\n').replace('\n', "\r\n") + "\r\n\r\n",
            "script" => self.around.add_script(rest, body),
            "before" => self.before.push(compiled(body)),
            "after" => self.after.push(compiled(body)),
            "alone" => {
                self.before.clear();
                self.after.clear();
            }
            "tests" => lines(body).for_each(|line| self.test(rest, line)),
            "case" => self.case(rest, body),
            _ => panic!("unknown section {kind}"),
        }
    }

    /// One line: a test, and whether it is true.
    fn test(&mut self, required: &str, line: &str) {
        let (test, expected) = line.rsplit_once(" => ").unwrap_or_else(|| panic!("no test: {line}"));
        let require = if required.is_empty() { String::new() } else { format!("require [{required}]; ") };
        let script = format!("{require}if {test} {{ discard; }} else {{ redirect \"false@example.org\"; }}");
        let expected = match expected {
            "true" => "discard",
            "false" => "redirect false@example.org",
            other => other,
        };
        self.compare(test, &script, expected);
    }

    fn case(&mut self, title: &str, body: &str) {
        let (script, expected) = body.split_once("<<<").unwrap();
        self.compare(title, script, expected.trim_start_matches('\n'));
    }

    fn compare(&mut self, title: &str, script: &str, expected: &str) {
        self.cases += 1;
        let expected = lines(expected).collect::<Vec<_>>().join("\n");
        let (found, messages) = self.run(script);
        let wanted: Vec<&str> = expected.lines().collect();
        let mut at = 0;
        let mut is_right = true;
        for line in &wanted {
            if let Some(part) = line.strip_prefix("~ ") {
                is_right &= at > 0 && messages[at - 1].contains(part);
            } else if let Some(part) = line.strip_prefix("!~ ") {
                is_right &= at > 0 && !messages[at - 1].contains(part);
            } else {
                // Error messages are matched by substring.
                let is_sentence = line.starts_with("error ") || line.starts_with("refused ");
                let has_parts = |found: &String| line.split(" … ").all(|part| found.contains(part));
                is_right &=
                    found.get(at).is_some_and(|found| found == line || is_sentence && has_parts(found));
                at += 1;
            }
        }
        if !is_right || at != found.len() {
            let found = found.join("\n");
            write!(self.failures, "\n{title}\n--- wanted\n{expected}\n--- found\n{found}\n").unwrap();
            for message in messages.iter().filter(|message| **message != self.message && !message.is_empty())
            {
                write!(self.failures, "---\n{message}\n").unwrap();
            }
        }
    }

    fn run(&mut self, script: &str) -> (Vec<String>, Vec<String>) {
        let script = match Script::compile(script.as_bytes(), &Options::default()) {
            Ok(script) => script,
            Err(errors) => {
                let lines: Vec<String> =
                    errors.all().iter().map(|error| format!("refused {error}")).collect();
                return (lines.clone(), lines);
            }
        };
        let chain: Vec<&Script> = self.before.iter().chain([&script]).chain(&self.after).collect();
        let message = self.message.clone();
        match evaluate(&chain, message.as_bytes(), &mut self.around, &RunOptions::default()) {
            Ok(outcome) => {
                self.around.commit(&outcome);
                let rendered = rendered(&outcome, message.as_bytes()).into_iter();
                rendered.map(|rendered| (rendered.line, rendered.message)).unzip()
            }
            Err(unavailable) => (vec![format!("unavailable {unavailable}")], vec![String::new()]),
        }
    }
}

/// Returns the lines up to the first empty one; the rest is commentary.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().take_while(|line| !line.is_empty())
}

fn compiled(text: &str) -> Script {
    Script::compile(text.as_bytes(), &Options::default()).unwrap()
}
