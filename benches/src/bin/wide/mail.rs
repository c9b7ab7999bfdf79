//! Seeded mail with threads, HTML, many parts and non-Latin text.

use anyhow::bail;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The syllables of each language. Two words of them fit into one encoded word.
const LANGUAGES: [&[&str]; 4] = [
    &["an", "ter", "in", "com", "ly", "pro", "ed", "st", "ion", "wor", "ma", "the", "ing", "ou"],
    &["la", "ré", "mi", "son", "tu", "ver", "ça", "ne", "po", "lis", "dra", "que", "ö", "fen"],
    &["по", "ст", "ра", "но", "ени", "ко", "ва", "ли", "пре", "то", "ж", "ый", "да", "ми"],
    &["会議", "の", "資料", "を", "確認", "し", "ます", "東京", "に", "予定", "です", "お", "願い", "が"],
];
const VOCABULARY_WORDS: usize = 5000;
const LINE_WORDS: usize = 8;
const SENDERS: usize = 200;
/// Interval between messages that contain the word "quixotic".
const RARE_EVERY: usize = 100;
const REFERENCES_MAX: usize = 20;
const MONTHS: [&str; 6] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun"];

#[derive(Clone)]
struct Thread {
    subject: String,
    ids: Vec<String>,
}

/// A series of messages, whose IDs are `<NUMBER.SEED@example.net>` from 1 on.
pub struct Mail {
    random: StdRng,
    seed: u64,
    number: usize,
    vocabularies: Vec<Vec<String>>,
    threads: Vec<Thread>,
}

impl Mail {
    pub fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let mut vocabularies = Vec::new();
        for syllables in LANGUAGES {
            let words = (0..VOCABULARY_WORDS).map(|_| {
                let length: usize = random.random_range(1..5);
                (0..length).map(|_| syllables[random.random_range(0..syllables.len())]).collect::<String>()
            });
            vocabularies.push(words.collect::<Vec<String>>());
        }
        Self { random, seed, number: 0, vocabularies, threads: Vec::new() }
    }

    /// Returns the next message. `kind` is `mixed`, `small`, `thread`, or the kilobytes of an attachment.
    pub fn message(&mut self, kind: &str) -> anyhow::Result<String> {
        self.number += 1;
        // Half of all mail is in the first language.
        let language = self.below(6).saturating_sub(2);
        let body = match (kind, kind.parse::<usize>()) {
            ("mixed", _) => self.mixed_body(language),
            ("small" | "thread", _) => plain(&self.text(language, 4)),
            (_, Ok(kilobytes)) => {
                multipart("mixed", &[plain(&self.text(language, 20)), self.attachment(kilobytes * 1000)])
            }
            (_, Err(_)) => bail!("unknown kind of mail: {kind}"),
        };
        Ok(self.header(language, kind == "thread") + body.as_str())
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random.random_range(0..bound)
    }

    fn words(&mut self, language: usize, count: usize) -> String {
        let mut words = Vec::new();
        for _ in 0..count {
            // Multiplying draws skews word frequency, as in real text.
            let rank = self.below(VOCABULARY_WORDS) * self.below(VOCABULARY_WORDS) / VOCABULARY_WORDS;
            words.push(self.vocabularies[language][rank].clone());
        }
        words.join(" ")
    }

    fn text(&mut self, language: usize, lines: usize) -> String {
        let mut text: String = (0..lines).map(|_| self.words(language, LINE_WORDS) + "\r\n").collect();
        if self.number % RARE_EVERY == 1 {
            text.push_str("quixotic\r\n");
        }
        if self.below(2) == 0 {
            text.push_str("Kind regards\r\n");
        }
        text
    }

    fn header(&mut self, language: usize, is_one_thread: bool) -> String {
        let id = format!("<{}.{}@example.net>", self.number, self.seed);
        if self.threads.is_empty() || (!is_one_thread && self.below(5) < 2) {
            let subject = self.words(language, 2);
            self.threads.push(Thread { subject, ids: Vec::new() });
        }
        let age = self.below(self.threads.len().min(20));
        let index = self.threads.len() - 1 - age;
        let Thread { subject, ids } = self.threads[index].clone();
        let own = &mut self.threads[index].ids;
        own.push(id.clone());
        if own.len() > REFERENCES_MAX {
            own.remove(1);
        }
        let (prefix, references) = match ids.last() {
            Some(parent) => {
                ("Re: ", format!("In-Reply-To: {parent}\r\nReferences: {}\r\n", ids.join("\r\n ")))
            }
            None => ("", String::new()),
        };
        let subject = encoded_word(&subject);
        let sender = self.below(SENDERS);
        let name = encoded_word(&self.vocabularies[sender % LANGUAGES.len()][sender]);
        let month = MONTHS[self.below(MONTHS.len())];
        let date = format!(
            "{} {month} 2026 {:02}:{:02}:00 +0200",
            1 + self.below(28),
            self.below(24),
            self.below(60)
        );
        let received =
            format!("Received: from mx{sender}.example.net by mail.example.org with ESMTPS;\r\n\t{date}\r\n");
        let (received, signature) = (received.repeat(4), BASE64_STANDARD.encode(self.bytes(256)));
        format!(
            "{received}DKIM-Signature: v=1; a=rsa-sha256; d=example.net; s=mail; b={signature}\r\nDate: {date}\r\n\
             From: {name} <sender{sender}@example.net>\r\nTo: Alice <alice@example.org>\r\n\
             Subject: {prefix}{subject}\r\nMessage-ID: {id}\r\n{references}MIME-Version: 1.0\r\n"
        )
    }

    /// Returns a body of about 17 kB on average: text, text with HTML, or both with attachments.
    fn mixed_body(&mut self, language: usize) -> String {
        let lines = 10 + self.below(50);
        let text = self.text(language, lines);
        let html = text.replace("\r\n", "</p>\r\n<p style=\"margin:0 0 8px;color:#333\">");
        let html = format!("<html><body><p>{html}</p></body></html>");
        let alternative = multipart(
            "alternative",
            &[quoted_printable(&text), base64_part("text/html; charset=utf-8", html.as_bytes())],
        );
        match self.below(10) {
            0..3 => plain(&text),
            3..8 => alternative,
            _ => {
                let mut parts = vec![alternative];
                for _ in 0..=self.below(8) {
                    let bytes = 500 + self.below(14_000);
                    parts.push(self.attachment(bytes));
                }
                multipart("mixed", &parts)
            }
        }
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.random.random::<u8>()).collect()
    }

    fn attachment(&mut self, bytes: usize) -> String {
        let part = base64_part("application/octet-stream", &self.bytes(bytes));
        format!("Content-Disposition: attachment; filename=\"file-{bytes}.bin\"\r\n{part}")
    }
}

