//! `facteur pki secret`: a Kubernetes Secret with the cluster's mTLS certificates and shared secret.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::exit::{Exit, Failure, OrExit};
use pki::cluster_keys::ClusterKeys;
use server::compose::static_topology;
use tls::{CertificateFiles, LocalCa, NodeName, PeerIdentity, Role};

use crate::arguments::SecretArguments;

/// Returns the manifest. It omits the CA key, which would allow impersonating any process.
///
/// # Errors
///
/// Fails if a certificate cannot be issued or a file cannot be read.
pub fn manifest(authority: &LocalCa, arguments: &SecretArguments) -> Result<String, Failure> {
    let mut files = BTreeMap::new();
    for identity in identities(arguments)? {
        let stored = authority.role_certificate(&identity, host::now());
        take(&mut files, &stored.or_exit(Exit::CannotCreate, &identity)?.files)?;
    }
    let mut hosts = arguments.host_name.clone();
    hosts.push(arguments.proxy_name.to_string());
    let served = authority.server_certificate(&hosts, host::now());
    let served = served.or_exit(Exit::CannotCreate, "client-facing certificate")?;
    take(&mut files, &served.files)?;
    let beside = authority.certificate_path();
    take_file(&mut files, &beside)?;
    take_file(&mut files, &ClusterKeys::path(beside.parent().unwrap_or(&beside)))?;
    Ok(render(arguments, &files))
}

fn identities(arguments: &SecretArguments) -> Result<Vec<PeerIdentity>, Failure> {
    let identity = |role, node| PeerIdentity { role, node };
    let proxy = &arguments.proxy_name;
    let mut all = vec![identity(Role::Proxy, proxy.clone()), identity(Role::Lmtp, proxy.clone())];
    for number in 1..=arguments.storage_nodes {
        let node: Result<NodeName, _> = static_topology::node_name(number).parse();
        all.push(identity(Role::Storage, node.or_exit(Exit::Software, "storage node name")?));
    }
    Ok(all)
}

fn take(files: &mut BTreeMap<String, Vec<u8>>, certificate: &CertificateFiles) -> Result<(), Failure> {
    take_file(files, &certificate.chain)?;
    take_file(files, &certificate.key)
}

fn take_file(files: &mut BTreeMap<String, Vec<u8>>, path: &Path) -> Result<(), Failure> {
    let content = host::bounded_file::read(path, host::bounded_file::SECRET_BYTES_MAX)
        .or_exit(Exit::Io, path.display())?;
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    files.insert(name, content);
    Ok(())
}

/// Renders the YAML. No quoting is needed: names hold only letters, digits, hyphens and dots, and values are base64.
fn render(arguments: &SecretArguments, files: &BTreeMap<String, Vec<u8>>) -> String {
    let mut text =
        format!("apiVersion: v1\nkind: Secret\ntype: Opaque\nmetadata:\n  name: {}\n", arguments.name);
    if let Some(namespace) = &arguments.namespace {
        let _ = writeln!(text, "  namespace: {namespace}");
    }
    text.push_str("data:\n");
    for (name, content) in files {
        let _ = writeln!(text, "  {name}: {}", STANDARD.encode(content));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(directory: &Path, storage_nodes: u64) -> String {
        tls::init();
        let authority = LocalCa::open(directory, host::now()).expect("made");
        ClusterKeys::open(directory).expect("made");
        let arguments = SecretArguments {
            name: "facteur-tls".parse().expect("a name"),
            namespace: Some("mail".parse().expect("a name")),
            storage_nodes,
            host_name: vec!["imap.example.org".to_owned()],
            proxy_name: "proxy".parse().expect("a name"),
            renew: false,
            directory: None,
        };
        manifest(&authority, &arguments).expect("a manifest")
    }

    fn value<'a>(manifest: &'a str, key: &str) -> Option<&'a str> {
        let line = manifest.lines().find_map(|line| line.trim().strip_prefix(key))?;
        line.strip_prefix(": ")
    }

    #[test]
    fn secret_has_pod_credentials_but_not_the_ca_key() {
        let directory = tempfile::tempdir().expect("a directory");
        let text = made(directory.path(), 2);
        assert_eq!((value(&text, "name"), value(&text, "namespace")), (Some("facteur-tls"), Some("mail")));
        for name in [
            "ca.pem",
            "cluster.secret",
            "lmtp-proxy.key",
            "proxy-proxy.pem",
            "server.key",
            "storage-node-2.pem",
        ] {
            let kept = std::fs::read(directory.path().join(name)).expect("kept");
            assert_eq!(value(&text, name), Some(&*STANDARD.encode(kept)), "{name}");
        }
        assert_eq!((value(&text, "ca.key"), value(&text, "storage-node-3.pem")), (None, None));
    }

    #[test]
    fn growing_the_cluster_keeps_existing_certificates() {
        let directory = tempfile::tempdir().expect("a directory");
        let (small, large) = (made(directory.path(), 1), made(directory.path(), 2));
        assert!(small.lines().all(|line| large.contains(line)), "{small}\n{large}");
    }
}
