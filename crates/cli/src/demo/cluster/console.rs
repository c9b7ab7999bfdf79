//! Console output of the cluster demo.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::PathBuf;

use host::exit::{Exit, Failure};
use server::compose::addresses::Addresses;
use settings::Settings;

use super::super::banner::{self, Pages};
use super::super::staff_token;
use super::layout::DemoLayout;
use super::member::{Member, SECOND_SITE};
use super::processes::{ExitedProcess, Started};
use crate::arguments::SettingsArguments;

/// With fewer nodes, losing one loses the quorum.
const FAULT_TOLERANT_NODES_MIN: usize = 3;

/// The banner's contents, gathered before the processes start.
pub struct ClusterBanner {
    /// The settings of the proxy that the example client commands use.
    pub first_proxy: Settings,
    proxies: Vec<(Member, Addresses)>,
    nodes: usize,
    has_second_site: bool,
    pub admin_socket: Option<PathBuf>,
    pages: Pages,
    /// The consoles of the other nodes, which still work when the first is killed.
    other_consoles: Vec<(String, SocketAddr)>,
    authority: PathBuf,
    directory: PathBuf,
}

impl ClusterBanner {
    /// Gathers the banner's contents from every process's settings.
    pub fn new(layout: &DemoLayout, arguments: &SettingsArguments) -> Result<Self, Failure> {
        let mut proxies = Vec::new();
        let mut first_proxy = None;
        for member in &layout.proxies {
            let settings = settings(member, arguments)?;
            proxies.push((member.clone(), addresses(&settings)));
            first_proxy.get_or_insert(settings);
        }
        let (admin_socket, pages) = match layout.nodes.first() {
            Some(node) => {
                let Settings { listen, console, .. } = settings(node, arguments)?;
                let socket = listen.admin_socket.map(|socket| node.directory.join(socket));
                let pages = Pages {
                    status: listen.metrics.first().copied(),
                    console: if console.enabled { listen.api.first().copied() } else { None },
                };
                (socket, pages)
            }
            None => (None, Pages::default()),
        };
        let mut other_consoles = Vec::new();
        for node in layout.nodes.iter().skip(1) {
            let Settings { listen, console, .. } = settings(node, arguments)?;
            if console.enabled {
                other_consoles.extend(listen.api.first().map(|address| (node.name(), *address)));
            }
        }
        Ok(Self {
            other_consoles,
            first_proxy: first_proxy.ok_or_else(|| Failure::new(Exit::Software, "the demo has no proxy"))?,
            proxies,
            nodes: layout.nodes.len(),
            has_second_site: !layout.second_site.is_empty(),
            admin_socket,
            pages,
            authority: layout.data.join("tls/ca.pem"),
            directory: layout.data.path().to_owned(),
        })
    }

    /// Returns the demo banner, followed by one line per process.
    pub async fn banner(&self, password: &str, started: &[Started], warning: Option<&str>) -> String {
        let first = self.proxies.first().map(|(_, addresses)| addresses.clone());
        let addresses = Addresses { admin_socket: self.admin_socket.clone(), ..first.unwrap_or_default() };
        let token = staff_token::replace(self.admin_socket.as_deref(), self.pages).await;
        let banner = banner::Banner {
            addresses: &addresses,
            pages: self.pages,
            password,
            token: token.as_deref(),
            authority: Some(&self.authority),
            data: &self.directory,
            sink: None,
            warning,
        };
        let mut text = banner.text();
        for process in started {
            // Writing to a string cannot fail.
            let _ = write!(text, "{} pid: {}", process.member.name(), process.pid);
            if let Some(imap) = self.imap(&process.member) {
                let _ = write!(text, " imap://{imap}");
            }
            text.push('\n');
        }
        let _ = writeln!(text, "logs: tail -f {}/*/facteur.log", banner::word(self.directory.as_os_str()));
        if let (Ok(program), Some(socket)) = (std::env::current_exe(), &self.admin_socket) {
            let [program, socket] = [&program, socket].map(|path| banner::word(path.as_os_str()));
            let _ = writeln!(text, "status: {program} cluster status --socket {socket}");
            if self.has_second_site {
                let _ = writeln!(text, "sites: {program} site status --socket {socket}");
                let _ = writeln!(text, "try: {program} site switchover {SECOND_SITE} --socket {socket}");
            }
        }
        if self.nodes >= FAULT_TOLERANT_NODES_MIN {
            text.push_str("try: kill -9 one storage node; mutt keeps working\n");
        }
        for (name, address) in &self.other_consoles {
            let _ = writeln!(text, "console on {name}: {}", banner.console_link(*address));
        }
        text + &banner.console_line()
    }

