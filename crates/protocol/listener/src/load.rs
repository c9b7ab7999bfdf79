//! Load shedding: decides from buffered memory, the CPU and the storage backlog when to reject new connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use throttle::{Wait, WaitLog};
use tokio::runtime::Handle;

use crate::accept_rate::{AcceptRate, Arrival};
use crate::cpu_gate::CpuGate;
use crate::limit::Limit;

/// Reports whether the storage backlog is too large to admit new connections.
pub type OverloadSignal = Arc<dyn Fn() -> bool + Send + Sync>;

/// The memory buffered by all connections, the queue for the CPU, and the storage backlog.
pub struct Load {
    buffers: Arc<Buffers>,
    pub(crate) cpu: CpuGate,
    pub(crate) accept_rate: AcceptRate,
    /// Reports whether the storage is overloaded.
    pub storage: Option<OverloadSignal>,
    storage_waits: WaitLog,
}

struct Buffers {
    bytes: AtomicUsize,
    bytes_max: usize,
    waits: WaitLog,
}

/// The bytes that one connection buffers, counted towards the total until dropped.
pub struct BufferUsage {
    all: Arc<Buffers>,
    own: usize,
}

impl Default for Load {
    fn default() -> Self {
        Self::new(usize::MAX)
    }
}

impl Load {
    pub(crate) fn new(buffered_max: usize) -> Self {
        let workers = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        let cpu = CpuGate::new(workers);
        Self {
            buffers: Arc::new(Buffers {
                bytes: AtomicUsize::new(0),
                bytes_max: buffered_max,
                waits: WaitLog::default(),
            }),
            accept_rate: AcceptRate::new(cpu.waits().clone()),
            cpu,
            storage: None,
            storage_waits: WaitLog::default(),
        }
    }

    /// Returns the limit that refuses a newcomer, if any. Existing connections are unaffected.
    #[must_use]
    pub fn reached(&self) -> Option<Limit> {
        if self.buffers.bytes.load(Ordering::Relaxed) >= self.buffers.bytes_max {
            self.buffers.waits.record(Wait::Shed);
            return Some(Limit::Memory);
        }
        if self.storage.as_ref().is_some_and(|signal| signal()) {
            self.storage_waits.record(Wait::Shed);
            return Some(Limit::StorageRequests);
        }
        None
    }

    /// Counts a login that the storage has decided, either way. An overloaded role accepts little more than that.
    pub fn count_decided_login(&self) {
        self.accept_rate.count(Arrival::LoginDecided);
    }

    /// Counts a login that was refused for overload.
    pub fn count_refused_login(&self) {
        self.accept_rate.count(Arrival::LoginRefused);
    }

    /// Returns the log of the connections that were refused for lack of CPU.
    #[must_use]
    pub fn cpu_waits(&self) -> &WaitLog {
        self.cpu.waits()
    }

    /// Returns the log of the clients that were refused or disconnected for lack of memory.
    #[must_use]
    pub fn memory_waits(&self) -> &WaitLog {
        &self.buffers.waits
    }

    /// Returns the log of the clients that were refused because of the backlog of all storage nodes together.
    #[must_use]
    pub fn storage_waits(&self) -> &WaitLog {
        &self.storage_waits
    }

    /// Starts tracking a connection's buffered bytes.
    #[must_use]
    pub fn track_usage(&self) -> BufferUsage {
        BufferUsage { all: Arc::clone(&self.buffers), own: 0 }
    }
}

impl BufferUsage {
    /// Sets the current usage.
    pub fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.own, bytes);
        if bytes >= before {
            self.all.bytes.fetch_add(bytes - before, Ordering::Relaxed);
        } else {
            self.all.bytes.fetch_sub(before - bytes, Ordering::Relaxed);
        }
    }

    /// Returns whether a stalled connection must be closed, because all together are close to the limit, and counts it if so.
    pub(crate) fn sheds_stalled(&self) -> bool {
        let is_scarce = self.all.bytes.load(Ordering::Relaxed) >= self.all.bytes_max / 4 * 3;
        if is_scarce {
            self.all.waits.record(Wait::Shed);
        }
        is_scarce
    }
}

impl Drop for BufferUsage {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffered_bytes_are_counted_and_released() {
        let load = Load::new(100);
        let (mut one, mut other) = (load.track_usage(), load.track_usage());
        one.set(60);
        assert_eq!(load.reached(), None);
        other.set(40);
        assert_eq!(load.reached(), Some(Limit::Memory));
        one.set(10);
        assert_eq!(load.reached(), None);
        drop((one, other));
        assert_eq!(load.buffers.bytes.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn storage_overload_is_reported_as_a_limit() {
        let mut load = Load::new(100);
        load.storage = Some(Arc::new(|| true));
        assert_eq!(load.reached(), Some(Limit::StorageRequests));
    }
}
