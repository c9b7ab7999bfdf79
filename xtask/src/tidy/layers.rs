//! Dependency rules between crates: the layer table, the longest chain, and the isolation of test crates.

mod table;

use std::collections::BTreeMap;

use super::Finding;
use crate::repo::{Package, Repo, TEST_PACKAGES};
use table::{Row, TABLE};

/// Maximum number of crates in a dependency chain, which Cargo has to start one after another. The last of the longest
/// chain, `log-lines`, is built while `tls` waits for rustls.
const CHAIN_MAX: usize = 11;

/// Returns a crate's row.
pub fn find(name: &str) -> Option<&'static Row> {
    TABLE.iter().find(|row| row.name == name)
}

fn is_ours(name: &str) -> bool {
    find(name).is_some() || TEST_PACKAGES.contains(&name)
}

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in &repo.packages {
        check_package(package, &mut findings);
    }
    if let Some(chain) = longest_chain(&repo.packages).filter(|chain| chain.len() > CHAIN_MAX) {
        let text = format!("the chain {} is longer than {CHAIN_MAX} crates", chain.join(" → "));
        findings.push(Finding::new("Cargo.toml", 0, text));
    }
    findings
}

fn check_package(package: &Package, findings: &mut Vec<Finding>) {
    if TEST_PACKAGES.contains(&package.name.as_str()) {
        return;
    }
    let path = format!("{}/Cargo.toml", package.folder);
    let Some(row) = find(&package.name) else {
        findings.push(Finding::new(path, 0, format!("`{}` is not in the layer table", package.name)));
        return;
    };
    for used in package.dependencies.iter().chain(&package.build_dependencies).filter(|name| is_ours(name)) {
        if TEST_PACKAGES.contains(&used.as_str()) {
            findings.push(Finding::new(
                &path,
                0,
                format!("product crates may not use the test crate `{used}`"),
            ));
        } else if !row.may_use.contains(&used.as_str()) {
            let text = format!("`{}` (layer {}) may not use `{used}`", row.name, row.layer);
            findings.push(Finding::new(&path, 0, text));
        }
    }
    // A crate's tests may use any lower layer and the test crates.
    for used in &package.dev_dependencies {
        let lower = find(used).is_some_and(|used| used.layer < row.layer || row.may_use.contains(&used.name));
        if find(used).is_some() && !lower {
            let text = format!("tests of `{}` (layer {}) may not use `{used}`", row.name, row.layer);
            findings.push(Finding::new(&path, 0, text));
        }
    }
}

/// Returns the longest chain of product crates, top first; cargo itself rejects cycles.
fn longest_chain(packages: &[Package]) -> Option<Vec<String>> {
    let products: BTreeMap<&str, &Package> =
        packages.iter().filter(|p| find(&p.name).is_some()).map(|p| (p.name.as_str(), p)).collect();
    let mut memo = BTreeMap::new();
    products.keys().map(|name| chain_from(name, &products, &mut memo, 0)).max_by_key(Vec::len)
}

fn chain_from(
    name: &str,
    products: &BTreeMap<&str, &Package>,
    memo: &mut BTreeMap<String, Vec<String>>,
    depth: usize,
) -> Vec<String> {
    if let Some(known) = memo.get(name) {
        return known.clone();
    }
    let used = products.get(name).map_or(&[][..], |package| package.dependencies.as_slice());
    // The depth bound only matters for manifests that cargo would reject.
    let below = used.iter().filter(|name| products.contains_key(name.as_str()) && depth < products.len());
    let longest = below.map(|name| chain_from(name, products, memo, depth + 1)).max_by_key(Vec::len);
    let mut chain = vec![name.to_owned()];
    chain.extend(longest.unwrap_or_default());
    memo.insert(name.to_owned(), chain.clone());
    chain
}

#[cfg(test)]
mod tests {
    use super::super::{expect, manifest};
    use super::*;

    fn case(name: &str, dependencies: &[&str], dev: &[&str], expected: &[&str]) {
        let text = manifest(name, dependencies, dev);
        expect(check, &[(&format!("crates/{name}/Cargo.toml"), &text)], expected);
    }

    #[test]
    fn dependencies_follow_the_table() {
        case("imap-server", &["mailstore", "imap-wire", "tokio"], &[], &[]);
        case("imap-server", &["storage-node"], &[], &["`imap-server` (layer 3) may not use `storage-node`"]);
        case("mailstore", &["imap-wire"], &[], &["may not use `imap-wire`"]);
        case("util", &[], &[], &["`util` is not in the layer table"]);
    }

    #[test]
    fn test_crates_are_allowed_only_as_dev_dependencies() {
        case("imap-server", &["testkit"], &[], &["product crates may not use the test crate `testkit`"]);
        case("imap-server", &[], &["testkit", "router"], &[]);
        case("router", &[], &["imap-server"], &["tests of `router` (layer 2) may not use `imap-server`"]);
        case("testkit", &["imap-server", "storage-node"], &[], &[]);
    }

    #[test]
    fn overlong_chain_is_reported() {
        let links = [
            ("facteur", "cli"),
            ("cli", "server"),
            ("server", "storage-node"),
            ("storage-node", "search"),
            ("search", "account-store"),
            ("account-store", "replicas"),
            ("replicas", "consensus"),
            ("consensus", "rpc"),
            ("rpc", "tls"),
            ("tls", "log-lines"),
            ("log-lines", "disk"),
        ];
        let mut texts: Vec<(String, String)> = links
            .iter()
            .map(|(from, to)| (format!("crates/{from}/Cargo.toml"), manifest(from, &[to], &[])))
            .collect();
        texts.push(("crates/storage/disk/Cargo.toml".into(), manifest("disk", &[], &[])));
        let files: Vec<(&str, &str)> = texts.iter().map(|(a, b)| (a.as_str(), b.as_str())).collect();
        let chain = "search → account-store → replicas → consensus → rpc → tls → log-lines → disk is longer";
        expect(check, &files, &[chain, "`log-lines` (layer 1) may not use `disk`"]);
    }

    #[test]
    fn table_has_no_upward_dependencies() {
        for row in TABLE {
            for used in row.may_use {
                let below = find(used).expect("invariant: every crate named is in the table");
                let beside = matches!(
                    (row.name, *used),
                    (
                        _,
                        "proto-convert"
                            | "disk"
                            | "tls"
                            | "imap-wire"
                            | "logins"
                            | "line-protocol"
                            | "encryption"
                    ) | (
                        _,
                        "trace-context"
                            | "audit"
                            | "bounded-file"
                            | "log-lines"
                            | "throttle"
                            | "bulkhead"
                            | "http-server"
                    ) | ("data-dir", "host")
                        | ("topology" | "mailstore-engine", "mailstore")
                        | ("sieve", "mail-message")
                        | (_, "account-store")
                        | (
                            "storage-node",
                            "authentication"
                                | "backup-service"
                                | "delivery"
                                | "emails"
                                | "offload"
                                | "search"
                        )
                );
                assert!(below.layer < row.layer || beside, "{} → {used}", row.name);
            }
        }
    }
}
