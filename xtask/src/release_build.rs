//! The one optimised build that the campaigns and benchmarks share.

use std::path::Path;

use anyhow::Result;

use crate::package::{self, Profile};
use crate::run;

/// Runs simulation seeds.
pub fn simulate(root: &Path, options: &[&str]) -> Result<()> {
    build(root, &["simulation"])?;
    let program = run::target(root).join("release/simulation");
    run::run(root, &program.to_string_lossy(), options)
}

/// Runs one of the tools in `tests/` or `benches/` against an optimised server; with `--dist`, against the one that is released.
pub fn tool(root: &Path, name: &str, options: &[&str]) -> Result<()> {
    let built = run::target(root).join("release");
    let (server, options) = match options {
        ["--dist", options @ ..] => {
            build(root, &[name, "load"])?;
            (package::build_server(root, Profile::Dist)?, options)
        }
        ["--release", options @ ..] | options => {
            build(root, &[name, "load", "facteur"])?;
            (built.join("facteur"), options)
        }
    };
    let variables = [("FACTEUR_BINARY", &*server.to_string_lossy())];
    run::run_with(root, &built.join(name).to_string_lossy(), options, &variables)
}

/// Builds only these programs. Selecting the workspace gives their dependencies the same features every time.
fn build(root: &Path, programs: &[&str]) -> Result<()> {
    let mut arguments = vec!["build", "--release", "--workspace"];
    arguments.extend(programs.iter().flat_map(|program| ["--bin", program]));
    run::run(root, "cargo", &arguments)
}
