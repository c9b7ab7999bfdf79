//! The directory layout of the cluster demo.
//!
//! | Path | Contents |
//! |---|---|
//! | `LOCK` | locked by the supervisor while it runs |
//! | `demo-password` | the account's password |
//! | `tls/` | the CA and the storage nodes' shared secret |
//! | `storage-1/`, `second-1/`, `proxy-1/`, ... | the data directory of one process |

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use data_dir::{DataDir, LOCK_FILE};
use host::exit::{Exit, Failure, OrExit};

use crate::arguments::SettingsArguments;

use super::super::ReservedPorts;
use super::super::setup::{SETTINGS_FILE, USED_FILE};
use super::super::size::DemoSize;
use super::member::{Member, ProcessKind};

/// The demo's processes, with their directories created and their settings written.
pub struct DemoLayout {
    /// Holds the lock.
    pub data: DataDir,
    pub nodes: Vec<Member>,
    /// The storage nodes of the second site, if there is one.
    pub second_site: Vec<Member>,
    pub proxies: Vec<Member>,
    ports: ReservedPorts,
}

/// Returns whether a directory holds a cluster demo.
pub fn is_cluster(directory: &Path) -> bool {
    first_node(directory).is_some_and(|node| node.settings_file().exists())
}

fn first_node(directory: &Path) -> Option<Member> {
    Member::list(ProcessKind::Storage, 1, directory).pop()
}

impl DemoLayout {
    /// Creates whatever is missing, so that an interrupted start resumes.
    ///
    /// # Errors
    ///
    /// Fails if the directory belongs to another server or to a cluster with a different node count.
    pub fn prepare(data: DataDir, size: DemoSize, arguments: &SettingsArguments) -> Result<Self, Failure> {
        let directory = data.path().to_owned();
        if data.join(SETTINGS_FILE).exists() || data.join(USED_FILE).exists() {
            let taken = format!("{}: holds the data of a single-process server", directory.display());
            return Err(Failure::new(Exit::Usage, taken).advise("choose another directory with --data-dir"));
        }
        // Once there is a second site, it may have become the primary one.
        let mut second_site = Member::list(ProcessKind::SecondSite, size.nodes, &directory);
        if !size.has_second_site && !second_site.iter().any(|node| node.settings_file().exists()) {
            second_site.clear();
        }
        let mut layout = Self {
            data,
            second_site,
            nodes: Member::list(ProcessKind::Storage, size.nodes, &directory),
            proxies: Member::list(ProcessKind::Proxy, size.proxies, &directory),
            ports: ReservedPorts::default(),
        };
        let addresses = match layout.kept_addresses(arguments)? {
            Some(kept) => same_count(&directory, kept, size)?,
            None => layout.choose_addresses()?,
        };
        for member in layout.nodes.iter().chain(&layout.second_site).chain(&layout.proxies) {
            layout.data.private(&member.directory_name())?;
            if !member.settings_file().exists() {
                member.write_settings(&addresses, &mut layout.ports)?;
            }
        }
        Ok(layout)
    }

    /// Returns all processes in start order.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.nodes.iter().chain(&self.second_site).chain(&self.proxies)
    }

    /// Returns the file whose lock tells the processes that the supervisor is running.
    pub fn lock_file(&self) -> PathBuf {
        self.data.join(LOCK_FILE)
    }

    /// Returns the storage node addresses that an earlier start chose.
    fn kept_addresses(&self, arguments: &SettingsArguments) -> Result<Option<Vec<SocketAddr>>, Failure> {
        let Some(settings) =
            first_node(self.data.path()).map(|node| node.settings(arguments)).transpose()?.flatten()
        else {
            return Ok(None);
        };
        let parse = |node: &settings::NodeAddress| {
            let address = node.address.parse();
            address.or_exit(Exit::Config, format_args!("`cluster.nodes`: {node}"))
        };
        let addresses: Result<Vec<_>, _> = settings.cluster.nodes.iter().map(parse).collect();
        addresses.map(Some)
    }

    fn choose_addresses(&mut self) -> Result<Vec<SocketAddr>, Failure> {
        let choose = |node: &Member| {
            let [port] = self
                .ports
                .pick(node.address())
                .or_exit(Exit::Unavailable, format_args!("failed to allocate ports on {}", node.address()))?;
            Ok(SocketAddr::from((node.address(), port)))
        };
        self.nodes.iter().map(choose).collect()
    }
}

/// Checks that the node count is that of the first start.
fn same_count(directory: &Path, kept: Vec<SocketAddr>, size: DemoSize) -> Result<Vec<SocketAddr>, Failure> {
    let asked = usize::try_from(size.nodes).unwrap_or(usize::MAX);
    if kept.len() == asked {
        return Ok(kept);
    }
    let line = format!(
        "{}: holds a demo with --nodes {}, which cannot be changed; choose another directory with \
         --data-dir",
        directory.display(),
        kept.len()
    );
    Err(Failure::new(Exit::Usage, line))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use settings::Settings;

    use super::*;

    fn prepare(directory: &Path, nodes: u32, proxies: u32) -> Result<DemoLayout, Failure> {
        let mut settings = Settings::default();
        settings.server.data_dir = directory.to_owned();
        let data = DataDir::open(&settings)?;
        DemoLayout::prepare(
            data,
            DemoSize { nodes, proxies, has_second_site: false },
            &SettingsArguments::default(),
        )
    }

    /// Writes the files of an earlier start, with ports that no test listens on.
    fn start_before(directory: &Path, nodes: u8) {
        let first = first_node(directory).expect("invariant: one was asked for");
        fs::create_dir_all(&first.directory).expect("made");
        let addresses: Vec<String> =
            (1..=nodes).map(|number| format!("\"{number}=127.0.0.1{number}:7700\"")).collect();
        let text = format!(
            "[server]\nroles = [\"storage\"]\n[listen]\nrpc = [\"127.0.0.11:7700\"]\n[cluster]\nnodes = [{}]\n",
            addresses.join(", ")
        );
        fs::write(first.settings_file(), text).expect("written");
    }

    #[test]
    fn node_count_is_fixed_by_the_first_start() {
        let directory = tempfile::tempdir().expect("a directory");
        start_before(directory.path(), 3);
        assert!(is_cluster(directory.path()));
        let failure = prepare(directory.path(), 5, 2).err().expect("refused");
        assert_eq!(failure.exit(), Exit::Usage);
        assert!(failure.lines()[0].contains("--nodes 3"), "{:?}", failure.lines());
    }

    #[test]
    fn directory_of_another_server_is_rejected() {
        for file in [SETTINGS_FILE, USED_FILE] {
            let directory = tempfile::tempdir().expect("a directory");
            fs::write(directory.path().join(file), "").expect("written");
            assert!(!is_cluster(directory.path()));
            let failure = prepare(directory.path(), 3, 2).err().expect("refused");
            assert!(failure.lines()[0].contains("single-process"), "{:?}", failure.lines());
            assert!(!directory.path().join("storage-1").exists());
        }
    }
}
