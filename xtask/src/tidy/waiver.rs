//! Inline exceptions to a rule, each with its reason: `// tidy: allow(errors): the source's type is ..`.

use super::Finding;
use crate::repo::Repo;

/// Maximum number of lines between a waiver and the finding below it.
const REACH: usize = 3;

/// Returns whether a comment at or just above the finding waives the rule and gives a reason.
pub fn is_waived(repo: &Repo, rule: &str, finding: &Finding) -> bool {
    let Some(source) = repo.file(&finding.path).and_then(|file| file.source.as_ref()) else {
        return false;
    };
    let near = finding.line.saturating_sub(REACH)..=finding.line;
    let mut comments = source.comments.iter().filter(|comment| near.contains(&comment.line));
    finding.line > 0 && comments.any(|comment| waives(&comment.text, rule))
}

fn waives(comment: &str, rule: &str) -> bool {
    let marker = format!("tidy: allow({rule}): ");
    comment.split_once(&marker).is_some_and(|(_, reason)| !reason.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repo::fake;

    fn case(text: &str, rule: &str, line: usize, expected: bool) {
        let repo = fake(&[("crates/a/src/a.rs", text)]);
        assert_eq!(is_waived(&repo, rule, &Finding::new("crates/a/src/a.rs", line, "x")), expected, "{text}");
    }

    #[test]
    fn waiver_needs_rule_reason_and_proximity() {
        case("// tidy: allow(errors): the type is the machine's\nlet a;", "errors", 2, true);
        case("let a; // tidy: allow(errors): the type is the machine's", "errors", 1, true);
        case("// tidy: allow(errors)\nlet a;", "errors", 2, false);
        case("// tidy: allow(errors): \nlet a;", "errors", 2, false);
        case("// tidy: allow(tasks): b\nlet a;", "errors", 2, false);
        case("// tidy: allow(errors): b\n\n\n\nlet a;", "errors", 5, false);
        case("let a = \"tidy: allow(errors): b\";", "errors", 1, false);
    }

    #[test]
    fn whole_file_findings_cannot_be_waived() {
        case("// tidy: allow(sizes): it is long", "sizes", 0, false);
    }
}
