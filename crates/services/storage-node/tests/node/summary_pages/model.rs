//! Compares answers with a model that has no pages, through changes, fills, sweeps, damage and power cuts.

use std::collections::BTreeMap;

use disk::{Disk, DiskPath};
use mailstore::GroupId;
use simulation::{Random, World};

use super::{DAY, NODE, in_inbox, session, stop, world_with};
use crate::sharing_fixture::ImapClient;
use crate::support::{mail, name, no_flags, seed_count};

const ROUNDS: usize = 40;
const MAILBOXES: [&str; 2] = ["INBOX", "Other"];
/// No test message is long enough to be compressed, so this marks a page.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// The number in the subject of each message, by mailbox and in the order of UIDs.
type Model = BTreeMap<&'static str, Vec<u64>>;

fn subject(number: u64) -> String {
    format!("s{number:04}")
}

/// Returns a range of sequence numbers, and the same as positions.
fn some_of(random: &mut Random, count: usize) -> (String, std::ops::Range<usize>) {
    let first = random.index(count);
    let end = first + 1 + random.index(count - first);
    (format!("{}:{end}", first + 1), first..end)
}

async fn change(world: &World, client: &mut ImapClient, model: &mut Model, random: &mut Random) {
    let index = random.index(2);
    let (mailbox, other) = (MAILBOXES[index], MAILBOXES[1 - index]);
    client.ok(&format!("SELECT {mailbox}")).await;
    let messages = model.entry(mailbox).or_default();
    if messages.len() < 30 || random.chance(30) {
        let mut session = session(world).await;
        for _ in 0..random.below(70) {
            // Some recur, and then share their body.
            let number = random.below(2_000);
            let message = mail(&subject(number), "text");
            session.append(&name(mailbox), &message, no_flags()).await.expect("appended");
            messages.push(number);
        }
        return;
    }
    let (set, range) = some_of(random, messages.len());
    let arrivals = match random.below(4) {
        0 => {
            client.ok(&format!("COPY {set} {other}")).await;
            messages[range].to_vec()
        }
        1 => {
            client.ok(&format!("MOVE {set} {other}")).await;
            messages.drain(range).collect()
        }
        2 if mailbox != "INBOX" => {
            for command in ["UNSELECT", "DELETE Other", "CREATE Other"] {
                client.ok(command).await;
            }
            messages.clear();
            Vec::new()
        }
        3 if random.chance(50) => {
            let gone = Vec::from_iter(
                range.clone().filter(|position| position == &range.start || position % 11 > 0),
            );
            let set = Vec::from_iter(gone.iter().map(|position| (position + 1).to_string())).join(",");
            client.ok(&format!("MOVE {set} {other}")).await;
            let moved = Vec::from_iter(gone.iter().rev().map(|position| messages.remove(*position)));
            moved.into_iter().rev().collect()
        }
        _ => {
            client.ok(&format!("STORE {set} +FLAGS.SILENT (\\Deleted)")).await;
            client.ok("EXPUNGE").await;
            messages.drain(range);
            Vec::new()
        }
    };
    model.entry(other).or_default().extend(arrivals);
}

/// Flips a bit in the list of blobs or in the summaries of some pages.
fn damage_pages(world: &World, random: &mut Random) {
    let (disk, directory) = (&world.first().disk, DiskPath::new("blobs").expect("a path"));
    for name in disk.list(&directory).expect("a listing") {
        let path = DiskPath::new(&format!("blobs/{name}")).expect("a path");
        let file = disk.open(&path).expect("a file");
        let mut bytes = vec![0; usize::try_from(file.len().expect("a length")).expect("small")];
        file.read_exact_at(&mut bytes, 0).expect("readable");
        for (at, window) in bytes.windows(ZSTD_MAGIC.len()).enumerate() {
            if window == ZSTD_MAGIC && name.ends_with(".blobs") && random.chance(40) {
                assert!(disk.flip_bits(&path, at as u64 - 40 + random.below(80), 1 << random.below(8)));
            }
        }
    }
}

async fn disturb(world: &mut World, random: &mut Random) {
    if random.chance(40) {
        let filled = world.first_running().node.fill_pages(GroupId(1)).await;
        filled.expect("filled");
    }
    match random.below(4) {
        0 => world.cut_power(NODE).await,
        1 => stop(world).await,
        2 => {
            stop(world).await;
            damage_pages(world, random);
        }
        _ => {
            world.skip(3 * DAY);
            assert_eq!(world.first_running().node.reconcile_content().await.missing, 0);
            return;
        }
    }
    world.boot(NODE).await.expect("booted");
}

async fn check(client: &mut ImapClient, messages: &[u64], random: &mut Random) {
    let (set, range) = some_of(random, messages.len());
    let mut numbered = Vec::from_iter(range.map(|position| (messages[position], position + 1)));
    let listed = |name: &str, numbered: &[(u64, usize)]| {
        let numbers = numbered.iter().map(|(_, number)| format!(" {number}"));
        vec![format!("* {name}{}", numbers.collect::<Vec<_>>().concat())]
    };
    match random.below(3) {
        0 => {
            let lines = client.ok(&format!("FETCH {set} (ENVELOPE)")).await;
            assert_eq!(lines.len(), numbered.len());
            for (line, (message, number)) in lines.iter().zip(numbered) {
                let has_subject = line.contains(&format!(" \"{}\" ", subject(message)));
                assert!(line.starts_with(&format!("* {number} FETCH")) && has_subject, "{line}");
            }
        }
        1 => {
            numbered.sort_unstable();
            assert_eq!(client.ok(&format!("SORT (SUBJECT) UTF-8 {set}")).await, listed("SORT", &numbered));
        }
        _ => {
            let part = random.below(10).to_string();
            numbered.retain(|(message, _)| subject(*message).contains(&part));
            assert_eq!(client.ok(&format!("SEARCH {set} SUBJECT {part}")).await, listed("SEARCH", &numbered));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn answers_are_those_of_a_model_without_pages() {
    for seed in 0..seed_count(2) {
        let (mut world, mut random) = (world_with(seed, []).await, Random::new(seed));
        let (mut model, mut page_hits) = (Model::new(), 0);
        in_inbox(&world).await.ok("CREATE Other").await;
        for _ in 0..ROUNDS {
            change(&world, &mut in_inbox(&world).await, &mut model, &mut random).await;
            disturb(&mut world, &mut random).await;
            let mut client = in_inbox(&world).await;
            for (mailbox, messages) in model.iter().filter(|(_, messages)| !messages.is_empty()) {
                client.ok(&format!("SELECT {mailbox}")).await;
                for _ in 0..2 {
                    check(&mut client, messages, &mut random).await;
                }
            }
            page_hits += world.first_running().content.read_counts().page_hits();
        }
        assert!(page_hits > 0, "seed {seed} has used no page");
    }
}
