//! Changes a machine's settings file, and writes the files beside it.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use host::exit::{Exit, Failure, OrExit};
use settings::{Settings, Sources, edit};

/// The port of `listen.rpc`, unless an address names another.
const RPC_PORT: u16 = 7700;

/// A settings file, with changes that are not saved yet.
#[derive(Clone)]
pub(super) struct SettingsFile {
    pub(super) path: PathBuf,
    text: String,
}

impl SettingsFile {
    /// Reads the file. A missing one is empty.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let read = host::bounded_file::read(path, host::bounded_file::SECRET_BYTES_MAX);
        let text = match read.and_then(|bytes| String::from_utf8(bytes).map_err(io::Error::other)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            read => read.or_exit(Exit::Config, path.display())?,
        };
        Ok(Self { path: std::path::absolute(path).or_exit(Exit::Config, path.display())?, text })
    }

    pub(super) fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("/"))
    }

    /// Sets an option to a TOML value.
    pub(super) fn set(&mut self, key: &str, value: &str) {
        self.text = edit::with_option(&self.text, key, value);
    }

    /// Returns the settings in the changed file alone.
    pub(super) fn settings(&self) -> Result<Settings, Failure> {
        let sources = Sources { file: Some((self.path.clone(), self.text.clone())), ..Sources::default() };
        Settings::from_sources(&sources).map_err(|problems| {
            Failure::of_lines(Exit::Config, problems.iter().map(ToString::to_string).collect())
        })
    }

    /// Saves the file with its owner and mode.
    pub(super) fn save(&self) -> Result<(), Failure> {
        self.settings()?;
        // Configuration management may have made it a link.
        let path = fs::canonicalize(&self.path).or_exit(Exit::Config, self.path.display())?;
        let before = fs::metadata(&path).or_exit(Exit::Config, path.display())?;
        replace(&path, self.text.as_bytes(), before.permissions(), Some(before.uid()), Some(before.gid()))
            .or_exit(Exit::CannotCreate, path.display())
    }

    /// Saves the file as [`write_private`] does, because a URL in it may hold a token.
    pub(super) fn save_private(&self, group: Option<u32>) -> Result<(), Failure> {
        let path = fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        write_private(&path, self.text.as_bytes(), group)
    }
}

/// Writes a file that only this user and `group` can read, and creates its directories.
pub(super) fn write_private(path: &Path, content: &[u8], group: Option<u32>) -> Result<(), Failure> {
    let write = || {
        let missing: Vec<&Path> =
            path.ancestors().skip(1).take_while(|directory| !directory.exists()).collect();
        for directory in missing.into_iter().rev() {
            fs::create_dir(directory)?;
            fs::set_permissions(
                directory,
                Permissions::from_mode(if group.is_some() { 0o755 } else { 0o700 }),
            )?;
        }
        replace(
            path,
            content,
            Permissions::from_mode(if group.is_some() { 0o640 } else { 0o600 }),
            None,
            group,
        )
    };
    write().or_exit(Exit::CannotCreate, path.display())
}

/// Replaces a file atomically and durably. It has its owner and mode before it has its name.
fn replace(
    path: &Path,
    content: &[u8],
    mode: Permissions,
    user: Option<u32>,
    group: Option<u32>,
) -> io::Result<()> {
    let temporary = path.with_added_extension(format!("new-{:016x}", u64::from_le_bytes(host::random())));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    file.write_all(content)?;
    fchown(&file, user, group)?;
    file.set_permissions(mode)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(path.parent().unwrap_or(Path::new("/")))?.sync_all()
}

/// Returns `host:port` for a host that may lack the port.
pub(super) fn with_port(host: &str) -> String {
    match host.parse() {
        Ok(address) => SocketAddr::new(address, RPC_PORT).to_string(),
        Err(_) if host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) => {
            host.to_owned()
        }
        Err(_) => format!("{host}:{RPC_PORT}"),
    }
}

/// Returns `listen.rpc` for a node with this `host:port`. A host name may resolve to a loopback address on the host itself.
pub(super) fn rpc_listeners(address: &str) -> String {
    if address.parse::<SocketAddr>().is_ok() {
        return edit::list([address]);
    }
    let port = address.rsplit(':').next().unwrap_or_default();
    edit::list([format!("[::]:{port}"), format!("0.0.0.0:{port}")])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_listens_on_its_address_or_for_a_name_on_all() {
        for (host, listeners) in [
            ("host-2", r#"["[::]:7700", "0.0.0.0:7700"]"#),
            ("host-2:7", r#"["[::]:7", "0.0.0.0:7"]"#),
            ("192.0.2.2", r#"["192.0.2.2:7700"]"#),
            ("2001:db8::2", r#"["[2001:db8::2]:7700"]"#),
            ("[2001:db8::2]:7", r#"["[2001:db8::2]:7"]"#),
        ] {
            assert_eq!(rpc_listeners(&with_port(host)), listeners);
        }
    }
}
