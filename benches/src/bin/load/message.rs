//! Deterministic message generator. Each message has a unique Message-ID, subject and body, so that deduplication gives
//! a server no advantage.

use std::fmt::Write as _;
use std::sync::OnceLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Number of senders; message `n` is from sender `n mod CORRESPONDENTS`.
pub const CORRESPONDENTS: usize = 50;
/// Interval between messages that contain `RARE_WORD`.
pub const RARE_EVERY: usize = 100;
pub const RARE_WORD: &str = "quixotiquement";
/// Number of messages per thread; each replies to the previous one.
const THREAD_LENGTH: usize = 5;
/// Interval between messages that have an attachment.
const ATTACHMENT_EVERY: usize = 4;
/// Larger messages always have an attachment, and at most half this much text.
const PLAIN_BYTES_MAX: usize = 100_000;
/// The sizes of Deutsche Telekom's mail in 2022: messages per thousand, from and to bytes. The outer bounds were not
/// published; these match the mean of its store.
const SIZE_MIX: [(usize, usize, usize); 7] = [
    (230, 1_000, 5_000),
    (80, 5_000, 10_000),
    (350, 10_000, 50_000),
    (155, 50_000, 100_000),
    (140, 100_000, 500_000),
    (16, 500_000, 1_000_000),
    (28, 1_000_000, 4_500_000),
];
const SHORTEST_BYTES: usize = 600;
/// Number of ancestors that a tangled message references.
const TANGLED_REFERENCES: usize = 30;
const WORDS: usize = 2000;
const LINES: usize = 8192;
const LINE_BYTES: usize = 72;

/// The header values that distinguish one kind of message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Topic {
    /// Sender address; if empty, a generated correspondent.
    pub sender: &'static str,
    /// Subject prefix.
    pub subject: &'static str,
    /// An extra header line.
    pub field: &'static str,
}

/// SplitMix64: small, fast, and good enough to make text.
struct Random(u64);

impl Random {
    fn of_message(seed: u64, number: usize) -> Self {
        Self(seed.wrapping_mul(0x0100_0000_01b3) ^ u64::try_from(number).unwrap_or(0) << 20)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut value = self.0;
        value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        value ^ (value >> 31)
    }

    fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound.max(1)).unwrap_or(u64::MAX);
        usize::try_from(self.next() % bound).unwrap_or(0)
    }

    fn word(&mut self) -> &'static str {
        let words = words();
        // Multiplying two draws skews word frequency, as in real text.
        let at = self.below(WORDS) * self.below(WORDS) / WORDS;
        words.get(at).map_or("et", String::as_str)
    }
}

fn words() -> &'static [String] {
    static CHOSEN: OnceLock<Vec<String>> = OnceLock::new();
    CHOSEN.get_or_init(|| {
        let syllables =
            ["la", "ré", "mi", "son", "tu", "ver", "ca", "ne", "po", "lis", "dra", "que", "o", "fen"];
        let mut random = Random(7);
        let word = |_| {
            let count = 1 + random.below(4);
            (0..count).map(|_| *syllables.get(random.below(syllables.len())).unwrap_or(&"a")).collect()
        };
        (0..WORDS).map(word).collect()
    })
}

/// Pre-generated lines of words. Generating each word during a run would take CPU time from the server under test.
fn lines() -> &'static [String] {
    static CHOSEN: OnceLock<Vec<String>> = OnceLock::new();
    CHOSEN.get_or_init(|| {
        let mut random = Random(11);
        let line = |_| {
            let mut line = String::with_capacity(LINE_BYTES * 2);
            while line.len() < LINE_BYTES {
                line.push_str(random.word());
                line.push(' ');
            }
            line.push_str("\r\n");
            line
        };
        (0..LINES).map(line).collect()
    })
}

/// The address of sender `number`.
pub fn correspondent(number: usize) -> String {
    format!("correspondent-{:02}@sender.example", number % CORRESPONDENTS)
}

fn message_id(seed: u64, number: usize) -> String {
    let unique = Random::of_message(seed, number).next();
    format!("<{unique:016x}.{number}@sender.example>")
}

/// Returns the size of message `number` in [`SIZE_MIX`].
pub fn mixed_bytes(number: usize) -> usize {
    // The shares add up to 999. A step near its golden section gives even a short run its share of large messages,
    // which random draws would not.
    let mut rank = number % 999 * 619 % 999;
    for (share, from, to) in SIZE_MIX {
        if rank < share {
            return from + (to - from) * (2 * rank + 1) / (2 * share);
        }
        rank -= share;
    }
    unreachable!("the rank is below the sum of the shares")
}

