//! The port to the storage of offloaded mail, which a simulation replaces.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use mailstore::offload::PackId;
use mailstore::{AccountId, ClusterId};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

use crate::error::Result;
use crate::location::Location;

/// The name of one of a cluster's objects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ObjectName {
    /// A pack. It is written once.
    Pack(AccountId, PackId),
    /// The token with which the cluster claims the bucket.
    Claim,
    /// Exists once two clusters have been found to use the same objects.
    Conflict,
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
    async fn put(&self, name: ObjectName, object: Bytes) -> std::result::Result<(), BucketError>;

    /// Reads a range with one request. The result is unverified, and may be shorter.
    ///
    /// # Errors
    /// If the object is missing, or the bucket fails.
    async fn get(&self, name: ObjectName, range: Range<u64>) -> std::result::Result<Bytes, BucketError>;

    /// Deletes an object, if it exists.
    ///
    /// # Errors
    /// If it is not known to be gone.
    async fn delete(&self, name: ObjectName) -> std::result::Result<(), BucketError>;

    /// Lists the objects of all packs.
    fn packs(&self) -> BoxStream<'_, std::result::Result<(AccountId, PackId), BucketError>>;
}

/// A directory or an S3 bucket, whose objects are named `clusters/CLUSTER/mail/ACCOUNT/PACK`.
#[derive(Debug)]
pub struct ObjectBucket {
    store: Arc<dyn ObjectStore>,
    cluster: ClusterId,
}

impl ObjectBucket {
    /// Opens a cluster's part of a location, without sending a request.
    ///
    /// # Errors
    /// As [`Location::open`].
    pub fn open(location: &Location, cluster: ClusterId) -> Result<Self> {
        let store = location.open()?;
        Ok(Self { store, cluster })
    }

    fn path(&self, name: ObjectName) -> Path {
        let name = match name {
            ObjectName::Pack(account, pack) => format!("{account}/{pack}"),
            ObjectName::Claim => "claim".to_owned(),
            ObjectName::Conflict => "conflict".to_owned(),
        };
        Path::from(format!("{}/{name}", self.folder()))
    }

    fn folder(&self) -> Path {
        Path::from(format!("clusters/{}/mail", self.cluster))
    }

    /// Reverses [`path`](Self::path) for a pack. Any other object is not ours to judge.
    fn pack_at(&self, path: &Path) -> Option<(AccountId, PackId)> {
        let mut parts = path.as_ref().rsplit('/');
        let pack = PackId(u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes());
        let account = AccountId::from_hex(parts.next()?)?;
        (self.path(ObjectName::Pack(account, pack)) == *path).then_some((account, pack))
    }
}

#[async_trait]
impl Bucket for ObjectBucket {
    async fn put(&self, name: ObjectName, object: Bytes) -> std::result::Result<(), BucketError> {
        self.store.put(&self.path(name), object.into()).await?;
        Ok(())
    }

    async fn get(&self, name: ObjectName, range: Range<u64>) -> std::result::Result<Bytes, BucketError> {
        Ok(self.store.get_range(&self.path(name), range).await?)
    }

    async fn delete(&self, name: ObjectName) -> std::result::Result<(), BucketError> {
        match self.store.delete(&self.path(name)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            deleted => Ok(deleted?),
        }
    }

    fn packs(&self) -> BoxStream<'_, std::result::Result<(AccountId, PackId), BucketError>> {
        let objects = self.store.list(Some(&self.folder())).map_err(BucketError::from);
        objects
            .try_filter_map(|object| std::future::ready(Ok(self.pack_at(&object.location))))
            .boxed()
    }
}

impl From<object_store::Error> for BucketError {
    fn from(error: object_store::Error) -> Self {
        match error {
            object_store::Error::NotFound { .. } => Self::Missing,
            error => Self::Failed(crate::describe(&error)),
        }
    }
}
