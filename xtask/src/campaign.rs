//! `cargo xtask campaign`: the tests that take too long for CI, and that a release must pass.

use std::path::Path;

use anyhow::{Result, bail};

use crate::stages::{Outcome, summarise};
use crate::{fuzz, suites, upgrade};

/// The commit of the last release.
const LAST_RELEASE: &str = "5fb263c2";
/// The commit of the release before it, whose feature level is below the floor.
const RELEASE_BEFORE_LAST: &str = "ddd9cac0";
const PARTS: [&str; 5] = ["seeds", "system", "deploy", "fuzz", "upgrade"];

/// Runs the chosen parts, or all. A failure does not stop the later ones.
pub fn run(root: &Path, chosen: &[&str]) -> Result<()> {
    if let Some(unknown) = chosen.iter().find(|part| !PARTS.contains(part)) {
        bail!("unknown part `{unknown}`; the parts are {}", PARTS.join(", "));
    }
    let is_chosen = |part| chosen.is_empty() || chosen.contains(&part);
    let mut outcomes = Vec::new();
    if is_chosen("seeds") {
        outcomes.push(Outcome::of(("seeds", suites::campaign_seeds(root)?)));
    }
    if is_chosen("system") {
        outcomes.push(Outcome::of(("system", suites::campaign_system_tests(root)?)));
    }
    if is_chosen("deploy") {
        outcomes.push(Outcome::of(("deploy", suites::campaign_deployment(root)?)));
    }
    if is_chosen("fuzz") {
        outcomes.push(Outcome::of_task("fuzz", || fuzz::all_targets(root)));
    }
    if is_chosen("upgrade") {
        outcomes.push(Outcome::of_task("upgrade", || upgrade::from(root, LAST_RELEASE)));
        outcomes.push(Outcome::of_task("floor", || {
            upgrade::below_floor(root, LAST_RELEASE, RELEASE_BEFORE_LAST)
        }));
    }
    summarise(outcomes)
}
