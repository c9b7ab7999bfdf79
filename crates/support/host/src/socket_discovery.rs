//! Lets admin commands find the local server's socket from its settings file alone.
//!
//! A service manager may set the data directory in ways that the settings file does not show: by variable, argument or
//! working directory. A server with a runtime directory therefore creates two symlinks there, to its settings file and
//! to its admin socket. The directory is removed when the service stops.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use settings::{Origin, Settings};

use crate::service_manager::service_directory;

/// The service's runtime directory, as configured in `deploy/facteur.service`.
pub const RUNTIME_DIRECTORY: &str = "/run/facteur";

const SETTINGS_LINK: &str = "settings";
const SOCKET_LINK: &str = "administration";

/// Creates the symlinks, if the service manager provided a runtime directory.
pub fn publish(settings_file: Option<&Path>, socket: Option<&Path>) {
    let directory = service_directory("RUNTIME_DIRECTORY");
    let (Some(directory), Some(file), Some(socket)) = (directory, settings_file, socket) else {
        return;
    };
    if let Err(error) = publish_in(&directory, file, socket) {
        tracing::warn!(%error, "failed to publish the admin socket's location; admin commands will need --data-dir");
    }
}

fn publish_in(directory: &Path, settings_file: &Path, socket: &Path) -> io::Result<()> {
    for (name, target) in [(SETTINGS_LINK, settings_file), (SOCKET_LINK, socket)] {
        let link = directory.join(name);
        // Anything but a symlink is not ours: leave it, and let creating the link fail.
        if fs::symlink_metadata(&link).is_ok_and(|found| found.is_symlink()) {
            fs::remove_file(&link)?;
        }
        symlink(std::path::absolute(target)?, &link)?;
    }
    Ok(())
}

/// Returns the settings file of the service with this runtime directory.
pub fn settings_file(directory: &Path) -> Option<PathBuf> {
    fs::read_link(directory.join(SETTINGS_LINK)).ok()
}

/// Returns the admin socket for these settings: that of the service running with the same file, or else the one in the
/// data directory. An explicit argument or variable overrides both.
pub fn socket(directory: &Path, settings_file: Option<&Path>, settings: &Settings) -> PathBuf {
    if let Some(file) = settings_file
        && !is_explicit(settings)
        && let Ok(service) = fs::canonicalize(directory.join(SETTINGS_LINK))
        && fs::canonicalize(file).is_ok_and(|file| file == service)
        && let Ok(socket) = fs::read_link(directory.join(SOCKET_LINK))
    {
        return socket;
    }
    settings.server.data_dir.join(settings.listen.admin_socket.as_deref().unwrap_or(Path::new("admin.sock")))
}

/// Returns whether the caller set the socket's location by argument or environment variable.
fn is_explicit(settings: &Settings) -> bool {
    let keys = ["server.data_dir", "listen.admin_socket"];
    let mut options = settings.effective().iter();
    options.any(|option| {
        let explicit = matches!(option.origin, Origin::Argument { .. } | Origin::Environment { .. });
        explicit && keys.contains(&option.key)
    })
}

#[cfg(test)]
mod tests {
    use settings::{Override, Sources};

    use super::*;

    fn settings(overrides: Vec<Override>) -> Settings {
        let sources = Sources { overrides, ..Sources::default() };
        Settings::from_sources(&sources).expect("valid")
    }

    #[test]
    fn service_is_found_by_its_settings_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let (run, files) = (directory.path().join("run"), directory.path().join("etc"));
        fs::create_dir(&run).expect("made");
        fs::create_dir(&files).expect("made");
        let (file, other) = (files.join("facteur.toml"), files.join("other.toml"));
        fs::write(&file, "").expect("written");
        fs::write(&other, "").expect("written");
        let unnamed = settings(Vec::new());
        let (service, own) = (Path::new("/srv/mail/admin.sock"), Path::new("facteur-data/admin.sock"));
        assert_eq!(socket(&run, Some(&file), &unnamed), own, "no service is running");
        for _start in 0..2 {
            publish_in(&run, &file, service).expect("told");
        }
        assert_eq!(socket(&run, Some(&file), &unnamed), service);
        assert_eq!(settings_file(&run), Some(file.clone()));
        assert_eq!(socket(&run, Some(&other), &unnamed), own, "that is another server");
        assert_eq!(socket(&run, None, &unnamed), own);
        let named = settings(vec![Override::new("server.data_dir", "/srv/other", "--data-dir")]);
        let expected = Path::new("/srv/other/admin.sock");
        assert_eq!(socket(&run, Some(&file), &named), expected, "an explicit location wins");
    }
}
