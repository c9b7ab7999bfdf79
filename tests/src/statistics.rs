//! Summaries of measured times.

use std::time::Duration;

/// Returns a percentile of sorted values.
#[must_use]
pub fn percentile(sorted: &[Duration], share: usize) -> Duration {
    let index = (sorted.len() * share).div_ceil(100).saturating_sub(1);
    sorted.get(index).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn p99_of_small_sample_is_the_maximum() {
        let values: Vec<Duration> = (1..=30).map(Duration::from_secs).collect();
        assert_eq!(percentile(&values, 50), Duration::from_secs(15));
        assert_eq!(percentile(&values, 99), Duration::from_secs(30));
        assert_eq!(percentile(&[], 99), Duration::ZERO);
    }
}
