//! The port to the storage of offloaded mail, which a simulation replaces.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use mailstore::offload::PackId;
use mailstore::time::Timestamp;
use mailstore::{AccountId, ClusterId};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::sync::OnceCell;

use crate::location::Location;

const CLUSTERS: &str = "clusters";

/// The object of a pack, and when it was written.
pub type ListedPack = ((AccountId, PackId), Timestamp);

/// The name of one of a cluster's objects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ObjectName {
    /// A pack. It is written once.
    Pack(AccountId, PackId),
    /// The token with which the cluster claims the bucket.
    Claim,
    /// Exists once two clusters have been found to use the same objects.
    Conflict,
    /// A test of the permissions, with a random number. It is deleted at once.
    Probe(u64),
}

/// Why a request failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BucketError {
    /// The bucket has answered that it has no such object.
    #[error("the object is missing")]
    Missing,
    /// Any other failure. A write may take effect nevertheless, even much later.
    #[error("{0}")]
    Failed(String),
}

/// Holds the objects of a cluster. The caller limits the time of a request.
#[async_trait]
pub trait Bucket: Debug + Send + Sync + 'static {
    /// Stores an object.
    ///
    /// # Errors
    /// If it is not known to be stored.
    async fn put(&self, name: ObjectName, object: Bytes) -> Result<(), BucketError>;

    /// Reads a range with one request. The result is unverified, and may be shorter.
    ///
    /// # Errors
    /// If the object is missing, or the bucket fails.
    async fn get(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes, BucketError>;

    /// Deletes an object, if it exists.
    ///
    /// # Errors
    /// If it is not known to be gone.
    async fn delete(&self, name: ObjectName) -> Result<(), BucketError>;

    /// Lists the objects of all packs.
    fn packs(&self) -> BoxStream<'_, Result<ListedPack, BucketError>>;

    /// Returns another cluster that has claimed a part of the same location.
    async fn other_cluster(&self) -> Result<Option<ClusterId>, BucketError>;
}

/// A directory or an S3 bucket, whose objects are named `clusters/CLUSTER/mail/ACCOUNT/PACK`.
pub struct ObjectBucket {
    location: Location,
    /// A node learns its cluster after it has started.
    cluster: Box<dyn Fn() -> Option<ClusterId> + Send + Sync>,
    /// Opened by the first request, so that a server starts while its bucket is unusable.
    store: OnceCell<Arc<dyn ObjectStore>>,
}

impl Debug for ObjectBucket {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}", self.location)
    }
}

impl ObjectBucket {
    /// Returns a cluster's part of a location.
    #[must_use]
    pub fn new(location: Location, cluster: impl Fn() -> Option<ClusterId> + Send + Sync + 'static) -> Self {
        Self { location, cluster: Box::new(cluster), store: OnceCell::new() }
    }

    async fn open(&self) -> Result<(&dyn ObjectStore, ClusterId), BucketError> {
        let failed = |cause: &dyn std::fmt::Display| BucketError::Failed(cause.to_string());
        let open = async || {
            let location = self.location.clone();
            let bulkhead = location.bulkhead();
            let opened = bulkhead.run_blocking(move || match &location {
                // Otherwise mail would go to the mount point of an absent share.
                Location::Directory(directory) if !directory.is_dir() => {
                    Err(failed(&format_args!("there is no directory {location}; create or mount it")))
                }
                location => location.open().map_err(|error| failed(&error)),
            });
            opened.await.map_err(|error| failed(&error))?
        };
        let cluster = (self.cluster)().ok_or_else(|| failed(&"this node does not know its cluster yet"))?;
        Ok((&**self.store.get_or_try_init(open).await?, cluster))
    }
}

fn folder(cluster: ClusterId) -> Path {
    Path::from(format!("{CLUSTERS}/{cluster}/mail"))
}

fn path(cluster: ClusterId, name: ObjectName) -> Path {
    let name = match name {
        ObjectName::Pack(account, pack) => format!("{account}/{pack}"),
        ObjectName::Claim => "claim".to_owned(),
        ObjectName::Conflict => "conflict".to_owned(),
        ObjectName::Probe(number) => return Path::from(format!("{CLUSTERS}/probe-{number:016x}")),
    };
    Path::from(format!("{}/{name}", folder(cluster)))
}

/// Reverses [`path`] for a pack. Any other object is not ours to judge.
fn pack_at(cluster: ClusterId, found: &Path) -> Option<(AccountId, PackId)> {
    let mut parts = found.as_ref().rsplit('/');
    let pack = PackId(u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes());
    let account = AccountId::from_hex(parts.next()?)?;
    (path(cluster, ObjectName::Pack(account, pack)) == *found).then_some((account, pack))
}

#[async_trait]
impl Bucket for ObjectBucket {
    async fn put(&self, name: ObjectName, object: Bytes) -> Result<(), BucketError> {
        let (store, cluster) = self.open().await?;
        store.put(&path(cluster, name), object.into()).await?;
        Ok(())
    }

    async fn get(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes, BucketError> {
        let (store, cluster) = self.open().await?;
        let path = path(cluster, name);
        match store.get_range(&path, range.clone()).await {
            // A range beyond the end is refused. That object is damaged, and the bucket works.
            Err(error) if is_invalid_range(&error) && store.head(&path).await?.size <= range.start => {
                Ok(Bytes::new())
            }
            read => Ok(read?),
        }
    }

    async fn delete(&self, name: ObjectName) -> Result<(), BucketError> {
        let (store, cluster) = self.open().await?;
        match store.delete(&path(cluster, name)).await.map_err(BucketError::from) {
            Err(BucketError::Missing) => Ok(()),
            deleted => deleted,
        }
    }

    fn packs(&self) -> BoxStream<'_, Result<ListedPack, BucketError>> {
        let listing = self.open().map_ok(|(store, cluster)| {
            let objects = store.list(Some(&folder(cluster))).map_err(BucketError::from);
            objects.try_filter_map(move |object| {
                let written = u64::try_from(object.last_modified.timestamp_millis()).ok().map(Timestamp);
                std::future::ready(Ok(pack_at(cluster, &object.location).zip(written)))
            })
        });
        listing.try_flatten_stream().boxed()
    }

    async fn other_cluster(&self) -> Result<Option<ClusterId>, BucketError> {
        let (store, own) = self.open().await?;
        let folders = store.list_with_delimiter(Some(&Path::from(CLUSTERS))).await?.common_prefixes;
        let clusters = folders.iter().filter_map(|folder| ClusterId::from_hex(folder.filename()?));
        for other in clusters.filter(|cluster| *cluster != own).collect::<Vec<_>>() {
            match store.head(&path(other, ObjectName::Claim)).await.map_err(BucketError::from) {
                Err(BucketError::Missing) => {}
                claim => return claim.map(|_| Some(other)),
            }
        }
        Ok(None)
    }
}

/// `object_store` has no variant for it: a directory says "range", and S3 "416 Range Not Satisfiable".
fn is_invalid_range(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::Generic { .. }) && error.to_string().to_lowercase().contains("range")
}

impl From<object_store::Error> for BucketError {
    fn from(error: object_store::Error) -> Self {
        let text = crate::describe(&error);
        match error {
            object_store::Error::NotFound { .. } if text.contains("NoSuchBucket") => {
                Self::Failed("the bucket does not exist".to_owned())
            }
            object_store::Error::NotFound { .. } => Self::Missing,
            _ => Self::Failed(text),
        }
    }
}
