//! Finds the user that the service runs as, and runs file checks with that user's credentials.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

use crate::exit::{Exit, Failure, OrExit};

/// The user that the packages create.
const NAME: &str = "facteur";
/// The directory that holds the settings of system services.
const SERVICE_SETTINGS: &str = "/etc";

/// A user with its primary and supplementary groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceUser {
    name: String,
    user: u32,
    group: u32,
    groups: Vec<u32>,
}

/// The contents of `/etc/passwd` and `/etc/group`.
struct UserDatabase {
    users: String,
    groups: String,
}

impl ServiceUser {
    /// Returns the user that a server with this data directory runs as: the directory's owner or, if it does not exist
    /// yet and the settings are a service's, the package's user. Returns `None` if that is the caller or cannot be
    /// checked: only root can switch credentials.
    pub fn find(data_directory: &Path, settings_file: Option<&Path>) -> Option<Self> {
        if !geteuid().is_root() {
            return None;
        }
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let accounts = UserDatabase { users: read("/etc/passwd"), groups: read("/etc/group") };
        match fs::metadata(data_directory) {
            Ok(metadata) if metadata.uid() == 0 => None,
            Ok(metadata) => Some(accounts.user(metadata.uid(), metadata.gid())),
            Err(_) => {
                let file = std::path::absolute(settings_file?).ok()?;
                file.starts_with(SERVICE_SETTINGS).then(|| accounts.named(NAME))?
            }
        }
    }

    /// Describes the user for messages.
    pub fn description(&self) -> String {
        format!("the user {}", self.name)
    }

    /// Runs a check with this user's credentials only. The kernel decides each access, so ACLs and parent directories
    /// apply as they do for the service.
    ///
    /// # Errors
    ///
    /// Fails if the credentials cannot be assumed.
    pub fn run_as<T: Send>(&self, run_as: impl FnOnce() -> T + Send) -> Result<T, Failure> {
        // On Linux, credentials are per thread, and this thread ends with the check.
        let outcome = std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                let groups: Vec<Gid> = self.groups.iter().copied().map(Gid::from_raw).collect();
                set_thread_groups(&groups)?;
                set_thread_gid(Gid::from_raw(self.group))?;
                set_thread_uid(Uid::from_raw(self.user))?;
                Ok::<_, rustix::io::Errno>(run_as())
            });
            thread.join()
        });
        let outcome = outcome.map_err(|_| Failure::new(Exit::Software, "the file check panicked"))?;
        outcome.or_exit(Exit::NoPermission, self.description())
    }
}

/// Resolves a group name or number to its id.
///
/// # Errors
///
/// Fails if the group does not exist.
pub fn group_number(group: &str) -> io::Result<u32> {
    if let Ok(number) = group.parse() {
        return Ok(number);
    }
    let accounts = UserDatabase { users: String::new(), groups: fs::read_to_string("/etc/group")? };
    let unknown = || io::Error::new(io::ErrorKind::NotFound, format!("group {group} does not exist"));
    accounts.group(group).ok_or_else(unknown)
}

impl UserDatabase {
    fn group(&self, name: &str) -> Option<u32> {
        let mut groups = self.groups.lines().map(|line| line.split(':'));
        groups.find_map(|mut fields| (fields.next() == Some(name)).then(|| fields.nth(1)?.parse().ok())?)
    }

    fn user(&self, user: u32, group: u32) -> ServiceUser {
        let known = self.entries().find(|entry| entry.user == user);
        known.unwrap_or(ServiceUser { name: user.to_string(), user, group, groups: Vec::new() })
    }

    fn named(&self, name: &str) -> Option<ServiceUser> {
        self.entries().find(|entry| entry.name == name)
    }

    fn entries(&self) -> impl Iterator<Item = ServiceUser> {
        self.users.lines().filter_map(|line| {
            let mut fields = line.split(':');
            let name = fields.next()?;
            let user = fields.nth(1)?.parse().ok()?;
            let group = fields.next()?.parse().ok()?;
            Some(ServiceUser { name: name.to_owned(), user, group, groups: self.groups_of(name) })
        })
    }

    fn groups_of(&self, name: &str) -> Vec<u32> {
        let groups = self.groups.lines().filter_map(|line| {
            let (rest, members) = line.rsplit_once(':')?;
            let is_member = members.split(',').any(|member| member.trim() == name);
            is_member.then(|| rest.rsplit(':').next()?.parse().ok())?
        });
        groups.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;

    fn accounts() -> UserDatabase {
        UserDatabase {
            users:
                "root:x:0:0:root:/root:/bin/sh\nfacteur:x:990:989:Facteur:/var/lib/facteur:/sbin/nologin\n"
                    .to_owned(),
            groups: "root:x:0:\nssl-cert:x:110:postgres,facteur\nmail:x:8:facteurs\nfacteur:x:989:\n"
                .to_owned(),
        }
    }

    #[test]
    fn user_includes_supplementary_groups() {
        let facteur = ServiceUser { name: "facteur".to_owned(), user: 990, group: 989, groups: vec![110] };
        assert_eq!(accounts().named("facteur"), Some(facteur.clone()));
        assert_eq!(accounts().user(990, 7), facteur);
        let unknown = accounts().user(65_532, 65_532);
        assert_eq!((unknown.description().as_str(), unknown.group), ("the user 65532", 65_532));
    }

    #[test]
    fn group_resolves_by_name_or_number() {
        assert_eq!(accounts().group("ssl-cert"), Some(110));
        assert_eq!(accounts().group("ssl"), None);
        assert_eq!(group_number("0").ok(), Some(0));
        let unknown = group_number("no such group").expect_err("unknown");
        assert_eq!(unknown.to_string(), "group no such group does not exist");
    }

    #[test]
    fn check_runs_with_only_the_users_credentials() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("privkey.pem");
        fs::write(&file, "key").expect("written");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).expect("set");
        let open = fs::Permissions::from_mode(0o755);
        fs::set_permissions(directory.path(), open).expect("set");
        let service = accounts().named("facteur").expect("known");
        if !geteuid().is_root() {
            assert_eq!(ServiceUser::find(directory.path(), None), None, "only root can switch credentials");
            assert!(service.run_as(|| ()).is_err());
            return;
        }
        let readable = || service.run_as(|| fs::read(&file).is_ok()).expect("looked");
        assert!(!readable());
        chown(&file, None, Some(110)).expect("given to a group of the user");
        assert!(readable());
        assert!(geteuid().is_root(), "other threads keep their credentials");
        chown(directory.path(), Some(990), Some(989)).expect("given");
        let found = ServiceUser::find(directory.path(), None).expect("the owner");
        assert_eq!(found.user, 990);
    }
}
