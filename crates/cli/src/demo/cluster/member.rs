//! One demo process: its directory, address and settings.
//!
//! The settings are written once, with ports that were free at the time, and reused at every later start.

use std::fmt::Write;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use server::compose::static_topology::node_name;
use settings::{Role, Settings};
use tls::NodeName;

use crate::arguments::SettingsArguments;
use crate::commands;
use crate::demo::ReservedPorts;

/// The settings file in a process's directory.
const SETTINGS_FILE: &str = "facteur.toml";
/// The file in a process's directory that captures stdout and stderr.
const LOG_FILE: &str = "facteur.log";
/// Groups per storage node: enough for each to lead a few, and few enough to keep idle load low.
const GROUPS_PER_NODE: usize = 2;

/// The name of the second site. The first has the default name.
pub const SECOND_SITE: &str = "second";

/// The kind of a demo process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessKind {
    /// Stores mail.
    Storage,
    /// Stores mail in the second site.
    SecondSite,
    /// Serves IMAP, POP3, JMAP, ManageSieve and LMTP.
    Proxy,
}

/// One process of the demo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub part: ProcessKind,
    /// The process's number among the processes of its kind, starting at 1.
    pub number: u8,
    /// The process's data directory.
    pub directory: PathBuf,
}

impl Member {
    /// Returns `count` processes of one kind, each with its own subdirectory of `directory`.
    pub fn list(part: ProcessKind, count: u32, directory: &Path) -> Vec<Self> {
        let count = u8::try_from(count).unwrap_or(u8::MAX);
        let member = |number| Self { part, number, directory: directory.join(directory_name(part, number)) };
        (1..=count).map(member).collect()
    }

    /// Returns the process's name, as the commands and pages show it.
    pub fn name(&self) -> String {
        match self.part {
            ProcessKind::Storage | ProcessKind::SecondSite => node_name(self.node_id()),
            ProcessKind::Proxy => self.directory_name(),
        }
    }

    /// Returns the last part of the process's directory.
    pub fn directory_name(&self) -> String {
        directory_name(self.part, self.number)
    }

    /// Returns the process's own loopback address.
    pub fn address(&self) -> Ipv4Addr {
        let tens: u8 = match self.part {
            ProcessKind::Storage => 10,
            ProcessKind::Proxy => 20,
            ProcessKind::SecondSite => 30,
        };
        Ipv4Addr::new(127, 0, 0, tens.saturating_add(self.number))
    }

    /// Returns the process's name in certificates.
    pub fn node(&self) -> NodeName {
        self.name().parse().expect("invariant: letters, a hyphen and a digit")
    }

    fn node_id(&self) -> u64 {
        u64::from(self.number) + if self.part == ProcessKind::SecondSite { 10 } else { 0 }
    }

    /// Returns the process's settings file.
    pub fn settings_file(&self) -> PathBuf {
        self.directory.join(SETTINGS_FILE)
    }

    /// Returns the process's log file.
    pub fn log_file(&self) -> PathBuf {
        self.directory.join(LOG_FILE)
    }

    /// Loads the process's effective settings, or returns `None` if it has no settings file yet.
    ///
    /// # Errors
    ///
    /// Returns every problem with the settings.
    pub fn settings(&self, arguments: &SettingsArguments) -> Result<Option<Settings>, Failure> {
        let file = self.settings_file();
        if !file.exists() {
            return Ok(None);
        }
        let own = SettingsArguments {
            config: Some(file),
            data_dir: Some(self.directory.clone()),
            ..arguments.clone()
        };
        commands::load(&own, None).map(Some)
    }

    /// Writes the process's settings, with free ports, for a cluster of these storage nodes.
    ///
    /// # Errors
    ///
    /// Fails if no port is free or the file cannot be written.
    pub fn write_settings(&self, nodes: &[SocketAddr], reserved: &mut ReservedPorts) -> Result<(), Failure> {
        let file = self.settings_file();
        let text = match self.part {
            ProcessKind::Storage | ProcessKind::SecondSite => self.storage_settings(nodes, reserved),
            ProcessKind::Proxy => self.proxy_settings(nodes, reserved),
        };
        let text =
            text.or_exit(Exit::Unavailable, format_args!("failed to allocate ports on {}", self.address()))?;
        durable_file::replace(&file, text.as_bytes()).or_exit(Exit::CannotCreate, file.display())
    }

