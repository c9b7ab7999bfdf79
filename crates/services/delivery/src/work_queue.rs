//! A bounded queue of best-effort background work.

use parking_lot::Mutex;
use tokio::sync::mpsc;

/// A queue with a single consumer. Items that do not fit are dropped.
pub(crate) struct WorkQueue<T> {
    sender: mpsc::Sender<T>,
    receiver: Mutex<Option<mpsc::Receiver<T>>>,
}

impl<T> WorkQueue<T> {
    pub(crate) fn new(capacity: usize) -> Self {
        let (sender, receiver) = mpsc::channel(capacity);
        Self { sender, receiver: Mutex::new(Some(receiver)) }
    }

    /// Queues an item. Returns `false` if the queue is full.
    pub(crate) fn try_push(&self, item: T) -> bool {
        self.sender.try_send(item).is_ok()
    }

    /// Returns a sender, for a producer in another crate.
    pub(crate) fn sender(&self) -> mpsc::Sender<T> {
        self.sender.clone()
    }

    /// Returns the receiver, to the first caller only.
    pub(crate) fn take_receiver(&self) -> Option<mpsc::Receiver<T>> {
        self.receiver.lock().take()
    }
}
