use mailstore::BlobId;
use mailstore::offload::{BodyName, PACK_BODIES_MAX, PackContents, PackId};
use mailstore::offload::{PackKey, PackedBody};
use mailstore::time::Timestamp;
use offload::internals::{OldPack, Rules};

const RULES: Rules = Rules { pack_before: None, rewrite_before: Timestamp(5), bytes_min: 30, bytes_max: 100 };

/// Checks which packs are rewritten together. Each is given as its bodies of 10 bytes, how many are kept, and its time.
fn check(packs: &[(usize, usize, u64)], expected: &[&[u32]]) {
    let body = PackedBody { name: BodyName([0; 16]), frame_bytes: 10, summary_bytes: 1 };
    let packs = packs.iter().zip(1..).map(|(&(bodies, kept, since), number)| {
        let pack = OldPack {
            id: PackId::new(number, [0; 12]),
            contents: PackContents {
                key: PackKey([0; 32]),
                summaries: BlobId([0; 32]),
                bodies: vec![body; bodies],
            },
            kept: vec![BlobId([0; 32]); kept],
            kept_bytes: 10 * kept as u64,
        };
        (pack, Timestamp(since))
    });
    let numbers = |group: Vec<OldPack>| group.iter().map(|pack| pack.id.number()).collect::<Vec<_>>();
    assert_eq!(RULES.rewrites(packs.collect()).into_iter().map(numbers).collect::<Vec<_>>(), expected);
}

#[test]
fn packs_are_rewritten_when_mostly_dead_or_old_or_small_and_many() {
    check(&[(10, 10, 0), (10, 5, 6), (1, 1, 0)], &[]);
    check(&[(10, 4, 6), (10, 0, 6), (10, 10, 6), (10, 9, 5), (2, 1, 0)], &[&[1, 2], &[4, 5]]);
    check(&[(1, 1, 9); 7], &[]);
    check(&[(1, 1, 9); 8], &[&[1, 2, 3, 4, 5, 6, 7, 8]]);
}

#[test]
fn a_small_rest_stays_on_the_nodes() {
    let lengths = |sizes: &[u32]| {
        let portions = RULES.portions(sizes.iter().map(|size| (BlobId([0; 32]), *size)).collect());
        portions.iter().map(Vec::len).collect::<Vec<_>>()
    };
    assert_eq!(lengths(&[60, 60, 500, 29]), [2, 1]);
    assert_eq!(lengths(&[10, 20]), [2]);
    assert_eq!(lengths(&[0; PACK_BODIES_MAX + 1]), [PACK_BODIES_MAX]);
}
