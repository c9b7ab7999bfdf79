//! SMTP replies (RFC 5321 §4.2).

use std::fmt;

/// A reply of one or more lines.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reply {
    /// The reply code.
    pub code: u16,
    /// The text of each line; there is at least one.
    pub lines: Vec<String>,
}

impl Reply {
    /// Parses a complete reply.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(bytes);
        let code: u16 = text.get(..3)?.parse().ok()?;
        let lines = text.lines().map(|line| line.get(4..).unwrap_or_default().trim());
        (200..600).contains(&code).then(|| Self { code, lines: lines.map(str::to_owned).collect() })
    }

    /// Returns the enhanced status code (RFC 2034 §4), or else the generic one for the reply code's class.
    pub(crate) fn status(&self) -> String {
        let class = (self.code / 100).to_string();
        let first = self.lines.first().and_then(|line| line.split(' ').next());
        let is_status = |word: &&str| {
            let parts: Vec<&str> = word.split('.').collect();
            let is_number = |part: &&str| part.len() <= 3 && part.parse::<u16>().is_ok();
            parts.len() == 3 && parts.first() == Some(&class.as_str()) && parts.iter().all(is_number)
        };
        first.filter(is_status).map_or_else(|| format!("{class}.0.0"), str::to_owned)
    }

    pub(crate) fn is_positive(&self) -> bool {
        self.code / 100 == 2
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.code, self.lines.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_parsed_with_their_enhanced_status() {
        let check = |bytes: &str, shown: &str, status: &str| {
            let reply = Reply::parse(bytes.as_bytes()).expect("a reply");
            assert_eq!((reply.to_string().as_str(), reply.status().as_str()), (shown, status));
        };
        check("250 2.1.5 Ok\r\n", "250 2.1.5 Ok", "2.1.5");
        check("354 go on\r\n", "354 go on", "3.0.0");
        check("550-5.1.1 no such\r\n550 5.1.1 user\r\n", "550 5.1.1 no such 5.1.1 user", "5.1.1");
        // RFC 2034 §4: the class is that of the reply code.
        check("450 5.7.25 greylisted\n", "450 5.7.25 greylisted", "4.0.0");
        check("221\r\n", "221 ", "2.0.0");
        for none in ["", "25", "abc d\r\n", "150 x\r\n", "600 x\r\n", "\u{fc}\r\n"] {
            assert_eq!(Reply::parse(none.as_bytes()), None, "{none:?}");
        }
    }
}
