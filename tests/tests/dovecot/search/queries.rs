//! The searches run on `mail.rs`: strings with every text search key, and other conditions.

use crate::mail;

/// Keys that search for a string. HEADER is tried on each field of [`mail::FIELDS`] and [`OTHER_FIELDS`].
const KEYS: [&str; 7] = ["SUBJECT", "FROM", "TO", "CC", "BCC", "BODY", "TEXT"];

/// Fields that few messages have, or none.
const OTHER_FIELDS: [&str; 4] = ["References", "List-Unsubscribe", "Content-Type", "X-Absent"];

/// Strings that each key searches for.
const TEXTS: [&str; 46] = [
    "",
    "nowhere",
    // Words, and the white space between them.
    "Summer garden party",
    "SUMMER Garden",
    " party",
    "garden  party",
    "garden\tparty",
    // Precomposed and decomposed letters, and their encodings.
    "Übung Montag",
    "ÜBUNG",
    "U\u{308}bung",
    "Ubung",
    "УРОК",
    "utf-8",
    "=C3",
    // Addresses.
    "user@domain.org",
    "user @ domain.org",
    "Ann <user@",
    "Smith, Ann",
    "Ann \"the first\"",
    "home",
    "relay.example",
    "Friends: user",
    // Text of body parts.
    "garden gate",
    "Grüße",
    "GRÜSSE",
    "한글",
    "こんにちは",
    "<b>garden",
    "&amp;",
    "gate  is",
    "garden\r\ngate",
    "greenhouse",
    "€ 5",
    "The lawn",
    // Headers of parts.
    "garden plan.pdf",
    "plan.txt",
    "filename=",
    "boundary=b",
    "subject: outer",
    "reporting-mta: dns",
    // Other fields.
    "first",
    "second",
    "loud",
    "spaced",
    "leave>, <mailto:leave",
    "zero@example.org> <half",
];

/// Complete search conditions.
const CONDITIONS: [&str; 20] = [
    "SENTON 3-Mar-2020",
    "SENTSINCE 4-Mar-2020",
    "SENTSINCE 3-Mar-2020 SENTBEFORE 4-Mar-2020",
    "HEADER Date \"\" SENTBEFORE 3-Mar-2020",
    "SENTON 31-Dec-1969",
    "SMALLER 60",
    "SMALLER 61",
    "LARGER 60",
    "LARGER 59",
    "LARGER 400 SMALLER 700",
    "NOT SUBJECT party",
    "NOT BODY garden",
    "NOT HEADER Subject \"\"",
    "OR SUBJECT party BODY gate",
    "NOT (OR FROM ann TO user)",
    "OR (FROM ann NOT SUBJECT party) HEADER X-Note loud",
    "BODY garden BODY gate NOT TEXT lawn",
    "TEXT garden LARGER 100 NOT HEADER Subject \"\"",
    "BODY \"GARDEN gate\" FROM user",
    "2:5,60:* TEXT garden",
];

/// A search.
pub struct Query {
    /// The search string or complete condition.
    pub wanted: &'static str,
    /// The command.
    pub command: String,
}

/// Returns all searches.
pub fn queries() -> impl Iterator<Item = Query> {
    let fields = mail::FIELDS.into_iter().chain(OTHER_FIELDS);
    let keys: Vec<String> =
        KEYS.map(str::to_owned).into_iter().chain(fields.map(|field| format!("HEADER {field}"))).collect();
    let text_queries = TEXTS.into_iter().flat_map(move |text| {
        let query = |key: &String| Query {
            wanted: text,
            // A non-synchronizing literal (RFC 7888) can hold any character.
            command: format!("SEARCH CHARSET UTF-8 {key} {{{}+}}\r\n{text}", text.len()),
        };
        keys.iter().map(query).collect::<Vec<_>>()
    });
    let conditions = CONDITIONS
        .into_iter()
        .map(|condition| Query { wanted: condition, command: format!("SEARCH {condition}") });
    text_queries.chain(conditions)
}
