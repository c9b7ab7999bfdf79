//! Bans meaningless names, such as packages called `util` and types called `..Manager`.

use super::Finding;
use super::source::Source;
use crate::repo::{File, Repo, TEST_PACKAGES};

/// Generic words, and well-known crates that ours must not be confused with.
const PACKAGES_BANNED: &[&str] = &[
    "common",
    "util",
    "utils",
    "core",
    "shared",
    "misc",
    "helpers",
    "base",
    "lib",
    "types",
    "imap-proto",
    "config",
    "imap-codec",
    "imap-types",
    "raft",
    "storage",
];

const TYPE_ENDINGS_BANNED: &[&str] = &["Manager", "Helper"];
const FUNCTION_STARTS_BANNED: &[&str] = &["do_", "process_"];

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in &repo.packages {
        let path = format!("{}/Cargo.toml", package.folder);
        let folder = package.folder.rsplit('/').next().unwrap_or_default();
        if PACKAGES_BANNED.contains(&package.name.as_str()) {
            findings.push(Finding::new(&path, 0, format!("`{}` is not an allowed crate name", package.name)));
        }
        if folder != package.name && !TEST_PACKAGES.contains(&package.name.as_str()) {
            findings.push(Finding::new(&path, 0, format!("folder `{folder}` holds `{}`", package.name)));
        }
    }
    for (file, source, _) in repo.product_sources() {
        check_items(file, source, &mut findings);
    }
    findings
}

/// Checks the name after each declaration keyword.
fn check_items(file: &File, source: &Source, findings: &mut Vec<Finding>) {
    for (keyword, name) in source.tokens.iter().zip(source.tokens.iter().skip(1)) {
        let ends_badly = || TYPE_ENDINGS_BANNED.iter().any(|ending| name.text.ends_with(ending));
        let starts_badly = || FUNCTION_STARTS_BANNED.iter().any(|start| name.text.starts_with(start));
        let banned = match keyword.text.as_str() {
            "struct" | "enum" | "trait" | "type" => ends_badly(),
            "fn" => starts_badly(),
            _ => false,
        };
        if banned {
            let text = format!("`{}`: use a noun or verb from the domain", name.text);
            findings.push(Finding::new(&file.path, name.line, text));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{expect, manifest};
    use super::*;

    #[test]
    fn banned_and_mismatched_package_names_are_rejected() {
        let case = |folder: &str, name: &str, expected: &[&str]| {
            expect(check, &[(&format!("crates/{folder}/Cargo.toml"), &manifest(name, &[], &[]))], expected);
        };
        case("imap-server", "imap-server", &[]);
        case("util", "util", &["`util` is not an allowed"]);
        case("a", "imap-server", &["folder `a` holds `imap-server`"]);
    }

    #[test]
    fn generic_item_names_are_rejected() {
        let case = |text: &str, expected: &[&str]| {
            let manifest = manifest("imap-server", &[], &[]);
            expect(
                check,
                &[
                    ("crates/protocol/imap-server/Cargo.toml", &manifest),
                    ("crates/protocol/imap-server/src/a.rs", text),
                ],
                expected,
            );
        };
        case("struct SessionManager;", &["`SessionManager`"]);
        case("fn process_line() {} fn do_it() {}", &["`do_it`", "`process_line`"]);
        case("struct Session; fn dock() {} // struct FooManager", &[]);
    }
}