fn encoded_word(text: &str) -> String {
    if text.is_ascii() { text.to_owned() } else { format!("=?utf-8?B?{}?=", BASE64_STANDARD.encode(text)) }
}

fn part(media_type: &str, encoding: &str, body: &str) -> String {
    format!("Content-Type: {media_type}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n{body}")
}

fn plain(text: &str) -> String {
    part("text/plain; charset=utf-8", "8bit", text)
}

fn base64_part(media_type: &str, content: &[u8]) -> String {
    let lines: String = content.chunks(57).map(|line| BASE64_STANDARD.encode(line) + "\r\n").collect();
    part(media_type, "base64", &lines)
}

/// Encodes text that has no `=` and no white space at the end of a line.
fn quoted_printable(text: &str) -> String {
    let mut body = String::new();
    let mut line_start = 0;
    for byte in text.bytes() {
        if body.len() - line_start > 72 && !byte.is_ascii_control() {
            body.push_str("=\r\n");
            line_start = body.len();
        }
        if byte.is_ascii() {
            body.push(char::from(byte));
        } else {
            body.push_str(&format!("={byte:02X}"));
        }
        if byte == b'\n' {
            line_start = body.len();
        }
    }
    part("text/plain; charset=utf-8", "quoted-printable", &body)
}

fn multipart(subtype: &str, parts: &[String]) -> String {
    let boundary = format!("=_{subtype}");
    let parts = parts.join(format!("--{boundary}\r\n").as_str());
    format!(
        "Content-Type: multipart/{subtype}; boundary=\"{boundary}\"\r\n\r\n--{boundary}\r\n{parts}--{boundary}--\r\n"
    )
}
