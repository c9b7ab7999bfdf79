//! Parses the table of jobs.

use anyhow::{Context, bail};

use crate::site::Kind;

/// The steps that Dovecot has no interface for.
const FACTEUR_VERBS: [&str; 6] = ["facteur", "jmap", "update", "download", "rest", "pages"];

/// A section, a key and a TOML value.
pub type Setting = (&'static str, &'static str, &'static str);

/// Jobs that run in order on one server.
#[derive(Debug)]
pub struct Group {
    pub name: &'static str,
    /// The usual size, whose unit the jobs decide.
    pub size: usize,
    pub is_facteur_only: bool,
    pub settings: Vec<Setting>,
    pub jobs: Vec<Job>,
}

#[derive(Debug)]
pub struct Job {
    /// Empty for a preparation, which is not timed.
    pub name: &'static str,
    pub times: &'static str,
    steps: Vec<&'static str>,
}

impl Job {
    /// Returns the steps that a server runs; none if it cannot do the job.
    pub fn steps_for(&self, kind: Kind) -> Vec<&'static str> {
        let (doveadm, others): (Vec<&'static str>, Vec<&'static str>) =
            self.steps.iter().copied().partition(|step| first_word(step).0 == "doveadm");
        let needs_facteur = others.iter().any(|step| FACTEUR_VERBS.contains(&first_word(step).0));
        if kind == Kind::Dovecot && (needs_facteur || others.is_empty()) { doveadm } else { others }
    }
}

/// Splits text into its first word and the rest.
pub fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

pub fn parse(table: &'static str) -> anyhow::Result<Vec<Group>> {
    let mut groups = Vec::new();
    for (index, line) in table.lines().map(str::trim).enumerate() {
        if !line.is_empty() && !line.starts_with('#') {
            add_line(&mut groups, line).with_context(|| format!("line {} of the jobs", index + 1))?;
        }
    }
    Ok(groups)
}

fn add_line(groups: &mut Vec<Group>, line: &'static str) -> anyhow::Result<()> {
    if let Some(head) = line.strip_prefix('[') {
        groups.push(parse_head(head)?);
        return Ok(());
    }
    let jobs = &mut groups.last_mut().context("a job precedes the first group")?.jobs;
    let steps = match line.strip_prefix("&&") {
        Some(steps) => steps,
        None => {
            let columns: Vec<&'static str> = line.splitn(3, '|').map(str::trim).collect();
            let &[name, times, steps] = columns.as_slice() else {
                bail!("expected NAME | TIMES | STEPS");
            };
            jobs.push(Job { name, times, steps: Vec::new() });
            steps
        }
    };
    jobs.last_mut().context("no job to continue")?.steps.extend(steps.split("&&").map(str::trim));
    Ok(())
}

fn parse_head(head: &'static str) -> anyhow::Result<Group> {
    let (name, rest) = head.split_once(']').context("expected [NAME] SIZE")?;
    let mut words = rest.split_whitespace();
    let size = words.next().unwrap_or_default().parse::<usize>().context("expected a size")?;
    let mut group = Group { name, size, is_facteur_only: false, settings: Vec::new(), jobs: Vec::new() };
    for word in words {
        if word == "facteur" {
            group.is_facteur_only = true;
        } else {
            let (path, value) = word.split_once('=').context("expected SECTION.KEY=VALUE")?;
            let (section, key) = path.split_once('.').context("expected SECTION.KEY=VALUE")?;
            group.settings.push((section, key, value));
        }
    }
    Ok(group)
}
