//! The command line of a demo process, for spawning it or restarting it manually.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::Stdio;

use host::exit::{Exit, Failure, OrExit};
use tokio::process::{Child, Command};

use super::super::banner;
use super::layout::DemoLayout;
use super::member::Member;
use crate::arguments::SettingsArguments;

/// Launch parameters common to all processes.
pub struct Launch {
    program: PathBuf,
    lock_file: PathBuf,
    assignments: Vec<(String, String)>,
}

impl Launch {
    /// Launches processes with the current executable and its `--set` overrides.
    ///
    /// # Errors
    ///
    /// Fails if the executable's path cannot be determined.
    pub fn new(layout: &DemoLayout, arguments: &SettingsArguments) -> Result<Self, Failure> {
        Ok(Self {
            program: std::env::current_exe().or_exit(Exit::Software, "path of the executable")?,
            lock_file: layout.lock_file(),
            assignments: arguments.assignments.clone(),
        })
    }

    /// Spawns a process in its own process group, because Ctrl-C signals the whole group and the demo stops its
    /// processes in sequence. The process is killed on drop.
    pub fn start(&self, member: &Member) -> Result<Child, Failure> {
        let log = member.log_file();
        let (output, errors) = open_log(member).or_exit(Exit::CannotCreate, log.display())?;
        let mut command = Command::new(&self.program);
        command
            .args(self.arguments(member))
            // Only the supervisor notifies the service manager.
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(errors)
            .process_group(0)
            .kill_on_drop(true);
        command.spawn().or_exit(Exit::Software, member.name())
    }

    /// Returns the shell command that starts a process.
    pub fn line(&self, member: &Member) -> String {
        let arguments = self.arguments(member);
        let words =
            std::iter::once(self.program.as_os_str()).chain(arguments.iter().map(OsString::as_os_str));
        words.map(banner::word).collect::<Vec<_>>().join(" ")
    }

    fn arguments(&self, member: &Member) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec![
            "serve".into(),
            "--config".into(),
            member.settings_file().into(),
            "--data-dir".into(),
            member.directory.clone().into(),
            "--while-locked".into(),
            self.lock_file.clone().into(),
        ];
        for (key, value) in &self.assignments {
            arguments.push("--set".into());
            arguments.push(format!("{key}={value}").into());
        }
        arguments
    }
}

fn open_log(member: &Member) -> io::Result<(File, File)> {
    let mut options = File::options();
    let log = options.create(true).append(true).mode(0o600).open(member.log_file())?;
    Ok((log.try_clone()?, log))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::member::ProcessKind;
    use super::*;

    #[test]
    fn command_line_is_shell_quoted() {
        let launch = Launch {
            program: "/usr/bin/facteur".into(),
            lock_file: "/srv/it's here/LOCK".into(),
            assignments: vec![("log.level".to_owned(), "debug".to_owned())],
        };
        let proxies = Member::list(ProcessKind::Proxy, 1, Path::new("/srv/it's here"));
        assert_eq!(
            launch.line(&proxies[0]),
            r"/usr/bin/facteur serve --config '/srv/it'\''s here/proxy-1/facteur.toml' --data-dir '/srv/it'\''s here/proxy-1' --while-locked '/srv/it'\''s here/LOCK' --set log.level=debug"
        );
    }
}
