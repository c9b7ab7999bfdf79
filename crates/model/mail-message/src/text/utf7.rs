//! UTF-7 (RFC 2152): UTF-16 code units in runs of base64.

use super::transfer::base64_value;
use super::utf16::CodeUnits;

/// Decodes UTF-7.
#[derive(Default)]
pub(super) struct Utf7 {
    run: Option<Base64Run>,
    units: CodeUnits,
    /// The bytes of adjacent encoded words, which are decoded together at the end.
    words: Vec<u8>,
    /// The offset in `words` at which each word ends.
    word_ends: Vec<usize>,
}

/// A run of base64 after a plus sign.
#[derive(Clone, Copy, Default)]
struct Base64Run {
    bits: u32,
    count: u32,
    has_digits: bool,
    last_unit: u16,
}

impl Base64Run {
    /// Adds a digit, and returns the code unit that it completes.
    fn push(&mut self, value: u8) -> Option<u16> {
        self.bits = self.bits << 6 | u32::from(value);
        self.count += 6;
        self.has_digits = true;
        let left = self.count.checked_sub(16)?;
        self.last_unit = u16::try_from(self.bits >> left).unwrap_or(0xfffd);
        self.bits &= (1 << left) - 1;
        self.count = left;
        Some(self.last_unit)
    }

    /// Returns whether the run may end here.
    fn is_complete(self) -> bool {
        self.has_digits && self.count < 6 && self.bits == 0
    }

    /// Returns whether a complete run goes on in the next encoded word, which starts with `digits` and then `terminator`.
    ///
    /// RFC 2047 §5 says that it does not, but some senders split a text at any byte. It goes on if the digits make whole
    /// code units, and either a hyphen closes them or they continue in the same script.
    fn continues_with(mut self, digits: &[u8], terminator: Option<&u8>) -> bool {
        let padding = (self.count as usize + 6 * digits.len()) % 16;
        let last = digits.last().and_then(|digit| base64_value(*digit));
        if digits.starts_with(b"+") || padding >= 6 || last.unwrap_or(0) & ((1 << padding) - 1) != 0 {
            return false;
        }
        let before = self.last_unit;
        let next = digits.iter().find_map(|digit| self.push(base64_value(*digit)?));
        terminator == Some(&b'-') || next.is_some_and(|next| script(next) == script(before))
    }
}

/// Returns a number that the code units of one script mostly share.
fn script(unit: u16) -> u16 {
    match unit {
        // Latin
        0..=0x02ff => 0,
        // Chinese, Japanese, Korean and surrogates
        0x3000..=0xdfff => 0x30,
        _ => unit >> 8,
    }
}

impl Utf7 {
    pub(super) fn push(&mut self, byte: u8, out: &mut String) {
        match (&mut self.run, base64_value(byte)) {
            (Some(run), Some(value)) => {
                if let Some(unit) = run.push(value) {
                    self.units.push(unit, out);
                }
            }
            (Some(_), None) => {
                self.end_run(out);
                if byte != b'-' {
                    self.push(byte, out);
                }
            }
            (None, _) if byte == b'+' => self.run = Some(Base64Run::default()),
            (None, _) => out.push(char::from(byte)),
        }
    }

    /// Adds one of several adjacent encoded words. Its text is appended by [`finish`](Self::finish).
    pub(super) fn push_word(&mut self, bytes: &[u8]) {
        self.words.extend_from_slice(bytes);
        self.word_ends.push(self.words.len());
    }

    pub(super) fn finish(&mut self, out: &mut String) {
        let words = std::mem::take(&mut self.words);
        let is_digit = |at| words.get(at).is_some_and(|byte| base64_value(*byte).is_some());
        let mut start = 0;
        // `digits_end` never moves back, which keeps the lookahead linear.
        let mut digits_end = 0;
        for end in std::mem::take(&mut self.word_ends) {
            if let Some(run) = self.run.filter(|run| run.is_complete() && self.units.is_complete()) {
                digits_end = digits_end.max(start);
                while is_digit(digits_end) {
                    digits_end += 1;
                }
                let digits = words.get(start..digits_end).unwrap_or_default();
                if !run.continues_with(digits, words.get(digits_end)) {
                    self.end_run(out);
                }
            }
            for byte in words.get(start..end).unwrap_or_default() {
                self.push(*byte, out);
            }
            start = end;
        }
        self.end_run(out);
    }

    fn end_run(&mut self, out: &mut String) {
        self.units.finish(out);
        if self.run.take().is_some_and(|run| !run.has_digits) {
            out.push('+');
        }
    }
}
