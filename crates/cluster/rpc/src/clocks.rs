//! A storage node's clock readings, sent with its `Describe` response.

use mailstore::time::Timestamp;
use tonic::metadata::{MetadataMap, MetadataValue};

/// The response header that carries both readings.
const HEADER: &str = "facteur-clocks";
/// The response header that carries the [`ClockStanding`], unless the clocks are settled.
const STANDING_HEADER: &str = "facteur-clock-standing";

/// Simultaneous readings of a process's clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Clocks {
    /// The clock used for log entries and request IDs.
    pub steady: Timestamp,
    /// The machine's wall clock.
    pub wall: Timestamp,
    /// How far both clocks can be trusted.
    pub standing: ClockStanding,
}

/// How far a process's clocks can be trusted, the most trustworthy first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ClockStanding {
    /// The steady clock ignores steps of the wall clock.
    Settled,
    /// The process has recently restarted, so its wall clock may yet be corrected.
    Restarted,
    /// The wall clock was also far from the last time that the process knew.
    Doubted,
}

impl Clocks {
    pub(crate) fn write_header(self, headers: &mut MetadataMap) {
        let value = format!("{} {}", self.steady.0, self.wall.0);
        if let Ok(value) = value.parse() {
            headers.insert(HEADER, value);
        }
        let standing = match self.standing {
            ClockStanding::Settled => return,
            ClockStanding::Restarted => "restarted",
            ClockStanding::Doubted => "doubted",
        };
        headers.insert(STANDING_HEADER, MetadataValue::from_static(standing));
    }

    pub(crate) fn from_headers(headers: &MetadataMap) -> Option<Self> {
        let (steady, wall) = headers.get(HEADER)?.to_str().ok()?.split_once(' ')?;
        Some(Self {
            steady: Timestamp(steady.parse().ok()?),
            wall: Timestamp(wall.parse().ok()?),
            standing: match headers.get(STANDING_HEADER).map(MetadataValue::as_bytes) {
                Some(b"restarted") => ClockStanding::Restarted,
                Some(b"doubted") => ClockStanding::Doubted,
                Some(_) | None => ClockStanding::Settled,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips_and_malformed_values_are_ignored() {
        let clocks = Clocks {
            steady: Timestamp(1_700_000_000_000),
            wall: Timestamp(0),
            standing: ClockStanding::Doubted,
        };
        let mut headers = MetadataMap::new();
        assert_eq!(Clocks::from_headers(&headers), None);
        clocks.write_header(&mut headers);
        assert_eq!(Clocks::from_headers(&headers), Some(clocks));
        for other in ["", "5", "5 ", "5 -1", "5 6 7", "noon noon"] {
            headers.insert(HEADER, other.parse().expect("a header"));
            assert_eq!(Clocks::from_headers(&headers), None, "{other}");
        }
    }
}
