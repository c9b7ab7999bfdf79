//! Partitions sessions by id, to spread token renewal over time.

use std::ops::Bound;

use mailstore::SessionId;

/// The sessions in one range of the id space. Ids are random, so shares are about equal in size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionShare(u8);

impl SessionShare {
    /// The number of shares.
    pub const COUNT: u8 = 240;

    /// Returns all shares, in the order of the ids.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        (0..Self::COUNT).map(Self)
    }

    /// Returns the range of the share's ids that follow `after`.
    pub(super) fn range_after(self, after: Option<SessionId>) -> (Bound<SessionId>, Bound<SessionId>) {
        let first = |share: u8| {
            let share = u128::from(share) * (u128::MAX / u128::from(Self::COUNT));
            SessionId(share.to_be_bytes())
        };
        let end = match self.0 + 1 {
            Self::COUNT => Bound::Unbounded,
            next => Bound::Excluded(first(next)),
        };
        (after.map_or(Bound::Included(first(self.0)), Bound::Excluded), end)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeBounds;

    use super::*;

    #[test]
    fn each_session_is_in_one_share() {
        for id in [0, 1, u128::MAX / 240, u128::MAX / 3, u128::MAX / 2 + 1, u128::MAX - 1, u128::MAX] {
            let id = SessionId(id.to_be_bytes());
            let shares = SessionShare::all().filter(|share| share.range_after(None).contains(&id));
            assert_eq!(shares.count(), 1, "{id:?}");
        }
    }
}
