//! `facteur pki`: the CA and the certificates for mTLS within a cluster.

mod renew;
mod replace;
mod rotate_cluster;
mod secret;

use std::path::{Path, PathBuf};

use host::exit::{Exit, Failure, OrExit};
use host::output;
use pki::cluster_keys::ClusterKeys;
use tls::{LocalCa, NodeName, PeerIdentity};

use crate::arguments::{CertificateSubject, PkiCommand, SECRET_NODES_MAX, SettingsArguments};
use crate::commands;

/// Creates or rotates the CA, or issues certificates.
pub fn run(arguments: &SettingsArguments, command: PkiCommand) -> Result<(), Failure> {
    match command {
        PkiCommand::Init { directory } => init(&ca_directory(arguments, directory)?),
        PkiCommand::Issue { role, name, renew, directory } => {
            let directory = ca_directory(arguments, directory)?;
            if renew {
                require_ca(&directory)?;
            }
            issue(&directory, role, &name, renew)
        }
        PkiCommand::Renew { directory } => renew::run(&ca_directory(arguments, directory)?),
        PkiCommand::Replace { subject, step, directory } => {
            if let Some(instructions) = rotate_cluster::run(arguments, directory.as_deref(), subject, step)? {
                return output::print(&instructions);
            }
            let instructions = replace::run(&ca_directory(arguments, directory)?, subject, step)?;
            output::print(&instructions)
        }
        PkiCommand::Secret(mut secret) => {
            let directory = ca_directory(arguments, secret.directory.clone())?;
            if secret.renew {
                require_ca(&directory)?;
            }
            let authority = open(&directory)?;
            if secret.renew {
                secret.host_name.extend(authority.server_names());
                let is_issued = |number: &u64| directory.join(format!("storage-node-{number}.pem")).exists();
                secret.storage_nodes = (secret.storage_nodes..=SECRET_NODES_MAX)
                    .rfind(is_issued)
                    .unwrap_or(secret.storage_nodes);
            }
            ClusterKeys::open(&directory)?;
            output::print(&secret::manifest(&authority, &secret)?)
        }
    }
}

fn ca_directory(arguments: &SettingsArguments, directory: Option<PathBuf>) -> Result<PathBuf, Failure> {
    match directory {
        Some(directory) => Ok(directory),
        None => {
            let settings = commands::load(arguments, None)?;
            Ok(settings.server.data_dir.join(&settings.tls.ca_dir))
        }
    }
}

fn init(directory: &Path) -> Result<(), Failure> {
    let authority = open(directory)?;
    ClusterKeys::open(directory)?;
    let shown = authority.certificate_path();
    output::print(&format!(
        "CA certificate: {}\nshared secret: {}\n",
        shown.display(),
        ClusterKeys::path(directory).display()
    ))
}

fn issue(
    directory: &Path,
    holder: CertificateSubject,
    name: &NodeName,
    keeps_names: bool,
) -> Result<(), Failure> {
    let authority = open(directory)?;
    let stored = match holder {
        CertificateSubject::Process(role) => {
            let node = name.clone();
            authority.role_certificate(&PeerIdentity { role, node }, host::now())
        }
        CertificateSubject::MailServer => {
            let kept = if keeps_names { authority.server_names() } else { Vec::new() };
            authority.server_certificate(&[vec![name.to_string()], kept].concat(), host::now())
        }
    };
    let stored = stored.or_exit(Exit::CannotCreate, name)?;
    if !stored.renewed {
        output::print_error(
            "kept the existing certificate, which is not due for renewal; delete it to get a new one",
        );
    }
    let chain = stored.files.chain;
    let key = stored.files.key;
    output::print(&format!("certificate: {}\nkey: {}\n", chain.display(), key.display()))
}

fn require_ca(directory: &Path) -> Result<(), Failure> {
    if ["ca.pem", "ca.key"].iter().all(|file| directory.join(file).exists()) {
        Ok(())
    } else {
        Err(Failure::new(
            Exit::Config,
            format!("{}: the cluster's ca.pem and ca.key are not here", directory.display()),
        )
        .advise("nothing was changed; repeat this in the directory in which the CA was created"))
    }
}

fn open(directory: &Path) -> Result<LocalCa, Failure> {
    let shown = directory.display();
    let is_new = !directory.join("ca.pem").exists();
    let authority = LocalCa::open(directory, host::now()).or_exit(Exit::CannotCreate, &shown);
    let authority = authority.map_err(|failure| {
        if is_new {
            failure
        } else {
            failure.advise("pass the directory that has the cluster's ca.key with --directory")
        }
    })?;
    if is_new {
        output::print_error(&format!(
            "created a new CA in {shown}; to issue certificates for an existing cluster, pass the directory that has \
             its ca.key with --directory"
        ));
    }
    Ok(authority)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_issues_cluster_and_server_certificates() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let ca_directory = directory.path().join("tls");
        init(&ca_directory).expect("made");
        let identity: PeerIdentity = "facteur://storage/node-1".parse().expect("an identity");
        issue(&ca_directory, CertificateSubject::Process(identity.role), &identity.node, false)
            .expect("issued");
        issue(&ca_directory, CertificateSubject::MailServer, &identity.node, false).expect("issued");
        for file in [
            "ca.pem",
            "ca.key",
            "cluster.secret",
            "storage-node-1.pem",
            "storage-node-1.key",
            "server.pem",
            "server.key",
        ] {
            assert!(ca_directory.join(file).is_file(), "{file}");
        }
        let files = tls::ClusterFiles {
            authorities: ca_directory.join("ca.pem"),
            chain: ca_directory.join("storage-node-1.pem"),
            key: ca_directory.join("storage-node-1.key"),
        };
        let cluster = tls::ClusterTls::load(files, tls::Clock::system()).expect("usable");
        assert_eq!(cluster.identity(), identity);
    }
}
