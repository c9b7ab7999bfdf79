//! The software bill of materials (SBOM) of a package, in CycloneDX format.
//!
//! It has no timestamp or serial number, so the same sources always produce the same file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

use super::libraries::DebianPackage;
use super::program::Program;
use crate::run;

/// The package whose binary is described.
const PRODUCT: &str = "facteur";

/// The output of `cargo metadata`.
#[derive(Debug, Default, Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
    resolve: Resolve,
}

#[derive(Debug, Deserialize)]
struct Crate {
    id: String,
    name: String,
    version: String,
    license: Option<String>,
    license_file: Option<String>,
    source: Option<String>,
    repository: Option<String>,
    manifest_path: PathBuf,
}

#[derive(Debug, Default, Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
struct Node {
    id: String,
    deps: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    pkg: String,
    dep_kinds: Vec<DependencyKind>,
}

#[derive(Debug, Deserialize)]
struct DependencyKind {
    kind: Option<String>,
}

/// The role of a crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// It is linked into the binary.
    Program,
    /// It is used only at build time.
    Build,
}

impl Metadata {
    fn product(&self) -> Result<&Crate> {
        let mut packages = self.packages.iter();
        let found = packages.find(|found| found.name == PRODUCT && found.source.is_none());
        found.context("the workspace has no `facteur` package")
    }
}

impl Dependency {
    fn has_kind(&self, kind: Option<&str>) -> bool {
        self.dep_kinds.iter().any(|found| found.kind.as_deref() == kind)
    }
}

impl Crate {
    /// Returns the package URL: <https://github.com/package-url/purl-spec>.
    fn url(&self) -> String {
        format!("pkg:cargo/{}@{}", self.name, self.version.replace('+', "%2B"))
    }

    fn licences(&self) -> Value {
        match (&self.license, &self.license_file) {
            // Old manifests separate licences with a slash, which is not valid SPDX.
            (Some(expression), _) => json!([{ "expression": expression.replace('/', " OR ") }]),
            (None, Some(file)) => json!([{ "license": { "name": format!("see {file} of the crate") } }]),
            (None, None) => json!([]),
        }
    }
}

/// A third-party crate in the binary.
#[derive(Debug)]
pub struct Component {
    pub name: String,
    pub version: String,
    pub licence: String,
    /// Its source directory.
    pub directory: PathBuf,
}

/// The inventory of a binary's components.
#[derive(Debug)]
pub struct Inventory {
    /// The SBOM, in CycloneDX format.
    pub list: String,
    /// The third-party crates in the binary.
    pub components: Vec<Component>,
}

/// Lists the binary's components and the Debian packages shipped with it.
pub fn make(root: &Path, program: &Program, system: &BTreeSet<DebianPackage>) -> Result<Inventory> {
    let host = run::output(root, "rustc", &["--print", "host-tuple"])?;
    let arguments = ["metadata", "--format-version=1", "--locked", "--filter-platform", host.trim()];
    let metadata = run::output(root, "cargo", &arguments)?;
    let metadata: Metadata = serde_json::from_str(&metadata).context("reading `cargo metadata`")?;
    let lock = std::fs::read_to_string(root.join("Cargo.lock")).context("reading Cargo.lock")?;
    let list = list(&metadata, &checksums(&lock)?, program, system)?;
    Ok(Inventory {
        list: format!("{}\n", serde_json::to_string_pretty(&list)?),
        components: foreign_components(&metadata)?,
    })
}

fn foreign_components(metadata: &Metadata) -> Result<Vec<Component>> {
    let parts = parts(metadata, &metadata.product()?.id);
    let foreign = metadata
        .packages
        .iter()
        .filter(|found| found.source.is_some() && parts.get(found.id.as_str()) == Some(&Part::Program));
    let component = |found: &Crate| Component {
        name: found.name.clone(),
        version: found.version.clone(),
        licence: found.license.clone().unwrap_or_default(),
        directory: found.manifest_path.parent().map(Path::to_owned).unwrap_or_default(),
    };
    Ok(foreign.map(component).collect())
}

