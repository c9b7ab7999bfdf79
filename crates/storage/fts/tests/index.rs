//! Checks index results against a scan of the texts.
#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, DiskPath, RealDisk};
use fts::{
    ContentKey, Grams, IndexLookup, IndexQuery, MessageText, Origin, OwnerKey, QUERIES_MAX, TextIndex,
    WordTest,
};

const ANNA: OwnerKey = OwnerKey([1; 16]);
const BERT: OwnerKey = OwnerKey([2; 16]);

fn text(text: &str) -> MessageText {
    let mut grams = Grams::default();
    grams.push(text);
    text.split(' ').for_each(|word| grams.word(word));
    grams.find_words(text);
    grams.take()
}

fn key(number: usize) -> ContentKey {
    ContentKey(u128::try_from(number).unwrap() << 60)
}

fn add(index: &TextIndex, owner: OwnerKey, messages: &[(usize, &str, &str)]) {
    let mut change = index.change().unwrap();
    for (number, header, body) in messages {
        change.add(owner, key(*number), &text(header), &text(body)).unwrap();
    }
    change.commit().unwrap();
}

/// Returns where the only index of a directory is.
fn place(directory: &Path) -> PathBuf {
    let mut places = fs::read_dir(directory).unwrap();
    let place = places.next().unwrap().unwrap().path();
    assert!(places.next().is_none());
    place
}

fn ruled_out(lookup: &IndexLookup, query: usize, numbers: std::ops::Range<usize>) -> Vec<usize> {
    let is_ruled_out = |number: &usize| {
        let hint = lookup.hint(key(*number));
        hint.is_some_and(|hint| hint.rules_out(query))
    };
    numbers.filter(is_ruled_out).collect()
}

#[test]
fn matching_message_is_never_ruled_out() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    add(&index, ANNA, &[(0, "SUBJECT: HELLO", "GOOD DAY"), (1, "SUBJECT: 会議", "明日の会議は")]);
    add(&index, ANNA, &[(2, "SUBJECT: DAY", "NOTHING")]);
    add(&index, BERT, &[(3, "SUBJECT: HELLO", "GOOD DAY")]);
    let queries = [
        IndexQuery::header(b"HELLO"),
        IndexQuery::body(b"OOD DA"),
        IndexQuery::anywhere(b"DAY"),
        IndexQuery::body("会議".as_bytes()),
        IndexQuery::header(b"ABSENT"),
    ];
    let lookup = index.lookup(ANNA, &queries).unwrap();
    assert_eq!(ruled_out(&lookup, 0, 0..4), [1, 2]);
    assert_eq!(ruled_out(&lookup, 1, 0..4), [1, 2]);
    assert_eq!(ruled_out(&lookup, 2, 0..4), [1]);
    assert_eq!(ruled_out(&lookup, 3, 0..4), [0, 2]);
    assert_eq!(ruled_out(&lookup, 4, 0..4), [0, 1, 2]);
    assert!(!lookup.knows(key(3)), "belongs to another account");
    assert!(!IndexQuery::body(b"AB").is_answerable());
}

#[test]
fn disk_backed_index_gives_the_same_results() {
    let root = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(root.path()).unwrap());
    let (directory, path) = (root.path().join("text"), DiskPath::new("text").unwrap());
    let open = || TextIndex::open_on(&disk, &path, &directory, "a").unwrap();
    let index = open();
    add(&index, ANNA, &[(0, "SUBJECT: HELLO", "GOOD DAY")]);
    drop(index);
    let index = open();
    assert_eq!(index.origin(), Origin::Kept);
    add(&index, ANNA, &[(1, "SUBJECT: DAY", "NOTHING")]);
    let queries = [IndexQuery::header(b"HELLO"), IndexQuery::anywhere(b"DAY")];
    let lookup = index.lookup(ANNA, &queries).unwrap();
    assert_eq!(ruled_out(&lookup, 0, 0..2), [1]);
    assert!(ruled_out(&lookup, 1, 0..2).is_empty());
    index.check().unwrap();
}

/// A verbatim word match needs no scan. A word recorded in normalised form proves nothing.
#[test]
fn only_verbatim_words_are_certain() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    add(&index, ANNA, &[(0, "HELLO", "GOOD DAY"), (1, "DAY", "HELLOS")]);
    let mut grams = Grams::default();
    grams.push("HEL\u{301}LO");
    grams.word("HELLO");
    grams.find_words("HEL\u{301}LO");
    let (mut change, other_form) = (index.change().unwrap(), grams.take());
    change.add(ANNA, key(2), &text(""), &other_form).unwrap();
    change.commit().unwrap();
    let queries = [
        IndexQuery::anywhere(b"HELLO"),
        IndexQuery::body(b"HELLO"),
        IndexQuery::body(b"DAY"),
        IndexQuery::header(b"HELLO"),
        IndexQuery::anywhere(b"GOOD DAY"),
    ];
    let lookup = index.lookup(ANNA, &queries).unwrap();
    let certain = [0, 1, 2, 3, 4].map(|query| {
        let is_certain = |number: &usize| lookup.hint(key(*number)).unwrap().is_certain(query);
        (0..3).filter(is_certain).collect::<Vec<_>>()
    });
    assert_eq!(certain, [vec![0], vec![], vec![0], vec![], vec![]]);
    let word = IndexQuery::word(Arc::new(Beginning("HELL")), true, true);
    let lookup = index.lookup(ANNA, &[word]).unwrap();
    assert!(ruled_out(&lookup, 0, 0..3).is_empty());
}

