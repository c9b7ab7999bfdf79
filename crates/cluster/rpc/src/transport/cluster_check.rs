//! Keeps the processes of two clusters, or of two histories of one cluster, apart.
//!
//! Certificates do not: nodes that have lost their disks can bootstrap a second cluster under the same names and addresses, and nodes
//! that a recovery has abandoned can return. So every call and every refusal names its sender's cluster and takeover number. A storage
//! node refuses a call in which either differs. Of two numbers the higher is current: a process without data follows it.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use mailstore::{ClusterId, Takeover};
use tokio::sync::watch;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};

/// The header with the sender's cluster ID. Administrators send none.
const CLUSTER_HEADER: &str = "facteur-cluster";
/// The header with the sender's takeover number.
const TAKEOVER_HEADER: &str = "facteur-takeover";

/// The cluster of this process, whose ID never changes once it is known. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct OwnCluster {
    look_up: Arc<dyn Fn() -> Option<(ClusterId, Takeover)> + Send + Sync>,
    has_data: bool,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    id: OnceLock<AsciiMetadataValue>,
    has_heard_of_one: AtomicBool,
    is_refused: AtomicBool,
    latest: watch::Sender<Testimony>,
}

/// The takeover number that another process of this cluster has named.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Testimony {
    /// The number.
    pub takeover: Takeover,
    /// Whether that process is a storage node.
    pub is_from_storage: bool,
}

/// Why a call is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error("the storage node belongs to cluster {own}, and the caller to cluster {sent}")]
    OtherCluster { own: String, sent: String },
    #[error("the cluster was recovered, and the caller still has its earlier state")]
    CallerSuperseded,
    #[error("the cluster was recovered without this storage node")]
    Superseded,
}

impl OwnCluster {
    /// Calls `look_up` whenever the ID and the number are needed. `has_data` is set in a storage node.
    pub fn new(
        look_up: impl Fn() -> Option<(ClusterId, Takeover)> + Send + Sync + 'static,
        has_data: bool,
    ) -> Self {
        Self { look_up: Arc::new(look_up), has_data, state: Arc::default() }
    }

    /// Returns whether a process of some cluster has called while this one knew of none.
    #[must_use]
    pub fn has_heard_of_one(&self) -> bool {
        self.state.has_heard_of_one.load(Ordering::Relaxed)
    }

