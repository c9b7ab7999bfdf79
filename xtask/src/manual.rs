//! `cargo xtask manual`: the manual as a site, which `deploy/manual/build.py` makes with mdBook.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::run;

/// Builds the site, checks its links and returns its directory. Installs mdBook if it is missing.
pub fn build(root: &Path) -> Result<PathBuf> {
    run::run(root, "bash", &[".ci/install", "--mdbook"])?;
    let site = run::target(root).join("manual");
    let mut command = run::command(root, "python3", &["deploy/manual/build.py"])?;
    command.arg(&site);
    run::finish(command)?;
    Ok(site)
}
