//! The corpus of the `jmap` fuzz target, and random changes of it, as ordinary tests.

#[path = "../../../../fuzz/checks/jmap.rs"]
mod checks;

use std::path::Path;

use proptest::prelude::*;
use proptest::sample::{Index, select};

fn corpus() -> Vec<Vec<u8>> {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/corpus/jmap");
    let entries = std::fs::read_dir(corpus).expect("the corpus");
    entries.map(|entry| std::fs::read(entry.expect("an entry").path()).expect("a file")).collect()
}

#[test]
fn fuzz_corpus_passes() {
    assert!(corpus().iter().filter(|data| checks::request(data)).count() >= 3);
}

proptest! {
    #[test]
    fn changed_requests_pass(mut data in select(corpus()), changes in prop::collection::vec((any::<Index>(), any::<Index>()), 1..4)) {
        for (from, to) in changes {
            *to.get_mut(&mut data) = *from.get(&data);
        }
        checks::request(&data);
    }
}