/// Words that begin like this one.
#[derive(Debug)]
struct Beginning(&'static str);

impl WordTest for Beginning {
    fn accepts(&self, word: &str) -> bool {
        word.starts_with(self.0)
    }

    fn wanted(&self) -> &str {
        self.0
    }
}

#[test]
fn words_are_scoped_to_account_and_field() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    add(&index, ANNA, &[(0, "HELLO", "GOOD DAY"), (1, "DAY", "")]);
    add(&index, ANNA, &[(2, "HE", "DAYS")]);
    add(&index, BERT, &[(3, "XYLOPHONE", "X")]);
    let beginning =
        |text, in_header, in_body| IndexQuery::word(Arc::new(Beginning(text)), in_header, in_body);
    let queries = [
        beginning("D", true, false),
        beginning("D", false, true),
        beginning("D", true, true),
        beginning("X", true, true),
        IndexQuery::header(b""),
    ];
    let lookup = index.lookup(ANNA, &queries).unwrap();
    assert_eq!(ruled_out(&lookup, 0, 0..4), [0, 2]);
    assert_eq!(ruled_out(&lookup, 1, 0..4), [1]);
    assert!(ruled_out(&lookup, 2, 0..4).is_empty());
    assert_eq!(ruled_out(&lookup, 3, 0..4), [0, 1, 2]);
    assert!(ruled_out(&lookup, 4, 0..4).is_empty(), "the query is empty");
}

/// Equality lets callers reuse results.
#[test]
fn queries_compare_by_content() {
    let word = |text, in_header, in_body| IndexQuery::word(Arc::new(Beginning(text)), in_header, in_body);
    let queries = [
        IndexQuery::header(b"HELLO"),
        IndexQuery::body(b"HELLO"),
        IndexQuery::body(b"HELLOS"),
        word("HELLO", false, true),
        word("HELLO", true, true),
        word("HELLOS", true, true),
    ];
    for (index, query) in queries.iter().enumerate() {
        let same = queries.iter().position(|other| other == query);
        assert_eq!(same, Some(index), "{query:?}");
    }
    assert_eq!(word("HELLO", true, true), word("HELLO", true, true));
}

#[test]
fn index_reopens_deletes_accounts_and_survives_corruption() {
    let directory = tempfile::tempdir().unwrap();
    let open = || TextIndex::open(directory.path(), "a").unwrap();
    let index = open();
    add(&index, ANNA, &[(0, "A HEADER", "A BODY")]);
    add(&index, BERT, &[(1, "A HEADER", "A BODY")]);
    assert_eq!(index.origin(), Origin::New);
    let usage = TextIndex::usage(directory.path());
    assert!(usage.bytes > 0 && usage.written.is_some(), "{usage:?}");
    drop(index);
    let index = open();
    assert_eq!((index.len(), index.origin()), (2, Origin::Kept));
    let mut change = index.change().unwrap();
    change.forget(ANNA);
    change.commit().unwrap();
    let asked = [IndexQuery::body(b"BODY")];
    assert!(!index.lookup(ANNA, &asked).unwrap().knows(key(0)));
    assert!(index.lookup(BERT, &asked).unwrap().knows(key(1)));
    drop(index);
    fs::write(place(directory.path()).join("meta.json"), b"{").unwrap();
    let index = open();
    assert!(index.is_empty() && index.origin() == Origin::Replaced);
    add(&index, ANNA, &[(0, "A HEADER", "A BODY")]);
    drop(index);
    let other = TextIndex::open(directory.path(), "b").unwrap();
    assert!(other.is_empty(), "texts of another version");
    assert_eq!(other.origin(), Origin::New);
    let name = place(directory.path());
    let name = name.file_name().unwrap().to_string_lossy();
    assert!(name.starts_with("2-b."), "{name}");
}

#[test]
fn writer_of_discarded_index_cannot_affect_its_replacement() {
    let directory = tempfile::tempdir().unwrap();
    let open = || TextIndex::open(directory.path(), "a").unwrap();
    let old = open();
    add(&old, ANNA, &[(0, "A HEADER", "A BODY")]);
    let mut change = old.change().unwrap();
    TextIndex::remove(directory.path()).unwrap();
    assert!(!TextIndex::is_in(directory.path()));
    let new = open();
    let changed = change.add(ANNA, key(1), &text("A HEADER"), &text("A BODY"));
    assert!(changed.and_then(|()| change.commit()).is_err());
    let lookup = old.lookup(ANNA, &[]).unwrap();
    assert!(lookup.knows(key(0)), "open readers keep working");
    add(&new, ANNA, &[(2, "A HEADER", "A BODY")]);
    drop((old, new));
    let lookup = open().lookup(ANNA, &[]).unwrap();
    assert_eq!(lookup.messages().collect::<Vec<_>>(), [key(2)]);
}

