//! A client's offline cache of a mailbox, and checks that resynchronisation updates it correctly (RFC 7162 §3.2.5).

use super::Step;
use super::session::{Cache, Client, PendingResync, ViewSnapshot};
use crate::facts::{Facts, ResyncMismatch};
use crate::record::{Command, Messages, Outcome, UntaggedResponse};
use crate::response::Response;

impl Client {
    /// Applies an untagged response to the cache.
    pub(super) fn update_cache(&mut self, response: &UntaggedResponse) {
        let Some(selected) = &self.selected else { return };
        let (Some(account), Some(validity)) = (selected.account, selected.validity) else {
            return;
        };
        let cache_key = (account, selected.name.clone());
        let cache = self.caches.entry(cache_key).or_default();
        if cache.validity != validity {
            *cache = Cache { validity, ..Cache::default() };
        }
        match Response::parse(&response.line) {
            Response::Code(name, _) if name == "HIGHESTMODSEQ" => cache.highest_at = response.at,
            Response::Vanished { uids, .. } => cache.flags.retain(|uid, _| !uids.contains(*uid)),
            // The view has already dropped it; any cached UID that is no longer in the view was expunged.
            Response::Expunge(_) if selected.uids.iter().all(Option::is_some) => {
                let uids = &selected.uids;
                cache.flags.retain(|uid, _| uids.contains(&Some(*uid)));
            }
            Response::Fetch(fetched) => {
                let number = usize::try_from(fetched.number).unwrap_or_default();
                let known = selected.uids.get(number.wrapping_sub(1)).copied().flatten();
                let changed = fetched.flags.is_some() || fetched.modseq.is_some();
                if let Some(uid) = fetched.uid.or(known).filter(|_| changed) {
                    cache.flags.insert(uid, fetched.flags);
                }
            }
            _ => {}
        }
    }

    /// Records the time at which a tagged response reports HIGHESTMODSEQ.
    pub(super) fn record_highest_modseq(&mut self, step: Step<'_>) {
        let code = step.record.resp_code.as_deref().unwrap_or_default();
        let Some(selected) = self.selected.as_ref().filter(|_| code.starts_with("HIGHESTMODSEQ ")) else {
            return;
        };
        let cache_key = (step.account, selected.name.clone());
        if let Some(cache) = self.caches.get_mut(&cache_key) {
            cache.highest_at = step.record.t_complete;
        }
    }

    /// Records that a SELECT with QRESYNC has completed.
    pub(super) fn resynchronised(&mut self, step: Step<'_>) {
        let Command::Select { resync: Some(resync), .. } = &step.record.command else {
            return;
        };
        let Some(selected) = &mut self.selected else {
            return;
        };
        let Some(account) = selected.account else { return };
        let cache = self.caches.get(&(account, selected.name.clone()));
        let remembered = cache.is_some_and(|cache| cache.complete && cache.validity == resync.uid_validity);
        let known = selected.validity == Some(resync.uid_validity);
        if let Some(highest) = selected.highest.filter(|_| remembered && known) {
            selected.compare =
                Some(PendingResync { began: step.record.t_invoke, claimed: selected.claimed, highest });
        }
    }

    /// Compares the resynchronised cache with a full fetch. Must be called before that fetch's responses are applied.
    pub(super) fn compare(&mut self, step: Step<'_>, before: &ViewSnapshot, facts: &mut Facts) {
        let all = Messages::All;
        let is_read = matches!(&step.record.command, Command::Fetch { messages, changed_since: None } if *messages == all);
        if !is_read || step.record.outcome != Outcome::Ok {
            return;
        }
        let Some(selected) = &mut self.selected else {
            return;
        };
        let Some(compare) = selected.compare.take() else {
            return;
        };
        let (Some(mailbox), Some(account)) = (before.mailbox, selected.account) else {
            return;
        };
        let Some(cache) = self.caches.get(&(account, selected.name.clone())) else {
            return;
        };
        let mut missing: std::collections::BTreeSet<u32> = cache.flags.keys().copied().collect();
        let mut wrong = |uid: u32, why| {
            facts.resynced.push(ResyncMismatch {
                key: mailbox.key(uid),
                why,
                began: compare.began,
                claimed: compare.claimed,
                record: step.at,
            });
        };
        for response in &step.record.untagged {
            match Response::parse(&response.line) {
                Response::Vanished { uids, .. } => missing.retain(|uid| !uids.contains(*uid)),
                Response::Fetch(fetched) => {
                    let Some(uid) = fetched.uid else { continue };
                    missing.remove(&uid);
                    let covered = fetched.modseq.is_some_and(|modseq| modseq <= compare.highest);
                    match (cache.flags.get(&uid), &fetched.flags) {
                        (Some(Some(known)), Some(flags)) if known != flags && covered => {
                            wrong(uid, "resynchronisation did not report a flag change");
                        }
                        (None, Some(_)) if covered => {
                            wrong(uid, "resynchronisation did not report a message");
                        }
                        _ => {}
                    }
                }
                _ => {}
            }
        }
        for uid in missing {
            wrong(uid, MISSING);
        }
    }

    /// Marks the cache as complete after a full fetch.
    pub(super) fn complete(&mut self) {
        let Some(selected) = &self.selected else { return };
        let Some(account) = selected.account else { return };
        if let Some(cache) = self.caches.get_mut(&(account, selected.name.clone())) {
            let known = |uid: &Option<u32>| uid.is_some_and(|uid| cache.flags.contains_key(&uid));
            cache.complete = cache.complete || selected.uids.iter().all(known);
        }
    }
}

/// The reason recorded for an expunged message that a client still has cached.
pub const MISSING: &str = "resynchronisation did not report an expunge";
