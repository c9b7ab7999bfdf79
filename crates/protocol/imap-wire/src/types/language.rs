//! The language ranges that a client requests with LANGUAGE.

/// Maximum length of a range; no language tag is longer.
const RANGE_BYTES_MAX: usize = 100;

/// An argument of LANGUAGE: a range that matches one language, several, or any.
///
/// `extended-language-range = (1*8ALPHA / "*") *("-" (1*8alphanum / "*"))` (RFC 4647 §2.2)
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LanguageRange(String);

impl LanguageRange {
    /// Parses a range. Returns `None` if `bytes` violate the grammar or the length limit.
    pub fn new(bytes: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok()?;
        let is_part = |part: &str| {
            part == "*"
                || (1..=8).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_alphanumeric())
        };
        let first = text.split('-').next().unwrap_or_default();
        let is_valid = text.len() <= RANGE_BYTES_MAX
            && text.split('-').all(is_part)
            && !first.bytes().any(|byte| byte.is_ascii_digit());
        is_valid.then(|| Self(text.to_owned()))
    }

    /// Returns the range as text, in the case that the client used.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the range leaves the choice to the server (RFC 5255 §3.2).
    pub fn is_any(&self) -> bool {
        self.0 == "*" || self.0.eq_ignore_ascii_case("default")
    }

    /// Returns whether `tag` matches the range or one of its fallbacks: `de-AT` falls back to `de` (RFC 4647 §3.4).
    pub fn matches(&self, tag: &str) -> bool {
        let mut rest = self.0.as_str();
        loop {
            if rest.eq_ignore_ascii_case(tag) {
                return true;
            }
            match rest.rsplit_once('-') {
                Some((shorter, _)) => rest = shorter,
                None => return false,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_follow_the_grammar() {
        for valid in ["de", "DE-it", "*", "*-CH", "i-default", "zh-Hant-CN", "de-1996"] {
            assert!(LanguageRange::new(valid.as_bytes()).is_some(), "{valid}");
        }
        let long = "a-".repeat(60) + "a";
        for invalid in ["", "de-", "-de", "de_DE", "deutsches", "1", "d*", "é", long.as_str()] {
            assert!(LanguageRange::new(invalid.as_bytes()).is_none(), "{invalid}");
        }
    }

    #[test]
    fn lookup_falls_back_to_shorter_tags() {
        let matches = |range: &str, tag| LanguageRange::new(range.as_bytes()).expect("a range").matches(tag);
        assert!(matches("de", "de") && matches("DE-at-1996", "de") && matches("i-DEFAULT", "i-default"));
        assert!(!matches("d", "de") && !matches("den", "de") && !matches("*-CH", "de"));
    }
}
