//! Suggests the closest known name for a typo.

/// Returns the candidate closest to `word`, if it is close enough for `word` to be a typo.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let tolerance = (word.chars().count() / 3).clamp(1, 4);
    let ranked = candidates.into_iter().map(|candidate| (strsim::osa_distance(word, candidate), candidate));
    ranked.filter(|(distance, _)| *distance <= tolerance).min().map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_typos_get_a_suggestion() {
        let names = ["append_bytes_max", "idle_keepalive", "roles"];
        assert_eq!(nearest("append_byte_max", names), Some("append_bytes_max"));
        assert_eq!(nearest("role", names), Some("roles"));
        // A transposition counts as one edit.
        assert_eq!(nearest("rolse", names), Some("roles"));
        assert_eq!(nearest("quota", names), None);
    }
}