fn list(
    metadata: &Metadata,
    checksums: &BTreeMap<String, String>,
    program: &Program,
    system: &BTreeSet<DebianPackage>,
) -> Result<Value> {
    let crates: BTreeMap<&str, &Crate> =
        metadata.packages.iter().map(|found| (found.id.as_str(), found)).collect();
    let product = metadata.product()?;
    let parts = parts(metadata, &product.id);
    let others = parts.iter().filter(|(id, _)| **id != product.id);
    let mut components: Vec<Value> =
        others.filter_map(|(id, part)| Some(component(crates.get(id)?, *part, checksums))).collect();
    components.extend(system.iter().map(debian_component));
    components.sort_by_key(|component| component["bom-ref"].to_string());
    let dependencies = dependencies(metadata, &crates, &parts);
    Ok(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": { "component": {
            "type": "application",
            "bom-ref": product.url(),
            "name": product.name,
            "version": program.version,
            "purl": product.url(),
            "licenses": product.licences(),
        } },
        "components": components,
        "dependencies": dependencies,
    }))
}

/// Returns every crate that the product needs, including itself. A crate that is both linked and used at build time
/// counts as linked.
fn parts<'a>(metadata: &'a Metadata, product: &'a str) -> BTreeMap<&'a str, Part> {
    let nodes: BTreeMap<&str, &Node> =
        metadata.resolve.nodes.iter().map(|node| (node.id.as_str(), node)).collect();
    let mut parts = BTreeMap::new();
    let mut open = vec![(product, Part::Program)];
    while let Some((id, part)) = open.pop() {
        if parts.get(id).is_some_and(|known| *known <= part) {
            continue;
        }
        parts.insert(id, part);
        let found = nodes.get(id).map(|node| node.deps.as_slice()).unwrap_or_default();
        for dependency in found {
            if dependency.has_kind(None) {
                open.push((&dependency.pkg, part));
            } else if dependency.has_kind(Some("build")) {
                open.push((&dependency.pkg, Part::Build));
            }
        }
    }
    parts
}

fn component(found: &Crate, part: Part, checksums: &BTreeMap<String, String>) -> Value {
    let mut component = json!({
        "type": "library",
        "bom-ref": found.url(),
        "name": found.name,
        "version": found.version,
        "purl": found.url(),
        "scope": match part {
            Part::Program => "required",
            Part::Build => "excluded",
        },
        "licenses": found.licences(),
    });
    if let Some(checksum) = checksums.get(&found.url()) {
        component["hashes"] = json!([{ "alg": "SHA-256", "content": checksum }]);
    }
    if let Some(repository) = &found.repository {
        component["externalReferences"] = json!([{ "type": "vcs", "url": repository }]);
    }
    component
}

fn debian_component(package: &DebianPackage) -> Value {
    let url = format!("pkg:deb/debian/{}@{}", package.name, package.version.replace('+', "%2B"));
    json!({
        "type": "library",
        "bom-ref": url,
        "name": package.name,
        "version": package.version,
        "purl": url,
        "scope": "required",
        "licenses": [{ "license": { "name": format!("see {}", package.copyright().display()) } }],
    })
}

fn dependencies(
    metadata: &Metadata,
    crates: &BTreeMap<&str, &Crate>,
    parts: &BTreeMap<&str, Part>,
) -> Vec<Value> {
    let url = |id: &str| Some(crates.get(id)?.url());
    let listed = metadata.resolve.nodes.iter().filter(|node| parts.contains_key(node.id.as_str()));
    let mut dependencies: Vec<(String, BTreeSet<String>)> = listed
        .filter_map(|node| {
            let used = node
                .deps
                .iter()
                .filter(|dependency| dependency.has_kind(None) || dependency.has_kind(Some("build")));
            Some((url(&node.id)?, used.filter_map(|dependency| url(&dependency.pkg)).collect()))
        })
        .collect();
    dependencies.sort();
    let value = |(reference, used)| json!({ "ref": reference, "dependsOn": used });
    dependencies.into_iter().map(value).collect()
}

