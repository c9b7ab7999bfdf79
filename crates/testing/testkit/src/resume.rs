//! The rule by which a client chooses the MODSEQ that it resumes from (RFC 7162 §6).

/// A client's copy of HIGHESTMODSEQ. It believes exactly what it is told.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ResumeRule {
    modseq: u64,
    /// The last HIGHESTMODSEQ, and the highest MODSEQ of a FETCH, since the last tagged response.
    code: Option<u64>,
    item: u64,
}

impl ResumeRule {
    /// Returns the MODSEQ as of the last tagged response; 0 if there is none.
    #[must_use]
    pub fn modseq(&self) -> u64 {
        self.modseq
    }

    /// Takes note of an untagged response.
    pub fn read_untagged(&mut self, response: &str) {
        let number_after = |start, end| response.split_once(start)?.1.split(end).next()?.parse().ok();
        self.code = number_after("[HIGHESTMODSEQ ", ']').or(self.code);
        self.item = self.item.max(number_after("MODSEQ (", ')').unwrap_or(0));
    }

    /// Takes note of a tagged response, whatever its result.
    pub fn read_tagged(&mut self, response: &str) {
        self.read_untagged(response);
        let highest = self.modseq.max(std::mem::take(&mut self.item));
        self.modseq = self.code.take().unwrap_or(highest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_code_overrules_higher_items() {
        let mut rule = ResumeRule::default();
        rule.read_untagged("* 1 FETCH (UID 1 MODSEQ (7))");
        assert_eq!(rule.modseq(), 0);
        rule.read_tagged("NO [LIMIT] Too many");
        assert_eq!(rule.modseq(), 7);
        rule.read_untagged("* 1 FETCH (UID 1 MODSEQ (9))");
        rule.read_tagged("OK [HIGHESTMODSEQ 6] Done");
        assert_eq!(rule.modseq(), 6);
    }
}
