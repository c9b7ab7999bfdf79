use mailstore::BlobId;
use mailstore::ids::Uid;
use mailstore::query::{ContentRange, PermittedMessage};
use storage_node::internals::{CHUNK_BYTES, LocatedRange, PORTION_BYTES, Part, Portions};

fn located(index: u32, size: Option<u32>, (offset, length): (u32, u32)) -> LocatedRange {
    let uid = Uid::MIN;
    let blob = BlobId([0; 32]);
    LocatedRange {
        index,
        message: size.map(|size| PermittedMessage { uid, blob, size }),
        range: ContentRange { uid, offset, length },
    }
}

fn check(ranges: &[LocatedRange], expected: &[&[(u32, u32, u32, bool)]]) {
    let portions = Portions(ranges.iter().copied().collect());
    let as_tuple = |part: Part| (part.index, part.offset, part.length, part.last);
    let portions: Vec<Vec<_>> = portions.map(|portion| portion.into_iter().map(as_tuple).collect()).collect();
    assert_eq!(portions, expected);
}

#[test]
fn large_ranges_are_split_and_small_ones_coalesced() {
    const CHUNK: u32 = CHUNK_BYTES;
    let all = (0, u32::MAX);
    check(&[], &[]);
    let whole_chunks = [0, 1, 2, 3].map(|number| (0, number * CHUNK, CHUNK, false));
    check(
        &[
            located(0, Some(PORTION_BYTES + 5), all),
            located(1, Some(7), all),
            located(2, None, all),
            located(3, Some(CHUNK), (1, 9)),
        ],
        &[&whole_chunks, &[(0, PORTION_BYTES, 5, true), (1, 0, 7, true), (2, 0, 0, true), (3, 1, 9, true)]],
    );
    check(
        &[located(0, Some(2 * CHUNK), (CHUNK - 3, u32::MAX))],
        &[&[(0, CHUNK - 3, 3, false), (0, CHUNK, CHUNK, true)]],
    );
    // A range past the end, and one that ends on a chunk boundary, each have exactly one last part.
    check(&[located(0, Some(3), (4, 9))], &[&[(0, 4, 0, true)]]);
    check(&[located(0, Some(CHUNK), all)], &[&[(0, 0, CHUNK, true)]]);
}
