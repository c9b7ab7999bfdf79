//! Runs the steps of jobs.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, bail, ensure};
use benchmarks::comparison::variant::{PASSWORD_HASH, account};
use cluster_tests::jmap::Jmap;
use cluster_tests::{Imap, lmtp, managesieve};
use serde_json::{Map, Value, json};

use crate::jobs::first_word;
use crate::mail::Mail;
use crate::site::{RECIPIENTS_MAX, Site};
use crate::{Scale, client};

/// Messages in one APPEND of `fill`.
const BATCH_MESSAGES: usize = 100;
/// The most messages that `{scattered}` names.
const SCATTERED_MAX: usize = 3000;

/// The user of one site: their connections, and what they remember.
pub struct Runner {
    imap: Imap,
    lmtp: lmtp::Session,
    /// Connected on first use, which is a job of its own.
    jmap: Option<Jmap>,
    site: Site,
    mail: Mail,
    size: usize,
    divisor: usize,
    variables: BTreeMap<String, String>,
    /// The result of the last JMAP query.
    ids: Vec<String>,
    /// The output of the last step.
    output: String,
    /// The messages that the current job has found or listed.
    hits: usize,
}

impl Runner {
    pub fn new(site: Site, size: usize, scale: Scale) -> anyhow::Result<Self> {
        let (access, directory) = (site.access(), site.scratch.path());
        let users: Vec<String> =
            (0..size).map(|number| format!("{}:{PASSWORD_HASH}\n", account(number))).collect();
        fs::write(directory.join("users"), users.concat())?;
        fs::write(directory.join("password"), &access.password)?;
        // `doveadm` writes as the owner of the mail.
        fs::set_permissions(site.scratch.folder("out"), Permissions::from_mode(0o1777))?;
        let scattered: Vec<String> =
            (1..=size).step_by(3).take(SCATTERED_MAX).map(|number| number.to_string()).collect();
        let variables = [
            ("n", size.to_string()),
            ("half", size.div_ceil(2).to_string()),
            ("tenth", size.div_ceil(10).to_string()),
            ("scattered", scattered.join(",")),
            ("crlf", "\r\n".to_owned()),
            ("seed", scale.seed.to_string()),
            ("user", access.user.clone()),
            ("other", access.other_user.clone()),
            ("password", access.password.clone()),
            ("imap", access.imap.port().to_string()),
            ("imaps", access.imaps.port().to_string()),
            ("ca", access.certificates.ca.display().to_string()),
            ("dir", directory.display().to_string()),
        ];
        let (imap, lmtp) = (client::login(access)?, lmtp::Session::connect(access.lmtp)?);
        Ok(Self {
            imap,
            lmtp,
            jmap: None,
            site,
            mail: Mail::new(scale.seed),
            size,
            divisor: scale.divisor,
            variables: variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            ids: Vec::new(),
            output: String::new(),
            hits: 0,
        })
    }

    pub fn pids(&mut self) -> Vec<u32> {
        self.site.contender().pids()
    }

    /// Replaces the connections that a server may have closed during a long job.
    pub fn renew_connections(&mut self) -> anyhow::Result<()> {
        self.lmtp = lmtp::Session::connect(self.site.access().lmtp)?;
        if self.jmap.take().is_some() {
            self.jmap()?;
        }
        Ok(())
    }

    /// Repeats the steps, and returns how many messages they have found or listed.
    pub fn run(&mut self, times: &str, steps: &[&str]) -> anyhow::Result<usize> {
        self.hits = 0;
        for round in 1..=self.count(times)? {
            for &step in steps {
                let (action, expected) = step.split_once(" => ").unwrap_or((step, ""));
                self.output = self.act(action, round).with_context(|| action.to_owned())?;
                let expected = self.expand(expected, round);
                ensure!(self.output.contains(&expected), "{action}: no `{expected}` in {:.400}", self.output);
            }
        }
        Ok(self.hits)
    }

    /// Reads a count. A variable has been divided already, and a literal is divided here.
    fn count(&self, word: &str) -> anyhow::Result<usize> {
        match word.parse::<usize>() {
            Ok(count) => Ok(count.div_ceil(self.divisor)),
            Err(_) => self.expand(word, 0).parse::<usize>().with_context(|| format!("{word} is not a count")),
        }
    }

