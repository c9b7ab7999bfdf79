//! The disk and memory of a table engine whose rows keep being replaced, as in accounts that POP3 empties.

use std::path::Path;

use cluster_tests::{Scratch, usage};
use kv::{Batch, TableId};

use crate::ageing::{MIB, tables};
use crate::say;

/// About 1 MiB of rows are live at any time.
const LIVE_MESSAGES: u64 = 2_000;
const ROW: [u8; 250] = [7; 250];
const BATCH_MESSAGES: u64 = 100;
const ROUND_MESSAGES: u64 = 77_000;
const ROUNDS: u64 = 10;

pub fn measure() {
    say("MiB after each 77,000 messages");
    for engine in ["sled", "fjall"] {
        let scratch = Scratch::new();
        let rounds = churn(engine, &scratch.join("tables"));
        for (index, name) in ["largest disk", "memory"].iter().enumerate() {
            let values = Vec::from_iter(rounds.iter().map(|round| format!("{:>6}", round[index] / MIB)));
            say(&format!("{engine:<6} {name:<14}{}", values.concat()));
        }
    }
}

/// Returns the bytes of disk and memory in each round.
fn churn(engine: &str, directory: &Path) -> Vec<[u64; 2]> {
    let engine = tables(engine, directory.to_owned());
    let table = engine.table(TableId::new(1));
    let round = |round: u64| {
        let mut disk_bytes = 0;
        for batch in 0..ROUND_MESSAGES / BATCH_MESSAGES {
            let first = round * ROUND_MESSAGES + batch * BATCH_MESSAGES;
            table.apply_batch(&replacement(first)).expect("written");
            if batch % 70 == 0 {
                table.checkpoint().expect("synced");
                disk_bytes = disk_bytes.max(usage::disk_bytes(directory));
            }
        }
        [disk_bytes, usage::memory_bytes(std::process::id())]
    };
    (0..ROUNDS).map(round).collect()
}

/// Adds messages to eight accounts, and deletes as many old ones. Each has a row by UID, and one by a hash.
fn replacement(first: u64) -> Batch {
    let keys = |message: u64| {
        let hash = message.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        [[message % 8, 1, message], [message % 8, 2, hash]].map(|key| key.map(u64::to_be_bytes).concat())
    };
    let mut batch = Batch::new();
    for message in first..first + BATCH_MESSAGES {
        for key in keys(message + LIVE_MESSAGES) {
            batch.put(key, &ROW[..]);
        }
        for key in keys(message) {
            batch.delete(key);
        }
        batch.put((message % 8).to_be_bytes().to_vec(), &ROW[..]);
    }
    batch
}
