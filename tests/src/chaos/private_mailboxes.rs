//! Private mailboxes, which only one client creates, renames, fills and deletes.

use history_checker::{Command, Response};
use rand::RngExt;
use rand::seq::IteratorRandom;

use super::worker::Worker;

/// Maximum number of private mailboxes per client.
const MAILBOXES_MAX: usize = 4;

/// A client's private mailboxes.
#[derive(Debug)]
pub struct PrivateMailboxes {
    root: String,
    made: u32,
    /// Names with their UIDVALIDITY, where known.
    mailboxes: Vec<(String, Option<u32>)>,
}

impl PrivateMailboxes {
    pub fn new(owner: &str) -> Self {
        Self { root: format!("cold-{owner}"), made: 0, mailboxes: Vec::new() }
    }
}

impl Worker {
    /// Runs a random operation on the mailbox namespace.
    pub fn change_names(&mut self) -> Option<()> {
        match self.random.random_range(0..20) {
            0..5 => self.create(),
            5..8 => self.delete(),
            8..11 => self.rename(),
            11..13 => self.client.run(Command::List, "LIST \"\" *").map(drop),
            13..14 => self.client.run(Command::Lsub, "LSUB \"\" *").map(drop),
            14..16 => self.subscribe(),
            16..18 => self.fill(),
            _ => self.visit(),
        }
    }

    fn any_cold(&mut self) -> Option<usize> {
        (0..self.cold.mailboxes.len()).choose(&mut self.random)
    }

    fn create(&mut self) -> Option<()> {
        if self.cold.mailboxes.len() >= MAILBOXES_MAX {
            return self.delete();
        }
        // Use few names, so that they are reused.
        let number = self.random.random_range(0..MAILBOXES_MAX + 2);
        let name = format!("{}-{number}", self.cold.root);
        if self.cold.mailboxes.iter().any(|(known, _)| *known == name) {
            return self.visit();
        }
        let wire = format!("CREATE {name}");
        let reply = self.client.run(Command::Create { name: name.clone() }, wire)?;
        // An earlier, unanswered CREATE may have succeeded.
        if reply.is_ok() || reply.code.starts_with("ALREADYEXISTS") {
            self.cold.mailboxes.push((name, None));
            return self.query_validity();
        }
        Some(())
    }

    /// Queries the UIDVALIDITY of the newest mailbox.
    fn query_validity(&mut self) -> Option<()> {
        let Some((name, _)) = self.cold.mailboxes.last().cloned() else {
            return Some(());
        };
        let wire = format!("STATUS {name} (MESSAGES UNSEEN UIDNEXT UIDVALIDITY HIGHESTMODSEQ)");
        let reply = self.client.run(Command::Status { name }, wire)?;
        let validity = reply.lines.iter().find_map(|line| match Response::parse(line) {
            Response::Status { items, .. } => u32::try_from(*items.get("UIDVALIDITY")?).ok(),
            _ => None,
        });
        if let Some((_, known)) = self.cold.mailboxes.last_mut() {
            *known = validity;
        }
        Some(())
    }

    /// Deletes a mailbox only if its UIDVALIDITY is known, since the checker must know which messages it removes.
    fn delete(&mut self) -> Option<()> {
        let Some(at) = self.any_cold() else {
            return self.create();
        };
        let (name, validity) = self.cold.mailboxes.remove(at);
        let Some(validity) = validity else {
            self.cold.mailboxes.push((name, None));
            return self.query_validity();
        };
        if self.view().is_some_and(|view| view.name == name) {
            let hot = self.any_hot();
            self.select(&hot, true)?;
        }
        self.client.about = Some(validity);
        let wire = format!("DELETE {name}");
        let reply = self.client.run(Command::Delete { name: name.clone() }, wire)?;
        if !reply.is_ok() && !reply.code.starts_with("NONEXISTENT") {
            self.cold.mailboxes.push((name, Some(validity)));
        }
        Some(())
    }

    fn rename(&mut self) -> Option<()> {
        let Some(at) = self.any_cold() else {
            return self.create();
        };
        let (from, validity) = self.cold.mailboxes.get(at).cloned()?;
        if self.view().is_some_and(|view| view.name == from) {
            return self.visit();
        }
        self.cold.made += 1;
        let to = format!("{}-r{}", self.cold.root, self.cold.made);
        let command = Command::Rename { from: from.clone(), to: to.clone() };
        self.cold.mailboxes.remove(at);
        // Without a response it may have either name, so it is abandoned.
        let reply = self.client.run(command, format!("RENAME {from} {to}"))?;
        if reply.is_ok() {
            self.cold.mailboxes.push((to, validity));
        } else {
            self.cold.mailboxes.push((from, validity));
        }
        self.query_validity()
    }

    fn subscribe(&mut self) -> Option<()> {
        let Some(at) = self.any_cold() else {
            return self.create();
        };
        let (name, _) = self.cold.mailboxes.get(at).cloned()?;
        let subscribed = self.random.random_bool(0.5);
        let verb = if subscribed { "SUBSCRIBE" } else { "UNSUBSCRIBE" };
        let wire = format!("{verb} {name}");
        self.client.run(Command::Subscribe { name, subscribed }, wire).map(drop)
    }

    fn fill(&mut self) -> Option<()> {
        let Some(at) = self.any_cold() else {
            return self.create();
        };
        let (name, _) = self.cold.mailboxes.get(at).cloned()?;
        self.append_to(&name, false)
    }

    fn visit(&mut self) -> Option<()> {
        let Some(at) = self.any_cold() else {
            return self.create();
        };
        let (name, _) = self.cold.mailboxes.get(at).cloned()?;
        self.select(&name, true)
    }
}
