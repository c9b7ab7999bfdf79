//! An engine wrapper that injects scripted faults.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use kv::{
    Batch, Direction, Engine, KeyRange, KvError, LossCause, Rows, ShardCount, ShardId, ShardReport,
    ShardState, Table, TableId, View,
};
use parking_lot::Mutex;

/// The operations that a script can match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    /// [`Table::apply_batch`].
    ApplyBatch,
    /// [`Table::get`] and [`View::get`].
    Get,
    /// [`Table::range`] and [`View::range`], and each row read from them.
    Range,
    /// [`Table::view`].
    View,
    /// [`Table::checkpoint`].
    Checkpoint,
    /// [`Table::wipe`].
    Wipe,
}

/// The effect of a fault on the call that triggers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The call returns [`KvError::Unavailable`] and changes nothing.
    Fail,
    /// The shard is lost as if the engine had panicked, before anything is changed.
    Panic,
    /// The shard is lost before the call takes effect.
    LoseBefore,
    /// The call takes effect, then the shard is lost.
    LoseAfter,
}

/// A fault that fires once, on matching call number `skip + 1`.
#[derive(Debug, Clone)]
pub struct Fault {
    /// How many matching calls succeed first.
    pub skip: u64,
    /// Which calls match; `None` for all.
    pub operation: Option<Operation>,
    /// Which shard matches; `None` for any.
    pub shard: Option<ShardId>,
    /// What happens.
    pub effect: Effect,
}

/// The pending faults. Clones share one script, so a test can keep a handle and add to it.
#[derive(Debug, Clone, Default)]
pub struct FaultScript {
    faults: Arc<Mutex<VecDeque<Fault>>>,
    calls: Arc<Mutex<HashMap<Operation, u64>>>,
}

impl FaultScript {
    /// Returns a script without faults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a fault. Each call triggers at most the first fault that is due.
    pub fn push(&self, fault: Fault) {
        self.faults.lock().push_back(fault);
    }

    /// Returns how many faults have not fired yet.
    pub fn remaining(&self) -> usize {
        self.faults.lock().len()
    }

    /// Returns how many calls of one kind the engine has received.
    pub fn calls(&self, operation: Operation) -> u64 {
        self.calls.lock().get(&operation).copied().unwrap_or(0)
    }

    fn trigger(&self, operation: Operation, shard: ShardId) -> Option<Effect> {
        *self.calls.lock().entry(operation).or_default() += 1;
        let mut faults = self.faults.lock();
        let matches = |fault: &Fault| {
            fault.operation.is_none_or(|wanted| wanted == operation)
                && fault.shard.is_none_or(|wanted| wanted == shard)
        };
        let due = faults.iter().position(|fault| matches(fault) && fault.skip == 0);
        for fault in faults.iter_mut().filter(|fault| matches(fault)) {
            fault.skip = fault.skip.saturating_sub(1);
        }
        due.and_then(|at| faults.remove(at)).map(|fault| fault.effect)
    }
}

/// Wraps an engine and fails the calls that a [`FaultScript`] matches. Other calls pass through.
pub struct FaultyEngine<E> {
    inner: Arc<E>,
    faults: Arc<FaultState>,
}

impl<E: Engine> FaultyEngine<E> {
    /// Wraps `inner` with the faults of `script`.
    pub fn new(inner: E, script: FaultScript) -> Self {
        Self::shared(Arc::new(inner), script)
    }

    /// Like [`new`](Self::new), for an engine that outlives the wrapper.
    pub fn shared(inner: Arc<E>, script: FaultScript) -> Self {
        Self { inner, faults: Arc::new(FaultState { script, lost: Mutex::default() }) }
    }
}

impl<E: Engine> Engine for FaultyEngine<E> {
    fn shard_count(&self) -> ShardCount {
        self.inner.shard_count()
    }

    fn table(&self, id: TableId) -> Arc<dyn Table> {
        Arc::new(FaultyTable { inner: self.inner.table(id), faults: Arc::clone(&self.faults) })
    }

