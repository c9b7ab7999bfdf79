//! What the write buffer keeps, loses and reports.

use std::sync::Arc;
use std::time::Duration;

use kv::{
    Batch, BufferOptions, BufferedEngine, Direction, Engine, KeyRange, KvError, MemoryEngine, ShardCount,
    TableId,
};
use sim_kv::{Effect, Fault, FaultScript, FaultyEngine, Operation};

const TABLE: TableId = TableId::new(1);

fn memory() -> MemoryEngine {
    MemoryEngine::new(ShardCount::new(2).expect("two shards are allowed"))
}

/// Returns a buffer that never flushes on its timer, and the underlying engine.
fn buffered(engine: impl Engine) -> (BufferedEngine, Arc<dyn Engine>) {
    let below: Arc<dyn Engine> = Arc::new(engine);
    let options = BufferOptions { interval: Duration::from_secs(3600), ..BufferOptions::default() };
    let above = BufferedEngine::new(Arc::clone(&below), options).expect("a thread");
    (above, below)
}

fn put(engine: &dyn Engine, key: &str) -> Result<(), KvError> {
    put_value(engine, key, "value")
}

fn put_value(engine: &dyn Engine, key: &str, value: impl Into<bytes::Bytes>) -> Result<(), KvError> {
    let mut batch = Batch::new();
    batch.put(key.to_owned(), value);
    engine.table(TABLE).apply_batch(&batch)
}

fn keys(engine: &dyn Engine) -> Vec<String> {
    let table = engine.table(TABLE);
    let rows = table.range(&KeyRange::all(), Direction::Forward).expect("a range");
    rows.map(|row| String::from_utf8_lossy(&row.expect("a row").key).into_owned()).collect()
}

#[test]
fn buffered_writes_are_visible_but_lost_on_crash() {
    let (above, below) = buffered(memory());
    put(&above, "kept").expect("applied");
    above.table(TABLE).checkpoint().expect("flushed");
    put(&above, "lost").expect("applied");
    assert_eq!(keys(&above), ["kept", "lost"]);
    drop(above);
    assert_eq!(keys(&*below), ["kept"]);
}

#[test]
fn close_flushes_everything() {
    let (above, below) = buffered(memory());
    put(&above, "a").expect("applied");
    above.close().expect("closed");
    assert_eq!(keys(&*below), ["a"]);
    assert!(matches!(put(&above, "b"), Err(KvError::Closed)));
}

#[test]
fn view_is_isolated_from_later_batches() {
    let (above, _below) = buffered(memory());
    put(&above, "a").expect("applied");
    let table = above.table(TABLE);
    let view = table.view().expect("a view");
    put(&above, "b").expect("applied while the view is open");
    assert_eq!(view.get(b"b").expect("read"), None);
    assert_eq!(keys(&above), ["a", "b"]);
}

#[test]
fn lost_shard_is_reported_and_restarts_empty() {
    let script = FaultScript::new();
    let (above, below) = buffered(FaultyEngine::new(memory(), script.clone()));
    put(&above, "a").expect("applied");
    script.push(Fault {
        skip: 0,
        operation: Some(Operation::ApplyBatch),
        shard: None,
        effect: Effect::LoseBefore,
    });
    let table = above.table(TABLE);
    let lost = table.checkpoint().expect_err("the engine below failed");
    assert_eq!(lost.lost_shard(), Some(table.shard()));
    assert!(put(&above, "b").is_err(), "nothing is buffered for a lost shard");
    above.wipe_shard(table.shard()).expect("wiped");
    assert_eq!(keys(&above), [""; 0]);
    put(&above, "c").expect("applied");
    table.checkpoint().expect("flushed");
    assert_eq!(keys(&*below), ["c"]);
}

#[test]
fn failed_flush_is_retried() {
    let script = FaultScript::new();
    let (above, below) = buffered(FaultyEngine::new(memory(), script.clone()));
    put(&above, "a").expect("applied");
    script.push(Fault { skip: 0, operation: Some(Operation::ApplyBatch), shard: None, effect: Effect::Fail });
    let table = above.table(TABLE);
    assert!(table.checkpoint().expect_err("the engine below failed").is_retryable());
    put(&above, "b").expect("applied");
    assert_eq!(keys(&above), ["a", "b"]);
    table.checkpoint().expect("flushed");
    assert_eq!(keys(&*below), ["a", "b"]);
}

/// A COPY of thousands of messages is acknowledged once it is buffered; the log makes it durable.
#[test]
fn large_batch_is_flushed_immediately_in_background() {
    let (above, below) = buffered(memory());
    let large = vec![b'x'; BufferOptions::default().table_bytes_max];
    put_value(&above, "large", large).expect("applied");
    while keys(&*below).is_empty() {
        std::thread::yield_now();
    }
    assert_eq!(keys(&*below), ["large"]);
}

#[test]
fn full_buffer_applies_back_pressure() {
    let script = FaultScript::new();
    let (above, _below) = buffered(FaultyEngine::new(memory(), script.clone()));
    script.push(Fault { skip: 0, operation: Some(Operation::ApplyBatch), shard: None, effect: Effect::Fail });
    let huge = vec![b'x'; 4 * BufferOptions::default().table_bytes_max];
    put_value(&above, "huge", huge).expect_err("the engine below failed");
}

#[test]
fn many_small_rows_reach_the_engine_in_bounded_batches() {
    let (above, below) = buffered(memory());
    // One batch is being flushed while the next fills up.
    let buffered_max = 2 * 4 * BufferOptions::default().table_rows_max;
    for row in 0..2 * buffered_max {
        put(&above, &row.to_string()).expect("applied");
        if let Some(old) = row.checked_sub(buffered_max) {
            let flushed = below.table(TABLE).get(old.to_string().as_bytes());
            assert!(flushed.expect("read").is_some(), "row {old}");
        }
    }
}
