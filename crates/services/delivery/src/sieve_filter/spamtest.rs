//! Reads the verdicts of upstream scanners from header fields, for `spamtest` and `virustest` (RFC 5235).

use mail_message::entity::fields_named;
use sieve::VerdictKind;

/// The highest verdict of `virustest`: the message is infected.
const INFECTED: u8 = 5;

/// The header fields that upstream scanners add. The scanner must remove any that the sender has written.
#[derive(Clone, Debug, Default)]
pub struct ScannerHeaders {
    /// The field with the spam score, such as `X-Spamd-Result`; empty if there is none.
    pub spam_header: String,
    /// The score at or above which a message is certainly spam.
    pub spam_score_max: f64,
    /// The field that names viruses, such as `X-Virus`; empty if there is none.
    pub virus_header: String,
}

impl ScannerHeaders {
    /// Returns the scanner's verdict, or `None` if the message was not scanned.
    pub(super) fn verdict(&self, message: &[u8], about: VerdictKind) -> Option<u8> {
        let spam = || score(&field(message, &self.spam_header)?);
        match about {
            // RFC 5235 §3.2: from 1 to 10.
            VerdictKind::Spam => Some(1 + self.scale(spam()?, 9)),
            VerdictKind::SpamPercent => Some(self.scale(spam()?, 100)),
            VerdictKind::Virus => {
                field(message, &self.virus_header).map(|text| if is_clean(&text) { 1 } else { INFECTED })
            }
        }
    }

    /// Scales a score to `0..=parts`, relative to the maximum score and rounding down.
    fn scale(&self, score: f64, parts: u8) -> u8 {
        let reaches = |part: &u8| score * f64::from(parts) >= self.spam_score_max * f64::from(*part);
        (1..=parts).take_while(reaches).last().unwrap_or(0)
    }
}

/// Returns the text of the first field of this name.
fn field(message: &[u8], name: &str) -> Option<String> {
    if name.is_empty() {
        return None;
    }
    fields_named(message, name).next().map(|field| field.text())
}

/// Parses a score as rspamd and SpamAssassin write it: `default: False [3.40 / 15.00]`, `No, score=3.4 required=5.0`,
/// `3.4` or `***`.
fn score(text: &str) -> Option<f64> {
    let marks = ["score=", "["];
    let number = marks.iter().find_map(|mark| Some(text.split_once(mark)?.1));
    let number = number.unwrap_or(text).trim_start();
    if number.starts_with('*') {
        let stars = number.chars().take_while(|c| *c == '*').count();
        return u16::try_from(stars).ok().map(f64::from);
    }
    let end = number.find(|c: char| !matches!(c, '0'..='9' | '.' | '-' | '+'));
    number.get(..end.unwrap_or(number.len()))?.parse().ok()
}

/// Returns whether a field says that there is no virus.
fn is_clean(text: &str) -> bool {
    let word = text.split(|c: char| !c.is_ascii_alphanumeric()).next();
    ["clean", "no", "none", "false", "0"]
        .iter()
        .any(|clean| word.is_some_and(|word| word.eq_ignore_ascii_case(clean)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(header: &str, about: VerdictKind, expected: Option<u8>) {
        let scanner_headers = ScannerHeaders {
            spam_header: "X-Spam-Status".to_owned(),
            spam_score_max: 15.0,
            virus_header: "X-Virus".to_owned(),
        };
        let message = format!("Subject: x\r\n{header}\r\n\r\nX-Spam-Status: 9\r\n");
        let verdict = scanner_headers.verdict(message.as_bytes(), about);
        assert_eq!(verdict, expected, "{header}");
    }

    #[test]
    fn common_score_formats_are_parsed() {
        for (text, percent) in [
            ("default: False [3.00 / 15.00];\r\n\tDATE(0.00)[]", Some(20)),
            ("No, score=3.1 required=5.0 tests=none", Some(20)),
            ("***", Some(20)),
            ("3", Some(20)),
            ("-2.5", Some(0)),
            ("99", Some(100)),
            ("Yes", None),
            ("", None),
        ] {
            check(&format!("x-spam-status: {text}"), VerdictKind::SpamPercent, percent);
        }
        check("X-Other: 3", VerdictKind::SpamPercent, None);
    }

    /// RFC 5235 §3.2.
    #[test]
    fn spam_has_ten_grades() {
        for (score, grade) in [("-5", 1), ("0", 1), ("1.7", 2), ("14.9", 9), ("15", 10), ("20", 10)] {
            check(&format!("X-Spam-Status: {score}"), VerdictKind::Spam, Some(grade));
        }
    }

    #[test]
    fn any_verdict_but_clean_is_infected() {
        for (text, verdict) in [("Clean", 1), ("No, nothing found", 1), ("Eicar-Test-Signature", 5)] {
            check(&format!("X-Virus: {text}"), VerdictKind::Virus, Some(verdict));
        }
        check("X-Other: a", VerdictKind::Virus, None);
    }
}
