//! Keeps the request paths of ARCHITECTURE.md true: a link whose text is a list of functions leads to the file that defines them.

use super::Finding;
use crate::repo::Repo;

const PAGE: &str = "ARCHITECTURE.md";

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    let lines = repo.file(PAGE).into_iter().flat_map(|page| page.text.lines());
    for (line, number) in lines.zip(1..) {
        for (function, path) in linked_functions(line) {
            if !defines(repo, path, function) {
                let text = format!("{path} defines no function `{function}`");
                findings.push(Finding::new(PAGE, number, text));
            }
        }
    }
    findings
}

/// Returns each name in the text of a link to a Rust file, with that file.
fn linked_functions(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let links = line.split("[`").skip(1).filter_map(|link| {
        let (names, rest) = link.split_once("`](")?;
        let (path, _) = rest.split_once(')')?;
        path.ends_with(".rs").then_some((names, path))
    });
    links.flat_map(|(names, path)| names.split("`, `").map(move |name| (name, path)))
}

fn defines(repo: &Repo, path: &str, function: &str) -> bool {
    let source = repo.file(path).and_then(|file| file.source.as_ref());
    source.is_some_and(|source| {
        (0..source.tokens.len()).any(|at| source.is(at, "fn") && source.is(at + 1, function))
    })
}

#[cfg(test)]
mod tests {
    use super::super::expect;
    use super::*;

    #[test]
    fn renamed_and_moved_functions_are_reported() {
        let case = |line: &str, expected: &[&str]| {
            expect(check, &[(PAGE, line), ("a.rs", "fn one() { two() }")], expected);
        };
        case("| [`one`](a.rs) | [`LIMIT`](docs/a.md#limits) |", &[]);
        case("[`one`, `two`](a.rs)", &["a.rs defines no function `two`"]);
        case("[`one`](a.rs); [`one`](b.rs)", &["b.rs defines no function `one`"]);
    }
}