/// Returns message `number` of the series `seed`. It is `bytes` long, slightly shorter to avoid cutting a line, or
/// longer if the header alone exceeds that.
pub fn message(seed: u64, number: usize, bytes: usize) -> Vec<u8> {
    message_about(Topic::default(), (seed, number), bytes)
}

/// Like `message`, with the header values of `topic`.
pub fn message_about(topic: Topic, (seed, number): (u64, usize), bytes: usize) -> Vec<u8> {
    let bytes = bytes.max(SHORTEST_BYTES);
    let mut random = Random::of_message(seed, number);
    let mut text = String::with_capacity(bytes + LINE_BYTES);
    header(&mut text, &mut random, (seed, number), topic);
    if number.is_multiple_of(ATTACHMENT_EVERY) || bytes > PLAIN_BYTES_MAX {
        multipart(&mut text, &mut random, number, bytes);
    } else {
        text.push_str("Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n");
        prose(&mut text, &mut random, number, bytes);
    }
    text.into_bytes()
}

fn header(text: &mut String, random: &mut Random, (seed, number): (u64, usize), topic: Topic) {
    let unique = random.next();
    let sender = match topic.sender {
        "" => correspondent(number),
        sender => sender.to_owned(),
    };
    let end = if topic.field.is_empty() { "" } else { "\r\n" };
    let (day, hour, minute) = (1 + random.below(28), random.below(24), random.below(60));
    let (one, two, three) = (random.word(), random.word(), random.word());
    let written = write!(
        text,
        "Return-Path: <{sender}>\r\n\
         Received: from mx.sender.example (mx.sender.example [192.0.2.{number_low}])\r\n\
         \tby mail.example.net with ESMTPS id {unique:016X};\r\n\
         \t{day} Jun 2026 {hour:02}:{minute:02}:07 +0200\r\n\
         Date: {day} Jun 2026 {hour:02}:{minute:02}:00 +0200\r\n\
         From: \"Correspondent Number {sender_number}\" <{sender}>\r\n\
         To: Somebody <somebody@example.net>, other-{number}@example.net\r\n\
         Subject: {beginning}=?utf-8?Q?{subject}?= {number} {unique:x}\r\n\
         Message-ID: {id}\r\n\
         {references}{field}{end}\
         MIME-Version: 1.0\r\n",
        number_low = number % 254 + 1,
        sender_number = number % CORRESPONDENTS,
        beginning = topic.subject,
        subject = quoted(&format!("{one}_{two}_{three}")),
        id = message_id(seed, number),
        references =
            references((number - number % THREAD_LENGTH..number).map(|before| message_id(seed, before))),
        field = topic.field,
    );
    debug_assert!(written.is_ok(), "writing to a String cannot fail");
}

/// Returns the References field, listing the ancestors from the thread root (RFC 5322 §3.6.4).
fn references(ids: impl Iterator<Item = String>) -> String {
    let ids: Vec<String> = ids.collect();
    if ids.is_empty() { String::new() } else { format!("References: {}\r\n", ids.join("\r\n ")) }
}

/// Returns message `number` of a mailbox that forms a single thread, half as deep as the message count. Each message
/// has two replies, one of which precedes it. Linking a message therefore requires a cycle check, which is quadratic in
/// a server that walks up to the root each time.
pub fn tangled(number: usize) -> Vec<u8> {
    let id = |step: usize| format!("<{step}@thread.example>");
    let step = number / 2;
    let (own, above) = if number.is_multiple_of(2) {
        (format!("<{step}.aside@thread.example>"), step..step + 1)
    } else {
        (id(step), step.saturating_sub(TANGLED_REFERENCES)..step)
    };
    let (sender, references) = (correspondent(number), references(above.map(id)));
    format!(
        "Date: 1 Jun 2026 12:00:00 +0200\r\nFrom: {sender}\r\nSubject: step {number}\r\nMessage-ID: {own}\r\n\
         {references}\r\nText {number}\r\n"
    )
    .into_bytes()
}

/// The Q encoding of RFC 2047 §4.2, for text whose spaces are already underscores.
fn quoted(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'_' => out.push(char::from(byte)),
            other => {
                let written = write!(out, "={other:02X}");
                debug_assert!(written.is_ok(), "writing to a String cannot fail");
            }
        }
    }
    out
}

/// Fills up to `end` bytes with lines of words.
fn prose(text: &mut String, random: &mut Random, number: usize, end: usize) {
    if number.is_multiple_of(RARE_EVERY) {
        text.push_str(RARE_WORD);
        text.push_str("\r\n");
    }
    let lines = lines();
    // Leave space for the CRLF of the padding line.
    while let Some(line) = lines.get(random.below(LINES))
        && text.len() + line.len() + 2 <= end
    {
        text.push_str(line);
    }
    let rest = end.saturating_sub(text.len() + 2);
    text.extend(std::iter::repeat_n('.', rest));
    text.push_str("\r\n");
}

