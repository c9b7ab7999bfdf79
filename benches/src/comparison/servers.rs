//! The running servers of a comparison.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cluster_tests::log;

use super::equivalence::{self, EquivalenceCheck, Responses};
use super::load::{Load, RunSpec};
use super::measurement::Sample;
use super::rows::{Preparation, Row};
use super::variant::{ACCOUNTS, Contender, ServerVariant, account};

/// All servers; each is started on first use and runs until the end.
#[derive(Debug)]
pub struct Servers {
    load: Load,
    running: Running,
    responses: BTreeMap<(ServerVariant, EquivalenceCheck), Responses>,
}

impl Servers {
    /// Returns an empty set.
    #[must_use]
    pub fn new(load: Load, baseline: Option<PathBuf>) -> Self {
        Self { load, running: Running { baseline, servers: BTreeMap::new() }, responses: BTreeMap::new() }
    }

    /// Returns a server.
    ///
    /// # Panics
    /// If it does not come up.
    pub fn get(&mut self, variant: ServerVariant) -> &mut dyn Contender {
        self.running.get(variant)
    }

    /// Prepares a server for a row's first run, and logs steps that may take half an hour.
    ///
    /// # Errors
    /// Fails if the server rejects a command or responds incorrectly.
    ///
    /// # Panics
    /// If it does not come up, or does not finish indexing.
    pub fn prepare(&mut self, variant: ServerVariant, call: &RunSpec<'_>) -> Result<(), String> {
        if call.row.needs_new_server {
            self.running.servers.remove(&variant);
        }
        let preparation = call.row.preparation;
        let what = match preparation {
            Preparation::None => return Ok(()),
            Preparation::Filled => "messages",
            Preparation::Indexed => "messages and their index",
            Preparation::Listed => "mailboxes",
        };
        let server = self.running.get(variant);
        let what = format!("{}: {}: preparing {what}", call.row.name(), variant.name());
        log::timed(&what, || {
            if preparation == Preparation::Listed {
                // The load generator lists those of the last account.
                server.add_mailboxes(&account(ACCOUNTS - 1), call.row.number());
            }
            self.load.prepare(server, call)?;
            if preparation == Preparation::Indexed {
                server.wait_for_text_index(call.row.number());
            }
            Ok(())
        })
    }

    /// Measures one run against a server.
    ///
    /// # Errors
    /// Fails if the server rejects a command or responds incorrectly.
    ///
    /// # Panics
    /// If it does not come up.
    pub fn measure(&mut self, variant: ServerVariant, call: &RunSpec<'_>) -> Result<Vec<Sample>, String> {
        self.load.measure(self.running.get(variant), call)
    }

    /// Runs a row's equivalence check on each server, and returns how any of them differ from Facteur.
    ///
    /// # Panics
    /// If a server does not come up.
    pub fn differences(&mut self, row: &Row, variants: &[ServerVariant]) -> BTreeMap<ServerVariant, String> {
        let (_, ours) = row.sides();
        let expected = self.ask(ours, row.check);
        let mut differences = BTreeMap::new();
        for variant in variants {
            let given = self.ask(*variant, row.check);
            if let Some((our_line, line)) = equivalence::difference(&expected, &given) {
                let text = format!("  {}: {our_line}\n  {}: {line}", ours.name(), variant.name());
                differences.insert(*variant, text);
            }
        }
        differences
    }

    fn ask(&mut self, variant: ServerVariant, check: EquivalenceCheck) -> Responses {
        if let Some(known) = self.responses.get(&(variant, check)) {
            return known.clone();
        }
        let given = check.ask(self.running.get(variant), &self.load);
        self.responses.insert((variant, check), given.clone());
        given
    }
}

#[derive(Debug)]
struct Running {
    baseline: Option<PathBuf>,
    servers: BTreeMap<ServerVariant, Box<dyn Contender>>,
}

impl Running {
    /// Returns a server, starting it if necessary.
    fn get(&mut self, variant: ServerVariant) -> &mut dyn Contender {
        let start = || variant.start(self.baseline.as_deref());
        &mut **self.servers.entry(variant).or_insert_with(start)
    }
}
