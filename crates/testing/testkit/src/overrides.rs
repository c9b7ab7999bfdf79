//! Settings for tests.

use settings::{Override, Settings, Sources};

/// Returns the default settings with these `--set` overrides.
pub fn settings_of<T: AsRef<str>>(assignments: &[(&str, T)]) -> Settings {
    let overrides = assignments.iter().map(|(key, value)| Override::new(*key, value.as_ref(), "--set"));
    let sources = Sources { overrides: overrides.collect(), ..Sources::default() };
    Settings::from_sources(&sources).expect("valid")
}
