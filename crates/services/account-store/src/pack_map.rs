//! Finds offloaded bodies in the packs of an account.

use std::collections::HashMap;
use std::sync::Arc;

use consensus::CallCost;
use lru::LruCache;
use mailstore::command::Subject;
use mailstore::offload::{BodyName, PackContents, PackId, PackState};
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use parking_lot::Mutex;

use crate::store::AccountStore;

/// Number of bodies in the cached maps, which take about 100 bytes each. The newest map stays even if it is larger.
const CACHED_BODIES_MAX: usize = 500_000;

/// Where an offloaded body is.
#[derive(Clone)]
pub(crate) struct Place {
    pub(crate) pack: Arc<(PackId, PackContents)>,
    /// The body's position in its pack.
    pub(crate) number: u32,
    /// The offset of the body's frame in the object.
    pub(crate) offset: u64,
    /// The offset and length of the body's summary in the pack's blob of summaries.
    pub(crate) summary: (u32, u32),
}

impl Place {
    /// Returns the size of the body's frame.
    pub(crate) fn frame_bytes(&self) -> u64 {
        let body = self.pack.1.bodies.get(self.number as usize);
        body.map_or(0, |body| body.frame_bytes.into())
    }
}

/// The bodies in the live packs of an account.
#[derive(Default)]
pub(crate) struct PackMap {
    version: u64,
    places: HashMap<BodyName, Place>,
}

impl PackMap {
    fn read(rows: &dyn ReadRows, version: u64) -> Result<Self, StoreError> {
        let mut places = HashMap::new();
        for pack in read::packs(rows)? {
            let PackState::Live(contents) = pack.state else {
                continue;
            };
            let pack = Arc::new((pack.id, contents));
            let mut offset = packs::mail::FIRST_FRAME;
            let mut summary_offset = 0;
            for (body, number) in pack.1.bodies.iter().zip(0..) {
                let place = Place {
                    pack: Arc::clone(&pack),
                    number,
                    offset,
                    summary: (summary_offset, body.summary_bytes),
                };
                places.insert(body.name, place);
                offset += u64::from(body.frame_bytes);
                summary_offset = summary_offset.saturating_add(body.summary_bytes);
            }
        }
        Ok(Self { version, places })
    }

    pub(crate) fn find(&self, blob: BlobId) -> Option<&Place> {
        self.places.get(&BodyName::of(blob))
    }
}

/// The maps of recently used accounts, and the number of their bodies.
pub(crate) struct PackMaps(Mutex<(LruCache<AccountId, Arc<PackMap>>, usize)>);

impl Default for PackMaps {
    fn default() -> Self {
        Self(Mutex::new((LruCache::unbounded(), 0)))
    }
}

impl PackMaps {
    /// Returns the map that these rows describe.
    fn of(&self, account: AccountId, rows: &dyn ReadRows) -> Result<Arc<PackMap>, StoreError> {
        let version = read::pack_counters(rows)?.version;
        if version == 0 {
            return Ok(Arc::default());
        }
        let known = self.0.lock().0.get(&account).cloned();
        if let Some(known) = known.filter(|known| known.version == version) {
            return Ok(known);
        }
        let map = Arc::new(PackMap::read(rows, version)?);
        let (maps, bodies) = &mut *self.0.lock();
        let size = |map: Arc<PackMap>| map.places.len() + 1;
        *bodies += size(Arc::clone(&map));
        *bodies -= maps.put(account, Arc::clone(&map)).map_or(0, size);
        while *bodies > CACHED_BODIES_MAX && maps.len() > 1 {
            *bodies -= maps.pop_lru().map_or(0, |(_, map)| size(map));
        }
        Ok(map)
    }
}

impl AccountStore {
    /// Returns the map of an account as this replica knows it. A replica sweeps no body before its own rows show the pack. Blocks.
    pub(crate) fn pack_map(&self, group: GroupId, account: AccountId) -> Result<Arc<PackMap>, StoreError> {
        let mut map = Ok(Arc::default());
        let mut query = |rows: &dyn ReadRows| map = self.pack_maps().of(account, rows);
        self.replication().query_rows_blocking(group, &Subject::Account(account), &mut query)?;
        map
    }

    /// Returns whether an account has ever offloaded mail.
    pub async fn has_packs(&self, group: GroupId, account: AccountId) -> Result<bool, StoreError> {
        let has_packs = |rows: &dyn ReadRows| Ok(read::pack_counters(rows)?.version > 0);
        self.query_local(CallCost::Short, group, Subject::Account(account), has_packs).await
    }

    /// Returns those of some bodies that are offloaded.
    pub(crate) async fn offloaded_among(
        &self,
        group: GroupId,
        account: AccountId,
        mut blobs: Vec<BlobId>,
    ) -> Result<Vec<BlobId>, StoreError> {
        if blobs.is_empty() || !self.has_packs(group, account).await? {
            return Ok(Vec::new());
        }
        let store = self.clone();
        let find = move |rows: &dyn ReadRows| {
            let map = store.pack_maps().of(account, rows)?;
            blobs.retain(|blob| map.find(*blob).is_some());
            Ok(blobs)
        };
        self.query_local(CallCost::Long, group, Subject::Account(account), find).await
    }

    /// Returns where a body is, if it is offloaded.
    pub(crate) async fn place_of(
        &self,
        group: GroupId,
        account: AccountId,
        blob: BlobId,
    ) -> Result<Option<Place>, StoreError> {
        let store = self.clone();
        let find = move |rows: &dyn ReadRows| Ok(store.pack_maps().of(account, rows)?.find(blob).cloned());
        self.query_local(CallCost::Long, group, Subject::Account(account), find).await
    }
}