    /// Returns whether a node of another cluster has refused this process, and none has admitted it since.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        self.state.is_refused.load(Ordering::Relaxed)
    }

    /// Returns the evidence that this process has the state of a superseded history, if there is any.
    #[must_use]
    pub fn later_takeover(&self) -> Option<Testimony> {
        let latest = *self.state.latest.borrow();
        let (_, own) = (self.look_up)()?;
        (latest.takeover > own).then_some(latest)
    }

    /// Waits for [`later_takeover`](Self::later_takeover). Cancel-safe.
    pub async fn superseded(&self) -> Testimony {
        let mut changes = self.state.latest.subscribe();
        loop {
            if let Some(testimony) = self.later_takeover() {
                return testimony;
            }
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    fn own(&self) -> Option<(&AsciiMetadataValue, Takeover)> {
        let (cluster, takeover) = (self.look_up)()?;
        let encode = || cluster.to_string().try_into().expect("invariant: an ID is hexadecimal");
        Some((self.state.id.get_or_init(encode), takeover))
    }

    /// Names the cluster in a call or a refusal.
    pub(crate) fn add_to(&self, headers: &mut MetadataMap) {
        if let Some((id, own)) = self.own() {
            let takeover = if self.has_data { own } else { own.max(self.state.latest.borrow().takeover) };
            headers.insert(CLUSTER_HEADER, id.clone());
            headers.insert(TAKEOVER_HEADER, takeover.0.into());
        }
    }

    /// Compares a call or a refusal with this process, and remembers a higher number.
    pub(super) fn check(&self, headers: &MetadataMap, is_from_storage: bool) -> Result<(), Mismatch> {
        let Some(sent) = headers.get(CLUSTER_HEADER) else {
            return Ok(());
        };
        let Some((id, own)) = self.own() else {
            self.state.has_heard_of_one.store(true, Ordering::Relaxed);
            return Ok(());
        };
        if id != sent {
            let [own, sent] = [id, sent].map(|id| id.to_str().unwrap_or_default().to_owned());
            return Err(Mismatch::OtherCluster { own, sent });
        }
        let number = headers.get(TAKEOVER_HEADER).and_then(|sent| sent.to_str().ok()?.parse().ok());
        let takeover = number.map_or(own, Takeover);
        if takeover > own {
            let testimony = Testimony { takeover, is_from_storage };
            self.state.latest.send_modify(|latest| *latest = testimony.max(*latest));
        }
        if self.state.latest.borrow().takeover > own {
            return Err(Mismatch::Superseded);
        }
        (takeover == own).ok_or(Mismatch::CallerSuperseded)
    }

    /// Learns from the headers of a storage node's refusal.
    pub(crate) fn record_refusal(&self, headers: &MetadataMap) {
        if let Err(Mismatch::OtherCluster { .. }) = self.check(headers, true) {
            self.state.is_refused.store(true, Ordering::Relaxed);
        }
    }

    /// Records that a storage node serves this process.
    pub(crate) fn record_admission(&self) {
        self.state.is_refused.store(false, Ordering::Relaxed);
    }
}

impl Default for OwnCluster {
    fn default() -> Self {
        Self::new(|| None, false)
    }
}

impl fmt::Debug for OwnCluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.id.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(known: Option<(u8, u64)>, has_data: bool) -> OwnCluster {
        OwnCluster::new(move || known.map(|(id, number)| (ClusterId([id; 16]), Takeover(number))), has_data)
    }

    /// Returns whether the call is admitted.
    fn call(caller: &OwnCluster, server: &OwnCluster) -> bool {
        let (mut request, mut refusal) = (MetadataMap::new(), MetadataMap::new());
        caller.add_to(&mut request);
        let is_admitted = server.check(&request, caller.has_data).is_ok();
        if !is_admitted {
            server.add_to(&mut refusal);
            caller.record_refusal(&refusal);
        }
        is_admitted
    }

    #[test]
    fn only_a_higher_number_of_the_same_cluster_supersedes_a_node() {
        // Whether the call is admitted, and whether the caller and the server are superseded.
        for (caller, server, expected) in [
            (Some((1, 0)), Some((1, 0)), (true, false, false)),
            (Some((1, 5)), Some((2, 0)), (false, false, false)),
            (Some((1, 0)), Some((2, 5)), (false, false, false)),
            (None, Some((2, 5)), (true, false, false)),
            (Some((1, 5)), None, (true, false, false)),
            (Some((1, 0)), Some((1, 5)), (false, true, false)),
            (Some((1, 5)), Some((1, 0)), (false, false, true)),
        ] {
            let (one, other) = (process(caller, true), process(server, true));
            let found =
                (call(&one, &other), one.later_takeover().is_some(), other.later_takeover().is_some());
            assert_eq!(found, expected, "{caller:?} calls {server:?}");
        }
    }

    #[test]
    fn a_proxy_follows_a_takeover_and_is_its_witness() {
        let [current, old] = [5, 0].map(|number| process(Some((1, number)), true));
        let [proxy, stale] = [(); 2].map(|()| process(Some((1, 0)), false));
        assert_eq!([call(&proxy, &current), call(&proxy, &current)], [false, true]);
        assert_eq!([&stale, &proxy, &stale].map(|caller| call(caller, &old)), [true, false, false]);
        assert!(!proxy.is_refused() && !call(&proxy, &process(Some((2, 0)), true)) && proxy.is_refused());
    }

    #[test]
    fn a_released_version_sends_no_number_and_is_admitted() {
        let (server, mut headers) = (process(Some((1, 5)), true), MetadataMap::new());
        server.add_to(&mut headers);
        headers.remove(TAKEOVER_HEADER);
        assert_eq!(server.check(&headers, false), Ok(()));
    }
}
