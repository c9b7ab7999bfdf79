//! The log store neither blocks a thread nor reads without a bound.

use std::pin::pin;
use std::sync::{Arc, Barrier};

use futures::{FutureExt, StreamExt};
use kv::{MemoryEngine, ShardCount};
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use sim_disk::SimDisk;
use wal::{Log, Wal, WalOptions};

use crate::Blocking;
use crate::log_store::prefetch;
use crate::testing::{TestStorage, path, wal_options};
use crate::types::{Command, Entry, EntryPayload, log_id};

fn entry(index: u64) -> Entry {
    Entry {
        log_id: log_id(1, index),
        payload: EntryPayload::Normal(Command::proposed(vec![0; 100_000].into())),
    }
}

#[tokio::test(start_paused = true)]
async fn append_yields_while_the_queue_is_full() {
    let disk = Arc::new(SimDisk::new(1));
    let options = WalOptions { queue_operations_max: 1, ..wal_options() };
    let log = Log::spawn(Wal::open(disk.clone(), path("wal"), options).expect("opened")).expect("a thread");
    let engine = MemoryEngine::new(ShardCount::new(1).expect("one shard"));
    let mut storage = TestStorage::new(disk, &engine, log, Blocking::Inline);
    let stall = Arc::new(Barrier::new(2));
    let writer = Arc::clone(&stall);
    let hold_writer = Box::new(move |_| {
        writer.wait();
        writer.wait();
    });
    storage.log.group(wal::GroupId(2)).append([], hold_writer).expect("queued");
    stall.wait();
    storage.log_store.append([entry(0)], IOFlushed::noop()).await.expect("queued");
    storage.log_store.save_committed(None).await.expect("not delayed");
    let mut append = pin!(storage.log_store.append([entry(1)], IOFlushed::noop()));
    let early = append.as_mut().now_or_never();
    stall.wait();
    assert!(early.is_none());
    append.await.expect("queued");
}

#[tokio::test(start_paused = true)]
async fn committed_entries_are_read_a_mebibyte_at_a_time() {
    let mut storage = TestStorage::in_memory();
    for index in 0..30 {
        storage.log_store.append([entry(index)], IOFlushed::noop()).await.expect("appended");
    }
    let entries = storage.log_store.entries_stream(2..27).await;
    let indexes = entries.map(|entry| entry.expect("read").log_id.index);
    let reads: Vec<_> = indexes.ready_chunks(30).collect().await;
    assert_eq!(reads, [2..12, 12..22, 22..27].map(Vec::from_iter));
}

#[tokio::test(start_paused = true)]
async fn entries_that_wait_to_be_applied_hold_bounded_memory() {
    let mut storage = TestStorage::in_memory();
    let written = Vec::from_iter((0..200).map(entry));
    for entry in written.clone() {
        let appended = storage.log_store.append([entry], IOFlushed::noop()).await;
        appended.expect("appended");
    }
    let mut read_ahead = async |range| {
        let entries = storage.log_store.entries_stream(range).await;
        entries.map(|entry| entry.expect("read")).collect::<Vec<_>>().await
    };
    let in_memory = |entries: &[Entry]| {
        let has_bytes = |entry: &&Entry| matches!(&entry.payload, EntryPayload::Normal(command) if !command.bytes.is_empty());
        entries.iter().filter(has_bytes).count()
    };
    let (first, second) = (read_ahead(0..100).await, read_ahead(100..200).await);
    assert_eq!((in_memory(&first), in_memory(&second)), (40, 0));
    assert_eq!(second.iter().map(prefetch::size).sum::<usize>(), 10_000_000);
    assert_eq!(prefetch::complete(first).await.expect("read"), written[..100]);
    assert_eq!(in_memory(&read_ahead(100..110).await), 10, "the room is free again");
    storage.log_store.purge(log_id(1, 150)).await.expect("purged");
    assert!(prefetch::complete(second).await.is_err());
}