#[test]
fn duplicates_are_merged_and_excess_queries_are_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    for _ in 0..2 {
        add(&index, ANNA, &[(0, "A HEADER", "A BODY"), (1, "", "")]);
    }
    let queries = vec![IndexQuery::body(b"BODY"); QUERIES_MAX + 1];
    let lookup = index.lookup(ANNA, &queries).unwrap();
    assert_eq!(lookup.messages().collect::<Vec<_>>(), [key(0), key(1)]);
    for query in 0..QUERIES_MAX {
        assert_eq!(ruled_out(&lookup, query, 0..3), [1], "{query}");
    }
    assert_eq!(ruled_out(&lookup, QUERIES_MAX, 0..3), [0; 0]);
}

/// The message list of an earlier result is reused only while it is current.
#[test]
fn reused_result_reflects_changes() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    let asked = [IndexQuery::body(b"BODY")];
    add(&index, ANNA, &[(0, "", "A BODY")]);
    let first = index.lookup(ANNA, &asked).unwrap();
    add(&index, ANNA, &[(1, "", "A BODY"), (2, "", "NOTHING")]);
    let second = index.lookup_again(ANNA, &asked, &first).unwrap();
    assert_eq!(second.messages().collect::<Vec<_>>(), [0, 1, 2].map(key));
    assert_eq!(ruled_out(&second, 0, 0..4), [2]);
    let others = index.lookup_again(BERT, &asked, &second).unwrap();
    assert_eq!(others.messages().next(), None);
    let mut change = index.change().unwrap();
    change.forget(ANNA);
    change.commit().unwrap();
    let last = index.lookup_again(ANNA, &asked, &second).unwrap();
    assert_eq!(last.messages().next(), None);
}

#[test]
fn small_batches_do_not_rewrite_a_large_segment() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    let postings = || -> Vec<PathBuf> {
        let paths = fs::read_dir(place(directory.path())).unwrap().map(|file| file.unwrap().path());
        paths.filter(|path| path.extension().is_some_and(|end| end == "idx")).collect()
    };
    let (mut change, body) = (index.change().unwrap(), text("BODY"));
    for number in 0..600 {
        change.add(ANNA, key(number), &body, &body).unwrap();
    }
    change.commit().unwrap();
    let large = postings().pop().unwrap();
    for number in 600..608 {
        add(&index, ANNA, &[(number, "", "BODY")]);
    }
    assert!(postings().contains(&large));
    assert_eq!(index.len(), 608);
}

#[test]
fn a_flipped_bit_is_found() {
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    add(&index, ANNA, &[(0, "A HEADER", "A BODY")]);
    index.check().unwrap();
    let files = fs::read_dir(place(directory.path())).unwrap();
    let mut paths = files.map(|file| file.unwrap().path());
    let postings = paths.find(|path| path.extension().is_some_and(|end| end == "idx"));
    let postings = postings.unwrap();
    let first = fs::read(&postings).unwrap()[0];
    // In place, where the index has it mapped already.
    let file = fs::File::options().write(true).open(&postings).unwrap();
    file.write_all_at(&[first ^ 1], 0).unwrap();
    assert!(index.check().is_err());
}

/// Texts and queries come from a fixed seed; the queries are substrings of the texts.
#[test]
fn index_agrees_with_full_scan() {
    let mut state = 42_u64;
    let mut below = move |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap() % bound
    };
    let words = ["LORE", "IPSUM", "DOLOR", " ", "SIT", "AMET", "ÄÖ", "本日は", "\0", "XYZZY"];
    let texts: Vec<String> =
        (0..400).map(|_| (0..below(40)).map(|_| words[below(words.len())]).collect()).collect();
    let directory = tempfile::tempdir().unwrap();
    let index = TextIndex::open(directory.path(), "a").unwrap();
    for (batch, texts) in texts.chunks(100).enumerate() {
        let numbered = texts.iter().enumerate();
        let messages: Vec<_> = numbered.map(|(at, text)| (batch * 100 + at, "", text.as_str())).collect();
        add(&index, ANNA, &messages);
    }
    let (mut lookup, mut spared) = (IndexLookup::default(), 0);
    for _ in 0..200 {
        let source = texts[below(texts.len())].as_bytes();
        let start = below(source.len() + 1);
        let wanted = &source[start..(start + below(12)).min(source.len())];
        let query = IndexQuery::body(wanted);
        if !query.is_answerable() {
            continue;
        }
        lookup = index.lookup_again(ANNA, &[query], &lookup).unwrap();
        for (number, text) in texts.iter().enumerate() {
            let holds = text.as_bytes().windows(wanted.len()).any(|part| part == wanted);
            let hint = lookup.hint(key(number)).unwrap();
            let is_ruled_out = hint.rules_out(0);
            assert!(!(holds && is_ruled_out), "{number}: {wanted:?}");
            assert!(holds || !hint.is_certain(0), "{number}: {wanted:?}");
            spared += usize::from(!holds && is_ruled_out);
        }
    }
    assert!(spared > 10_000, "only {spared} were ruled out");
}
