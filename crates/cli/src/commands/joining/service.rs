//! The package's systemd service, and the user whose files a joining machine gets.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, chown};
use std::path::Path;
use std::process::{Command, Stdio};

use host::exit::{Exit, Failure, OrExit};
use host::service_user::ServiceUser;
use rustix::process::{getegid, geteuid};

/// The `CacheDirectory` of `deploy/facteur.service`.
const CACHE_DIRECTORY: &str = "/var/cache/facteur";

/// How the server runs on this machine.
pub(super) struct Service {
    /// `None` if that is the caller.
    user: Option<ServiceUser>,
    /// Whether systemd runs it.
    pub(super) is_managed: bool,
}

impl Service {
    pub(super) fn find(data: &Path, settings_file: &Path) -> Self {
        let has_unit = || {
            let mut command = Command::new("systemctl");
            command.args(["cat", "facteur"]).stdout(Stdio::null()).stderr(Stdio::null());
            Path::new("/run/systemd/system").exists() && command.status().is_ok_and(|status| status.success())
        };
        Self {
            user: ServiceUser::find(data, Some(settings_file)),
            is_managed: settings_file == Path::new(super::SERVICE_SETTINGS) && has_unit(),
        }
    }

    /// Runs `work` with the permissions of the server.
    pub(super) fn as_user<T: Send>(
        &self,
        work: impl FnOnce() -> Result<T, Failure> + Send,
    ) -> Result<T, Failure> {
        match &self.user {
            Some(user) => user.run_as(work)?,
            None => work(),
        }
    }

    /// Returns the group through which the server reads the caller's files, unless it is the caller.
    pub(super) fn group(&self) -> Result<Option<u32>, Failure> {
        self.user.as_ref().map(|user| user.run_as(|| getegid().as_raw())).transpose()
    }

    /// Creates the data directory for the server, if it is missing.
    pub(super) fn create_directory(&self, data: &Path) -> Result<(), Failure> {
        if data.exists() {
            return Ok(());
        }
        let (user, group) = self.as_user(|| Ok((geteuid().as_raw(), getegid().as_raw())))?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(data)
            .and_then(|()| chown(data, Some(user), Some(group)))
            .or_exit(Exit::CannotCreate, data.display())
    }

    /// Runs `systemctl VERB facteur`, if systemd runs the server.
    pub(super) fn control(&self, verb: &str) -> Result<(), Failure> {
        if !self.is_managed {
            return Ok(());
        }
        let status = Command::new("systemctl")
            .args([verb, "facteur"])
            .status()
            .or_exit(Exit::Unavailable, "systemctl")?;
        if status.success() {
            return Ok(());
        }
        Err(Failure::new(Exit::Unavailable, format!("`systemctl {verb} facteur` failed"))
            .advise("`journalctl -u facteur` has the cause"))
    }

    /// Lets the storage node with this name start with an empty data directory.
    pub(super) fn remove_marker(&self, node: &str) -> Result<(), Failure> {
        if !self.is_managed {
            return Ok(());
        }
        let marker = Path::new(CACHE_DIRECTORY).join(format!("{node}.data-directory"));
        match fs::remove_file(&marker) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.or_exit(Exit::CannotCreate, marker.display()),
        }
    }
}
