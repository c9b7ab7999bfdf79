//! Tracks which configured addresses are bound, for the readiness check.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use observability::State;
use parking_lot::Mutex;

/// The state of every configured address, shared with the health endpoints.
#[derive(Clone, Default)]
pub struct ListenerStatus(Arc<Mutex<Vec<Endpoint>>>);

struct Endpoint {
    purpose: &'static str,
    name: String,
    /// Why the address is not bound yet.
    refusal: Option<String>,
}

impl ListenerStatus {
    /// Records that an address is bound.
    pub fn open(&self, purpose: &'static str, endpoint: impl Display) {
        self.record(purpose, endpoint, None);
    }

    /// Records why an address is not bound. Returns whether the reason is new.
    pub fn refused(&self, purpose: &'static str, endpoint: impl Display, reason: impl Display) -> bool {
        self.record(purpose, endpoint, Some(reason.to_string()))
    }

    fn record(&self, purpose: &'static str, endpoint: impl Display, refusal: Option<String>) -> bool {
        let name = endpoint.to_string();
        let mut listener_status = self.0.lock();
        let known =
            listener_status.iter_mut().find(|endpoint| endpoint.purpose == purpose && endpoint.name == name);
        if let Some(known) = known {
            let changed = known.refusal != refusal;
            known.refusal = refusal;
            return changed;
        }
        listener_status.push(Endpoint { purpose, name, refusal });
        true
    }

    /// Returns the listeners' readiness. A missing address is only a warning if its protocol has another: with a
    /// virtual IP that moves between two machines, the standby must be ready to take it over. A protocol with no bound
    /// address makes the process unready.
    pub fn state(&self) -> State {
        let listener_status = self.0.lock();
        let served = listener_status.iter().filter(|endpoint| endpoint.refusal.is_none());
        let served: BTreeSet<&str> = served.map(|endpoint| endpoint.purpose).collect();
        let missing = listener_status.iter().filter_map(|endpoint| {
            let reason = endpoint.refusal.as_ref()?;
            let line = format!("not listening on {} for {}: {reason}", endpoint.name, endpoint.purpose);
            Some((served.contains(endpoint.purpose), line))
        });
        let (elsewhere, lines): (Vec<bool>, Vec<String>) = missing.unzip();
        let lines = lines.join("; ");
        match (lines.is_empty(), elsewhere.contains(&false)) {
            (true, _) => State::Good,
            (false, false) => State::Impaired(lines),
            (false, true) => State::Bad(lines),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_address_is_fatal_only_without_another_for_the_protocol() {
        let listener_status = ListenerStatus::default();
        listener_status.open("imap", "127.0.0.1:143");
        assert_eq!(listener_status.state(), State::Good);
        assert!(listener_status.refused("imap", "192.0.2.1:143", "no such address yet"));
        assert!(!listener_status.refused("imap", "192.0.2.1:143", "no such address yet"), "reported once");
        let warning = "not listening on 192.0.2.1:143 for imap: no such address yet";
        assert_eq!(listener_status.state(), State::Impaired(warning.to_owned()));
        listener_status.refused("imaps", "192.0.2.1:993", "in use");
        let both = format!("{warning}; not listening on 192.0.2.1:993 for imaps: in use");
        assert_eq!(listener_status.state(), State::Bad(both));
        listener_status.open("imaps", "192.0.2.1:993");
        listener_status.open("imap", "192.0.2.1:143");
        assert_eq!(listener_status.state(), State::Good);
    }
}
