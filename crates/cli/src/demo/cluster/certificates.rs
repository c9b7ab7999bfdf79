//! Issues the demo processes' certificates as for a multi-machine cluster: only the supervisor has the CA key, and no
//! proxy has the storage nodes' shared secret.

use std::path::Path;
use std::time::Duration;

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use pki::cluster_keys::ClusterKeys;
use tls::pki::Validity;
use tls::{CertificatePem, LocalCa, PeerIdentity, Role};

use super::layout::DemoLayout;
use super::member::{Member, ProcessKind};

/// Name of the CA directory, and of each process's certificate directory.
const DIRECTORY: &str = "tls";
/// Certificates are reissued at each start, so this bounds one run of the demo. Clients reject lifetimes above 398
/// days.
const LIFETIME: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Creates the CA at the first start and issues every process's certificates.
pub fn issue(layout: &DemoLayout) -> Result<(), Failure> {
    let directory = layout.data.join(DIRECTORY);
    let authority = LocalCa::open(&directory, host::now());
    let authority = authority.or_exit(Exit::CannotCreate, directory.display())?;
    ClusterKeys::open(&directory)?;
    for member in layout.members() {
        let own = layout.data.private(&format!("{}/{DIRECTORY}", member.directory_name()))?;
        copy("ca.pem", &directory, &own)?;
        issue_roles(&authority, member, &own)?;
        issue_server(&authority, member, &own)?;
        if member.part != ProcessKind::Proxy {
            let secret = ClusterKeys::path(Path::new(""));
            copy(&secret.to_string_lossy(), &directory, &own)?;
        }
    }
    Ok(())
}

/// Issues a process's mTLS certificates.
fn issue_roles(authority: &LocalCa, member: &Member, directory: &Path) -> Result<(), Failure> {
    let roles: &[Role] = match member.part {
        ProcessKind::Storage | ProcessKind::SecondSite => &[Role::Storage],
        ProcessKind::Proxy => &[Role::Proxy, Role::Lmtp],
    };
    for role in roles {
        let identity = PeerIdentity { role: *role, node: member.node() };
        let issued = authority.authority().issue_role(&identity, validity());
        let issued = issued.or_exit(Exit::Software, &identity)?;
        write(&issued, directory, &format!("{role}-{}", identity.node))?;
    }
    Ok(())
}

/// Issues a process's client-facing certificate.
fn issue_server(authority: &LocalCa, member: &Member, directory: &Path) -> Result<(), Failure> {
    let names = [member.address().to_string(), member.name(), "localhost".to_owned()];
    let issued = authority.authority().issue_server(&names, validity());
    let issued = issued.or_exit(Exit::Software, "client-facing certificate")?;
    write(&issued, directory, "server")
}

fn validity() -> Validity {
    Validity { issued: host::now(), lasts: LIFETIME }
}

fn write(issued: &CertificatePem, directory: &Path, name: &str) -> Result<(), Failure> {
    let files = [("key", issued.key.as_str()), ("pem", issued.chain.as_str())];
    for (extension, text) in files {
        let path = directory.join(format!("{name}.{extension}"));
        durable_file::replace(&path, text.as_bytes()).or_exit(Exit::CannotCreate, path.display())?;
    }
    Ok(())
}

fn copy(name: &str, from: &Path, to: &Path) -> Result<(), Failure> {
    let from = from.join(name);
    let to = to.join(name);
    let bytes = std::fs::read(&from).or_exit(Exit::Io, from.display())?;
    durable_file::replace(&to, &bytes).or_exit(Exit::CannotCreate, to.display())
}
