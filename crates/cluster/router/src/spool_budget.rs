//! Spool space accounting: in total, per account, for deliveries and for backends.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use mailstore::backend::BackendServer;
use mailstore::{AccountId, ReachedLimit, StoreError};
use parking_lot::Mutex;

use crate::spool::SpoolOptions;

/// Granularity of reservations in bytes.
const UNIT_BYTES: u64 = 64 * 1024;

/// The owner of a reservation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum SpoolOwner {
    /// An upload by an account.
    Account(AccountId),
    /// Deliveries, which have no login and may have many recipients.
    Deliveries,
    /// Mail for a passthrough backend, by a hash of its name. Each has the share of an account, and all together have
    /// half of the spool.
    Backend(u64),
}

impl SpoolOwner {
    pub(crate) fn backend(backend: &BackendServer) -> Self {
        Self::Backend(BuildHasherDefault::<DefaultHasher>::new().hash_one(backend.as_str()))
    }

    /// Returns how many of the owner's units count towards the common share of backends.
    fn backend_units(self, units: u64) -> u64 {
        match self {
            Self::Backend(_) => units,
            Self::Account(_) | Self::Deliveries => 0,
        }
    }
}

/// Tracks the spool's capacity and usage. No single owner can take all of it, so others are not starved.
pub(crate) struct SpoolBudget {
    units_max: u64,
    account_units_max: u64,
    delivery_units_max: u64,
    taken: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    units: u64,
    backend_units: u64,
    /// Only owners with nonzero usage.
    by: HashMap<SpoolOwner, u64>,
}

/// The space reserved for one upload, released on drop.
pub(crate) struct SpoolReservation {
    budget: Arc<SpoolBudget>,
    holder: SpoolOwner,
    units: u64,
}

impl SpoolBudget {
    pub(crate) fn new(options: &SpoolOptions) -> Self {
        let units = |bytes: u64| bytes.div_ceil(UNIT_BYTES).max(1);
        Self {
            units_max: units(options.total_bytes_max),
            account_units_max: units(options.account_bytes_max),
            delivery_units_max: units(options.delivery_bytes_max),
            taken: Mutex::default(),
        }
    }

    /// Returns the reserved space in bytes.
    pub(crate) fn taken_bytes(&self) -> u64 {
        self.taken.lock().units.saturating_mul(UNIT_BYTES)
    }

    /// Reserves the first unit for an upload.
    pub(crate) fn begin(self: &Arc<Self>, holder: SpoolOwner) -> Result<SpoolReservation, StoreError> {
        let mut reservation = SpoolReservation { budget: Arc::clone(self), holder, units: 0 };
        reservation.grow_to(1)?;
        Ok(reservation)
    }

    /// Returns an owner's limit and the name of its setting.
    fn share(&self, holder: SpoolOwner) -> (u64, &'static str) {
        match holder {
            SpoolOwner::Account(_) | SpoolOwner::Backend(_) => {
                (self.account_units_max, "limits.spool_bytes_per_account_max")
            }
            SpoolOwner::Deliveries => (self.delivery_units_max, "limits.spool_bytes_for_lmtp_max"),
        }
    }
}

impl SpoolReservation {
    /// Grows the reservation to cover `bytes`.
    ///
    /// # Errors
    /// [`ReachedLimit::Spool`] with the name of the exceeded setting.
    pub(crate) fn grow_to(&mut self, bytes: u64) -> Result<(), StoreError> {
        let more = bytes.div_ceil(UNIT_BYTES).saturating_sub(self.units);
        if more == 0 {
            return Ok(());
        }
        let mut taken = self.budget.taken.lock();
        let own = taken.by.get(&self.holder).copied().unwrap_or(0);
        let (share, setting) = self.budget.share(self.holder);
        if own + more > share {
            return Err(exceeded(setting));
        }
        let backend_units = taken.backend_units + self.holder.backend_units(more);
        let backend_units_max = (self.budget.units_max / 2).max(self.budget.account_units_max);
        if taken.units + more > self.budget.units_max || backend_units > backend_units_max {
            return Err(exceeded("limits.spool_bytes_max"));
        }
        taken.backend_units = backend_units;
        taken.units += more;
        taken.by.insert(self.holder, own + more);
        self.units += more;
        Ok(())
    }
}

impl Drop for SpoolReservation {
    fn drop(&mut self) {
        let mut taken = self.budget.taken.lock();
        taken.units -= self.units;
        taken.backend_units -= self.holder.backend_units(self.units);
        let left = taken.by.get(&self.holder).map_or(0, |own| own - self.units);
        match left {
            0 => taken.by.remove(&self.holder),
            _ => taken.by.insert(self.holder, left),
        };
    }
}

fn exceeded(setting: &str) -> StoreError {
    ReachedLimit::Spool { setting: setting.into() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    fn budget() -> Arc<SpoolBudget> {
        Arc::new(SpoolBudget::new(&SpoolOptions {
            total_bytes_max: 10 * MIB,
            account_bytes_max: 4 * MIB,
            delivery_bytes_max: 6 * MIB,
            ..SpoolOptions::default()
        }))
    }

    fn account(number: u8) -> SpoolOwner {
        SpoolOwner::Account(AccountId([number; 16]))
    }

    #[test]
    fn per_owner_and_total_limits_apply() {
        let budget = budget();
        let take = |holder, bytes| {
            let mut reservation = budget.begin(holder)?;
            reservation.grow_to(bytes)?;
            Ok::<_, StoreError>(reservation)
        };
        let first = take(account(1), 3 * MIB).expect("within the share");
        let refused = |setting| Some(exceeded(setting));
        let beyond = take(account(1), 2 * MIB).err();
        assert_eq!(beyond, refused("limits.spool_bytes_per_account_max"));
        let delivered = take(SpoolOwner::Deliveries, 6 * MIB).expect("others are served");
        let beyond = take(SpoolOwner::Deliveries, 1).err();
        assert_eq!(beyond, refused("limits.spool_bytes_for_lmtp_max"));
        let full = take(account(2), 2 * MIB).err();
        assert_eq!(full, refused("limits.spool_bytes_max"));
        assert_eq!(budget.taken_bytes(), 9 * MIB);
        drop((first, delivered));
        assert_eq!(budget.taken_bytes(), 0);
        assert!(budget.taken.lock().by.is_empty());
        take(account(1), 4 * MIB).expect("released");
    }

    #[test]
    fn backends_together_leave_half_of_the_spool() {
        let budget = budget();
        let take = |holder, bytes| {
            let mut reservation = budget.begin(holder)?;
            reservation.grow_to(bytes).map(|()| reservation)
        };
        let backends = || (0..8).filter_map(|backend| take(SpoolOwner::Backend(backend), MIB).ok());
        assert!(take(SpoolOwner::Backend(0), 5 * MIB).is_err(), "its own share");
        let hung: Vec<_> = backends().collect();
        assert_eq!(hung.len(), 5);
        take(SpoolOwner::Deliveries, 5 * MIB).expect("local mail is served");
        drop(hung);
        assert_eq!(backends().collect::<Vec<_>>().len(), 5);
    }
}
