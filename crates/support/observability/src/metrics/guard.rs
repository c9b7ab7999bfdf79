//! Validates exported series against the catalog, so that a bug in one role cannot leak a name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use prometheus::proto::{Metric as Series, MetricFamily};

use crate::catalog::{METRICS, Metric, NODES_MAX, Values};

/// A recording that the catalog does not allow. It omits the offending label value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Violation {
    /// The metric.
    pub metric: String,
    /// The label with a disallowed value, or `None` if the metric itself is unknown.
    pub label: Option<String>,
}

impl Violation {
    pub(super) fn unknown_metric(name: &str) -> Self {
        Self { metric: name.to_owned(), label: None }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.label {
            Some(label) => write!(f, "{}: a value of the label {label} is not in the catalog", self.metric),
            None => write!(f, "{}: the metric is not in the catalog", self.metric),
        }
    }
}

/// Returns the families without the series that violate the catalog, and the violations.
pub fn keep_within_catalog(families: Vec<MetricFamily>) -> (Vec<MetricFamily>, Vec<Violation>) {
    let known: BTreeMap<String, &Metric> =
        METRICS.iter().map(|metric| (metric.exported_name(), metric)).collect();
    let mut kept = Vec::with_capacity(families.len());
    let mut violations = Vec::new();
    for mut family in families {
        let Some(metric) = known.get(family.name()) else {
            violations.push(Violation::unknown_metric(family.name()));
            continue;
        };
        let mut nodes = BTreeSet::new();
        let mut good = Vec::new();
        for series in family.take_metric() {
            match broken_label(&series, metric, &mut nodes) {
                None => good.push(series),
                label => violations.push(Violation { metric: metric.name.to_owned(), label }),
            }
        }
        if !good.is_empty() {
            family.set_metric(good);
            kept.push(family);
        }
    }
    violations.sort();
    violations.dedup();
    (kept, violations)
}

/// Returns a series' first label with a disallowed value. `nodes` holds the storage nodes seen so far in this metric.
fn broken_label(series: &Series, metric: &Metric, nodes: &mut BTreeSet<u64>) -> Option<String> {
    let mut labels = series.get_label().iter();
    let broken = labels.find(|label| {
        let mut known = metric.labels.iter();
        let known = known.find(|known| known.name == label.name());
        known.is_none_or(|known| !allows(known.values, label.value(), nodes))
    });
    broken.map(|label| label.name().to_owned())
}

fn allows(values: Values, value: &str, nodes: &mut BTreeSet<u64>) -> bool {
    match values {
        Values::Listed(values) => values.contains(&value),
        Values::ProcessName => {
            value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        }
        Values::Version => {
            let (version, commit) = value.split_once('+').unwrap_or((value, ""));
            version == env!("CARGO_PKG_VERSION") && commit.bytes().all(|digit| digit.is_ascii_hexdigit())
        }
        Values::StorageNodes => storage_node(value).is_some_and(|node| {
            let has_capacity = nodes.len() < NODES_MAX || nodes.contains(&node);
            has_capacity && {
                nodes.insert(node);
                true
            }
        }),
    }
}

/// The highest node id that the settings allow.
const NODE_NUMBER_MAX: u64 = 1_000_000;

/// Parses the id from a storage node's name. Only the canonical spelling is accepted, so the label cannot carry other
/// information.
fn storage_node(name: &str) -> Option<u64> {
    let digits = name.strip_prefix("node-")?;
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) || digits.starts_with('0') {
        return None;
    }
    digits.parse().ok().filter(|number| *number <= NODE_NUMBER_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_node_names_are_accepted() {
        for (name, number) in [("node-1", 1), ("node-42", 42), ("node-1000000", NODE_NUMBER_MAX)] {
            assert_eq!(storage_node(name), Some(number), "{name}");
        }
        let others = [
            "",
            "node-",
            "node-0",
            "node-01",
            "node-+1",
            "node--1",
            "node-1 ",
            "Node-1",
            "node-1@example.org",
            "node-1.example.org",
            "node-1000001",
            "node-18446744073709551616",
            "alice",
            "proxy-1",
            "1",
        ];
        for name in others {
            assert_eq!(storage_node(name), None, "{name}");
        }
    }

    #[test]
    fn node_label_cardinality_is_bounded() {
        let mut nodes = BTreeSet::new();
        let most = u64::try_from(NODES_MAX).expect("a small number");
        let mut allowed = |node: u64| allows(Values::StorageNodes, &format!("node-{node}"), &mut nodes);
        assert!((1..=most).all(&mut allowed));
        assert!(!allowed(most + 1));
        assert!(allowed(1), "already seen");
    }

    #[test]
    fn address_is_no_process_name() {
        let allowed = |name| allows(Values::ProcessName, name, &mut BTreeSet::new());
        assert!(allowed("node-1") && allowed("mail-1.example.org"));
        assert!(!allowed("alice@example.org"));
    }

    #[test]
    fn only_the_running_version_is_allowed() {
        let allowed = |version| allows(Values::Version, version, &mut BTreeSet::new());
        assert!(allowed(env!("CARGO_PKG_VERSION")));
        assert!(allowed(concat!(env!("CARGO_PKG_VERSION"), "+f63cc049")));
        assert!(!allowed(concat!(env!("CARGO_PKG_VERSION"), "+alice")));
        assert!(!allowed("alice") && !allowed("") && !allowed("999.0.0"));
    }
}
