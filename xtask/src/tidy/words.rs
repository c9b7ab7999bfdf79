//! Bans references that a reader cannot follow: paths of a developer's machine, and numbered cases in Rust comments.

use super::Finding;
use crate::repo::Repo;

/// Machine-specific folders, concatenated so that this file does not contain them.
const FOLDERS: &[&str] =
    &[concat!("/", "home/"), concat!("/", "Users/"), concat!("/", "work/"), concat!("/", "root/")];

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in &repo.files {
        for (at, line) in file.text.lines().enumerate() {
            if let Some(folder) = FOLDERS.iter().find(|folder| begins_path(line, folder)) {
                findings.push(Finding::new(&file.path, at + 1, format!("machine-specific path `{folder}`")));
            }
        }
        let comments = file.source.iter().flat_map(|source| &source.comments);
        for comment in comments.filter(|comment| cites_case(&comment.text)) {
            let text = "cites a numbered case; say what the code or the test shows";
            findings.push(Finding::new(&file.path, comment.line, text));
        }
    }
    findings
}

/// Returns whether the word "case" or "cases" is followed by a number.
fn cites_case(comment: &str) -> bool {
    let words: Vec<_> = comment.split_whitespace().collect();
    words.windows(2).any(|pair| {
        let word = pair[0].trim_start_matches(|c: char| !c.is_alphanumeric());
        let is_case = word.eq_ignore_ascii_case("case") || word.eq_ignore_ascii_case("cases");
        is_case && pair[1].trim_start_matches('#').starts_with(|c: char| c.is_ascii_digit())
    })
}

/// Returns whether the folder is at the start of a path, rather than inside a longer one or a URL.
fn begins_path(line: &str, folder: &str) -> bool {
    line.match_indices(folder).any(|(at, _)| {
        let before = line.get(..at).and_then(|text| text.chars().next_back());
        before.is_none_or(|c| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.' | '}' | '/' | '%' | '*'))
    })
}

#[cfg(test)]
mod tests {
    use super::super::expect;
    use super::*;

    #[test]
    fn comments_that_cite_a_numbered_case_are_rejected() {
        let case = |text: &str, expected: &[&str]| expect(check, &[("tests/a.rs", text)], expected);
        let number = 312;
        for comment in ["/// Case N.", "//! A thief (case N).", "a(); // Cases N and 7", "/* see case #N */"]
        {
            case(&comment.replace('N', &number.to_string()), &["numbered case"]);
        }
        case("// In this case, 3 nodes vote. The lowercase 7 is a digit.", &[]);
        case("let name = \"case 7\";", &[]);
    }

    #[test]
    fn machine_specific_paths_are_rejected() {
        let case = |text: &str, expected: &[&str]| expect(check, &[("docs/a.md", text)], expected);
        for folder in FOLDERS {
            case(&format!("see {folder}me/file"), &["machine-specific path"]);
            case(&format!("\"{folder}x\""), &["docs/a.md:1"]);
            case(&format!("https://example.org{folder}x"), &[]);
            case(&format!("mail{folder}inbox"), &[]);
        }
    }
}