    fn report(&self, shard: ShardId) -> Result<ShardReport, KvError> {
        let report = self.inner.report(shard)?;
        Ok(match self.faults.lost.lock().get(&shard) {
            Some(cause) => ShardReport { state: ShardState::Lost(cause.clone()), ..report },
            None => report,
        })
    }

    fn wipe_shard(&self, shard: ShardId) -> Result<(), KvError> {
        self.inner.wipe_shard(shard)?;
        self.faults.lost.lock().remove(&shard);
        Ok(())
    }

    fn close(&self) -> Result<(), KvError> {
        self.inner.close()
    }
}

/// The script, and the shards that it has already failed.
struct FaultState {
    script: FaultScript,
    lost: Mutex<HashMap<ShardId, LossCause>>,
}

impl FaultState {
    fn run<T>(
        &self,
        operation: Operation,
        shard: ShardId,
        call: impl FnOnce() -> Result<T, KvError>,
    ) -> Result<T, KvError> {
        if let Some(cause) = self.lost.lock().get(&shard) {
            return Err(KvError::ShardLost { shard, cause: cause.clone() });
        }
        let injected = || LossCause::Failed("injected".to_owned());
        match self.script.trigger(operation, shard) {
            None => call(),
            Some(Effect::Fail) => Err(KvError::Unavailable { shard, detail: "injected".to_owned() }),
            Some(Effect::LoseBefore) => Err(self.lose(shard, injected())),
            Some(Effect::LoseAfter) => {
                call()?;
                Err(self.lose(shard, injected()))
            }
            Some(Effect::Panic) => Err(self.lose(shard, LossCause::Panicked("injected".to_owned()))),
        }
    }

    fn lose(&self, shard: ShardId, cause: LossCause) -> KvError {
        self.lost.lock().insert(shard, cause.clone());
        KvError::ShardLost { shard, cause }
    }
}

struct FaultyTable {
    inner: Arc<dyn Table>,
    faults: Arc<FaultState>,
}

impl Table for FaultyTable {
    fn shard(&self) -> ShardId {
        self.inner.shard()
    }

    fn apply_batch(&self, batch: &Batch) -> Result<(), KvError> {
        self.faults.run(Operation::ApplyBatch, self.shard(), || self.inner.apply_batch(batch))
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.faults.run(Operation::Get, self.shard(), || self.inner.get(key))
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        let shard = self.shard();
        let rows = self.faults.run(Operation::Range, shard, || self.inner.range(range, direction))?;
        Ok(self.faults.rows(shard, rows))
    }

    fn view(&self) -> Result<Box<dyn View + '_>, KvError> {
        let shard = self.shard();
        let inner = self.faults.run(Operation::View, shard, || self.inner.view())?;
        Ok(Box::new(FaultyView { inner, shard, faults: &self.faults }))
    }

    fn checkpoint(&self) -> Result<(), KvError> {
        self.faults.run(Operation::Checkpoint, self.shard(), || self.inner.checkpoint())
    }

    fn wipe(&self) -> Result<(), KvError> {
        self.faults.run(Operation::Wipe, self.shard(), || self.inner.wipe())
    }
}

struct FaultyView<'a> {
    inner: Box<dyn View + 'a>,
    shard: ShardId,
    faults: &'a FaultState,
}

impl View for FaultyView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.faults.run(Operation::Get, self.shard, || self.inner.get(key))
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        let rows = self.faults.run(Operation::Range, self.shard, || self.inner.range(range, direction))?;
        Ok(self.faults.rows(self.shard, rows))
    }
}

impl FaultState {
    /// Applies the script to each row of a range, and stops after the first error.
    fn rows<'a>(&'a self, shard: ShardId, rows: Rows<'a>) -> Rows<'a> {
        let mut failed = false;
        Box::new(rows.map_while(move |row| {
            if failed {
                return None;
            }
            let row = self.run(Operation::Range, shard, || row);
            failed = row.is_err();
            Some(row)
        }))
    }
}