fn multipart(text: &mut String, random: &mut Random, number: usize, bytes: usize) {
    let boundary = format!("=_{:016x}", random.next());
    let start = format!(
        "Content-Type: multipart/mixed; boundary=\"{boundary}\"\r\n\r\n--{boundary}\r\n\
         Content-Type: text/plain; charset=utf-8\r\n\r\n"
    );
    text.push_str(&start);
    let half = text.len() + bytes.saturating_sub(text.len()).min(PLAIN_BYTES_MAX) / 2;
    prose(text, random, number, half);
    let attachment = format!(
        "--{boundary}\r\nContent-Type: application/octet-stream; name=\"file-{number}.bin\"\r\n\
         Content-Disposition: attachment; filename=\"file-{number}.bin\"\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n"
    );
    text.push_str(&attachment);
    let end = format!("--{boundary}--\r\n");
    while text.len() + LINE_BYTES + 2 + end.len() <= bytes {
        let raw = [(); 7].map(|()| random.next().to_le_bytes());
        let mut line = [0; LINE_BYTES];
        let encoded = STANDARD.encode_slice(&raw.as_flattened()[..LINE_BYTES / 4 * 3], &mut line);
        debug_assert_eq!(encoded, Ok(LINE_BYTES));
        text.push_str(str::from_utf8(&line).expect("invariant: base64 is ASCII"));
        text.push_str("\r\n");
    }
    text.push_str(&end);
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn messages_are_unique_deterministic_and_correctly_sized() {
        let mut seen = HashSet::new();
        for number in 0..200 {
            let made = message(3, number, 8192);
            assert!((8000..=8192).contains(&made.len()), "{number}: {}", made.len());
            assert_eq!(made, message(3, number, 8192));
            assert_ne!(made, message(4, number, 8192));
            assert!(made.ends_with(b"\r\n"));
            assert!(!made.windows(2).any(|pair| pair[1] == b'\n' && pair[0] != b'\r'));
            assert!(seen.insert(made));
        }
    }

    #[test]
    fn size_mix_has_its_mean_even_in_short_runs() {
        let mean = |first, count| (first..first + count).map(mixed_bytes).sum::<usize>() / count;
        assert_eq!(mean(0, 999) / 1000, 154);
        for first in 0..999 {
            assert!((125_000..185_000).contains(&mean(first, 300)), "{first}");
        }
    }

    #[test]
    fn large_message_is_mostly_attachment() {
        let made = String::from_utf8(message(1, 1, 500_000)).expect("UTF-8");
        let (_, attachment) = made.split_once("base64\r\n").expect("an attachment");
        assert!((440_000..450_000).contains(&attachment.len()));
    }

    #[test]
    fn topic_appears_in_header() {
        let topic = Topic {
            sender: "ada@home.example",
            subject: "Your invoice: ",
            field: "List-Id: <devel.lists.example>",
        };
        let made = String::from_utf8(message_about(topic, (3, 7), 8192)).expect("UTF-8");
        let (header, _) = made.split_once("\r\n\r\n").expect("a blank line");
        for line in [
            "From: \"Correspondent Number 7\" <ada@home.example>\r\n",
            "\r\nSubject: Your invoice: =?utf-8?Q?",
            "\r\nList-Id: <devel.lists.example>\r\nMIME-Version: ",
        ] {
            assert!(header.contains(line), "{line}");
        }
    }

    #[test]
    fn replies_reference_their_ancestors() {
        let field = |message: Vec<u8>, name: &str| {
            let text = String::from_utf8(message).expect("UTF-8").replace("\r\n ", " ");
            let line = text.lines().find_map(|line| line.strip_prefix(name));
            line.unwrap_or_default().to_owned()
        };
        let ids = |numbers: &[usize]| {
            let ids = numbers.iter().map(|number| field(message(3, *number, 600), "Message-ID: "));
            ids.collect::<Vec<_>>().join(" ")
        };
        let references = |number| field(message(3, number, 600), "References: ");
        assert_eq!([references(0), references(5)], ["", ""]);
        assert_eq!(references(8), ids(&[5, 6, 7]));
        assert_eq!(field(tangled(4), "References: "), field(tangled(5), "Message-ID: "));
        assert_eq!(field(tangled(5), "References: "), "<0@thread.example> <1@thread.example>");
    }

    #[test]
    fn rare_word_is_in_every_hundredth_message() {
        let has = |number| String::from_utf8(message(1, number, 2048)).expect("UTF-8").contains(RARE_WORD);
        assert_eq!((0..300).filter(|number| has(*number)).collect::<Vec<_>>(), [0, 100, 200]);
    }
}
