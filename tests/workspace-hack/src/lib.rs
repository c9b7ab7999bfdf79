//! Unifies the features of the test build.
//!
//! Cargo resolves features for the selected packages only, so each selection would compile the libraries again.
//! `cargo xtask` always selects this package too. Its dev-dependencies enable every feature that the workspace uses, and
//! since it has no tests, they add nothing to compile. No package depends on it, so the product gains no feature.