    fn imap(&self, member: &Member) -> Option<SocketAddr> {
        let (_, addresses) = self.proxies.iter().find(|(proxy, _)| proxy == member)?;
        addresses.imap.first().copied()
    }
}

fn settings(member: &Member, arguments: &SettingsArguments) -> Result<Settings, Failure> {
    let settings = member.settings(arguments)?;
    settings.ok_or_else(|| {
        let file = member.settings_file();
        Failure::new(Exit::Io, format!("{}: file is missing", file.display()))
    })
}

fn addresses(settings: &Settings) -> Addresses {
    let listen = &settings.listen;
    Addresses {
        imap: listen.imap.clone(),
        imaps: listen.imaps.clone(),
        pop3s: listen.pop3s.clone(),
        managesieve: listen.managesieve.clone(),
        jmaps: settings.jmap.https.clone(),
        lmtp: listen.lmtp.clone(),
        metrics: listen.metrics.clone(),
        ..Addresses::default()
    }
}

/// Formats the notice that a process has exited.
pub fn ended(ended: &ExitedProcess) -> String {
    let ExitedProcess { name, how, line, .. } = ended;
    format!("{name} exited ({how}); restart it with: {line}\n")
}

/// Returns the failure for a process that exited during startup, with its final error messages.
pub fn failed_start(ended: &ExitedProcess) -> Failure {
    let ExitedProcess { name, how, log, .. } = ended;
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let mut lines = vec![format!("{name} exited ({how}) during demo startup")];
    lines.extend(final_errors(&text).map(|words| format!("{name}: {words}")));
    lines.push(format!("see its log: {}", log.display()));
    Failure::of_lines(Exit::Unavailable, lines)
}

/// Returns the fatal error messages at the end of a log.
fn final_errors(log: &str) -> impl Iterator<Item = &str> {
    let words = |line: &&str| line.starts_with("facteur: ");
    let count = log.lines().rev().take_while(words).count();
    let before = log.lines().count() - count;
    log.lines().skip(before).map(|line| line.trim_start_matches("facteur: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(name: &str, log: PathBuf) -> ExitedProcess {
        ExitedProcess {
            name: name.to_owned(),
            how: "signal: 9 (SIGKILL)".to_owned(),
            log,
            line: "facteur serve".to_owned(),
        }
    }

    #[test]
    fn exit_notice_has_name_status_and_restart_command() {
        assert_eq!(
            ended(&of("storage-2", PathBuf::new())),
            "storage-2 exited (signal: 9 (SIGKILL)); restart it with: facteur serve\n"
        );
    }

    #[test]
    fn failed_start_shows_the_final_errors() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = directory.path().join("facteur.log");
        std::fs::write(&log, "facteur: earlier\nopening\nfacteur: disk full\nfacteur: make room\n")
            .expect("written");
        let failure = failed_start(&of("proxy-1", log.clone()));
        assert_eq!(
            failure.lines(),
            [
                "proxy-1 exited (signal: 9 (SIGKILL)) during demo startup".to_owned(),
                "proxy-1: disk full".to_owned(),
                "proxy-1: make room".to_owned(),
                format!("see its log: {}", log.display()),
            ]
        );
    }
}
