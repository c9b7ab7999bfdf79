//! Bans constructs that save a line and cost the reader: a `match` on a Boolean, several values in one `let`, `from_iter`
//! in place of `collect`, and parameters that are packed into a tuple.

use super::Finding;
use super::source::Source;
use crate::repo::Repo;

/// Returns whether the construct begins at this token.
type Detector = fn(&Source, usize) -> bool;

const BANNED: &[(Detector, &str)] = &[
    (is_boolean_arm, "branch on a Boolean with `if`, not with `match`"),
    (is_tuple_let, "bind one value in each `let`"),
    (is_from_iter, "use `collect` instead of `from_iter`"),
    (has_tuple_parameter, "write the parameters out, or give them a struct, instead of unpacking a tuple"),
];

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (file, source, _) in repo.product_sources() {
        for (at, token) in source.tokens.iter().enumerate() {
            for (is_found, advice) in BANNED {
                if is_found(source, at) && !file.is_test_line(token.line) {
                    findings.push(Finding::new(&file.path, token.line, *advice));
                }
            }
        }
    }
    findings
}

/// Detects an arm whose pattern is `true` or `false`, with or without a guard.
fn is_boolean_arm(source: &Source, at: usize) -> bool {
    let begins_arm = at > 0 && matches!(source.text(at - 1), "{" | "," | "}");
    let ends_pattern = source.is(at + 1, "if") || (source.is(at + 1, "=") && source.is(at + 2, ">"));
    matches!(source.text(at), "true" | "false") && begins_arm && ends_pattern
}

/// Detects `let (a, b) = (x, y);`. With `else`, or in a condition, the tuple tests several patterns at once.
fn is_tuple_let(source: &Source, at: usize) -> bool {
    if !source.is(at, "let") || !source.is(at + 1, "(") {
        return false;
    }
    let mut next = source.closing(at + 1) + 1;
    if source.is(next, ":") && source.is(next + 1, "(") {
        next = source.closing(next + 1) + 1;
    }
    let value = next + 1;
    source.is(next, "=")
        && source.is(value, "(")
        && source.is(source.closing(value) + 1, ";")
        && list_items(source, value).len() > 1
}

fn is_from_iter(source: &Source, at: usize) -> bool {
    source.is(at, ":") && source.is(at + 1, "from_iter")
}

/// Detects a function with a parameter such as `(a, b): (A, B)`. A closure, or an extractor like `Path((a, b))`, is not one.
fn has_tuple_parameter(source: &Source, at: usize) -> bool {
    if !source.is(at, "fn") {
        return false;
    }
    let Some(list) = parameter_list(source, at) else {
        return false;
    };
    list_items(source, list).into_iter().any(|start| {
        let pattern = if source.is(start, "&") { start + 1 } else { start };
        source.is(pattern, "(") && source.is(source.closing(pattern) + 1, ":")
    })
}

/// Returns the opening parenthesis of the parameters of the `fn` at `keyword`. Generic bounds before it may have their own.
fn parameter_list(source: &Source, keyword: usize) -> Option<usize> {
    let mut depth = 0_usize;
    for at in keyword..source.tokens.len() {
        match source.text(at) {
            "<" => depth += 1,
            ">" if !source.is(at - 1, "-") => depth = depth.saturating_sub(1),
            "(" if depth == 0 => return Some(at),
            _ => {}
        }
    }
    None
}

/// Returns the first token of each comma-separated item in the brackets that open at `open`.
fn list_items(source: &Source, open: usize) -> Vec<usize> {
    let end = source.closing(open);
    let mut starts = vec![open + 1];
    let mut at = open + 1;
    while at < end {
        match source.text(at) {
            "(" | "[" | "{" => at = source.closing(at),
            "," => starts.push(at + 1),
            _ => {}
        }
        at += 1;
    }
    starts.retain(|start| *start < end);
    starts
}

#[cfg(test)]
mod tests {
    use super::super::{expect, manifest};
    use super::*;

    fn case(text: &str, expected: &[&str]) {
        let manifest = manifest("a", &[], &[]);
        expect(check, &[("crates/a/Cargo.toml", &manifest), ("crates/a/src/lib.rs", text)], expected);
    }

    #[test]
    fn match_on_a_boolean_is_rejected() {
        case("match a { true => 1, _ => 2 }", &["with `if`"]);
        case("match a { true if b => {} false => {} _ => {} }", &["with `if`", "with `if`"]);
        case("match (a, b) { (true, false) => 1, _ => 2 }", &[]);
        case("match a { Some(b) if b == true => 1, _ => 2 }", &[]);
    }

    #[test]
    fn several_values_in_one_let_are_rejected() {
        case("let (a, mut b) = (f(x, y), z);", &["one value"]);
        case("let (a, b): (u8, u8) = (1, 2,);", &["one value"]);
        case("let (a, b) = f(x, y); let (c, d) = (g(x, y)); let (e, f) = (x, y).into();", &[]);
        case("let (Some(a), Some(b)) = (x, y) else { return };", &[]);
        case("if let (Some(a), Some(b)) = (x, y) {}", &[]);
    }

    #[test]
    fn from_iter_may_be_implemented_but_not_called() {
        case("let a = Vec::from_iter(b);", &["`collect`"]);
        case("a.map(BTreeSet::<u8>::from_iter)", &["`collect`"]);
        case("impl FromIterator<u8> for A { fn from_iter<I>(items: I) -> Self {} }", &[]);
    }

    #[test]
    fn unpacked_tuple_parameters_are_rejected() {
        case("fn f(&self, (a, b): (A, B)) {}", &["parameters out"]);
        case("fn f<F: Fn(A) -> B>(&(a, b): &Pair, f: F) {}", &["parameters out"]);
        case(
            "fn f(pair: (A, B), map: Map<A, (B, C)>, Path((a, b)): Path<(A, B)>) { |(a, b): (A, B)| a }",
            &[],
        );
    }

    #[test]
    fn tests_may_use_them() {
        case("#[test]\nfn f() { let (a, b) = (Vec::from_iter(x), y); }", &[]);
    }
}