    fn storage_settings(&self, nodes: &[SocketAddr], reserved: &mut ReservedPorts) -> io::Result<String> {
        let (rpc, site) = match self.part {
            ProcessKind::SecondSite => {
                let [port] = reserved.pick(self.address())?;
                (Some(SocketAddr::from((self.address(), port))), format!("site = \"{SECOND_SITE}\"\n"))
            }
            _ => (nodes.get(usize::from(self.number).saturating_sub(1)).copied(), String::new()),
        };
        let rpc = rpc.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?;
        let [metrics, api] = reserved.pick(self.address())?;
        let mut listen = listen("rpc", rpc);
        listen.push_str(&listen_own(self, "metrics", metrics));
        listen.push_str(&listen_own(self, "api", api));
        let mut text = self.common_settings(&[Role::Storage], &listen, nodes);
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "node_id = {}\n\
             zone = \"{}\"\n\
             {site}\
             \n\
             [console]\n\
             enabled = true\n\
             \n\
             [storage]\n\
             engine = \"fjall\"\n\
             groups = {}\n\
             cache_bytes = \"32MiB\"\n\
             attachment_search = true\n\
             reserve_bytes = \"64MiB\"\n\
             reserve_percent = 0\n",
            self.node_id(),
            // With a zone for each node, no group has two voters in one.
            char::from(b'a' + self.number - 1),
            groups(nodes)
        );
        Ok(text)
    }

    fn proxy_settings(&self, nodes: &[SocketAddr], reserved: &mut ReservedPorts) -> io::Result<String> {
        let [imap, imaps, pop3s, managesieve, lmtp, metrics, jmap] = reserved.pick(self.address())?;
        let ports = [
            ("imap", imap),
            ("imaps", imaps),
            ("pop3s", pop3s),
            ("managesieve", managesieve),
            ("lmtp", lmtp),
            ("metrics", metrics),
        ];
        let listen: String = ports.map(|(what, port)| listen_own(self, what, port)).concat();
        let mut text = self.common_settings(&[Role::Proxy, Role::Lmtp], &listen, nodes);
        let _ = write!(text, "\n[jmap]\n{}", listen_own(self, "https", jmap));
        let _ = write!(text, "\n[storage]\ngroups = {}\n", groups(nodes));
        Ok(text)
    }

    /// The returned text ends inside the `cluster` section.
    fn common_settings(&self, roles: &[Role], listen: &str, nodes: &[SocketAddr]) -> String {
        let roles: Vec<String> = roles.iter().map(|role| format!("\"{}\"", role.word())).collect();
        let nodes: Vec<String> =
            (1..).zip(nodes).map(|(number, address)| format!("\"{number}={address}\"")).collect();
        format!(
            "# Generated by the first `facteur serve --demo --nodes` in the directory above.\n\
             \n\
             [server]\n\
             roles = [{}]\n\
             host_name = \"{}\"\n\
             shutdown_timeout = \"5s\"\n\
             \n\
             [listen]\n\
             {listen}\
             \n\
             [log]\n\
             level = \"info\"\n\
             \n\
             [cluster]\n\
             nodes = [{}]\n",
            roles.join(", "),
            self.name(),
            nodes.join(", ")
        )
    }
}

fn directory_name(part: ProcessKind, number: u8) -> String {
    match part {
        ProcessKind::Storage => format!("storage-{number}"),
        ProcessKind::SecondSite => format!("{SECOND_SITE}-{number}"),
        ProcessKind::Proxy => format!("proxy-{number}"),
    }
}

fn groups(nodes: &[SocketAddr]) -> usize {
    nodes.len() * GROUPS_PER_NODE
}

fn listen_own(member: &Member, what: &str, port: u16) -> String {
    listen(what, SocketAddr::from((member.address(), port)))
}

fn listen(what: &str, address: SocketAddr) -> String {
    format!("{what} = [\"{address}\"]\n")
}

#[cfg(test)]
mod tests {
    use settings::Sources;

    use super::*;

    fn nodes() -> Vec<SocketAddr> {
        let address = |member: &Member| SocketAddr::from((member.address(), 7700));
        Member::list(ProcessKind::Storage, 3, Path::new("/srv/demo")).iter().map(address).collect()
    }

    fn read(text: String) -> Settings {
        let sources = Sources { file: Some((SETTINGS_FILE.into(), text)), ..Sources::default() };
        Settings::from_sources(&sources).expect("valid")
    }

    #[test]
    fn each_process_has_a_name_directory_and_address() {
        let nodes = Member::list(ProcessKind::Storage, 9, Path::new("/srv/demo"));
        let proxies = Member::list(ProcessKind::Proxy, 2, Path::new("/srv/demo"));
        assert_eq!((nodes.len(), proxies.len()), (9, 2));
        assert_eq!(nodes[8].directory, Path::new("/srv/demo/storage-9"));
        assert_eq!(nodes[8].address(), Ipv4Addr::new(127, 0, 0, 19));
        assert_eq!(nodes[8].node().as_str(), "node-9");
        assert_eq!(proxies[1].name(), "proxy-2");
        assert_eq!(proxies[1].address(), Ipv4Addr::new(127, 0, 0, 22));
        assert_eq!(proxies[1].node().as_str(), "proxy-2");
    }

    #[test]
    fn storage_node_settings_are_valid() {
        let members = Member::list(ProcessKind::Storage, 3, Path::new("/srv/demo"));
        // The kernel normally picks the port; any value will do here.
        let listen = listen("rpc", nodes()[1]) + &listen_own(&members[1], "metrics", 9464);
        let text = members[1].common_settings(&[Role::Storage], &listen, &nodes()) + "node_id = 2\n";
        let settings = read(text);
        assert_eq!(settings.server.roles, [Role::Storage]);
        assert_eq!(settings.listen.rpc, [nodes()[1]]);
        assert_eq!(settings.cluster.node_id, 2);
        assert_eq!(settings.cluster.nodes[2].to_string(), "3=127.0.0.13:7700");
    }

    #[test]
    fn proxy_settings_are_valid() {
        let proxy = &Member::list(ProcessKind::Proxy, 1, Path::new("/srv/demo"))[0];
        let listen: String = [("imap", 143), ("imaps", 993), ("lmtp", 24), ("metrics", 9464)]
            .map(|(what, port)| listen_own(proxy, what, port))
            .concat();
        let settings = read(proxy.common_settings(&[Role::Proxy, Role::Lmtp], &listen, &nodes()));
        assert_eq!(settings.server.roles, [Role::Proxy, Role::Lmtp]);
        assert_eq!(settings.server.host_name.as_deref(), Some("proxy-1"));
        assert_eq!(settings.listen.imaps, ["127.0.0.21:993".parse().expect("an address")]);
    }
}
