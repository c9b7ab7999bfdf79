//! Collects the verbatim licences of all crates in the binary, as most of them require for redistribution.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::sbom::Component;

/// Lower-case prefixes of licence file names.
const NAMES: &[&str] = &["license", "licence", "copying", "copyright", "notice", "unlicense"];
/// The licences of data that a crate contains without shipping their text, by the crate's name.
const EMBEDDED: &[(&str, &str)] = &[("pdf_oxide", include_str!("adobe-licence.txt"))];

/// Returns each distinct licence text once, under the names of the crates that use it.
pub fn make(components: &[Component]) -> Result<String> {
    let mut holders: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for component in components {
        let name = format!("{} {} ({})", component.name, component.version, component.licence);
        for (_, text) in EMBEDDED.iter().filter(|(holder, _)| *holder == component.name) {
            holders.entry(text.trim().to_owned()).or_default().insert(name.clone());
        }
        for file in files(&component.directory)? {
            let text = fs::read(&file).with_context(|| format!("reading {}", file.display()))?;
            let text = String::from_utf8_lossy(&text).replace("\r\n", "\n");
            holders.entry(text.trim().to_owned()).or_default().insert(name.clone());
        }
    }
    let mut notices: Vec<String> = holders
        .into_iter()
        .map(|(text, names)| format!("{}\n\n{text}\n", names.into_iter().collect::<Vec<_>>().join("\n")))
        .collect();
    notices.sort();
    let line = format!("\n{}\n\n", "=".repeat(80));
    Ok(format!("Facteur contains these works.\n{line}{}", notices.join(&line)))
}

fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).with_context(|| format!("reading {}", directory.display()))?;
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        let is_source = name.ends_with(".rs");
        if !is_source && entry.path().is_file() && NAMES.iter().any(|begin| name.starts_with(begin)) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_licence_text_appears_once() {
        let scratch = tempfile::tempdir().expect("a directory");
        let component = |name: &str, text: &str| {
            let directory = scratch.path().join(name);
            fs::create_dir(&directory).expect("made");
            fs::write(directory.join("LICENSE-MIT"), text).expect("written");
            fs::write(directory.join("license.rs"), "code").expect("written");
            Component {
                name: name.to_owned(),
                version: "1.0.0".to_owned(),
                licence: "MIT".to_owned(),
                directory,
            }
        };
        let components = [
            component("one", "Permission\n"),
            component("two", "Permission\r\n"),
            component("three", "Another"),
        ];
        let notices = make(&components).expect("made");
        let parts: Vec<&str> = notices.split(&"=".repeat(80)).map(str::trim).collect();
        let expected = [
            "Facteur contains these works.",
            "one 1.0.0 (MIT)\ntwo 1.0.0 (MIT)\n\nPermission",
            "three 1.0.0 (MIT)\n\nAnother",
        ];
        assert_eq!(parts, expected);
        assert!(make(&[component("pdf_oxide", "Permission")]).expect("made").contains("Adobe. All rights"));
    }
}
