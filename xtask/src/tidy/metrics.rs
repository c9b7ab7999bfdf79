//! Metric names have one source: every `"facteur_.."` in a crate must be in the catalog, and every metric in the
//! catalog must be recorded by a crate.

use std::collections::HashSet;

use super::Finding;
use super::lexer::Kind;
use crate::catalog;
use crate::repo::Repo;

const PREFIX: &str = "\"facteur_";
const CATALOG: &str = "crates/support/observability/src/catalog.rs";

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    let (mut used, mut declares) = (HashSet::new(), false);
    for (file, source, package) in repo.product_sources() {
        if file.path.ends_with(CATALOG) {
            declares = true;
            continue;
        }
        // The catalog's own tests deliberately use unknown names.
        if package.name == "observability" && file.is_test {
            continue;
        }
        for token in source.tokens.iter().filter(|token| token.kind == Kind::Literal) {
            let name = token.text.trim_matches('"');
            if !file.is_test {
                used.insert(name);
            }
            if token.text.starts_with(PREFIX) && is_name(name) && catalog::find(name).is_none() {
                let text =
                    format!("the metric `{name}` is not in crates/support/observability/src/catalog.rs");
                findings.push(Finding::new(&file.path, token.line, text));
            }
        }
    }
    if declares {
        let unused = unused(&used).map(|name| format!("the metric `{name}` is never recorded"));
        findings.extend(unused.map(|text| Finding::new(CATALOG, 1, text)));
    }
    findings
}

/// Returns the metrics of the catalog that are not among these names.
fn unused<'a>(used: &'a HashSet<&str>) -> impl Iterator<Item = &'static str> + 'a {
    let names = catalog::METRICS.iter().map(|metric| metric.name);
    names.filter(|name| !used.contains(name))
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::super::{expect, manifest};
    use super::*;

    #[test]
    fn metrics_are_in_the_catalog() {
        let case = |text: &str, expected: &[&str]| {
            let manifest = manifest("imap-server", &[], &[]);
            expect(
                check,
                &[
                    ("crates/protocol/imap-server/Cargo.toml", &manifest),
                    ("crates/protocol/imap-server/src/metrics.rs", text),
                ],
                expected,
            );
        };
        case("let a = meter.u64_counter(\"facteur_logins\");", &[]);
        case("let a = meter.u64_counter(\"facteur_logons\");", &["`facteur_logons` is not in"]);
        case("// \"facteur_logons\"\nlet a = \"facteur_ is our prefix\";", &[]);
    }

    #[test]
    fn unused_metric_is_reported() {
        let all: HashSet<&str> = catalog::METRICS.iter().map(|metric| metric.name).collect();
        assert_eq!(unused(&all).count(), 0);
        let most: HashSet<&str> = all.iter().copied().filter(|name| *name != "facteur_logins").collect();
        assert_eq!(unused(&most).collect::<Vec<_>>(), ["facteur_logins"]);
        assert!(unused(&HashSet::new()).count() > 10);
    }
}
