//! Runs the conformance suite on every engine.

use std::sync::Arc;
use std::time::Duration;

use crate::conformance::Fixture;
use crate::toy_cipher::{ToyCiphers, text_in};
use kv::{
    BootId, BufferOptions, BufferedEngine, EncryptedEngine, Engine, FjallEngine, FjallOptions, MemoryEngine,
    ShardCount, SledEngine, SledOptions,
};
use sim_kv::{FaultScript, FaultyEngine};
use tempfile::TempDir;

fn shards() -> ShardCount {
    ShardCount::new(3).expect("three shards are allowed")
}

fn sled_options(directory: &TempDir) -> SledOptions {
    SledOptions {
        directory: directory.path().to_owned(),
        shards: shards(),
        cache_bytes_per_shard: 1 << 20,
        flush_interval: None,
        boot_id: BootId::new("one-boot"),
    }
}

fn memory() -> Fixture {
    Fixture { engine: Box::new(MemoryEngine::new(shards())), _directory: None }
}

fn faulty() -> Fixture {
    let engine = FaultyEngine::new(MemoryEngine::new(shards()), FaultScript::new());
    Fixture { engine: Box::new(engine), _directory: None }
}

fn sled() -> Fixture {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = SledEngine::open(sled_options(&directory)).expect("an empty directory opens");
    Fixture { engine: Box::new(engine), _directory: Some(directory) }
}

fn buffered(engine: impl Engine) -> Box<dyn Engine> {
    let options =
        BufferOptions { interval: Duration::from_millis(1), table_bytes_max: 2_000, table_rows_max: 50 };
    Box::new(BufferedEngine::new(Arc::new(engine), options).expect("a thread"))
}

fn buffered_memory() -> Fixture {
    Fixture { engine: buffered(MemoryEngine::new(shards())), _directory: None }
}

fn buffered_sled() -> Fixture {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = SledEngine::open(sled_options(&directory)).expect("an empty directory opens");
    Fixture { engine: buffered(engine), _directory: Some(directory) }
}

fn encrypted(engine: impl Engine) -> EncryptedEngine {
    EncryptedEngine::new(Arc::new(engine), Arc::new(ToyCiphers), text_in)
}

fn encrypted_memory() -> Fixture {
    Fixture { engine: Box::new(encrypted(MemoryEngine::new(shards()))), _directory: None }
}

fn buffered_encrypted_sled() -> Fixture {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = SledEngine::open(sled_options(&directory)).expect("an empty directory opens");
    Fixture { engine: buffered(encrypted(engine)), _directory: Some(directory) }
}

/// Opens fjall with memtables so small that flushes and compactions run throughout.
fn on_fjall(wrap: impl FnOnce(FjallEngine) -> Box<dyn Engine>) -> Fixture {
    let directory = TempDir::new().expect("a temporary directory");
    let options = FjallOptions {
        directory: directory.path().to_owned(),
        cache_bytes: 1 << 20,
        memtable_bytes: 8 << 10,
    };
    Fixture {
        engine: wrap(FjallEngine::open(&options).expect("an empty directory opens")),
        _directory: Some(directory),
    }
}

fn fjall() -> Fixture {
    on_fjall(|engine| Box::new(engine))
}

fn buffered_encrypted_fjall() -> Fixture {
    on_fjall(|engine| buffered(encrypted(engine)))
}

macro_rules! conformance_suite {
    ($($engine:ident)*) => {$(
        mod $engine {
            #[test]
            fn reads_and_writes() {
                crate::conformance::basics::run(crate::engines::$engine);
            }

            #[test]
            fn ranges() {
                crate::conformance::ranges::run(crate::engines::$engine);
            }

            #[test]
            fn views() {
                crate::conformance::views::run(crate::engines::$engine);
            }

            #[test]
            fn agrees_with_a_model() {
                crate::conformance::model::run(crate::engines::$engine);
            }
        }
    )*};
}

conformance_suite!(memory faulty sled buffered_memory buffered_sled encrypted_memory buffered_encrypted_sled);
conformance_suite!(fjall buffered_encrypted_fjall);