/// Returns the lock file's checksums by package URL; workspace crates have none.
fn checksums(lock: &str) -> Result<BTreeMap<String, String>> {
    let lock: toml::Table = lock.parse().context("reading Cargo.lock")?;
    let packages = lock.get("package").and_then(toml::Value::as_array);
    let entry = |package: &toml::Value| {
        let text = |key| Some(package.get(key)?.as_str()?.to_owned());
        let (name, version) = (text("name")?, text("version")?.replace('+', "%2B"));
        Some((format!("pkg:cargo/{name}@{version}"), text("checksum")?))
    };
    Ok(packages.into_iter().flatten().filter_map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(name: &str, version: &str, license: &str, source: Option<&str>) -> Value {
        json!({
            "id": name, "name": name, "version": version, "license": license, "license_file": null,
            "source": source, "repository": null, "manifest_path": "Cargo.toml",
        })
    }

    fn node(id: &str, uses: &[(&str, Option<&str>)]) -> Value {
        let uses = uses.iter().map(|(id, kind)| json!({ "pkg": id, "dep_kinds": [{ "kind": kind }] }));
        json!({ "id": id, "deps": uses.collect::<Vec<_>>() })
    }

    fn example() -> Value {
        let metadata = json!({
            "packages": [
                found("facteur", "0.0.0", "Apache-2.0 OR MIT", None),
                found("sled", "1.0.0+old", "MIT/Apache-2.0", Some("registry")),
                found("cc", "1.2.0", "MIT", Some("registry")),
                found("proptest", "1.0.0", "MIT", Some("registry")),
            ],
            "resolve": { "nodes": [
                node("facteur", &[("sled", None), ("proptest", Some("dev"))]),
                node("sled", &[("cc", Some("build"))]),
                node("cc", &[]),
                node("proptest", &[]),
            ] },
        });
        let metadata: Metadata = serde_json::from_value(metadata).expect("valid cargo metadata");
        let lock = "[[package]]\nname = \"sled\"\nversion = \"1.0.0+old\"\nchecksum = \"abc\"\n";
        let program = Program {
            file: "facteur".into(),
            version: "3.2.1".to_owned(),
            revision: String::new(),
            epoch: "0".to_owned(),
        };
        let system = DebianPackage { name: "libc6".to_owned(), version: "2.36-9".to_owned() };
        let checksums = checksums(lock).expect("a lock file");
        list(&metadata, &checksums, &program, &BTreeSet::from([system])).expect("a list")
    }

    #[test]
    fn scopes_distinguish_build_dependencies_and_omit_dev_ones() {
        let list = example();
        let components = list["components"].as_array().expect("a list");
        let scopes: Vec<_> = components
            .iter()
            .map(|component| (component["name"].as_str(), component["scope"].as_str()))
            .collect();
        let expected = [("cc", "excluded"), ("sled", "required"), ("libc6", "required")];
        assert_eq!(scopes, expected.map(|(name, scope)| (Some(name), Some(scope))));
    }

    #[test]
    fn components_have_licence_and_checksum() {
        let list = example();
        let sled = &list["components"][1];
        assert_eq!(sled["purl"], "pkg:cargo/sled@1.0.0%2Bold");
        assert_eq!(sled["licenses"][0]["expression"], "MIT OR Apache-2.0");
        assert_eq!(sled["hashes"][0]["content"], "abc");
        assert_eq!(list["metadata"]["component"]["version"], "3.2.1");
        assert_eq!(list["dependencies"][2]["dependsOn"], json!(["pkg:cargo/cc@1.2.0"]));
    }
}
