//! Compares random search programs, run with an index, against their conditions evaluated one by one without it.

use mailstore::UidSet;
use mailstore::flags::SystemFlag;
use mailstore::search::{Comparison, DateField};

use super::*;

const MESSAGES: u32 = 40;
/// The remaining messages are not indexed.
const INDEXED: usize = 30;
const PROGRAMS: usize = 120;

/// SplitMix64, so that every run tests the same programs.
struct Random(u64);

impl Random {
    fn index(&mut self, length: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        usize::try_from((mixed ^ (mixed >> 31)) % length as u64).expect("less than a length")
    }

    fn chance(&mut self, percent: usize) -> bool {
        self.index(100) < percent
    }
}

/// Generates a random condition, nested up to `depth`.
fn program(random: &mut Random, texts: &[String], depth: u32) -> SearchKey {
    let below = |random: &mut Random| program(random, texts, depth - 1);
    if depth > 0 && random.chance(65) {
        return match random.index(3) {
            0 => SearchKey::And((0..=random.index(3)).map(|_| below(random)).collect()),
            1 => SearchKey::Or(Box::new((below(random), below(random)))),
            _ => SearchKey::Not(Box::new(below(random))),
        };
    }
    let text = texts[random.index(texts.len())].clone();
    match random.index(9) {
        0 | 1 => SearchKey::Text(text),
        2 => SearchKey::Body(text),
        3 => SearchKey::Header { name: "Subject".to_owned(), value: text },
        4 => SearchKey::Fuzzy(TextScope::Text, text),
        5 => SearchKey::Uids(UidSet::range(Uid::MIN, Uid::new(MESSAGES / 2).expect("a UID"))),
        6 => SearchKey::Flag(SystemFlag::Seen),
        7 => SearchKey::Size(Comparison::Above, 500),
        _ => SearchKey::Date(DateField::Sent, Comparison::Above, 10_000),
    }
}

/// Evaluates a program one condition at a time.
fn holds(key: &SearchKey, ask: &dyn Fn(&SearchKey) -> bool) -> bool {
    match key {
        SearchKey::And(keys) => keys.iter().all(|key| holds(key, ask)),
        SearchKey::Or(keys) => holds(&keys.0, ask) || holds(&keys.1, ask),
        SearchKey::Not(key) => !holds(key, ask),
        alone => ask(alone),
    }
}

#[test]
fn programs_agree_with_their_individual_conditions() {
    let (directory, mut corpus) = (tempfile::tempdir().expect("a directory"), corpus());
    let mut blobs: Vec<BlobId> = corpus.0.keys().copied().collect();
    blobs.sort_unstable();
    blobs.truncate(MESSAGES as usize);
    corpus.0.retain(|blob, _| blobs.contains(blob));
    let (messages, texts) = (&corpus, Vec::from_iter(search_terms(&corpus)));
    let indexes = TextIndexes::new(directory.path().join("text"));
    index_all(&indexes, messages, &blobs[..INDEXED]);
    let rows = blobs.iter().zip(1..).map(|(blob, uid)| {
        let flags = match uid % 3 {
            0 => FlagBits::system(SystemFlag::Seen),
            _ => FlagBits::EMPTY,
        };
        let state = MessageState { uid: Uid::new(uid).expect("a UID"), flags, modseq: ModSeq(1) };
        let record = MessageRecord {
            joined_thread: None,
            uid: state.uid,
            size: u32::try_from(messages.0[blob].len()).expect("a small message"),
            ..record(*blob)
        };
        (state, record)
    });
    let rows: Vec<(MessageState, MessageRecord)> = rows.collect();
    let (mut random, mut found, mut decided) = (Random(7), 0, 0);
    for _ in 0..PROGRAMS {
        let key = program(&mut random, &texts, 3);
        let comparator =
            if random.chance(75) { Comparator::UnicodeCasemap } else { Comparator::AsciiCasemap };
        let mut matcher = Matcher::new(&key, comparator, &[]);
        let lookup = indexes.lookup(GROUP, ACCOUNT, matcher.queries());
        matcher.set_index_response(lookup.expect("the query succeeds"));
        for (state, record) in &rows {
            let answer = |matcher: &Matcher| {
                let mut candidate = Candidate::new(*state, *record, messages);
                matcher.matches(&mut candidate).expect("the query succeeds")
            };
            let ask = |key: &SearchKey| answer(&Matcher::new(key, comparator, &[]));
            let expected = holds(&key, &ask);
            let case = format!("{key:?} by {comparator:?} in {}", state.uid.get());
            assert_eq!(answer(&matcher), expected, "{case}");
            let known = matcher.decide(state, record);
            assert!(known.is_none_or(|known| known == expected), "{case}");
            assert!(!(matcher.excludes(state) && expected), "{case}");
            assert!(!matcher.includes(state) || expected, "{case}");
            found += usize::from(expected);
            decided += usize::from(known.is_some());
        }
    }
    assert!(found > 500 && decided > 500, "{found} found, {decided} decided");
}
