//! A large subject keeps the parts that a change has left equal.

use super::*;

const ROWS: u32 = 4000;
const ROW_BYTES: usize = 200;
const SUBJECT_BYTES: u64 = ROWS as u64 * ROW_BYTES as u64;

impl Replica {
    /// Returns a replica with a snapshot of one large subject, whose keys are the even numbers.
    fn with_large_subject() -> Self {
        let replica = Self::new();
        replica.put(1, (0..ROWS).map(|key| key * 2), [1; ROW_BYTES]);
        assert!(replica.build() > SUBJECT_BYTES);
        replica
    }

    fn put(&self, index: u64, keys: impl IntoIterator<Item = u32>, value: [u8; ROW_BYTES]) {
        let subject = Subject::new("large").expect("a name");
        let mut batch = Batch::new();
        for key in keys {
            tables::put_row(&mut batch, &subject, &key.to_be_bytes(), value.to_vec().into());
        }
        tables::put_subject_index(&mut batch, &subject, index);
        self.tables.commit(&batch).expect("committed");
        self.write(index, 0..0);
    }

    fn checksums(&self) -> Vec<u32> {
        let stored = self.store.current().expect("a snapshot");
        let (_, section) = stored.manifest.sections().read().expect("read").expect("a section");
        section.parts.iter().map(|part| part.crc).collect()
    }

    fn stored_bytes(&self) -> u64 {
        let packs = self.store.current().expect("a snapshot").packs.clone();
        packs.into_iter().map(|id| self.store.pack_bytes(id).expect("a pack")).sum()
    }
}

#[test]
fn inserted_row_moves_no_later_boundary() {
    let replica = Replica::with_large_subject();
    replica.put(2, [1], [2; ROW_BYTES]);
    assert!((1..SUBJECT_BYTES / 16).contains(&replica.build()));
    assert_eq!(replica.rebuilt_rows(), replica.rows());
    let receiver = Replica::new();
    replica.handle().adopt(&receiver.store).expect("adopted");
    assert_eq!(receiver.rebuilt_rows(), replica.rows());
}

#[test]
fn part_with_the_same_checksum_and_other_bytes_is_written() {
    let replica = Replica::with_large_subject();
    let checksums = replica.checksums();
    // Adding the polynomial of CRC-32C changes no checksum.
    let mut colliding = [1; ROW_BYTES];
    for (byte, term) in colliding.iter_mut().zip(0x1_05ec_76f1_u64.to_le_bytes()) {
        *byte ^= term;
    }
    replica.put(2, [500], colliding);
    assert!(replica.build() > 0);
    assert_eq!(replica.checksums(), checksums);
    assert_eq!(replica.rebuilt_rows(), replica.rows());
}

#[test]
fn damaged_parts_are_written_again() {
    for is_missing in [false, true] {
        let replica = Replica::with_large_subject();
        let pack = path(&format!("snapshots/{}", replica.files()[1]));
        if is_missing {
            replica.disk.remove(&pack).expect("removed");
        } else {
            assert!(replica.disk.flip_bits(&pack, SUBJECT_BYTES / 2, 1));
        }
        replica.put(2, [1], [2; ROW_BYTES]);
        assert_eq!(replica.build() > SUBJECT_BYTES / 4, is_missing);
        assert_eq!(replica.rebuilt_rows(), replica.rows());
    }
}

#[test]
fn unchanged_subject_that_is_damaged_in_a_sparse_pack_is_read_from_the_tables() {
    let replica = Replica::new();
    replica.put(1, [0], [1; ROW_BYTES]);
    replica.write(2, 0..SUBJECTS);
    replica.build();
    let pack = replica.files()[1].clone();
    // The pack begins with the subject that stays unchanged.
    let damaged = path(&format!("snapshots/{pack}"));
    assert!(replica.disk.flip_bits(&damaged, ROW_BYTES as u64 / 2, 1));
    replica.write(3, 0..SUBJECTS);
    replica.build();
    assert!(!replica.files().contains(&pack));
    assert_eq!(replica.rebuilt_rows(), replica.rows());
}

#[test]
fn sparse_packs_are_emptied_while_their_subject_keeps_changing() {
    let replica = Replica::with_large_subject();
    let first_pack = replica.files()[1].clone();
    // Each round leaves a few more parts permanently unchanged, which would keep every pack.
    for round in 2..14_u8 {
        let keys = u32::from(round) * 100..ROWS * 3 / 4;
        replica.put(round.into(), keys.map(|key| key * 2), [round; ROW_BYTES]);
        replica.build();
        assert!(replica.stored_bytes() < SUBJECT_BYTES * 3, "round {round}");
    }
    assert!(!replica.files().contains(&first_pack));
    assert_eq!(replica.rebuilt_rows(), replica.rows());
}

#[test]
fn power_cut_at_any_step_leaves_the_old_snapshot_or_the_new() {
    for steps in 0.. {
        let replica = Replica::with_large_subject();
        // The first pack becomes sparse, so the next build copies, reuses, writes and removes.
        replica.put(2, (0..ROWS * 3 / 4).map(|key| key * 2), [2; ROW_BYTES]);
        replica.build();
        let old = replica.rows();
        replica.put(3, [1], [3; ROW_BYTES]);
        replica.disk.cut_power_after(steps);
        let built =
            SnapshotBuild::begin(replica.store.clone(), replica.tables.clone()).and_then(|mut build| {
                while build.step(0)?.is_none() {}
                Ok(build.reused_bytes())
            });
        replica.disk.crash();
        let rebuilt = Replica { disk: Arc::new(replica.disk.mount()), ..Replica::new() }.rebuilt_rows();
        assert!(rebuilt == replica.rows() || (built.is_err() && rebuilt == old), "step {steps}");
        if let Ok(reused_bytes) = built {
            assert!(steps > 4 && reused_bytes > SUBJECT_BYTES / 2);
            break;
        }
    }
}