    fn expand(&self, text: &str, round: usize) -> String {
        let id = self.ids.get(round.saturating_sub(1)).map_or("", String::as_str);
        let text = text.replace("{i}", &round.to_string()).replace("{id}", id);
        self.variables.iter().fold(text, |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
    }

    /// Expands `COUNT TEXT` into that many texts, each with its own `{i}`.
    fn repeat(&self, operands: &str) -> anyhow::Result<Vec<String>> {
        let (count, text) = first_word(operands);
        Ok((1..=self.count(count)?).map(|round| self.expand(text, round)).collect())
    }

    /// Runs one step, and returns its output.
    fn act(&mut self, action: &str, round: usize) -> anyhow::Result<String> {
        let (verb, operands) = first_word(action);
        let expanded = self.expand(operands, round);
        let listeners = self.site.listeners;
        match verb {
            _ if verb.bytes().all(|byte| byte.is_ascii_uppercase()) => {
                let command = self.expand(action, round);
                return self.send(&[command]);
            }
            "pipeline" => {
                let commands = self.repeat(operands)?;
                return self.send(&commands);
            }
            "slices" => self.fetch_slices(&expanded)?,
            "fill" => self.fill(operands, round)?,
            "login" => self.imap = client::login(self.site.access())?,
            "restart" => {
                self.jmap = None;
                client::imap(&mut self.imap, &["LOGOUT".to_owned()])?;
                self.site.contender().restart();
                self.imap = client::login(self.site.access())?;
                self.renew_connections()?;
            }
            "deliver" => {
                let message = self.mail.message(&expanded)?;
                self.lmtp.deliver(&self.site.access().user, message.as_bytes())?;
            }
            "broadcast" => {
                let recipients: Vec<String> = (0..self.size.min(RECIPIENTS_MAX)).map(account).collect();
                let message = self.mail.message(&expanded)?;
                let replies = lmtp::deliver(self.site.access().lmtp, &recipients, message.as_bytes())?;
                ensure!(replies.iter().all(|reply| reply.starts_with("250")), "{replies:?}");
            }
            "sieve" => {
                let rules = self.repeat(operands)?.join("\r\n");
                let script = format!("require [\"body\", \"fileinto\", \"regex\"];\r\n{rules}\r\n");
                managesieve::activate(listeners.sieve, &self.site.access().user, &script)?;
            }
            "pop3" | "pop3-pipeline" => {
                let depth = if verb == "pop3" { 1 } else { 1000 };
                let commands: Vec<String> =
                    self.repeat(operands)?.join(", ").split(", ").map(str::to_owned).collect();
                self.hits += client::pop3(listeners.pop3, self.site.access(), &commands, depth)?;
            }
            "jmap" => return self.call(&expanded),
            "update" => return self.update(&expanded),
            "download" => client::download(listeners.jmap, self.jmap()?, &expanded)?,
            "rest" | "pages" => {
                let token = self.expand("{token}", round);
                return client::rest(self.site.node()?, listeners.api, &token, &expanded, verb == "pages");
            }
            "facteur" | "doveadm" => {
                let arguments: Vec<String> =
                    operands.split(' ').map(|word| self.expand(word, round)).collect();
                return self.site.administer(&arguments);
            }
            "let" => return self.remember(operands),
            _ => bail!("unknown step"),
        }
        Ok(String::new())
    }

    fn send(&mut self, commands: &[String]) -> anyhow::Result<String> {
        let (output, hits) = client::imap(&mut self.imap, commands)?;
        self.hits += hits;
        Ok(output)
    }

    /// Takes `ITEM BYTES`, and fetches as many kilobytes of the first message as the group's size.
    fn fetch_slices(&mut self, operands: &str) -> anyhow::Result<()> {
        let (item, bytes) = first_word(operands);
        for offset in (0..self.size * 1000).step_by(bytes.parse::<usize>()?) {
            self.send(&[format!("FETCH 1 {item}<{offset}.{bytes}>")])?;
        }
        Ok(())
    }

    /// Takes `MAILBOX COUNT KIND`.
    fn fill(&mut self, operands: &str, round: usize) -> anyhow::Result<()> {
        let (mailbox, rest) = first_word(operands);
        let (count, kind) = first_word(rest);
        let (mailbox, count, kind) =
            (self.expand(mailbox, round), self.count(count)?, self.expand(kind, round));
        for first in (0..count).step_by(BATCH_MESSAGES) {
            let mut words = vec![format!("APPEND {mailbox}")];
            for _ in first..count.min(first + BATCH_MESSAGES) {
                let message = self.mail.message(&kind)?;
                words.push(format!("{{{}+}}\r\n{message}", message.len()));
            }
            self.send(&[words.join(" ")])?;
        }
        Ok(())
    }

    /// Takes `NAME MARK`, and keeps the word that follows the mark in the last output, which it returns.
    fn remember(&mut self, operands: &str) -> anyhow::Result<String> {
        let (name, mark) = first_word(operands);
        let (_, rest) =
            self.output.split_once(mark).with_context(|| format!("not in {:.400}", self.output))?;
        let mut words = rest.split([' ', '\n', '"', ':', ',', '[', ']', ')']);
        let word = words.find(|word| !word.is_empty()).context("the output ends there")?;
        self.variables.insert(name.to_owned(), word.to_owned());
        Ok(self.output.clone())
    }

    fn jmap(&mut self) -> anyhow::Result<&mut Jmap> {
        let client = match self.jmap.take() {
            Some(client) => client,
            None => Jmap::connect(self.site.listeners.jmap, &self.site.access().user)?,
        };
        Ok(self.jmap.insert(client))
    }

    /// Takes `METHOD ARGUMENTS`, in which `{ids}` is the result of the last query.
    fn call(&mut self, operands: &str) -> anyhow::Result<String> {
        let (method, arguments) = first_word(operands);
        let arguments: Value =
            serde_json::from_str(&arguments.replace("{ids}", &json!(self.ids).to_string()))?;
        let response = self.jmap()?.call(method, arguments)?;
        for failures in ["notUpdated", "notDestroyed"] {
            ensure!(
                response[failures].as_object().is_none_or(Map::is_empty),
                "{:.400}",
                response.to_string()
            );
        }
        if let Some(ids) = response["ids"].as_array() {
            self.ids = ids.iter().filter_map(Value::as_str).map(str::to_owned).collect();
            self.hits += ids.len();
        }
        Ok(response.to_string())
    }

    /// Applies a patch to all results of the last query, in one call.
    fn update(&mut self, patch: &str) -> anyhow::Result<String> {
        ensure!(!self.ids.is_empty(), "the last query found nothing");
        let patches: Vec<String> = self.ids.iter().map(|id| format!("\"{id}\":{patch}")).collect();
        self.call(&format!("Email/set {{\"update\":{{{}}}}}", patches.join(",")))
    }
}
