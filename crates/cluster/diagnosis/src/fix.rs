//! What to do about a problem, and the command for it under systemd or on Kubernetes.

use crate::wording::printable;

/// The packages' settings file, which is assumed for a process that reports none. In a pod, the environment names the file.
const SETTINGS_FILE: &str = "/etc/facteur/facteur.toml";

/// The remedy for a problem.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fix {
    /// What to do, in whole sentences.
    pub advice: String,
    /// The command that fixes the problem or, where only a person can, shows its cause or confirms the repair.
    pub command: String,
    /// The process on whose machine to run it; `None` if the place does not matter.
    pub on: Option<String>,
}

impl Fix {
    /// Returns a fix whose command can run wherever `facteur doctor` does.
    #[must_use]
    pub fn new(advice: impl Into<String>, command: impl Into<String>) -> Self {
        Self { advice: advice.into(), command: command.into(), on: None }
    }
}

/// A process that a fix concerns.
#[derive(Clone)]
pub(crate) struct Process {
    pub(crate) name: String,
    /// The process's pod, if it runs on Kubernetes.
    pub(crate) pod: Option<String>,
    /// The namespace of the process's pod, if it is known. Each site has its own.
    pub(crate) namespace: Option<String>,
    pub(crate) settings_file: Option<String>,
    pub(crate) is_storage: bool,
}

/// Returns the start of a `kubectl` command.
pub(crate) fn kubectl(namespace: Option<&str>) -> String {
    namespace.map_or_else(|| "kubectl".to_owned(), |name| format!("kubectl -n {}", word(name)))
}

impl Process {
    /// Returns a fix that restarts the process with corrected settings. Deleting storage pods could cost a quorum, and a rollout
    /// replaces them safely.
    pub(crate) fn restart(&self, advice: impl Into<String>) -> Fix {
        match &self.pod {
            Some(pod) if self.is_storage => Fix::new(
                format!(
                    "{} `helm upgrade` restarts the storage pods one at a time, so delete none. The command waits for that.",
                    advice.into()
                ),
                format!(
                    "{} rollout status statefulset {}",
                    self.kubectl(),
                    word(pod.rsplit_once('-').map_or(pod, |(set, _)| set))
                ),
            ),
            Some(pod) => Fix::new(advice, format!("{} delete pod {}", self.kubectl(), word(pod))),
            None => self.locally(advice, "systemctl restart facteur".to_owned()),
        }
    }

    /// Returns a fix for a process that is down. Kubernetes starts a pod again by itself, so only its state says more.
    pub(crate) fn start(&self, advice: impl Into<String>) -> Fix {
        match &self.pod {
            Some(pod) => Fix::new(
                format!(
                    "{} The command shows why its pod does not run; `{} logs --previous {}` shows its last log.",
                    advice.into(),
                    self.kubectl(),
                    word(pod)
                ),
                format!("{} describe pod {}", self.kubectl(), word(pod)),
            ),
            None => self.restart(advice),
        }
    }

    /// Returns a fix that runs `facteur` with the settings of the process.
    pub(crate) fn run(&self, advice: impl Into<String>, arguments: &str) -> Fix {
        match &self.pod {
            Some(pod) => {
                Fix::new(advice, format!("{} exec {} -- facteur {arguments}", self.kubectl(), word(pod)))
            }
            None => {
                let file = word(self.settings_file.as_deref().unwrap_or(SETTINGS_FILE));
                self.locally(advice, format!("facteur {arguments} --config {file}"))
            }
        }
    }

    /// Returns a fix that shows the lines of the process's log that contain a word.
    pub(crate) fn show_log(&self, advice: impl Into<String>, containing: &str) -> Fix {
        let filter = format!("grep -F -e {}", word(containing));
        match &self.pod {
            Some(pod) => Fix::new(advice, format!("{} logs {} | {filter}", self.kubectl(), word(pod))),
            None => self.locally(advice, format!("journalctl --unit facteur | {filter}")),
        }
    }

    fn kubectl(&self) -> String {
        kubectl(self.namespace.as_deref())
    }

    /// Returns a fix that runs on the process's machine.
    pub(crate) fn locally(&self, advice: impl Into<String>, command: String) -> Fix {
        Fix { on: Some(printable(&self.name)), ..Fix::new(advice, command) }
    }
}

/// Shell-quotes a name that another process has reported.
pub(crate) fn word(name: &str) -> String {
    host::shell::word(&printable(name))
}
