//! Invariants for arbitrary input as an mbox file. The `import` crate includes this file, because its parsers are
//! private.

use std::io::Cursor;

use mailstore::ports::MessageWithContent;

use super::encoding::encode;
use super::scan::scan;

/// Checks that the messages are disjoint parts of the file, decode, have ascending UIDs, and survive an export unchanged.
///
/// # Panics
/// When one of these does not hold.
pub fn check_mbox(data: &[u8]) {
    let messages = read(data);
    let uids: Vec<_> = messages.iter().filter_map(|message| message.uid).collect();
    assert!(uids.is_sorted_by(|one, next| one < next));
    let mut exported = Vec::new();
    for message in &messages {
        encode(&mut exported, message, None).expect("memory is writable");
    }
    let contents = |messages: Vec<MessageWithContent>| {
        Vec::from_iter(messages.into_iter().map(|message| message.content))
    };
    assert_eq!(contents(read(&exported)), contents(messages));
}

fn read(data: &[u8]) -> Vec<MessageWithContent> {
    let (mut messages, mut previous) = (Vec::new(), 0);
    for entry in scan(&mut Cursor::new(data)).expect("memory is readable").entries {
        let [start, end] =
            [entry.start, entry.end].map(|offset| usize::try_from(offset).expect("the file is in memory"));
        assert!(previous < start);
        previous = end;
        let text = data.get(start..end).expect("a message is part of the file");
        messages.push(MessageWithContent {
            content: entry.decode(text).expect("the file is unchanged").0,
            internal_date: entry
                .date()
                .unwrap_or(mailstore::time::InternalDate { seconds: 0, zone_minutes: 0 }),
            flags: entry.flags,
            saved: None,
            uid: entry.uid,
            uidl: None,
        });
    }
    messages
}
