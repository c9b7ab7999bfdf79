//! Each large dependency has one owning crate, so that replacing it touches only that crate.

use super::Finding;
use super::layers;
use crate::repo::Repo;

/// Dependencies and the crates that may depend on them. Test crates are exempt.
const OWNERS: &[(&[&str], &[&str])] = &[
    (&["nom"], &["imap-wire", "lmtp-wire", "pop3-wire"]),
    (&["mail-parser"], &["mail-message"]),
    (&["mail-builder"], &["jmap"]),
    (&["lopdf", "rawzip"], &["document-text"]),
    (&["regex", "regex-automata"], &["sieve"]),
    (&["sled", "fjall"], &["kv"]),
    (&["tantivy"], &["fts"]),
    (&["openraft"], &["consensus"]),
    // The OTLP exporter takes a tonic channel.
    (&["tonic"], &["rpc", "observability"]),
    (&["tracing-subscriber"], &["observability", "trace-context"]),
    (&["rustls", "tokio-rustls", "rustls-pki-types", "rustls-webpki", "rcgen", "x509-parser"], &["tls"]),
    (
        &[
            "opentelemetry_sdk",
            "opentelemetry-otlp",
            "opentelemetry-prometheus",
            "opentelemetry-http",
            "prometheus",
        ],
        &["observability"],
    ),
    (&["rsasl", "argon2", "sha-crypt", "pbkdf2", "bcrypt", "yescrypt"], &["sasl"]),
    (&["hyper"], &["http-client", "http-server"]),
    (&["object_store"], &["packs", "backup"]),
    (&["reqwest"], &["packs"]),
    (&["jsonwebtoken"], &["oauth"]),
    (&["ldap3", "sqlx"], &["userdb"]),
    (&["clap", "clap_complete"], &["cli", "admin-cli"]),
    (&["toml"], &["settings"]),
];

pub fn check(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in repo.packages.iter().filter(|package| layers::find(&package.name).is_some()) {
        let path = format!("{}/Cargo.toml", package.folder);
        let shipped = package.dependencies.iter().chain(&package.build_dependencies);
        let tested = package.dev_dependencies.iter();
        for used in shipped.chain(tested) {
            if let Some(owners) = owners_of(used).filter(|owners| !owners.contains(&package.name.as_str())) {
                let text = format!("`{used}` may be used only by {}", owners.join(", "));
                findings.push(Finding::new(&path, 0, text));
            }
        }
    }
    findings
}

fn owners_of(dependency: &str) -> Option<&'static [&'static str]> {
    OWNERS.iter().find(|(names, _)| names.contains(&dependency)).map(|(_, owners)| *owners)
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
    fn big_dependencies_have_one_owner() {
        case("kv", &["sled"], &[], &[]);
        case("consensus", &["sled"], &[], &["`sled` may be used only by kv"]);
        case("imap-server", &["nom", "tokio"], &[], &["`nom` may be used only by imap-wire"]);
        case("storage-node", &["opentelemetry"], &[], &[]);
    }

    #[test]
    fn rule_covers_dev_dependencies() {
        case("imap-server", &[], &["rustls"], &["`rustls` may be used only by tls"]);
        case("testkit", &["sled"], &[], &[]);
    }
}
